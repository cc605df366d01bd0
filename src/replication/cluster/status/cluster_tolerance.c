#include "cluster/status/cluster_tolerance.h"

#include <stdio.h>
#include <string.h>

#include "base/plural.h"
#include "cluster/state/cluster_numbers.h"
#include "cluster/view/cluster_look.h"
#include "ring/slot.h"

#define TOLERANT     3 /* the fewest nodes, replicas or voters whose majority survives a loss */

#define SAY(to, ...) snprintf(to, sizeof(to), __VA_ARGS__)

/* Returns NULL if the list is full. */
static struct cluster_warning *add_warning(struct cluster_warnings *all)
{
    all->omitted += all->count == CLUSTER_WARNINGS_MAX;
    return all->count < CLUSTER_WARNINGS_MAX ? &all->list[all->count++] : NULL;
}

/* Returns true if the cluster is too small for any keyspace to tolerate a failure. */
static bool warn_members(const struct ring_map *map, struct cluster_warnings *all)
{
    unsigned count, eligible = 0;
    const struct ring_member *members = ring_map_members(map, &count);
    for (unsigned i = 0; i < count; i++)
        eligible += ring_member_eligible(&members[i]);
    struct cluster_warning *w = eligible < TOLERANT ? add_warning(all) : NULL;
    if (w == NULL)
        return false;
    SAY(w->text, "the cluster has %u node%s%s, so losing one leaves no majority", eligible,
        eligible == 1 ? "" : "s", eligible < count ? " for data" : "");
    SAY(w->remedy.text, "add %s", eligible == TOLERANT - 1 ? "a third node" : "two nodes");
    return true;
}

/* Warns once per layer, since its keyspaces share their replicas. */
static void warn_replicas(const struct cluster_view *view, unsigned layer,
                          struct cluster_warnings *all)
{
    unsigned count, users = 0, replicas = cluster_look_wanted(view, layer);
    const struct cluster_keyspace *list = cluster_state_keyspaces(view->state, &count);
    const char *name = cluster_look_keyspace(view, layer), *effect = "stops it";
    char others[24] = "";
    struct cluster_warning *w = replicas < TOLERANT ? add_warning(all) : NULL;
    if (w == NULL)
        return;
    for (unsigned i = 0; i < count; i++)
        users += list[i].layer == layer;
    if (users > 1)
        SAY(others, " (and %u more)", users - 1);
    if (replicas > 1 && cluster_state_is_quorum(view->state, layer))
        effect = "leaves no majority of them"; /* requests at level ONE still work */
    SAY(w->text, "keyspace %s%s has %u replica%s, so losing one node %s", name, others, replicas,
        replicas == 1 ? "" : "s", effect);
    SAY(w->remedy.text, "give keyspace %s %u replicas", name, TOLERANT);
    SAY(w->remedy.command, "KEYSPACE ALTER %s REPLICAS %u%s", name, TOLERANT,
        users > 1 ? " TOGETHER" : "");
}

/* Warns if a quorum keyspace has enough replicas, but READ or WRITE needs all of them. */
static void warn_numbers(const struct cluster_view *view, const struct cluster_keyspace *k,
                         struct cluster_warnings *all)
{
    struct cluster_numbers n = cluster_numbers(view->state, k);
    unsigned replicas = cluster_look_wanted(view, k->layer);
    uint8_t majority = (uint8_t)(replicas / 2 + 1);
    bool writes = n.write >= replicas;
    if (n.replicas == 0 || replicas < TOLERANT || (!writes && n.read < replicas))
        return;
    struct cluster_warning *w = add_warning(all);
    if (w == NULL)
        return;
    SAY(w->text, "keyspace %s needs all %u replicas for a %s, so losing one node stops that",
        k->name, replicas, writes ? "write" : "read");
    SAY(w->remedy.text, "let keyspace %s read and write at a majority", k->name);
    SAY(w->remedy.command, "KEYSPACE ALTER %s READ %u WRITE %u", k->name, majority, majority);
}

static void warn_voters(const struct cluster_view *view, struct cluster_warnings *all)
{
    uint64_t epoch;
    unsigned count, live = 0, voters = cluster_state_voters(view->state, &epoch)->count;
    struct cluster_warning *w = voters < TOLERANT ? add_warning(all) : NULL;
    if (w == NULL)
        return;
    SAY(w->text, "the cluster log has %u voter%s, so losing one stops all changes to the cluster",
        voters, voters == 1 ? "" : "s");
    const struct ring_member *members = ring_map_members(cluster_state_map(view->state), &count);
    for (unsigned i = 0; i < count; i++)
        live += cluster_look_live(view, members[i].id);
    if (live < TOLERANT) {
        SAY(w->remedy.text, "start or add nodes until three are alive: then they become voters");
        return;
    }
    SAY(w->remedy.text, "wait until the new nodes have their partitions: then they become voters");
    SAY(w->remedy.command, "CLUSTER MOVES");
}

/* Partitions that have no majority without the zone, though they have enough replicas. */
static unsigned lost_with_zone(const struct cluster_view *view, const char *zone)
{
    const struct ring_map *map = cluster_state_map(view->state);
    unsigned lost = 0, used = cluster_state_layers(view->state);
    for (unsigned place = 0; place < cluster_view_places(view); place++) {
        const struct ring_row *row = cluster_view_row(view, place);
        unsigned in_zone = 0, layer = slot_place_layer(place, ring_map_partitions(map));
        if (row == NULL || row->owners.count < TOLERANT || (used >> layer & 1) == 0)
            continue;
        for (unsigned i = 0; i < row->owners.count; i++) {
            const struct ring_member *m = ring_map_member(map, row->owners.list[i].node);
            in_zone += m != NULL && strcmp(m->zone, zone) == 0;
        }
        lost += 2 * in_zone >= row->owners.count;
    }
    return lost;
}

/* A single-zone cluster gets no warning: it is not meant to survive the loss of its zone. */
static void warn_zones(const struct cluster_view *view, struct cluster_warnings *all)
{
    unsigned count;
    const struct ring_member *members = ring_map_members(cluster_state_map(view->state), &count);
    for (unsigned i = 0; i < count; i++) {
        const char *zone = members[i].zone;
        unsigned nodes = 0, earlier = 0;
        for (unsigned j = 0; j < count; j++) {
            bool same = strcmp(members[j].zone, zone) == 0;
            nodes += same;
            earlier += same && j < i;
        }
        if (zone[0] == '\0' || earlier > 0 || nodes == 1 || nodes == count)
            continue;
        unsigned lost = lost_with_zone(view, zone);
        struct cluster_warning *w = lost > 0 ? add_warning(all) : NULL;
        if (w == NULL)
            continue;
        SAY(w->text, "zone %s has half or more of the replicas of %u %s, so losing it stops %s",
            zone, COUNTED(lost, "partition", "partitions"), PLURAL(lost, "that partition", "them"));
        SAY(w->remedy.text, "add a node in a new zone");
    }
}

/* Warns of transient risks: a node that starts or stops, a reconnect, or moves. */
static void warn_now(const struct cluster_facts *f, const struct cluster_health *h,
                     struct cluster_warnings *all)
{
    unsigned count;
    const struct ring_member *members = ring_map_members(cluster_state_map(f->view->state), &count);
    for (unsigned i = 0; i < count && all->count == 0; i++) {
        if (cluster_may_fail(f, h, i))
            continue;
        struct cluster_warning *w = &all->list[all->count++];
        cluster_risk_text(f, members[i].id, &h->risks[i], w->text);
        if (w->text[0] == '\0')
            SAY(w->text, "there is no link to node %s now",
                cluster_look_name(f->view, members[i].id));
        SAY(w->remedy.text, "wait until that has passed before you stop a node");
    }
}

void cluster_warnings(const struct cluster_facts *f, const struct cluster_health *h,
                      struct cluster_warnings *ret_warnings)
{
    memset(ret_warnings, 0, sizeof(*ret_warnings));
    if (h->risks == NULL || warn_members(cluster_state_map(f->view->state), ret_warnings))
        return;
    const struct cluster_state *state = f->view->state;
    unsigned count;
    const struct cluster_keyspace *keyspaces = cluster_state_keyspaces(state, &count);
    for (unsigned used = cluster_state_layers(state); used != 0; used &= used - 1)
        warn_replicas(f->view, (unsigned)__builtin_ctz(used), ret_warnings);
    warn_voters(f->view, ret_warnings);
    warn_zones(f->view, ret_warnings);
    for (unsigned i = 0; i < count; i++)
        warn_numbers(f->view, &keyspaces[i], ret_warnings);
    if (h->reason_count == 0)
        warn_now(f, h, ret_warnings);
    if (ret_warnings->omitted > 0) {
        struct cluster_warning *w = &ret_warnings->list[ret_warnings->count++];
        SAY(w->text, "and %u more %s", COUNTED(ret_warnings->omitted, "warning", "warnings"));
        SAY(w->remedy.text, "ask for the status again after these remedies");
    }
}
