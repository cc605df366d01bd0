#include "cluster/state/cluster_homes.h"

#include <limits.h>

#include "base/mem.h"
#include "cluster/state/cluster_leader_zone.h"
#include "cluster/state/cluster_next.h"
#include "cluster/state/cluster_private.h"
#include "ring/leaders.h"
#include "ring/slot.h"

bool cluster_has_homes(const struct cluster_state *s)
{
    for (unsigned i = 0; i < s->keyspace_count; i++)
        if (s->keyspaces[i].home != SLOT_NO_HOME)
            return true;
    return false;
}

/* Returns the partition's planned leader, or 0 if it has no owners yet. */
static uint64_t leader_of(const struct ring_map *map, const uint8_t *plan, unsigned layer,
                          unsigned partition)
{
    if (layer >= ring_map_layers(map))
        return 0;
    const struct ring_set *owners = &ring_map_row(map, layer, partition)->owners;
    unsigned place = slot_place(layer, partition, ring_map_partitions(map));
    return owners->count > 0 ? owners->list[plan[place]].node : 0;
}

static uint16_t choose(const struct cluster_state *s, unsigned layer, unsigned shards)
{
    enum { SAME_SHARD = CLUSTER_KEYSPACES_MAX + 1, SAME_LEADER = SAME_SHARD * SAME_SHARD };
    unsigned partitions = ring_map_partitions(s->map), led = 0, best = 0, best_load = UINT_MAX;
    MEM_AUTO uint8_t *plan = mem_zalloc(slot_place(ring_map_layers(s->map), 0, partitions));
    for (unsigned i = 0; i < s->keyspace_count; i++)
        if (!cluster_state_is_quorum(s, s->keyspaces[i].layer))
            led |= 1u << s->keyspaces[i].layer;
    ring_leaders(s->map, led, cluster_leader_zone(s), plan);
    for (unsigned p = 0; p < partitions && best_load > 0; p++) {
        uint64_t leader = leader_of(s->map, plan, layer, p);
        unsigned load = 0;
        for (unsigned i = 0; i < s->keyspace_count; i++) {
            const struct cluster_keyspace *k = &s->keyspaces[i];
            if (k->home != SLOT_NO_HOME &&
                leader_of(s->map, plan, k->layer, slot_home_partition(k->home)) == leader)
                load += SAME_LEADER +
                        SAME_SHARD * (slot_home_partition(k->home) % shards == p % shards) +
                        (k->layer == layer && k->home == slot_home(p));
        }
        if (load < best_load) {
            best = p;
            best_load = load;
        }
    }
    return slot_home(best);
}

uint16_t cluster_home_choose(const struct cluster_state *s, unsigned layer)
{
    return choose(s, layer, 1);
}

void cluster_homes_plan(struct cluster_state *draft, unsigned shards,
                        uint16_t ret_homes[CLUSTER_FOUND_KEYSPACES_MAX])
{
    BUFFER_AUTO struct buffer command = {0};
    struct cluster_result result = {0};
    while (result.st == 0 && cluster_next_move(draft, &(struct cluster_limits){0}, &command)) {
        cluster_state_apply(draft, buffer_slice(&command), &result);
        buffer_clear(&command);
    }
    for (unsigned db = 0; db < CLUSTER_FOUND_KEYSPACES_MAX; db++)
        ret_homes[db] = draft->keyspaces[db].home = choose(draft, 0, shards);
}

void cluster_homes_say(const struct cluster_state *s, bool brief, struct buffer *out)
{
    bool first = true;
    for (unsigned i = 0; i < s->keyspace_count; i++) {
        const struct cluster_keyspace *k = &s->keyspaces[i];
        if (k->home == SLOT_NO_HOME)
            continue;
        buffer_printf(out, "%s%s in %s%u", first ? "keyspace " : ", ", k->name,
                      first || !brief ? "partition " : "", slot_home_partition(k->home));
        first = false;
    }
}
