/* FLUSHDB and FLUSHALL of a cluster: a new incarnation of the keyspaces in the cluster log; then
 * every group is told that the older ones are closed, and only then it is answered: so no write
 * that is acknowledged later was made into what is gone.
 *
 * Keyspaces of MODE QUORUM have no group that closes anything. Their replicas refuse what is of an
 * incarnation that they know to be gone. So the answer waits until more than half of the owners of
 * each partition know it, and all that can be reached: then nothing that is acknowledged by a
 * majority later can be lost with it.
 *
 * Replicas that have not heard of the flush, as they are cut off, go on writing into the old
 * incarnation. To tell what they wrote before the flush from what came later, the flush has a STAMP
 * in the cluster log:
 *
 *   1. It is above all stamps that any node can have given when the flush was asked for: the
 *      proposer's time, and as much more as a clock may be ahead of it. That is 41 s, unless
 *      max-clock-skew says otherwise.
 *   2. All that has a stamp up to that is gone for good, wherever it is and whenever it comes. So
 *      the flush also takes what a node that is cut off writes in its first 41 s.
 *   3. A record whose SET or DEL has a later stamp stands in the new incarnation, with the dots and
 *      stamps that it has. There it is merged as any record that comes late
 *      (replica/replica_flushed.c). Which keyspace an old incarnation was of is told by its number
 *      (cluster/cluster_flushes.h).
 *
 * To know in time costs nothing more: such a replica can't hold anything later, and lets its rows
 * go unread. Only who hears of the flush after its stamp, and has written since, looks through
 * them.
 *
 * The other way would be to leave the incarnation as it is, and to take all up to the stamp for
 * deleted. Then each read, scan and count would have to look at stamps until the last of these rows
 * is purged, DBSIZE could not be known at once, and all clocks would run 41 s ahead after each
 * flush, as what is written behind it needs a later stamp.
 *
 * An INCR or EXPIRE onto a value from before the flush goes with that, and an INCR onto nothing,
 * too: as with a DEL that its node had not heard of. When a node's clock is further ahead than
 * max-clock-skew, and it is alone with that, what it wrote before a flush may outlive it. A machine
 * that boots while it is cut off stamps by the time from before (groups_stamp_ms()): all that it
 * writes until it hears another node goes.
 *
 * A node that does not know the time, as its clock and those of others differ or it has heard none
 * yet, gives the flush no stamp: then it takes all that is written before its node hears of it.
 *
 * Stamps are WIRE_FEATURE_FLUSHES. Once that is on no older build can join, and a FLUSHDB is no
 * decision about that: the setting flush-stamps is. Until it says yes, and all members know the
 * feature, a flush has no stamp, and takes all that is written before its node hears of it.
 *
 * KEYSPACE ALTER ... PARTITIONS is a flush whose new incarnation has another home. A command that
 * meets the closed incarnation can't be renewed then, as it was sent to the wrong partition: it
 * gets TRYAGAIN (machine_renew()). So that later commands don't, the answer also waits until the
 * other members know of the change.
 *
 * KEYSPACE ... HISTORY goes the same way, with MACHINE_HISTORY for the groups.
 *
 * The end of all sessions goes the same way: the cluster log switches on the feature that it needs,
 * or says that it is on, then each group ends its own (machine/requests.h). Keyspaces of MODE
 * QUORUM take no numbered requests. */
#include "relay/flush.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "call/handlers.h"
#include "cluster/cluster.h"
#include "cluster/cluster_flushes.h"
#include "cluster/cluster_setting.h"
#include "cluster/cluster_spread.h"
#include "command/pending.h"
#include "group/quorums.h"
#include "machine/machine_history.h"
#include "relay/route_layer.h"
#include "ring/slot.h"
#include "route/reach.h"
#include "wire/version.h"

#define VIEW_WAIT_US 2000

#define UNBEGUN_TEXT "TRYAGAIN the cluster log did not answer in time: nothing was flushed"
#define UNKNOWN_TEXT \
    "UNCERTAIN the cluster log did not answer in time: the flush may or may not take effect"
/* It is in the cluster log: whatever fails from then on does not undo it. */
#define UNCONFIRMED_TEXT                                                                        \
    "UNCERTAIN the flush is decided and takes effect, but not all partitions have confirmed it" \
    " in time: until they do, reads there may show keys from before"

#define SESSIONS_TEXT \
    "TRYAGAIN not all partitions could be told that the sessions of numbered requests are over"

#define HISTORY_TEXT                                                                           \
    "UNCERTAIN HISTORY may not be in force in all partitions yet: run KEYSPACE ALTER with it " \
    "again"

struct flush {
    bool sessions; /* they are to end that were begun before, and nothing is flushed */
    uint64_t before_ms;
    bool rehomes, history;        /* history: it is switched, and nothing is flushed */
    struct cluster_spread spread; /* only for these two */
    /* Proposed once the feature is on that it needs; code 0: nothing else is to be proposed. */
    struct cluster_command then;
    struct call *call; /* NULL: the client is gone */
    struct front *front;
    struct cluster_proposal proposal;
    bool proposed;          /* the cluster log has not answered yet, or `spread` has not ended */
    uint64_t epoch;         /* of its answer */
    struct env_timer timer; /* until the view of this shard has that */
    uint64_t due_us;
    uint64_t dbs;        /* a bit each */
    struct route *route; /* to the groups */
};

static void flush_free(struct flush *x)
{
    struct env *env = x->front->shard->env;
    if (x->timer.armed)
        env->ops->timer_cancel(env, &x->timer);
    route_free(x->route);
    free(x);
}

static void on_cancel(struct call *c)
{
    struct flush *x = c->pending->impl;
    x->call = NULL;
    if (!x->proposed)
        flush_free(x); /* else when the cluster log has answered */
}

/* The reply is written. */
static void flush_end(struct flush *x)
{
    struct call *c = x->call;
    flush_free(x);
    call_resume(c);
}

static void flush_fail(struct flush *x, const char *text)
{
    reply_error(x->call, "%s", x->sessions ? SESSIONS_TEXT : x->history ? HISTORY_TEXT : text);
    flush_end(x);
}

static void on_spread(struct cluster_spread *spread)
{
    struct flush *x = container_of(spread, struct flush, spread);
    if (x->call == NULL) {
        flush_free(x);
        return;
    }
    reply_ok(x->call);
    flush_end(x);
}

static void on_closed(void *owner)
{
    struct flush *x = owner;
    if (route_layer_failed(x->route) >= 0) {
        flush_fail(x, UNCONFIRMED_TEXT);
        return;
    }
    if (x->rehomes || x->history) {
        x->proposed = true;
        x->spread.done = on_spread;
        cluster_spread(x->front->shard, &x->spread, x->epoch);
        return;
    }
    reply_ok(x->call);
    flush_end(x);
}

/* Tells all groups of strong keyspaces. */
static void sessions_end(struct flush *x)
{
    struct front *f = x->front;
    const struct cluster_state *s = f->reach->view->state;
    const struct machine_head head = route_layer_head(f, MACHINE_SESSIONS, 0);
    for (unsigned layer = 0; layer < RING_LAYERS_MAX; layer++) {
        bool strong = cluster_state_layers(s) >> layer & 1 && !cluster_state_is_quorum(s, layer);
        for (unsigned p = 0; strong && p < f->node->partitions; p++) {
            struct buffer *out;
            route_add(x->route, (uint16_t)slot_place(layer, p, f->node->partitions), true, &out);
            machine_write_head(out, &head);
            buffer_append_u64(out, x->before_ms);
            route_added(x->route);
        }
    }
}

/* Tells all groups what this shard's view says, which may be newer than the command. */
static void history_tell(struct flush *x)
{
    struct front *f = x->front;
    unsigned db = (unsigned)__builtin_ctzll(x->dbs);
    const struct machine_head head = route_layer_head(f, MACHINE_HISTORY, x->dbs);
    const struct history h = history_of(f->shard, db);
    bool strong = h.keyspace != 0 && !(f->reach->quorum & x->dbs); /* else it was dropped */
    for (unsigned p = 0; strong && p < f->node->partitions; p++) {
        struct buffer *out;
        route_add(x->route,
                  (uint16_t)slot_place(f->reach->spaces.layer[db], p, f->node->partitions), true,
                  &out);
        machine_write_head(out, &head);
        machine_history_write_switch(out, &h, cluster_state_epoch(f->reach->view->state));
        route_added(x->route);
    }
    x->dbs = 0;
}

/* Tells all groups of the databases. Replicas of MODE QUORUM are asked who has heard of it. */
static void flush_close(struct flush *x)
{
    struct front *f = x->front;
    const struct machine_spaces *spaces = &f->reach->spaces;
    x->route = route_layer_create(f);
    if (x->sessions)
        sessions_end(x);
    if (x->history)
        history_tell(x);
    for (unsigned layer = 0; layer < RING_LAYERS_MAX && !PLANTED(route_flush_untold); layer++) {
        struct machine_head head = route_layer_head(f, MACHINE_CLOSE, 0);
        for (unsigned db = 0; db < NODE_SPACES; db++)
            if ((x->dbs >> db & 1) && spaces->layer[db] == layer)
                head.dbs |= UINT64_C(1) << db;
        if (head.dbs != 0)
            route_layer_add(x->route, f, 0, f->node->partitions, true, &head, NULL);
    }
    route_repeats(x->route); /* what is closed already stays so */
    if (route_count(x->route) == 0 || route_go(x->route, on_closed, x))
        on_closed(x);
}

/* Until this shard's view has what the cluster log said. */
static void flush_look(struct env_timer *timer)
{
    struct flush *x = container_of(timer, struct flush, timer);
    struct front *f = x->front;
    reach_look(f);
    if (cluster_state_epoch(f->reach->view->state) >= x->epoch)
        flush_close(x);
    else if (front_now_us(f) >= x->due_us)
        flush_fail(x, UNCONFIRMED_TEXT);
    else
        f->shard->env->ops->timer(f->shard->env, timer, front_now_us(f) + VIEW_WAIT_US);
}

static void on_decided(struct cluster_proposal *p, int st, const struct cluster_result *result);

static void propose(struct flush *x, const struct cluster_command *command)
{
    BUFFER_AUTO struct buffer bytes = {0};
    x->proposed = true;
    x->proposal.done = on_decided; /* never from inside */
    cluster_command_encode(&bytes, command);
    cluster_propose(x->front->shard, &x->proposal, buffer_slice(&bytes));
}

/* The feature may be refused, as a member has joined that does not know it. */
static void begin_now(struct flush *x, bool stamp)
{
    struct cluster_command then = x->then;
    if (!stamp)
        then = (struct cluster_command){.code = CLUSTER_KEYSPACE_FLUSH,
                                        .keyspace_flush = {.keyspace = then.quorum_flush.keyspace,
                                                           .epoch = then.quorum_flush.epoch}};
    x->then.code = 0;
    propose(x, &then);
}

static void on_decided(struct cluster_proposal *p, int st, const struct cluster_result *result)
{
    struct flush *x = container_of(p, struct flush, proposal);
    x->proposed = false;
    bool on = st == 0 && (result->st == 0 || result->st == ST_EXISTS); /* if it was a feature */
    if (x->then.code != 0 && st == 0 && (on || !(x->rehomes || x->history))) {
        begin_now(x, on); /* also when the client is gone: it has asked for it */
    } else if (x->call == NULL) {
        flush_free(x);
    } else if (st == ST_CLOSED) {
        reply_error(x->call, "CLUSTERDOWN the cluster log has no leader: %s",
                    x->sessions  ? "no session was ended"
                    : x->history ? "HISTORY was not changed"
                                 : "nothing was flushed");
        flush_end(x);
    } else if (st != 0 && PLANTED(level_flush_undecided)) {
        flush_fail(x, UNCONFIRMED_TEXT);
    } else if (st != 0) {
        flush_fail(x, x->then.code != 0 ? UNBEGUN_TEXT : UNKNOWN_TEXT);
    } else if (result->st != 0 && !(x->sessions && result->st == ST_EXISTS)) {
        reply_error(x->call, "%s %s", result->st == ST_AGAIN ? "TRYAGAIN" : "ERR", result->why);
        flush_end(x);
    } else {
        x->epoch = result->epoch;
        flush_look(&x->timer);
    }
}

static struct flush *begin(struct call *c, const struct cluster_command *command)
{
    struct flush *x = mem_zalloc(sizeof(*x));
    x->call = c;
    x->front = c->front;
    x->timer.fire = flush_look;
    x->due_us = reach_due_us(c->front);
    c->pending->impl = x;
    call_suspend(c, on_cancel);
    propose(x, command);
    return x;
}

/* Whether keyspaces of MODE QUORUM are among them, and the feature is on or may be switched on. */
static bool has_stamp(const struct reach *r, uint64_t dbs)
{
    bool may = (r->features >> WIRE_FEATURE_FLUSHES & 1) != 0 &&
               cluster_setting(r->view->state, CLUSTER_SETTING_FLUSH_STAMPS) != 0;
    return (r->quorum & dbs) != 0 && (cluster_stamps_on(r->view->state) || may);
}

/* If the command needs the feature and that is off, it is switched on first. */
static struct flush *begin_behind(struct call *c, uint8_t feature, bool needs,
                                  const struct cluster_command *command)
{
    const struct cluster_command on = {.code = CLUSTER_FEATURE, .feature = {.feature = feature}};
    if (!needs || (cluster_state_features(c->shard->view->state) >> feature & 1))
        return begin(c, command);
    struct flush *x = begin(c, &on);
    x->then = *command;
    return x;
}

static void flush(struct call *c, bool all)
{
    const struct reach *r = c->front->reach;
    if (!route_layer_known(c))
        return;
    const struct cluster_keyspace *k = cluster_view_db(r->view, c->db);
    const uint32_t keyspace = all ? 0 : k->id;
    const uint64_t epoch = all ? 0 : k->epoch;
    uint64_t dbs = UINT64_C(1) << c->db;
    for (unsigned db = 0; all && db < NODE_SPACES; db++)
        if (r->spaces.keyspace[db] != 0)
            dbs |= UINT64_C(1) << db;
    session_touch_all(c->session, UINT64_C(1) << c->db);
    struct cluster_command command = {.code = CLUSTER_KEYSPACE_FLUSH,
                                      .keyspace_flush = {.keyspace = keyspace, .epoch = epoch}};
    uint64_t stamp =
        has_stamp(r, dbs) ? quorums_flush_stamp(c->shard->node->groups[c->shard->id]) : 0;
    if (stamp != 0)
        command = (struct cluster_command){
            .code = CLUSTER_QUORUM_FLUSH,
            .quorum_flush = {.keyspace = keyspace, .epoch = epoch, .stamp = stamp}};
    struct flush *x = begin_behind(c, WIRE_FEATURE_FLUSHES, stamp != 0, &command);
    x->dbs = dbs;
}

void route_flush_rehome(struct call *c, const struct cluster_keyspace *k, uint16_t home)
{
    struct cluster_command command = {
        .code = CLUSTER_HOME_FLUSH,
        .home_flush = {.keyspace = k->id, .epoch = k->epoch, .home = home}};
    if (home == k->home) /* needs no feature; the epoch guards against an old view */
        command =
            (struct cluster_command){.code = CLUSTER_KEYSPACE_FLUSH,
                                     .keyspace_flush = {.keyspace = k->id, .epoch = k->epoch}};
    session_touch_all(c->session, UINT64_C(1) << k->place);
    struct flush *x = begin_behind(c, WIRE_FEATURE_HOMES, home != k->home, &command);
    x->dbs = UINT64_C(1) << k->place;
    x->rehomes = true;
}

void route_flush_history(struct call *c, const struct cluster_keyspace *k, uint32_t seconds)
{
    const struct cluster_command command = {
        .code = CLUSTER_HISTORY,
        .history = {.keyspace = k->id, .epoch = k->epoch, .seconds = seconds}};
    struct flush *x = begin_behind(c, WIRE_FEATURE_HISTORY, true, &command);
    x->dbs = UINT64_C(1) << k->place;
    x->history = true;
}

/* BACKUP ENDSESSIONS */
static void sessions(struct call *c)
{
    int64_t before_ms;
    const struct cluster_command command = {.code = CLUSTER_FEATURE,
                                            .feature = {.feature = WIRE_FEATURE_SESSIONS}};
    if (!call_arg_range(c, 2, 0, INT64_MAX, NULL, &before_ms))
        return;
    struct flush *x = begin(c, &command);
    x->sessions = true;
    x->before_ms = (uint64_t)before_ms;
}

static bool parse_mode(struct call *c)
{
    if (c->argc == 1 || (c->argc == 2 && (call_arg_is(c, 1, "SYNC") || call_arg_is(c, 1, "ASYNC"))))
        return true;
    reply_syntax_error(c);
    return false;
}

void route_flush(struct call *c)
{
    if (c->command->does == DO_backup_endsessions)
        sessions(c);
    else if (parse_mode(c))
        flush(c, c->command->does == DO_flushall);
}
