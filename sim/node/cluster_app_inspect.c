/* What tests and checkers ask of a simulated cluster (cluster_app.h): its state, its leaders and
 * rows, whether it has settled, and a description for the trace. */
#include <inttypes.h>

#include "base/status.h"
#include "sim/node/cluster_app.h"
#include "store/record.h"
#include "store/tier.h"

const struct cluster_state *cluster_sim_state(struct cluster_sim *s, unsigned i)
{
    struct cluster_host *h = cluster_sim_host(s, i);
    return h != NULL && h->shard->view != NULL ? h->shard->view->state : NULL;
}

const struct cluster_state *cluster_sim_newest(struct cluster_sim *s)
{
    const struct cluster_state *best = NULL;
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        const struct cluster_state *state = cluster_sim_state(s, i);
        if (state != NULL && cluster_state_id(state) != 0 &&
            (best == NULL || cluster_state_epoch(state) > cluster_state_epoch(best)))
            best = state;
    }
    return best;
}

bool cluster_sim_cut_off(const struct cluster_sim *s, unsigned node)
{
    unsigned others = 0, blocked = 0;
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        if (i == node || s->p[i] == NULL || !s->in[i])
            continue;
        others++;
        blocked += net_blocked(s->net, node, i) || net_blocked(s->net, i, node);
    }
    return 2 * blocked > others;
}

static const char *members_unsettled(struct cluster_sim *s, const struct cluster_state *state)
{
    unsigned count;
    const struct ring_member *members = ring_map_members(cluster_state_map(state), &count);
    for (unsigned i = 0; i < count; i++) {
        const struct cluster_state *own = cluster_sim_state(s, (unsigned)members[i].id);
        if (own == NULL || cluster_state_epoch(own) != cluster_state_epoch(state))
            return "a member does not know the newest state";
        if (members[i].state != RING_ACTIVE)
            return "a member is not active";
    }
    return NULL;
}

static bool keeps_all(const struct cluster_host *h, unsigned node)
{
    const struct ring_map *own = cluster_state_map(h->shard->view->state);
    return cluster_sim_removed(h) && (own == NULL || !ring_map_removed(own, node));
}

/* Returns why the group of a partition, or of the cluster log, has not settled; NULL if it has. */
static const char *group_unsettled(struct cluster_sim *s, const struct cluster_state *state,
                                   unsigned partition, const struct ring_set *owners)
{
    bool led = false;
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        struct cluster_host *h = cluster_sim_host(s, i);
        struct group *g =
            h != NULL ? groups_find(cluster_host_groups(h, partition), partition) : NULL;
        struct group_status status = {0};
        if (h == NULL || s->cluster[i] != cluster_state_id(state))
            continue;
        /* Ignore the inactive replicas of removed nodes. A node that returns with an old copy of
         * its disk learns of its removal from real gossip, which does not run here. A node that was
         * down during its removal keeps all replicas of its old state. */
        bool member = ring_map_member(cluster_state_map(state), i) != NULL;
        if (g != NULL && !member && (group_raft(g) == NULL || keeps_all(h, i)))
            continue;
        if ((g != NULL) != ring_set_has_node(owners, i))
            return g != NULL ? "a replica too many" : "a replica is missing";
        if (g == NULL)
            continue;
        group_status(g, &status);
        led |= group_leads(g);
        if (status.state != GROUP_RUNNING || raft_config_voters(group_config(g)) != owners->count ||
            group_config(g)->count != owners->count)
            return "a replica is not as its row says";
    }
    return led ? NULL : "nobody leads";
}

const char *cluster_sim_unsettled(struct cluster_sim *s, unsigned members)
{
    const struct cluster_state *state = cluster_sim_newest(s);
    unsigned count;
    uint64_t epoch;
    if (state == NULL)
        return "no cluster";
    cluster_state_members(state, &count);
    if (members != 0 && count != members)
        return "not all are members, or too many";
    const struct ring_map *map = cluster_state_map(state);
    const char *why = members_unsettled(s, state);
    if (why == NULL)
        why = group_unsettled(s, state, s->partitions, cluster_state_voters(state, &epoch));
    for (unsigned i = 0; why == NULL && i < s->partitions * ring_map_layers(map); i++) {
        unsigned layer = i / s->partitions, p = i % s->partitions;
        unsigned replicas = ring_map_layer(map, layer)->replicas;
        const struct ring_row *row = ring_map_row(map, layer, p);
        if (row->stage != RING_SETTLED ||
            row->owners.count != (count < replicas ? count : replicas))
            return "a row is not at rest";
        if (!cluster_state_is_quorum(state, layer)) /* no Raft groups there: cluster_values.h */
            why = group_unsettled(s, state, slot_place(layer, p, s->partitions), &row->owners);
    }
    return why;
}

static void describe_groups(struct cluster_host *h, struct buffer *out)
{
    for (uint32_t p = 0; p < h->node->places; p++) {
        struct group *g = groups_find(cluster_host_groups(h, p), p);
        struct group_status status;
        if (g == NULL)
            continue;
        group_status(g, &status);
        buffer_printf(out,
                      "   group %u id %" PRIu64 " state %d role %d term %" PRIu64 " last %" PRIu64
                      " commit %" PRIu64 " applied %" PRIu64 ":",
                      p, status.id, status.state, status.raft.role, status.raft.term,
                      status.raft.last_index, status.raft.commit, status.raft.applied);
        for (unsigned i = 0; i < group_config(g)->count; i++)
            buffer_printf(out, " %" PRIu64 "@%" PRIu64 "/%u", group_config(g)->members[i].id,
                          group_config(g)->members[i].node, group_config(g)->members[i].role);
        buffer_printf(out, "\n");
    }
}

static void describe_set(const struct ring_set *set, struct buffer *out)
{
    for (unsigned i = 0; i < set->count; i++)
        buffer_printf(out, " %" PRIu64 "@%" PRIu64, set->list[i].id, set->list[i].node);
}

void cluster_sim_describe(struct cluster_sim *s, struct buffer *out)
{
    const struct cluster_state *state = cluster_sim_newest(s);
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        struct cluster_host *h = cluster_sim_host(s, i);
        if (h == NULL)
            continue;
        const struct cluster_view *v = h->shard->view;
        buffer_printf(
            out, "node %u cluster %" PRIx64 " grouped %d epoch %" PRIu64 " leader %" PRIu64 "\n", i,
            v->cluster, v->grouped, cluster_state_epoch(v->state), v->log_leader);
        describe_groups(h, out);
    }
    unsigned layers = state != NULL ? ring_map_layers(cluster_state_map(state)) : 0;
    for (unsigned i = 0; i < layers * s->partitions; i++) {
        unsigned layer = i / s->partitions, p = i % s->partitions;
        const struct ring_row *row = ring_map_row(cluster_state_map(state), layer, p);
        p = slot_place(layer, p, s->partitions);
        buffer_printf(out, "row %u stage %u epoch %" PRIu64 ":", p, row->stage, row->epoch);
        describe_set(&row->owners, out);
        buffer_printf(out, " other");
        describe_set(&row->other, out);
        buffer_printf(out, "\n");
    }
}

void cluster_sim_note(struct cluster_sim *s)
{
    BUFFER_AUTO struct buffer text = {0};
    cluster_sim_describe(s, &text);
    for (size_t at = 0, end = 0; at < text.len; at = end + 1) {
        for (end = at; end < text.len && text.data[end] != '\n';)
            end++;
        world_note(s->world, 0, "%.*s", (int)(end - at), (const char *)text.data + at);
    }
}

struct cluster_host *cluster_sim_leader(struct cluster_sim *s, unsigned partition)
{
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        struct cluster_host *h = cluster_sim_host(s, i);
        struct group *g =
            h != NULL ? groups_find(cluster_host_groups(h, partition), partition) : NULL;
        if (g != NULL && group_leads(g))
            return h;
    }
    return NULL;
}

static int row_look(struct cluster_host *h, const struct key *key, struct buffer *scratch,
                    struct record *ret_record)
{
    struct record record;
    BUFFER_AUTO struct buffer row = {0};
    struct engine *engine = h->parts[key->partition % h->shards].engine;
    int st = engine_get(engine, key, &record);
    if (st == ST_COLD) {
        struct tier *tier = process_tier(h->p);
        row_key_encode(&row, key->partition, engine_partition(engine, key->partition)->generation,
                       key->keyspace, key->bytes);
        st = tier->ops->get(tier, buffer_slice(&row), false, scratch);
        if (st == 0)
            st = record_decode(buffer_slice(scratch), &record);
    }
    if (st == 0 && !record_live(&record, 0))
        st = ST_NOTFOUND;
    if (st == 0)
        *ret_record = record;
    return st;
}

int cluster_sim_row(struct cluster_host *h, const struct key *key, struct buffer *out)
{
    BUFFER_AUTO struct buffer scratch = {0};
    struct record record;
    int st = row_look(h, key, &scratch, &record);
    if (st == 0)
        buffer_append_slice(out, record.value);
    return st;
}

int cluster_sim_row_whole(struct cluster_host *h, const struct key *key, struct buffer *out)
{
    BUFFER_AUTO struct buffer scratch = {0};
    struct record record;
    int st = row_look(h, key, &scratch, &record);
    if (st == 0) {
        buffer_append_u64(out, record.counter);
        buffer_append_u64(out, record.stamp);
        buffer_append_slice(out, record.value);
    }
    return st;
}
