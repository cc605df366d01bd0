/* What a former replica left behind goes when its node has given the partition up
 * (cluster/driver/cluster_vacant.c), and at the latest before a new replica begins there.
 *
 * All partitions that are asked about in one turn go in one step: a keyspace that takes the place
 * of a dropped one needs hundreds at once, and each step writes files, syncs them and walks through
 * memory. Who comes while a step is under way waits for its end, and asks again.
 *
 * A Raft group begins at index 0. The place of a quorum keyspace goes on with the index that it
 * had: the log may still have writes of the former replica, and by their numbers a start knows
 * them. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "group/group_heal.h"
#include "group/group_private.h"
#include "group/quorums.h"
#include "store/engine_install.h"
#include "store/tier_damage.h"

static int compare(const void *a, const void *b)
{
    return *(const uint16_t *)a - *(const uint16_t *)b;
}

bool groups_damaged(const struct groups *gs, uint16_t partition)
{
    const struct tier_damage *d = gs->shard->node->damage;
    uint32_t below = d != NULL ? DAMAGE_GET(d->parts[partition].below) : 0;
    return engine_partition(gs->shard->engine, partition)->generation < below;
}

/* A damaged place needs a new generation and watermark even if it is empty. It keeps its index, as
 * it may have been a quorum keyspace's; a Raft group then clears it once more. */
static uint64_t index_after(void *ctx, uint16_t partition)
{
    struct groups *gs = ctx;
    return (quorums_find(gs, partition) != NULL || groups_damaged(gs, partition)) &&
                   !PLANTED(quorum_index_restarts)
               ? engine_partition(gs->shard->engine, partition)->index
               : 0;
}

static uint64_t actor_after(void *ctx, uint16_t partition)
{
    return quorums_lost(ctx, partition);
}

/* Who asks again looks whether it worked. */
static void on_cleared(struct engine_install *install, int st)
{
    struct groups *gs = engine_install_ctx(install);
    for (size_t i = 0; i < gs->clears.count; i++) {
        gs->clears.listed[gs->clears.list[i]] = false;
        if (st == 0)
            quorums_cleared(gs, gs->clears.list[i]);
    }
    engine_install_free(install);
    gs->clears.install = NULL;
    gs->clears.count = 0;
}

bool groups_clearing(const struct groups *gs, uint32_t place)
{
    return gs->clears.listed != NULL && gs->clears.listed[place];
}

/* Returns false if the place is in the next step already, or if a step is under way. */
static bool enlist(struct groups *gs, uint16_t place)
{
    struct groups_clears *c = &gs->clears;
    if (c->install != NULL || groups_clearing(gs, place))
        return false;
    if (c->listed == NULL) {
        c->listed = mem_zalloc(gs->shard->node->places * sizeof(*c->listed));
        c->list = mem_alloc(gs->shard->node->places * sizeof(*c->list));
    }
    c->listed[place] = true;
    c->list[c->count++] = place;
    if (!gs->in_turn)
        groups_timer(gs, gs->shard->now_us);
    return true;
}

int groups_clear(struct groups *gs, uint16_t partition)
{
    if (groups_clearing(gs, partition))
        return ST_AGAIN; /* its rows in memory may still be going */
    if (!groups_damaged(gs, partition) &&
        (engine_partition(gs->shard->engine, partition)->index == 0 ||
         quorums_is_clear(gs, partition)))
        return 0;
    enlist(gs, partition);
    return ST_AGAIN;
}

bool groups_has_leftovers(const struct groups *gs, uint32_t place)
{
    if (groups_find(gs, place) != NULL)
        return false;
    const struct engine_partition *p = engine_partition(gs->shard->engine, (uint16_t)place);
    if (p->index == 0)
        return p->undropped;
    return p->actor == NODE_ACTOR_GROUP || groups_gone(gs, place) != 0;
}

bool groups_clear_vacant(struct groups *gs, uint32_t place)
{
    return groups_find(gs, place) == NULL && quorums_find(gs, place) == NULL &&
           groups_doomed(gs, place) == NULL && !groups_ending(gs, place) &&
           enlist(gs, (uint16_t)place);
}

void groups_clears_turn(struct groups *gs)
{
    struct groups_clears *c = &gs->clears;
    const struct engine_install_options options = {
        .done = on_cleared, .index = index_after, .actor = actor_after, .ctx = gs};
    if (c->install != NULL || c->count == 0)
        return;
    qsort(c->list, c->count, sizeof(*c->list), compare);
    c->install = engine_install_clear(gs->shard->engine, c->list, c->count, &options);
}

void groups_clears_free(struct groups *gs)
{
    engine_install_free(gs->clears.install);
    free(gs->clears.list);
    free(gs->clears.listed);
}
