/* A shard: the thread-confined part of a node. It owns the partitions p with p % shards == id,
 * their engine, and the log batch of the current turn.
 *
 * A turn: shard_turn_begin(), any number of reads and writes, shard_turn_end(). At the end the
 * turn's writes go to the log as one batch. A reply may leave when the turn it depends on is
 * committed: written to the log (fsync everysec, never) or synced (always); see shard_gate().
 *
 * A command that needs only the keys of other shards borrows these (shard_loan.h). For anything
 * else a shard can be held by another one: while held its own commands wait, and the holder, on its
 * own thread, uses it as if it were its own. Shards are acquired in ascending order, so holders
 * never deadlock; before it is given away, and before it is given back, the batch at hand is
 * written to the log, so log order is execution order. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/check.h"
#include "base/hlc.h"
#include "base/list.h"
#include "base/prng.h"
#include "log/log.h"
#include "node/env.h"
#include "store/engine.h"

/* A batch that has grown to this is written before the turn's end. */
#define SHARD_BATCH_BYTES_MAX (UINT64_C(1) << 20)
/* Of one write in the log beside its key and value, rounded up. */
#define SHARD_WRITE_BYTES 128
/* A value that short needs no room of its own: numbers, flags and framing of any command. */
#define SHARD_SMALL_BYTES 8192
/* That events add to one log record, at most. */
#define SHARD_EVENTS_BYTES_MAX (UINT64_C(60) << 20)

struct node;
struct cluster_view;
struct notices;

/* Who puts records of his own into the turn's batch (Raft groups) is told when it was written, and
 * asks log_batch_lsn() where each is. */
struct shard_written {
    void (*written)(struct shard_written *w, const struct log_batch *batch, uint64_t end_lsn);
};

/* Who wants to hear of each key that is put in a shard, deletes too. */
struct shard_watcher {
    struct shard_watcher *next;
    void (*put)(struct shard_watcher *w, const struct key *key);
    bool polls; /* its shard need not be woken after a put by a borrower */
};

/* Keys whose events are still to be written: call/history_notes.c embeds it. */
struct shard_notes {
    bool pending;
    void (*commit)(struct shard *s); /* before an atomic log record ends */
    void (*free)(struct shard_notes *notes);
};

/* Collections whose rows are still to be written: call/deferred.c embeds it. */
struct shard_deferred {
    void (*write_out)(struct shard *s);
    void (*free)(struct shard *s);
};

/* Renewals of etcd's leases that are only in memory: call/etcd_notes.c embeds it. */
struct shard_leases {
    void (*free)(struct shard_leases *leases);
};

struct shard_pending { /* a turn written to the log but not yet committed */
    uint64_t turn, lsn;
    uint64_t at_us; /* when it began; 0: another shard wrote it */
};

struct shard {
    struct node *node;
    struct env *env;
    struct engine *engine;
    unsigned id;
    struct hlc hlc;
    struct hlc quorum_clock; /* of the records of quorum keyspaces (group/quorums.h) */
    struct prng prng;
    struct log_batch batch;
    struct shard_written *written; /* NULL: nobody */
    struct cluster_view *view;     /* cluster/view/cluster_view.h; NULL: stands alone */
    /* What the views up to here call dropped is of no use to this shard any more, not after a start
     * either (route/retire.h). Atomic. */
    uint64_t retired_epoch;
    struct notices *notices; /* events of keys (command/pubsub/notices.h); NULL: nobody wants any */
    struct shard_watcher *watchers;  /* NULL: nobody */
    struct shard_notes *notes;       /* NULL: there were none yet */
    struct shard_deferred *deferred; /* NULL: no command on collections has run yet */
    struct shard_leases *leases;     /* NULL: it has led no etcd store yet */

    uint64_t now_ms;  /* wall time of this turn: never runs backwards; expiry is judged by it */
    uint64_t now_us;  /* monotonic, of this turn */
    uint64_t wall_ms; /* the wall clock as it was then, set back or not */
    /* The wall clock minus the monotonic one, at one moment. wall_ms may be another shard's, and
     * then later than now_us. */
    int64_t wall_ahead_ms;
    uint64_t slew_base_us;
    uint64_t late_us;        /* how far shard_turn_late() has moved now_us in this turn */
    uint64_t turn;           /* number of the current turn, from 1 */
    uint64_t committed_turn; /* replies that depend on turns <= this may leave */
    uint64_t lsn;            /* end of what this shard wrote to the log */
    uint64_t writes;         /* records put by this thread, replicated ones too; relaxed atomic */

    struct latency *latency; /* node/latency.h */

    uint64_t loans;        /* shards that it has borrowed (shard_loan.h); a bit each */
    unsigned atomic_depth; /* in shard_atomic_begin() .. end() */
    bool held;             /* by another shard: this thread must run nothing of the shard */
    bool may_defer;        /* in shard_defer_begin() .. end() */
    bool deferring;        /* a write-out is due */
    void *impl;            /* the module's: pending turns, hold queue */
};

int shard_create(struct node *node, struct env *env, unsigned id, struct engine *engine,
                 struct shard **ret_shard);
void shard_free(struct shard *s);

void shard_turn_begin(struct shard *s);
/* Reads the clocks again, between two commands of a long turn. Otherwise a request that has arrived
 * meanwhile would get a time before it was sent, and other nodes' clocks would seem to be ahead. */
void shard_turn_late(struct shard *s);
/* When the turn began. Messages that have arrived since may be unread. */
static inline uint64_t shard_turn_us(const struct shard *s)
{
    return s->now_us - s->late_us;
}
/* Writes the batch to the log, lets the engine do its steps. Returns true when the engine wants
 * another turn soon. */
bool shard_turn_end(struct shard *s);
/* The log was synced up to lsn: commits turns under `always`. */
void shard_synced(struct shard *s, uint64_t lsn);
/* The same between shard_turn_end() and the next turn. A turn that waits for nothing is committed
 * with those before it. */
void shard_turn_settle(struct shard *s, uint64_t lsn);

/* --- reads and writes, inside a turn --- */

/* The live record: ST_OK, ST_NOTFOUND (absent, deleted or expired), ST_COLD. */
int shard_read(struct shard *s, const struct key *key, struct record *ret_record);

/* Whether a command may be executed now that writes no more than `bytes`, of keys, values and
 * SHARD_WRITE_BYTES for each write after the first: 0, ST_NOSPACE (disk full: answer DISKFULL),
 * ST_NOMEM (nothing is kept on disk and memory is full: only what frees some may be executed),
 * ST_AGAIN (back-pressure: park the client, try again), ST_TIMEOUT (the log or the clock's
 * reservation can't be extended, although the disk has space), ST_NOTFOUND (node_deleted()).
 * Asked before the first write of a command.
 */
int shard_may_write(struct shard *s, uint64_t bytes);
/* Whether data may grow by so many bytes: 0, ST_NOSPACE (what is left of the disk is kept for
 * deletes), ST_AGAIN (once its room has been looked at). */
int shard_may_grow(struct shard *s, uint64_t bytes);
/* Of the former the part that asks the engine, for other shards that a command writes to. */
int shard_pressure_status(const struct shard *s);
/* The room alone, for a command that finds out, before its first write, that it writes more than it
 * said: is there room in the log? */
bool shard_has_room(struct shard *s, uint64_t bytes);
/* Whether hlc_now() may be called some thousand times more. Not, for a while, when the disk is
 * full: the clock's reservation can't be moved on then. */
bool shard_has_stamps(const struct shard *s);
/* Why one of these two has just said no: ST_NOSPACE, ST_AGAIN or ST_TIMEOUT, as above. */
int shard_room_lack(const struct shard *s);
int shard_stamps_lack(const struct shard *s);

/* Sets the value with a fresh dot and stamp. expire_ms 0: never expires. */
void shard_put(struct shard *s, const struct key *key, struct slice value, uint64_t expire_ms);
/* The same for what record_make() made. */
void shard_write(struct shard *s, const struct key *key, const struct record *record);
/* The same for a change that the watchers were already told of. */
void shard_write_unwatched(struct shard *s, const struct key *key, const struct record *record);
/* Edits a string. `base` is record_make() of its present value and expiry. It logs no more than a
 * put of the edited string would. */
void shard_edit(struct shard *s, const struct key *key, const struct record *base,
                const struct edit *edit);
void shard_delete(struct shard *s, const struct key *key);

/* Puts a record as it is, dot and stamp included, into the history of its partition, which is this
 * shard's: from the replicas of quorum keyspaces. */
void shard_put_record(struct shard *s, const struct key *key, const struct record *record);

/* On the shard's own thread. */
void shard_watch(struct shard *s, struct shard_watcher *w);
void shard_unwatch(struct shard *s, struct shard_watcher *w);
static inline void shard_tell_watchers(const struct shard *s, const struct key *key)
{
    for (struct shard_watcher *w = s->watchers; unlikely(w != NULL); w = w->next)
        w->put(w, key);
}

/* Writes between begin and end are one log record: all or nothing after a crash. Nests. Puts to
 * partitions of held shards belong to it too: pass the shard that runs the command. */
void shard_atomic_begin(struct shard *s);
void shard_atomic_end(struct shard *s);

/* Writes the rows of deferred saves (call/deferred.h). The shard does so itself before it writes
 * its batch, moves its clocks or gives up a latch. */
static inline void shard_write_out(struct shard *s)
{
    if (unlikely(s->deferring))
        s->deferred->write_out(s);
}
/* Between these two the host runs only sessions: no timer, task or upkeep, which read rows. */
static inline void shard_defer_begin(struct shard *s)
{
    s->may_defer = true;
}
static inline void shard_defer_end(struct shard *s)
{
    s->may_defer = false;
    shard_write_out(s);
}
/* Whether the batch, with its open record and `bytes` more, is below SHARD_BATCH_BYTES_MAX. */
bool shard_batch_takes(struct shard *s, uint64_t bytes);

/* These set the directory's marks (log/identity.h). A call that changes one waits for the disk.
 *
 * Call the first before collections, or anything else that node_upgraded() stands for, are logged,
 * applied or installed. Typed rows, a partition's entries and snapshots call it themselves. */
void shard_upgrade_directory(struct shard *s);
void shard_upgrade_for_field_ttls(struct shard *s); /* before the first due row or such a head */
void shard_mark_row(struct shard *s, const struct record *typed); /* those two, as the row needs */
/* Whether it is such a head, or a due row, which may have outlived its head. Any thread. */
bool shard_row_has_field_ttls(uint32_t keyspace, struct slice key, const struct record *record);
/* Sets node_upgrade_finished(). Only an empty node that enters a cluster may take it back. */
void shard_finish_upgrade(struct shard *s, bool finished);

/* A LOG_META record of the node in this turn's batch. */
void shard_log_meta(struct shard *s, struct slice payload);

/* The turn a reply must wait for that shows (or made) this partition's last write; 0: none. */
uint64_t shard_gate(struct shard *s, uint16_t partition);

/* For what is read on a shard's own thread and shown by another: there, outside commands, all that
 * was put so far goes to the log, up to the position returned; the shard that shows it has its turn
 * wait for that position. */
uint64_t shard_settle(struct shard *s);
void shard_await(struct shard *s, uint64_t lsn);

/* All that was put so far, but for what this turn has not written yet, is in the log below it. */
uint64_t shard_log_end(struct shard *s);
/* Has the engine flush what it holds. When what was written up to the position returned is in the
 * tier, so is all that was put before this call, but for what this turn has not written yet. */
uint64_t shard_flush(struct shard *s);

/* --- shards together --- */

/* Over the numbers of the shards in a mask, in ascending order. */
#define shard_foreach(i, mask)                                             \
    for (uint64_t i##_rest = (mask), i;                                    \
         i##_rest != 0 && (i = (uint64_t)__builtin_ctzll(i##_rest), true); \
         i##_rest &= i##_rest - 1)

/* A claim on several shards. They are acquired in ascending order; then hold->ready runs on the
 * home shard's thread, may use node_shard(node, i) of each as its own, and ends with
 * shard_release() (at once or later on the same thread). While a shard is held by another one
 * (shard_held()) its own thread must run nothing of it: no session, no completion, no turn's end;
 * the loop waits until it is given back and then calls shard_unheld(). Embedded in the caller's
 * object, which lives until it is released. */
struct shard_hold {
    void (*ready)(struct shard_hold *hold);
    struct shard *home;
    uint64_t mask;
    unsigned next; /* the shard it is at */
    struct env_task task;
    struct list_node link; /* in a shard's queue */
};
void shard_acquire(struct shard *s, struct shard_hold *hold, uint64_t mask);
/* A claim on nothing, which is ready once that other shard has taken a turn. */
void shard_ping(struct shard *s, struct shard_hold *hold, unsigned shard);
/* Writes the home shard's batch to the log, then gives all back. */
void shard_release(struct shard_hold *hold);
/* Claims of this home shard that were made and not yet released; from any thread. */
unsigned shard_claims(const struct shard *s);

/* On the shard's own thread. Until shard_unheld(), even when it was released already. */
static inline bool shard_held(const struct shard *s)
{
    return s->held;
}

/* On the shard's own thread, after it was given back: serves the next claim. It may be held again
 * when this returns. */
void shard_unheld(struct shard *s);
