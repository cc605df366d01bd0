#include "run/shard/shard_thread.h"

#include <errno.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "cluster/view/cluster_view.h"
#include "command/front.h"
#include "host/committer.h"
#include "net/os.h"
#include "net/peers.h"
#include "net/thread.h"
#include "node/shard_loan.h"
#include "node/timing.h"
#include "run/shard/shard_env.h"

#define CLIENTS_PASSED_MAX  16     /* to one thread; max-clients does not count them yet */
#define TASKS_MAX           65536  /* in a mailbox; beyond, the sender parks its client */
#define FRAMES_MAX          65536  /* from peers, beside their limit in bytes; beyond, lost */
#define ENGINE_TURN_US      100000 /* an idle shard's engine gets a turn so often */
#define LATCH_SPIN_US       20     /* about what sleeping and being woken takes */
#define FINISH_WORK_WAIT_US 1000
#define SETTLE_POLL_US      1000

static void engine_submit(struct work_queue *queue, struct work *work)
{
    executor_submit(&container_of(queue, struct shard_thread, work_queue)->owner, work);
}

static void owner_wake(struct executor_owner *owner)
{
    loop_wake(container_of(owner, struct shard_thread, owner)->loop);
}

static void tls_wake(struct executor_owner *owner)
{
    loop_wake(container_of(owner, struct shard_thread, tls.owner)->loop);
}

/* --- the turn --- */

/* Whether the thread waits for anything but a CPU. Returns false if that is unknown. */
static bool sleeps(const struct shard_thread *t)
{
    char path[64], state = 'R';
    snprintf(path, sizeof(path), "/proc/self/task/%d/stat", atomic_load(&t->tid));
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return false;
    bool known = fscanf(file, "%*d %*s %c", &state) == 1;
    fclose(file);
    return known && state != 'R';
}

struct busy_sample shard_thread_sample(struct shard_thread *t, uint64_t now_us)
{
    uint64_t turn_us = atomic_load_explicit(&t->turn_us, memory_order_acquire);
    if (turn_us == 0 || now_us < turn_us + BUSY_TURN_US)
        return (struct busy_sample){0};
    atomic_store_explicit(&t->late, true, memory_order_relaxed);
    return (struct busy_sample){.turn_us = now_us - turn_us,
                                .ran_us = os_clock_us(t->cpu_clock),
                                .sleeps = sleeps(t),
                                .held = atomic_load(&t->held),
                                .logs_large = now_us < atomic_load(&t->shared->large_until_us)};
}

static void clocks_catch_up(struct shard_thread *t)
{
    if (!atomic_exchange_explicit(&t->late, false, memory_order_relaxed) || !t->live)
        return;
    loop_clock_update(t->loop);
    shard_turn_late(t->shard);
}

/* Apart, so that the usual shard_thread_yield() is two tests. */
static __attribute__((noinline)) void yield(struct shard_thread *t)
{
    while (shard_held(t->shard)) {
        atomic_store(&t->held, true);
        pthread_mutex_lock(&t->hold_lock);
        while (atomic_load_explicit(&t->unholds, memory_order_relaxed) == t->unholds_seen)
            pthread_cond_wait(&t->hold_ended, &t->hold_lock);
        pthread_mutex_unlock(&t->hold_lock);
        atomic_store(&t->held, false);
        t->unholds_seen++;
        clocks_catch_up(t);
        shard_unheld(t->shard); /* the next claim may take it at once */
    }
    clocks_catch_up(t);
}

void shard_thread_yield(struct shard_thread *t)
{
    if (unlikely(shard_held(t->shard) || atomic_load_explicit(&t->late, memory_order_relaxed)))
        yield(t);
}

/* Once for all that the turn has posted so far. */
static void wake_others(struct shard_thread *t)
{
    shard_foreach (i, t->to_wake)
        loop_wake(t->shared->threads[i]->loop);
    t->to_wake = 0;
}

/* Before system calls: other shards may use this one's keys meanwhile. */
static void lend_begin(struct shard_thread *t)
{
    if (t->shared->count == 1)
        return;
    shard_thread_yield(t);
    t->lends = t->live && !cluster_view_clustered(t->shard->view);
    if (t->lends) {
        if (t->shard->committed_turn == t->shard->turn)
            atomic_store_explicit(&t->committed, true, memory_order_relaxed);
        shard_lend_begin(t->shard);
    }
    wake_others(t);
}

static inline void lend_end(struct shard_thread *t)
{
    if (atomic_load_explicit(&t->committed, memory_order_relaxed))
        atomic_store(&t->committed, false);
    if (!t->lends)
        return;
    if (!latch_take(&t->latch, 0)) {
        shard_lend_end(t->shard);
        loop_clock_update(t->loop);
    }
    t->lends = false;
}

static void send_all(struct shard_thread *t)
{
    if (t->sent)
        peers_flush(t->shared->peers);
    t->sent = false;
}

bool shard_thread_frame(struct shard_thread *t, struct peers_frame *frame)
{
    if (!mailbox_put(&t->frames, frame))
        return false;
    loop_wake(t->loop);
    return true;
}

static void take_frames(struct shard_thread *t, bool use)
{
    struct peers_frame *next;
    for (struct peers_frame *frame = mailbox_take(&t->frames); frame != NULL; frame = next) {
        next = frame->next;
        if (use && t->live && t->shared->frame != NULL) {
            sync_gather_frame(&t->sync);
            t->arrived_us = frame->arrived_us;
            t->shared->frame(t, slice_make(frame->bytes, frame->len));
            shard_thread_yield(t);
        }
        peers_frame_free(frame);
    }
}

static void run_tasks(struct shard_thread *t)
{
    if (t->pending == NULL)
        t->pending = mailbox_take(&t->tasks);
    while (t->pending != NULL) {
        struct env_task *task = t->pending;
        t->pending = task->next;
        task->run(task, t->shard);
        shard_thread_yield(t);
    }
}

static bool sync_moved(const struct shard_thread *t)
{
    return t->live && t->shared->committer != NULL &&
           (!list_empty(&t->conns.output) || t->grpc != NULL) &&
           committer_synced_lsn(t->shared->committer) != t->synced_lsn;
}

/* Asked by the loop just before it sleeps, after it announced that it does. */
static bool nothing_to_do(void *ctx)
{
    const struct shard_thread *t = ctx;
    return mailbox_empty(&t->tasks) && mailbox_empty(&t->frames) && !atomic_load(&t->turn_asked) &&
           mailbox_empty(&t->tls.owner.finished) &&
           (!t->live || mailbox_empty(&t->owner.finished)) && !sync_moved(t) &&
           !(t->live && (shard_held(t->shard) || shard_groups_waiting(t))) &&
           !atomic_load_explicit(&t->stop, memory_order_seq_cst);
}

static uint64_t sleep_us(const struct shard_thread *t)
{
    if (t->pending != NULL || t->to_wake != 0 || conn_any_runnable(&t->conns) ||
        grpc_conns_busy(t->grpc) || (t->live && (t->engine_busy || sync_gather_pending(&t->sync))))
        return 0;
    return t->live ? ENGINE_TURN_US : UINT64_MAX;
}

static void turn_begin(struct shard_thread *t)
{
    shard_thread_yield(t);
    if (!t->live)
        return;
    shard_turn_begin(t->shard);
    metrics_add(&t->metrics->turns, 1);
    if (t->shared->committer != NULL) {
        t->synced_lsn = committer_synced_lsn(t->shared->committer);
        shard_synced(t->shard, t->synced_lsn);
    }
}

static void log_flush_error(struct shard_thread *t)
{
    int error = engine_flush_error(t->shard->engine);
    bool same = error == atomic_load_explicit(&t->flush_error, memory_order_relaxed);
    atomic_store_explicit(&t->flush_error, error, memory_order_relaxed);
    atomic_store_explicit(&t->flush_failures, engine_flush_failures(t->shard->engine),
                          memory_order_release);
    if (likely(same))
        return;
    if (!t->shared->node->durable) {
        if (error < 0)
            shard_memory_warn(t);
    } else if (error < 0) {
        log_event(LOG_ERROR, "flush_failed", "shard=%u error=%s", t->id, status_text(error));
    } else {
        log_event(LOG_NOTICE, "flush_works_again", "shard=%u", t->id);
    }
}

/* In a cluster, a shard that waits for no sync neither starts one nor is woken by one. A home keeps
 * one shard syncing, and waking all the others would cost as much again. */
static inline bool ignores_syncs(const struct shard_thread *t)
{
    return t->shared->count > 1 && t->live && cluster_view_clustered(t->shard->view) &&
           t->shard->committed_turn == t->shard->turn && !shard_groups_await_sync(t);
}

static void sync_turn(struct shard_thread *t)
{
    if (t->shared->committer == NULL)
        return;
    if (sync_gather_pending(&t->sync) && sync_gather_over(&t->sync, os_mono_us())) {
        committer_sync_soon(t->shared->committer);
        t->groups.asked_lsn = committer_end_lsn(t->shared->committer);
    }
    /* Replies that do not need this sync do not wait for it; but who publishes is not answered
     * before the message is on its way. */
    if (committer_turn_syncs(t->shared->committer) && !ignores_syncs(t)) {
        bool replies = !front_hands_out(t->front), hurries = front_hurries(t->front);
        if (replies) {
            conn_flush_all(t);
            grpc_conns_flush(t->grpc);
        }
        lend_begin(t);
        if (replies)
            loop_submit(t->loop);
        if (unlikely(hurries))
            committer_hand_over(t->shared->committer);
        else
            committer_turn_ended(t->shared->committer);
        lend_end(t);
    }
    t->synced_lsn = committer_synced_lsn(t->shared->committer);
    shard_turn_settle(t->shard, t->synced_lsn);
}

static void turn_end(struct shard_thread *t)
{
    shard_thread_yield(t);
    if (!t->live) {
        front_turn_end(t->front, true);
        return;
    }
    shard_groups_turn(t);
    send_all(t); /* before the log is written: other nodes write theirs meanwhile (10.2.1) */
    bool limited = unlikely(t->memory.node_bytes != 0);
    if (limited)
        shard_memory_limit(t);
    if (unlikely(t->shard->now_us >= t->memory.check_us))
        shard_memory_check(t);
    if (cluster_view_clustered(t->shard->view))
        shard_memory_lend(t);
    t->engine_busy = shard_turn_end(t->shard);
    if (limited)
        shard_memory_publish(t);
    sync_turn(t);
    retention_cut(&t->groups.retention);
    atomic_store_explicit(&t->flushed_lsn, engine_flushed_lsn(t->shard->engine),
                          memory_order_release);
    engine_log_bytes(t->shard->engine,
                     atomic_load_explicit(&t->shared->log_bytes, memory_order_relaxed));
    atomic_store_explicit(&t->unflushed_bytes, engine_unflushed_bytes(t->shard->engine),
                          memory_order_relaxed);
    log_flush_error(t);
    if (unlikely(atomic_load_explicit(&t->late, memory_order_relaxed)))
        clocks_catch_up(t); /* callbacks of groups run scripts too, and logging takes time */
    front_turn_end(t->front, false);
}

static void turn(struct shard_thread *t)
{
    loop_wait(t->loop, sleep_us(t), nothing_to_do, t);
    atomic_store_explicit(&t->turn_us, loop_now(t->loop).mono_us, memory_order_release);
    if (loop_guest_called(t->loop))
        peers_visit(t->shared->peers);
    lend_end(t);
    atomic_store_explicit(&t->turn_asked, false, memory_order_relaxed);
    turn_begin(t);
    run_tasks(t);
    take_frames(t, true);
    if (t->live)
        executor_finish(&t->owner);
    conn_tls_turn(&t->tls);
    loop_dispatch(t->loop);
    conn_run_all(t);
    grpc_conns_run(t->grpc);
    if (t->shard->loans != 0)
        shard_return(t->shard); /* timers may take long */
    loop_fire_timers(t->loop);
    turn_end(t);
    send_all(t);
    conn_flush_all(t);
    grpc_conns_flush(t->grpc);
    if (ignores_syncs(t))
        atomic_store_explicit(&t->committed, true, memory_order_relaxed);
    lend_begin(t);
    loop_submit(t->loop);
    atomic_store_explicit(&t->turn_us, 0, memory_order_relaxed);
}

static void use_ring(struct shard_thread *t)
{
    int st = loop_use_ring(t->loop);
    if (st == 0)
        __atomic_add_fetch(&t->shared->node->io_uring_shards, 1, __ATOMIC_RELAXED);
    else /* it goes on with epoll */
        log_event(LOG_WARNING, "io_uring_failed", "shard=%u error=%s", t->id, status_text(st));
}

static void *body(void *argument)
{
    struct shard_thread *t = argument;
    thread_name("torc-shard");
    atomic_store(&t->tid, gettid());
    CHECK(pthread_getcpuclockid(pthread_self(), &t->cpu_clock) == 0);
    if (t->shared->io_uring)
        use_ring(t);
    loop_clock_update(t->loop);
    t->conns.ticked_us = loop_now(t->loop).mono_us;
    loop_timer(t->loop, &t->tick, loop_now(t->loop).mono_us + CONN_TICK_US);
    while (!atomic_load_explicit(&t->stop, memory_order_relaxed))
        turn(t);
    lend_end(t);
    loop_leave_ring(t->loop);
    return NULL;
}

static void on_tick(struct env_timer *timer)
{
    struct shard_thread *t = container_of(timer, struct shard_thread, tick);
    conn_tick_some(t);
    conn_tls_tick(&t->tls, t->shared->tls);
    atomic_store_explicit(&t->ticked_us, loop_now(t->loop).mono_us, memory_order_relaxed);
    loop_timer(t->loop, timer, timing_next_us(loop_now(t->loop).mono_us, CONN_TICK_US));
}

/* --- life --- */

int shard_thread_create(struct shard_thread_shared *shared, unsigned id,
                        struct shard_thread **ret_thread)
{
    struct loop *loop;
    int st = loop_create(&loop);
    if (st < 0)
        return st;
    struct shard_thread *t = mem_zalloc(sizeof(*t));
    t->env.ops = &shard_env_ops;
    t->work_queue.submit = engine_submit;
    t->shared = shared;
    t->id = id;
    t->loop = loop;
    t->metrics = &shared->node->metrics[id];
    t->tasks = mailbox_make(struct env_task, next, TASKS_MAX);
    t->frames = mailbox_make(struct peers_frame, next, FRAMES_MAX);
    t->tick.fire = on_tick;
    executor_owner_init(&t->owner, shared->executor, owner_wake);
    conn_tls_init(&t->tls, loop, shared->executor, t->metrics, tls_wake);
    conn_set_init(&t->conns);
    sever_set_init(&t->sockets);
    latch_init(&t->latch, shared->core_each ? LATCH_SPIN_US : 0);
    pthread_mutex_init(&t->hold_lock, NULL);
    pthread_cond_init(&t->hold_ended, NULL);
    shared->threads[id] = t;
    *ret_thread = t;
    return 0;
}

static void on_loads(void *budget, int64_t bytes)
{
    budget_add(budget, BUDGET_LOADED, bytes);
}

void shard_thread_attach(struct shard_thread *t, struct shard *shard, struct front *front)
{
    t->shard = shard;
    t->groups.retention.shard = shard;
    t->front = front;
    engine_watch_loads(shard->engine, on_loads, &shard->node->large.budget);
}

static void on_accepted(struct loop_listener *listener, int fd)
{
    struct shard_thread *t = listener->owner;
    if (fd >= 0 && atomic_load_explicit(&t->shared->stands_in, memory_order_acquire))
        t->shared->take_over(t->shared->ctx, fd);
    else if (fd >= 0)
        conn_accept(t, fd, NULL);
    else
        log_event(LOG_WARNING, "accept_failed", "error=%s", strerror(-fd));
}

struct passed_client {
    struct env_task task;
    struct shard_thread *thread;
    struct sever_socket socket;
};

static void take_passed(struct env_task *task, struct shard *on)
{
    struct passed_client *p = container_of(task, struct passed_client, task);
    atomic_fetch_sub(&p->thread->clients_passed, 1);
    if (sever_remove(&p->thread->sockets, &p->socket) || p->thread->conns.draining)
        close(p->socket.fd);
    else
        conn_accept(p->thread, p->socket.fd, NULL);
    free(p);
}

/* The Unix socket has one queue, so the thread that wakes first accepts a whole pool of
 * connections. It passes them round. */
static void on_accepted_unix(struct loop_listener *listener, int fd)
{
    struct shard_thread *t = listener->owner;
    struct shard_thread_shared *shared = t->shared;
    struct shard_thread *to =
        shared->threads[atomic_fetch_add(&shared->unix_accepts, 1) % shared->count];
    if (fd < 0 || to == t || atomic_load(&shared->stands_in) ||
        atomic_load(&to->clients_passed) >= CLIENTS_PASSED_MAX) {
        on_accepted(listener, fd);
        return;
    }
    struct passed_client *p = mem_alloc(sizeof(*p));
    *p = (struct passed_client){.task.run = take_passed, .thread = to};
    sever_add(&to->sockets, &p->socket, fd, NULL);
    atomic_fetch_add(&to->clients_passed, 1);
    shard_thread_post(to, &p->task);
}

int shard_thread_listen(struct shard_thread *t, int fd, bool is_unix)
{
    CHECK(t->listener_count == t->tcp_listener_count);
    if (!is_unix && t->listener_count == LISTENERS_MAX)
        return ST_LIMIT;
    struct loop_listener *listener = &t->listeners[t->listener_count];
    int st = loop_listen(t->loop, listener, fd, is_unix ? on_accepted_unix : on_accepted, t);
    if (st < 0)
        return st;
    t->listener_count++;
    t->tcp_listener_count += !is_unix;
    return 0;
}

int shard_thread_start(struct shard_thread *t)
{
    int err = thread_start(&t->thread, body, t);
    t->started = err == 0;
    return err == 0 ? 0 : status_from_errno(err);
}

void shard_thread_finish_work(struct shard_thread *t)
{
    if (executor_finish(&t->owner) == 0)
        usleep(FINISH_WORK_WAIT_US);
}

struct thread_call {
    struct env_task task;
    void (*fn)(struct shard_thread *t, void *ctx);
    void *ctx;
    struct shard_thread *thread;
    sem_t ran;
};

static void call_run(struct env_task *task, struct shard *on)
{
    struct thread_call *call = container_of(task, struct thread_call, task);
    call->fn(call->thread, call->ctx);
    sem_post(&call->ran); /* the last touch: the caller's stack may be gone now */
}

void shard_thread_post(struct shard_thread *t, struct env_task *task)
{
    mailbox_put_always(&t->tasks, task);
    loop_wake(t->loop);
}

void shard_thread_call(struct shard_thread *t, void (*fn)(struct shard_thread *t, void *ctx),
                       void *ctx)
{
    struct thread_call call = {.task.run = call_run, .fn = fn, .ctx = ctx, .thread = t};
    CHECK(t->started);
    sem_init(&call.ran, 0, 0);
    shard_thread_post(t, &call.task);
    while (sem_wait(&call.ran) < 0)
        CHECK(errno == EINTR);
    sem_destroy(&call.ran);
}

static void go_live(struct shard_thread *t, void *ctx)
{
    t->live = true;
    shard_turn_begin(t->shard); /* it runs inside a turn that began without one */
    grpc_conns_start(t->grpc);
}

void shard_thread_go_live(struct shard_thread *t)
{
    shard_thread_call(t, go_live, NULL);
}

void shard_thread_settle(struct shard_thread *t)
{
    while (shard_claims(t->shard) > 0)
        usleep(SETTLE_POLL_US);
}

void shard_thread_stop(struct shard_thread *t)
{
    if (t == NULL || !t->started)
        return;
    atomic_store_explicit(&t->stop, true, memory_order_seq_cst);
    loop_wake(t->loop);
    pthread_join(t->thread, NULL);
    t->started = false;
    take_frames(t, false);
}

void shard_thread_close(struct shard_thread *t)
{
    if (t == NULL || t->closed)
        return;
    CHECK(!t->started);
    t->closed = true;
    for (unsigned i = 0; i < t->listener_count; i++) {
        int fd = t->listeners[i].fd;
        loop_unlisten(t->loop, &t->listeners[i]);
        if (fd >= 0)
            close(fd);
    }
    conn_close_all(t);
    grpc_conns_close(t->grpc);
    loop_dispatch(t->loop);
    grpc_conns_free(t->grpc);
    t->grpc = NULL;
    conn_tls_free(&t->tls);
    if (t->groups.cluster_shard != NULL)
        cluster_shard_free(t->groups.cluster_shard);
    front_free(t->front);          /* after its sessions, and while its timers have a loop */
    groups_free(t->groups.groups); /* what the front had proposed is taken back by now */
    free(t->groups.leaders);
}

void shard_thread_free(struct shard_thread *t)
{
    if (t == NULL)
        return;
    shard_thread_close(t);
    loop_free(t->loop);
    latch_done(&t->latch);
    sever_set_done(&t->sockets);
    pthread_mutex_destroy(&t->hold_lock);
    pthread_cond_destroy(&t->hold_ended);
    free(t);
}
