#include "cluster/driver/cluster_spread.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "cluster/driver/cluster_inner.h"
#include "node/timing.h"

#define ASK_US 250000 /* retry interval for lost frames; enough for distant members to answer */

static void end_here(struct env_task *task, struct shard *on)
{
    struct cluster_spread *w = container_of(task, struct cluster_spread, task);
    uint64_t *left = w->left;
    w->done(w);
    free(left);
}

static void finish(struct cluster *c, struct cluster_spread *w)
{
    list_remove(&w->link);
    w->task.run = end_here;
    if (w->home == c->shard)
        end_here(&w->task, w->home);
    else
        CHECK(c->shard->env->ops->post(c->shard->env, w->home->id, &w->task, true));
}

static bool is_there(const struct cluster *c, uint64_t node)
{
    const struct cluster_known *k = cluster_known_node(c, node);
    struct env *env = c->shard->env;
    return k != NULL && cluster_known_there(k) && !cluster_seed_lost(cluster_newest(c), node) &&
           (env->ops->link == NULL || env->ops->link(env, node) != 0);
}

/* Asks the reachable members that have not answered yet. Returns false if there are none. */
static bool ask_all(struct cluster *c, struct cluster_spread *w)
{
    struct raft_message pull = {
        .code = MESSAGE_CLUSTER_PULL, .group = c->group, .cluster_pull = {.epoch = w->epoch - 1}};
    bool waits = false;
    w->ask_us = c->shard->now_us + ASK_US;
    for (unsigned i = 0; i < w->left_count; i++) {
        if (!is_there(c, w->left[i]))
            continue;
        cluster_tell_state(c, w->left[i]);
        groups_tell(cluster_groups(c), w->left[i], &pull);
        waits = true;
    }
    return waits;
}

void cluster_spread_arrived(struct cluster *c, struct cluster_spread *w)
{
    unsigned count = 0;
    const struct ring_map *map = cluster_state_map(cluster_newest(c));
    const struct ring_member *members = map != NULL ? ring_map_members(map, &count) : NULL;
    w->left = mem_alloc((count + 1) * sizeof(*w->left));
    w->left_count = 0;
    w->until_us = c->shard->now_us + timing_wait_us(c->shard->node, CLUSTER_SPREAD_US);
    for (unsigned i = 0; i < count; i++)
        if (members[i].id != c->options.self)
            w->left[w->left_count++] = members[i].id;
    list_push_back(&c->spreads, &w->link);
    if (!ask_all(c, w))
        finish(c, w);
    cluster_wake(c);
}

void cluster_spread_heard(struct cluster *c, uint64_t from, uint64_t epoch)
{
    list_foreach_safe (node, spare, &c->spreads) {
        struct cluster_spread *w = list_entry(node, struct cluster_spread, link);
        bool waits = false;
        for (unsigned i = 0; epoch >= w->epoch && i < w->left_count; i++)
            if (w->left[i] == from)
                w->left[i--] = w->left[--w->left_count];
        for (unsigned i = 0; i < w->left_count; i++)
            waits |= is_there(c, w->left[i]);
        if (!waits)
            finish(c, w);
    }
}

void cluster_spread_turn(struct cluster *c)
{
    list_foreach_safe (node, spare, &c->spreads) {
        struct cluster_spread *w = list_entry(node, struct cluster_spread, link);
        if (c->shard->now_us >= w->until_us || (c->shard->now_us >= w->ask_us && !ask_all(c, w)))
            finish(c, w);
    }
}
