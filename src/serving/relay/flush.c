/* FLUSHDB and FLUSHALL in a cluster. The cluster log gives the keyspaces a new incarnation. Then
 * every group closes the older ones, and only then does the client get its reply. So no write
 * acknowledged after the reply goes into a flushed incarnation.
 *
 * Keyspaces of MODE QUORUM have no groups. Their replicas refuse requests for an incarnation that
 * they know was flushed. So the reply waits until a majority of each partition's owners, and all
 * reachable ones, know of the flush. It then can't delete a write that a majority acknowledges
 * later.
 *
 * Replicas that are cut off miss the flush, and keep writing to the old incarnation. To separate
 * their writes before the flush from those after it, the flush has a STAMP in the cluster log:
 *
 *   1. It is above every stamp that any node can have issued when the flush was requested: the
 *      proposer's time plus the most that a clock may be ahead. That margin is 41 s with the
 *      default max-clock-skew.
 *   2. Every record up to that stamp is deleted for good, on any node and whenever it arrives. So
 *      the flush also deletes what a cut-off node writes in the 41 s after it.
 *   3. A record whose SET or DEL has a later stamp moves to the new incarnation with its dots and
 *      stamps. It is merged there like any late record (replica/replica_flushed.c). An old
 *      incarnation's number identifies its keyspace (cluster/state/cluster_flushes.h).
 *
 * A replica that learns of the flush before its stamp can't hold later records, so it drops its
 * rows unread. A replica scans them only if it learns of the flush after the stamp, and has written
 * since.
 *
 * The alternative is to keep the incarnation, and treat all records up to the stamp as deleted. But
 * each read, scan and count would have to check stamps until those rows are purged, and DBSIZE
 * would not be known at once. All clocks would also run 41 s ahead after each flush, since new
 * writes need a later stamp.
 *
 * The flush also deletes the result of an INCR or EXPIRE on a flushed value, and of an INCR on a
 * missing key, just as a DEL unknown to their node would. If a single node's clock is ahead by more
 * than max-clock-skew, its writes from before a flush may survive. A machine that boots while cut
 * off stamps with the time from before the boot (groups_stamp_ms()), so the flush deletes all that
 * it writes until it reaches another node.
 *
 * A node that does not know the time refuses the flush: without a stamp it would delete everything
 * that a cut-off node writes before it learns of it.
 *
 * The cluster log flushes one keyspace or all. So a FLUSHALL that spares one (access/permit.h)
 * proposes a flush for each of the others in turn, and then closes them together.
 *
 * KEYSPACE ALTER ... PARTITIONS is a flush whose new incarnation has another home. A command for
 * the closed incarnation went to the wrong partition then, and is rerouted
 * (route/reshard/reroute.h). To spare later commands that delay, the reply also waits until the
 * other members know of the change.
 *
 * KEYSPACE ... HISTORY takes the same steps, and sends MACHINE_HISTORY to the groups.
 *
 * So does BACKUP ENDSESSIONS. It changes nothing in the cluster log, and only needs a current view
 * of the layers. Then each group ends its sessions (machine/requests.h). Keyspaces of MODE QUORUM
 * take no numbered requests. */
#include "relay/flush.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "call/handlers.h"
#include "cluster/driver/cluster.h"
#include "cluster/driver/cluster_spread.h"
#include "command/access/flush_log.h"
#include "command/access/permit.h"
#include "command/pending.h"
#include "group/quorums.h"
#include "machine/machine_history.h"
#include "relay/route_layer.h"
#include "ring/slot.h"
#include "route/reach.h"
#include "wire/version.h"

#define VIEW_WAIT_US 2000
#define ROOM_WAIT_US 50000

#define UNKNOWN_TEXT \
    "UNCERTAIN the cluster log did not answer in time: the flush may or may not take effect"
/* Once the flush is in the cluster log, no failure undoes it. */
#define UNCONFIRMED_TEXT                                                                        \
    "UNCERTAIN the flush is decided and takes effect, but not all partitions have confirmed it" \
    " in time: until they do, reads there may show keys from before"

#define PARTIAL_TEXT \
    "UNCERTAIN some keyspaces were flushed, and others may not be: send FLUSHALL again"

#define SESSIONS_TEXT \
    "TRYAGAIN not all partitions could be told that the sessions of numbered requests are over"

#define HISTORY_TEXT                                                                           \
    "UNCERTAIN HISTORY may not be in force in all partitions yet: run KEYSPACE ALTER with it " \
    "again"

struct flush {
    bool sessions; /* ends the sessions begun before before_ms, and flushes nothing */
    uint64_t before_ms;
    bool rehomes, history;        /* history: changes HISTORY, and flushes nothing */
    struct cluster_spread spread; /* only with `rehomes` or `history` */
    struct call *call;            /* NULL: the client is gone */
    struct front *front;
    struct cluster_proposal proposal;
    bool proposed;          /* the cluster log has not answered yet, or `spread` has not ended */
    uint64_t epoch;         /* from the cluster log's answer */
    struct env_timer timer; /* polls until this shard's view reaches `epoch` */
    uint64_t due_us;
    uint64_t dbs;        /* bitmask of databases */
    uint64_t spared;     /* if not 0, `dbs` grows until it has all other databases */
    uint64_t stamp;      /* 0: none */
    struct route *route; /* to the groups */
    struct flush_request request;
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
        flush_free(x); /* otherwise freed when the cluster log answers */
}

/* The caller has written the reply. */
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

/* A leader that refuses to close for a full disk has asked for its reserve, which comes a moment
 * later. Returns whether the groups will be told again. */
static bool awaits_room(struct flush *x, unsigned item)
{
    struct env *env = x->front->shard->env;
    uint64_t now_us = front_now_us(x->front);
    if (x->history || now_us >= x->due_us || route_outcome(x->route, item) != ROUTE_REFUSED)
        return false;
    struct slice error = route_result(x->route, item), full = slice_str("-DISKFULL");
    if (error.len < full.len || !slice_equal(slice_make(error.data, full.len), full))
        return false;
    route_free(x->route);
    x->route = NULL;
    env->ops->timer(env, &x->timer, now_us + ROOM_WAIT_US);
    return true;
}

static void on_closed(void *owner)
{
    struct flush *x = owner;
    int failed = route_layer_failed(x->route);
    if (failed >= 0) {
        if (!awaits_room(x, (unsigned)failed))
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

/* Adds a MACHINE_SESSIONS request for each group of the strong keyspaces. */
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

/* Adds a request for each group, with the HISTORY of this shard's view. That may be newer than the
 * command. */
static void history_tell(struct flush *x)
{
    struct front *f = x->front;
    unsigned db = (unsigned)__builtin_ctzll(x->dbs);
    const struct machine_head head = route_layer_head(f, MACHINE_HISTORY, x->dbs);
    const struct history h = history_of(f->shard, db);
    bool strong = h.keyspace != 0 && !(f->reach->quorum & x->dbs); /* false if it was dropped */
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

/* Sends the change to all groups of the databases. In MODE QUORUM, checks that the replicas know of
 * the flush. */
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
    route_repeats(x->route); /* closing is idempotent */
    if (route_count(x->route) == 0 || route_go(x->route, on_closed, x))
        on_closed(x);
}

static void on_decided(struct cluster_proposal *p, int st, const struct cluster_result *result);

static void propose(struct flush *x, const struct cluster_command *command)
{
    BUFFER_AUTO struct buffer bytes = {0};
    x->proposed = true;
    x->proposal.done = on_decided; /* never called from within cluster_propose() */
    cluster_command_encode(&bytes, command);
    cluster_propose(x->front->shard, &x->proposal, buffer_slice(&bytes));
}

static struct cluster_command flush_command(uint32_t keyspace, uint64_t epoch, uint64_t stamp)
{
    if (stamp != 0)
        return (struct cluster_command){.code = CLUSTER_QUORUM_FLUSH,
                                        .quorum_flush = {keyspace, epoch, stamp}};
    return (struct cluster_command){.code = CLUSTER_KEYSPACE_FLUSH,
                                    .keyspace_flush = {keyspace, epoch}};
}

/* For a FLUSHALL that spares a keyspace. Returns false if no other is left. */
static bool propose_next(struct flush *x)
{
    for (unsigned db = 0; x->spared != 0 && db < NODE_SPACES; db++) {
        const struct cluster_keyspace *k = cluster_view_db(x->front->shard->view, db);
        if (k == NULL || ((x->dbs | x->spared) >> db & 1))
            continue;
        const struct cluster_command command = flush_command(k->id, 0, x->stamp);
        x->dbs |= UINT64_C(1) << db;
        x->due_us = reach_due_us(x->front);
        x->request.command = NULL; /* it is recorded */
        propose(x, &command);
        return true;
    }
    return false;
}

/* Waits until this shard's view reaches x->epoch, then notifies the groups. */
static void flush_look(struct env_timer *timer)
{
    struct flush *x = container_of(timer, struct flush, timer);
    struct front *f = x->front;
    reach_look(f);
    if (propose_next(x)) /* the view has a new keyspace */
        return;
    if (cluster_state_epoch(f->reach->view->state) >= x->epoch)
        flush_close(x);
    else if (front_now_us(f) >= x->due_us || f->reach->view->removed)
        flush_fail(x, UNCONFIRMED_TEXT);
    else
        f->shard->env->ops->timer(f->shard->env, timer, front_now_us(f) + VIEW_WAIT_US);
}

static void on_decided(struct cluster_proposal *p, int st, const struct cluster_result *result)
{
    struct flush *x = container_of(p, struct flush, proposal);
    x->proposed = false;
    flush_log_decided(x->front->node, &x->request, st, result);
    bool follows = x->spared != 0 && x->epoch != 0; /* an earlier keyspace was flushed */
    bool flushed =
        x->spared != 0 && st == 0 && (result->st == 0 || (follows && result->st == ST_NOTFOUND));
    if (flushed && result->st == 0)
        x->epoch = result->epoch;
    if (flushed && propose_next(x))
        return;
    if (x->call == NULL) {
        flush_free(x);
    } else if (flushed) {
        flush_look(&x->timer);
    } else if (follows) {
        flush_fail(x, PARTIAL_TEXT);
    } else if (st == ST_CLOSED) {
        reply_error(x->call, "CLUSTERDOWN the cluster log has no leader: %s",
                    x->sessions  ? "no session was ended"
                    : x->history ? "HISTORY was not changed"
                                 : "nothing was flushed");
        flush_end(x);
    } else if (st != 0 && PLANTED(level_flush_undecided)) {
        flush_fail(x, UNCONFIRMED_TEXT);
    } else if (st != 0) {
        flush_fail(x, UNKNOWN_TEXT);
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

static bool needs_stamp(const struct call *c)
{
    uint64_t quorum = c->front->reach->quorum;
    return c->command->does == DO_flushall
               ? quorum != 0
               : c->command->does == DO_flushdb && (quorum >> c->db & 1);
}

static uint64_t stamp_now(const struct call *c)
{
    return quorums_flush_stamp(c->shard->node->groups[c->shard->id]);
}

bool route_flush_awaits_time(const struct call *c)
{
    return needs_stamp(c) && c->front->reach->view->clock_ok && stamp_now(c) == 0;
}

static void flush(struct call *c, bool all)
{
    const struct reach *r = c->front->reach;
    if (!route_layer_known(c))
        return;
    const struct cluster_keyspace *k = cluster_view_db(r->view, c->db);
    const uint64_t spared = all ? permit_flushall_spares(c->front, c->db) : 0;
    const uint32_t keyspace = spared != 0 ? cluster_view_db(r->view, 0)->id : all ? 0 : k->id;
    const uint64_t epoch = all ? 0 : k->epoch;
    uint64_t dbs = UINT64_C(1) << c->db;
    for (unsigned db = 0; all && db < NODE_SPACES; db++)
        if (r->spaces.keyspace[db] != 0)
            dbs |= UINT64_C(1) << db;
    uint64_t stamp = needs_stamp(c) ? stamp_now(c) : 0;
    if (stamp == 0 && needs_stamp(c)) {
        reply_error(c, "CLOCKSKEW a flush of a quorum keyspace needs the time, and no majority has "
                       "confirmed this node's clock: use another node, or try again");
        return;
    }
    session_touch_all(c->session, UINT64_C(1) << c->db);
    const struct cluster_command command = flush_command(keyspace, epoch, stamp);
    const struct flush_request request = flush_log_request(c, slice_str(all ? "*" : k->name));
    struct flush *x = begin(c, &command);
    x->dbs = spared != 0 ? 1 : dbs;
    x->spared = spared;
    x->stamp = stamp;
    x->request = request;
}

void route_flush_rehome(struct call *c, const struct cluster_keyspace *k, uint16_t home)
{
    struct cluster_command command = {
        .code = CLUSTER_HOME_FLUSH,
        .home_flush = {.keyspace = k->id, .epoch = k->epoch, .home = home}};
    if (home == k->home) /* the epoch guards against an old view */
        command = flush_command(k->id, k->epoch, 0);
    session_touch_all(c->session, UINT64_C(1) << k->place);
    const struct flush_request request = flush_log_request(c, slice_str(k->name));
    struct flush *x = begin(c, &command);
    x->dbs = UINT64_C(1) << k->place;
    x->rehomes = true;
    x->request = request;
}

void route_flush_history(struct call *c, const struct cluster_keyspace *k, uint32_t seconds)
{
    const struct cluster_command command = {
        .code = CLUSTER_HISTORY,
        .history = {.keyspace = k->id, .epoch = k->epoch, .seconds = seconds}};
    struct flush *x = begin(c, &command);
    x->dbs = UINT64_C(1) << k->place;
    x->history = true;
}

/* BACKUP ENDSESSIONS. The log refuses a feature that is on, and answers with its epoch. */
static void sessions(struct call *c)
{
    int64_t before_ms;
    const struct cluster_command command = {.code = CLUSTER_FEATURE,
                                            .feature = {.feature = WIRE_FEATURE_FLOOR}};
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
