/* Hits and misses of the reads that this node served, in total and by keyspace.
 *
 * Each shard has its own counters, which only its holder changes. The totals are the metrics
 * keyspace_hits and keyspace_misses. A run that is discarded takes its reads back, so each shard
 * remembers the keyspaces of its last HITS_RECENT hits and misses.
 *
 * Not guaranteed: if a discarded run has more reads than that, and in several keyspaces, they may
 * be taken from the wrong one of these. The totals stay exact. */
#pragma once

#include "node/node.h"

#define HITS_RECENT 1024

struct hits_tally {
    uint64_t by_db[NODE_SPACES];
    uint8_t recent_db[HITS_RECENT]; /* a ring, indexed by the total */
};

struct shard_hits {
    struct hits_tally found, missed;
};

struct hits {
    uint64_t hits, misses;
};

static inline void hits_tally_add(struct hits_tally *tally, uint64_t *total, unsigned db)
{
    uint64_t at = *total % HITS_RECENT;
    metrics_add(total, 1);
    metrics_add(&tally->by_db[db], 1);
    tally->recent_db[at] = (uint8_t)db;
}

static inline void hits_count(struct node *node, unsigned shard, unsigned db, bool found)
{
    if (found)
        hits_tally_add(&node->hits[shard].found, &node->metrics[shard].keyspace_hits, db);
    else
        hits_tally_add(&node->hits[shard].missed, &node->metrics[shard].keyspace_misses, db);
}

/* Takes back what the shard has counted since its totals were `before`. */
void hits_undo(struct node *node, unsigned shard, struct hits before);
/* Adds one shard's counters of a keyspace to *sum. For its holder they never decrease, until they
 * are reset. Other threads may see reads that are taken back later. */
void hits_add(const struct node *node, unsigned shard, unsigned db, struct hits *sum);
/* Sets a keyspace's counters to zero. All shards are held. */
void hits_reset(struct node *node, unsigned db);
