/* Commands that carry another one: AT, RECEIPT and REQ; and SESSION, which names whose requests are
 * numbered. What is the same in a cluster (relay_special.c, relay_request.c) and on a node that
 * stands alone (alone.c).
 *
 * Whether a session was begun in a cluster or on a node alone is in its id: what the one remembers
 * the other does not know, so its requests are refused there instead of being carried out again. */
#pragma once

#include "command/session_state.h"

/* The command inside, from argv[from] on: of keys, with one of the flags, whatever the partitions.
 * false: replied. */
bool inner_command(struct session *s, struct call *c, int from, uint64_t flags,
                   struct call *ret_inner);
void inner_crossing(struct call *c); /* its keys are not of one partition */

/* Where the command inside begins, of any that carries one; 0: it carries none; -1: replied. */
int inner_from(struct call *c);

struct inner_at {
    int from;              /* where the command begins */
    int64_t behind_ms_max; /* -1: any */
    bool says_behind;
};
bool inner_at_parse(struct call *c, struct inner_at *ret_at); /* false: replied */

/* SESSION, all but TOKEN. now_ms: the time by which partitions will judge the session's age.
 * false: it is SESSION TOKEN [token], the caller's. */
bool inner_session(struct session *s, struct call *c, bool alone, uint64_t now_ms);
/* REQ: *c becomes the command inside, with keys, or EXEC; the number is 0 for one that only reads.
 * false: replied. */
bool inner_request(struct session *s, struct call *c, bool alone, uint64_t *ret_number);

/* What names a command, and one after another. */
uint64_t hash_words(uint64_t hash, const struct slice *argv, int argc);

/* --- alone.c --- */

/* *c, which is AT, RECEIPT or REQ, becomes the command inside. false: replied. */
bool alone_open(struct session *s, struct call *c);
/* Runs what alone_open() made. */
void alone_run(struct call *c);
