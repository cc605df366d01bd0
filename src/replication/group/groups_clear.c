/* What a former replica left behind goes before a new one begins in its partition.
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
    for (size_t i = 0; st == 0 && i < gs->clears.count; i++)
        quorums_cleared(gs, gs->clears.list[i]);
    engine_install_free(install);
    gs->clears.install = NULL;
    gs->clears.count = 0;
}

int groups_clear(struct groups *gs, uint16_t partition)
{
    struct groups_clears *c = &gs->clears;
    if (c->install != NULL && bsearch(&partition, c->list, c->count, sizeof(*c->list), compare))
        return ST_AGAIN; /* its rows in memory may still be going */
    if (!groups_damaged(gs, partition) &&
        (engine_partition(gs->shard->engine, partition)->index == 0 ||
         quorums_is_clear(gs, partition)))
        return 0;
    if (c->install != NULL)
        return ST_AGAIN;
    if (c->count == c->cap) {
        c->cap = c->cap > 0 ? 2 * c->cap : 16;
        c->list = mem_realloc(c->list, c->cap * sizeof(*c->list));
    }
    c->list[c->count++] = partition;
    if (!gs->in_turn)
        groups_timer(gs, gs->shard->now_us);
    return ST_AGAIN;
}

void groups_clear_vacant(struct groups *gs, uint32_t place)
{
    if (groups_find(gs, place) == NULL && quorums_find(gs, place) == NULL &&
        groups_doomed(gs, place) == NULL && !groups_ending(gs, place))
        groups_clear(gs, (uint16_t)place);
}

void groups_clears_turn(struct groups *gs)
{
    struct groups_clears *c = &gs->clears;
    const struct engine_install_options options = {
        .done = on_cleared, .index = index_after, .actor = actor_after, .ctx = gs};
    size_t count = 0;
    if (c->install != NULL || c->count == 0)
        return;
    qsort(c->list, c->count, sizeof(*c->list), compare);
    for (size_t i = 0; i < c->count; i++) { /* some may have been asked about twice */
        if (count == 0 || c->list[count - 1] != c->list[i])
            c->list[count++] = c->list[i];
    }
    c->count = count;
    c->install = engine_install_clear(gs->shard->engine, c->list, count, &options);
}

void groups_clears_free(struct groups *gs)
{
    engine_install_free(gs->clears.install);
    free(gs->clears.list);
}
