/* Answers the replicas' queries about the cluster (struct groups_cluster) from the shard's view. */
#include "cluster/driver/cluster_heal.h"
#include "cluster/state/cluster_flushes.h"
#include "cluster/state/cluster_seed.h"
#include "cluster/state/cluster_setting.h"
#include "cluster/view/cluster_view.h"
#include "group/groups.h"
#include "node/node.h"
#include "ring/slot.h"
#include "wire/version.h"

/* Returns NULL if this node has not received the cluster state yet. */
static const struct cluster_state *state_of(const struct shard *s)
{
    const struct cluster_view *view = s->view;
    bool known = view != NULL && view->state != NULL && cluster_state_id(view->state) != 0;
    return known ? view->state : NULL;
}

static unsigned members(const struct shard *s)
{
    const struct cluster_state *state = state_of(s);
    unsigned count = 0;
    if (state != NULL)
        ring_map_members(cluster_state_map(state), &count);
    return count;
}

static bool draining(const struct shard *s, uint64_t node)
{
    const struct cluster_peer *peer = s->view != NULL ? cluster_view_peer(s->view, node) : NULL;
    return peer != NULL && peer->draining;
}

static bool hung(const struct shard *s, uint64_t node)
{
    const struct cluster_peer *peer = s->view != NULL ? cluster_view_peer(s->view, node) : NULL;
    return peer != NULL && peer->disk_hung;
}

static bool deleted(const struct shard *s, uint64_t node)
{
    const struct cluster_peer *peer = s->view != NULL ? cluster_view_peer(s->view, node) : NULL;
    return peer != NULL && peer->deleted;
}

static bool there(const struct shard *s, uint64_t node)
{
    const struct cluster_peer *peer = s->view != NULL ? cluster_view_peer(s->view, node) : NULL;
    return peer == NULL || (peer->reach <= CLUSTER_SUSPECT && !peer->disk_hung);
}

static bool slow(const struct shard *s, uint64_t node)
{
    return s->view != NULL && cluster_view_slow(s->view, node);
}

static bool gone(const struct shard *s, uint64_t node)
{
    const struct cluster_state *state = state_of(s);
    const struct ring_member *m =
        state != NULL ? ring_map_member(cluster_state_map(state), node) : NULL;
    return m != NULL && m->state == RING_REMOVING;
}

static bool lost(const struct shard *s, uint64_t node)
{
    const struct cluster_state *state = state_of(s);
    return state != NULL && cluster_seed_lost(state, node);
}

static bool dropped(const struct shard *s, uint32_t keyspace)
{
    const struct cluster_state *state = state_of(s);
    return state != NULL && cluster_state_dropped(state, keyspace);
}

static bool heard(const struct shard *s, uint32_t keyspace)
{
    const struct cluster_state *state = state_of(s);
    return state != NULL && keyspace <= cluster_state_keyspace_last(state);
}

static uint32_t spaces(const struct shard *s)
{
    const struct cluster_state *state = state_of(s);
    return state != NULL ? cluster_state_keyspace_last(state) : 0;
}

static unsigned layer_of(const struct shard *s, uint32_t place)
{
    return slot_place_layer(place, s->node->partitions);
}

static uint32_t flushed(const struct shard *s, uint32_t place, uint64_t stamp)
{
    const struct cluster_state *state = state_of(s);
    return state != NULL ? cluster_flushed(state, layer_of(s, place), stamp) : 0;
}

static uint32_t outlived(const struct shard *s, uint32_t place, uint32_t incarnation,
                         uint64_t *ret_stamp)
{
    const struct cluster_state *state = state_of(s);
    return state != NULL ? cluster_outlived(state, layer_of(s, place), incarnation, ret_stamp) : 0;
}

static const char *name(const struct shard *s, uint64_t node)
{
    const struct cluster_state *state = state_of(s);
    const struct cluster_member *m = state != NULL ? cluster_state_member(state, node) : NULL;
    return m != NULL ? m->name : NULL;
}

static void conflicts(const struct shard *s, uint64_t *ret_keep_ms, uint64_t *ret_bytes_max)
{
    const struct cluster_state *state = state_of(s);
    *ret_keep_ms = state != NULL ? cluster_setting(state, CLUSTER_SETTING_CONFLICT_KEEP) : 0;
    *ret_bytes_max = state != NULL ? cluster_setting(state, CLUSTER_SETTING_CONFLICT_MAX_BYTES) : 0;
}

/* The only test of a peer's build. A member that was down when a bit was switched on lacks the mark
 * in its directory, so an older build may have been started there. Gossip counts only if it is of
 * the linked process. Until then the link's version shows a build that is not older than this one.
 *
 * A partition may be ahead of the view. Every member knew a bit when it was switched on. So a
 * process that knows less than its record says gets no entries until the cluster log has accepted
 * that. */
static enum groups_fit fit(const struct shard *s, uint64_t node)
{
    const struct env_ops *ops = s->env->ops;
    const struct cluster_peer *peer = s->view != NULL ? cluster_view_peer(s->view, node) : NULL;
    if (peer == NULL || peer->features == 0 ||
        (ops->link_boot != NULL && ops->link_boot(s->env, node) != peer->boot))
        return ops->link_version == NULL || ops->link_version(s->env, node) >= WIRE_VERSION
                   ? GROUPS_FIT_ALL
                   : GROUPS_FIT_REQUESTS;
    const uint64_t release = WIRE_BIT(WIRE_FEATURE_RELEASE);
    if (likely(peer->features & release))
        return GROUPS_FIT_ALL;
    if (!(peer->features & WIRE_BIT(WIRE_FEATURE_FLOOR)) ||
        (cluster_state_features(s->view->state) & release))
        return GROUPS_FIT_STATE;
    const struct cluster_member *m = cluster_state_member(s->view->state, node);
    return m != NULL && (m->features & release) ? GROUPS_FIT_LOG : GROUPS_FIT_ALL;
}

static bool unverified(const struct shard *s)
{
    return s->view != NULL && s->view->unverified;
}

static void add_rivals(const struct shard *s, uint32_t place, const struct ring_row *row,
                       const struct ring_set *set, struct raft_config *rivals)
{
    const struct env_ops *ops = s->env->ops;
    for (const struct ring_replica *r = set->list; r < set->list + set->count; r++) {
        const struct cluster_member *m = cluster_state_member(s->view->state, r->node);
        bool is_replaced =
            (m != NULL && r->id <= m->lost_below) || ring_set_replica(&row->other, r->node) > r->id;
        bool can_lead = !is_replaced && there(s, r->node) && !gone(s, r->node) &&
                        !cluster_heal_unfit(s, place, r->node);
        if (r->node != s->view->self && can_lead && ops->link != NULL &&
            ops->link(s->env, r->node) != 0)
            raft_config_set(rivals, r->id, r->node, RAFT_VOTER);
    }
}

/* A view that is older than this node's replica says nothing of its group. A rebuild compares the
 * survivors' logs by itself. */
static void rivals(const struct shard *s, uint32_t place, struct raft_config *ret_rivals)
{
    struct ring_row log = {0};
    if (state_of(s) == NULL || __atomic_load_n(&s->node->parts[place].replica, __ATOMIC_RELAXED) >
                                   cluster_state_replica_last(s->view->state))
        return;
    log.owners = *cluster_state_voters(s->view->state, &log.epoch);
    const struct ring_row *row =
        place == s->node->partitions ? &log : cluster_view_row(s->view, place);
    if (row == NULL || row->stage == RING_REBUILD)
        return;
    add_rivals(s, place, row, &row->owners, ret_rivals);
    if (row->stage == RING_JOINT)
        add_rivals(s, place, row, &row->other, ret_rivals);
}

const struct groups_cluster cluster_of_groups = {
    .members = members,
    .draining = draining,
    .hung = hung,
    .deleted = deleted,
    .there = there,
    .slow = slow,
    .gone = gone,
    .lost = lost,
    .dropped = dropped,
    .heard = heard,
    .name = name,
    .spaces = spaces,
    .flushed = flushed,
    .outlived = outlived,
    .conflicts = conflicts,
    .fit = fit,
    .tell_backlog = cluster_heal_tell_backlog,
    .hands_over = cluster_heal_hands_over,
    .unverified = unverified,
    .rivals = rivals,
};
