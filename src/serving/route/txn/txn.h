/* A transaction over several partitions, seen from its coordinator: the shard whose client asked.
 *
 *   bytes of machine.h (RUN or EXEC) ── txn ──▶ route ──▶ the groups of its partitions
 *
 * Two-phase commit with the steps of machine_txn.h. All keys, those watched too, are locked before
 * anything is read; the commands then run here, on an overlay of the records that came back; what
 * they wrote becomes intents, and the entry that commits at the home partition decides. Commands
 * that read nothing bring their writes along with the locks, which spares a round.
 *
 * First all partitions are locked at once; who finds a key locked lets go of everything and goes
 * through them in ascending order, waiting at each: so nothing deadlocks.
 *
 * When a command asks for a key that is not locked, the transaction keeps its locks, tries to add
 * that one without waiting, and runs its commands again. The nodes of collections are read in the
 * same way, under the lock of their key: a round trip and a run for each level of a tree, with
 * read-ahead (types/tree_ahead.h).
 *
 * A script also runs again for the names of KEYS and SCAN, which are collected without locks
 * (txn_lists.c), and for other nodes' answers to PUBSUB (route/nodes/census_memo.h). No lock guards
 * either of them.
 *
 * MGET, EXISTS and TOUCH first try to do without locks (txn_peek.c).
 *
 * Guarantees
 * - A numbered request is known to its home: sent again, it gets the first answer, also when that
 *   was that a watched key had changed.
 * - Atomic, and strictly serializable with all other commands, as all locks are held at once.
 * - TXN_FAILED: nothing of it took effect, and nothing will.
 * - It needs nobody to come to an end: whoever meets its locks for long, and hears from the
 *   coordinator's node that nobody is at it, or hears nothing, asks its home whether it is decided,
 *   and if not decides that it is aborted (txn_push.c).
 *
 * What was given to txn_free() before its end goes on without an owner. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "base/slice.h"
#include "machine/machine_txn.h"

struct front;
struct reach;
struct caller;
struct txn;
struct txn_request;
struct user;

enum txn_outcome {
    TXN_DONE,      /* the result is as of the machine, without its head */
    TXN_BROKEN,    /* a condition did not hold */
    TXN_FAILED,    /* the result is an error reply: not carried out, or an UNCERTAIN one */
    TXN_YIELDED,   /* nothing was carried out: see txn_set_yields() */
    TXN_CONTENDED, /* the same: see txn_set_contends() */
};

/* `bytes` are taken over. false: they make no sense (a command that has no place in a group). */
struct txn *txn_create(struct front *f, struct buffer *bytes);
/* true: over at once, done is not called. */
bool txn_go(struct txn *t, void (*done)(void *owner), void *owner);
enum txn_outcome txn_outcome(const struct txn *t);
struct slice txn_result(const struct txn *t);
struct slice txn_command(const struct txn *t); /* its bytes */
void txn_free(struct txn *t);
/* Its conditions and commands are those of requests that have nothing to do with one another. It
 * takes the buffer of struct txn_request over, and their callers. Only the first requests may be
 * carried out, at least one: the result says which (txn_overlay_share()). If it fails for what may
 * be the fault of one of several, or of a hint, txn_apart() says so, and nothing was carried out.
 */
void txn_set_shared(struct txn *t, struct buffer *requests);
/* For a shared transaction whose owner retries the requests apart after any failure. It gives up
 * after half of cluster-timeout, or if it reads much. `reads`: all are MGET, EXISTS or TOUCH; then
 * it fails rather than lock. */
void txn_set_tentative(struct txn *t, bool reads);
/* The time of reruns moves its deadline, but not beyond the earliest time given here: then the
 * sender of a request gives up. */
void txn_set_last_us(struct txn *t, uint64_t last_us);
/* A COMMIT starts at most cluster-timeout after its first deadline (docs/reference/guarantees.md).
 * This applies that bound to the deadline of a request that has waited for the transaction. */
void txn_limit_commit(struct txn *t, uint64_t due_us);
/* When it meets a lock of another transaction, it ends with TXN_CONTENDED. */
void txn_set_contends(struct txn *t);
/* If its scripts use only that database and one partition, txn_partition(), it ends in TXN_YIELDED:
 * after the first run, or if their reads are tracked, once they list keys or fetch too much. */
void txn_set_yields(struct txn *t, unsigned db);
uint16_t txn_partition(const struct txn *t);
/* Of its scripts, as in struct call; it is copied. */
void txn_set_caller(struct txn *t, const struct caller *caller);
void txn_set_asker(struct txn *t, uint64_t node); /* as in struct overlay_rows */
const struct caller *txn_caller(const struct txn *t);
uint64_t txn_writer(const struct txn *t); /* the caller's, or 0 */
bool txn_rehomed(const struct txn *t);    /* one of its keyspaces got another layout meanwhile */
bool txn_apart(const struct txn *t);
bool txn_is_uncertain(const struct txn *t); /* after TXN_FAILED: it may yet take effect */
/* After TXN_FAILED: whether the reason is that partitions did not answer, among them this one. */
bool txn_missed(const struct txn *t, uint16_t partition);
bool txn_is_read(const struct txn *t); /* one MGET, EXISTS or TOUCH, or tentative ones */
/* Whether this shard has just begun `count` transactions that are still under way. For a while
 * after txn_note_stall() it says no: they may only be waiting for a partition that does not answer.
 */
bool txn_is_crowded(const struct front *f, unsigned count);
void txn_note_stall(struct front *f);
void txn_free_all(struct reach *r);
/* Of keys and values in one partition: more is not sent, lest links are held up. */
uint64_t txn_part_bytes_max(const struct front *f);
/* What a key takes at the coordinator beside its bytes: its row, its write and its lock. */
#define TXN_KEY_BYTES UINT64_C(1024)
/* The memory to reserve for a transaction's rows before it begins. */
uint64_t txn_expected_bytes(const struct front *f);
void txn_expect_less(struct front *f); /* lets that estimate fade, as each small transaction does */
const char *txn_part_limit_name(const struct front *f); /* for errors */
/* Whether this shard is still at it, as its coordinator. */
bool txn_coordinated(const struct reach *r, const struct machine_txn *id);

/* --- txn_push.c: transactions that were left --- */

struct txn_push;
/* Unless its coordinator says that it is still at it: asks the home partition what became of it,
 * aborts it there if nothing, and resolves it at `partition`. One that is under way already is not
 * begun twice. */
void txn_push(struct front *f, const struct machine_txn *txn, uint16_t partition);
/* At each tick: who is asked may be gone. */
void txn_push_tick(struct reach *r, uint64_t now_us);
/* Looks, now and then, for locks and decisions that nobody looks after in the partitions led here.
 */
void txn_sweep(struct front *f, uint64_t now_us);
/* A step that was proposed here is applied. The sweep does not look for young transactions. */
void txn_sweep_note(struct front *f, uint16_t partition, struct slice step, struct slice result);
void txn_push_free_all(struct reach *r);
