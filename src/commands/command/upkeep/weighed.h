/* One shard's part of a keyspace whose size is measured: what size_upkeep.c and eviction.c share.
 */
#pragma once

#include "command/front_state.h"
#include "store/engine.h"
#include "store/weight_sum.h"

struct group;

struct weighed {
    struct front *front;
    struct shard *shard;
    unsigned db;
    uint32_t incarnation;
    unsigned first, count; /* the shard's places, with a replica here or not: weighed_place() */
};

/* Returns false if `db` is no strong keyspace, or the shard does not know it yet. */
bool weighed_open(struct front *f, unsigned db, struct weighed *ret_weighed);

static inline uint16_t weighed_place(const struct weighed *w, unsigned i)
{
    return (uint16_t)(w->first + i * w->shard->node->shards);
}

struct group *weighed_group(const struct weighed *w, unsigned i); /* NULL on a standalone node */
bool weighed_holds(const struct weighed *w, unsigned i);          /* its rows can be read here */
bool weighed_leads(const struct weighed *w, unsigned i);

/* What the policy may evict of a partition; `sum` may be NULL. */
struct weight_total weighed_evictable(const struct weighed *w, const struct weight_sum *sum);

/* A collection weighs as much as its head and leaves. etcd's store weighs nothing. */
engine_head_weight weighed_head;

/* Pages of one place's keys and weights (store/engine_page.h). The owner sets the callbacks of
 * `scan`, and moves `after`. */
struct weighed_walk {
    struct engine_scan scan;
    unsigned at; /* as `i` above */
    bool begun;  /* the next page starts behind `after` */
    struct buffer after;
    bool waits; /* until the scan's done() clears it */
};
void weighed_walk_scan(const struct weighed *w, struct weighed_walk *walk, uint64_t rows);
/* Moves behind the page's first `rows`, and frees it. Returns false at the end of the place. */
bool weighed_walk_on(struct weighed_walk *walk, uint64_t rows);
void weighed_walk_done(struct weighed_walk *walk);
