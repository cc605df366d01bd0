/* WAIT and WAITAOF: how many copies have the connection's earlier writes.
 *
 * A write is acknowledged only when its replicas have it, so neither command waits for other nodes.
 * WAITAOF waits in one case: this node has the only copy, and replies before it syncs. It then
 * requests a sync of the commit log, whatever `fsync` says. */
#include "base/mem.h"
#include "base/number.h"
#include "call/handlers.h"
#include "cluster/state/cluster_numbers.h"
#include "command/cluster_call.h"
#include "command/pending.h"
#include "command/session_state.h"
#include "ring/slot.h"

#define SYNC_POLL_US 500

/* How many replicas beside one surely have what was acknowledged, whatever the key: a majority, or
 * as many as a keyspace of MODE quorum has writes wait for. */
static unsigned other_replicas(const struct call *c, const struct cluster_view *view,
                               const struct cluster_keyspace *k)
{
    struct cluster_numbers n = cluster_numbers(view->state, k);
    unsigned owners = cluster_look_owners(view, k->layer);
    unsigned level = cluster_level_replicas((enum cluster_level)c->level, n.replicas);
    unsigned have = level != 0 ? level : n.write;
    if (n.replicas == 0 || owners == 0 || have == n.replicas / 2u + 1)
        return owners / 2;
    return (have < owners ? have : owners) - 1;
}

/* NULL on a standalone node. */
static const struct cluster_keyspace *selected_keyspace(struct call *c)
{
    return cluster_look_known(c) ? cluster_view_db(c->shard->view, c->db) : NULL;
}

static bool parse_timeout(struct call *c, int64_t *ret_ms)
{
    if (number_parse_i64(call_arg(c, c->argc - 1), ret_ms) < 0)
        reply_error(c, "ERR timeout is not an integer or out of range");
    else if (*ret_ms < 0)
        reply_error(c, "ERR timeout is negative");
    else
        return true;
    return false;
}

void cmd_wait(struct call *c)
{
    int64_t replicas, timeout_ms;
    if (!call_arg_i64(c, 1, &replicas) || !parse_timeout(c, &timeout_ms))
        return;
    const struct cluster_keyspace *k = selected_keyspace(c);
    reply_int(c, k != NULL ? other_replicas(c, c->shard->view, k) : 0);
}

/* --- WAITAOF --- */

struct sync_wait {
    struct env_timer timer;
    struct call *call;
    uint64_t turn; /* the writes are in the log once this turn is committed */
    uint64_t lsn;  /* the log's end after that; 0: not known yet */
    uint64_t begin_us;
    uint64_t timeout_ms; /* 0: none */
};

static void reply_synced(struct call *c, bool local, unsigned replicas)
{
    reply_array(c, 2);
    reply_int(c, local);
    reply_int(c, replicas);
}

static void sync_poll(struct env_timer *timer)
{
    struct sync_wait *w = container_of(timer, struct sync_wait, timer);
    struct call *c = w->call;
    struct env *env = c->shard->env;
    uint64_t now_us = front_now_us(c->front);
    if (w->lsn == 0 && c->shard->committed_turn >= w->turn) {
        w->lsn = env->ops->log_end_lsn(env);
        env->ops->sync(env);
    }
    bool synced = w->lsn != 0 && env->ops->synced_lsn(env) >= w->lsn;
    if (synced || (w->timeout_ms != 0 && (now_us - w->begin_us) / 1000 >= w->timeout_ms)) {
        reply_synced(c, synced, 0);
        call_resume(c);
    } else {
        env->ops->timer(env, timer, now_us + SYNC_POLL_US);
    }
}

static void sync_cancel(struct call *c)
{
    struct sync_wait *w = c->state;
    c->shard->env->ops->timer_cancel(c->shard->env, &w->timer);
}

static void sync_begin(struct call *c, uint64_t timeout_ms)
{
    struct sync_wait *w = c->state = mem_alloc(sizeof(*w));
    *w = (struct sync_wait){.timer.fire = sync_poll,
                            .call = c,
                            .turn = c->shard->turn,
                            .begin_us = front_now_us(c->front),
                            .timeout_ms = timeout_ms};
    call_suspend(c, sync_cancel);
    c->shard->env->ops->timer(c->shard->env, &w->timer, w->begin_us);
}

static bool log_is_synced(const struct shard *s)
{
    return log_batch_bytes(&s->batch) == 0 &&
           s->env->ops->synced_lsn(s->env) >= s->env->ops->log_end_lsn(s->env);
}

/* Quorum keyspaces and single replicas follow `fsync` instead. */
static bool syncs_before_reply(const struct cluster_view *view, const struct cluster_keyspace *k)
{
    return !cluster_state_is_quorum(view->state, k->layer) &&
           cluster_look_owners(view, k->layer) > 1;
}

static bool has_used_layer(const struct call *c, unsigned layer)
{
    const uint64_t *touched = c->session != NULL ? c->session->touched : NULL;
    for (unsigned i = 0; touched != NULL && i < c->node->partitions; i++) {
        unsigned place = slot_place(layer, i, c->node->partitions);
        if (touched[place / 64] >> place % 64 & 1)
            return true;
    }
    return false;
}

/* The least durable of the selected keyspace and those that the connection has used. */
static const struct cluster_keyspace *weakest_keyspace(struct call *c)
{
    const struct cluster_view *view = c->shard->view;
    const struct cluster_keyspace *weakest = selected_keyspace(c);
    if (weakest == NULL || !syncs_before_reply(view, weakest))
        return weakest;
    unsigned count;
    const struct cluster_keyspace *all = cluster_state_keyspaces(view->state, &count);
    for (const struct cluster_keyspace *k = all; k < all + count; k++) {
        if (k->layer == weakest->layer || !has_used_layer(c, k->layer))
            continue;
        if (!syncs_before_reply(view, k))
            return k;
        if (other_replicas(c, view, k) < other_replicas(c, view, weakest))
            weakest = k;
    }
    return weakest;
}

static bool has_other_members(const struct cluster_view *view)
{
    unsigned count;
    cluster_state_members(view->state, &count);
    return count > 1;
}

/* WAITAOF numlocal numreplicas timeout */
void cmd_waitaof(struct call *c)
{
    int64_t local, replicas, timeout_ms;
    if (!call_arg_range(c, 1, 0, 1, NULL, &local) ||
        !call_arg_range(c, 2, 0, INT64_MAX, "ERR value is out of range, must be positive",
                        &replicas) ||
        !parse_timeout(c, &timeout_ms))
        return;
    const struct cluster_keyspace *k = weakest_keyspace(c);
    const struct cluster_view *view = c->shard->view;
    bool always = call_settings(c)->fsync == FSYNC_ALWAYS;
    if (!c->node->durable && local)
        reply_error(c,
                    "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.");
    else if (!c->node->durable)
        reply_synced(c, false, 0);
    else if (k == NULL && cluster_look_clustered(c))
        reply_error(c, "ERR WAITAOF covers the selected keyspace, which this node does not know: "
                       "select the one that you wrote to");
    else if (k != NULL && syncs_before_reply(view, k))
        reply_synced(c, true, other_replicas(c, view, k));
    else if (k != NULL && has_other_members(view))
        reply_error(c, "ERR WAITAOF needs a connection that uses only strong keyspaces with "
                       "several replicas: for others, set fsync to always on all nodes instead");
    else if (always || c->in_exec)
        reply_synced(c, always, 0);
    else if (!local)
        reply_synced(c, log_is_synced(c->shard), 0);
    else
        sync_begin(c, (uint64_t)timeout_ms);
}
