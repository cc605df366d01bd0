#include "node/hits.h"

#include "base/check.h"

_Static_assert(NODE_SPACES <= UINT8_MAX + 1, "recent_db holds a keyspace's place");

static void tally_undo(struct hits_tally *tally, uint64_t *total, uint64_t before)
{
    while (*total > before) {
        metrics_sub(total, 1);
        uint64_t *count = &tally->by_db[tally->recent_db[*total % HITS_RECENT]];
        if (*count > 0)
            metrics_sub(count, 1);
    }
}

void hits_undo(struct node *node, unsigned shard, struct hits before)
{
    CHECK(shard < node->shards);
    tally_undo(&node->hits[shard].found, &node->metrics[shard].keyspace_hits, before.hits);
    tally_undo(&node->hits[shard].missed, &node->metrics[shard].keyspace_misses, before.misses);
}

void hits_add(const struct node *node, unsigned shard, unsigned db, struct hits *sum)
{
    CHECK(shard < node->shards);
    CHECK(db < NODE_SPACES);
    sum->hits += metrics_read(&node->hits[shard].found.by_db[db]);
    sum->misses += metrics_read(&node->hits[shard].missed.by_db[db]);
}

void hits_reset(struct node *node, unsigned db)
{
    CHECK(db < NODE_SPACES);
    for (unsigned i = 0; i < node->shards; i++) {
        __atomic_store_n(&node->hits[i].found.by_db[db], 0, __ATOMIC_RELAXED);
        __atomic_store_n(&node->hits[i].missed.by_db[db], 0, __ATOMIC_RELAXED);
    }
}
