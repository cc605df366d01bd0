#include "sim/node/cluster_hang.h"

#include <inttypes.h>

#include "group/quorums.h"
#include "replica/replica.h"

#define WATCHED_US  15000000 /* length of the hang if not all requests can be served */
#define SERVED_US   60000000 /* generous: clients may time out on the hung node repeatedly */
#define LONG_US     600000000
#define DOWN_MAX_US 5000000
#define HANDOVER_US 200000 /* time for one vote; shorter than an election timeout */

/* --- groups --- */

/* Returns the node's replica of the place, or NULL. */
static struct group *group_at(struct cluster_sim *s, unsigned place, unsigned node)
{
    struct cluster_host *h = cluster_sim_life(s, node);
    return h != NULL ? groups_find(cluster_host_groups(h, place), place) : NULL;
}

/* Returns true if a majority of the voters with `role` can lead, not counting `node`. */
static bool majority_goes_on(struct cluster_sim *s, const struct raft_config *config, uint8_t role,
                             unsigned node)
{
    unsigned well = 0, voters = 0;
    for (unsigned i = 0; i < config->count; i++) {
        const struct raft_member *m = &config->members[i];
        const struct cluster_host *other = cluster_sim_host(s, (unsigned)m->node);
        if ((m->role & role) == 0)
            continue;
        voters++;
        well += m->node != node && other != NULL && !other->drained;
    }
    return 2 * well > voters;
}

/* Returns true if the group has a majority without `node`; in a joint configuration, both. */
static bool goes_on(struct cluster_sim *s, unsigned place, unsigned node)
{
    const struct group *g = group_at(s, place, node);
    const struct raft_config *config = g != NULL ? group_config(g) : NULL;
    return config != NULL && majority_goes_on(s, config, RAFT_VOTER, node) &&
           (!raft_config_joint(config) || majority_goes_on(s, config, RAFT_VOTER_OLD, node));
}

static bool leads(struct cluster_sim *s, unsigned place, unsigned node)
{
    const struct group *g = group_at(s, place, node);
    return g != NULL && group_leads(g);
}

static unsigned places(struct cluster_sim *s, unsigned node)
{
    return cluster_sim_life(s, node)->node->places;
}

static bool leads_any(struct cluster_sim *s, unsigned node)
{
    for (unsigned p = 0; p < places(s, node); p++) {
        if (leads(s, p, node) && goes_on(s, p, node))
            return true;
    }
    return false;
}

/* Returns true if a replica of a quorum keyspace may have lost acknowledged writes in a power cut.
 * Such a replica does not count until it has caught up. */
static bool any_in_doubt(struct cluster_sim *s)
{
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        struct cluster_host *h = cluster_sim_life(s, i);
        for (unsigned p = 0; h != NULL && p < h->node->places; p++) {
            struct quorum *q = quorums_find(cluster_host_groups(h, p), p);
            struct replica *r = q != NULL ? quorum_replica(q) : NULL;
            struct replica_status status = {.sure = true};
            if (r != NULL)
                replica_status(r, &status);
            if (!status.sure)
                return true;
        }
    }
    return false;
}

/* Returns true if all requests can be served without `node`. That needs a majority in each group,
 * no replica in doubt, and synchronized clocks: sessions from a fast clock are refused. */
static bool all_serve(struct cluster_sim *s, unsigned node)
{
    uint64_t first_ms = UINT64_MAX, last_ms = 0;
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        uint64_t wall_ms = cluster_sim_host(s, i) != NULL ? process_wall_ms(s->p[i]) : 0;
        first_ms = wall_ms != 0 && wall_ms < first_ms ? wall_ms : first_ms;
        last_ms = wall_ms > last_ms ? wall_ms : last_ms;
    }
    for (unsigned p = 0; p < places(s, node); p++) {
        if (group_at(s, p, node) != NULL && !goes_on(s, p, node))
            return false;
    }
    return last_ms - first_ms <= SIM_CLOCK_SKEW_MS && !any_in_doubt(s);
}

static bool led_by_other(struct cluster_sim *s, unsigned place, unsigned node)
{
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        if (i != node && cluster_sim_host(s, i) != NULL && leads(s, place, i))
            return true;
    }
    return false;
}

/* Returns true if the group has been leaderless only briefly, as in a handover to the preferred
 * leader. */
static bool is_handover(struct cluster_hang *h, unsigned place)
{
    uint64_t now_us = world_now_us(h->sim->world), *since_us = &h->unled_us[place];
    if (*since_us == 0)
        *since_us = now_us;
    return now_us - *since_us < HANDOVER_US;
}

/* Checks that other nodes lead the hung node's groups. While that node is blocked, its own claim to
 * lead is ignored. Until `due`, only records since when each group is leaderless, so that a group
 * that never got a leader does not pass for a handover. */
static void check(struct cluster_hang *h, bool due)
{
    struct cluster_sim *s = h->sim;
    for (unsigned p = 0; p < places(s, h->node); p++) {
        bool by_other = led_by_other(s, p, h->node);
        bool by_it = !process_waits(s->p[h->node]) && leads(s, p, h->node);
        if (by_other || by_it || !goes_on(s, p, h->node))
            h->unled_us[p] = 0;
        if (!goes_on(s, p, h->node) || (by_other && !by_it) || (!by_it && is_handover(h, p)) ||
            !due)
            continue;
        cluster_sim_note(s);
        world_fail(s->world, "hung_leads",
                   "the disk of node %u has answered nothing for %" PRIu64 " ms, and %s leads "
                   "partition %u",
                   h->node, (world_now_us(s->world) - h->since_us) / 1000, by_it ? "it" : "nobody",
                   p);
        return;
    }
}

/* --- steps --- */

bool cluster_hang_begins(struct cluster_hang *h)
{
    struct cluster_sim *s = h->sim;
    unsigned first = (unsigned)prng_below(&h->random, CLUSTER_SIM_NODES);
    if (h->step != CLUSTER_HANG_COMES)
        return false;
    for (unsigned i = 0; i < CLUSTER_SIM_NODES; i++) {
        unsigned node = 1 + (first + i) % CLUSTER_SIM_NODES;
        const struct cluster_host *host = cluster_sim_host(s, node);
        if (host == NULL || host->drained || !leads_any(s, node))
            continue;
        bool writes = prng_below(&h->random, 2) == 0;
        h->node = node;
        h->all = all_serve(s, node);
        h->since_us = world_now_us(s->world);
        h->step = CLUSTER_HANG_LASTS;
        world_mark(s->world, writes ? "writes_hung_at_rest" : "syncs_hung_at_rest");
        world_trace(s->world, node, "hang", {"writes", writes});
        process_disk_hangs(s->p[node], LONG_US, writes);
        return true;
    }
    h->step = CLUSTER_HANG_OVER; /* no group has three voters */
    return false;
}

static void end(struct cluster_hang *h)
{
    struct world *w = h->sim->world;
    struct process *p = h->sim->p[h->node];
    bool killed = prng_below(&h->random, 2) == 0;
    world_trace(w, h->node, "hang over", {"killed", killed});
    h->step = killed ? CLUSTER_HANG_KILLED : CLUSTER_HANG_OVER;
    h->start_us = world_now_us(w) + prng_below(&h->random, DOWN_MAX_US);
    if (killed)
        process_die(p, PROCESS_KILL);
    else
        process_disk_hangs(p, 0, false);
    h->clients.mark(h->clients.ctx);
}

static void look(struct cluster_hang *h)
{
    uint64_t passed_us = world_now_us(h->sim->world) - h->since_us;
    check(h, passed_us >= CLUSTER_HANG_LED_US);
    if (passed_us < CLUSTER_HANG_LED_US)
        return;
    if (!h->marked)
        h->clients.mark(h->clients.ctx);
    else if (h->all ? h->clients.served(h->clients.ctx, h->node) : passed_us > WATCHED_US)
        end(h);
    else if (passed_us > CLUSTER_HANG_LED_US + SERVED_US)
        world_fail(h->sim->world, "hung_serves",
                   "clients are not served while the disk of node %u answers nothing", h->node);
    h->marked = true;
}

bool cluster_hang_lasts(struct cluster_hang *h)
{
    if (h->step == CLUSTER_HANG_LASTS)
        look(h);
    else if (h->step == CLUSTER_HANG_KILLED && world_now_us(h->sim->world) >= h->start_us &&
             process_start(h->sim->p[h->node]) == 0)
        h->step = CLUSTER_HANG_OVER;
    return h->step == CLUSTER_HANG_LASTS || h->step == CLUSTER_HANG_KILLED;
}

void cluster_hang_init(struct cluster_hang *h, struct cluster_sim *s,
                       const struct cluster_hang_clients *clients)
{
    *h = (struct cluster_hang){.sim = s, .clients = *clients};
    h->random = world_prng(s->world, "cluster hang", 0);
}
