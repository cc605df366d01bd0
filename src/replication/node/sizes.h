/* The sizes of keyspaces with a limit, as this node knows them, and the pace of their eviction.
 *
 * Each shard reports the partitions that it leads to all nodes (command/upkeep/size_upkeep.h). Each
 * node adds the reports up in rounds. A partition that is being counted, or whose report is older
 * than SIZES_FRESH_US, keeps its last value in the size, and counts as empty for eviction.
 *
 * A round evicts a fifth of the excess. It expects all leaders to do their part, and lowers their
 * reports by that. So a report that is not renewed causes its excess to be evicted only once. The
 * same holds for reports that arrive late. Those of a deposed leader are ignored.
 *
 * Only shards whose victims are at least 3/4 as old as the oldest ones take part in a round. At
 * first none does, until all shards with evictable keys have found their age. A shard that starts
 * later holds up no other.
 *
 * The oldest shards may be slow. Once writers have waited for SIZES_FRESH_US on end, all shards
 * take part whenever the size is halfway to where writers wait. That ends when the keyspace fits.
 *
 * The reports are of different moments, so a key that moves may be in two of them. Eviction
 * therefore adds each partition's lowest size of the last rounds, which have a moment in common.
 *
 * An excess that a new or lower limit or a first count finds is inherited: writers did not cause
 * it, and do not wait for it. It falls by half of what the size falls, so they can't refill all
 * that is freed.
 *
 * A report is a body of MESSAGE_CLUSTER_SIZES. Little endian:
 *
 *   u8 format 9 | u8 db | u32 incarnation | u8 1: count it | u64 evictions since the last report
 *   | u64 age_ms | u64 the sender's monotonic time, in microseconds | to the end:
 *   u16 partition | u64 term | u64 bytes, all ones if unknown | u64 those of keys with a TTL
 *   | u64 the lowest bytes
 *
 * A third node's copy (cluster/driver/cluster_size_copies.h) begins with 10 instead, so that builds
 * which would count it again ignore it. Of a report and its copies, the first to arrive counts.
 *
 * Any thread may call these functions. */
#pragma once

#include "node/node.h"

#define SIZES_ROUND_US    100000
#define SIZES_FRESH_US    3000000
#define SIZES_WANT_US     10000000
#define SIZES_UNKNOWN     UINT64_MAX

#define SIZES_LAG_PERCENT 125 /* of the limit: above it, writers wait for eviction */

struct keyspace_size {
    uint64_t bytes;
    uint64_t evictable_bytes; /* by its policy */
    uint64_t fresh_bytes;     /* the part of `bytes` that eviction goes by */
    uint64_t inherited_bytes; /* see above */
    uint64_t grown_bytes;     /* above its lowest size since it became full */
    uint64_t evictions;       /* on all nodes, as heard since this node's start */
    uint64_t evictions_here;  /* those by this node */
    bool known;               /* all partitions have a fresh count */
};

/* As of the last round; takes no lock. All zero unless the keyspace has a limit or is wanted. */
struct keyspace_size sizes_of(const struct node *node, unsigned db);
/* Has all nodes count a keyspace without a limit, for SIZES_WANT_US from now. Repeat it until the
 * size is known. */
void sizes_want(struct node *node, unsigned db, uint64_t now_us);

/* --- for the shards that measure --- */

struct sizes *sizes_create(void);
void sizes_free(struct sizes *s);

static inline bool sizes_needed(const struct node *node, uint64_t now_us)
{
    return node->keyspaces.limited != 0 || now_us < metrics_read(&node->sizes_wanted_us);
}

/* Whether engine_weighs() may be true of some keyspace. */
static inline bool sizes_measured(const struct node *node)
{
    return metrics_read(&node->sizes_measured) != 0;
}

/* The keyspaces that some node wants counted, a bit each. */
uint64_t sizes_wanted(const struct node *node, uint64_t now_us);

/* age_ms: for how long the keys that the shard evicts have been unused; 0: not known yet. */
void sizes_report_begin(struct buffer *out, const struct node *node, unsigned db,
                        uint64_t evictions, uint64_t age_ms, uint64_t now_us);
/* term: above 0, and higher at each later leader. */
void sizes_report_add(struct buffer *out, unsigned partition, uint64_t term, uint64_t bytes,
                      uint64_t expiring_bytes, uint64_t lowest_bytes);
/* Returns false unless `report` is an original. */
bool sizes_report_copy(struct buffer *out, struct slice report);
/* Ignores anything but a report on a current incarnation. */
void sizes_hear(struct node *node, struct slice report, bool own, uint64_t now_us);

struct sizes_pace {
    uint64_t bytes;           /* to evict in this round, on all nodes together */
    uint64_t evictable_bytes; /* what they are taken from */
    uint64_t age_min_ms;      /* shards with younger victims pause; 0: not known */
};
/* Begins a round if one is due, and returns the current one's pace. On a shard's thread. */
struct sizes_pace sizes_round(struct node *node, unsigned db, uint64_t now_us);
/* The keyspace is no longer measured. */
void sizes_forget(struct node *node, unsigned db);
