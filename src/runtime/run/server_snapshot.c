/* Snapshots: SAVE, BGSAVE and snapshot-every, each on a thread of its own.
 *
 *   1. the log's start is held, so nothing that was flushed is cut off meanwhile;
 *   2. all shards flush what they have, and the log is synced up to a position E;
 *   3. NAME.tmp/ gets a checkpoint of the cold tier (hard links), then the log's segments up to E,
 *      copied, then the identity, marked so that a node started from it takes a fresh actor;
 *   4. all is synced and NAME.tmp/ becomes NAME/; the oldest beyond snapshot-keep are removed.
 *      A NAME.tmp/ that a kill has left is removed at the next start. host/snapshot_dir.h says
 *      which snapshots a node may remove.
 *
 * The log is read after the checkpoint was made and its start was held before, so what is not in
 * the one is in the other; replay skips what the checkpoint has. A snapshot is a data directory:
 * copy it somewhere and start torcd on the copy. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "host/disk_posix.h"
#include "host/snapshot_dir.h"
#include "log/log_format.h"
#include "net/os.h"
#include "net/thread.h"
#include "run/server_private.h"
#include "store/pace.h"

#define FLUSH_POLL_US 2000
#define COPY_BYTES    (64u << 10) /* about as much as is done between two offers of store/pace.h */

struct snapshot {
    struct server *server;
    struct node_snapshot *request; /* NULL: by snapshot-every */
    struct env_task reply;
    pthread_t thread;
    atomic_bool finished;
    int status;
    char path[512];
};

/* --- flushing the shards --- */

struct flush_call {
    uint64_t lsn, failures; /* to reach; so far */
};

static void flush_one(struct shard_thread *t, void *ctx)
{
    struct flush_call *call = ctx;
    call->failures = engine_flush_failures(t->shard->engine);
    call->lsn = shard_flush(t->shard);
}

/* Why the flush that was asked for won't end soon, else 0. */
static int flush_hindrance(struct server *server, struct shard_thread *t,
                           const struct flush_call *call)
{
    if (atomic_load(&server->stop))
        return ST_CLOSED;
    if (committer_disk_full(server->shared.committer))
        return ST_NOSPACE;
    bool failed = atomic_load_explicit(&t->flush_failures, memory_order_acquire) > call->failures;
    int error = atomic_load_explicit(&t->flush_error, memory_order_relaxed);
    return failed || !status_passes(error) ? error : 0; /* else it is tried again */
}

static int shards_flush(struct server *server)
{
    struct flush_call calls[NODE_SHARDS_MAX];
    for (unsigned i = 0; i < server->shared.count; i++)
        shard_thread_call(server->shared.threads[i], flush_one, &calls[i]);
    for (unsigned i = 0; i < server->shared.count; i++) {
        struct shard_thread *t = server->shared.threads[i];
        while (atomic_load_explicit(&t->flushed_lsn, memory_order_acquire) < calls[i].lsn) {
            int st = flush_hindrance(server, t, &calls[i]);
            if (st < 0)
                return st;
            usleep(FLUSH_POLL_US);
        }
    }
    return 0;
}

/* --- copying the log --- */

/* Copies the segment's used bytes; the rest of the file is a hole. */
static int segment_copy(struct disk_file *from, struct disk_file *to, uint64_t file_bytes,
                        uint64_t used_bytes)
{
    MEM_AUTO uint8_t *data = mem_alloc(COPY_BYTES);
    uint64_t offset = 0;
    int st = 0;
    while (offset < used_bytes && st == 0) {
        size_t want = used_bytes - offset < COPY_BYTES ? used_bytes - offset : COPY_BYTES, got;
        st = from->disk->ops->pread(from, data, want, offset, &got);
        if (st == 0 && got == 0)
            st = ST_CORRUPT;
        struct iovec iov = {.iov_base = data, .iov_len = st == 0 ? got : 0};
        if (st == 0)
            st = to->disk->ops->pwritev(to, &iov, 1, offset);
        offset += st == 0 ? got : 0;
        pace_row(want);
    }
    if (st == 0)
        st = to->disk->ops->truncate(to, file_bytes);
    return st == 0 ? to->disk->ops->sync(to) : st;
}

struct log_copy {
    struct disk *from, *to;
    uint64_t end_lsn;
    unsigned copied;
    int status;
};

static int segment_visit(struct log_copy *copy, const char *name)
{
    struct disk_file *from = NULL, *to = NULL;
    struct log_header header;
    uint8_t bytes[LOG_HEADER_USED_BYTES];
    uint64_t file_bytes = 0;
    size_t got = 0;
    int st = copy->from->ops->open(copy->from, name, DISK_READ, &from);
    if (st == ST_NOTFOUND)
        return 0; /* a spare that was renamed or removed */
    if (st == 0)
        st = copy->from->ops->pread(from, bytes, sizeof(bytes), 0, &got);
    if (st == 0)
        st = copy->from->ops->size(from, &file_bytes);
    /* That which begins at the end, too: after a start nothing else may be left of the log, and a
     * log without segments is taken for a lost one. */
    bool wanted = st == 0 && got == sizeof(bytes) && log_header_get(bytes, &header) &&
                  header.state == LOG_SEGMENT_LIVE && header.base <= copy->end_lsn;
    if (wanted)
        st = copy->to->ops->open(copy->to, name, DISK_WRITE | DISK_CREATE | DISK_EXCLUSIVE, &to);
    if (wanted && st == 0) {
        uint64_t used = LOG_HEADER_BYTES + copy->end_lsn - header.base;
        st = segment_copy(from, to, file_bytes, used < file_bytes ? used : file_bytes);
        copy->copied++;
    }
    if (to != NULL)
        copy->to->ops->close(to);
    if (from != NULL)
        copy->from->ops->close(from);
    return st;
}

static void on_segment(void *ctx, const char *name)
{
    struct log_copy *copy = ctx;
    if (copy->status == 0 && datadir_is_segment(name))
        copy->status = segment_visit(copy, name);
}

static int log_copy_to(struct server *server, const char *path, uint64_t end_lsn)
{
    struct log_copy copy = {.from = server->dir.log_disk, .end_lsn = end_lsn};
    int st = disk_posix_open(path, true, &copy.to);
    if (st < 0)
        return st;
    st = copy.from->ops->list(copy.from, on_segment, &copy);
    if (st == 0)
        st = copy.status;
    if (st == 0 && copy.copied == 0)
        st = ST_CORRUPT; /* nothing could be started from it */
    if (st == 0)
        st = copy.to->ops->sync_dir(copy.to);
    disk_posix_close(copy.to);
    return st;
}

/* --- the directory --- */

static int identity_copy(struct server *server, struct disk *to)
{
    struct identity id = datadir_identity(&server->dir); /* last, so its version covers all rows */
    id.actor = 0; /* a node started from this copy is another one: it takes its own */
    id.durable = false;
    id.clean = false;
    return identity_save(to, &id);
}

static int fill(struct server *server, const char *path)
{
    char part[SNAPSHOT_DIR_PATH_BYTES + 16];
    struct disk *disk = NULL;
    int st = disk_posix_open(path, true, &disk);
    if (st == 0)
        st = shards_flush(server);
    snprintf(part, sizeof(part), "%s/rocks", path);
    if (st == 0)
        st = server->dir.tier->ops->checkpoint(server->dir.tier, part);
    uint64_t end_lsn = committer_end_lsn(server->shared.committer);
    if (st == 0)
        st = committer_sync(server->shared.committer);
    snprintf(part, sizeof(part), "%s/log", path);
    if (st == 0)
        st = log_copy_to(server, part, end_lsn);
    if (st == 0)
        st = identity_copy(server, disk);
    if (st == 0)
        st = disk->ops->sync_dir(disk);
    disk_posix_close(disk);
    return st;
}

void server_snapshot_parent(const struct server *server, char out[SNAPSHOT_PATH_MAX])
{
    if (server->settings->snapshot_dir[0] != '\0')
        snprintf(out, SNAPSHOT_PATH_MAX, "%s", server->settings->snapshot_dir);
    else
        snprintf(out, SNAPSHOT_PATH_MAX, "%s/snapshots", server->dir.pinned);
}

static void find_given_up(struct server *server)
{
    char parent[SNAPSHOT_PATH_MAX];
    server_snapshot_parent(server, parent);
    __atomic_store_n(&server->shared.node->has_given_up,
                     snapshot_dir_has_given_up(parent, datadir_identity(&server->dir).node_id),
                     __ATOMIC_RELAXED);
}

void server_snapshot_look(struct server *server)
{
    if (__atomic_load_n(&server->shared.node->has_given_up, __ATOMIC_RELAXED))
        find_given_up(server);
}

void server_snapshot_clean(struct server *server)
{
    char parent[SNAPSHOT_PATH_MAX];
    server_snapshot_parent(server, parent);
    snapshot_dir_clean(parent, datadir_identity(&server->dir).node_id);
    find_given_up(server);
}

static int take(struct snapshot *snapshot)
{
    struct server *server = snapshot->server;
    char parent[SNAPSHOT_PATH_MAX];
    struct snapshot_draft draft = {0};
    struct disk *disk = NULL;
    bool of_given_up = snapshot->request != NULL && snapshot->request->of_given_up;
    server_snapshot_parent(server, parent);
    int st = disk_posix_open(parent, true, &disk);
    if (st == 0)
        st = snapshot_dir_begin(parent, datadir_identity(&server->dir).node_id, &draft);
    if (st == 0 && of_given_up)
        snapshot_dir_mark_given_up(&draft);
    if (st == 0)
        st = snapshot_dir_end(&draft, fill(server, draft.temporary));
    if (st == 0)
        st = disk->ops->sync_dir(disk);
    const struct settings *s = __atomic_load_n(&server->shared.node->settings, __ATOMIC_ACQUIRE);
    if (st == 0 && of_given_up)
        find_given_up(server);
    else if (st == 0)
        snapshot_dir_prune(parent, &draft, (unsigned)s->snapshot_keep);
    disk_posix_close(disk);
    disk_posix_unpin(draft.path, sizeof(draft.path));
    if (strlen(draft.path) >= sizeof(snapshot->path))
        return ST_LIMIT;
    strcpy(snapshot->path, draft.path);
    return st;
}

/* --- requests --- */

static void reply_run(struct env_task *task, struct shard *on)
{
    struct snapshot *snapshot = container_of(task, struct snapshot, reply);
    struct node_snapshot *request = snapshot->request;
    snprintf(request->path, sizeof(request->path), "%s", snapshot->path);
    int st = snapshot->status;
    atomic_store(&snapshot->finished, true); /* may be freed from here on */
    request->done(request, st);
}

static void *snapshot_body(void *argument)
{
    struct snapshot *snapshot = argument;
    struct server *server = snapshot->server;
    struct node *node = server->shared.node;
    uint64_t begin_ms = os_wall_ms(), writes = node_writes(node);
    thread_name("torc-snapshot");
    thread_background();
    committer_hold(server->shared.committer);
    int st = take(snapshot);
    committer_unhold(server->shared.committer);
    snapshot->status = st;
    __atomic_store_n(&node->save_status, st, __ATOMIC_RELAXED);
    if (st == 0) {
        __atomic_store_n(&node->saved_writes, writes, __ATOMIC_RELAXED);
        __atomic_store_n(&node->last_save_ms, os_wall_ms(), __ATOMIC_RELAXED);
        log_event(LOG_NOTICE, "snapshot", "path=%s ms=%" PRIu64, snapshot->path,
                  os_wall_ms() - begin_ms);
    } else if (st == ST_CLOSED && atomic_load(&server->stop)) {
        log_event(LOG_NOTICE, "snapshot_cancelled", "text=the server is stopping");
    } else {
        log_event(LOG_ERROR, "snapshot_failed", "error=%s", status_text(st));
    }
    if (snapshot->request == NULL) {
        atomic_store(&snapshot->finished, true);
        return NULL;
    }
    struct shard *home = snapshot->request->home;
    snapshot->reply.run = reply_run;
    CHECK(home->env->ops->post(&server->shared.threads[home->id]->env, home->id, &snapshot->reply,
                               true));
    return NULL;
}

/* Frees the last one if it has ended. Called with the lock. */
static void collect(struct server *server)
{
    struct snapshot *snapshot = server->snapshot;
    if (snapshot == NULL || !atomic_load(&snapshot->finished))
        return;
    pthread_join(snapshot->thread, NULL);
    free(snapshot);
    server->snapshot = NULL;
}

static int begin(struct server *server, struct node_snapshot *request)
{
    int st = ST_AGAIN;
    pthread_mutex_lock(&server->snapshot_lock);
    collect(server);
    if (!server->durable) {
        st = ST_UNSUPPORTED;
    } else if (server->snapshot == NULL && !atomic_load(&server->stop)) {
        struct snapshot *snapshot = mem_zalloc(sizeof(*snapshot));
        snapshot->server = server;
        snapshot->request = request;
        int err = thread_start(&snapshot->thread, snapshot_body, snapshot);
        st = err == 0 ? 0 : status_from_errno(err);
        if (st == 0)
            server->snapshot = snapshot;
        else
            free(snapshot);
    }
    pthread_mutex_unlock(&server->snapshot_lock);
    return st;
}

int server_snapshot(void *ctx, struct node_snapshot *request)
{
    return begin(ctx, request);
}

void server_snapshot_tick(struct server *server)
{
    const struct settings *s = __atomic_load_n(&server->shared.node->settings, __ATOMIC_ACQUIRE);
    uint64_t every_ms = (uint64_t)s->snapshot_every * 1000;
    uint64_t now_ms = os_wall_ms();
    if (server->snapshot_last_ms == 0 || server->snapshot_last_ms > now_ms)
        server->snapshot_last_ms = now_ms;
    if (every_ms > 0 && now_ms - server->snapshot_last_ms >= every_ms) {
        server->snapshot_last_ms = now_ms;
        begin(server, NULL); /* one that is under way will do */
    }
}

/* Before the threads stop: the one under way gives up where it waits for them. */
void server_snapshot_wait(struct server *server)
{
    pthread_mutex_lock(&server->snapshot_lock);
    struct snapshot *snapshot = server->snapshot;
    server->snapshot = NULL;
    pthread_mutex_unlock(&server->snapshot_lock);
    if (snapshot == NULL)
        return;
    pthread_join(snapshot->thread, NULL);
    while (!atomic_load(&snapshot->finished)) /* its reply is in a running thread's mailbox */
        usleep(FLUSH_POLL_US);
    free(snapshot);
}
