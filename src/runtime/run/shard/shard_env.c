#include "run/shard/shard_env.h"

#include <time.h>

#include "host/committer.h"
#include "net/os.h"
#include "net/peers.h"
#include "node/shard_loan.h"
#include "run/shard/shard_thread.h"

#define LATCH_KEEP_US   200     /* how long a thread keeps a latch that another waits for */
#define LARGE_RECORD_US 2000000 /* to write a large record, and a new segment of the log */

static struct shard_thread *of_env(struct env *env)
{
    return container_of(env, struct shard_thread, env);
}

static uint64_t real_now_mono_us(struct env *env)
{
    return os_mono_us();
}

static uint64_t real_now_wall_ms(struct env *env)
{
    return loop_now(of_env(env)->loop).wall_ms;
}

static uint64_t real_now_wall_us(struct env *env)
{
    return os_clock_us(CLOCK_REALTIME);
}

static uint64_t real_ran_us(struct env *env)
{
    return os_clock_us(CLOCK_THREAD_CPUTIME_ID);
}

static uint64_t real_random(struct env *env)
{
    return os_random();
}

static int real_persist(struct env *env, struct log_batch *batch, uint64_t *ret_lsn)
{
    const struct shard_thread *t = of_env(env);
    return committer_append(t->shared->committer, t->shard->id, batch, ret_lsn);
}

static void real_upgrade(struct env *env, enum identity_mark mark)
{
    const struct shard_thread_shared *shared = of_env(env)->shared;
    shared->upgrade(shared->ctx, mark);
}

static uint64_t real_synced_lsn(struct env *env)
{
    return committer_synced_lsn(of_env(env)->shared->committer);
}

static void real_sync(struct env *env)
{
    struct shard_thread *t = of_env(env);
    sync_gather_ask(&t->sync, t->shard->now_us);
}

static int real_log_read(struct env *env, uint64_t lsn, struct buffer *scratch,
                         struct log_record *ret_record)
{
    return committer_read(of_env(env)->shared->committer, lsn, scratch, ret_record);
}

/* The frame is written at the end of the turn. */
static void real_send(struct env *env, uint64_t node, struct slice frame)
{
    struct shard_thread *t = of_env(env);
    if (t->shared->peers != NULL && peers_send(t->shared->peers, node, frame))
        t->sent = true;
    else
        metrics_add(&t->metrics->frames_dropped, 1);
}

static bool real_send_behind(struct env *env, uint64_t node, struct slice frame)
{
    struct shard_thread *t = of_env(env);
    if (t->shared->peers == NULL || !peers_send_behind(t->shared->peers, node, frame))
        return false;
    t->sent = true;
    return true;
}

static struct env_backlog real_backlog(struct env *env, uint64_t node)
{
    const struct peers *peers = of_env(env)->shared->peers;
    return peers != NULL ? peers_backlog(peers, node) : (struct env_backlog){0};
}

static uint32_t real_link(struct env *env, uint64_t node)
{
    const struct shard_thread *t = of_env(env);
    return t->shared->peers != NULL ? peers_link(t->shared->peers, node) : 0;
}

static uint64_t real_link_boot(struct env *env, uint64_t node)
{
    const struct peers *peers = of_env(env)->shared->peers;
    return peers != NULL ? peers_link_boot(peers, node) : 0;
}

static uint16_t real_link_version(struct env *env, uint64_t node)
{
    const struct peers *peers = of_env(env)->shared->peers;
    return peers != NULL ? peers_link_version(peers, node) : 0;
}

static enum env_tls real_tls(struct env *env, uint64_t node)
{
    const struct shard_thread *t = of_env(env);
    return t->shared->peers != NULL ? peers_tls(t->shared->peers, node) : ENV_TLS_FINE;
}

/* Not inlined, so that real_log_room() needs no stack frame. */
static __attribute__((noinline)) bool large_log_room(const struct shard_thread *t, uint64_t bytes)
{
    shard_memory_note_large(t, bytes);
    /* Set first, since committer_room() may wait for a new segment. */
    uint64_t until_us = os_mono_us() + LARGE_RECORD_US;
    uint64_t before_us = atomic_exchange(&t->shared->large_until_us, until_us);
    bool room = committer_room(t->shared->committer, t->shard->id, bytes);
    if (!room)
        atomic_compare_exchange_strong(&t->shared->large_until_us, &until_us, before_us);
    return room;
}

static bool real_log_room(struct env *env, uint64_t bytes)
{
    const struct shard_thread *t = of_env(env);
    if (likely(bytes <= LARGE_ABOVE_BYTES))
        return committer_room(t->shared->committer, t->shard->id, bytes);
    return large_log_room(t, bytes);
}

static int real_log_lack(struct env *env)
{
    const struct shard_thread *t = of_env(env);
    return committer_lack(t->shared->committer, t->shard->id);
}

static uint64_t real_log_end_lsn(struct env *env)
{
    return committer_end_lsn(of_env(env)->shared->committer);
}

static void real_work(struct env *env, struct work *work)
{
    executor_submit(&of_env(env)->owner, work);
}

static void real_timer(struct env *env, struct env_timer *timer, uint64_t due_us)
{
    loop_timer(of_env(env)->loop, timer, due_us);
}

static void real_timer_cancel(struct env *env, struct env_timer *timer)
{
    loop_timer_cancel(of_env(env)->loop, timer);
}

static bool real_post(struct env *env, unsigned shard, struct env_task *task, bool control)
{
    struct shard_thread *to = of_env(env)->shared->threads[shard];
    if (control) {
        shard_thread_post(to, task);
        return true;
    }
    of_env(env)->to_wake |= UINT64_C(1) << shard;
    return mailbox_put(&to->tasks, task);
}

static bool real_latch(struct env *env, unsigned shard, uint64_t until_us)
{
    return latch_take(&of_env(env)->shared->threads[shard]->latch, until_us);
}

static void real_unlatch(struct env *env, unsigned shard, bool wake)
{
    struct shard_thread *lender = of_env(env)->shared->threads[shard];
    of_env(env)->wanted_us = 0;
    latch_give(&lender->latch);
    if (wake) {
        atomic_store(&lender->turn_asked, true);
        loop_wake(lender->loop);
    }
}

/* A hand-over costs a write to the log and a switch of threads, and the turn may end by itself. */
static bool real_wanted(struct env *env, uint64_t shards)
{
    struct shard_thread *t = of_env(env);
    shard_foreach (i, shards) {
        if (!latch_wanted(&t->shared->threads[i]->latch))
            continue;
        uint64_t now_us = os_mono_us();
        if (t->wanted_us == 0)
            t->wanted_us = now_us;
        return now_us - t->wanted_us >= LATCH_KEEP_US;
    }
    return false;
}

static void real_unhold(struct env *env, unsigned shard)
{
    struct shard_thread *to = of_env(env)->shared->threads[shard];
    pthread_mutex_lock(&to->hold_lock);
    atomic_fetch_add_explicit(&to->unholds, 1, memory_order_seq_cst);
    pthread_cond_signal(&to->hold_ended);
    pthread_mutex_unlock(&to->hold_lock);
    loop_wake(to->loop);
}

static void real_shutdown(struct env *env, bool now)
{
    struct shard_thread_shared *shared = of_env(env)->shared;
    shared->shutdown(shared->ctx, now);
}

const struct env_ops shard_env_ops = {
    .now_mono_us = real_now_mono_us,
    .now_wall_ms = real_now_wall_ms,
    .now_wall_us = real_now_wall_us,
    .ran_us = real_ran_us,
    .random = real_random,
    .persist = real_persist,
    .upgrade = real_upgrade,
    .synced_lsn = real_synced_lsn,
    .sync = real_sync,
    .log_read = real_log_read,
    .send = real_send,
    .send_behind = real_send_behind,
    .backlog = real_backlog,
    .link = real_link,
    .link_boot = real_link_boot,
    .link_version = real_link_version,
    .tls = real_tls,
    .log_room = real_log_room,
    .log_lack = real_log_lack,
    .work = real_work,
    .timer = real_timer,
    .timer_cancel = real_timer_cancel,
    .log_end_lsn = real_log_end_lsn,
    .post = real_post,
    .unhold = real_unhold,
    .latch = real_latch,
    .unlatch = real_unlatch,
    .wanted = real_wanted,
    .shutdown = real_shutdown,
};
