/* CLUSTER ACCEPTLOSS: partitions whose data is lost on all nodes get new owners and restart empty.
 * Until then, commands that need all keys are refused.
 *
 * ALL covers only the partitions for which no reachable member has data. A partition with a
 * surviving minority of replicas, or a move's target, must be named explicitly, at a node that has
 * one of them and itself finds no leader. The replies then recommend CLUSTER REBUILD, which keeps
 * that replica's data.
 *
 * Without FORCE the command only lists the partitions. */
#include <stdio.h>
#include <stdlib.h>

#include "admin/cluster_change.h"
#include "base/mem.h"
#include "call/handlers.h"
#include "cluster/state/cluster_seed.h"
#include "cluster/status/cluster_outlook.h"
#include "ring/slot.h"

static bool is_wanted(const struct cluster_facts *f, unsigned place, bool named)
{
    const struct ring_row *row = cluster_view_row(f->view, place);
    if (row == NULL)
        return false;
    return cluster_row_gone(f, place, row) ||
           (named && (cluster_row_stuck(f, place, row) || cluster_row_abandoned(f, place, row)));
}

/* Parses the argument into an inclusive range of places. Returns false after an error reply. */
static bool parse(struct call *c, const struct cluster_view *view, int64_t *ret_from,
                  int64_t *ret_to)
{
    int64_t last = (int64_t)cluster_view_places(view) - 1;
    *ret_from = 0;
    *ret_to = last;
    if (call_arg_is(c, 2, "all"))
        return true;
    if (!call_arg_range(c, 2, 0, last, "ERR there is no such partition", ret_from))
        return false;
    *ret_to = *ret_from;
    return true;
}

/* --- listing --- */

/* Whether the owner may have had data of the place. After bootstrapping a new cluster, this node
 * also owns places that it never stored. */
static bool had(const struct cluster_facts *f, unsigned place, uint64_t owner)
{
    return owner != f->view->self ||
           __atomic_load_n(&f->node->parts[place].blank, __ATOMIC_RELAXED) == 0;
}

static unsigned count_had(const struct cluster_facts *f, unsigned place)
{
    unsigned count = 0;
    const struct ring_set *owners = &cluster_view_row(f->view, place)->owners;
    for (unsigned i = 0; i < owners->count; i++)
        count += had(f, place, owners->list[i].node);
    return count;
}

static void reply_lost(struct call *c, const struct cluster_facts *f, unsigned place)
{
    const struct cluster_view *view = f->view;
    char slots[24];
    unsigned partitions = c->node->partitions, each = SLOT_COUNT / partitions;
    unsigned first = slot_place_partition(place, partitions) * each;
    const struct ring_set *owners = &cluster_view_row(view, place)->owners;
    snprintf(slots, sizeof(slots), "%u-%u", first, first + each - 1);
    reply_map(c, 4);
    reply_field_int(c, "partition", place);
    reply_field(c, "keyspace", cluster_look_keyspace(view, slot_place_layer(place, partitions)));
    reply_field(c, "slots", slots);
    reply_text(c, "owners");
    reply_array(c, count_had(f, place));
    for (unsigned i = 0; i < owners->count; i++) {
        if (had(f, place, owners->list[i].node))
            reply_text(c, cluster_look_name(view, owners->list[i].node));
    }
}

/* Whether recreating the partition would drop a replica on a reachable node. */
static bool has_survivor(const struct cluster_facts *f, unsigned place)
{
    return !cluster_row_gone(f, place, cluster_view_row(f->view, place));
}

/* REBUILD and FORCE both need the cluster log. */
static const char *next_without_log(const struct cluster_view *view)
{
#define TEXT                                                                                   \
    "nothing was changed. The cluster log has no majority: start the nodes that are down. If " \
    "they "                                                                                    \
    "are gone for good, keep all data directories: found-anew starts a new cluster from one "  \
    "survivor"
    return cluster_outlook_keeps_more(view) ? TEXT CLUSTER_KEEPS_ALL_TEXT : TEXT;
#undef TEXT
}

/* The advice for the operator when no partition is listed as lost. */
static const char *next_of_none(const struct cluster_facts *f, int64_t from, int64_t to)
{
    for (int64_t p = from; p <= to; p++) {
        const struct ring_row *row = cluster_view_row(f->view, (unsigned)p);
        if (row != NULL && !cluster_row_acks(f, (unsigned)p, row, 0))
            return "the partitions without a majority still have some replicas: start the nodes "
                   "that have the others. If they are gone for good, CLUSTER REBUILD goes on with "
                   "the replicas that survived";
    }
    return "nothing is lost: all other data is on nodes that are alive";
}

static void list(struct call *c, const struct cluster_facts *f, int64_t from, int64_t to)
{
    unsigned count = 0, holders = 0;
    bool survivor = false;
    for (int64_t p = from; p <= to; p++) {
        if (!is_wanted(f, (unsigned)p, from == to))
            continue;
        count++;
        survivor |= has_survivor(f, (unsigned)p);
        holders += count_had(f, (unsigned)p);
    }
    reply_map(c, 3);
    reply_field_int(c, "lost", count);
    reply_text(c, "partitions");
    reply_array(c, count);
    for (int64_t p = from; p <= to; p++) {
        if (is_wanted(f, (unsigned)p, from == to))
            reply_lost(c, f, (unsigned)p);
    }
    reply_field(c, "next",
                !cluster_log_acks(f, 0) ? next_without_log(f->view)
                : count == 0            ? next_of_none(f, from, to)
                : survivor ? "nothing was changed. FORCE would drop a replica that survived: "
                             "CLUSTER REBUILD keeps its data, so use that instead"
                : holders == 0
                    ? "nothing was changed: with FORCE these partitions are recreated empty. No "
                      "member ever had them: their data is with other nodes of the cluster that "
                      "this node's data is from, or in snapshots of those"
                : cluster_seed_count_lost(f->view->state) > 0
                    ? "nothing was changed: with FORCE these partitions are recreated empty. An "
                      "owner that the cluster log was rebuilt without can't return: export its data"
                    : "nothing was changed: with FORCE these partitions are recreated empty. If "
                      "one of their owners can be started again, do that instead");
}

/* --- FORCE --- */

struct candidates {
    const struct ring_member *members;
    unsigned count;
    unsigned *owned; /* each member's partition count; UINT32_MAX if it is not eligible */
};

static struct candidates find_candidates(const struct cluster_facts *f)
{
    struct candidates all = {0};
    all.members = ring_map_members(cluster_state_map(f->view->state), &all.count);
    all.owned = mem_zalloc((all.count + 1) * sizeof(*all.owned));
    for (unsigned place = 0; place < cluster_view_places(f->view); place++) {
        const struct ring_row *row = cluster_view_row(f->view, place);
        for (unsigned m = 0; row != NULL && m < all.count; m++)
            all.owned[m] += ring_set_has_node(&row->owners, all.members[m].id);
    }
    for (unsigned m = 0; m < all.count; m++) {
        uint64_t id = all.members[m].id;
        if (!ring_member_eligible(&all.members[m]) || !cluster_acks(f, id) ||
            cluster_disk_full(f, id))
            all.owned[m] = UINT32_MAX;
    }
    return all;
}

static unsigned in_zone(const struct candidates *all, const struct cluster_nodes *nodes,
                        const char *zone)
{
    unsigned in = 0;
    for (unsigned i = 0; i < nodes->count; i++) {
        for (unsigned m = 0; m < all->count; m++)
            in += all->members[m].id == nodes->list[i] && strcmp(all->members[m].zone, zone) == 0;
    }
    return in;
}

/* Picks the members with the fewest partitions, in different zones if possible. Later moves fix any
 * imbalance. */
static struct cluster_nodes choose(struct candidates *all, unsigned replicas)
{
    struct cluster_nodes nodes = {0};
    while (nodes.count < replicas) {
        unsigned best = all->count, fewest = 0;
        for (unsigned m = 0; m < all->count; m++) {
            if (all->owned[m] == UINT32_MAX || cluster_nodes_has(&nodes, all->members[m].id))
                continue;
            unsigned in = in_zone(all, &nodes, all->members[m].zone);
            if (best < all->count &&
                (in > fewest || (in == fewest && all->owned[m] >= all->owned[best])))
                continue;
            best = m;
            fewest = in;
        }
        if (best == all->count)
            break;
        nodes.list[nodes.count++] = all->members[best].id;
        all->owned[best]++;
    }
    return nodes;
}

static void renewed(struct call *c, const struct cluster_result *result)
{
    char text[96];
    snprintf(text, sizeof(text), "OK: %u partitions begin anew, empty%s", (unsigned)result->value,
             result->value == CLUSTER_PLACES_MAX ? "; there may be more: say it again" : "");
    reply_status(c, text);
}

static void renewed_over_survivor(struct call *c, const struct cluster_result *result)
{
    char text[160];
    snprintf(text, sizeof(text),
             "OK: %u partitions begin anew, empty; a replica that survived was dropped: CLUSTER "
             "REBUILD keeps the data of such partitions",
             (unsigned)result->value);
    reply_status(c, text);
}

static void renew(struct call *c, const struct cluster_facts *f, int64_t from, int64_t to)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_places places = {0};
    const struct ring_map *map = cluster_state_map(f->view->state);
    struct candidates all = find_candidates(f);
    bool nobody = false, survivor = false;
    for (int64_t p = from; p <= to && places.count < CLUSTER_PLACES_MAX && !nobody; p++) {
        if (!is_wanted(f, (unsigned)p, from == to))
            continue;
        unsigned layer = slot_place_layer((unsigned)p, c->node->partitions);
        struct cluster_nodes nodes = choose(&all, ring_map_layer(map, layer)->replicas);
        nobody = nodes.count == 0;
        survivor |= has_survivor(f, (unsigned)p);
        cluster_places_add(&bytes, &places, (uint16_t)p, &nodes);
    }
    free(all.owned);
    places.bytes = buffer_slice(&bytes);
    struct cluster_command command = {
        .code = CLUSTER_RENEW,
        .renew = {.epoch = cluster_state_epoch(f->view->state), .places = places}};
    if (nobody)
        reply_error(c, "ERR no member that could take partitions is alive");
    else if (places.count == 0)
        reply_error(c, "ERR nothing of that is lost: CLUSTER STATUS says what is missing");
    else
        cluster_change(c, &command, survivor ? renewed_over_survivor : renewed);
}

/* CLUSTER ACCEPTLOSS <partition | ALL> [FORCE] */
void cmd_cluster_acceptloss(struct call *c)
{
    int64_t from, to;
    bool force = c->argc == 4 && call_arg_is(c, 3, "force");
    const struct cluster_view *view = cluster_look(c);
    if (view == NULL)
        return;
    if (c->argc > 4 || (c->argc == 4 && !force)) {
        reply_syntax_error(c);
        return;
    }
    if (!parse(c, view, &from, &to))
        return;
    struct cluster_facts f = cluster_look_facts(c);
    if (force)
        renew(c, &f, from, to);
    else
        list(c, &f, from, to);
}
