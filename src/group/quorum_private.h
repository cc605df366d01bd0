/* Inside the replicas of quorum keyspaces; included by quorum*.c only.
 *
 *   quorums.c        all of a shard: their messages and turns
 *   quorums_places.c they are added and destroyed as the map changes
 *   quorum_open.c    how one starts, and recovery
 *   quorum.c         what a replica's core asks of the world: rows, stamps, messages
 *   quorum_clock.c   where stamps go on after a start, and whether one can be given
 *   quorum_walk.c    rows read for another replica
 *   quorum_give.c    when a replica may look up rows for another one
 *   quorum_first.c   which replica reports that a key has expired
 *   quorum_frozen.c  which records need not be compared with what is on disk
 *   quorum_scrub.c   when the rows of its owners are compared
 *   quorum_lost.c    how much may be listed of what lost against concurrent writes */
#pragma once

#include "group/group_private.h"
#include "group/quorums.h"
#include "replica/replay.h"
#include "store/cold_rows.h"

#define QUORUM_MARKS_MAX   4
#define QUORUM_FREEZES_MAX 64 /* whose stamps are known */
/* For another replica, to compare, for what it forgot to have seen, and for what outlives a flush.
 */
#define QUORUM_WALKS 4

/* Bytes of the conflict ledger. They are counted anew when there is no more room by what was put,
 * as rows expire unseen. */
struct quorum_ledger {
    uint64_t bytes; /* as counted last, and put since */
    uint64_t counted_us;
    bool counts, known;
    struct engine_scan scan;
    struct buffer start; /* of what is left to count */
    uint64_t counted;
};

/* All puts up to a number are durable once the log is synced up to lsn. */
struct quorum_mark {
    uint64_t puts, lsn;
};

struct quorum {
    struct groups *of;
    struct list_node busy;          /* quorums.busy */
    struct list_node gives;         /* quorums.givers */
    struct replica_figures figures; /* as far as the node's metrics have them */
    struct heap_node due;
    uint32_t place;
    uint64_t id;
    struct ring_row row; /* of the map */
    struct replica *replica;
    bool lost;        /* its directory was lost, or is an old copy */
    bool keep;        /* something was put since its state was kept */
    uint64_t frozen;  /* highest stamp that was on disk when it began */
    uint64_t highest; /* of all records here, but for those in incarnations above `spaces`: */
    struct {
        uint32_t first; /* the lowest of these */
        uint64_t highest;
    } ahead;
    /* As of the state whose last keyspace is `spaces`: replica_ops.flushed, */
    uint32_t spaces, flushed, outlived;
    /* ... and what was asked of it last: records of `gone` stand in `now`, if they are later. */
    struct {
        uint32_t gone, now;
        uint64_t stamp;
    } moved;
    bool damaged;     /* and its state can't be read */
    bool clears;      /* what was here before it is being cleared */
    bool left;        /* it is in no row: whether its rows may go is to be said yet */
    bool blank;       /* its rows are lost, and no other replica has them */
    bool deaf;        /* for a backup: what others write is dropped */
    bool ends;        /* it finishes what is under way, then its rows are cleared */
    uint64_t written; /* puts that stand in the log */
    struct quorum_mark marks[QUORUM_MARKS_MAX];
    unsigned marks_count;
    uint64_t sync_lsn, sync_puts; /* for what replica_sync_wanted() names */
    uint64_t silent_lsn;    /* what has to be synced before it takes part; 0: not asked for yet */
    struct cold_rows state; /* on its way */
    struct quorum_walk *walks[QUORUM_WALKS]; /* NULL: none */
    struct quorum_ledger ledger;
    uint64_t step_us; /* since when the row may go to the stage `step`; 0: it may not */
    enum ring_stage step;
    uint64_t first_ms; /* it is the first owner that is up since this wall time; 0: it is not */
    uint64_t first_us; /* when that was last checked */
};

/* No record that was frozen by then has a later stamp. */
struct quorum_freeze {
    uint64_t freezes, stamp;
};

/* What a replay has shown of a place. */
struct quorum_seen {
    struct replay replay;
    uint64_t first; /* number of the first put that it has */
};

struct quorums {
    struct groups *of;
    struct map64 *by_place;
    struct heap due;
    struct list_head busy, fetched;
    struct list_head givers; /* that wait for their turn, */
    uint64_t give_us;        /* ... which none gets before */
    uint64_t give_commands;  /* of clients, when one had it last */
    struct list_head walks;  /* at the rate for rows; the first one has its turn */
    struct latest_pool latest;
    struct map64 *seen; /* struct quorum_seen, by place; until its replica begins */
    /* By place: one more than the partition's index, when all of it was cleared. So while nothing
     * is put it is clear. */
    struct map64 *clear;
    uint64_t began;                                     /* freezes by the end of the replay, */
    uint64_t replayed;                                  /* ... and the highest stamp of it */
    uint64_t freezes;                                   /* as seen last */
    uint64_t frozen;                                    /* highest stamp that may be on disk only */
    struct quorum_freeze frozen_by[QUORUM_FREEZES_MAX]; /* the last ones since `began` */
    unsigned frozen_count;
    bool frozen_known; /* no stamp there is from what was only reserved */
    bool keeps;        /* states are to be kept yet, behind the last freeze */
    bool syncs;        /* some wait until the log is synced further than now */
    uint64_t synced_lsn;
};

static inline struct shard *quorum_shard(const struct quorum *q)
{
    return q->of->shard;
}

/* --- quorums_places.c --- */

void quorum_free(struct quorum *q);
bool quorum_end(struct quorum *q); /* frees one that was destroyed; false: not yet */
void quorums_note_clear(struct quorums *qs, uint32_t place);

/* --- quorum_open.c --- */

void quorum_open(struct quorum *q); /* called in each pass until it has a replica */
void quorum_begin_anew(struct quorum *q);
void quorum_seen_free(struct quorum_seen *seen);

/* --- quorum.c --- */

#define QUORUM_STATE_KEY_BYTES  2
#define QUORUM_STATE_HEAD_BYTES 8 /* u64 number of the put that the state was kept by */
#define QUORUM_STATE_BOUND      1 /* its counter: no record before it has a later stamp */

extern const struct replica_ops quorum_ops;
struct key quorum_key(const struct quorum *q, const struct key *key); /* with place and hash */
struct key quorum_state_key(const struct quorum *q, uint8_t bytes[QUORUM_STATE_KEY_BYTES]);
uint64_t quorum_node_of(const struct quorum *q, uint64_t replica); /* 0: no such replica */
/* Rows that were asked for and are in memory after all. */
void quorum_fetched(struct quorums *qs);

/* --- quorum_clock.c --- */

void quorum_clock_begin(struct quorums *qs);         /* after the replay */
uint64_t quorum_before(void *ctx, uint64_t then_us); /* replica_ops.before */

/* --- quorum_first.c --- */

void quorum_first_new(struct quorum *q); /* the partition is new: no other replica had the duty */
void quorum_first_put(struct quorum *q, const struct record *record);

/* --- quorum_frozen.c --- */

void quorum_frozen_note(struct quorums *qs, uint64_t freezes); /* there were so many by now */
/* The highest stamp on disk when the replica begins. bound: no record before the state that it kept
 * has a later one, 0: not known; whole: that and the replay have all that was put. */
uint64_t quorum_frozen_before(const struct quorum *q, uint64_t bound, bool whole);
bool quorum_later(void *ctx, const struct key *key, uint64_t stamp); /* replica_ops.later */

/* --- quorum_give.c --- */

void quorum_gives(void *ctx);                       /* replica_ops.gives */
uint64_t quorum_pace_us(void *ctx, uint64_t bytes); /* replica_ops.pace_us */
void quorum_give_turn(struct quorums *qs);
uint64_t quorum_give_due_us(const struct quorums *qs);

/* --- quorum_lost.c --- */

void quorum_lost_put(struct quorum *q, const struct key *key, const struct record *record);
uint64_t quorum_lost_keep_ms(void *ctx, uint32_t keyspace, uint64_t bytes); /* replica_ops.lost */
void quorum_lost_stop(struct quorum *q);                                    /* before its rows go */

/* --- quorum_scrub.c --- */

bool quorum_scrub_fits(struct quorum *q); /* it may lead a comparison now */
void quorum_scrub_begin(struct quorum *q);
void quorum_scrub_stop(struct quorum *q);                          /* it goes */
bool quorum_scrub_leads(const struct quorum *q);                   /* NULL: no */
bool quorum_compares(void *ctx, uint64_t replica);                 /* replica_ops.compares */
void quorum_compared(void *ctx, const struct replica_compared *c); /* replica_ops.compared */

/* --- quorum_walk.c --- */

void quorum_walk(void *ctx, struct replica_walk *walk);
void quorum_walk_end(void *ctx, struct replica_walk *walk);
void quorum_walk_pass(struct quorum *q);
uint64_t quorum_walk_due_us(const struct quorum *q);
