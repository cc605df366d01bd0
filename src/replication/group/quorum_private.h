/* Internals of the replicas of quorum keyspaces; included by quorum*.c only.
 *
 *   quorums.c        messages and turns of a shard's replicas
 *   quorums_places.c adding and destroying replicas as the map changes
 *   quorum_open.c    start and recovery
 *   quorum.c         replica_ops for the core: rows, stamps, messages
 *   quorum_clock.c   where the clock resumes after a start, and whether it can issue a stamp
 *   quorum_walk.c    background scans of rows
 *   quorum_give.c    when a replica may look up rows for another one
 *   quorum_first.c   which replica reports that a key has expired
 *   quorum_frozen.c  which incoming records need no read from disk
 *   quorum_scrub.c   when the owners' rows are compared
 *   quorum_lost.c    the size limit of the conflict ledger */
#pragma once

#include "group/group_private.h"
#include "group/quorums.h"
#include "replica/replay.h"
#include "store/cold_rows.h"

#define QUORUM_MARKS_MAX   4
#define QUORUM_FREEZES_MAX 64 /* recent freezes whose highest stamps are recorded */
/* One scan each for another replica's catch-up, a comparison, restoring lost dots, and moving the
 * records that survive a flush. */
#define QUORUM_WALKS 4

/* The size of the conflict ledger. Rows expire unnoticed, so it is measured again when the estimate
 * reaches the limit. */
struct quorum_ledger {
    uint64_t bytes; /* the last measured size, plus later puts */
    uint64_t counted_us;
    bool counts, known;
    struct engine_scan scan;
    struct buffer start; /* the key where the scan continues */
    uint64_t counted;
};

/* All puts up to `puts` are durable once the log is synced up to `lsn`. */
struct quorum_mark {
    uint64_t puts, lsn;
};

struct quorum {
    struct groups *of;
    struct list_node busy;          /* quorums.busy */
    struct list_node gives;         /* quorums.givers */
    struct replica_figures figures; /* the counts already added to the node's metrics */
    struct heap_node due;
    uint32_t place;
    uint64_t id;
    struct ring_row row; /* the partition's row in the map of owners */
    struct replica *replica;
    bool lost;        /* its directory was lost, or is an old copy */
    bool keep;        /* something was put since its state was saved */
    uint64_t frozen;  /* highest stamp on disk when the replica was opened */
    uint64_t highest; /* highest local stamp; `ahead` covers incarnations above `spaces` */
    struct {
        uint32_t first; /* the lowest incarnation above `spaces` with records */
        uint64_t highest;
    } ahead;
    /* The latest known keyspace incarnation, and the results of replica_ops.flushed cached for
     * it. */
    uint32_t spaces, flushed, outlived;
    /* Cache for replica_ops.outlived: records of incarnation `gone` above `stamp` move to `now`. */
    struct {
        uint32_t gone, now;
        uint64_t stamp;
    } moved;
    bool damaged;     /* its saved state is unusable */
    bool clears;      /* the place's old rows are being cleared */
    bool left;        /* a leftover that is in no map row; its rows await a decision */
    bool blank;       /* its rows are lost, and no other replica has them */
    bool deaf;        /* for a backup: other owners' writes are dropped */
    bool ends;        /* it finishes its pending requests, then its rows are cleared */
    bool keeps_rows;  /* quorum_keep_rows() */
    uint64_t written; /* number of puts that are in the log */
    struct quorum_mark marks[QUORUM_MARKS_MAX];
    unsigned marks_count;
    uint64_t sync_lsn, sync_puts; /* the pending sync for replica_sync_wanted() */
    uint64_t silent_lsn;    /* the LSN to sync before the replica takes part; 0: not requested */
    struct cold_rows state; /* the pending read of the state row */
    struct quorum_walk *walks[QUORUM_WALKS]; /* NULL: none */
    struct quorum_ledger ledger;
    uint64_t step_us; /* since when the row may go to the stage `step`; 0: it may not */
    enum ring_stage step;
    uint64_t scrub_epoch; /* of the row, when the last comparison began here */
    uint64_t first_ms;    /* it is the first owner that is up since this wall time; 0: it is not */
    uint64_t first_us;    /* when quorum_set_first() last ran */
};

/* `stamp` is an upper bound for all records in the first `freezes` frozen tables. */
struct quorum_freeze {
    uint64_t freezes, stamp;
};

/* What log replay has recovered for a place. */
struct quorum_seen {
    struct replay replay;
    uint64_t first; /* number of the first put that `replay` covers */
};

struct quorums {
    struct groups *of;
    struct map64 *by_place;
    struct heap due;
    struct list_head busy, fetched;
    struct list_head givers; /* replicas that wait for replica_give() */
    uint64_t give_us;        /* earliest time to serve `givers` */
    uint64_t give_commands;  /* count of client commands when `givers` were last served */
    struct list_head walks;  /* scans that share the move rate; the first one runs */
    struct latest_pool latest;
    struct map64 *seen; /* struct quorum_seen by place, until its replica is opened */
    /* By place: the partition's index + 1 when it was cleared. The place is empty while its index
     * is unchanged. */
    struct map64 *clear;
    uint64_t began;                                     /* freeze count after the replay */
    uint64_t replayed;                                  /* highest replayed stamp */
    uint64_t freezes;                                   /* freeze count at the last check */
    uint64_t frozen;                                    /* highest stamp that may be on disk only */
    struct quorum_freeze frozen_by[QUORUM_FREEZES_MAX]; /* the latest freezes since `began` */
    unsigned frozen_count;
    bool frozen_known; /* the frozen stamps no longer come from the clock's reservation */
    bool keeps;        /* states must still be saved after the last freeze */
    bool syncs;        /* some replicas wait for a log sync */
    uint64_t synced_lsn;
};

static inline struct shard *quorum_shard(const struct quorum *q)
{
    return q->of->shard;
}

/* --- quorums_places.c --- */

void quorum_free(struct quorum *q);
bool quorum_end(struct quorum *q); /* frees a destroyed replica; false: retry later */
void quorums_note_clear(struct quorums *qs, uint32_t place);

/* --- quorum_open.c --- */

void quorum_open(struct quorum *q); /* called in each pass until q->replica exists */
void quorum_begin_anew(struct quorum *q);
void quorum_seen_free(struct quorum_seen *seen);

/* --- quorum.c --- */

#define QUORUM_STATE_KEY_BYTES  2
#define QUORUM_STATE_HEAD_BYTES 8 /* u64 number of the put that saved the state */
/* As the state record's counter: no earlier record has a later stamp than this record. */
#define QUORUM_STATE_BOUND 1

extern const struct replica_ops quorum_ops;
struct key quorum_key(const struct quorum *q, const struct key *key); /* adds place and hash */
struct key quorum_state_key(const struct quorum *q, uint8_t bytes[QUORUM_STATE_KEY_BYTES]);
uint64_t quorum_node_of(const struct quorum *q, uint64_t replica); /* 0: no such replica */
/* Completes the fetches whose rows were in memory after all. */
void quorum_fetched(struct quorums *qs);

/* --- quorum_clock.c --- */

void quorum_clock_begin(struct quorums *qs);         /* after the replay */
uint64_t quorum_before(void *ctx, uint64_t then_us); /* replica_ops.before */

/* --- quorum_first.c --- */

void quorum_first_new(struct quorum *q); /* the partition is new: no other replica had the duty */
void quorum_first_put(struct quorum *q, const struct record *record);

/* --- quorum_frozen.c --- */

void quorum_frozen_note(struct quorums *qs, uint64_t freezes); /* records a new freeze count */
/* Returns an upper bound on the stamps on disk when the replica opens. `bound` covers the records
 * before the saved state; 0: unknown. `whole`: that state and the replay cover all puts. */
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
void quorum_lost_stop(struct quorum *q); /* call before clearing the rows */

/* --- quorum_scrub.c --- */

bool quorum_scrub_fits(struct quorum *q); /* whether it may lead a comparison now */
void quorum_scrub_begin(struct quorum *q);
void quorum_scrub_stop(struct quorum *q);                          /* call before freeing q */
bool quorum_scrub_leads(const struct quorum *q);                   /* false if q is NULL */
void quorum_compared(void *ctx, const struct replica_compared *c); /* replica_ops.compared */

/* --- quorum_walk.c --- */

void quorum_walk(void *ctx, struct replica_walk *walk);
void quorum_walk_end(void *ctx, struct replica_walk *walk);
void quorum_walk_pass(struct quorum *q);
uint64_t quorum_walk_due_us(const struct quorum *q);
