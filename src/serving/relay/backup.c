#include "relay/backup.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/planted.h"
#include "call/handlers.h"
#include "cluster/driver/cluster.h"
#include "cluster/state/cluster_numbers.h"
#include "cluster/state/cluster_setting.h"
#include "cluster/view/cluster_backups.h"
#include "cluster/view/cluster_look.h"
#include "command/access/permit.h"
#include "command/atomic/functions.h"
#include "command/front_state.h"
#include "command/pending.h"
#include "node/timing.h"
#include "relay/route_layer.h"
#include "ring/slot.h"
#include "route/backup/backup_images.h"
#include "route/backup/backup_places.h"
#include "route/backup/serve_backup.h"
#include "route/reach.h"

#define TRIES_US     60000000
#define TRY_AGAIN_US 1000000
#define DROP_US      1000000
#define VIEW_WAIT_US 2000
#define CHANGED      "TRYAGAIN keyspaces were changed or flushed at that moment"
#define TOO_SLOW \
    "TRYAGAIN the nodes needed more than %u ms to pause writes, the limit for a backup: %s"
#define BAD_ID "ERR the id of a backup is the number that BACKUP BEGIN said"
#define RESTORING                                                                            \
    "TRYAGAIN a restore has begun here and has not finished, so keys may be missing: `torc " \
    "status` says what to do"

struct begin {
    struct call *call; /* NULL: the client is gone */
    struct front *front;
    struct env_timer timer;
    struct shard_hold hold; /* used on a standalone node */
    struct route *route;
    enum backup_step step;
    struct cluster_view *view; /* the view that `places` came from; after HOLD, a fresh one */
    struct cluster_proposal look;
    uint64_t epoch; /* the cluster log's epoch at the final check; 0 before */
    struct backup_places places;
    uint64_t id, due_us, held_us, still_us, moment_ms;
    bool partial, once;
    bool final; /* do not retry */
    char why[BACKUP_WHY_BYTES];
};

static void attempt(struct env_timer *timer);
static void ask(struct begin *x, enum backup_step step);

static void begin_free(struct begin *x)
{
    struct env *env = x->front->shard->env;
    if (x->timer.armed)
        env->ops->timer_cancel(env, &x->timer);
    route_free(x->route);
    cluster_view_unref(x->view);
    backup_places_free(&x->places);
    free(x);
}

/* A running attempt finishes first, so that it resumes all writes and frees its images. */
static void on_cancel(struct call *c)
{
    struct begin *x = c->pending->impl;
    x->call = NULL;
    x->final = true;
    if (x->timer.armed && x->timer.fire == attempt)
        begin_free(x);
}

static void fail(struct begin *x, const char *why)
{
    snprintf(x->why, sizeof(x->why), "%s", why);
}

/* Fails the backup without retries during a full restore: it would lack keys but seem complete. A
 * restore of selected keys does not count, because its target is in use and still needs backups. */
static bool is_restoring(struct begin *x, const struct cluster_view *view)
{
    struct node_backups b = cluster_backups(x->front->node, view);
    if (!cluster_backups_restoring(&b) || b.values[NODE_BACKUPS_RESTORE_SOME] != 0)
        return false;
    fail(x, RESTORING);
    x->final = true;
    return true;
}

/* Retries, or replies with the error. The attempt's holds and images are already released. */
static void attempt_over(struct begin *x)
{
    struct env *env = x->front->shard->env;
    uint64_t now_us = front_now_us(x->front);
    const struct cluster_view *view = x->front->shard->view;
    bool removed = view != NULL && view->removed;
    if (!x->final && !x->once && now_us < x->due_us && !removed) {
        x->timer.fire = attempt;
        env->ops->timer(env, &x->timer, now_us + TRY_AGAIN_US);
        return;
    }
    struct call *c = x->call;
    if (c != NULL && x->once && !x->final) {
        reply_map(c, 1);
        reply_text(c, "retry");
        reply_text(c, x->why);
    } else if (c != NULL) {
        reply_error(c, "%s", x->why);
    }
    begin_free(x);
    if (c != NULL)
        call_resume(c);
}

/* --- the reply --- */

static void reply_keyspace(struct call *c, const char *name, uint32_t space, unsigned layer,
                           uint64_t ttl_ms, const struct cluster_numbers *numbers, uint16_t home,
                           uint16_t number, uint32_t history_s, bool atomic,
                           struct size_limit limit)
{
    unsigned fields = limit.bytes != 0       ? 14
                      : atomic               ? 12
                      : history_s != 0       ? 11
                      : numbers->siblings    ? 10
                      : number != 0          ? 9
                      : home != SLOT_NO_HOME ? 8
                                             : 7;
    reply_array(c, fields);
    reply_text(c, name);
    reply_int(c, space);
    reply_int(c, layer);
    reply_int(c, (int64_t)ttl_ms);
    reply_int(c, numbers->replicas);
    reply_int(c, numbers->read);
    reply_int(c, numbers->write);
    if (fields >= 8)
        reply_int(c, home != SLOT_NO_HOME);
    if (fields >= 9)
        reply_int(c, number);
    if (fields >= 10)
        reply_int(c, numbers->siblings);
    if (fields >= 11)
        reply_int(c, history_s);
    if (fields >= 12)
        reply_int(c, atomic);
    if (fields >= 14) {
        reply_int(c, (int64_t)limit.bytes);
        reply_text(c, size_policy_name(limit.policy));
    }
}

/* Lists only explicitly set settings: a restore leaves the others unchanged. The cluster's name is
 * omitted, so that a copy is not mistaken for the original. So is leader-zone: a copy has other
 * zones. */
static void reply_settings(struct call *c, const struct cluster_view *view)
{
    unsigned count = 0;
    const char *given[CLUSTER_SETTING_COUNT];
    for (unsigned i = 0; i < CLUSTER_SETTING_COUNT && view != NULL; i++)
        if (cluster_setting_given(view->state, i) && i != CLUSTER_SETTING_LABEL &&
            i != CLUSTER_SETTING_LEADER_ZONE)
            given[count++] = cluster_setting_name(i);
    reply_text(c, "settings");
    reply_array(c, count);
    for (unsigned i = 0; i < count; i++) {
        reply_map(c, 2);
        reply_text(c, "name");
        reply_text(c, given[i]);
        reply_text(c, "value");
        reply_text(c, cluster_state_setting(view->state, given[i]));
    }
}

/* The users themselves are in BACKUP USERS, which needs more rights. */
static bool has_users(const struct users *users)
{
    const struct user *u = users->preset;
    return users->count > 1 || !u->on || !u->no_password || !u->unrestricted;
}

/* An older torc would leave the libraries out. So with them "partitions" has another name, and such
 * a torc stops and says that it may be too old. */
static void reply_head(struct call *c, const struct begin *x)
{
    BUFFER_AUTO struct buffer payload = {0};
    struct slice libraries = functions_libraries(c->front);
    reply_map(c, libraries.len > 0 ? 10 : 9);
    reply_text(c, "id");
    reply_int(c, (int64_t)x->id);
    reply_text(c, "moment_ms");
    reply_int(c, (int64_t)x->moment_ms);
    reply_text(c, "still_us");
    reply_int(c, (int64_t)x->still_us);
    reply_text(c, libraries.len > 0 ? "partition_count" : "partitions");
    reply_int(c, c->node->partitions);
    reply_text(c, "has_users");
    reply_int(c, has_users(c->front->users));
    reply_text(c, "needs_login");
    reply_int(c, !permit_is_open(c->front));
    if (libraries.len > 0) {
        functions_dump(libraries, &payload);
        reply_text(c, "libraries");
        reply_bulk(c, buffer_slice(&payload));
    }
}

static void reply_alone(struct call *c, const struct begin *x)
{
    static const struct cluster_numbers none;
    const struct node_keyspaces *k = &c->node->keyspaces;
    unsigned count = 0;
    reply_head(c, x);
    for (unsigned db = 0; db < NODE_SPACES; db++)
        count += k->id[db] != NODE_SPACE_NONE;
    reply_text(c, "keyspaces");
    reply_array(c, count);
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        char number[4];
        if (k->id[db] != NODE_SPACE_NONE)
            reply_keyspace(c, node_space_name(c->node, db, number), k->id[db], 0, k->ttl_ms[db],
                           &none, k->home[db], k->number[db], k->history_seconds[db], false,
                           k->limit[db]);
    }
    reply_text(c, "nodes");
    reply_array(c, 1);
    reply_array(c, 4);
    reply_text(c, "");
    reply_text(c, "");
    reply_int(c, 0);
    reply_array(c, c->node->partitions);
    for (unsigned p = 0; p < c->node->partitions; p++)
        reply_int(c, p);
    reply_settings(c, NULL);
}

/* Counts the node's images; with `reads`, only those that the backup will read. */
static unsigned images_of(const struct begin *x, uint64_t node, bool reads)
{
    unsigned count = 0;
    for (unsigned i = 0; i < x->places.count; i++)
        count += x->places.items[i].node == node && (x->places.items[i].reads || !reads);
    return count;
}

static void reply_nodes(struct call *c, const struct begin *x)
{
    unsigned members, having = 0;
    const struct ring_map *map = cluster_state_map(x->view->state);
    const struct ring_member *all = ring_map_members(map, &members);
    for (unsigned m = 0; m < members; m++)
        having += images_of(x, all[m].id, false) > 0;
    reply_text(c, "nodes");
    reply_array(c, having);
    for (unsigned m = 0; m < members; m++) {
        bool own = all[m].id == x->view->self;
        if (images_of(x, all[m].id, false) == 0)
            continue;
        reply_array(c, 4);
        reply_text(c, cluster_look_name(x->view, all[m].id));
        const char *host = cluster_look_endpoint(
            x->view, &all[m], (enum config_endpoint)call_settings(c)->advertise_endpoint);
        reply_text(c, own ? "" : host != NULL ? host : cluster_look_host(x->view, &all[m]));
        reply_int(c, all[m].client_port);
        reply_array(c, images_of(x, all[m].id, true));
        for (unsigned i = 0; i < x->places.count; i++)
            if (x->places.items[i].node == all[m].id && x->places.items[i].reads)
                reply_int(c, x->places.items[i].place);
    }
}

static void reply_cluster(struct call *c, const struct begin *x)
{
    const struct cluster_state *state = x->view->state;
    const struct ring_map *map = cluster_state_map(state);
    unsigned count;
    const struct cluster_keyspace *all = cluster_state_keyspaces(state, &count);
    reply_head(c, x);
    reply_text(c, "keyspaces");
    reply_array(c, count);
    for (unsigned i = 0; i < count; i++) {
        struct cluster_numbers numbers = cluster_numbers(state, &all[i]);
        if (numbers.replicas == 0)
            numbers.replicas = ring_map_layer(map, all[i].layer)->replicas;
        reply_keyspace(c, all[i].name, all[i].incarnation, all[i].layer, all[i].ttl_ms, &numbers,
                       all[i].home, all[i].number, all[i].history_seconds, all[i].atomic,
                       all[i].limit);
    }
    reply_nodes(c, x);
    reply_settings(c, x->view);
}

static void succeed(struct begin *x)
{
    struct call *c = x->call;
    if (x->view != NULL)
        reply_cluster(c, x);
    else
        reply_alone(c, x);
    begin_free(x);
    call_resume(c);
}

/* --- a standalone node --- */

static int images_alone(struct begin *x)
{
    struct front *f = x->front;
    int st = 0;
    for (unsigned p = 0; p < f->node->partitions && st == 0; p++)
        st = backup_image(f->group->fronts[node_shard_index(f->node, (uint16_t)p)], x->id,
                          (uint16_t)p, 0);
    for (unsigned i = 0; i < f->node->shards && st != 0; i++)
        backup_free(f->group->fronts[i], x->id);
    return st;
}

static void on_held(struct shard_hold *hold)
{
    struct begin *x = container_of(hold, struct begin, hold);
    if (is_restoring(x, x->front->shard->view)) {
        shard_release(hold);
        attempt_over(x);
        return;
    }
    shard_settle(x->front->shard);
    int st = images_alone(x);
    x->moment_ms = front_wall_ms(x->front);
    shard_release(hold);
    x->still_us = front_now_us(x->front) - x->held_us;
    x->final |= st != ST_AGAIN;
    if (st == 0 && x->call != NULL) {
        succeed(x);
        return;
    }
    if (st == 0)
        backup_end(x->front, x->id);
    fail(x, backup_image_error(st));
    attempt_over(x);
}

/* --- a cluster --- */

static void note_failure(struct begin *x, unsigned item)
{
    struct slice text = route_result(x->route, item);
    unsigned partitions = x->front->node->partitions, place = x->places.items[item].place;
    const char *keyspace =
        cluster_look_keyspace(x->front->reach->view, slot_place_layer(place, partitions));
    if (route_outcome(x->route, item) == ROUTE_REFUSED && text.len > 3) {
        snprintf(x->why, sizeof(x->why), "%.*s", (int)text.len - 3, (const char *)text.data + 1);
        x->final |= strncmp(x->why, "ERR", 3) == 0 || strncmp(x->why, "DISKFULL", 8) == 0;
        return;
    }
    snprintf(x->why, sizeof(x->why),
             "TRYAGAIN partition %u of keyspace %s has no reachable leader, or its writes did not "
             "pause within %u ms. " BACKUP_PARTIAL_ADVICE,
             slot_place_partition(place, partitions), keyspace,
             (unsigned)(serve_backup_hold_us(x->front->reach) / 1000));
}

static bool keyspaces_same(const struct cluster_state *a, const struct cluster_state *b)
{
    unsigned a_count, b_count;
    const struct cluster_keyspace *x = cluster_state_keyspaces(a, &a_count);
    const struct cluster_keyspace *y = cluster_state_keyspaces(b, &b_count);
    bool same = a_count == b_count;
    for (unsigned i = 0; same && i < a_count; i++)
        same = x[i].id == y[i].id && x[i].incarnation == y[i].incarnation &&
               x[i].epoch == y[i].epoch && x[i].layer == y[i].layer;
    return same;
}

/* Waits until this shard's view reaches x->epoch, then checks that keyspaces and owners are
 * unchanged. */
static void look_view(struct env_timer *timer)
{
    struct begin *x = container_of(timer, struct begin, timer);
    struct front *f = x->front;
    struct env *env = f->shard->env;
    reach_look(f);
    const struct cluster_state *now = f->reach->view->state;
    bool known = cluster_state_epoch(now) >= x->epoch;
    if (!known && !x->final && front_now_us(f) < x->due_us && !f->reach->view->removed) {
        env->ops->timer(env, timer, front_now_us(f) + VIEW_WAIT_US);
        return;
    }
    if (is_restoring(x, f->reach->view)) { /* a restore began during this attempt */
        ask(x, BACKUP_DROP);
        return;
    }
    bool moved = backup_places_moved(&x->places, f->reach);
    if (known && x->call != NULL && !moved && keyspaces_same(x->view->state, now)) {
        succeed(x);
        return;
    }
    fail(x,
         moved ? "TRYAGAIN partitions of a keyspace of MODE quorum moved at that moment" : CHANGED);
    ask(x, BACKUP_DROP);
}

static void on_looked(struct cluster_proposal *p, int st, const struct cluster_result *result)
{
    struct begin *x = container_of(p, struct begin, look);
    if (st != 0 && x->places.left_out == 0) {
        fail(x, "CLUSTERDOWN the cluster log has no leader, so the list of keyspaces is not known");
        ask(x, BACKUP_DROP);
        return;
    }
    x->epoch = st == 0 ? result->epoch : 0;
    if (x->once)
        x->due_us = reach_due_us(x->front);
    look_view(&x->timer);
}

/* Gets the cluster log's current epoch, by proposing a command that is always refused. */
static void look_again(struct begin *x)
{
    BUFFER_AUTO struct buffer bytes = {0};
    const struct cluster_command command = {
        .code = CLUSTER_KEYSPACE_CREATE,
        .keyspace_create = {.name = slice_str("0"), .mode = RING_STRONG},
    };
    x->timer.fire = look_view;
    x->look.done = on_looked;
    cluster_command_encode(&bytes, &command);
    cluster_propose(x->front->shard, &x->look, buffer_slice(&bytes));
}

static void keep_view(struct begin *x)
{
    cluster_view_unref(x->view);
    x->view = cluster_view_ref(x->front->reach->view);
}

/* Updates still_us. Returns false if holds may have expired, so the attempt must be dropped. */
static bool in_time(struct begin *x)
{
    uint64_t most_us = serve_backup_hold_us(x->front->reach);
    if (PLANTED(backup_released_unseen))
        return true;
    x->still_us = front_now_us(x->front) - x->held_us;
    if (x->still_us <= most_us || PLANTED(backup_holds_long))
        return true;
    bool raised = most_us > timing_scaled(x->front->node, BACKUP_HOLD_US);
    snprintf(x->why, sizeof(x->why), TOO_SLOW, (unsigned)(most_us / 1000),
             raised || x->once ? "CLUSTER SET backup-pause raises it"
                               : "it is a third of election-timeout");
    return false;
}

/* Continues after a step that all needed replicas have answered. */
static void next_step(struct begin *x)
{
    struct front *f = x->front;
    if (x->call == NULL || (x->step != BACKUP_LOOK && !in_time(x))) {
        ask(x, BACKUP_DROP);
        return;
    }
    switch (x->step) {
    case BACKUP_HOLD:
        reach_look(f);
        /* A changed keyspace may have partitions that are not paused. */
        if (!keyspaces_same(x->view->state, f->reach->view->state)) {
            fail(x, CHANGED);
            ask(x, BACKUP_DROP);
            return;
        }
        keep_view(x);
        ask(x, BACKUP_IMAGE);
        return;
    case BACKUP_IMAGE:
        if (backup_places_choose(&x->places, x->route) >= 0) {
            fail(x,
                 "TRYAGAIN replicas of a keyspace of MODE quorum are catching up with one another");
            ask(x, BACKUP_DROP);
            return;
        }
        x->moment_ms = backup_now_ms(f);
        if (x->moment_ms == 0) {
            fail(x, BACKUP_CLOCK_TEXT);
            ask(x, BACKUP_DROP);
            return;
        }
        ask(x, BACKUP_LOOK);
        return;
    default:
        look_again(x);
    }
}

static void on_step(void *owner)
{
    struct begin *x = owner;
    struct env *env = x->front->shard->env;
    if (x->timer.armed)
        env->ops->timer_cancel(env, &x->timer);
    if (x->step == BACKUP_DROP) {
        attempt_over(x);
        return;
    }
    int failed = backup_places_answered(&x->places, x->route);
    if (failed < 0) {
        next_step(x);
        return;
    }
    note_failure(x, (unsigned)failed);
    ask(x, BACKUP_DROP);
}

/* HOLD or IMAGE has used half of the time that was left. From now on, owners that the backup does
 * not need are not waited for. */
static void on_slow(struct env_timer *timer)
{
    struct begin *x = container_of(timer, struct begin, timer);
    struct env *env = x->front->shard->env;
    if (backup_places_answered(&x->places, x->route) < 0)
        next_step(x);
    else
        env->ops->timer(env, timer, front_now_us(x->front) + REACH_TICK_US);
}

/* Changes whenever a keyspace of the place's layer has spread. It comes from the view that names
 * the backup's incarnations: a leader's own view may be older or newer. */
static uint64_t layout_of(const struct begin *x, unsigned place)
{
    unsigned count, layer = slot_place_layer(place, x->front->node->partitions);
    const struct cluster_keyspace *all = cluster_state_keyspaces(x->view->state, &count);
    uint64_t layout = 0;
    for (unsigned i = 0; i < count; i++)
        layout += all[i].layer == layer ? all[i].sealed_ms : 0;
    return layout;
}

static void ask(struct begin *x, enum backup_step step)
{
    struct front *f = x->front;
    route_free(x->route);
    x->step = step;
    x->route = route_layer_create(f);
    route_raw(x->route);
    route_named(x->route);
    for (unsigned i = 0; i < x->places.count; i++) {
        const struct backup_place *p = &x->places.items[i];
        struct buffer *out;
        route_add(x->route, p->place, false, &out);
        serve_backup_write(out, step, x->id, cluster_state_keyspace_last(x->view->state),
                           layout_of(x, p->place));
        route_added(x->route);
        route_last(x->route)->index = p->quorum ? p->node : 0;
        route_last(x->route)->outcome = ROUTE_UNREACHED; /* until it ends: for on_slow() */
    }
    uint64_t now_us = front_now_us(f), due_us = now_us + timing_wait_us(f->node, DROP_US);
    if ((step == BACKUP_HOLD || step == BACKUP_IMAGE) && !PLANTED(backup_released_unseen)) {
        due_us = x->held_us + serve_backup_hold_us(f->reach);
        x->timer.fire = on_slow;
        f->shard->env->ops->timer(f->shard->env, &x->timer, (now_us + due_us) / 2);
    }
    route_passes(x->route, due_us);
    if (route_go(x->route, on_step, x))
        on_step(x);
}

/* Returns an error that rules out a backup and is not retried, or NULL. */
static const char *obstacle(struct begin *x)
{
    const struct cluster_view *view = x->front->reach->view;
    if (is_restoring(x, view))
        return RESTORING;
    if (cluster_state_map(view->state) == NULL)
        return "CLUSTERDOWN this node does not know its cluster yet";
    return NULL;
}

/* --- attempts --- */

static void attempt(struct env_timer *timer)
{
    struct begin *x = container_of(timer, struct begin, timer);
    struct front *f = x->front;
    x->id = f->shard->env->ops->random(f->shard->env) >> 16 | 1;
    x->held_us = front_now_us(f);
    if (!reach_look(f)) {
        x->hold.ready = on_held;
        list_node_init(&x->hold.link);
        unsigned shards = f->node->shards;
        shard_acquire(f->shard, &x->hold, shards == 64 ? UINT64_MAX : (UINT64_C(1) << shards) - 1);
        return;
    }
    const char *why = obstacle(x);
    if (why != NULL) {
        fail(x, why);
        x->final = true;
        attempt_over(x);
        return;
    }
    keep_view(x);
    if (backup_places_find(&x->places, f->reach, x->partial, x->why))
        ask(x, BACKUP_HOLD);
    else
        attempt_over(x);
}

static void command_begin(struct call *c)
{
    struct env *env = c->shard->env;
    bool partial = c->argc > 2 && call_arg_is(c, 2, "partial");
    bool once = call_arg_is(c, c->argc - 1, "once");
    if (c->argc != 2 + partial + once) {
        reply_syntax_error(c);
        return;
    }
    struct begin *x = mem_zalloc(sizeof(*x));
    x->call = c;
    x->partial = partial;
    x->once = once;
    x->front = c->front;
    x->due_us = front_now_us(c->front) + TRIES_US;
    x->timer.fire = attempt;
    c->pending->impl = x;
    call_suspend(c, on_cancel);
    env->ops->timer(env, &x->timer, front_now_us(c->front));
}

static bool take_id(struct call *c, uint64_t *ret_id)
{
    int64_t id;
    if (!call_arg_range(c, 2, 1, INT64_MAX, BAD_ID, &id))
        return false;
    *ret_id = (uint64_t)id;
    return true;
}

static void command_read(struct call *c)
{
    uint64_t id;
    int64_t place, page, since = 0;
    if (!take_id(c, &id) ||
        !call_arg_range(c, 3, 0, (int64_t)c->node->places - 1, "ERR there is no such image",
                        &place) ||
        !call_arg_range(c, 5, 0, INT64_MAX, NULL, &page))
        return;
    bool rows = call_arg_is(c, 4, "rows");
    if ((!rows && !call_arg_is(c, 4, "locks")) ||
        (c->argc != 6 && (c->argc != 8 || !rows || !call_arg_is(c, 6, "since")))) {
        reply_syntax_error(c);
        return;
    }
    if (c->argc == 8 && !call_arg_range(c, 7, 1, INT64_MAX, BAD_ID, &since))
        return;
    backup_read(c, id, (uint16_t)place, rows ? BACKUP_PART_ROWS : BACKUP_PART_LOCKS, (uint64_t)page,
                (uint64_t)since);
}

static void command_end(struct call *c)
{
    uint64_t id;
    if (!take_id(c, &id))
        return;
    backup_end(c->front, id);
    reply_ok(c);
}

void backup_command(struct call *c)
{
    if (c->command->does == DO_backup_begin)
        command_begin(c);
    else if (c->command->does == DO_backup_read)
        command_read(c);
    else
        command_end(c);
}
