/* Drills in which partitions move between nodes. */
#include <string.h>

#include "ring/slot.h"
#include "sim/cluster/drills/drills.h"

#define KEYS 32 /* without a hash tag, so in all partitions */

static unsigned partitions_of(struct drill *d, unsigned node)
{
    const struct ring_map *map = cluster_state_map(cluster_sim_newest(&d->sim));
    unsigned layer = slot_place_layer(d->place, d->sim.partitions), count = 0;
    for (unsigned p = 0; p < d->sim.partitions; p++)
        count += ring_set_has_node(&ring_map_row(map, layer, p)->owners, node);
    return count;
}

/* Sets the node's weight and waits for the moves. Checks that it has partitions only if weight >
 * 0. */
static void set_weight(struct drill *d, unsigned node, unsigned weight)
{
    struct drill_client *c = drill_connect(d, d->outsider);
    drill_check(d, strcmp(drill_ask(c, "CLUSTER WEIGHT n%u %u", node, weight), "OK") == 0,
                "a weight is refused");
    drill_heal(d);
    drill_check(d, (partitions_of(d, node) > 0) == (weight > 0),
                "partitions do not follow a weight");
}

static void set_all(struct drill_client *c, const char *value)
{
    for (unsigned i = 0; i < KEYS; i++)
        drill_check(c->drill, strcmp(drill_ask(c, "AT all SET moved%u %s", i, value), "OK") == 0,
                    "a write is refused");
}

/* Partitions leave a node and return to it. Then it restarts, while its commit log still has the
 * writes of its former replicas, and its stored map may still name them. It has to keep what the
 * new replicas have acknowledged. */
void drills_moved_back(struct drill *d)
{
    unsigned node = d->owner[0], held = 0;
    struct drill_client *c = drill_connect(d, d->outsider);
    for (unsigned i = 0; i < 3; i++) /* more writes than the new replicas get */
        set_all(c, "old");
    set_weight(d, node, 0);
    set_weight(d, node, 100);
    set_all(c, "new");
    drill_isolate(d, node); /* so that it can't catch up */
    drill_kill(d, node);
    drill_start(d, node);
    c = drill_connect(d, node);
    for (unsigned i = 0; i < KEYS; i++) {
        const char *reply = drill_ask(c, "AT LOCAL GET moved%u", i);
        bool is_new = strcmp(reply, "new") == 0;
        drill_check(d, is_new || strstr(reply, "-NOREPLICA") == reply, "a replica lacks a write");
        held += is_new;
    }
    drill_check(d, held > 0, "no partition has returned to the node");
}
