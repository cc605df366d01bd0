#include "sim/node/reshard_watch.h"

#include <string.h>

#include "cluster/state/cluster_reshard.h"
#include "command/front_state.h"
#include "ring/slot.h"
#include "route/reach.h"
#include "sim/node/reshard_compare.h"

static uint16_t place_of(const struct cluster_sim *s, unsigned partition)
{
    return (uint16_t)slot_place(s->reshard->attempt.layer, partition, s->partitions);
}

/* 0 if the host has no replica whose rows can be read. */
static uint64_t applied_at(struct cluster_host *h, uint16_t place)
{
    const struct group *g = groups_find(cluster_host_groups(h, place), place);
    return g != NULL && group_raft(g) != NULL ? group_applied(g) : 0;
}

void reshard_watch_turn(struct cluster_host *h)
{
    struct reshard_watch *w = h->sim->reshard;
    unsigned node = process_id(h->p);
    if (w == NULL || !h->recovered)
        return;
    h->node->reshard.limits = w->limits;
    for (unsigned p = 0; w->attempt.next != 0 && p < h->sim->partitions; p++) {
        uint64_t applied = applied_at(h, place_of(h->sim, p));
        if (applied > w->applied[node][p])
            w->applied[node][p] = applied;
    }
    for (unsigned i = 0; i < h->shards; i++) {
        const struct reach *reach = h->parts[i].front->reach;
        enum reshard_step step = reach != NULL ? reach->reshard_step : RESHARD_IDLE;
        if (step == w->steps[node][i])
            continue;
        w->steps[node][i] = step;
        world_trace(h->sim->world, node, "reshard", {"shard", i}, {"step", step});
        w->entered(w, node, step);
    }
}

/* Returns an owner that has applied as much of the partition as any owner ever did, and so the seal
 * or the last page. Its host is NULL if all of those are down. */
static struct reshard_replica newest_replica(struct cluster_sim *s,
                                             const struct cluster_state *state, unsigned partition,
                                             uint32_t incarnation)
{
    const struct reshard_watch *w = s->reshard;
    const struct ring_set *owners =
        &ring_map_row(cluster_state_map(state), w->attempt.layer, partition)->owners;
    struct reshard_replica replica = {.place = place_of(s, partition), .incarnation = incarnation};
    uint64_t highest = 1;
    for (unsigned i = 0; i < owners->count; i++)
        if (w->applied[owners->list[i].node][partition] > highest)
            highest = w->applied[owners->list[i].node][partition];
    for (unsigned i = 0; i < owners->count; i++) {
        struct cluster_host *h = cluster_sim_life(s, (unsigned)owners->list[i].node);
        if (h != NULL && !process_dying(h->p) && applied_at(h, replica.place) >= highest)
            replica.host = h;
    }
    return replica;
}

static void check_switch(struct cluster_sim *s, const struct cluster_state *state)
{
    const struct cluster_keyspace *k = &s->reshard->attempt;
    struct reshard_replica home =
        newest_replica(s, state, slot_home_partition(k->home), k->incarnation);
    for (unsigned p = 0; p < s->partitions; p++) {
        struct reshard_replica copy = newest_replica(s, state, p, k->next);
        bool readable = home.host != NULL && copy.host != NULL;
        world_mark(s->world, readable ? "reshard_copy_compared" : "reshard_copy_unreadable");
        if (readable)
            reshard_compare(home, copy);
    }
}

/* No shard has the view yet, so nobody has used the new incarnation or dropped the old one. */
void reshard_watch_view(struct cluster_sim *s, const struct cluster_view *view)
{
    struct reshard_watch *w = s->reshard;
    const struct cluster_state *state = view->state;
    if (w == NULL || state == NULL || cluster_state_id(state) == 0 ||
        cluster_state_epoch(state) <= w->epoch)
        return;
    const struct cluster_keyspace *k = cluster_state_keyspace(state, slice_str(w->attempt.name));
    const struct cluster_keyspace *next = cluster_resharding(state);
    w->epoch = cluster_state_epoch(state);
    if (w->attempt.next != 0 && k->next != w->attempt.next) {
        bool switched = k->incarnation == w->attempt.next;
        world_note(
            s->world, 0, "attempt %u in keyspace %s %s%s", w->attempt.next, k->name,
            switched ? "has switched" : "is cancelled: ", cluster_reshard_reason(k->cancelled));
        world_mark(s->world, switched ? "reshard_switched" : "reshard_cancelled");
        w->switches += switched;
        w->cancels += !switched;
        if (switched)
            check_switch(s, state);
        memset(w->applied, 0, sizeof(w->applied));
    }
    w->attempt = next != NULL ? *next : (struct cluster_keyspace){0};
}
