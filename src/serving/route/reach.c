#include "route/reach.h"
#include "route/route_shown.h"

#include <stdlib.h>
#include <string.h>

#include "base/logger.h"
#include "base/mem.h"
#include "cluster/driver/cluster.h"
#include "cluster/state/cluster_command.h"
#include "cluster/state/cluster_setting.h"
#include "cluster/view/cluster_gate.h"
#include "cluster/view/cluster_look.h"
#include "command/access/permit.h"
#include "command/atomic/eval.h"
#include "command/atomic/functions.h"
#include "command/client_id.h"
#include "command/front_state.h"
#include "command/unconfirmed.h"
#include "group/groups.h"
#include "node/shares.h"
#include "node/timing.h"
#include "route/backup/backup_images.h"
#include "route/backup/serve_backup.h"
#include "route/lane/lane.h"
#include "route/lane/lane_txn.h"
#include "route/nodes/pubsub_backlog.h"
#include "route/nodes/pubsub_idle.h"
#include "route/nodes/pubsub_nodes.h"
#include "route/nodes/script_nodes.h"
#include "route/nodes/tracking_nodes.h"
#include "route/recent.h"
#include "route/reshard/reshard.h"
#include "route/retire.h"
#include "route/route.h"
#include "route/rpc.h"
#include "route/rpc_deadline.h"
#include "route/rpc_serve.h"
#include "route/serve/long_replies.h"
#include "route/serve/serve.h"
#include "route/serve/serve_wait.h"
#include "route/txn/txn.h"
#include "route/txn/txn_hints.h"
#include "store/engine_keyspaces.h"

/* Who answers pings is there: what it owes was lost, or takes long. Whether any is to be pinged on.
 */
static bool ping_silent(struct reach *r, uint64_t now_us)
{
    bool any = false;
    size_t at = 0;
    uint64_t node;
    void *value;
    while (map64_next(r->peers, &at, &node, &value)) {
        struct reach_peer *p = value;
        p->mute = p->mute && reach_link(r, node) != 0;
        any |= p->mute;
        if ((p->owed == 0 && !p->mute) || now_us - p->silent_since_us < REACH_SILENT_US / 2 ||
            now_us - p->pinged_us < REACH_PING_US)
            continue;
        p->pinged_us = now_us;
        rpc_ping(r->front, node);
    }
    return any;
}

/* Pings and answers queue behind long frames, so a node is not silent while those move. */
static void follow_backlogs(struct reach *r)
{
    uint64_t node;
    void *value;
    for (size_t at = 0; map64_next(r->peers, &at, &node, &value);) {
        struct reach_peer *p = value;
        uint64_t moved_us = env_backlog(r->front->shard->env, node).moved_us;
        if (moved_us > p->silent_since_us)
            p->silent_since_us = moved_us;
    }
}

static void on_timer(struct env_timer *timer)
{
    struct reach *r = container_of(timer, struct reach, timer);
    struct front *f = r->front;
    uint64_t now_us = front_now_us(f);
    reach_look(f);
    serve_due(f, now_us);
    serve_tick(f, now_us);
    lane_tick(r);
    if (now_us >= r->slow_tick_us) {
        r->slow_tick_us = now_us + REACH_SLOW_TICK_US;
        serve_wait_tick(r, now_us);
        list_splice_back(&r->routes, &r->sleeping_routes);
    }
    follow_backlogs(r);
    route_tick(r, now_us);
    bool pings = ping_silent(r, now_us);
    rpc_serve_tick(r);
    txn_push_tick(r, now_us);
    if (pings || r->unsent > 0 || r->push_asks > 0 || !list_empty(&r->batches) ||
        !list_empty(&r->routes) || r->sleepers > 0 || !list_empty(&r->sleeping_routes))
        reach_busy(r);
}

static void on_sweep(struct env_timer *timer)
{
    struct reach *r = container_of(timer, struct reach, sweep_timer);
    struct front *f = r->front;
    struct env *env = f->shard->env;
    uint64_t now_us = front_now_us(f);
    if (reach_look(f)) {
        reach_confirm_tick(r, now_us);
        txn_sweep(f, now_us);
        retire_tick(f);
        logins_store(r);
        reshard_tick(r);
        rpc_deadline_refresh(r);
        if (f->shard->id == 0)
            sentinel_announce(f, &r->sentinel);
    }
    stranded_look(f);
    txn_hints_trim(r->hints, shares_limit(f->node, SHARE_TXN_HINTS), now_us);
    long_replies_trim(r->long_replies, now_us);
    env->ops->timer(env, &r->sweep_timer, timing_next_us(now_us, REACH_TXN_SWEEP_US));
}

void reach_busy(struct reach *r)
{
    struct env *env = r->front->shard->env;
    if (!r->timer.armed)
        env->ops->timer(env, &r->timer, front_now_us(r->front) + REACH_TICK_US);
}

uint64_t reach_due_us(struct front *f)
{
    return front_now_us(f) + timing_command_us(f->node);
}

/* A stamp is above all ids of earlier runs, since fewer rpcs than stamps are made in a millisecond.
 * An older copy lacks their reservations, though. So ids start just below this run's reservation,
 * which follows the wall clock. The stamp's low bits are random. */
static uint64_t first_rpc_id(struct shard *s)
{
    uint64_t stamp = hlc_now(&s->hlc, s->now_ms), room = hlc_stamp(1000, 0);
    if (s->hlc.reserved == UINT64_MAX || s->hlc.reserved - stamp < room)
        return stamp;
    return s->hlc.reserved - room + stamp % (room / 4);
}

static struct reach *reach_create(struct front *f)
{
    struct reach *r = mem_zalloc(sizeof(*r));
    r->front = f;
    r->timer.fire = on_timer;
    list_init(&r->routes);
    list_init(&r->spare_routes);
    list_init(&r->spare_relays);
    list_init(&r->batches);
    list_init(&r->sleeping_routes);
    list_init(&r->sleeping_batches);
    r->waits_by_client = map64_create(f->node->hash_seed);
    list_init(&r->incoming);
    list_init(&r->txns);
    list_init(&r->tails);
    list_init(&r->pushes);
    list_init(&r->blocked);
    list_init(&r->stills);
    r->surveys = map64_create(f->node->hash_seed);
    list_init(&r->scripts_sought);
    r->recent = mem_zalloc(RECENT_KINDS * sizeof(*r->recent));
    r->parts = mem_zalloc(f->node->places * sizeof(*r->parts));
    r->sweep_timer.fire = on_sweep;
    f->shard->env->ops->timer(f->shard->env, &r->sweep_timer, front_now_us(f) + REACH_TXN_SWEEP_US);
    r->rpcs = map64_create(f->node->hash_seed);
    r->peers = map64_create(f->node->hash_seed);
    r->lanes = map64_create(f->node->hash_seed);
    r->lane_txns = map64_create(f->node->hash_seed);
    r->hints = txn_hints_create();
    r->long_replies = long_replies_create(f->node->hash_seed);
    CHECK(machine_create(f->shard, &r->machine) == 0);
    r->rpc_last = first_rpc_id(f->shard);
    r->survey_last = r->rpc_last;
    rpc_deadline_init(r);
    f->trust = f->group->begins_clustered ? CLUSTER_UNCONFIRMED : CLUSTER_CONFIRMED;
    client_id_skip_to(&f->group->next_client_id, f->group->member_client_id);
    f->reach = r;
    return r;
}

void reach_free(struct front *f)
{
    struct reach *r = f->reach;
    backup_front_free(f);
    if (r == NULL)
        return;
    serve_backup_free(r);
    list_splice_back(&r->batches, &r->sleeping_batches);
    list_splice_back(&r->routes, &r->sleeping_routes);
    for (struct list_node *node; (node = list_first(&r->batches)) != NULL;)
        serve_cancel(list_entry(node, struct serve_batch, link)); /* who sent it frees it */
    lane_free_all(r);
    lane_txn_free_all(r);
    txn_free_all(r);
    txn_hints_free(r->hints);
    script_nodes_free(r);
    retire_free(r);
    reshard_free(r);
    rpc_serve_stop(r);
    route_free_all(r);
    buffer_free(&r->body);
    pubsub_nodes_free(r);
    pubsub_idle_free(r);
    pubsub_backlog_free(r);
    tracking_nodes_free(r);
    rpc_free_all(r);
    if (r->timer.armed)
        f->shard->env->ops->timer_cancel(f->shard->env, &r->timer);
    if (r->sweep_timer.armed)
        f->shard->env->ops->timer_cancel(f->shard->env, &r->sweep_timer);
    route_shown_free(r);
    free(r->parts);
    size_t at = 0;
    uint64_t id;
    void *value;
    while (map64_next(r->peers, &at, &id, &value)) {
        struct reach_peer *p = value;
        for (unsigned i = 0; i < NODE_SHARDS_MAX; i++)
            free(p->windows[i]);
        free(p);
    }
    map64_free(r->peers);
    map64_free(r->rpcs);
    map64_free(r->surveys);
    map64_free(r->waits_by_client);
    long_replies_free(r->long_replies);
    machine_free(r->machine);
    cluster_view_unref(r->view);
    free(r->recent);
    free(r);
    f->reach = NULL;
    f->homes = f->node->keyspaces.home;
    f->layers = NULL;
}

/* What a db means is the cluster's to say: on every shard, each from its own view. */
static void spaces_follow(struct front *f, const struct cluster_view *view)
{
    struct machine_spaces *spaces = &f->reach->spaces;
    f->layers = NULL;
    f->homes = spaces->home;
    f->keys_of = NULL; /* they may be elsewhere now */
    f->reach->quorum = 0;
    f->reach->had_homes = false;
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        const struct cluster_keyspace *k = cluster_view_db(view, db);
        uint32_t before = spaces->incarnation[db];
        if (spaces->keyspace[db] != 0 && (k == NULL || k->incarnation != before))
            retire_incarnation(f->reach, before);
        spaces->keyspace[db] = k != NULL ? k->id : 0;
        spaces->incarnation[db] = k != NULL ? k->incarnation : 0;
        spaces->ttl_ms[db] = k != NULL ? k->ttl_ms : 0;
        spaces->home[db] = k != NULL ? k->home : SLOT_NO_HOME;
        spaces->layer[db] = k != NULL ? k->layer : 0;
        f->reach->had_homes |=
            k != NULL && (k->home != SLOT_NO_HOME || k->former_home != SLOT_NO_HOME);
        if (spaces->layer[db] != 0)
            f->layers = spaces->layer;
        f->reach->numbers[db] =
            k != NULL ? cluster_numbers(view->state, k) : (struct cluster_numbers){0};
        if (f->reach->numbers[db].replicas != 0)
            f->reach->quorum |= UINT64_C(1) << db;
    }
}

/* What was flushed or dropped before this node stopped may have come back with its log. */
static void retire_replayed(struct front *f, const struct cluster_view *view)
{
    const struct engine *e = f->shard->engine;
    for (uint32_t id = 0; (id = engine_keyspace_next(e, id)) != 0 && id < ROW_KEYSPACE_OWN_FIRST;)
        if (cluster_state_dropped(view->state, id))
            retire_incarnation(f->reach, id);
}

static void events_follow(struct front *f, const struct cluster_state *s)
{
    enum cluster_setting_id id = CLUSTER_SETTING_NOTIFY_KEYSPACE_EVENTS;
    f->cluster_events =
        s != NULL && cluster_setting_given(s, id) ? (int64_t)cluster_setting(s, id) : -1;
    notices_follow(f);
}

/* Once the cluster log has users they are those of all nodes; until then each goes on with its own.
 */
static void users_follow(struct front *f, const struct cluster_view *view)
{
    struct slice bytes;
    struct users *users;
    uint64_t epoch = cluster_state_users(view->state, &bytes);
    if (likely(epoch == f->users_epoch) || epoch == 0)
        return;
    if (f->users_epoch == 0 && epoch < f->group->users_start_epoch &&
        view->trust != CLUSTER_CONFIRMED)
        return; /* the stored users are newer than the state that the log has replayed so far */
    CHECK(users_decode(bytes, &users) == 0); /* the state was looked at */
    users->shared = f->users->shared != NULL ? user_ref(f->users->shared) : NULL;
    unconfirmed_follow_users(f, users);
    permit_follow(f, users, NULL);
    __atomic_store_n(&f->users_epoch, epoch, __ATOMIC_RELEASE); /* ACL SETUSER waits for it */
    users_unref(users);
}

static void rights_follow(struct front *f, const struct cluster_view *view)
{
    if (likely(cluster_look_told(view)))
        f->rights_since_us = 0;
    else if (f->rights_since_us == 0)
        f->rights_since_us = front_now_us(f);
}

struct users_brought {
    struct cluster_proposal proposal;
    struct front *front;
};

static void users_done(struct cluster_proposal *p, int st, const struct cluster_result *result)
{
    struct users_brought *b = container_of(p, struct users_brought, proposal);
    if ((st != 0 || result->st != 0) && b->front->reach != NULL)
        b->front->reach->users_asked = false; /* tried again with the next view */
    free(b);
}

/* The node that stood alone brings its users into the cluster that it has become. So does a node
 * whose settings name users, while the cluster has none. */
static void users_bring(struct front *f)
{
    struct reach *r = f->reach;
    const struct cluster_state *s = r->view->state;
    unsigned members;
    if (likely(!__atomic_load_n(&f->node->users_told, __ATOMIC_RELAXED)) || f->users_epoch != 0 ||
        f->shard->id != 0 || r->users_asked || r->view->removed || cluster_state_map(s) == NULL)
        return;
    cluster_state_members(s, &members);
    r->users_first |= members == 1 && cluster_state_member(s, r->view->self) != NULL;
    if ((!r->users_first && f->node->hooks.users_read == NULL) ||
        r->view->trust != CLUSTER_CONFIRMED || !cluster_has_floor(s))
        return;
    BUFFER_AUTO struct buffer users = {0}, bytes = {0};
    users_encode(f->users, &users);
    const struct cluster_command command = {.code = CLUSTER_USERS_BEGIN,
                                            .users_begin = {.users = buffer_slice(&users)}};
    if (users.len > UINT16_MAX) {
        log_event(LOG_ERROR, "users_not_brought",
                  "text=the rules of all users are longer than 64 KiB: run ACL SETUSER on this "
                  "node for each of them");
        r->users_asked = true;
        return;
    }
    struct users_brought *b = mem_zalloc(sizeof(*b));
    b->proposal.done = users_done;
    b->proposal.orphan = b;
    b->front = f;
    r->users_asked = true;
    cluster_command_encode(&bytes, &command);
    cluster_propose(f->shard, &b->proposal, buffer_slice(&bytes));
}

struct events_brought {
    struct cluster_proposal proposal;
    struct front *front;
};

static void events_done(struct cluster_proposal *p, int st, const struct cluster_result *result)
{
    struct events_brought *b = container_of(p, struct events_brought, proposal);
    if (st < 0 && b->front->reach != NULL)
        b->front->reach->events_brought = false; /* tried again with the next view */
    free(b);
}

/* Events are wanted of all nodes or of none: what this node's own settings say becomes the
 * cluster's, as long as its log says nothing. */
static void events_bring(struct front *f)
{
    struct reach *r = f->reach;
    const struct settings *own = __atomic_load_n(&f->node->settings, __ATOMIC_ACQUIRE);
    if (likely(own->notify_keyspace_events == 0) || f->cluster_events >= 0 || r->events_brought ||
        f->shard->id != 0 || r->view->removed || cluster_state_map(r->view->state) == NULL ||
        !cluster_has_floor(r->view->state) || r->view->trust != CLUSTER_CONFIRMED)
        return;
    char letters[EVENT_CLASSES_TEXT_BYTES];
    BUFFER_AUTO struct buffer bytes = {0};
    event_classes_format(own->notify_keyspace_events, letters);
    if ((own->notify_keyspace_events & EVENTS_NEW) != 0 && strchr(letters, 'n') == NULL)
        strcat(letters, "n"); /* it is not shown behind A */
    struct cluster_command command = {
        .code = CLUSTER_SET,
        .set = {.name = slice_str(cluster_setting_name(CLUSTER_SETTING_NOTIFY_KEYSPACE_EVENTS)),
                .present = true,
                .value = slice_str(letters)},
    };
    struct events_brought *b = mem_zalloc(sizeof(*b));
    b->proposal.done = events_done;
    b->proposal.orphan = b;
    b->front = f;
    r->events_brought = true;
    cluster_command_encode(&bytes, &command);
    cluster_propose(f->shard, &b->proposal, buffer_slice(&bytes));
}

/* Apart, so that a look saves no registers for it. */
static __attribute__((noinline)) bool follow_view(struct front *f)
{
    struct cluster_view *view = f->shard->view;
    struct reach *r = f->reach;
    if (node_loading(f->node)) /* clocks don't run yet, and have no stamps */
        return false;
    bool clustered = cluster_view_clustered(view);
    bool first = r == NULL;
    if (first)
        r = reach_create(f);
    cluster_view_unref(r->view);
    r->view = cluster_view_ref(view);
    r->clustered = clustered;
    if (!clustered) {
        f->layers = NULL;
        events_follow(f, NULL);
        f->trust = CLUSTER_CONFIRMED;
        return false;
    }
    r->self = view->self;
    events_follow(f, view->state);
    spaces_follow(f, view);
    reshard_follow_view(r);
    if (first)
        retire_replayed(f, view);
    events_bring(f);
    users_follow(f, view);
    password_follow(f, view);
    logins_store(r);
    functions_follow(f);
    unconfirmed_follow_view(f, view);
    rights_follow(f, view);
    users_bring(f);
    return true;
}

bool reach_look(struct front *f)
{
    const struct reach *r = f->reach;
    if (likely(r != NULL && r->view == f->shard->view))
        return r->clustered;
    if (r == NULL && !cluster_view_clustered(f->shard->view))
        return false;
    return follow_view(f);
}

struct reach_peer *reach_peer(struct reach *r, uint64_t node)
{
    struct reach_peer *p = map64_get(r->peers, node);
    if (p == NULL) {
        p = mem_zalloc(sizeof(*p));
        p->node = node;
        map64_put(r->peers, node, p);
    }
    return p;
}

bool reach_group_stands(const struct reach *r, const struct group *g)
{
    if (likely(group_id(g) < r->front->node->partitions))
        return true; /* the first layer is never cleared */
    const struct ring_row *row = cluster_view_row(r->view, group_id(g));
    struct group_status status;
    group_status(g, &status);
    if (status.id > cluster_state_replica_last(r->view->state))
        return true; /* given later than what is known here */
    const struct ring_set *sets[] = {row != NULL ? &row->owners : NULL,
                                     row != NULL ? &row->other : NULL};
    for (unsigned k = 0; row != NULL && k < ARRAY_SIZE(sets); k++)
        for (unsigned i = 0; i < sets[k]->count; i++)
            if (sets[k]->list[i].id == status.id)
                return true;
    return false;
}

uint32_t reach_link(const struct reach *r, uint64_t node)
{
    struct env *env = r->front->shard->env;
    return env->ops->link != NULL ? env->ops->link(env, node) : 1;
}

bool reach_heard(const struct reach *r, uint64_t node)
{
    const struct reach_peer *p = map64_get(r->peers, node);
    return reach_link(r, node) != 0 && (p == NULL || p->owed == 0 ||
                                        front_now_us(r->front) - p->silent_since_us <
                                            timing_wait_us(r->front->node, REACH_HEARD_US));
}

bool reach_unheard(struct reach *r, uint64_t node)
{
    if (reach_link(r, node) == 0)
        return true;
    const struct reach_peer *p = map64_get(r->peers, node);
    if (p != NULL && p->mute)
        return true;
    if (p != NULL && p->owed > 0 &&
        front_now_us(r->front) - p->silent_since_us >
            timing_wait_us(r->front->node, REACH_SILENT_US))
        return true;
    const struct cluster_peer *peer = cluster_view_peer(r->view, node);
    return peer != NULL && peer->reach == CLUSTER_DEAD;
}

bool reach_silent(struct reach *r, uint64_t node)
{
    const struct cluster_peer *peer = cluster_view_peer(r->view, node);
    return reach_unheard(r, node) || (peer != NULL && peer->reach == CLUSTER_LEFT);
}

uint64_t reach_script_dbs(const struct reach *r)
{
    uint64_t dbs = 0;
    for (unsigned db = 0; db < NODE_DBS; db++)
        dbs |= r->spaces.keyspace[db] != 0 ? UINT64_C(1) << db : 0;
    unsigned count;
    const struct cluster_keyspace *all = cluster_state_keyspaces(r->view->state, &count);
    for (unsigned i = 0; i < count; i++)
        dbs |= all[i].number != 0 ? UINT64_C(1) << all[i].place : 0;
    return dbs & ~r->quorum;
}

void reach_learn(struct front *f, uint16_t partition, uint64_t node)
{
    if (partition < f->node->places && partition != f->node->partitions)
        __atomic_store_n(&f->node->leader_hints[partition], node, __ATOMIC_RELAXED);
}

void reach_turn_end(struct front *f)
{
    if (unlikely(f->backups != NULL))
        backup_turn_end(f);
    if (likely(!reach_look(f)))
        return;
    if (unlikely(f->shard->late_us != 0))
        eval_late_turn_end(f);
    struct reach *r = f->reach;
    struct groups *gs = f->node->groups[f->shard->id];
    if (gs == NULL || f->shard->now_us - r->swept_us < REACH_SWEEP_US)
        return;
    if (f->shard->now_us - r->swept_us < REACH_IDLE_US && groups_idle(gs))
        return;
    r->swept_us = f->shard->now_us;
    uint32_t at = 0;
    for (struct group *g; (g = groups_next(gs, &at)) != NULL;)
        if (group_id(g) != f->node->partitions)
            reach_learn(f, (uint16_t)group_id(g), group_leads(g) ? r->self : group_leader_node(g));
}
