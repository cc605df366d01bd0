/* The simulated gossip of a cluster_sim (cluster_app.h). At each tick, every running node receives
 * the reachability and metadata of its peers. cluster_sim_begin() and cluster_sim_end() start and
 * stop the tick. */
#include <stdio.h>

#include "base/check.h"
#include "sim/node/cluster_app.h"

#define GOSSIP_US 200000
#define DEAD_US   3000000 /* gossip declares a node dead after this downtime */

/* Returns true if `member` rejects `node` because that node was removed from the cluster. */
static bool refuses(struct cluster_sim *s, unsigned member, unsigned node)
{
    const struct cluster_state *state = cluster_sim_state(s, member);
    return state != NULL && cluster_state_id(state) != 0 && member != node && s->in[member] &&
           cluster_state_id(state) == s->cluster[node] &&
           ring_map_removed(cluster_state_map(state), node);
}

static void tell_silent(struct cluster_sim *s, unsigned to, const struct cluster_gossip *all,
                        unsigned count)
{
    char text[24] = "";
    unsigned silent = s->join_list[to] & ~(1u << to);
    for (unsigned i = 0; i < count; i++)
        if (all[i].peer.reach == CLUSTER_ALIVE)
            silent &= ~(1u << all[i].peer.node);
    if (silent != 0)
        snprintf(text, sizeof(text), "10.0.0.1:%d", 7000 + __builtin_ctz(silent));
    cluster_set_silent(cluster_sim_host(s, to)->cluster, text);
}

static void gossip_to(struct cluster_sim *s, unsigned to)
{
    struct cluster_gossip all[CLUSTER_SIM_NODES];
    char addresses[CLUSTER_SIM_NODES][24];
    unsigned count = 0;
    uint64_t now_us = world_now_us(s->world);
    uint64_t heard_us = cluster_sim_host(s, to)->shard->now_us; /* by the receiver's clock */
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        bool up =
            cluster_sim_runs(s, i) && cluster_sim_life(s, i) != NULL; /* even if its disk hangs */
        up &= i != s->unseen;
        if (up)
            s->down_us[i] = now_us;
        if (s->meta[i].len == 0 || (i != to && !(s->in[i] && s->in[to])) || s->unmet[to][i] ||
            refuses(s, to, i))
            continue;
        if (refuses(s, i, to)) {
            struct cluster_host *h = cluster_sim_host(s, to);
            if (!cluster_sim_removed(h))
                world_mark(s->world, "removed_told");
            cluster_removed_by(h->cluster, i);
            continue;
        }
        snprintf(addresses[count], sizeof(addresses[0]), "10.0.0.1:%u", 7000 + i);
        if (!s->unheard[to][i])
            s->linked_us[to][i] = heard_us;
        all[count] = (struct cluster_gossip){
            .peer = {.node = i,
                     .boot = process_life(s->p[i]),
                     .heard_us = s->unheard[to][i] ? 0 : heard_us,
                     .clock_known = true,
                     .clock_ahead_ms =
                         (int64_t)(process_wall_ms(s->p[i]) - process_wall_ms(s->p[to])),
                     .version_min = 1,
                     .version_max = 1,
                     .reach =
                         up || now_us < s->down_us[i] + DEAD_US ? CLUSTER_ALIVE : CLUSTER_DEAD},
            .there_us = up ? heard_us : 0,
            .linked_us = s->linked_us[to][i],
            .address = slice_str(addresses[count]),
            .zone = slice_str(""),
            .meta = buffer_slice(&s->meta[i]),
        };
        count++;
    }
    struct member_core *member = s->members != NULL ? member_world_core(s->members, to) : NULL;
    bool clock_ok = member == NULL || member_clock_ok(member);
    tell_silent(s, to, all, count);
    cluster_gossip(cluster_sim_host(s, to)->cluster, all, count, clock_ok);
}

/* Publishes whether the node's disk hangs. In the server, run/server_watch.c and
 * run/cluster/cluster_peers_listen.c do this on threads that don't wait for the disk. */
static void tell_disk(struct cluster_sim *s, unsigned i)
{
    struct cluster_host *h = cluster_sim_runs(s, i) ? cluster_sim_life(s, i) : NULL;
    if (h == NULL)
        return;
    h->node->disk_hung = process_disk_hung(s->p[i]);
    if (s->meta[i].len > 0)
        cluster_meta_set_hung(s->meta[i].data, s->meta[i].len, h->node->disk_hung);
}

static void tick(struct world_event *event)
{
    struct cluster_sim *s = container_of(event, struct cluster_sim, tick);
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++)
        tell_disk(s, i);
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        if (cluster_sim_host(s, i) == NULL)
            continue;
        gossip_to(s, i);
        process_ready(s->p[i]);
    }
    world_after(s->world, event, GOSSIP_US);
}

void cluster_sim_draw_budget(struct cluster_sim *s)
{
    struct prng random = world_prng(s->world, "budget", 0);
    if (prng_below(&random, 4) != 0)
        return;
    s->budget_bytes = 8u << 2 * prng_below(&random, 4);
    world_trace(s->world, 0, "budget", {"bytes", s->budget_bytes});
}

void cluster_sim_begin(struct cluster_sim *s)
{
    s->prng = world_prng(s->world, "cluster", 0);
    s->tick.fire = tick;
    world_after(s->world, &s->tick, 1000);
}

void cluster_sim_end(struct cluster_sim *s)
{
    world_cancel(s->world, &s->tick);
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        buffer_free(&s->promised[i]);
        buffer_free(&s->meta[i]);
    }
}
