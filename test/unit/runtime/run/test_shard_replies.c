/* When a shard's thread sends replies relative to its log syncs, under `fsync always`. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <arpa/inet.h>
#include <cmocka.h>
#include <dirent.h>
#include <poll.h>
#include <sched.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "call/call.h"
#include "call/handlers.h"
#include "catalog/command.h"
#include "command/front.h"
#include "command/pending.h"
#include "host/committer.h"
#include "host/disk_posix.h"
#include "node/config.h"
#include "run/shard/shard_thread.h"

#define PARTITIONS 16
#define WAIT_MS    60000 /* a longer wait is a failure */
#define QUICK_US   1000  /* SYNC_QUICK_US of committer.c */

static struct shard_thread_shared shared;
static struct settings *settings;
static struct front_group *fronts;
static struct disk *disk;
static const struct disk_ops *real_ops;
static struct disk_ops ops;
static char path[64];
static atomic_bool gated; /* the thread's next sync waits for `go` */
static atomic_uint syncs_by_shard;
static sem_t entered, go;

/* A sync so fast that the shard's thread runs it inline. */
static int quick_sync(struct disk_file *file)
{
    struct timespec begin, now;
    clock_gettime(CLOCK_MONOTONIC, &begin);
    do {
        clock_gettime(CLOCK_MONOTONIC, &now);
    } while (now.tv_sec == begin.tv_sec && now.tv_nsec < begin.tv_nsec + 5000);
    struct shard_thread *t = shared.threads[0];
    if (t == NULL || !t->started || !pthread_equal(pthread_self(), t->thread))
        return 0;
    atomic_fetch_add(&syncs_by_shard, 1);
    if (atomic_exchange(&gated, false)) {
        sem_post(&entered);
        sem_wait(&go);
    }
    return 0;
}

static int on_replay(void *ctx, const struct log_record *record)
{
    return 0;
}

static void disk_open(void)
{
    strcpy(path, "/tmp/torc-replies-XXXXXX");
    assert_non_null(mkdtemp(path));
    assert_int_equal(disk_posix_open(path, false, &disk), 0);
    real_ops = disk->ops;
    ops = *real_ops;
    ops.sync = quick_sync;
    disk->ops = &ops;
}

static int setup(void **state)
{
    struct node_options options = {.shards = 1,
                                   .partitions = PARTITIONS,
                                   .hash_seed = 1,
                                   .durable = true,
                                   .commit_on_sync = true};
    struct shard_thread *t;
    sem_init(&entered, 0, 0);
    sem_init(&go, 0, 0);
    options.settings = settings = settings_new();
    assert_int_equal(node_create(&options, &shared.node), 0);
    assert_int_equal(executor_create(1, 1, &shared.executor), 0);
    handlers_register();
    fronts = front_group_create(shared.node);
    shared.count = 1;
    atomic_store(&shared.clients_max, 100);
    assert_int_equal(shard_thread_create(&shared, 0, &t), 0);
    disk_open();
    struct log_options log_options = {
        .log_id = 7, .segment_bytes = LOG_SEGMENT_BYTES_MIN * 64, .create = true};
    struct log_callbacks callbacks = {.replay = on_replay};
    struct log_recovery report;
    struct log *log;
    assert_int_equal(log_open(disk, &log_options, &callbacks, &report, &log), 0);
    struct committer_options committer = {.policy = FSYNC_ALWAYS, .shards = 1};
    assert_int_equal(committer_create(disk, log, &committer, &shared.committer), 0);
    struct engine *engine;
    struct shard *shard;
    struct engine_options engine_options = {.work = &t->work_queue,
                                            .shards = 1,
                                            .partitions = PARTITIONS,
                                            .table_bytes = 64 << 20,
                                            .cache_bytes = 1 << 20};
    assert_int_equal(engine_create(&engine_options, &engine), 0);
    assert_int_equal(shard_create(shared.node, &t->env, 0, engine, &shard), 0);
    shard_thread_attach(t, shard, front_create(fronts, shard));
    assert_int_equal(shard_thread_start(t), 0);
    shard_thread_go_live(t);
    return 0;
}

static int teardown(void **state)
{
    struct shard_thread *t = shared.threads[0];
    sem_post(&go); /* a failed test may have left the thread waiting */
    shard_thread_stop(t);
    executor_free(shared.executor);
    struct shard *shard = t->shard;
    shard_thread_free(t);
    shared.threads[0] = NULL;
    assert_int_equal(committer_close(shared.committer), 0);
    engine_free(shard->engine);
    shard_free(shard);
    front_group_free(fronts);
    node_free(shared.node);
    settings_unref(settings);
    disk->ops = real_ops;
    disk_posix_close(disk);
    DIR *dir = opendir(path);
    for (struct dirent *entry; (entry = readdir(dir)) != NULL;)
        unlinkat(dirfd(dir), entry->d_name, 0);
    closedir(dir);
    rmdir(path);
    return 0;
}

/* --- clients --- */

static void accept_one(struct shard_thread *t, void *ctx)
{
    conn_accept(t, *(int *)ctx, NULL);
}

static int connect_client(void)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof(at);
    int listener = socket(AF_INET, SOCK_STREAM, 0), client = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(listener, (struct sockaddr *)&at, len), 0);
    assert_int_equal(listen(listener, 1), 0);
    assert_int_equal(getsockname(listener, (struct sockaddr *)&at, &len), 0);
    assert_int_equal(connect(client, (struct sockaddr *)&at, len), 0);
    int served = accept4(listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    assert_true(served >= 0);
    close(listener);
    shard_thread_call(shared.threads[0], accept_one, &served);
    return client;
}

static void say(int client, const char *text)
{
    CHECK(write(client, text, strlen(text)) == (ssize_t)strlen(text));
}

static void expect(int client, const char *reply)
{
    char got[64] = "";
    struct pollfd readable = {.fd = client, .events = POLLIN};
    assert_int_equal(poll(&readable, 1, WAIT_MS), 1);
    assert_true(read(client, got, sizeof(got) - 1) > 0);
    assert_string_equal(got, reply);
}

static int clients[2];

/* Runs on the shard's thread, so that both commands are read in one turn. */
static void say_both(struct shard_thread *t, void *other)
{
    atomic_store(&gated, true);
    say(clients[0], "SET key value\r\n");
    say(clients[1], other);
}

static uint64_t sync_us_total(void)
{
    struct committer_stats stats;
    committer_stats(shared.committer, &stats);
    return stats.sync_us_total;
}

/* Writes until the next sync is sure to run on the shard's thread: the last one did, and was too
 * fast to raise the mean above the limit. An earlier gated sync may have raised it. */
static void learn_how_quick_the_disk_is(void)
{
    unsigned syncs;
    uint64_t total_us;
    do {
        syncs = atomic_load(&syncs_by_shard);
        total_us = sync_us_total();
        say(clients[0], "SET key before\r\n");
        expect(clients[0], "+OK\r\n");
    } while (atomic_load(&syncs_by_shard) == syncs || sync_us_total() - total_us >= QUICK_US);
}

static void wait_for_gated_sync(void)
{
    struct timespec until;
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += WAIT_MS / 1000;
    assert_int_equal(sem_timedwait(&entered, &until), 0);
}

static void test_a_reply_waits_only_for_what_it_shows(void **state)
{
    char byte;
    clients[0] = connect_client();
    clients[1] = connect_client();
    learn_how_quick_the_disk_is();
    shard_thread_call(shared.threads[0], say_both, "PING\r\n");
    wait_for_gated_sync();
    expect(clients[1], "+PONG\r\n");
    assert_int_equal(recv(clients[0], &byte, 1, MSG_DONTWAIT), -1);
    sem_post(&go);
    expect(clients[0], "+OK\r\n");
    close(clients[0]);
    close(clients[1]);
}

/* The reply to PUBLISH follows the delivery. Otherwise the next message could overtake this one. */
static void test_who_publishes_is_answered_behind_the_message(void **state)
{
    char byte;
    int subscriber = connect_client();
    clients[0] = connect_client();
    clients[1] = connect_client();
    learn_how_quick_the_disk_is();
    say(subscriber, "SUBSCRIBE news\r\n");
    expect(subscriber, "*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n");
    shard_thread_call(shared.threads[0], say_both, "PUBLISH news x\r\n");
    wait_for_gated_sync();
    assert_int_equal(recv(clients[1], &byte, 1, MSG_DONTWAIT), -1);
    sem_post(&go);
    expect(subscriber, "*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$1\r\nx\r\n");
    expect(clients[1], ":1\r\n");
    expect(clients[0], "+OK\r\n");
    close(subscriber);
    close(clients[0]);
    close(clients[1]);
}

static _Atomic(struct call *) suspended;

static void cancelled(struct call *c)
{
}

static void cmd_waits(struct call *c)
{
    call_suspend(c, cancelled);
    atomic_store(&suspended, c);
}

static void resume(struct env_timer *timer)
{
    reply_ok(atomic_load(&suspended));
    call_resume(atomic_load(&suspended));
}

/* The next turn reads the SET. Its timers fire after all sessions have run. */
static void say_and_resume(struct env_timer *timer)
{
    struct loop *loop = shared.threads[0]->loop;
    atomic_store(&gated, true);
    say(clients[0], "SET key value\r\n");
    timer->fire = resume;
    loop_timer(loop, timer, loop_now(loop).mono_us);
}

static void arm(struct shard_thread *t, void *timer)
{
    loop_timer(t->loop, timer, loop_now(t->loop).mono_us);
}

/* Mimics the reply to a cluster write, which is applied after the turn's sessions have run. */
static void test_a_late_reply_leaves_in_its_turn(void **state)
{
    command_bind(DO_save, cmd_waits);
    clients[0] = connect_client();
    clients[1] = connect_client();
    learn_how_quick_the_disk_is();
    struct env_timer timer = {.fire = say_and_resume};
    say(clients[1], "SAVE\r\n");
    while (atomic_load(&suspended) == NULL)
        sched_yield();
    shard_thread_call(shared.threads[0], arm, &timer);
    wait_for_gated_sync();
    expect(clients[1], "+OK\r\n");
    sem_post(&go);
    expect(clients[0], "+OK\r\n");
    close(clients[0]);
    close(clients[1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_reply_waits_only_for_what_it_shows),
        cmocka_unit_test(test_who_publishes_is_answered_behind_the_message),
        cmocka_unit_test(test_a_late_reply_leaves_in_its_turn),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
