/* Two tasks travel between the client's shard (home) and the keys' shard (owner):
 *
 *   task     home ─▶ owner: the wait is added     owner ─▶ home: it was woken or removed
 *   cancel   home ─▶ owner: it is removed         owner ─▶ home
 *
 * Home frees a trip when all tasks that it has sent are back. */
#include "relay/wait_shards.h"

#include <stdlib.h>

#include "base/mem.h"

struct trip {
    struct list_node link;  /* in the home shard's blocking.trips */
    struct wait_call *call; /* NULL: cancelled */
    unsigned away;          /* tasks that have not returned */

    struct front_group *group;
    struct shard *home, *owner;
    struct env_task task, cancel;

    /* While `task` is in flight, only the owner may use this field and those below. */
    struct wait *wait;
    struct wait_holder holder;
    bool cancelled;
};

static void pass(struct env_task *task, void (*run)(struct env_task *task, struct shard *on),
                 struct shard *from, struct shard *to)
{
    task->run = run;
    if (from == to)
        run(task, to);
    else
        CHECK(from->env->ops->post(from->env, to->id, task, true));
}

static void trip_free(struct trip *t)
{
    list_remove(&t->link);
    free(t->wait);
    free(t);
}

/* --- back at home --- */

static void task_back(struct env_task *task, struct shard *on)
{
    struct trip *t = container_of(task, struct trip, task);
    if (t->call != NULL)
        t->call->done(t->call, t->wait);
    if (--t->away == 0)
        trip_free(t);
}

static void cancel_back(struct env_task *task, struct shard *on)
{
    struct trip *t = container_of(task, struct trip, cancel);
    if (--t->away == 0)
        trip_free(t);
}

/* --- at the owner --- */

static int holder_read(struct wait_holder *h, const struct key *key, struct record *ret_record)
{
    const struct shard *shard = container_of(h, struct trip, holder)->owner;
    int st = engine_look(shard->engine, key, ret_record);
    return st == 0 && !record_live(ret_record, shard->now_ms) ? ST_NOTFOUND : st;
}

static void holder_woken(struct wait_holder *h)
{
    struct trip *t = container_of(h, struct trip, holder);
    pass(&t->task, task_back, t->owner, t->home);
}

static void task_arrived(struct env_task *task, struct shard *on)
{
    struct trip *t = container_of(task, struct trip, task);
    if (t->cancelled)
        holder_woken(&t->holder);
    else
        waits_add(t->group->fronts[on->id], t->wait, &t->holder);
}

static void cancel_arrived(struct env_task *task, struct shard *on)
{
    struct trip *t = container_of(task, struct trip, cancel);
    t->cancelled = true;
    if (t->wait->holder != NULL) {
        waits_remove(t->wait);
        holder_woken(&t->holder);
    }
    /* `away` still counts the cancel, so `t` is valid. NOLINTNEXTLINE(clang-analyzer-*) */
    pass(&t->cancel, cancel_back, t->owner, t->home);
}

/* --- from home --- */

static void send(struct front *f, struct wait_call *call, struct wait *w)
{
    struct trip *t = call->transport = mem_alloc(sizeof(*t));
    *t = (struct trip){
        .call = call,
        .away = 1,
        .group = f->group,
        .home = f->shard,
        .owner = node_shard(f->node, node_shard_index(f->node, w->rows[0].key.partition)),
        .wait = w,
        .holder = {.read = holder_read, .woken = holder_woken},
    };
    list_push_back(&f->blocking.trips, &t->link);
    pass(&t->task, task_arrived, t->home, t->owner);
}

static void cancel(struct wait_call *call)
{
    struct trip *t = call->transport;
    t->call = NULL;
    t->away++;
    pass(&t->cancel, cancel_arrived, t->home, t->owner);
}

static uint32_t keyspace(const struct front *f, unsigned db)
{
    return node_keyspace(f->node, db);
}

/* Called after all shards have stopped. */
static void free_all(struct front *f)
{
    list_foreach_safe (node, spare, &f->blocking.trips) {
        struct trip *t = list_entry(node, struct trip, link);
        waits_remove(t->wait);
        trip_free(t);
    }
}

const struct wait_transport wait_shards = {
    .send = send,
    .cancel = cancel,
    .keyspace = keyspace,
    .free = free_all,
};
