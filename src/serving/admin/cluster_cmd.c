/* LEAVE, and the commands under CLUSTER that change members, features, settings and leaders. */
#include "admin/cluster_change.h"
#include "call/handlers.h"
#include "cluster/driver/cluster.h"
#include "cluster/state/cluster_seed.h"
#include "cluster/view/cluster_gate.h"
#include "command/session_state.h"
#include "group/groups.h"

#define YIELD_US 5000000 /* after CLUSTER TRANSFER, a node takes no leadership for so long */

#define LEAVING_TEXT                                                                             \
    "OK: the node is moving its partitions to the others. Keep it running until CLUSTER STATUS " \
    "no longer lists it: `torc cluster moves --watch` waits for that"

/* --- members --- */

static void mark(struct call *c, const struct ring_member *m, enum ring_state state,
                 const char *status)
{
    struct cluster_command command = {
        .code = CLUSTER_MARK,
        .mark = {.node = m->id, .epoch = m->epoch, .state = (uint8_t)state},
    };
    cluster_change_replying(c, &command, status);
}

/* Some keyspace that does not share the replicas of keyspace 0 wants more than that: then the
 * cluster log refuses it, FORCE or not, and names the keyspace. */
static bool is_too_few(const struct cluster_view *view, unsigned members)
{
    unsigned count;
    const struct ring_map *map = cluster_state_map(view->state);
    const struct cluster_keyspace *list = cluster_state_keyspaces(view->state, &count);
    for (unsigned i = 0; i < count; i++)
        if (list[i].layer != cluster_view_db(view, 0)->layer &&
            ring_map_layer(map, list[i].layer)->replicas > members)
            return true;
    return false;
}

/* Keyspace 0 has as many replicas as there are members for them, so that a cluster can grow; when
 * it shrinks, somebody may not have thought of that. Others' replicas are the cluster log's to
 * guard. */
static bool may_leave(struct call *c, const struct cluster_view *view, const struct ring_member *m,
                      bool force)
{
    unsigned count, left = 0;
    const struct ring_map *map = cluster_state_map(view->state);
    const struct ring_member *members = ring_map_members(map, &count);
    unsigned wanted = ring_map_layer(map, cluster_view_db(view, 0)->layer)->replicas;
    for (unsigned i = 0; i < count; i++)
        left += members[i].id != m->id && ring_member_eligible(&members[i]);
    const char *name = cluster_look_name(view, m->id);
    if (left == 0 && ring_member_eligible(m)) {
        reply_error(c,
                    "ERR no member would be left to hold the data: node %s is the last one. To end "
                    "the cluster, stop its server; started with an empty data directory it can "
                    "JOIN another",
                    name);
        return false;
    }
    if (force || left >= wanted || !ring_member_eligible(m) || is_too_few(view, left))
        return true;
    reply_error(c,
                "NOTSAFE without node %s keyspace 0 has %u instead of %u replicas, and survives "
                "the loss of %u: LEAVE %s FORCE makes it leave anyway",
                name, left, wanted, (left - 1) / 2, name);
    return false;
}

/* LEAVE [node | host port] [FORCE]
 *
 * By address it undoes the JOIN of a second node without FORCE: two tolerate no failure either. */
void cmd_leave(struct call *c)
{
    BUFFER_AUTO struct buffer node = {0};
    int options = cluster_arg_address(c, 1, 2, &node) ? 3 : 2;
    if (options == 2 && c->argc > 1)
        buffer_append_slice(&node, call_arg(c, 1));
    bool force = c->argc > options && call_arg_is(c, options, "force");
    if (c->argc > options + 1) {
        reply_arity_error(c);
        return;
    }
    if (c->argc > options && !force) {
        reply_syntax_error(c);
        return;
    }
    const struct cluster_view *view = cluster_look(c);
    if (view == NULL)
        return;
    const struct ring_member *m = c->argc > 1
                                      ? cluster_look_hinted(c, view, buffer_slice(&node), "")
                                      : cluster_look_self(view);
    unsigned members;
    cluster_state_members(view->state, &members);
    bool by_address = m != NULL && cluster_look_at(view, buffer_slice(&node)) == m;
    force |= members == 2 && by_address;
    if (by_address && m->state == RING_LEAVING)
        reply_status(c, LEAVING_TEXT);
    else if (m != NULL && cluster_changeable(c) && may_leave(c, view, m, force))
        mark(c, m, RING_LEAVING, by_address ? LEAVING_TEXT : "OK");
    else if (m == NULL && c->argc == 1)
        reply_error(c, "ERR this node is not a member of the cluster (any more)");
}

/* A member that was to leave, or was taken for dead and is not gone yet, stays. */
void cmd_cluster_keep(struct call *c)
{
    const struct cluster_view *view = cluster_look(c);
    const struct ring_member *m = view == NULL ? NULL : cluster_look_named(c, view, 2);
    if (m == NULL)
        return;
    bool again = cluster_setting(view->state, CLUSTER_SETTING_AUTO_REMOVE_AFTER) != 0 &&
                 cluster_look_how(view, m->id) == CLUSTER_DEAD;
    if (cluster_seed_lost(view->state, m->id))
        reply_error(c, "ERR the cluster log was rebuilt without node %s, so it can't be kept",
                    cluster_look_name(view, m->id));
    else if (m->state == RING_REMOVING && again)
        reply_error(c,
                    "ERR node %s is dead: auto-remove-after would remove it again. Start it first",
                    cluster_look_name(view, m->id));
    else
        mark(c, m, RING_ACTIVE, "OK");
}

void cmd_cluster_weight(struct call *c)
{
    int64_t weight;
    const struct cluster_view *view = cluster_look(c);
    const struct ring_member *m = view == NULL ? NULL : cluster_look_named(c, view, 2);
    if (m == NULL || !call_arg_range(c, 3, 0, RING_WEIGHT_MAX,
                                     "ERR a weight is 0 to 2000, in hundredths of an ordinary "
                                     "member's share",
                                     &weight))
        return;
    struct cluster_command command = {
        .code = CLUSTER_WEIGHT,
        .weight = {.node = m->id, .epoch = m->epoch, .weight = (uint16_t)weight},
    };
    cluster_change(c, &command, NULL);
}

void cmd_cluster_zone(struct call *c)
{
    const struct cluster_view *view = cluster_look(c);
    const struct ring_member *m = view == NULL ? NULL : cluster_look_named(c, view, 2);
    if (m == NULL || !cluster_zone_arg(c, 3))
        return;
    struct cluster_command command = {
        .code = CLUSTER_ZONE,
        .zone = {.node = m->id, .epoch = m->epoch, .zone = call_arg(c, 3)},
    };
    cluster_change(c, &command, NULL);
}

static void feature_done(struct call *c, const struct cluster_result *result)
{
    if (result->st == 0 || result->st == ST_EXISTS)
        reply_ok(c);
    else
        cluster_reply_refusal(c, 0, result);
}

/* There is no way back to a build that does not know it. */
static void switch_on(struct call *c, const struct cluster_view *view, unsigned feature)
{
    const struct cluster_command on = {.code = CLUSTER_FEATURE,
                                       .feature = {.feature = (uint8_t)feature}};
    char why[CLUSTER_REASON_BYTES];
    if (cluster_gate_closed(view)) {
        cluster_gate_why(view, why);
        reply_error(c, "ERR %s", why);
    } else if (cluster_state_features(view->state) & WIRE_BIT(feature)) {
        reply_ok(c);
    } else {
        cluster_change_judged(c, &on, feature_done);
    }
}

void cmd_cluster_feature(struct call *c)
{
    int64_t feature;
    _Static_assert(CLUSTER_FEATURES_MAX == 64, "the text says so");
    const struct cluster_view *view = cluster_look(c);
    if (view == NULL || !call_arg_range(c, 2, 0, CLUSTER_FEATURES_MAX - 1,
                                        "ERR a feature is a number from 0 to 63", &feature))
        return;
    if (feature < WIRE_FEATURES_TESTED ||
        ((WIRE_FLOOR | cluster_state_features(view->state)) & WIRE_BIT(feature)))
        switch_on(c, view, (unsigned)feature);
    else
        reply_error(c,
                    "ERR feature %d can't be switched on: the last step of an upgrade is "
                    "CLUSTER FINISH-UPGRADE",
                    (int)feature);
}

/* A member's record may be older than a rollback, so gossip has to agree. */
static bool all_are_upgraded(struct call *c, const struct cluster_view *view)
{
    unsigned count;
    const struct cluster_member *members = cluster_state_members(view->state, &count);
    for (const struct cluster_member *m = members; m < members + count; m++) {
        const struct cluster_peer *peer = cluster_view_peer(view, m->id);
        uint64_t said = peer != NULL && peer->features != 0 ? peer->features : m->features;
        if (!(m->features & said & WIRE_BIT(WIRE_FEATURE_RELEASE))) {
            reply_error(c, "ERR node %s last ran an older release: upgrade or remove it first",
                        m->name);
            return false;
        }
    }
    return true;
}

void cmd_cluster_finish_upgrade(struct call *c)
{
    if (!cluster_look_clustered(c)) {
        shard_finish_upgrade(c->shard, true);
        reply_ok(c);
        return;
    }
    const struct cluster_view *view = cluster_look(c);
    if (view != NULL && (node_upgrade_finished(c->node) || all_are_upgraded(c, view)))
        switch_on(c, view, WIRE_FEATURE_RELEASE);
}

/* --- settings of the cluster --- */

/* The setting that argv[2] names; -1: replied that there is none. */
static int setting_of(struct call *c)
{
    int id = cluster_setting_find(call_arg(c, 2));
    size_t len = call_arg(c, 2).len;
    if (id < 0)
        reply_error(c, "ERR there is no setting '%.*s' of the cluster: CLUSTER GET lists them",
                    (int)(len < 64 ? len : 64), (const char *)call_arg(c, 2).data);
    return id;
}

void cmd_cluster_set(struct call *c)
{
    uint64_t value;
    int id = cluster_look(c) == NULL ? -1 : setting_of(c);
    if (id < 0)
        return;
    if (cluster_setting_parse((enum cluster_setting_id)id, call_arg(c, 3), &value) < 0) {
        char allowed[96];
        cluster_setting_allowed((enum cluster_setting_id)id, allowed, sizeof(allowed));
        reply_error(c, "ERR %s is %s", cluster_setting_name((enum cluster_setting_id)id), allowed);
        return;
    }
    cluster_change_setting(c, (enum cluster_setting_id)id, call_arg(c, 3));
}

void cmd_cluster_unset(struct call *c)
{
    int id = cluster_look(c) == NULL ? -1 : setting_of(c);
    if (id >= 0)
        cluster_change_unset(c, (enum cluster_setting_id)id);
}

/* As it was said, or the default. */
static void reply_setting(struct call *c, const struct cluster_view *view,
                          enum cluster_setting_id id)
{
    char number[32];
    const char *text = cluster_state_setting(view->state, cluster_setting_name(id));
    cluster_setting_format(id, cluster_setting(view->state, id), number);
    reply_text(c, text != NULL ? text : number);
}

void cmd_cluster_get(struct call *c)
{
    const struct cluster_view *view = c->argc > 3 ? NULL : cluster_look(c);
    if (c->argc > 3)
        reply_arity_error(c);
    if (view == NULL)
        return;
    int id = c->argc == 2 ? 0 : setting_of(c);
    if (id >= 0 && c->argc == 3)
        reply_setting(c, view, (enum cluster_setting_id)id);
    if (c->argc == 3)
        return;
    reply_map(c, CLUSTER_SETTING_COUNT);
    for (unsigned i = 0; i < CLUSTER_SETTING_COUNT; i++) {
        reply_text(c, cluster_setting_name((enum cluster_setting_id)i));
        reply_setting(c, view, (enum cluster_setting_id)i);
    }
}

/* --- leaders --- */

/* Of the groups that this node leads: to the next live owner, round and round. Returns how many
 * were asked to go. */
static unsigned transfer_away(struct call *c, const struct cluster_view *view)
{
    unsigned asked = 0;
    struct cluster_facts facts = cluster_look_facts(c);
    for (unsigned p = 0; p < cluster_view_places(view); p++) {
        struct groups *gs = c->node->groups[node_shard_index(c->node, (uint16_t)p)];
        struct group *g = gs == NULL ? NULL : groups_find(gs, p);
        if (p == c->node->partitions || g == NULL || !group_leads(g))
            continue;
        if (group_transfer_to_fit(g)) {
            asked++;
            continue;
        }
        const struct raft_config *config = group_config(g);
        for (unsigned i = 0; i < config->count; i++) {
            const struct raft_member *m = &config->members[(i + p) % config->count];
            if (m->node == view->self || !cluster_acks(&facts, m->node))
                continue;
            if (group_transfer(g, m->id) == 0) {
                asked++;
                break;
            }
        }
    }
    return asked;
}

static void transfer_one(struct call *c, const struct cluster_view *view, unsigned partition,
                         const struct ring_member *to)
{
    struct groups *gs = c->node->groups[node_shard_index(c->node, (uint16_t)partition)];
    struct group *g = gs == NULL ? NULL : groups_find(gs, partition);
    if (cluster_view_quorum(view, partition)) {
        reply_error(c, "ERR partition %u belongs to a keyspace of MODE quorum: it has no leader",
                    partition);
        return;
    }
    if (g == NULL || !group_leads(g)) {
        uint64_t leader = cluster_look_leader(c, partition);
        reply_error(c, "ERR this node does not lead partition %u: ask %s", partition,
                    leader == 0 ? "its leader (not known here now)"
                                : cluster_look_name(view, leader));
        return;
    }
    const struct raft_config *config = group_config(g);
    for (unsigned i = 0; i < config->count; i++) {
        if (config->members[i].node != to->id)
            continue;
        int st = group_transfer_pinned(g, config->members[i].id);
        if (st < 0)
            reply_error(c, "ERR partition %u can't be handed over now: %s", partition,
                        status_text(st));
        else
            reply_ok(c);
        return;
    }
    reply_error(c, "ERR node %s has no replica of partition %u", cluster_look_name(view, to->id),
                partition);
}

/* CLUSTER TRANSFER: all that this node leads go to others. CLUSTER TRANSFER partition node: one of
 * them to that node. All shards are held. */
void cmd_cluster_transfer(struct call *c)
{
    const struct cluster_view *view = cluster_look(c);
    int64_t partition;
    if (view == NULL)
        return;
    if (c->argc == 2) {
        __atomic_store_n(&c->node->yields_us, c->shard->now_us + YIELD_US, __ATOMIC_RELAXED);
        reply_int(c, transfer_away(c, view));
        return;
    }
    if (c->argc != 4) {
        reply_syntax_error(c);
        return;
    }
    if (!call_arg_range(c, 2, 0, c->node->places - 1, "ERR there is no such partition", &partition))
        return;
    if (cluster_view_row(view, (unsigned)partition) == NULL) {
        reply_error(c, "ERR there is no such partition");
        return;
    }
    const struct ring_member *to = cluster_look_named(c, view, 3);
    if (to != NULL)
        transfer_one(c, view, (unsigned)partition, to);
}
