/* What a node may discard: the old part of its commit log, and rows of its cold tier. torcd and the
 * simulator both decide it here. Log positions, limits and time are inputs; files, threads and
 * locks are the caller's. A standalone node is the case without Raft groups.
 *
 * - The log is cut below what all shards have flushed and no group needs. When it grows long,
 *   shards flush, and groups write forward what they still need.
 * - An expired row stays until no entry from before its expiry can be applied here: neither by a
 *   replica that lags, nor again after a start. That time is the purge horizon.
 * - The rows of a dropped keyspace stay until the drop is durable, all shards have retired the
 *   keyspace, and no backup has an image.
 * - Tombstones may always go. Quorum keyspaces keep theirs by store/tier_keep.h. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "cluster/view/cluster_view.h"
#include "group/groups.h"

#define RETENTION_CUT_US            500000
#define RETENTION_LOOK_US           1000000
#define RETENTION_TRUNCATE_AGAIN_MS 1000

/* --- a shard's part, on its thread --- */

struct retention_shard { /* the caller sets the fields up to cut_every_us, and zeroes the rest */
    struct shard *shard;
    struct groups *groups;  /* NULL: none, and then only retention_cut() is called */
    uint64_t log_bytes_max; /* beyond it, what keeps the log is written forward */
    uint64_t log_segment_bytes;
    uint64_t cut_every_us; /* groups are asked so often what they need of the log */
    bool any;              /* groups_any() in this turn */
    uint64_t cut_us, look_us, flush_us, rewrite_next_lsn, released_lsn;
    uint64_t look_ms;  /* the time of the last look */
    uint64_t trust_us; /* after a pause: what was heard before this may have been sent long ago */
    uint64_t cut_lsn;  /* atomic: this shard needs nothing of the log below */
    uint64_t purge_ms; /* atomic: this shard's purge horizon */
};

/* In each turn, before groups_turn(). Returns true if the shard has groups: then call the next two.
 */
static inline bool retention_turn(struct retention_shard *r)
{
    r->any = groups_any(r->groups);
    if (!r->any)
        __atomic_store_n(&r->purge_ms, r->shard->now_ms, __ATOMIC_RELAXED);
    return r->any;
}

/* Shortens a log that has grown long. room_bytes: what the disk lets the log take; 0: no limit. */
void retention_rewrite(struct retention_shard *r, uint64_t end_lsn, uint64_t room_bytes);
/* Updates the horizon every RETENTION_LOOK_US, and returns whether it did. segment_lent: the disk
 * is full, and the log has given up its spare segment. */
bool retention_look(struct retention_shard *r, bool segment_lent);
/* Updates cut_lsn. In each turn, after shard_turn_end(). */
void retention_cut(struct retention_shard *r);

/* --- the node's part, on one thread --- */

struct retention { /* the caller sets the fields up to purge_lag_ms, and zeroes the rest */
    const struct retention_shard *shards[NODE_SHARDS_MAX];
    unsigned count;
    uint64_t purge_lag_ms;  /* covers clock skew, messages under way, and counts of keys */
    uint64_t purge_ms;      /* atomic: the earliest horizon at the last retention_tick() */
    uint64_t truncated_lsn; /* atomic */
    uint64_t truncate_again_ms;
};

struct retention_log_ops {             /* both return 0 or a status */
    int (*store_keyspaces)(void *ctx); /* makes the map of keyspaces durable outside the log */
    int (*truncate)(void *ctx, uint64_t lsn);
};

/* Cuts off what no shard needs. After a failure it rests for RETENTION_TRUNCATE_AGAIN_MS. */
void retention_truncate(struct retention *r, uint64_t mono_ms, const struct retention_log_ops *ops,
                        void *ctx);
void retention_tick(struct retention *r); /* collects the shards' horizons */

/* --- the drops that a member may act on. The caller serializes all uses. --- */

struct retention_drops { /* begins zeroed; holds references */
    struct cluster_view *pending, *durable;
    uint64_t pending_lsn;
};

/* For each view that is published, with the log's end. Skips it while another one is pending. */
void retention_drops_note(struct retention_drops *d, struct cluster_view *view, uint64_t end_lsn);
void retention_drops_tick(struct retention_drops *d, const struct node *node, uint64_t synced_lsn);
void retention_drops_done(struct retention_drops *d);

/* --- the answers of tier_policy (store/tier.h). Any thread, also after the shards are gone. --- */

/* `drops` is NULL on a standalone node. `node` is NULL before it is made and after it is freed. */
bool retention_keyspace_gone(const struct node *node, const struct retention_drops *drops,
                             uint32_t keyspace);
uint64_t retention_purge_before_ms(const struct retention *r, uint64_t wall_ms);
bool retention_purge_tombstones(void *ctx);
