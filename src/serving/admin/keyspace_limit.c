#include "admin/keyspace_limit.h"

#include "base/mem.h"
#include "base/number.h"
#include "call/db_number.h"
#include "command/dispatch.h"
#include "command/pending.h"
#include "command/session_state.h"
#include "node/sizes.h"

#define COUNT_POLL_US 20000
#define COUNT_US_MAX  60000000

struct size_limit keyspace_limit_after(const struct keyspace_options *o, struct size_limit old)
{
    struct size_limit limit = {.bytes = o->has_maxsize ? o->limit.bytes : old.bytes};
    if (o->has_policy || limit.bytes != 0)
        limit.policy = o->has_policy ? o->limit.policy : old.policy;
    return limit;
}

bool keyspace_limit_fits(struct call *c, struct size_limit limit, bool history)
{
    if (!size_limit_valid(limit))
        reply_error(c, "ERR POLICY %s needs a MAXSIZE above 0", size_policy_name(limit.policy));
    else if (limit.bytes != 0 && !c->node->durable)
        reply_error(c, "ERR MAXSIZE needs persistence. Without it, the settings maxmemory and "
                       "maxmemory-policy limit all keyspaces together");
    else if (size_limit_evicts(limit) && history)
        reply_error(c, "ERR " SIZE_LIMIT_HISTORY_TEXT);
    else
        return true;
    return false;
}

const char *keyspace_limit_policy(const struct call *c)
{
    if (node_loading(c->node) || c->node->keyspaces.limit[c->db].bytes == 0)
        return NULL;
    const struct session *s = c->in_script ? NULL : c->session;
    if (s != NULL && session_space_gone(s)) /* another keyspace has taken its place */
        return NULL;
    return size_policy_name(c->node->keyspaces.limit[c->db].policy);
}

/* --- waiting for the size --- */

struct count { /* the call's state */
    struct env_timer timer;
    struct call *call;
    uint64_t due_us;
};

static void on_poll(struct env_timer *timer)
{
    struct count *x = container_of(timer, struct count, timer);
    struct call *c = x->call;
    uint64_t now_us = front_now_us(c->front);
    int db = db_by_name(c->shard, call_arg(c, 2));
    c->pending->again = db < 0 || sizes_of(c->node, (unsigned)db).known;
    if (!c->pending->again && now_us < x->due_us) {
        sizes_want(c->node, (unsigned)db, now_us);
        c->shard->env->ops->timer(c->shard->env, timer, now_us + COUNT_POLL_US);
        return;
    }
    if (!c->pending->again)
        reply_error(c,
                    "TRYAGAIN the keyspace is still being counted, or a partition has no leader: "
                    "nothing was changed. Send the command again, or add FORCE to evict "
                    "whatever exceeds MAXSIZE");
    call_resume(c);
}

static void on_cancel(struct call *c)
{
    struct count *x = c->state;
    c->shard->env->ops->timer_cancel(c->shard->env, &x->timer);
}

static void await_size(struct call *c)
{
    struct count *x = c->state = mem_alloc(sizeof(*x));
    uint64_t now_us = front_now_us(c->front);
    *x = (struct count){.timer.fire = on_poll, .call = c, .due_us = now_us + COUNT_US_MAX};
    call_suspend(c, on_cancel);
    c->shard->env->ops->timer(c->shard->env, &x->timer, now_us);
}

/* A full cache is mostly a little above its limit, and setting that again needs no FORCE. */
static bool evicts_more(struct size_limit limit, struct size_limit old)
{
    return size_limit_evicts(limit) &&
           (!size_limit_evicts(old) || limit.bytes < old.bytes ||
            (size_limit_is_volatile(old) && !size_limit_is_volatile(limit)));
}

bool keyspace_limit_confirmed(struct call *c, unsigned db, const struct keyspace_options *o,
                              struct size_limit old)
{
    const struct size_limit limit = keyspace_limit_after(o, old);
    const struct keyspace_size size = sizes_of(c->node, db);
    char held[NUMBER_SIZE_TEXT_BYTES], excess[NUMBER_SIZE_TEXT_BYTES];
    struct slice name = call_arg(c, 2);
    if (o->force || !evicts_more(limit, old) || (size.known && size.bytes <= limit.bytes))
        return true;
    if (size.known)
        reply_error(c,
                    "ERR keyspace %.*s holds %s, so this limit evicts up to %s of its keys: add "
                    "FORCE to do it",
                    (int)name.len, (const char *)name.data, number_format_size(held, size.bytes),
                    number_format_size(excess, size.bytes - limit.bytes));
    else if (c->pending != NULL)
        await_size(c);
    else /* a standalone node lets its shards go meanwhile */
        c->parked = dispatch_before(c->session, c, await_size);
    return false;
}
