#include "run/server_room.h"

#include <inttypes.h>

#include "base/logger.h"
#include "host/committer_keeper.h"
#include "host/disk_posix.h"
#include "net/os.h"
#include "rocks/tier_rocks.h"
#include "run/server_private.h"

#define LOOK_MS            500 /* once room is short; before, at each tick */
#define WAIT_LOOKS_MAX     8   /* writers wait so long for a compaction */
#define NEAR_TIMES         4   /* what is kept: with less room than that the server makes do */
#define AGAIN_PERCENT      110 /* of what is kept: so that few writes don't make it short again */
#define LOG_PART           16  /* of the room: so much of the log is written between flushes */
#define LOG_BYTES_MIN      (UINT64_C(4) << 20)
#define LOG_MEMORY_PART    4 /* of the memory: in a cluster, at most so much log is not flushed */
#define LOG_ROOM_PART      3 /* of the room that is not kept: a cluster's log stays below that, */
#define LOG_SEGMENTS_MIN   4 /* or this */
#define COPIED_SEGMENTS    2 /* of the log, where what is overwritten takes new blocks */
#define RESERVE_PART       4 /* of a segment: so much may moves add to a short disk */
#define SETTLE_MS          2000 /* until other leaders have heard of a short disk, and add no more */
#define SHARED_LOOK_MS     2000
#define GROW_BYTES_MIN     (UINT64_C(3) << 20)
#define GROW_BYTES_PLENTY  (UINT64_C(4) << 30) /* not written between two looks */
#define LEVEL0_FILES_NEAR  2
#define LEVEL0_FILES_SHORT 1
#define PURGE_PERCENT      50 /* a rewrite then writes no more than it gives back */
#define QUIET_MS           30000
#define QUIET_LOG_BYTES    (UINT64_C(16) << 20) /* with fewer in that time the node is quiet */

struct room {
    uint64_t free_bytes, kept_bytes;
    uint64_t work_bytes; /* the most that flushes or a compaction write before space returns */
    bool near, is_short, was_short;
};

/* Free, and of files that pass: they are being written, or go when nobody reads them any more. */
static uint64_t free_and_passing(struct server *server, uint64_t free_bytes)
{
    uint64_t with_bytes = free_bytes + tier_rocks_passing_bytes(server->dir.tier);
    uint64_t later_bytes = disk_posix_free_bytes(server->dir.pinned); /* they may have gone */
    return with_bytes > later_bytes ? with_bytes : later_bytes;
}

static uint64_t unflushed_sum(const struct server *server)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < server->shared.count; i++)
        bytes +=
            atomic_load_explicit(&server->shared.threads[i]->unflushed_bytes, memory_order_relaxed);
    return bytes;
}

static struct room look(struct server *server)
{
    uint64_t compact_bytes = tier_rocks_compact_bytes(server->dir.tier);
    uint64_t unflushed_bytes = unflushed_sum(server);
    uint64_t segment_bytes = (uint64_t)server->settings->log_segment_bytes;
    struct room r = {
        .free_bytes = disk_posix_free_bytes(server->dir.pinned),
        .kept_bytes = compact_bytes + 2 * unflushed_bytes + BALLAST_BYTES +
                      (compact_bytes < segment_bytes ? compact_bytes : segment_bytes),
        .work_bytes = compact_bytes + unflushed_bytes + BALLAST_BYTES,
        .was_short = node_disk_short(server->shared.node),
    };
    if (server->dir.log_copied || server->room.shared)
        r.kept_bytes += COPIED_SEGMENTS * segment_bytes;
    uint64_t enough = r.was_short ? r.kept_bytes / 100 * AGAIN_PERCENT : r.kept_bytes;
    enough += GROW_BYTES_MIN;
    if (r.free_bytes < enough && !server->room.shared) /* a snapshot keeps what passes */
        r.free_bytes = free_and_passing(server, r.free_bytes);
    r.near = r.free_bytes / NEAR_TIMES < r.kept_bytes;
    /* Files that pass are room, but not yet: while the log can't have its next segment, the rest of
     * this one is for deletes. */
    r.is_short = r.free_bytes < enough || committer_no_room(server->shared.committer);
    return r;
}

/* Whether a delete was asked for since the disk is short, or a key may have expired. What is logged
 * before writes are refused does not count: another program could take the ballast before the first
 * delete. In a cluster it does count, as a replica may need the ballast to apply a delete. */
static bool deleted_since_short(struct server *server, const struct room *r)
{
    struct node *node = server->shared.node;
    uint64_t lsn = committer_data_lsn(server->shared.committer);
    if (!r->is_short)
        __atomic_store_n(&node->freed, false, __ATOMIC_RELAXED);
    if (!r->is_short || (!server->room.told && datadir_cluster(&server->dir) == 0))
        server->room.full_lsn = lsn;
    /* One that was refused, as a flush has found no room, is not in the log. */
    return lsn > server->room.full_lsn || __atomic_load_n(&node->freed, __ATOMIC_RELAXED);
}

/* A spare segment of the log is given up as soon as deletes may need it: a disk that is not quite
 * full stops a compaction just as well. It is made again only when that leaves the disk not short,
 * or it would take the space back from the compaction. */
static void lend_segment(struct server *server, const struct room *r, bool deleted)
{
    uint64_t segment_bytes = (uint64_t)server->settings->log_segment_bytes;
    if (deleted && r->free_bytes < r->work_bytes)
        server->room.segment_lent = true;
    else if (r->free_bytes >= r->kept_bytes + GROW_BYTES_MIN + segment_bytes)
        server->room.segment_lent = false;
    atomic_store(&server->shared.segment_lent, server->room.segment_lent && r->is_short);
    /* A flush that is larger than the loan needs more deletes first, and those need the log. */
    uint64_t bytes = server->room.segment_lent && r->is_short ? unflushed_sum(server) : 0;
    committer_flush_first(server->shared.committer,
                          bytes > 0 && bytes + BALLAST_BYTES <= segment_bytes &&
                              r->free_bytes < segment_bytes + bytes + BALLAST_BYTES);
}

/* Others have taken what was kept, too. What was deleted since then is on its way to give some
 * back, and needs a little for it. So does a cold tier that has stopped, and until it goes on no
 * file passes. */
static void lend(struct server *server, const struct room *r)
{
    struct ballast *ballast = &server->dir.ballast;
    bool deleted = deleted_since_short(server, r);
    /* Elections are logged too, so in a cluster the log alone is no reason to give up the segment.
     */
    bool freed = __atomic_load_n(&server->shared.node->freed, __ATOMIC_RELAXED) ||
                 (deleted && tier_rocks_purgeable_percent(server->dir.tier) >= PURGE_PERCENT);
    lend_segment(server, r, datadir_cluster(&server->dir) != 0 ? freed : deleted);
    if (deleted && r->free_bytes < BALLAST_BYTES)
        ballast_lend(ballast);
    if (disk_posix_free_bytes(server->dir.pinned) < BALLAST_BYTES &&
        tier_rocks_recovers(server->dir.tier))
        ballast_lend(ballast);
    tier_rocks_keep_free(server->dir.tier, ballast->lent ? 0 : BALLAST_BYTES);
}

/* Raft groups keep an index of the entries that are not flushed. Writes that replace the same keys
 * fill the log and no table, so the memory has to limit the log, too. */
static uint64_t unflushed_log_bytes_max(const struct server *server)
{
    uint64_t bytes = server->sizes.log_bytes_max / 2;
    uint64_t fits = metrics_read(&server->shared.node->large.memory_bytes) / LOG_MEMORY_PART;
    return datadir_cluster(&server->dir) != 0 && fits < bytes ? fits : bytes;
}

/* The log's length at which idle groups rewrite their state, so that it can be truncated. Returns 0
 * on a nearly full disk, which has no space for the rewrite. */
static uint64_t log_room_bytes(const struct server *server, const struct room *r)
{
    if (r->is_short)
        return 0;
    uint64_t least_bytes = LOG_SEGMENTS_MIN * (uint64_t)server->settings->log_segment_bytes;
    uint64_t bytes = (r->free_bytes - r->kept_bytes) / LOG_ROOM_PART;
    return bytes > least_bytes ? bytes : least_bytes;
}

/* The less room there is, the less of it is taken by what only makes writing faster. */
static void make_do(struct server *server, const struct room *r)
{
    uint64_t log_bytes = r->free_bytes / LOG_PART, log_bytes_max = unflushed_log_bytes_max(server);
    log_bytes = log_bytes > LOG_BYTES_MIN ? log_bytes : LOG_BYTES_MIN;
    atomic_store_explicit(&server->shared.log_bytes,
                          log_bytes < log_bytes_max ? log_bytes : log_bytes_max,
                          memory_order_relaxed);
    atomic_store(&server->shared.log_room_bytes, log_room_bytes(server, r));
    committer_lean(server->shared.committer, server->room.segment_lent ? LOG_LEAN_LAST
                                             : r->near                 ? LOG_LEAN_READY
                                                                       : LOG_LEAN_NOT);
    tier_rocks_level0_files(server->dir.tier, r->is_short ? LEVEL0_FILES_SHORT
                                              : r->near   ? LEVEL0_FILES_NEAR
                                                          : 0); /* what fails is tried again */
}

/* What is written takes room in the log, in the cold tier, and once more when that is compacted.
 * Where none is left writers wait until the next look: a flush may be all that it takes. */
static void allow(struct server *server, const struct room *r, bool waits)
{
    struct node *node = server->shared.node;
    uint64_t bytes = r->is_short ? 0 : (r->free_bytes - r->kept_bytes) / NODE_GROW_PART;
    uint64_t limit_lsn = committer_end_lsn(server->shared.committer) + bytes;
    if (bytes > GROW_BYTES_PLENTY)
        limit_lsn = UINT64_MAX;
    __atomic_store_n(&node->grow_lsn, limit_lsn, __ATOMIC_RELAXED);
    __atomic_store_n(&node->grow_bytes, waits ? UINT64_MAX : bytes, __ATOMIC_RELAXED);
}

static bool flush_fails(const struct server *server)
{
    for (unsigned i = 0; i < server->shared.count; i++)
        if (atomic_load(&server->shared.threads[i]->flush_error) != 0)
            return true;
    return false;
}

/* Without this each tick would grant the same reserve again, until a flush ends. */
static uint64_t unflushed_moves(struct server *server, uint64_t unflushed_bytes)
{
    struct server_room *room = &server->room;
    int64_t left_bytes = __atomic_load_n(&server->shared.node->reserve_bytes, __ATOMIC_RELAXED);
    int64_t bytes = room->moved_bytes + room->granted_bytes - left_bytes;
    if (bytes < 0 || !room->told)
        bytes = 0;
    room->moved_bytes = bytes < (int64_t)unflushed_bytes ? bytes : (int64_t)unflushed_bytes;
    return (uint64_t)room->moved_bytes;
}

static void allow_moves(struct server *server, const struct room *r, uint64_t now_ms)
{
    int64_t left_bytes = server->settings->log_segment_bytes / RESERVE_PART;
    if (r->is_short) {
        uint64_t unflushed_bytes = unflushed_sum(server); /* first: a flush may end meanwhile */
        uint64_t live_bytes = tier_rocks_live_bytes(server->dir.tier);
        if (!server->room.told)
            server->room.settled_ms = now_ms + (datadir_cluster(&server->dir) != 0 ? SETTLE_MS : 0);
        if (now_ms <= server->room.settled_ms)
            server->room.full_bytes = live_bytes + unflushed_bytes;
        uint64_t moved_bytes = unflushed_moves(server, unflushed_bytes);
        live_bytes += flush_fails(server) ? unflushed_bytes : moved_bytes;
        if (live_bytes > server->room.full_bytes)
            left_bytes -= (int64_t)(live_bytes - server->room.full_bytes);
    }
    if (committer_no_room(server->shared.committer))
        left_bytes = 0;
    server->room.granted_bytes = left_bytes;
    __atomic_store_n(&server->shared.node->reserve_bytes, left_bytes, __ATOMIC_RELAXED);
}

/* Rows that have expired or were dropped leave the disk with the compactions that writes cause.
 * Those don't come when there are few writes, and not soon enough when room runs out. */
static void purge(struct server *server, const struct room *r, uint64_t now_ms)
{
    struct server_room *room = &server->room;
    const struct settings *s = __atomic_load_n(&server->shared.node->settings, __ATOMIC_ACQUIRE);
    uint64_t lsn = committer_end_lsn(server->shared.committer);
    if (now_ms >= room->quiet_look_ms) {
        room->quiet = lsn - room->quiet_lsn < QUIET_LOG_BYTES;
        room->quiet_lsn = lsn;
        room->quiet_look_ms = now_ms + QUIET_MS;
    }
    bool worth = r->near || (room->quiet && s->cold_rewrite_after != 0);
    unsigned percent = r->is_short ? TIER_ROCKS_PURGE_ANY
                       : worth     ? PURGE_PERCENT
                                   : TIER_ROCKS_PURGE_NONE;
    /* Under a snapshot of the file system a rewrite only takes room. */
    tier_rocks_purge(server->dir.tier, room->shared ? TIER_ROCKS_PURGE_STOP : percent, now_ms);
}

static void tell(struct server *server, const struct room *r)
{
    if (r->is_short == server->room.told)
        return;
    server->room.told = r->is_short;
    log_event(r->is_short ? LOG_ERROR : LOG_NOTICE, r->is_short ? "disk_short" : "disk_short_over",
              "free_bytes=%" PRIu64 " kept_bytes=%" PRIu64 " writes=%s", r->free_bytes,
              r->kept_bytes, r->is_short ? "deletes" : "accepted");
}

static void flush_one(struct shard_thread *t, void *ctx)
{
    shard_flush(t->shard);
}

static void look_shared(struct server *server, uint64_t now_ms)
{
    struct server_room *room = &server->room;
    if (now_ms < room->shared_look_ms)
        return;
    room->shared_look_ms = now_ms + SHARED_LOOK_MS;
    bool shared = disk_posix_shared(server->dir.disk, BALLAST_FILE, room->shared);
    if (shared != room->shared)
        log_event(LOG_NOTICE, shared ? "disk_snapshot" : "disk_snapshot_over", "text=%s",
                  shared ? "the file system has a snapshot of this directory: what is overwritten "
                           "takes new blocks, so writes are refused earlier"
                         : "writes are refused no earlier than usual");
    room->shared = shared;
}

/* A compaction gives back what it read once it is done. Before that nothing is known of the room,
 * and the log may lack what deletes need. In a cluster leaders go on writing meanwhile (item_room()
 * in route/serve/serve.c), into the room that is kept. */
static unsigned looks_waited(const struct server *server)
{
    bool alone = datadir_cluster(&server->dir) == 0;
    return alone && tier_rocks_compacts(server->dir.tier) ? WAIT_LOOKS_MAX : 1;
}

void server_room_tick(struct server *server)
{
    uint64_t now_ms = os_mono_ms();
    look_shared(server, now_ms);
    if (now_ms < server->room.look_ms)
        return;
    unsigned waits_max = looks_waited(server); /* first: the look sees what one that ended gave */
    struct room r = look(server);
    /* Images of backups keep what was overwritten. They end when writers wait, who then wait for
     * one look more: for what a compaction gives back. */
    bool images = __atomic_load_n(&server->shared.node->dropped_stay, __ATOMIC_RELAXED) > 0;
    bool waits = r.is_short && !r.was_short && server->room.waits < waits_max;
    lend(server, &r);
    make_do(server, &r);
    allow_moves(server, &r, now_ms);
    allow(server, &r, waits);
    purge(server, &r, now_ms);
    if (!waits)
        tell(server, &r);
    server->room.waits = waits ? server->room.waits + !images : 0;
    if (!r.is_short) {
        committer_report_room(server->shared.committer);
        tier_rocks_reclaimed(server->dir.tier);
    }
    if (!r.is_short && !r.was_short)
        return;
    if (r.is_short)
        server->room.look_ms = now_ms + LOOK_MS;
    for (unsigned i = 0; i < server->shared.count; i++)
        shard_thread_call(server->shared.threads[i], flush_one, NULL);
    tier_rocks_reclaim(server->dir.tier, now_ms);
}
