/* The cluster log's part of a rebuild: steps 1 and 3 of cluster_rebuild.h. */
#include "cluster/state/cluster_rebuild.h"

#include "base/check.h"
#include "base/planted.h"
#include "base/status.h"
#include "cluster/state/cluster_private.h"
#include "cluster/state/cluster_reshard.h"
#include "ring/slot.h"
#include "wire/version.h"

/* --- what is lost --- */

bool cluster_lost_has(const struct cluster_lost *lost, uint64_t node)
{
    for (unsigned i = 0; i < lost->count; i++) {
        if (lost->list[i] == node)
            return true;
    }
    return false;
}

void cluster_lost_add(struct cluster_lost *lost, uint64_t node)
{
    if (cluster_lost_has(lost, node))
        return;
    CHECK(lost->count < RING_MEMBERS_MAX);
    lost->list[lost->count++] = node;
}

static bool is_dead(const struct cluster_state *s, const struct cluster_lost *lost, uint64_t node)
{
    const struct ring_member *m = ring_map_member(s->map, node);
    return cluster_lost_has(lost, node) || (m != NULL && m->state == RING_REMOVING);
}

static unsigned count_dead(const struct cluster_state *s, const struct cluster_lost *lost,
                           const struct ring_set *set)
{
    unsigned dead = 0;
    for (unsigned i = 0; i < set->count; i++)
        dead += is_dead(s, lost, set->list[i].node);
    return dead;
}

static bool keeps_majority(const struct cluster_state *s, const struct cluster_lost *lost,
                           const struct ring_set *set)
{
    return 2 * count_dead(s, lost, set) < set->count;
}

/* Counts the replicas that survive with their data. A wiped quorum replica catches up under the
 * same id, so its id does not show whether it has data. */
static unsigned count_intact(const struct cluster_state *s, const struct cluster_lost *lost,
                             unsigned layer, const struct ring_set *set)
{
    unsigned intact = 0;
    for (unsigned i = 0; i < set->count; i++) {
        const struct ring_replica *r = &set->list[i];
        bool wiped = r->id <= cluster_state_member(s, r->node)->lost_below;
        intact += !is_dead(s, lost, r->node) && (!wiped || cluster_state_is_quorum(s, layer));
    }
    return intact;
}

/* Whether a write may have been committed without any replica that still has its data. */
static bool commits_alone(const struct cluster_state *s, const struct cluster_lost *lost,
                          unsigned layer, const struct ring_set *set)
{
    return 2 * count_intact(s, lost, layer, set) < set->count;
}

/* If a node is already in `set`, its newer replica is kept. Returns false if the set is full. */
static bool add_survivors(const struct cluster_state *s, const struct cluster_lost *lost,
                          const struct ring_set *from, struct ring_set *set)
{
    for (unsigned i = 0; i < from->count; i++) {
        unsigned at = 0;
        if (is_dead(s, lost, from->list[i].node))
            continue;
        while (at < set->count && set->list[at].node != from->list[i].node)
            at++;
        if (at == RING_REPLICAS_MAX)
            return false;
        if (at == set->count || set->list[at].id < from->list[i].id)
            set->list[at] = from->list[i];
        set->count += at == set->count;
    }
    return true;
}

/* Returns false if the survivors don't fit into a set. In CLEANUP a leaving strong replica is
 * destroyed at once, but a leaving quorum replica stays until the stage ends. */
static bool find_survivors(const struct cluster_state *s, const struct cluster_lost *lost,
                           unsigned layer, const struct ring_row *row,
                           struct ring_set *ret_survivors)
{
    *ret_survivors = (struct ring_set){0};
    if (row->stage != RING_REBUILD)
        add_survivors(s, lost, &row->owners, ret_survivors);
    return (row->stage == RING_CLEANUP && !cluster_state_is_quorum(s, layer)) ||
           add_survivors(s, lost, &row->other, ret_survivors);
}

enum cluster_loss cluster_rebuild_loss(const struct cluster_state *s,
                                       const struct cluster_lost *lost, unsigned layer,
                                       const struct ring_row *row, bool stalled,
                                       struct ring_set *ret_survivors)
{
    bool both = row->stage == RING_JOINT || row->stage == RING_READ_NEW;
    bool copying = row->stage == RING_LEARN || row->stage == RING_WRITE_BOTH;
    bool again = row->stage == RING_REBUILD;
    bool needs_all = again || stalled;
    unsigned dead =
        count_dead(s, lost, &row->owners) + (both ? count_dead(s, lost, &row->other) : 0);
    bool stands = needs_all ? dead == 0
                            : keeps_majority(s, lost, &row->owners) &&
                                  (!both || keeps_majority(s, lost, &row->other));
    find_survivors(s, lost, layer, row, ret_survivors);
    if (row->owners.count == 0 || stands)
        return CLUSTER_LOSS_UNTOUCHED;
    if (ret_survivors->count == 0)
        return CLUSTER_LOSS_ALL;
    if (count_intact(s, lost, layer, again ? &row->owners : ret_survivors) == 0)
        return CLUSTER_LOSS_WIPED;
    if (copying && count_intact(s, lost, layer, &row->owners) == 0)
        return CLUSTER_LOSS_UNCOPIED;
    if (needs_all || cluster_state_is_quorum(s, layer) ||
        commits_alone(s, lost, layer, &row->owners) ||
        (both && commits_alone(s, lost, layer, &row->other)))
        return CLUSTER_LOSS_LATEST;
    return CLUSTER_LOSS_NOTHING;
}

/* --- CLUSTER_REBUILD --- */

static void begin_rebuild(struct cluster_state *s, unsigned layer, unsigned partition,
                          const struct ring_set *survivors)
{
    struct ring_set fenced = *survivors;
    for (unsigned i = 0; i < fenced.count; i++)
        fenced.list[i].id = ++s->replica_last;
    ring_map_rebuild(s->map, layer, partition, survivors, &fenced);
}

static void drop_dead(struct cluster_state *s, const struct cluster_lost *lost, unsigned layer,
                      unsigned partition)
{
    const struct ring_row *row = ring_map_row(s->map, layer, partition);
    struct ring_set owners = {0}, other = {0};
    add_survivors(s, lost, &row->owners, &owners);
    add_survivors(s, lost, &row->other, &other);
    ring_map_shrink(s->map, layer, partition, &owners, &other);
}

static enum cluster_loss loss_by(const struct cluster_state *s, const struct cluster_rebuild *c,
                                 const struct cluster_lost *lost, unsigned layer,
                                 unsigned partition, struct ring_set *ret_survivors)
{
    struct cluster_places places = c->stalled;
    struct cluster_nodes unused;
    uint16_t place;
    bool stalled = false;
    while (!stalled && cluster_places_next(&places, &place, &unused))
        stalled = place == slot_place(layer, partition, ring_map_partitions(s->map));
    return cluster_rebuild_loss(s, lost, layer, ring_map_row(s->map, layer, partition), stalled,
                                ret_survivors);
}

static int check_rows(const struct cluster_state *s, const struct cluster_rebuild *c,
                      const struct cluster_lost *lost, struct cluster_result *result)
{
    unsigned partitions = ring_map_partitions(s->map);
    for (unsigned layer = 0; layer < ring_map_layers(s->map); layer++) {
        for (unsigned i = 0; i < partitions; i++) {
            struct ring_set survivors;
            const struct ring_row *row = ring_map_row(s->map, layer, i);
            enum cluster_loss loss = loss_by(s, c, lost, layer, i, &survivors);
            if (loss == CLUSTER_LOSS_ALL)
                return cluster_refuse(result, ST_DENIED,
                                      "no replica of partition %u survives: give it up with "
                                      "CLUSTER ACCEPTLOSS first",
                                      slot_place(layer, i, partitions));
            if (loss != CLUSTER_LOSS_UNTOUCHED && !find_survivors(s, lost, layer, row, &survivors))
                return cluster_refuse(result, ST_LIMIT,
                                      "partition %u is moving, and more than %u of its replicas "
                                      "survive: name one of their nodes as lost, too",
                                      slot_place(layer, i, partitions), RING_REPLICAS_MAX);
        }
    }
    return 0;
}

static int check_rebuild(const struct cluster_state *s, const struct cluster_rebuild *c,
                         const struct cluster_lost *lost, struct cluster_result *result)
{
    struct ring_member m;
    if (!(s->features >> WIRE_FEATURE_REBUILD & 1))
        return cluster_refuse(result, ST_VERSION, "feature %u is not on", WIRE_FEATURE_REBUILD);
    if (!cluster_nodes_differ(&c->lost))
        return cluster_refuse(result, ST_INVALID, "name each lost node once");
    for (unsigned i = 0; i < lost->count; i++) {
        int st = cluster_look_member(s, lost->list[i], 0, result, &m);
        if (st != 0)
            return st;
    }
    if (!keeps_majority(s, lost, &s->voters))
        return cluster_refuse(result, ST_DENIED,
                              "without these nodes the cluster log has no majority: found-anew "
                              "bootstraps a new cluster from one node's data");
    return check_rows(s, c, lost, result);
}

int cluster_do_rebuild(struct cluster_state *s, const struct cluster_rebuild *c,
                       struct cluster_result *result)
{
    struct cluster_lost lost = {0};
    for (unsigned i = 0; i < c->lost.count; i++)
        cluster_lost_add(&lost, c->lost.list[i]);
    int st = check_rebuild(s, c, &lost, result);
    if (st != 0)
        return st;
    cluster_begin(s);
    cluster_reshard_lost(s);
    for (unsigned i = 0; i < c->lost.count; i++) {
        struct ring_member m = *ring_map_member(s->map, c->lost.list[i]);
        m.state = RING_REMOVING;
        cluster_put_member(s, &m);
    }
    for (unsigned layer = 0; layer < ring_map_layers(s->map); layer++) {
        for (unsigned i = 0; i < ring_map_partitions(s->map); i++) {
            struct ring_set survivors;
            if (loss_by(s, c, &lost, layer, i, &survivors) == CLUSTER_LOSS_UNTOUCHED)
                continue;
            if (cluster_state_is_quorum(s, layer))
                drop_dead(s, &lost, layer, i);
            else
                begin_rebuild(s, layer, i, &survivors);
            result->value++;
        }
    }
    return 0;
}

/* --- CLUSTER_SURVEY --- */

static bool is_ahead(const struct cluster_survey *c, const struct ring_survey *best)
{
    if (PLANTED(rebuild_from_laggard))
        return c->last_index < best->last_index;
    return c->last_term > best->last_term ||
           (c->last_term == best->last_term && c->last_index > best->last_index);
}

static void take_report(struct ring_survey *survey, unsigned at, const struct cluster_survey *c)
{
    if (c->usable && c->commit > survey->commit && !PLANTED(rebuild_from_laggard))
        *survey = (struct ring_survey){
            .term = survey->term, .commit = c->commit, .commit_term = c->commit_term};
    if (c->usable && (survey->best == 0 || is_ahead(c, survey))) {
        survey->best = (uint8_t)(at + 1);
        survey->last_index = c->last_index;
        survey->last_term = c->last_term;
    }
    survey->reported |= (uint8_t)(1u << at);
    survey->term = c->term > survey->term ? c->term : survey->term;
}

static struct ring_set set_without(const struct ring_set *set, unsigned at)
{
    struct ring_set rest = {0};
    for (unsigned i = 0; i < set->count; i++) {
        if (i != at)
            rest.list[rest.count++] = set->list[i];
    }
    return rest;
}

int cluster_do_survey(struct cluster_state *s, const struct cluster_survey *c,
                      struct cluster_result *result)
{
    const struct ring_row *row = ring_map_row(s->map, c->layer, c->partition);
    unsigned at = 0;
    if (row == NULL || row->stage != RING_REBUILD || row->epoch != c->epoch)
        return cluster_refuse(result, ST_AGAIN, "partition %u of layer %u has changed meanwhile",
                              c->partition, c->layer);
    while (at < row->owners.count && row->owners.list[at].node != c->node)
        at++;
    if (at == row->owners.count)
        return cluster_refuse(result, ST_INVALID,
                              "node %016llx has no surviving replica of partition %u",
                              (unsigned long long)c->node, c->partition);
    struct ring_survey survey = row->survey;
    struct ring_set survivors = row->other;
    cluster_begin(s);
    if (ring_row_surveyed(row)) {
        if (!c->usable && survey.best != 0 && survey.best != at + 1)
            survivors = set_without(&survivors, at);
        begin_rebuild(s, c->layer, c->partition, &survivors);
        return 0;
    }
    take_report(&survey, at, c);
    ring_map_survey(s->map, c->layer, c->partition, &survey);
    return 0;
}
