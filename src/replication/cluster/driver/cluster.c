#include "cluster/driver/cluster.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "cluster/driver/cluster_inner.h"
#include "cluster/state/cluster_private.h"
#include "cluster/state/cluster_setting.h"
#include "cluster/view/cluster_redis_mode.h"
#include "node/timing.h"

#define SEEK_MAX 16 /* addresses of members to look for at a start */
#define VERSION_TOLD_US \
    UINT64_C(30000000) /* a link that was refused for its version counts so long */

static void inbox_arrived(struct cluster *c, struct cluster_inbox *in);

/* --- life --- */

static char *text_copy(const char *text)
{
    size_t len = text != NULL ? strlen(text) : 0;
    char *copy = mem_zalloc(len + 1);
    if (len > 0)
        memcpy(copy, text, len);
    return copy;
}

/* It only has a turn run. */
static void on_timer(struct env_timer *timer)
{
}

static void free_half(struct cluster *c)
{
    free((char *)c->options.name);
    free((char *)c->options.host);
    free((char *)c->options.zone);
    free((char *)c->options.join_at);
    cluster_hostnames_free(&c->hostnames);
    cluster_told_free(c);
    cluster_view_unref(c->view);
    cluster_machine_free(c);
    buffer_free(&c->meta);
    recovery_list_free(&c->held);
    free(c->known);
    free(c);
}

int cluster_create(const struct cluster_options *options, struct cluster **ret_cluster)
{
    struct shard *s = options->shard;
    struct node *node = s->node;
    if (options->self == 0 || options->expect > CLUSTER_VOTERS_MAX || !node->durable ||
        node_shard_index(node, (uint16_t)node->partitions) != s->id ||
        strlen(options->name) > CLUSTER_NAME_BYTES_MAX ||
        strlen(options->host) > RING_HOST_BYTES_MAX || strlen(options->zone) > RING_ZONE_BYTES_MAX)
        return ST_INVALID;
    struct cluster *c = mem_zalloc(sizeof(*c));
    c->options = *options;
    c->options.name = text_copy(options->name);
    c->options.host = text_copy(options->host);
    c->options.zone = text_copy(options->zone);
    c->options.join_at = text_copy(options->join_at != NULL ? options->join_at : "");
    c->options.hostname = NULL; /* it is among those of all nodes */
    if (options->hostname != NULL)
        cluster_hostname_set(&c->hostnames, options->self, slice_str(options->hostname));
    c->options.promise = slice_make(NULL, 0);
    c->shard = s;
    c->group = node->partitions;
    c->id = options->cluster;
    c->trust = c->id != 0 ? CLUSTER_STARTING : CLUSTER_CONFIRMED;
    c->origin = c->id != 0 ? CLUSTER_RESTARTED : CLUSTER_JOINED;
    c->unverified = c->id != 0 && !PLANTED(started_counts_at_once);
    c->returned.listens =
        options->may_be_copy && options->anew == 0 && (c->id != 0 || options->expect == 1);
    c->joins = options->join;
    c->founding = options->founding;
    c->clock_ok = true;
    c->timer.fire = on_timer;
    c->inbox_arrived = inbox_arrived;
    c->proposal_arrived = cluster_proposal_arrived;
    c->spread_arrived = cluster_spread_arrived;
    c->rebuild_arrived = cluster_rebuild_log_arrived;
    c->told = map64_create(node->hash_seed);
    c->phase = sm_make("cluster", CLUSTER_PHASES, CLUSTER_MEMBER + 1, CLUSTER_ALONE);
    list_init(&c->inbox);
    list_init(&c->waiting);
    list_init(&c->inbound);
    list_init(&c->spreads);
    list_init(&c->rebuild.requests);
    list_node_init(&c->repair.link);
    cluster_machine_init(c);
    c->view = mem_zalloc(sizeof(*c->view));
    c->view->refs = 1;
    c->view->self = options->self;
    c->view->state = cluster_state_create();
    int st = cluster_promise_read(c, options->promise);
    if (st != 0) {
        free_half(c);
        return st;
    }
    node->cluster = c;
    *ret_cluster = c;
    return 0;
}

void cluster_free(struct cluster *c)
{
    if (c == NULL)
        return;
    if (c->timer.armed)
        c->shard->env->ops->timer_cancel(c->shard->env, &c->timer);
    cluster_asks_free(c);
    cluster_rebuild_log_free(c);
    c->shard->node->cluster = NULL;
    free_half(c);
}

struct group_machine *cluster_machine(struct cluster *c)
{
    return &c->machine;
}

void cluster_set_host(struct cluster *c, const char *host)
{
    CHECK(strlen(host) <= RING_HOST_BYTES_MAX);
    free((char *)c->options.host);
    c->options.host = text_copy(host);
}

void cluster_set_silent(struct cluster *c, const char *address)
{
    snprintf(c->silent, sizeof(c->silent), "%s", address);
}

/* --- small things --- */

void cluster_wake(struct cluster *c)
{
    struct env *env = c->shard->env;
    c->awake = true;
    if (!c->timer.armed || c->timer.due_us > c->shard->now_us)
        env->ops->timer(env, &c->timer, c->shard->now_us);
}

void cluster_say(struct cluster *c, const char *name, const char *text)
{
    c->options.hooks.event(c->options.hooks.ctx, name, text);
}

uint64_t cluster_log_leader(const struct cluster *c)
{
    const struct group *g = cluster_group(c);
    uint64_t leader = 0;
    if (g != NULL)
        leader = group_leads(g) ? c->options.self : group_leader_node(g);
    if (leader == 0 && c->leader_hint != c->options.self)
        leader = c->leader_hint;
    return leader;
}

/* --- pictures --- */

static bool is_member_name(const struct cluster_state *state, const char *name)
{
    unsigned count;
    const struct cluster_member *members = cluster_state_members(state, &count);
    for (unsigned i = 0; i < count; i++)
        if (strcmp(members[i].name, name) == 0)
            return true;
    return false;
}

static enum cluster_bar bar_of(const struct cluster *c, const struct cluster_state *state,
                               const struct cluster_known *k)
{
    const struct ring_map *map = cluster_state_map(state);
    const struct cluster_meta *m = &k->meta;
    if (map == NULL || cluster_state_member(state, k->peer.node) != NULL || m->name[0] == 0)
        return CLUSTER_BAR_NONE;
    if (ring_map_removed(map, k->peer.node))
        return CLUSTER_BAR_REMOVED;
    bool data = m->cluster == 0 && m->has_data; /* the next two bars ask for an empty directory */
    if (is_member_name(state, m->name))
        return data ? CLUSTER_BAR_DATA : CLUSTER_BAR_NAME;
    if (m->cluster == 0 && m->partitions != c->shard->node->partitions)
        return data ? CLUSTER_BAR_DATA : CLUSTER_BAR_PARTITIONS;
    if (m->cluster == 0 && cluster_redis_mode_member(state, cluster_one_redis(m->features)) == NULL)
        return CLUSTER_BAR_REDIS_MODE;
    return data && m->looked ? CLUSTER_BAR_DATA : CLUSTER_BAR_NONE;
}

static void view_peers(const struct cluster *c, struct cluster_view *v)
{
    uint64_t epoch;
    const struct ring_set *voters = cluster_state_voters(v->state, &epoch);
    v->peer_count = c->known_count;
    v->peers = mem_alloc((c->known_count + 1) * sizeof(*v->peers));
    for (unsigned i = 0; i < c->known_count; i++) {
        v->peers[i] = c->known[i].peer;
        if (cluster_seed_lost(v->state, v->peers[i].node))
            v->peers[i].reach = CLUSTER_DEAD; /* even if it has returned */
        v->peers[i].bar = (uint8_t)bar_of(c, v->state, &c->known[i]);
        v->peers[i].unlinked = c->known[i].cut_us != 0;
        v->peers[i].slow = v->peers[i].node == v->self
                               ? c->slow
                               : c->known[i].meta.slow && cluster_known_there(&c->known[i]);
        v->peers[i].unverified =
            v->peers[i].node == v->self ? c->unverified : c->known[i].meta.unverified;
        const struct cluster_idle_vote *vote =
            cluster_votes_idle(c, ring_set_replica(voters, v->peers[i].node));
        v->peers[i].vote_idle = vote != NULL;
        v->peers[i].vote_stuck = vote != NULL && vote->lasts;
        v->disk_short |= v->peers[i].disk_short && v->peers[i].node != v->self;
    }
}

static bool hears_nobody(const struct cluster *c)
{
    for (unsigned i = 0; i < c->known_count; i++)
        if (c->known[i].peer.node != c->options.self && c->known[i].peer.reach == CLUSTER_ALIVE)
            return false;
    return true;
}

/* Whether what the cluster speaks is what this build speaks: a member may have been started with
 * an older one, or one that is too new. */
static const char *look_fit(struct cluster *c, const struct cluster_state *state)
{
    const struct cluster_options *o = &c->options;
    struct cluster_result result = {0};
    uint64_t unknown = cluster_state_features(state) & ~o->features;
    bool refused = c->version_refused_us != 0 && hears_nobody(c) &&
                   c->shard->now_us < c->version_refused_us + VERSION_TOLD_US;
    if (unknown != 0 && !c->unfit && o->hooks.unfit != NULL) {
        char text[160];
        c->unfit = true;
        snprintf(text, sizeof(text),
                 "the cluster uses feature %u, which this build does not know: start the newer one",
                 (unsigned)__builtin_ctzll(unknown));
        o->hooks.unfit(o->hooks.ctx, text);
    }
    if (refused)
        return "the protocol versions of the other nodes are too far from this node's: upgrade one "
               "version at a time";
    if (cluster_state_member(state, o->self) != NULL &&
        cluster_check_version(state, o->self, o->version_min, o->version_max, o->features,
                              &result) != 0)
        return "the other members speak other versions of the protocol, or use what this build "
               "does not know: upgrade one version at a time, and downgrade only before CLUSTER "
               "FINISH-UPGRADE was run";
    return NULL;
}

static const char name_taken[] =
    "another member has this node's name: if it was this node before its disk was lost, CLUSTER "
    "REMOVE it; otherwise use an empty directory and another node-id";

/* The log refuses to take it in, again and again, and can't tell it. */
static void look_name(struct cluster *c, const struct cluster_state *state)
{
    bool taken = cluster_state_id(state) == c->id &&
                 cluster_state_member(state, c->options.self) == NULL &&
                 is_member_name(state, c->options.name);
    if (taken && c->said == NULL) {
        c->said = name_taken;
        cluster_say(c, "cluster_waits", name_taken);
    } else if (!taken && c->said == name_taken) {
        c->said = NULL;
    }
}

/* Logs the trouble when it begins. */
static const char *look_address(struct cluster *c)
{
    static const char text[] =
        "no other node has a link to this one, which advertises an address that it does not listen "
        "on: if its address has changed, correct advertise-host and restart it";
    bool before = c->misadvertised;
    c->misadvertised = cluster_misadvertised(c);
    if (c->misadvertised && !before)
        cluster_say(c, "advertise_host_unreached", text);
    return c->misadvertised ? text : NULL;
}

static void view_make(struct cluster *c)
{
    struct cluster_view *v = mem_zalloc(sizeof(*v));
    struct cluster_state *state = NULL;
    v->refs = 1;
    v->self = c->options.self;
    v->serial = ++c->serial;
    v->cluster = c->id;
    v->origin = (uint8_t)c->origin;
    v->grouped = c->grouped;
    v->clock_ok = c->clock_ok;
    /* A standalone node that becomes a member has served by its own users and keyspaces. */
    bool awaits_first = c->newest_epoch == 0 && c->began_grouped && c->trust == CLUSTER_CONFIRMED;
    v->trust = (uint8_t)(awaits_first ? CLUSTER_UNCONFIRMED : c->trust);
    if (c->newest_epoch > 0)
        CHECK(cluster_state_decode(buffer_slice(&c->newest), &state) == 0); /* once before */
    else
        state = cluster_state_create();
    cluster_mark_directory(c, state); /* it may come from a peer or a snapshot, not an entry */
    v->state = state;
    v->election_ms = (uint32_t)cluster_setting(state, CLUSTER_SETTING_ELECTION_TIMEOUT);
    if (cluster_state_id(state) == 0 && cluster_founding_timed(c->founding))
        v->election_ms = c->founding.election_ms;
    timing_set(c->shard->node, v->election_ms);
    v->quorum_first = cluster_state_is_quorum(state, 0);
    const struct ring_map *map = cluster_state_map(state);
    v->removed = c->refused_by_many || (map != NULL && ring_map_removed(map, c->options.self));
    v->said_removed = c->removed_by != 0 && !PLANTED(removed_node_goes_on);
    v->unverified = c->unverified;
    v->keeps_replicas = c->returned.keeps = cluster_return_keeps(c, state);
    v->gate = (uint8_t)cluster_return_gate(c, v);
    v->trouble = v->removed ? NULL : look_fit(c, state);
    if (!v->removed)
        look_name(c, state);
    if (v->trouble == NULL && !v->removed)
        v->trouble = c->said;
    if (v->trouble == NULL && !v->removed && c->removed_by != 0)
        v->trouble = "a member says that this node was removed from the cluster: if so, empty its "
                     "data directory to join again";
    if ((v->trouble == NULL || v->trouble == cluster_awaited) && !v->removed && c->apart != NULL &&
        c->shard->now_us - c->apart_us < CLUSTER_APART_US) {
        v->trouble = c->apart;
        v->trouble_at = c->apart_at;
    }
    if (v->trouble == NULL && !v->removed)
        v->trouble = look_address(c);
    if (cluster_state_member(state, c->options.self) == NULL && !v->removed &&
        (v->trouble == NULL || v->trouble == cluster_awaited))
        cluster_waits(c, v->waits);
    v->met = c->met;
    for (unsigned i = 0; i < CLUSTER_SOUGHT_MAX; i++)
        v->refused[i] = (struct cluster_refusal){c->sought[i].id, c->sought[i].why};
    v->log_leader = cluster_log_leader(c);
    cluster_loads_limit(c, state);
    view_peers(c, v);
    v->hostnames = cluster_hostnames_copy(&c->hostnames);
    cluster_view_unref(c->view);
    c->view = v;
    c->state_news = c->peer_news = false;
    c->publish_us = c->shard->now_us + CLUSTER_PUBLISH_US;
    if (v->removed && c->said == NULL) {
        c->said = "removed";
        cluster_say(c, "cluster_removed", "this node was removed from its cluster");
    }
}

void cluster_publish_held(struct cluster *c)
{
    view_make(c);
    for (unsigned i = 0; i < c->shard->node->shards; i++)
        cluster_shard_view(c->shards[i], cluster_view_ref(c->view));
}

/* A state at once, what gossip says now and then. */
static void publish_turn(struct cluster *c)
{
    if (c->view->log_leader != cluster_log_leader(c))
        c->peer_news = true;
    if (!c->state_news && (!c->peer_news || c->shard->now_us < c->publish_us))
        return;
    view_make(c);
    cluster_peers_tell(c);
    cluster_meta_tell(c);
    c->options.hooks.publish(c->options.hooks.ctx, cluster_view_ref(c->view));
}

/* --- events --- */

static void seek_members(struct cluster *c)
{
    unsigned count = 0, used = 0;
    const struct ring_map *map = cluster_state_map(cluster_newest(c));
    const struct ring_member *members =
        map != NULL && !cluster_former(c) ? ring_map_members(map, &count) : NULL;
    struct buffer texts[SEEK_MAX] = {{0}};
    struct slice addresses[SEEK_MAX];
    for (unsigned i = 0; i < count && used < SEEK_MAX; i++) {
        if (members[i].id == c->options.self || members[i].peer_port == 0)
            continue;
        buffer_printf(&texts[used], strchr(members[i].host, ':') != NULL ? "[%s]:%u" : "%s:%u",
                      members[i].host, members[i].peer_port);
        addresses[used] = buffer_slice(&texts[used]);
        used++;
    }
    if (used > 0)
        c->options.hooks.seek(c->options.hooks.ctx, addresses, used, false);
    for (unsigned i = 0; i < used; i++)
        buffer_free(&texts[i]);
}

void cluster_hostname_known(struct cluster *c, uint64_t node, struct slice name)
{
    if (node != c->options.self)
        cluster_hostname_set(&c->hostnames, node, name);
}

bool cluster_has_data(const struct cluster *c)
{
    return c->id == 0 && c->has_data;
}

int cluster_recovered(struct cluster *c)
{
    cluster_machine_load(c); /* the state, if its row is in memory */
    cluster_birth_recovered(c);
    c->began_grouped = c->grouped;
    cluster_publish_held(c); /* the threads do not run yet */
    cluster_meta_tell(c);
    cluster_peers_tell(c);
    seek_members(c);
    if (c->grouped || c->id != 0 || c->founders.count > 0 || c->found_wanted || c->joins)
        cluster_wake(c);
    return 0;
}

static void inbox_take(struct cluster *c);

void cluster_turn(struct cluster *c)
{
    if (likely(!c->awake))
        return;
    inbox_take(c);
    cluster_machine_turn(c);
    cluster_return_turn(c);
    publish_turn(c); /* before it is acted upon */
    cluster_lead_back_off(c);
    cluster_birth_turn(c);
    cluster_rebuild_log_turn(c);
    cluster_drive_turn(c);
    cluster_votes_turn(c);
    cluster_trust_turn(c);
    cluster_floor_turn(c);
    cluster_verify_turn(c);
    cluster_asks_turn(c);
    cluster_pull_turn(c);
    cluster_spread_turn(c);
    cluster_sizes_turn(c);
    uint64_t probe_us = cluster_slow_turn(c);
    publish_turn(c);
    struct env *env = c->shard->env;
    const struct cluster_shard *cs = c->shards[c->shard->id];
    uint64_t every_us = cs != NULL && cs->calm ? 2 * CLUSTER_TURN_US : CLUSTER_TURN_US;
    uint64_t due_us = timing_next_us(c->shard->now_us, every_us);
    due_us = probe_us < due_us ? probe_us : due_us;
    if (!c->timer.armed || c->timer.due_us > due_us)
        env->ops->timer(env, &c->timer, due_us);
}

void cluster_removed_for_good(struct cluster *c)
{
    c->refused_by_many = true;
    c->heard_epoch = 0; /* what it may not take it does not hurry to ask for */
    c->state_news |= !c->view->removed;
    cluster_wake(c);
}

void cluster_removed_by(struct cluster *c, uint64_t node)
{
    unsigned members = 0;
    cluster_state_members(cluster_newest(c), &members);
    if (c->removed_by == 0) {
        c->removed_by = node;
        c->peer_news = true;
        cluster_wake(c);
    }
    /* One may err, or be of a cluster restored from long ago. */
    if (c->removed_by == node && members > 2)
        return;
    cluster_removed_for_good(c);
}

void cluster_version_refused(struct cluster *c)
{
    c->version_refused_us = c->shard->now_us;
    c->peer_news = true;
    cluster_wake(c);
}

void cluster_kept_apart(struct cluster *c, const char *text, struct slice address)
{
    cluster_sought_refused(c, address, text);
    c->apart = text;
    c->apart_at = cluster_sought_at(c, address);
    c->apart_us = c->shard->now_us;
    c->peer_news = true;
    cluster_wake(c);
}

static const char removed_there[] =
    "the node there was removed from this cluster: stop it, start it with an empty data directory, "
    "and JOIN again";

void cluster_met_removed(struct cluster *c, struct slice address)
{
    if (c->seeks == 0)
        return;
    if (!cluster_sought_refused(c, address, removed_there))
        c->met = removed_there;
    c->peer_news = true;
    cluster_wake(c);
}

/* --- from other shards --- */

static void inbox_run(struct cluster *c, struct cluster_inbox *in)
{
    struct slice address = buffer_slice(&in->address);
    const struct cluster_hooks *hooks = &c->options.hooks;
    if (in->kind == CLUSTER_INBOX_SEEK) {
        c->apart = c->met = NULL; /* that was about another */
        hooks->seek(hooks->ctx, &address, 1, true);
    }
    if (in->kind == CLUSTER_INBOX_SEEK_END && hooks->give_up != NULL)
        hooks->give_up(hooks->ctx, address);
    cluster_birth_asked(c, in->kind);
    if (in->kind == CLUSTER_INBOX_SEEK_END && c->seeks == 0)
        c->apart = c->met = NULL;
    cluster_sought_end(c);
    c->peer_news = true;
    buffer_free(&in->address);
    free(in);
}

static void inbox_take(struct cluster *c)
{
    for (struct list_node *node; (node = list_pop_front(&c->inbox)) != NULL;)
        inbox_run(c, list_entry(node, struct cluster_inbox, link));
}

static void inbox_arrived(struct cluster *c, struct cluster_inbox *in)
{
    list_push_back(&c->inbox, &in->link);
    cluster_wake(c);
}
