/* The cluster log's own replicas, and what its leader proposes, one command after the other:
 *   1. the founding; the floor follows (cluster_floor.c), and this release's bit;
 *   2. members that ask to be let in, founders before the others, and those only when the first
 *      owners are placed: so a founder's data has its groups before anybody else can own any;
 *   3. what members say of themselves and the log does not know;
 *   4. what cluster_next_move() names.
 * A command that is refused is tried again when the state has changed, or a while later. */
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/planted.h"
#include "base/status.h"
#include "cluster/driver/cluster_heal.h"
#include "cluster/driver/cluster_inner.h"
#include "cluster/state/cluster_homes.h"
#include "cluster/state/cluster_libraries.h"
#include "cluster/state/cluster_next.h"
#include "cluster/state/cluster_setting.h"
#include "cluster/status/cluster_health.h"
#include "cluster/view/cluster_gate.h"
#include "cluster/view/cluster_look.h"
#include "cluster/view/cluster_redis_mode.h"
#include "wire/version.h"

#define AGAIN_US         1000000  /* what was refused */
#define REFUSED_AGAIN_US 30000000 /* who was refused */
#define VOTER_HEARD_US   2000000
#define HAND_ON_US       1000000 /* between tries, while this node's disk hangs */
#define UNNAMED_US \
    30000000 /* a replica that the state does not name waits so long for the log to say it */

/* --- the log's replicas --- */

int cluster_lost_below(const struct cluster_state *s, uint64_t self, const struct groups *gs,
                       uint32_t group, uint64_t *ret_lost)
{
    const struct cluster_member *m = cluster_state_member(s, self);
    if (m == NULL || m->birth != groups_birth(gs))
        return ST_AGAIN;
    uint64_t gone = groups_gone(gs, group);
    *ret_lost = gone > m->lost_below ? gone : m->lost_below;
    return 0;
}

static void repair_done(struct cluster_proposal *p, int st, const struct cluster_result *result)
{
    container_of(p, struct cluster, repair)->repairing = false;
}

/* This node's replica of the log is lost: it gives up its vote, and as an active member gets
 * another, under another id. */
static void repair(struct cluster *c)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_command command = {.code = CLUSTER_VOTERS};
    struct cluster_voters *v = &command.voters;
    const struct ring_set *voters = cluster_state_voters(cluster_newest(c), &v->epoch);
    if (c->repairing || voters->count < 2)
        return;
    for (unsigned i = 0; i < voters->count; i++) {
        if (voters->list[i].node != c->options.self)
            v->voters.list[v->voters.count++] = voters->list[i].node;
    }
    cluster_command_encode(&bytes, &command);
    c->repairing = true;
    c->repair.done = repair_done;
    cluster_propose(c->shard, &c->repair, buffer_slice(&bytes));
}

/* Begins the replica that the state names. */
static void replica_begin(struct cluster *c, uint64_t own)
{
    struct groups *gs = cluster_groups(c);
    uint64_t lost;
    if (own == 0 || PLANTED(driver_vote_ignored) ||
        cluster_lost_below(cluster_newest(c), c->options.self, gs, c->group, &lost) != 0)
        return;
    if (own <= lost || (c->promise_former && own <= CLUSTER_VOTERS_MAX))
        repair(c);
    else
        groups_add(gs, c->group, own, &(struct raft_config){0});
}

/* Makes the replica here what the state says. */
static void replica_turn(struct cluster *c)
{
    const struct cluster_state *s = cluster_newest(c);
    struct groups *gs = cluster_groups(c);
    struct group *g = cluster_group(c);
    uint64_t epoch, own = ring_set_replica(cluster_state_voters(s, &epoch), c->options.self);
    if (cluster_state_id(s) == 0)
        return;
    if (g == NULL) {
        replica_begin(c, own);
        return;
    }
    struct group_status status;
    group_status(g, &status);
    if (status.id == own && status.state != GROUP_RUNNING)
        repair(c);
    if (status.id == own || status.id > cluster_state_replica_last(s)) {
        c->unnamed_us = 0;
        return;
    }
    if (c->unnamed_us == 0)
        c->unnamed_us = c->shard->now_us;
    /* Without the log's word it may still be needed for a majority. Who was removed is not: that
     * waits for the log's configuration (drive()). */
    const struct cluster_idle_vote *next = cluster_votes_idle(c, own);
    bool released =
        status.state != GROUP_RUNNING || c->view->removed || (next != NULL && next->replaces) ||
        (raft_config_find(group_config(g), status.id) == NULL && status.raft.config_committed);
    /* A leader that still talks to it still counts on it. */
    if (!released && raft_heard_us(group_raft(g)) > c->unnamed_us)
        c->unnamed_us = raft_heard_us(group_raft(g));
    bool waited = c->shard->now_us >= c->unnamed_us + UNNAMED_US;
    if (!group_leads(g) && (released || waited))
        groups_destroy(gs, c->group);
}

static bool caught_up(const struct group *g, const struct group_status *status, uint64_t id)
{
    uint64_t match, heard_us;
    return raft_progress(group_raft(g), id, &match, &heard_us) == 0 &&
           match >= status->raft.config_index && match >= status->raft.commit;
}

static bool answers(const struct cluster *c, const struct group *g, uint64_t id)
{
    uint64_t match, heard_us;
    return raft_progress(group_raft(g), id, &match, &heard_us) == 0 &&
           heard_us + VOTER_HEARD_US > c->shard->now_us;
}

/* A majority of its voters is known to hold the log and answers: else the log would stand still as
 * soon as it is theirs, and could not even be told to replace who is lost. */
static bool majority_stands(const struct cluster *c, const struct group *g,
                            const struct group_status *status, const struct raft_config *config)
{
    unsigned stand = 0;
    for (unsigned i = 0; i < config->count; i++) {
        uint64_t id = config->members[i].id;
        if (config->members[i].role == RAFT_VOTER)
            stand += id == status->id || (caught_up(g, status, id) && answers(c, g, id));
    }
    return stand > raft_config_voters(config) / 2;
}

static bool names_one_again(const struct ring_set *voters, const struct raft_config *config)
{
    for (unsigned i = 0; i < config->count; i++) {
        uint64_t id = ring_set_replica(voters, config->members[i].node);
        if ((config->members[i].role & RAFT_VOTER) && id != 0 && id != config->members[i].id)
            return true;
    }
    return false;
}

/* The next configuration on the way to the voters of the state: who is new learns first, and gets
 * his vote when he has caught up, whatever the others do; until all have theirs, who is to lose
 * his keeps it. So one newcomer who is down does not leave the log with fewer voters than it could
 * have. A node that is named under a new id loses its old vote first, since it has one replica.
 * Silent voters that are to go then go with it, or the rest might be no majority. */
static struct raft_config voters_next(const struct cluster *c, const struct group *g,
                                      const struct group_status *status,
                                      const struct ring_set *voters, uint64_t epoch, bool *ret_last)
{
    const struct raft_config *now = group_config(g);
    struct raft_config next = {.epoch = epoch};
    *ret_last = true;
    for (unsigned i = 0; i < voters->count; i++) {
        const struct ring_replica *r = &voters->list[i];
        const struct raft_member *m = raft_config_find(now, r->id);
        bool votes = m != NULL && ((m->role & RAFT_VOTER) || caught_up(g, status, r->id));
        raft_config_set(&next, r->id, r->node, votes ? RAFT_VOTER : RAFT_LEARNER);
        *ret_last &= votes;
    }
    for (unsigned i = 0; !*ret_last && i < now->count; i++) {
        const struct raft_member *m = &now->members[i];
        if ((m->role & RAFT_VOTER) && !ring_set_has_node(voters, m->node) &&
            (answers(c, g, m->id) || !names_one_again(voters, now)))
            raft_config_set(&next, m->id, m->node, RAFT_VOTER);
    }
    return next;
}

/* The leader has its configuration become what the state says. true: it is that, and committed. */
static bool voters_turn(struct cluster *c, struct group *g)
{
    uint64_t epoch;
    const struct ring_set *voters = cluster_state_voters(cluster_newest(c), &epoch);
    const struct raft_config *now = group_config(g);
    struct group_status status;
    bool last;
    group_status(g, &status);
    if (voters->count == 0 || !status.raft.config_committed || raft_config_joint(now) ||
        now->epoch > epoch)
        return false;
    struct raft_config next = voters_next(c, g, &status, voters, epoch, &last);
    if (raft_config_equal(now, &next))
        return last;
    if (raft_config_same_voters(now, &next) || majority_stands(c, g, &status, &next))
        group_change(g, &next);
    return false;
}

/* --- proposals --- */

static void refused_remember(struct cluster *c, const struct cluster_result *result)
{
    struct cluster_refused *r = &c->refused[c->refused_next++ % CLUSTER_REFUSED_MAX];
    r->node = c->own_node;
    r->until_us = c->shard->now_us + REFUSED_AGAIN_US;
    cluster_say(c, "cluster_refuses", result->why);
    if (cluster_state_member(cluster_newest(c), c->own_node) == NULL)
        cluster_tell_refusal(c, c->own_node, result);
}

static bool refused_lately(const struct cluster *c, uint64_t node)
{
    for (unsigned i = 0; i < CLUSTER_REFUSED_MAX; i++) {
        if (c->refused[i].node == node && c->shard->now_us < c->refused[i].until_us)
            return true;
    }
    return false;
}

static void own_done(struct group_proposal *p, int st, struct slice bytes)
{
    struct cluster *c = container_of(p, struct cluster, own);
    struct cluster_result result = {0};
    c->own_busy = PLANTED(driver_answer_awaited) && st != 0;
    if (st != 0 || cluster_result_decode(bytes, &result) != 0)
        c->drive_us = c->shard->now_us + AGAIN_US / 10;
    else if (result.st != 0 && result.st != ST_AGAIN) {
        if (c->own_node != 0)
            refused_remember(c, &result);
        else if (result.epoch == c->own_epoch) /* else it was proposed on an older state */
            c->idle_epoch = result.epoch;
        c->drive_us = c->shard->now_us + AGAIN_US / 10;
        if (c->log != NULL && cluster_state_id(c->log) != 0 && cluster_state_id(c->log) != c->id) {
            cluster_say(c, "found_anew_refused", result.why);
            c->drive_us = c->shard->now_us + REFUSED_AGAIN_US;
        }
    }
    cluster_wake(c);
}

static void propose(struct cluster *c, struct group *g, struct slice command, uint64_t node)
{
    c->own.done = own_done;
    c->own_node = node;
    c->own_epoch = c->newest_epoch;
    c->own_busy = group_propose(g, &c->own, command) == 0;
}

static void append_named_one(struct buffer *out, const struct node_keyspaces *k, unsigned db,
                             uint32_t id, const char *name)
{
    bool home = k->home[db] != SLOT_NO_HOME;
    buffer_append_u8(out, (uint8_t)(db | (home ? CLUSTER_FOUND_HOME : 0) |
                                    (k->number[db] != 0 ? CLUSTER_FOUND_NUMBER : 0)));
    buffer_append_u32(out, id);
    buffer_append_u32(out, k->id[db]);
    buffer_append_u64(out, k->ttl_ms[db] | (k->history[db] != 0 ? CLUSTER_FOUND_HISTORY : 0) |
                               (k->limit[db].bytes != 0 ? CLUSTER_FOUND_LIMIT : 0));
    buffer_append_u16(out, (uint16_t)strlen(name));
    buffer_append_str(out, name);
    if (home)
        buffer_append_u16(out, k->home[db]);
    if (k->number[db] != 0)
        buffer_append_u16(out, k->number[db]);
    if (k->history[db] != 0) {
        buffer_append_u32(out, k->history[db]);
        buffer_append_u32(out, k->history_seconds[db]);
    }
    if (k->limit[db].bytes != 0)
        size_limit_append(out, k->limit[db]);
}

/* Keyspaces with names of their own, TTLs, homes, histories and limits, as the founder has them
 * (cluster_commands.def). */
static void append_named(struct buffer *out, const struct node *node,
                         const struct node_keyspaces *k)
{
    uint32_t last = 0;
    for (unsigned db = 0; db < NODE_DBS; db++) {
        char number[4];
        if (k->ttl_ms[db] != 0 || k->home[db] != SLOT_NO_HOME || k->history[db] != 0 ||
            k->limit[db].bytes != 0)
            append_named_one(out, k, db, db, node_space_name(node, db, number));
    }
    for (;;) { /* in the order of their ids */
        unsigned next = NODE_SPACES;
        for (unsigned db = NODE_DBS; db < NODE_SPACES; db++) {
            if (k->id[db] != NODE_SPACE_NONE && k->born[db] > last &&
                (next == NODE_SPACES || k->born[db] < k->born[next]))
                next = db;
        }
        if (next == NODE_SPACES)
            return;
        last = k->born[next];
        append_named_one(out, k, next, last, k->name[next]);
    }
}

static void found_with(const struct cluster *c, const struct node_keyspaces *k, struct buffer *out)
{
    const struct node *node = c->shard->node;
    BUFFER_AUTO struct buffer incarnations = {0};
    for (unsigned db = 0; db < NODE_DBS; db++)
        buffer_append_u32(&incarnations, node_keyspace(node, db));
    append_named(&incarnations, node, k);
    struct cluster_found f = {
        .cluster = c->id,
        .partitions = (uint16_t)node->partitions,
        .replicas = (uint8_t)cluster_founding_replicas(c->founding),
        .founders = c->founders,
        .keyspace_last = node->keyspaces.next_id - 1,
        .incarnations = buffer_slice(&incarnations),
    };
    struct cluster_command command = {.code = CLUSTER_FOUND, .found = f};
    uint8_t mode = c->founding.mode == RING_QUORUM ? RING_QUORUM : RING_STRONG;
    if (cluster_founding_timed(c->founding))
        command = (struct cluster_command){
            .code = CLUSTER_TIMED_FOUND,
            .timed_found = {f.cluster, f.partitions, f.replicas, f.founders, f.keyspace_last,
                            f.incarnations, c->founding.read, c->founding.write, mode,
                            c->founding.election_ms}};
    else if (mode == RING_QUORUM)
        command = (struct cluster_command){
            .code = CLUSTER_QUORUM_FOUND,
            .quorum_found = {f.cluster, f.partitions, f.replicas, f.founders, f.keyspace_last,
                             f.incarnations, c->founding.read, c->founding.write}};
    cluster_command_encode(out, &command);
}

/* What this node would say of itself. */
static struct cluster_known self_known(const struct cluster *c)
{
    const struct cluster_options *o = &c->options;
    struct cluster_known k = {.peer = {.node = o->self,
                                       .version_min = o->version_min,
                                       .version_max = o->version_max,
                                       .reach = CLUSTER_ALIVE},
                              .port = o->peer_port};
    k.meta = (struct cluster_meta){.cluster = c->id,
                                   .features = o->features,
                                   .birth = groups_birth(cluster_groups(c)),
                                   .client_port = o->client_port,
                                   .weight = o->weight};
    snprintf(k.meta.name, sizeof(k.meta.name), "%s", o->name);
    snprintf(k.host, sizeof(k.host), "%s", o->host);
    snprintf(k.zone, sizeof(k.zone), "%s", o->zone);
    return k;
}

static void add(const struct cluster_known *k, struct buffer *out)
{
    struct cluster_command command = {
        .code = CLUSTER_ADD,
        .add = {.node = k->peer.node,
                .name = slice_str(k->meta.name),
                .host = slice_str(k->host),
                .zone = slice_str(k->zone),
                .client_port = k->meta.client_port,
                .peer_port = k->port,
                .weight = k->meta.weight,
                .version_min = k->peer.version_min,
                .version_max = k->peer.version_max,
                .features = k->meta.features,
                .birth = k->meta.birth},
    };
    cluster_command_encode(out, &command);
}

/* The first command names the homes, before any partition has a leader. So the bootstrap is played
 * on a scratch state, to see which leaders it will plan. */
static void plan_homes(const struct cluster *c, struct node_keyspaces *k)
{
    BUFFER_AUTO struct buffer command = {0};
    struct cluster_state *draft = cluster_state_create();
    struct cluster_known self = self_known(c);
    struct cluster_result founded, ignored; /* a missing founder only makes the homes uneven */
    found_with(c, k, &command);
    cluster_state_apply(draft, buffer_slice(&command), &founded);
    for (unsigned i = 0; i < c->founders.count; i++) {
        uint64_t id = c->founders.list[i];
        const struct cluster_known *founder =
            id == c->options.self ? &self : cluster_known_node(c, id);
        if (founder == NULL)
            continue;
        buffer_clear(&command);
        add(founder, &command);
        cluster_state_apply(draft, buffer_slice(&command), &ignored);
    }
    if (founded.st == 0)
        cluster_homes_plan(draft, c->shard->node->shards, k->home);
    cluster_state_free(draft);
}

/* A single founder may have keys, and keeps its homes. Several founders are all empty. */
static bool found(const struct cluster *c, struct buffer *out)
{
    struct node_keyspaces k = c->shard->node->keyspaces;
    if (c->founders.count == 0)
        return false;
    if (c->founders.count > 1) {
        memset(k.home, SLOT_NO_HOME, sizeof(k.home));
        if (cluster_one_redis(c->options.features) && c->founding.mode != RING_QUORUM)
            plan_homes(c, &k);
    }
    found_with(c, &k, out);
    return true;
}

static bool update(const struct cluster_state *s, const struct cluster_known *k, struct buffer *out)
{
    const struct ring_member *m = ring_map_member(cluster_state_map(s), k->peer.node);
    const struct cluster_member *known = cluster_state_member(s, k->peer.node);
    if (strcmp(m->host, k->host) == 0 && m->client_port == k->meta.client_port &&
        m->peer_port == k->port && known->version_min == k->peer.version_min &&
        known->version_max == k->peer.version_max && known->features == k->meta.features &&
        known->birth == k->meta.birth)
        return false;
    struct cluster_command command = {
        .code = CLUSTER_UPDATE,
        .update = {.node = k->peer.node,
                   .host = slice_str(k->host),
                   .client_port = k->meta.client_port,
                   .peer_port = k->port,
                   .version_min = k->peer.version_min,
                   .version_max = k->peer.version_max,
                   .features = k->meta.features,
                   .birth = k->meta.birth},
    };
    cluster_command_encode(out, &command);
    return true;
}

static bool placed(const struct cluster_state *s)
{
    const struct ring_map *map = cluster_state_map(s);
    for (unsigned i = 0; i < ring_map_partitions(map); i++) {
        if (ring_map_row(map, 0, i)->owners.count == 0)
            return false;
    }
    return true;
}

/* Of one node: let in, or known anew. */
static bool member_news(struct cluster *c, const struct cluster_known *k, struct buffer *out)
{
    const struct cluster_state *s = cluster_newest(c);
    uint64_t epoch;
    if (!cluster_known_there(k) || k->meta.name[0] == 0 || k->meta.cluster != c->id ||
        k->port == 0 || refused_lately(c, k->peer.node) || cluster_seed_lost(s, k->peer.node))
        return false;
    /* The record of a member that is too old stays, as cluster_floor.c may have raised it. */
    if (cluster_state_member(s, k->peer.node) != NULL)
        return !cluster_peer_too_old(&k->peer) && update(s, k, out);
    bool founds = ring_set_has_node(cluster_state_voters(s, &epoch), k->peer.node);
    if (!founds && (!placed(s) || !cluster_return_admits(c)))
        return false;
    add(k, out);
    return true;
}

static uint64_t members_next(struct cluster *c, struct buffer *out)
{
    struct cluster_known self = self_known(c);
    if (member_news(c, &self, out))
        return c->options.self;
    for (unsigned i = 0; i < c->known_count; i++) {
        if (c->known[i].peer.node != c->options.self && member_news(c, &c->known[i], out))
            return c->known[i].peer.node;
    }
    return 0;
}

/* A member that nobody has heard of for long, if that is to be the end of it. Counted from when
 * this leader saw it dead; the state refuses what would lose a majority. */
static uint64_t dead_next(struct cluster *c, struct buffer *out)
{
    const struct cluster_state *s = cluster_newest(c);
    uint64_t after_us = 1000 * cluster_setting(s, CLUSTER_SETTING_AUTO_REMOVE_AFTER);
    uint64_t now_us = c->shard->now_us;
    for (unsigned i = 0; after_us > 0 && i < c->known_count; i++) {
        const struct cluster_known *k = &c->known[i];
        const struct ring_member *m = ring_map_member(cluster_state_map(s), k->peer.node);
        uint64_t since_us = k->dead_us > c->led_us ? k->dead_us : c->led_us;
        if (m == NULL || m->state == RING_REMOVING || k->dead_us == 0 ||
            now_us - since_us < after_us || refused_lately(c, k->peer.node) ||
            cluster_last_copy(c->shard->node, now_us, m->id) != 0)
            continue;
        struct cluster_command command = {
            .code = CLUSTER_MARK,
            .mark = {.node = m->id, .epoch = m->epoch, .state = RING_REMOVING}};
        cluster_command_encode(out, &command);
        return m->id;
    }
    return 0;
}

static bool forgets(struct slice command)
{
    struct cluster_command c;
    return cluster_command_decode(command, &c) == 0 && c.code == CLUSTER_FORGET;
}

/* Whether all voters answer, and no member is dead. */
static bool votes_may_move(const struct cluster *c, const struct group *g)
{
    if (c->shard->now_us < c->led_us + VOTER_HEARD_US) /* a new leader takes all for heard */
        return false;
    for (unsigned i = 0; i < c->known_count; i++)
        if (c->known[i].dead_us != 0 &&
            cluster_state_member(cluster_newest(c), c->known[i].peer.node) != NULL)
            return false;
    const struct raft_config *config = group_config(g);
    for (unsigned i = 0; i < config->count; i++)
        if (!answers(c, g, config->members[i].id))
            return false;
    return true;
}

static struct cluster_nodes dead_learners(const struct cluster *c, const struct group *g)
{
    struct cluster_nodes nodes = {0};
    uint64_t epoch;
    const struct ring_set *voters = cluster_state_voters(cluster_newest(c), &epoch);
    for (const struct ring_replica *r = voters->list; r < voters->list + voters->count; r++)
        if (ring_is_dead(cluster_look_dead(c->view), r->node) &&
            !raft_config_votes(group_config(g), r->id) && !answers(c, g, r->id))
            nodes.list[nodes.count++] = r->node;
    return nodes;
}

/* Changes when a plan has to be made again because members have died or returned. */
static uint64_t hash_dead(const struct cluster_state *s, const struct cluster_limits *limits)
{
    unsigned count;
    uint64_t hash = limits->dead_learners.count;
    const struct cluster_member *members = cluster_state_members(s, &count);
    for (unsigned i = 0; i < count; i++)
        if (ring_is_dead(ring_dead_targets(limits->dead), members[i].id))
            hash = hash_bytes(hash + ring_is_dead(limits->dead, members[i].id), &members[i].id,
                              sizeof(members[i].id));
    return hash;
}

static uint64_t keeper(void *ctx, unsigned place, const struct ring_set *to)
{
    struct cluster *c = ctx;
    struct recovery_note note = {.kind = RECOVERY_MOVE_WAITS, .partitions = 1, .first = place};
    if (cluster_state_id(c->shard->view->state) != c->id) /* the shard's view is a turn behind */
        return 0;
    note.node = cluster_heal_keeper(c->shard, place, to);
    if (note.node != 0) {
        recovery_list_add(&c->held, &note);
        cluster_heal_recheck(c->shard, place);
    }
    return note.node;
}

/* A new cluster gets this release's bit before anything is placed, if all founders know it. A
 * single founder may have data, so its directory decides. */
static bool founds_finished(const struct cluster *c, struct buffer *out)
{
    const struct cluster_state *s = cluster_newest(c);
    uint64_t epoch;
    const struct ring_set *founders = cluster_state_voters(s, &epoch);
    if (ring_map_row(cluster_state_map(s), 0, 0)->owners.count > 0 ||
        (cluster_state_features(s) & WIRE_BIT(WIRE_FEATURE_RELEASE)) ||
        (founders->count == 1 && !node_upgrade_finished(c->shard->node)))
        return false;
    for (unsigned i = 0; i < founders->count; i++) {
        const struct cluster_member *m = cluster_state_member(s, founders->list[i].node);
        if (m == NULL || !(m->features & WIRE_BIT(WIRE_FEATURE_RELEASE)))
            return false;
    }
    const struct cluster_command on = {.code = CLUSTER_FEATURE,
                                       .feature = {.feature = WIRE_FEATURE_RELEASE}};
    cluster_command_encode(out, &on);
    return true;
}

static void drive(struct cluster *c, struct group *g, bool voters_in_force)
{
    BUFFER_AUTO struct buffer command = {0};
    uint64_t node = 0;
    if (c->load_wanted || c->view->serial == 0 || c->state_news)
        return; /* not before the newest state is looked at */
    if (c->newest_epoch == 0) {
        if (found(c, &command))
            propose(c, g, buffer_slice(&command), 0);
        return;
    }
    const struct cluster_state *s = cluster_newest(c);
    unsigned members;
    cluster_state_members(s, &members);
    if (members == 0 && !cluster_has_floor(s))
        return; /* so that an older founder is refused */
    if (cluster_libraries_bring(c->shard->node, s, &command) || founds_finished(c, &command)) {
        propose(c, g, buffer_slice(&command), 0);
        return;
    }
    const struct cluster_limits limits = {
        .moves_per_node = (unsigned)cluster_setting(s, CLUSTER_SETTING_MOVES_PER_NODE),
        .moves = (unsigned)cluster_setting(s, CLUSTER_SETTING_MOVES),
        .keep_votes = !voters_in_force || !votes_may_move(c, g),
        .dead = cluster_look_dead(c->view),
        .dead_learners = dead_learners(c, g),
        .keeper = keeper,
        .ctx = c,
    };
    node = members_next(c, &command);
    if (node == 0)
        node = dead_next(c, &command);
    uint64_t dead = hash_dead(s, &limits);
    bool again = c->idle_epoch != c->newest_epoch || c->idle_dead != dead ||
                 (c->idle_kept_votes && !limits.keep_votes) ||
                 (c->held.count > 0 && c->shard->now_us >= c->planned_us + AGAIN_US);
    if (node == 0 && again && (cluster_has_floor(s) || placed(s))) {
        recovery_list_free(&c->held);
        c->planned_us = c->shard->now_us;
        c->idle_dead = dead;
        bool idle = !cluster_next_move(s, &limits, &command);
        c->idle_epoch = idle ? c->newest_epoch : 0;
        c->idle_kept_votes = idle && limits.keep_votes;
    }
    if (command.len > 0 && (voters_in_force || !forgets(buffer_slice(&command))))
        propose(c, g, buffer_slice(&command), node);
}

/* The log's replica here is the only one, or becomes it: of a member that had none the state is a
 * row written plainly. Its first command makes the state this cluster's. */
static void anew_turn(struct cluster *c)
{
    BUFFER_AUTO struct buffer bytes = {0};
    const struct cluster_options *o = &c->options;
    struct group *g = cluster_group(c);
    uint64_t replica = o->anew + c->group;
    if (o->anew == 0 || c->load_wanted || c->own_busy || c->shard->now_us < c->drive_us)
        return;
    const struct engine_partition *rows = engine_partition(c->shard->engine, (uint16_t)c->group);
    if (g == NULL && rows->flushed_index < rows->index) {
        /* A replay drops a plain row that a replica's record follows (node/node_replay.c). */
        shard_flush(c->shard);
        c->drive_us = c->shard->now_us + AGAIN_US / 10;
        return;
    }
    if (g == NULL) {
        struct raft_config config = {0};
        raft_config_set(&config, replica, o->self, RAFT_VOTER);
        groups_adopt(cluster_groups(c), c->group, replica,
                     &config); /* if not now, then next time */
        return;
    }
    struct cluster_command command = {.code = CLUSTER_ANEW,
                                      .anew = {.cluster = c->id,
                                               .node = o->anew_node,
                                               .self = o->self,
                                               .features = o->features,
                                               .birth = groups_birth(cluster_groups(c)),
                                               .replicas = o->anew}};
    cluster_command_encode(&bytes, &command);
    if (!group_leads(g))
        return;
    cluster_anew_tell_lacks(c);
    propose(c, g, buffer_slice(&bytes), 0);
}

/* Of the log; that of partitions is cluster_lead.c's. */
static void hand_on(struct cluster *c, struct group *g)
{
    uint64_t epoch;
    bool failed = node_disk_failed(c->shard->node);
    if ((!failed && !c->slow) || c->shard->now_us < c->hand_us)
        return;
    c->hand_us = c->shard->now_us + HAND_ON_US;
    const struct ring_set *voters = cluster_state_voters(cluster_newest(c), &epoch);
    if (failed)
        cluster_lead_away(c->shards[c->shard->id], g, voters, 0);
    else
        cluster_lead_yield(c->shards[c->shard->id], g, voters, 0);
}

void cluster_drive_turn(struct cluster *c)
{
    if (sm_state(&c->phase) != CLUSTER_MEMBER)
        return;
    if (cluster_former(c)) {
        anew_turn(c);
        return;
    }
    bool held = cluster_reseed_holds(c);
    if (!held)
        replica_turn(c);
    struct group *g = cluster_group(c);
    if (held || g == NULL || !group_leads(g) || c->view->gate == GROUPS_GATE_SHUT ||
        cluster_return_log_behind(c)) {
        c->led_us = 0;
        return;
    }
    if (c->led_us == 0)
        c->led_us = c->shard->now_us;
    hand_on(c, g);
    bool in_force = voters_turn(c, g);
    if (!c->own_busy && c->shard->now_us >= c->drive_us)
        drive(c, g, in_force);
}
