/* Scripts on a node that stands alone: EVAL and its kin, and the texts that they name. What a
 * cluster's transactions need of them is below.
 *
 * A script runs at the shard of its declared keys (relay/shards.c); if they are of several shards,
 * at its client's, with these held as for EXEC. It runs on a write buffer above the rows
 * (overlay_rows.h). What it wrote is put when it has ended, as one log record; a refusal
 * (refusal.h) leaves nothing. Its own errors keep what it wrote before, as in Redis. When it asks
 * for a row that is on disk only, or for one of a shard that is not held, it runs again from its
 * start once that is at hand: nobody sees that it ran before. */
#pragma once

#include "call/call.h"
#include "call/refusal.h"
#include "command/reserve.h"

#define EVAL_SHA1_BYTES 40
#define NOSCRIPT_TEXT   "NOSCRIPT No matching script. Please use EVAL."

struct eval; /* of a front: the interpreter and the texts */
struct eval_group;

struct eval_group *eval_group_create(void); /* what the shards of a node share */
void eval_group_free(struct eval_group *group);
void eval_free(struct eval *e); /* NULL is allowed */

/* EVAL, EVALSHA, and those that only read. If the call has a place, that is its EXEC's write
 * buffer, and c->notices takes what the script publishes. */
void eval_run(struct call *c);
/* Whether the call's reply goes to a script, a rehearsal or a cluster's coordinator, and so not
 * straight to a client. */
bool eval_reply_is_indirect(const struct call *c);

/* --- texts: eval_texts.c --- */

bool eval_load(struct call *c); /* SCRIPT LOAD. false: replied, why not */
/* Of the script that c is; data NULL: an EVALSHA of a text that this shard lacks. */
struct slice eval_text(const struct call *c);
/* At any shard, which are all held. data NULL: there is none. */
struct slice eval_text_find(struct front *f, struct slice sha1);
void eval_text_keep(struct front *f, struct slice text, bool loaded);
void eval_texts_drop(struct front *f); /* of all shards, which are held */

/* Of all shards, which are held: INFO. */
struct eval_figures {
    uint64_t scripts, text_bytes, memory_bytes;
};
void eval_figures(const struct call *c, struct eval_figures *ret_figures);

/* --- in a cluster: at the leader of its keys' partition (route/lane.h), else as a transaction
 * at its client's node (route/txn.h) --- */

struct overlay_rows;
/* How long the next script has to wait; 0: it may begin. Scripts that took long are followed by
 * turns without any, in which the shard answers other nodes: else it would lose its leaderships. */
uint64_t eval_wait_us(const struct front *f);
/* Counts other long work of this turn towards that wait: call_place.spent_ns. */
void eval_count_ns(struct front *f, uint64_t took_ns);
/* The SHA-1 of its text; also SCRIPT LOAD's. */
void eval_sha1(const struct call *c, char ret_sha1[EVAL_SHA1_BYTES]);
/* Runs the script that c is. false: rows are missing, nothing was replied. What
 * it published, and its events, are added to *said. A refusal takes back what the script wrote, and
 * stays in the rows. */
bool eval_on_rows(struct call *c, struct overlay_rows *rows, struct notices *said);

/* PUBLISH of a running script: it leaves once what the script wrote stands, as the script may run
 * again. false: an error was replied. kind: enum topic_kind. */
bool eval_publish(struct call *c, uint8_t kind, struct slice channel, struct slice message);

/* --- KEYS and SCAN of a running script: eval_keys.c --- */

/* Replies the names of all keys that match, as they are at this moment. scan: as SCAN does, behind
 * the cursor 0. type: only keys with this record_type(); -1: all. */
void eval_keys(struct call *c, struct slice pattern, int type, bool scan);

/* --- in a transaction of a node alone --- */

/* An EXEC with scripts or collections may first run on the write buffer as a whole, to learn which
 * rows it needs (multi_exec.c). */
struct eval_rehearsal; /* EXEC's */
struct eval_rehearsal *eval_rehearse_begin(struct call *c, const uint32_t *ids,
                                           const uint16_t *homes);
void eval_rehearse(struct eval_rehearsal *r, const struct command *command,
                   const struct slice *argv, int argc, unsigned db);
const struct refusal *eval_rehearse_refusal(const struct eval_rehearsal *r); /* NULL: none */
/* Frees it. false: EXEC is refused, or c->status says why it has to run again. *ret_bytes: no more
 * than this is written to the log. */
bool eval_rehearse_end(struct eval_rehearsal *r, uint64_t *ret_bytes,
                       struct reserve_weight *ret_weight);
