/* Sends one question to the other members, and waits for their answers. The caller makes the
 * message and reads the answers: route/nodes/script_nodes.h, route/nodes/census.h.
 *
 * Each connected member is asked once. It is awaited until it answers, its link breaks, or
 * SURVEY_WAIT_US have passed and it is not busy (route/excuse.h). After such a timeout the member
 * is "mute", so that frequent commands need not wait for it again. That ends with its next answer,
 * with a new link, or when it was asked nothing for SURVEY_MUTE_US.
 *
 * Not guaranteed: that a member which did not answer will not act on the question later. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "node/env.h"

#define SURVEY_WAIT_US 1000000
#define SURVEY_MUTE_US 10000000

struct front;
struct raft_message;

enum survey_mute {
    SURVEY_MUTE_AWAIT, /* a mute member is treated like the others */
    SURVEY_MUTE_TELL,  /* it gets the question, but is not awaited */
    SURVEY_MUTE_PROBE, /* the same, but it gets only a few questions a second */
};

struct survey;
struct survey_ops {
    enum survey_mute mute;
    bool impatient; /* the wait does not grow with election-timeout */
    /* Gets each member's answer at most once. Returns true if no more answers are needed. */
    bool (*take)(struct survey *v, struct slice answer);
    void (*done)(struct survey *v); /* the survey is stopped, and may be freed */
};

struct survey { /* embedded in the caller's state */
    const struct survey_ops *ops;
    struct front *front;
    uint64_t id;      /* for the question; answers bring it back */
    uint64_t client;  /* the caller may set a client id: then only that client's node is asked */
    uint64_t node;    /* or a node's id: then only that node is asked */
    uint64_t missing; /* a connected member that was awaited in vain; 0: none */
    uint64_t due_us;
    struct buffer asked;
    struct env_timer timer;
};

void survey_init(struct survey *v, struct front *f, const struct survey_ops *ops);
void survey_send(struct survey *v, const struct raft_message *question);
void survey_await_self(struct survey *v); /* this node will call survey_answer(), too */
/* Returns true if done() will be called later. Otherwise nobody is awaited, and it is stopped. */
bool survey_wait(struct survey *v);
void survey_stop(struct survey *v); /* no callback follows; may be repeated */
void survey_answer(struct front *f, uint64_t from, uint64_t id, struct slice answer);
