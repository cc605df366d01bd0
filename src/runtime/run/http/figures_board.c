#include "run/http/figures_board.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "base/build.h"
#include "base/check.h"
#include "base/mem.h"
#include "cluster/status/cluster_events.h"
#include "cluster/status/cluster_usage.h"
#include "command/front_state.h"
#include "command/upkeep/history_upkeep.h"
#include "host/disk_posix.h"
#include "host/disk_used.h"
#include "net/os.h"
#include "run/cluster/busy_home.h"
#include "run/http/figures_recent.h"
#include "run/server_private.h"
#include "run/server_tls.h"
#include "store/engine_keyspaces.h"

#define ROUND_US   1000000
#define FILES_US   10000000
#define FILES_PART 100 /* scanning files takes at most 1 / FILES_PART of the time */

enum stage { STAGE_REST, STAGE_ROUND, STAGE_SUMMED };

struct figures_board {
    struct server *server;
    atomic_int stage;
    struct env_task task; /* in STAGE_ROUND it is posted to shard `at` */
    unsigned at;
    struct server_figures *next;             /* owned by the running task, or the main thread */
    uint64_t round_us, files_us, events_us;  /* when each job is next due */
    struct executor_owner owner;             /* owns `walk` */
    struct work walk;                        /* the background scan of files */
    uint64_t walk_us;                        /* when the scan began */
    struct figures_files files, walked;      /* results of the last scan, and of the running one */
    struct busy_home homes[NODE_SHARDS_MAX]; /* by shard; owned like `next` */
    pthread_mutex_t lock;
    struct server_figures *shown;  /* guarded by `lock` */
    struct figures_recent recent;  /* guarded by `lock` */
    struct cluster_events *events; /* guarded by `lock` */
};

/* --- the round --- */

/* The node's keyspaces may be read only on a shard. */
static void copy_keyspaces(const struct node *node, struct server_figures *f)
{
    char number[4];
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        snprintf(f->space[db], sizeof(f->space[db]), "%s", node_space_name(node, db, number));
        f->keyspaces[db] =
            (struct figures_keyspace){.incarnation = node_keyspace(node, db),
                                      .home = node_home(node, db),
                                      .number = node->keyspaces.number[db],
                                      .ttl_ms = node->keyspaces.ttl_ms[db],
                                      .limit = node->keyspaces.limit[db],
                                      .history_s = node->keyspaces.history_seconds[db]};
    }
    f->counted = !node_loading(node);
}

static void add_sizes(const struct front *front, struct server_figures *f)
{
    const struct shard *s = front->shard;
    bool trees = cluster_view_clustered(s->view)
                     ? s->view->state != NULL && cluster_state_has_trees(s->view->state)
                     : node_has_trees(s->node);
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        uint32_t id = node_keyspace(s->node, db);
        if (id != NODE_SPACE_NONE)
            f->keyspaces[db].bytes += engine_keyspace_bytes(s->engine, id);
        if (trees && id < ROW_KEYSPACE_IDS)
            f->keyspaces[db].bytes += engine_keyspace_tree_bytes(s->engine, id);
        f->keyspaces[db].history_bytes += history_upkeep_bytes(front, db);
        hits_add(s->node, s->id, db, &f->keyspaces[db].reads);
    }
}

static void run_round(struct env_task *task, struct shard *on)
{
    struct figures_board *b = container_of(task, struct figures_board, task);
    struct shard_thread_shared *shared = &b->server->shared;
    const struct shard_thread *t = shared->threads[b->at];
    if (b->at == 0)
        copy_keyspaces(shared->node, b->next);
    if (b->next->counted) {
        add_sizes(t->front, b->next);
        busy_home_look(&b->homes[b->at], t->shard);
    }
    figures_add(t->front, &b->next->node);
    group_figures_add(t->groups.groups, shared->node->partitions, &b->next->groups);
    errors_merge(&b->next->errors, &t->front->errors);
    figures_add_took(t->front, b->next->took_ns);
    for (unsigned id = 0; id < command_table_len; id++)
        b->next->calls[id] += t->front->stats[id].calls;
    if (++b->at < shared->count)
        shard_thread_post(shared->threads[b->at], task);
    else
        atomic_store(&b->stage, STAGE_SUMMED);
}

static void begin(struct figures_board *b)
{
    struct server_figures *f = b->next;
    uint64_t *calls = f->calls;
    memset(calls, 0, command_table_len * sizeof(*calls));
    *f = (struct server_figures){.calls = calls};
    figures_begin(&f->node);
    b->at = 0;
    b->task.run = run_round;
    atomic_store(&b->stage, STAGE_ROUND);
    shard_thread_post(b->server->shared.threads[0], &b->task);
}

/* --- publishing, on the main thread --- */

/* Counts open descriptors, without `.`, `..` and the one that lists the directory. */
static unsigned count_files(void)
{
    unsigned count = 0;
    DIR *files = opendir("/proc/self/fd");
    while (files != NULL && readdir(files) != NULL)
        count++;
    if (files != NULL)
        closedir(files);
    return count > 3 ? count - 3 : 0;
}

/* Runs in the background: with many files it would stall the main thread. */
static void walk_run(struct work *work)
{
    char path[SNAPSHOT_PATH_MAX];
    struct rlimit limit;
    struct figures_board *b = container_of(work, struct figures_board, walk);
    const struct server *server = b->server;
    struct figures_files *f = &b->walked;
    f->open = count_files();
    f->open_max = getrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur : 0;
    if (server->durable) {
        snprintf(path, sizeof(path), "%s/log", server->dir.pinned);
        f->log_bytes = disk_used_bytes(path, false);
        snprintf(path, sizeof(path), "%s/rocks", server->dir.pinned);
        f->cold_bytes = disk_used_bytes(path, false);
        server_snapshot_parent(server, path);
        f->snapshot_bytes = disk_used_bytes(path, true);
    }
}

static void walk_done(struct work *work)
{
    struct figures_board *b = container_of(work, struct figures_board, walk);
    uint64_t now_us = os_mono_us(), took_us = now_us - b->walk_us;
    b->files = b->walked;
    b->files_us = now_us + (took_us * FILES_PART > FILES_US ? took_us * FILES_PART : FILES_US);
}

/* A tick comes soon anyway. */
static void no_wake(struct executor_owner *owner)
{
}

static void walk_tick(struct figures_board *b, uint64_t now_us)
{
    executor_finish(&b->owner);
    if (now_us < b->files_us || !executor_idle(&b->owner))
        return;
    b->walk_us = now_us;
    executor_submit(&b->owner, &b->walk);
}

/* The keyspace that was busy most recently, or -1. */
static int64_t busy_keyspace(const struct figures_board *b)
{
    const struct busy_home *last = &b->homes[0];
    for (unsigned i = 1; i < b->server->shared.count; i++)
        last = b->homes[i].until_us > last->until_us ? &b->homes[i] : last;
    return last->keyspace != 0 ? (int64_t)last->keyspace : -1;
}

/* Updates the load report for the other members (node/load.h). Reading `recent` needs no lock,
 * since only the main thread writes it. */
static void tell(const struct figures_board *b, const struct server_figures *f)
{
    struct node_load *own = &b->server->shared.node->loads[0];
    static const struct recent_point none = {
        .requests_per_s = UINT64_MAX, .read_p99_us = -1, .write_p99_us = -1, .hit_permille = -1};
    const struct figures_recent *r = &b->recent;
    const struct recent_point *p = r->count == 0 ? &none : figures_recent_at(r, r->count - 1);
    struct server_tls_figures tls = server_tls_figures(b->server->shared.tls);
    const struct node *node = b->server->shared.node;
    bool spread = f->at_us < metrics_read(&node->spread_until_us);
    const int64_t values[NODE_LOAD_COUNT] = {
        [NODE_LOAD_requests_per_s] = (int64_t)p->requests_per_s,
        [NODE_LOAD_read_p99_us] = p->read_p99_us,
        [NODE_LOAD_write_p99_us] = p->write_p99_us,
        [NODE_LOAD_hit_permille] = p->hit_permille,
        [NODE_LOAD_disk_used_bytes] =
            (int64_t)(f->files.log_bytes + f->files.cold_bytes + f->files.snapshot_bytes),
        [NODE_LOAD_disk_free_bytes] = (int64_t)f->free_bytes,
        [NODE_LOAD_certificate_expires_s] = tls.expires_s == 0 ? -1 : tls.expires_s,
        [NODE_LOAD_build] = build_stamp(build_name()),
        [NODE_LOAD_conflicts] = (int64_t)(f->node.metrics.quorum_conflicts_listed +
                                          f->node.metrics.quorum_conflicts_dropped),
        [NODE_LOAD_spread_keyspace] = spread ? (int64_t)metrics_read(&node->spread_keyspace) : -1,
        [NODE_LOAD_memory_bytes] = (int64_t)metrics_read(&node->large.memory_bytes),
        [NODE_LOAD_busy_home] = busy_keyspace(b),
        [NODE_LOAD_reshard_incarnation] = (int64_t)metrics_read(&node->reshard.incarnation),
        [NODE_LOAD_reshard_scanned_bytes] = (int64_t)metrics_read(&node->reshard.scanned_bytes),
        [NODE_LOAD_disk_was_short] = node_disk_short(node),
        [NODE_LOAD_machine_bytes] = (int64_t)metrics_read(&node->large.machine_bytes),
        [NODE_LOAD_certificate_unusable] = tls.unusable,
    };
    for (unsigned i = 0; i < NODE_LOAD_COUNT; i++)
        __atomic_store_n(&own->values[i], values[i], __ATOMIC_RELAXED);
    for (unsigned db = 0; db < NODE_SPACES; db++)
        cluster_usage_store(own, db,
                            (struct node_usage){f->keyspaces[db].incarnation, f->node.db[db].keys,
                                                f->keyspaces[db].bytes, !f->node.db[db].exact});
    __atomic_store_n(&own->has_usage, f->counted, __ATOMIC_RELEASE);
    __atomic_store_n(&own->told_us, f->at_us, __ATOMIC_RELEASE);
}

static void publish(struct figures_board *b, uint64_t now_us)
{
    struct server_figures *f = b->next;
    const struct shard_thread_shared *shared = &b->server->shared;
    figures_end(shared->node, os_wall_ms(), &f->node);
    for (unsigned i = 0; i < shared->count; i++)
        f->flush_failures += atomic_load(&shared->threads[i]->flush_failures);
    f->files = b->files;
    f->free_bytes = b->server->durable ? disk_posix_free_bytes(b->server->dir.pinned) : 0;
    f->at_us = now_us;
    pthread_mutex_lock(&b->lock);
    b->next = b->shown;
    b->shown = f;
    figures_recent_add(&b->recent, f);
    pthread_mutex_unlock(&b->lock);
    tell(b, f);
}

static void events_tick(struct figures_board *b, uint64_t now_us)
{
    const struct node *node = b->server->shared.node;
    if (now_us < b->events_us || node_loading(node))
        return;
    b->events_us = now_us + ROUND_US;
    struct cluster_view *view = server_cluster_view(b->server);
    pthread_mutex_lock(&b->lock);
    cluster_events_look(b->events, node, view, now_us, os_wall_ms());
    pthread_mutex_unlock(&b->lock);
    cluster_view_unref(view);
}

void figures_board_tick(struct figures_board *b)
{
    uint64_t now_us = os_mono_us();
    walk_tick(b, now_us);
    events_tick(b, now_us);
    if (atomic_load(&b->stage) == STAGE_SUMMED) {
        publish(b, now_us);
        atomic_store(&b->stage, STAGE_REST);
    }
    if (atomic_load(&b->stage) == STAGE_REST && now_us >= b->round_us) {
        b->round_us = now_us + ROUND_US;
        begin(b);
    }
}

const struct server_figures *figures_board_look(struct figures_board *b)
{
    pthread_mutex_lock(&b->lock);
    return b->shown;
}

const struct figures_recent *figures_board_recent(const struct figures_board *b)
{
    return &b->recent;
}

const struct cluster_events *figures_board_events(const struct figures_board *b)
{
    return b->events;
}

void figures_board_done(struct figures_board *b)
{
    pthread_mutex_unlock(&b->lock);
}

/* --- lifecycle --- */

static struct server_figures *figures_make(void)
{
    struct server_figures *f = mem_zalloc(sizeof(*f));
    f->calls = mem_zalloc(command_table_len * sizeof(*f->calls));
    return f;
}

static void figures_free(struct server_figures *f)
{
    free(f->calls);
    free(f);
}

struct figures_board *figures_board_create(struct server *server)
{
    struct figures_board *b = mem_zalloc(sizeof(*b));
    b->server = server;
    b->walk = (struct work){.run = walk_run, .done = walk_done, .klass = WORK_FLUSH};
    executor_owner_init(&b->owner, server->shared.executor, no_wake);
    b->next = figures_make();
    b->shown = figures_make();
    b->events = cluster_events_create(server->durable && datadir_cluster(&server->dir) != 0);
    pthread_mutex_init(&b->lock, NULL);
    return b;
}

void figures_board_free(struct figures_board *b)
{
    if (b == NULL)
        return;
    figures_free(b->next);
    figures_free(b->shown);
    cluster_events_free(b->events);
    pthread_mutex_destroy(&b->lock);
    free(b);
}
