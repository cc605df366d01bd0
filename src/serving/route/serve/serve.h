/* Requests for the groups of one shard, carried out there: writes become entries, reads look at the
 * leader's rows. They come in batches, from any shard of the node, for its own sessions or for
 * another node; each item is for one group, named by its partition.
 *
 * Guarantees
 * - Items of one batch for one group take effect in their order; an item is not begun when one
 *   before it, for the same group, was surely not applied.
 * - A read sees all that was answered before it was asked for, and the writes before it in its
 *   batch.
 * - SERVE_MOVED, SERVE_BUSY and SERVE_REFUSED: surely not applied. SERVE_BUSY with this node as the
 *   leader: others' commands were in its way until the batch was due, or it lacked what its result
 *   names (enum serve_lack).
 *
 * - No write becomes an entry once the batch is due. One that is an entry by then may still be
 *   applied, until a later entry of its group is.
 *
 * Not guaranteed: an end. A leader without its majority knows nothing better than to wait; who asks
 * ends the batch when it has waited long enough (serve_cancel). */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/list.h"
#include "group/group.h"
#include "machine/machine_txn.h"
#include "node/env.h"
#include "route/lane/lane.h"
#include "route/request.h"
#include "store/cold_rows.h"

struct front;
struct front_group;
struct item_scan;
struct item_quorum;
struct item_heard;
struct item_wait;
struct serve_batch;

struct serve_item {
    struct route_request request; /* its result is in the batch's results */

    /* serve.c's */
    uint8_t state;
    unsigned rounds;    /* of fetching */
    uint32_t evictions; /* the cache's count at the last round, truncated */
    struct serve_batch *batch;
    struct cold_rows rows;
    struct item_scan *scan;
    struct item_quorum *quorum;   /* serve_quorum.c's */
    struct item_heard *heard;     /* serve_whole.c's */
    struct item_wait *wait;       /* serve_wait.c's */
    struct item_changes *changes; /* serve_changes.c's */
    struct lane_item lane;        /* only in a batch with `lanes` */
    uint64_t seed;                /* of a read's random picks; 0: none yet */
    struct still *still;          /* serve_backup.c's */
    uint64_t still_term;
    uint64_t scan_ms;         /* by the clock, when it was first begun; 0: not yet */
    struct list_node blocked; /* reach.blocked */
    uint64_t blocked_us;      /* by that holder since then, or since it was pushed */
    struct machine_txn holder;
    bool locks;                     /* it is counted in reach_part.locking */
    bool frees, tells, tries_locks; /* of a transaction's step: it unlocks, answers records ... */
    bool scans;                     /* it is counted in reach_part.scans */
    uint8_t drains; /* how often it seemed too heavy, and waited for the entries before it */
    bool is_long;   /* its result was, and found no room (serve_room.c) */
    uint8_t lacks;  /* enum serve_lack: why it was last blocked */
    struct group_proposal proposal;
    struct group_read read;
};

struct serve_batch {
    struct serve_item *items;
    unsigned count;
    unsigned shard;   /* whose groups serve it */
    bool apart;       /* no two items are of one partition */
    bool no_touch;    /* route_no_touch() */
    uint64_t due_us;  /* no write is begun then or later, and the batch ends: as serve_cancel() */
    uint64_t last_us; /* the same for a script that waits for others (lane.h) */
    uint64_t asker;   /* the node that gets the results; 0: this one */
    uint64_t writer;  /* route_set_writer() */
    struct buffer results;
    bool counts;            /* the results count as BUDGET_SERVED, until the sender... */
    uint64_t counted_bytes; /* ... counts this back to 0 */
    bool delays_results;    /* those of another batch leave only with it. Relaxed atomic */
    void (*done)(struct serve_batch *b); /* on the shard that sent it; never in serve_send() */
    /* serve_batch.c's */
    struct env_task task;
    struct list_node link; /* reach.batches of where it runs */
    struct front_group *group;
    unsigned home;
    struct front *front;     /* of where it runs */
    uint64_t promised_bytes; /* of the values that its proposed writes answer with */
    unsigned left;
    bool unwanted; /* atomic: serve_abandon() */
    bool running;
    bool lanes; /* some items need one */
};

/* Inside a turn of the shard whose front it is. true: all is done already. */
bool serve_send(struct serve_batch *b, struct front *f);
/* Ends what is under way on the sender's own shard, or at the end of all on any: done will not be
 * called; items not done are SERVE_UNCERTAIN, or SERVE_BUSY when they were not begun. */
void serve_cancel(struct serve_batch *b);
/* From the sender's thread, until `done`: nobody wants the results. If the batch only reads, it
 * ends at the next tick, as if its time were over. */
void serve_abandon(struct serve_batch *b);
/* At each tick: batches whose time is over end. */
void serve_due(struct front *f, uint64_t now_us);
/* At each tick: who waits for a lock looks again, and pushes who holds it for long. */
void serve_tick(struct front *f, uint64_t now_us);
