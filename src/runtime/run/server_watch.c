/* A watchdog thread that detects a hung disk under the data directory. The writing threads can't,
 * because they are blocked. The probe writes the first bytes of torc.lock, whose content is unused.
 *
 * While a shard's thread is blocked, the watchdog answers new clients in its place
 * (run/shard/stand_in.h). It accepts from that thread's listening sockets. The other shards also
 * pass it their new clients, because most commands need all shards. Once the disk counts as hung,
 * the watchdog also severs a blocked thread's own clients (run/shard/sever.h).
 *
 * The watchdog needs almost no CPU time. So when it wakes late, the host has stalled the whole
 * process, however busy the shards are (cluster/driver/cluster_slow.h). */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/logger.h"
#include "base/mem.h"
#include "base/redis_version.h"
#include "base/status.h"
#include "command/abandoned.h"
#include "command/access/auth.h"
#include "command/stranded.h"
#include "host/disk_watch.h"
#include "net/os.h"
#include "net/thread.h"
#include "run/cluster/server_cluster.h"
#include "run/server_private.h"
#include "run/shard/conn_admit.h"
#include "run/shard/stand_in.h"

#define STILL_MS       800 /* a shard's thread is stalled after this long without a turn */
#define DISK_SLOW_MS   500 /* a stall is blamed on the disk if a probe has waited this long */
#define ACCEPTS_A_TURN 16
#define STALL_US_MIN   25000   /* a shorter delay is ordinary scheduling */
#define STALL_US_MAX   1000000 /* a longer one is a pause, which elections deal with */

struct server_watch {
    struct server *server;
    struct disk_watch *disk;
    struct stand_in *stand_in;
    pthread_t thread;
    atomic_bool stop;
    int given[2];        /* a pipe with the descriptors of clients, from shards' threads */
    uint64_t looked_ms;  /* monotonic time of the last any_still() */
    uint64_t closing_us; /* since when stranded clients are closed; 0: they are not */
    struct {
        uint64_t turns;
        unsigned still_ms;
    } shards[NODE_SHARDS_MAX];
};

/* --- the disk --- */

static void probe(void *ctx)
{
    const struct server_watch *w = ctx;
    uint64_t now_ms = os_mono_ms();
    int fd = w->server->dir.lock_fd;
    /* An error also shows that the disk responds. Real writes will hit the error themselves. */
    if (pwrite(fd, &now_ms, sizeof(now_ms), 0) > 0)
        (void)!fdatasync(fd);
}

static uint64_t synced(void *ctx)
{
    return committer_synced_lsn(((struct server_watch *)ctx)->server->shared.committer);
}

static void tell(struct server_watch *w, bool hung)
{
    struct node *node = w->server->shared.node;
    if (hung == node_disk_hung(node))
        return;
    __atomic_store_n(&node->disk_hung, hung, __ATOMIC_RELAXED);
    if (hung)
        log_event(
            LOG_ERROR, "disk_hung",
            "text=the disk of the data directory does not answer: writes here wait, and other "
            "nodes take over what this one leads");
    else
        log_event(LOG_NOTICE, "disk_answers", "");
}

/* --- in place of shards' threads --- */

static bool needs_password(void *ctx)
{
    return auth_needed(((struct server_watch *)ctx)->server->shared.node);
}

/* Audited logins are left to a shard's thread, which writes the audit line. */
static bool knows_users(void *ctx)
{
    const struct server *server = ((struct server_watch *)ctx)->server;
    const struct settings *s = server->settings;
    bool noted = s->audit_log_file[0] != '\0' &&
                 (config_audit_classes(slice_str(s->audit_log)) & AUDIT_AUTH) != 0;
    return !noted && auth_known(server->shared.node);
}

static bool matches(void *ctx, struct slice password)
{
    struct server *server = ((struct server_watch *)ctx)->server;
    const struct node *node = server->shared.node;
    struct users *users = server_users_now(server);
    bool right =
        !auth_needed(node) || auth_user(node, users, slice_str(USERS_DEFAULT), password) != NULL;
    users_unref(users);
    return right;
}

static bool clustered(void *ctx)
{
    const struct server *server = ((struct server_watch *)ctx)->server;
    return server_clustered(server) && !settings_one_redis(server->settings);
}

static const char *version(void *ctx)
{
    return redis_version(settings_redis_74(((struct server_watch *)ctx)->server->settings)).text;
}

static enum config_tls tls(void *ctx)
{
    const struct node *node = ((struct server_watch *)ctx)->server->shared.node;
    return (enum config_tls)__atomic_load_n(&node->settings, __ATOMIC_ACQUIRE)->tls;
}

struct back_task {
    struct env_task task;
    struct shard_thread *thread;
    struct conn_talk talk;
    int fd;
    uint8_t input[];
};

static void run_back(struct env_task *task, struct shard *s)
{
    struct back_task *b = container_of(task, struct back_task, task);
    conn_accept(b->thread, b->fd, &b->talk);
    free(b);
}

static void give_back(void *ctx, int fd, const struct conn_talk *talk)
{
    const struct shard_thread_shared *shared = &((struct server_watch *)ctx)->server->shared;
    struct back_task *b = mem_zalloc(sizeof(*b) + talk->input.len);
    *b = (struct back_task){
        {.run = run_back}, shared->threads[(unsigned)fd % shared->count], *talk, fd};
    if (talk->input.len > 0)
        memcpy(b->input, talk->input.data, talk->input.len);
    b->talk.input = slice_make(b->input, talk->input.len);
    shard_thread_post(b->thread, &b->task);
}

/* Called by a running shard's thread to pass on a new client while another shard is blocked. */
static void take_over(void *ctx, int fd)
{
    const struct server_watch *w = ((struct server *)ctx)->watch;
    if (write(w->given[1], &fd, sizeof(fd)) != sizeof(fd))
        close(fd);
}

static void welcome(struct server_watch *w, int fd)
{
    bool is_unix;
    if (conn_welcome(&w->server->shared, fd, &is_unix))
        stand_in_take(w->stand_in, fd, is_unix);
}

/* Clients that shards' threads handed over. One may be handed over just as the stand-in ends: it
 * goes back to a shard's thread. */
static void take_given(struct server_watch *w, bool stands_in)
{
    const struct conn_talk nothing = {0};
    int fd;
    for (int i = 0; i < ACCEPTS_A_TURN || !stands_in; i++) {
        if (read(w->given[0], &fd, sizeof(fd)) != sizeof(fd))
            return;
        if (stands_in)
            welcome(w, fd);
        else
            give_back(w, fd, &nothing);
    }
}

static void accept_some(struct server_watch *w)
{
    struct shard_thread_shared *shared = &w->server->shared;
    int fd;
    for (unsigned s = 0; s < shared->count; s++) {
        const struct shard_thread *t = shared->threads[s];
        for (unsigned l = 0; l < t->listener_count && w->shards[s].still_ms >= STILL_MS; l++) {
            for (int i = 0; i < ACCEPTS_A_TURN; i++) {
                fd = accept4(t->listeners[l].fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
                if (fd < 0)
                    break;
                welcome(w, fd);
            }
        }
    }
}

static bool may_close(const struct server *server)
{
    struct cluster_view *view = server_cluster_view(server);
    bool may = stranded_may_close(server->shared.node, view);
    cluster_view_unref(view);
    return may;
}

/* Shards that still run close their own clients. */
static void close_stranded(struct server_watch *w, bool hung)
{
    const struct shard_thread_shared *shared = &w->server->shared;
    if (!hung || !may_close(w->server))
        w->closing_us = 0;
    else if (w->closing_us == 0)
        w->closing_us = os_mono_us();
    stand_in_close_refused(w->stand_in, w->closing_us, os_mono_us());
    if (w->closing_us == 0)
        return;
    for (unsigned s = 0; s < shared->count; s++) {
        struct sever_set *sockets = &shared->threads[s]->sockets;
        if (w->shards[s].still_ms < STILL_MS)
            continue;
        unsigned count = sever_all(sockets);
        if (count > 0)
            log_event(LOG_NOTICE, "closing_clients", "reason=disk-hung shard=%u clients=%u", s,
                      count);
        for (int i = 0, fd; i < ACCEPTS_A_TURN && (fd = sever_accept(sockets)) >= 0; i++)
            stand_in_take_etcd(w->stand_in, fd);
    }
}

/* Whether any shard has finished no turn for STILL_MS. Time in which the watchdog itself was paused
 * does not count. */
static bool any_still(struct server_watch *w, uint64_t now_ms)
{
    const struct shard_thread_shared *shared = &w->server->shared;
    uint64_t passed_ms = now_ms - w->looked_ms;
    bool any = false;
    w->looked_ms = now_ms;
    if (passed_ms > 2 * DISK_WATCH_LOOK_MS)
        passed_ms = 2 * DISK_WATCH_LOOK_MS;
    for (unsigned s = 0; s < shared->count; s++) {
        uint64_t turns = __atomic_load_n(&shared->node->metrics[s].turns, __ATOMIC_RELAXED);
        bool same = turns == w->shards[s].turns;
        w->shards[s].turns = turns;
        w->shards[s].still_ms = same ? w->shards[s].still_ms + (unsigned)passed_ms : 0;
        any |= w->shards[s].still_ms >= STILL_MS;
    }
    return any;
}

static void note_stall(struct node *node, uint64_t slept_us)
{
    uint64_t wanted_us = DISK_WATCH_LOOK_MS * UINT64_C(1000);
    if (slept_us > wanted_us + STALL_US_MIN && slept_us < wanted_us + STALL_US_MAX)
        __atomic_fetch_add(&node->stalled_us, slept_us - wanted_us, __ATOMIC_RELAXED);
}

static void *body(void *argument)
{
    struct server_watch *w = argument;
    atomic_bool *stands_in = &w->server->shared.stands_in;
    thread_name("torc-watch");
    while (!atomic_load(&w->stop)) {
        unsigned waits_ms;
        uint64_t now_ms = os_mono_ms();
        bool hung = disk_watch_look(w->disk, now_ms, &waits_ms), still = any_still(w, now_ms);
        abandoned_heartbeat(w->server->fronts, os_mono_us()); /* the main thread may be blocked */
        tell(w, hung);
        if (still && waits_ms == 0)
            disk_watch_ask(w->disk);
        if (still && (hung || waits_ms >= DISK_SLOW_MS))
            atomic_store(stands_in, true);
        else if (!still && atomic_exchange(stands_in, false))
            stand_in_end(w->stand_in);
        take_given(w, atomic_load(stands_in));
        if (atomic_load(stands_in))
            accept_some(w);
        close_stranded(w, hung);
        uint64_t asleep_us = os_mono_us();
        stand_in_turn(w->stand_in, waits_ms, hung, DISK_WATCH_LOOK_MS);
        note_stall(w->server->shared.node, os_mono_us() - asleep_us);
    }
    return NULL;
}

/* --- lifecycle --- */

static void destroy(struct server_watch *w)
{
    int fd;
    disk_watch_free(w->disk);
    stand_in_free(w->stand_in);
    if (w->given[0] >= 0) {
        while (read(w->given[0], &fd, sizeof(fd)) == sizeof(fd))
            close(fd);
        close(w->given[0]);
        close(w->given[1]);
    }
    free(w);
}

int server_watch_start(struct server *server)
{
    static const struct stand_in_handlers handlers = {
        needs_password, knows_users, matches, clustered, version, tls, give_back};
    struct server_watch *w = mem_zalloc(sizeof(*w));
    w->server = server;
    w->stand_in = stand_in_create(&handlers, w);
    w->looked_ms = os_mono_ms();
    int st = 0;
    if (pipe2(w->given, O_NONBLOCK | O_CLOEXEC) < 0) {
        st = status_from_errno(errno);
        w->given[0] = -1;
    }
    if (st == 0)
        st = disk_watch_create(
            &(struct disk_watch_options){.probe = probe, .synced = synced, .ctx = w}, &w->disk);
    server->watch = w;
    server->shared.take_over = take_over;
    int err = st == 0 ? thread_start(&w->thread, body, w) : 0;
    if (st < 0 || err != 0) {
        server->watch = NULL;
        destroy(w);
        return st < 0 ? st : status_from_errno(err);
    }
    return 0;
}

void server_watch_stop(struct server *server)
{
    struct server_watch *w = server->watch;
    if (w == NULL)
        return;
    atomic_store(&w->stop, true);
    pthread_join(w->thread, NULL);
    atomic_store(&server->shared.stands_in, false);
    destroy(w);
    server->watch = NULL;
}
