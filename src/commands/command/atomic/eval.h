/* EVAL and its variants, and the cache of script texts. This comment describes a standalone node;
 * the functions for clusters are further below.
 *
 * A script runs on the shard of its declared keys (relay/shards.c). If they span shards, it runs on
 * its client's shard and holds theirs, as EXEC does. It writes to a buffer above the rows
 * (overlay_rows.h), which becomes one log record at the end. A refusal (refusal.h) discards the
 * buffer. A script's own error keeps its earlier writes, as in Redis. If a script needs a cold row
 * or a shard that is not held, it restarts once that is available. The aborted run has no
 * effect. */
#pragma once

#include "call/call.h"
#include "call/refusal.h"
#include "command/reserve.h"

#define EVAL_SHA1_BYTES 40
#define NOSCRIPT_TEXT   "NOSCRIPT No matching script. Please use EVAL."

struct eval; /* a front's interpreter and script texts */
struct eval_group;

struct eval_group *eval_group_create(void); /* what the shards of a node share */
void eval_group_free(struct eval_group *group);
void eval_free(struct eval *e); /* NULL is allowed */

/* Runs EVAL, EVALSHA, FCALL or their _RO variants. If the call has a place, that is its EXEC's
 * write buffer, and c->notices collects what the script publishes. */
void eval_run(struct call *c);
/* Whether the call's reply goes to a script, a rehearsal or a cluster's coordinator, and so not
 * straight to a client. */
bool eval_reply_is_indirect(const struct call *c);

/* --- texts: eval_texts.c --- */

bool eval_load(struct call *c); /* SCRIPT LOAD. Returns false after replying with an error */
/* The text of the call's script, or the name in an FCALL. `data` is NULL for an EVALSHA whose text
 * this shard lacks. */
struct slice eval_text(const struct call *c);
/* Searches all shards, which must be held. `data` is NULL if none has the text. */
struct slice eval_text_find(struct front *f, struct slice sha1);
void eval_text_keep(struct front *f, struct slice text, bool loaded);
void eval_texts_drop(struct front *f); /* on all shards, which must be held */

uint64_t eval_bytes(const struct front *f); /* of the shard's texts and interpreters */

/* Totals for INFO. All shards must be held. */
struct eval_figures {
    uint64_t scripts, text_bytes, memory_bytes;
    uint64_t functions_bytes; /* the part of memory_bytes that compiled libraries take */
};
void eval_figures(const struct call *c, struct eval_figures *ret_figures);

/* --- in a cluster: a script runs at the leader of its keys' partition (route/lane/lane.h), or else
 * as a transaction on its client's node (route/txn/txn.h) --- */

struct overlay_rows;
/* Whether scripts and writes of collections must wait. After slow ones the shard runs some turns
 * without them, to answer other nodes and clients (eval_rest.c). */
bool eval_rests(const struct front *f);
/* While it rests: when to ask again. The caller that has waited most often is woken first. */
uint64_t eval_wake_us(const struct front *f, unsigned waits);
/* Whether reads of collections must wait. They sit out only the rests that reads have caused. */
bool eval_read_waits(const struct front *f);
/* These count slow work of this turn (call_place.spent_ns) towards a rest. */
void eval_count_read_ns(struct front *f, uint64_t took_ns);
void eval_count_ns(struct front *f, uint64_t took_ns);
/* Call at the end of a long turn, so that logging a run's writes does not use up its rest. */
void eval_late_turn_end(struct front *f);
/* The SHA-1 of the call's script. Also works for SCRIPT LOAD. */
void eval_sha1(const struct call *c, char ret_sha1[EVAL_SHA1_BYTES]);
/* Runs the call's script on `rows`, and adds its messages and events to *said. Returns false,
 * without a reply, if rows are missing. A refusal undoes the script's writes, and is left in
 * rows->refusal. */
bool eval_on_rows(struct call *c, struct overlay_rows *rows, struct notices *said);

/* PUBLISH from a script. The message is held until the script's writes commit, since the script may
 * run again. `kind` is an enum topic_kind. Returns false after replying with an error. */
bool eval_publish(struct call *c, uint8_t kind, struct slice channel, struct slice message);

/* --- KEYS and SCAN of a running script: eval_keys.c --- */

/* Replies with the names of all keys that match. */
void eval_keys(struct call *c, struct slice pattern);
/* Replies with a page of them in a home's lane, and otherwise with all of them. `type` filters
 * by record_type(); -1 means any. */
void eval_scan(struct call *c, struct slice pattern, int type, uint64_t cursor, uint64_t count);

/* --- in a transaction on a standalone node --- */

/* A rehearsal is a dry run of a whole EXEC on a write buffer. It finds the rows that the EXEC's
 * scripts and collections need (multi_exec.c). */
struct eval_rehearsal;
struct eval_rehearsal *eval_rehearse_begin(struct call *c, const uint32_t *ids,
                                           const uint16_t *homes);
void eval_rehearse(struct eval_rehearsal *r, const struct command *command,
                   const struct slice *argv, int argc, unsigned db);
const struct refusal *eval_rehearse_refusal(const struct eval_rehearsal *r); /* NULL: none */
bool eval_rehearse_overfills(struct eval_rehearsal *r); /* admit_size_refuses() */
/* Frees the rehearsal. Returns false if the EXEC is refused, or must run again as c->status says.
 * *ret_bytes is an upper bound on the bytes that the EXEC logs. */
bool eval_rehearse_end(struct eval_rehearsal *r, uint64_t *ret_bytes,
                       struct reserve_weight *ret_weight);
