/* Inside of serving; included by serve*.c and lane*.c only.
 *
 *   serve_batch.c  batches: there and back, their items in order
 *   serve.c        an item: writes, reads of keys, locks in the way
 *   serve_weight.c writes that take more memory than their bytes
 *   serve_room.c   reads that wait for memory
 *   serve_local.c  reads of a replica that need not lead
 *   serve_scan.c   reads of many rows
 *   serve_changes.c   reads of a history
 *   lane*.c        scripts, writes of collections, and the requests beside them
 *   serve_wait.c   waits of blocked clients
 *   serve_backup.c leaders that stand still for a backup
 *   serve_quorum.c, serve_whole.c   the same at a replica that nobody leads
 *   serve_refuse.c   and why it refuses */
#pragma once

#include "command/front_state.h"
#include "command/reserve.h"
#include "machine/machine.h"
#include "route/reach.h"
#include "route/serve/serve.h"
#include "store/cold_keys.h"

#define SERVE_BEHIND_TEXT "BEHIND this node's replica has not yet seen what the token names"

enum item_state {
    ITEM_WAITS,    /* for items before it */
    ITEM_PROPOSED, /* a write */
    ITEM_READS,    /* leadership is being confirmed */
    ITEM_FETCHES,  /* rows from disk */
    ITEM_SCANS,    /* many rows */
    ITEM_BLOCKED,  /* keys are locked by a transaction */
    ITEM_TICKS,    /* the group's time is moved on, then it begins anew */
    ITEM_QUEUED,   /* for a lane's next batch or transaction */
    ITEM_RUNS,     /* in a lane's batch */
    ITEM_SHARES,   /* in a lane's transaction */
    ITEM_SLEEPS,   /* a wait of a blocked client */
    ITEM_ENDED,
};

static inline struct reach_part *serve_part(const struct serve_item *i)
{
    return &i->batch->front->reach->parts[i->request.partition];
}

static inline bool serve_in_lane(const struct serve_item *i)
{
    return unlikely(i->batch->lanes) && i->lane.enters;
}

/* NULL: this shard has none. */
struct group *serve_group(const struct serve_item *i);
void serve_begin(struct serve_item *i);
void serve_plain(struct serve_item *i, struct group *g); /* ... at the leader, outside of lanes */
void serve_stop(struct serve_item *i);                   /* it ends, whatever it is at */
void serve_end(struct serve_item *i, enum serve_outcome outcome);
/* ... with that result of the machine. */
void serve_answer(struct serve_item *i, enum machine_outcome outcome, struct slice rest);
/* ... with the result that it has, which took effect with this entry. */
void serve_applied(struct serve_item *i, const struct group_proposal *entry);
/* ... with that error reply. */
void serve_refuse_with(struct serve_item *i, struct slice reply);
/* ... as a proposal or serve_may_write() failed so. */
void serve_failed(struct serve_item *i, int st);
/* ... unbegun, after it has waited for others. */
void serve_busy(struct serve_item *i);
/* ... as another node leads the group, or nobody. */
void serve_moved(struct serve_item *i, const struct group *g);
/* The item waits for what is locked to be let go; holder: all 0 when it isn't known. */
void serve_block(struct serve_item *i, const struct machine_txn *holder);
/* Something may have been unlocked in the partition (-1: in any): its blocked items try again. */
void serve_unblock(struct front *f, int partition);
/* This node's replica can't serve the item yet. true: the item waits for it, as the view names this
 * node as an owner, its disk works, and less than limit_us have passed. */
bool serve_awaits_replica(struct serve_item *i, uint64_t limit_us);
/* The group's time is moved on; then the item begins anew. */
void serve_move_time(struct serve_item *i, struct group *g);
struct slice serve_tick_command(void); /* what is proposed for that */
/* The incarnations before the item's are closed; then it begins anew. */
void serve_close_older(struct serve_item *i, struct group *g);
/* 0: so many bytes may be proposed, at least if they free space. */
int serve_may_write(struct front *f, uint64_t bytes);
/* Whether the disks of the group have room for writes of that kind. */
bool serve_may_grow(struct front *f, struct group *g, enum reserve_need need, uint64_t bytes);
/* After something ended, from outside: goes on with the batch. */
void serve_advance(struct serve_batch *b);

/* Has the rows that the item needs read from disk, and then begins it again. */
void serve_fetch(struct serve_item *i, struct group *g);
void serve_fetch_keys(struct serve_item *i, const struct cold_keys *keys); /* these rows */

/* Whether the batch has so many results that it should go back. */
bool serve_has_share(const struct serve_batch *b);
/* Whether the read waits for memory, or has ended with SERVE_BUSY. */
bool serve_lacks_room(struct serve_item *i);
/* Whether the read's result, from `at` on, is dropped. Then it waits for memory. */
bool serve_drops_result(struct serve_item *i, size_t at);

/* Whether the read waits, because long runs have used up the shard's turn. */
bool serve_rests(struct serve_item *i, const struct group *g);
/* machine_read() into the batch's results. */
enum machine_outcome serve_run_read(struct serve_item *i, struct group *g, bool local);
void serve_local(struct serve_item *i, struct group *g); /* g is NULL without a replica */

/* Whether it is a scan; then it is begun. */
bool serve_scan(struct serve_item *i, struct group *g);
/* Looks at the rows that are here, as they live at now_ms. */
void serve_scan_begin(struct serve_item *i, const struct machine_scan *scan, enum machine_op op,
                      uint32_t incarnation, uint64_t now_ms);
void serve_scan_free(struct serve_item *i);
/* The item waits until nothing in the partition is locked. Soon new locks wait for its end. */
void serve_scan_block(struct serve_item *i);

/* MACHINE_CHANGES, once the leadership is confirmed and the gate has let it in. */
void serve_changes(struct serve_item *i, struct group *g);
void serve_changes_free(struct serve_item *i); /* of any item */
