/* The calls that write RocksDB's WAL or manifest: meta rows, ingests, options, flushes.
 *
 * When such a write runs out of space, RocksDB stops, and its recovery thread tries each second to
 * recreate both files (rocks_files.h). In version 7.8 that recovery has faults, most of which fail
 * an assertion that Debian's library is built with. This file works around them:
 *
 *   - The manifest must not be written during a recovery. So these calls hold a mutex, and are
 *     refused while one runs.
 *   - A WAL that failed stays in use if the memtable is empty. So an unlogged write comes first.
 *   - If the manifest fails in SetOptions() or early in an ingest, no recovery begins. So stop()
 *     begins one, with file deletions disabled as RocksDB expects.
 *   - Closing during a recovery waits for ever. So the recovery is allowed to finish with its
 *     writes discarded: the next start recovers as from a crash.
 *
 * Not covered: a memtable that is switched between the unlogged write and a put that fails, and a
 * call of rocks_recovers() in the moment in which a recovery thread is started. */
#include <sys/statvfs.h>
#include <time.h>

#include "base/status.h"
#include "rocks/rocks_errors.h"
#include "rocks/rocks_files.h"
#include "rocks/rocks_heal.h"
#include "rocks/rocks_options.h"
#include "rocks/tier_rocks.h"
#include "rocks/tier_rocks_private.h"

#define OWN_ROOM_BYTES (4u << 20) /* more than compactions can consume during one call */
#define CLOSE_STEP_MS  10

/* Used to refuse a write that is likely to fail: its failure would block all ingests until space is
 * freed. */
static bool disk_full(const struct tier_rocks *r)
{
    struct statvfs fs;
    return statvfs(r->path, &fs) == 0 && (uint64_t)fs.f_bavail * fs.f_frsize < OWN_ROOM_BYTES;
}

/* A no-op write: deletes the meta row with the empty name, which never exists. */
static void write_nothing(struct tier_rocks *r, const rocksdb_writeoptions_t *how, char **error)
{
    rocksdb_delete(r->db, how, (const char *)ROCKS_META_PREFIX, sizeof(ROCKS_META_PREFIX), error);
}

int rocks_sequence_begin(struct tier_rocks *r)
{
    char *error = NULL;
    if (rocksdb_get_latest_sequence_number(r->db) == 0)
        write_nothing(r, r->write_unlogged, &error);
    return rocks_status(r, error);
}

static void stop(struct tier_rocks *r)
{
    char *error = NULL; /* a failing call frees the previous message */
    write_nothing(r, r->write_unlogged, &error);
    if (rocks_recovery_enables_deletions())
        rocksdb_disable_file_deletions(r->db, &error);
    rocks_files_refuse(true);
    write_nothing(r, r->write_synced, &error);
    rocks_files_refuse(false);
    rocksdb_free(error);
}

/* If this returns 0, the caller must call turn_end(). */
static int turn_begin(struct tier_rocks *r)
{
    pthread_mutex_lock(&r->turn);
    rocks_files_watch_begin();
    if (!rocks_recovers(r->db))
        return 0;
    rocks_files_watch_end();
    pthread_mutex_unlock(&r->turn);
    return rocks_files_lacked_room() ? ST_NOSPACE : ST_SCARCE;
}

static int turn_end(struct tier_rocks *r, char *error)
{
    if (rocks_files_watch_end() && error != NULL && !rocks_recovers(r->db))
        stop(r);
    pthread_mutex_unlock(&r->turn);
    return rocks_status(r, error);
}

int rocks_put_meta(struct tier *t, struct slice name, struct slice value)
{
    struct tier_rocks *r = rocks_of(t);
    int st = rocks_files_log_short() && disk_full(r) ? ST_NOSPACE : turn_begin(r);
    if (st != 0)
        return st;
    BUFFER_AUTO struct buffer key = {0};
    char *error = NULL;
    rocks_meta_key(&key, name);
    write_nothing(r, r->write_unlogged, &error);
    if (error == NULL)
        rocksdb_put(r->db, r->write_synced, (const char *)key.data, key.len,
                    (const char *)value.data, value.len, &error);
    return turn_end(r, error);
}

int rocks_ingest(struct tier_rocks *r, const char *const *files, size_t count)
{
    char *error = NULL;
    int st = turn_begin(r);
    if (st != 0)
        return st;
    rocks_errors_begin(); /* for LinkFile() in rocks_files.cc */
    rocksdb_ingest_external_file(r->db, files, count, r->ingest, &error);
    rocksdb_free(rocks_errors_end());
    return turn_end(r, error);
}

int rocks_set_option(struct tier_rocks *r, const char *name, const char *value)
{
    char *error = NULL;
    int st = turn_begin(r);
    if (st != 0)
        return st;
    rocksdb_set_options(r->db, 1, &name, &value, &error);
    return turn_end(r, error);
}

int rocks_flush_meta(struct tier_rocks *r)
{
    char *error = NULL;
    int st = disk_full(r) ? ST_NOSPACE : turn_begin(r);
    if (st != 0)
        return st;
    rocksdb_flushoptions_t *waits = rocksdb_flushoptions_create();
    rocksdb_flush(r->db, waits, &error);
    rocksdb_flushoptions_destroy(waits);
    return turn_end(r, error);
}

bool tier_rocks_recovers(struct tier *t)
{
    struct tier_rocks *r = rocks_of(t);
    if (pthread_mutex_trylock(&r->turn) != 0)
        return false;
    bool recovers = rocks_recovers(r->db);
    pthread_mutex_unlock(&r->turn);
    return recovers;
}

void rocks_close_db(struct tier_rocks *r)
{
    const struct timespec step = {.tv_nsec = CLOSE_STEP_MS * 1000000L};
    atomic_store(&r->purge.percent, TIER_ROCKS_PURGE_STOP);
    rocksdb_cancel_all_background_work(r->db, 1);
    rocks_purge_wait(r);
    if (r->base.damage != NULL)
        rocks_heal_stop();
    rocks_files_freeze(rocks_recovers(r->db));
    while (rocks_recovers(r->db))
        nanosleep(&step, NULL);
    rocksdb_close(r->db);
    rocks_files_freeze(false);
}
