/* A session's backlog: input that was received while its replies waited for the client.
 *
 * A session with too many unsent replies runs no command. A client that sends its whole pipeline
 * before it reads would then wait for the node, and the node for it. So the host goes on receiving,
 * into the backlog. That extends the socket's buffer: the parser gets it piece by piece, when it
 * would get input from the socket.
 *
 * - Only a client that has logged in has a backlog, of up to query-buffer-bytes.
 * - Backlogs count in the node's budget (node/budget.h). Together they take at most half of it, and
 *   never its last quarter.
 * - The upper half of their share is for one session at a time. So many pipelines at once end one
 *   after the other, instead of each getting too little.
 *
 * The host decides when a client is not reading, and when to give it up. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/list.h"

struct session;

struct backlog {
    struct list_head chunks;
    uint64_t bytes;        /* that the parser has not got yet */
    uint64_t memory_bytes; /* of the chunks */
    bool has_turn;         /* it may use the upper half */
    bool ended;            /* the end of the input follows these bytes */
};

void backlog_free(struct session *s);

/* Whether the session runs no command until its client reads. Only if it is SESSION_BLOCKED. */
bool backlog_awaits_reader(const struct session *s);
/* Whether backlog_space() would give any now. */
bool backlog_has_room(const struct session *s);
/* Where to receive to. The length is 0 if there is no room. */
void backlog_space(struct session *s, void **ret_to, size_t *ret_len);
/* 0 bytes: the client will send nothing more. */
void backlog_received(struct session *s, size_t bytes);
/* The client has stopped sending, or reads: another session may use the upper half. */
void backlog_yield(struct session *s);
uint64_t backlog_bytes(const struct session *s);
/* For a session that is SESSION_IDLE: passes the next piece, or the end, to its parser. Returns
 * false if there is neither. */
bool backlog_feed(struct session *s);
/* Counts and logs that the client is closed for lack of room. */
void backlog_refused(const struct session *s);
