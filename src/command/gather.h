/* Commands of a session that run elsewhere: on another shard of this node (relay/shards.c), or at
 * the leaders of their partitions in a cluster (relay/relay.c).
 *
 * Of what a session executes in one turn, all that runs elsewhere is gathered and sent together.
 * The session executes nothing more until all of it is answered, so its commands on a key stay in
 * order, and what is under way is bounded. What the session's own shard answers while others are
 * gathered is kept beside them: replies leave in the order of the commands.
 *
 *   dispatch.c    take() for each command ─▶ gather_add()
 *                 gather_send() at the end of the session's turn, which parks the session
 *   transport     gather_back() when answers have come
 *   gather.c      reply() for each command in order, then end(), and the session goes on
 *
 * A command that can't run beside those that were gathered has them sent first (gather_first()),
 * and is executed again from its start. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "command/admit.h"
#include "command/session_state.h"

struct gather_command {
    const struct command *command;
    uint64_t home_end; /* at home: where its reply ends in gather.home */
    uint32_t item;     /* elsewhere: the transport's number for it */
    bool at_home, muted;
};

struct gather { /* a transport embeds it in what it keeps of its own */
    const struct gather_ops *ops;
    struct front *front;
    struct session *session; /* NULL: the client is gone */
    struct buffer commands;  /* struct gather_command; the transport frees it */
    size_t taken;            /* commands whose replies the session has */
    struct reply home;
    uint64_t home_gate; /* the turn that replies at home wait for; 0: none */
    bool full;          /* to be sent before the next command */
    bool paused;        /* for output to be sent: the replies that are missing come then */
};

struct gather_ops {
    /* What is to be done with the command at hand. */
    enum verdict (*take)(struct session *s, struct call *c);
    /* true: all is answered at once; else gather_back() is called later. */
    bool (*send)(struct gather *g);
    /* Writes the reply of a command to the session. false: it is not there yet. */
    bool (*reply)(struct gather *g, const struct gather_command *command);
    /* There is room for the replies that are missing. NULL: all come at once. */
    void (*resume)(struct gather *g);
    /* All is answered, or the client is gone. Frees it, now or once nothing is under way. */
    void (*end)(struct gather *g);

    /* Of the shard; NULL: nothing is to be done then. */
    void (*turn_end)(struct front *f);
    void (*tick)(struct front *f, uint64_t now_us); /* of front.timer */
    void (*free)(struct front *f);
};

/* For transports: makes it the session's. Memory of g->commands is used again. */
void gather_begin(struct gather *g, const struct gather_ops *ops, struct session *s);
/* The command at hand is answered by the transport; returns VERDICT_GATHERED. */
enum verdict gather_add(struct gather *g, const struct call *c, uint32_t item);
/* Answers have come: the session gets its replies, and goes on when it has all. */
void gather_back(struct gather *g);

/* For dispatch.c: replies of this shard meanwhile. */
struct reply *gather_home_reply(struct gather *g);
void gather_home_done(struct gather *g, const struct call *c);

/* true: all is answered; else the session is parked. */
bool gather_send(struct session *s);
/* true: the command at hand waits for what was gathered before it. */
static inline bool gather_first(struct session *s)
{
    return unlikely(s->gather != NULL) && !gather_send(s);
}
void gather_output_sent(struct session *s);
void gather_cancel(struct session *s); /* the client is gone */
