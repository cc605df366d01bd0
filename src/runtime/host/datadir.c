#include "host/datadir.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "host/cold_tier.h"
#include "host/disk_posix.h"
#include "host/machine.h"
#include "log/log.h"
#include "log/synced_file.h"
#include "net/os.h"
#include "wire/version.h"

#define DATADIR_RESTORING "torc.restoring" /* made by `torc restore` (backup/restore.h) */
#define TIER_ROOT_FILE    "CURRENT"        /* RocksDB replaces it only by a rename */

#define META_BIRTH        "birth"
#define META_LOG          "log"
#define META_LIFE         "life"
#define META_BOOT         "boot"
#define META_ANEW         "anew"

/* While shards run, any of them may save the identity: datadir_upgrade(). */
static pthread_mutex_t identity_lock = PTHREAD_MUTEX_INITIALIZER;

static void describe(char error[DATADIR_ERROR_BYTES], const char *format, ...)
    __attribute__((format(printf, 2, 3)));

static void describe(char error[DATADIR_ERROR_BYTES], const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(error, DATADIR_ERROR_BYTES, format, args);
    va_end(args);
}

static int sub_directory(const struct datadir *dir, const char *name, struct disk **ret_disk)
{
    char path[1200];
    snprintf(path, sizeof(path), "%s/%s", dir->pinned, name);
    return disk_posix_open(path, true, ret_disk);
}

bool datadir_is_segment(const char *name)
{
    return strspn(name, "0123456789abcdef") == 16 && strcmp(name + 16, ".seg") == 0;
}

struct contents {
    bool has_data, has_log_folder, is_restoring;
};

static void on_entry(void *ctx, const char *name)
{
    struct contents *c = ctx;
    c->has_data |= strcmp(name, "rocks") == 0;
    c->has_log_folder |= strcmp(name, "log") == 0;
    c->is_restoring |= strcmp(name, DATADIR_RESTORING) == 0;
}

static void on_log_entry(void *ctx, const char *name)
{
    ((struct contents *)ctx)->has_data |=
        datadir_is_segment(name) || strcmp(name, SYNCED_FILE) == 0;
}

/* A folder log/ may be that of a Redis which ran here, so its files decide. */
static int contents_check(struct datadir *dir, char error[DATADIR_ERROR_BYTES])
{
    struct contents c = {0};
    struct disk *log = NULL;
    int st = dir->disk->ops->list(dir->disk, on_entry, &c);
    if (st == 0 && c.has_log_folder)
        st = sub_directory(dir, "log", &log);
    if (log != NULL)
        st = log->ops->list(log, on_log_entry, &c);
    disk_posix_close(log);
    if (c.is_restoring) {
        describe(error, "a `torc restore` into %s has not finished: wait for it, or repeat it",
                 dir->path);
        return ST_CORRUPT;
    }
    if (c.has_data) {
        describe(error,
                 "%s holds data but no %s: the file was lost. Put it back from a snapshot, or "
                 "choose another data directory",
                 dir->path, IDENTITY_FILE);
        return ST_CORRUPT;
    }
    if (st < 0)
        describe(error, "can't open %s%s: %s", dir->path, c.has_log_folder ? "/log" : "",
                 status_text(st));
    return st;
}

/* A directory without identity is new, unless it holds data: then the file was lost. */
static int identity_make(struct datadir *dir, const struct settings *s,
                         char error[DATADIR_ERROR_BYTES])
{
    int st = contents_check(dir, error);
    if (st < 0)
        return st;
    struct identity *id = &dir->identity;
    *id = (struct identity){
        .node_id = os_random(),
        .log_id = os_random(),
        .clean = true,
        .durable = s->fsync == FSYNC_ALWAYS,
    };
    st = identity_save(dir->disk, id);
    if (st < 0)
        describe(error, "can't write to data directory %s: %s", dir->path, status_text(st));
    return st;
}

static int identity_open(struct datadir *dir, const struct settings *s,
                         char error[DATADIR_ERROR_BYTES])
{
    int st = identity_load(dir->disk, &dir->identity);
    if (st == ST_NOTFOUND)
        return identity_make(dir, s, error);
    if (st == ST_VERSION)
        describe(error, "data directory %s was written by a newer Torc: use that one", dir->path);
    else if (st == ST_CORRUPT)
        describe(error, "%s/%s is damaged or not Torc's. Restore the directory from a snapshot",
                 dir->path, IDENTITY_FILE);
    else if (st < 0)
        describe(error, "can't read %s/%s: %s", dir->path, IDENTITY_FILE, status_text(st));
    return st;
}

/* What was chosen at birth: written once, and compared with what is asked for at later starts. */
static int birth_check(struct datadir *dir, const struct settings *s,
                       char error[DATADIR_ERROR_BYTES])
{
    BUFFER_AUTO struct buffer text = {0};
    dir->partitions = (unsigned)s->partitions;
    snprintf(dir->name, sizeof(dir->name), "%s", s->node_id);
    if (dir->name[0] == '\0')
        snprintf(dir->name, sizeof(dir->name), "%016llx",
                 (unsigned long long)dir->identity.node_id);
    int st = dir->tier->ops->get_meta(dir->tier, slice_str(META_BIRTH), &text);
    if (st == ST_NOTFOUND) {
        buffer_printf(&text, "partitions=%u node=%s", dir->partitions, dir->name);
        st = dir->tier->ops->put_meta(dir->tier, slice_str(META_BIRTH), buffer_slice(&text));
        if (st < 0)
            describe(error, "can't write to data directory %s: %s", dir->path, status_text(st));
        return st;
    }
    if (st < 0) {
        describe(error, "can't read the cold tier of %s: %s", dir->path, status_text(st));
        return st;
    }
    buffer_append_u8(&text, 0);
    unsigned partitions;
    char name[65];
    if (sscanf((const char *)text.data, "partitions=%u node=%64s", &partitions, name) != 2) {
        describe(error, "the birth record of data directory %s is damaged", dir->path);
        return ST_CORRUPT;
    }
    if (s->source[CONFIG_INDEX_partitions] != FROM_DEFAULT && dir->partitions != partitions) {
        describe(error, "data directory %s has %u partitions, not %u: that can't change", dir->path,
                 partitions, dir->partitions);
        return ST_SETTING;
    }
    if (s->source[CONFIG_INDEX_node_id] != FROM_DEFAULT && strcmp(dir->name, name) != 0) {
        describe(error, "data directory %s belongs to node '%s', not '%s'", dir->path, name,
                 dir->name);
        return ST_SETTING;
    }
    dir->partitions = partitions;
    strcpy(dir->name, name);
    return 0;
}

/* --- its cluster --- */

/* The id stands in the second half. Directories of before there were clusters have random bytes in
 * both, and are of none. */
uint64_t datadir_cluster(const struct datadir *dir)
{
    static const uint8_t zeroes[8];
    const uint8_t *id = dir->identity.cluster_id;
    return memcmp(id, zeroes, sizeof(zeroes)) == 0 ? bytes_get_be64(id + 8) : 0;
}

int datadir_set_cluster(struct datadir *dir, uint64_t cluster)
{
    uint64_t before = datadir_cluster(dir);
    if (before != 0)
        return before == cluster ? 0 : ST_EXISTS;
    pthread_mutex_lock(&identity_lock);
    struct identity next = dir->identity;
    memset(next.cluster_id, 0, sizeof(next.cluster_id));
    bytes_put_be64(next.cluster_id + 8, cluster);
    int st = identity_save(dir->disk, &next);
    if (st == 0)
        dir->identity = next;
    pthread_mutex_unlock(&identity_lock);
    return st;
}

int datadir_boot(struct datadir *dir, uint64_t *ret_boot)
{
    BUFFER_AUTO struct buffer text = {0};
    unsigned long long last = 0;
    uint64_t now_ms = os_wall_ms();
    int st = dir->tier->ops->get_meta(dir->tier, slice_str(META_BOOT), &text);
    if (st < 0 && st != ST_NOTFOUND)
        return st;
    buffer_append_u8(&text, 0);
    if (st == 0 && sscanf((const char *)text.data, "boot=%llu", &last) != 1)
        return ST_CORRUPT;
    uint64_t boot = last + 1 > now_ms ? last + 1 : now_ms;
    buffer_clear(&text);
    buffer_printf(&text, "boot=%llu", (unsigned long long)boot);
    st = dir->tier->ops->put_meta(dir->tier, slice_str(META_BOOT), buffer_slice(&text));
    if (st == 0)
        *ret_boot = boot;
    return st;
}

/* --- the log's start --- */

int datadir_log_needed(struct datadir *dir, uint64_t lsn)
{
    BUFFER_AUTO struct buffer text = {0};
    buffer_printf(&text, "id=%016llx needed=%llu", (unsigned long long)dir->identity.log_id,
                  (unsigned long long)lsn);
    int st = dir->tier->ops->put_meta(dir->tier, slice_str(META_LOG), buffer_slice(&text));
    if (st == 0)
        dir->log_needed = lsn;
    return st;
}

/* A tier that another log has filled would answer with other data, or with none. */
static int log_check(struct datadir *dir, char error[DATADIR_ERROR_BYTES])
{
    BUFFER_AUTO struct buffer text = {0};
    unsigned long long id, needed;
    int st = dir->tier->ops->get_meta(dir->tier, slice_str(META_LOG), &text);
    if (st == ST_NOTFOUND) {
        st = dir->identity.log_ready ? 0 : datadir_log_needed(dir, LOG_LSN_FIRST);
        if (st < 0)
            describe(error, "can't write to data directory %s: %s", dir->path, status_text(st));
        return st;
    }
    if (st < 0) {
        describe(error, "can't read the cold tier of %s: %s", dir->path, status_text(st));
        return st;
    }
    buffer_append_u8(&text, 0);
    if (sscanf((const char *)text.data, "id=%16llx needed=%llu", &id, &needed) != 2) {
        describe(error, "the cold tier's record of the log in data directory %s is damaged",
                 dir->path);
        return ST_CORRUPT;
    }
    if (id != dir->identity.log_id) {
        describe(error,
                 "the cold tier %s/rocks belongs to another data directory (log %016llx, here "
                 "%016llx). Put the right one back, or restore the directory from a snapshot",
                 dir->path, id, (unsigned long long)dir->identity.log_id);
        return ST_CORRUPT;
    }
    dir->log_needed = needed;
    return 0;
}

/* --- its life --- */

/* Of the directory: what a copy of it does not share. 0: not known. */
static unsigned long long place_of(const struct datadir *dir)
{
    struct stat info;
    return fstat(dir->lock_fd, &info) == 0 ? (unsigned long long)info.st_ino : 0;
}

static int life_save(struct datadir *dir, bool doubtful)
{
    BUFFER_AUTO struct buffer text = {0};
    buffer_printf(&text, "id=%016llx doubtful=%d place=%llu", (unsigned long long)dir->life,
                  doubtful, place_of(dir));
    return dir->tier->ops->put_meta(dir->tier, slice_str(META_LIFE), buffer_slice(&text));
}

/* A copy that begins while the original runs on votes for what the original has promised to others,
 * and acknowledged writes are lost. */
static int place_check(const struct datadir *dir, const struct settings *s,
                       unsigned long long place, char error[DATADIR_ERROR_BYTES])
{
    bool former = !dir->life_doubtful && dir->identity.actor != 0; /* else it is another life */
    if (place == 0 || place == place_of(dir) || datadir_cluster(dir) == 0 || !former)
        return 0;
    if (s->accept_moved_data) {
        log_event(LOG_WARNING, "data_moved", "path=%s accepted=yes", dir->path);
        return 0;
    }
    describe(error,
             "data directory %s belongs to a cluster node, and was copied or moved here. Running "
             "twice it would lose acknowledged writes. If the original never runs again, start "
             "once with --accept-moved-data; else empty this directory, and a new node joins",
             dir->path);
    return ST_DENIED;
}

static int life_load(struct datadir *dir, const struct settings *s, char error[DATADIR_ERROR_BYTES])
{
    BUFFER_AUTO struct buffer text = {0};
    unsigned long long id, place = 0;
    unsigned doubtful;
    int st = dir->tier->ops->get_meta(dir->tier, slice_str(META_LIFE), &text);
    if (st == ST_NOTFOUND) {
        dir->life = os_random();
        st = life_save(dir, false);
        if (st < 0)
            describe(error, "can't write to data directory %s: %s", dir->path, status_text(st));
        return st;
    }
    if (st < 0) {
        describe(error, "can't read the cold tier of %s: %s", dir->path, status_text(st));
        return st;
    }
    buffer_append_u8(&text, 0);
    int fields = sscanf((const char *)text.data, "id=%16llx doubtful=%1u place=%20llu", &id,
                        &doubtful, &place);
    if (fields < 2 || id == 0) {
        describe(error, "the incarnation record in data directory %s is damaged", dir->path);
        return ST_CORRUPT;
    }
    dir->life = id;
    dir->life_doubtful = doubtful != 0;
    return place_check(dir, s, place, error);
}

int datadir_doubt(struct datadir *dir)
{
    return life_save(dir, true);
}

/* Who takes a copy for its actor is another one, too (server_snapshot.c). */
static int life_settle(struct datadir *dir, bool log_loss)
{
    if (log_loss || dir->life_doubtful || dir->identity.actor == 0) {
        dir->life = os_random();
        log_event(LOG_NOTICE, "life_fresh", "life=%016llx", (unsigned long long)dir->life);
    }
    dir->life_doubtful = false;
    return life_save(dir, false);
}

/* --- a cluster founded anew --- */

static int anew_save(const struct datadir *dir, uint64_t cluster, uint64_t replicas, bool done)
{
    BUFFER_AUTO struct buffer text = {0};
    buffer_printf(&text, "cluster=%016llx node=%016llx replicas=%llu done=%d",
                  (unsigned long long)cluster, (unsigned long long)dir->anew_node,
                  (unsigned long long)replicas, done);
    return dir->tier->ops->put_meta(dir->tier, slice_str(META_ANEW), buffer_slice(&text));
}

/* Replicas get ids that no cluster has given: those count up from 1, or from a time before this. */
static uint64_t anew_replicas(void)
{
    return os_wall_ms() << 16;
}

static int anew_begin(struct datadir *dir)
{
    uint64_t before = datadir_cluster(dir), cluster = os_random(), replicas = anew_replicas();
    struct identity next = dir->identity;
    bytes_put_be64(next.cluster_id + 8, cluster);
    next.node_id = os_random();
    dir->anew_node = dir->identity.node_id;
    int st = anew_save(dir, cluster, replicas, false);
    if (st == 0)
        st = identity_save(dir->disk, &next);
    if (st < 0)
        return st;
    dir->identity = next;
    dir->anew = replicas;
    log_event(
        LOG_WARNING, "found_anew",
        "cluster=%016llx before=%016llx text=this node leaves its cluster for a new one, with "
        "what it has: members of the old one that still run are refused, and keep their own",
        (unsigned long long)cluster, (unsigned long long)before);
    return 0;
}

static int anew_load(struct datadir *dir, const struct settings *s, char error[DATADIR_ERROR_BYTES])
{
    BUFFER_AUTO struct buffer text = {0};
    unsigned long long cluster = 0, node = 0, replicas = 0;
    unsigned done = 0;
    int st = dir->tier->ops->get_meta(dir->tier, slice_str(META_ANEW), &text);
    buffer_append_u8(&text, 0);
    if (st == 0 &&
        sscanf((const char *)text.data, "cluster=%16llx node=%16llx replicas=%20llu done=%1u",
               &cluster, &node, &replicas, &done) != 4)
        st = ST_CORRUPT;
    if (st < 0 && st != ST_NOTFOUND) {
        describe(error, "can't read the cold tier of %s: %s", dir->path, status_text(st));
        return st;
    }
    bool ours = st == 0 && cluster != 0 && cluster == datadir_cluster(dir);
    if (ours && !done) { /* killed before it was */
        dir->anew = replicas;
        dir->anew_node = node;
        return 0;
    }
    if (!s->found_anew)
        return 0;
    if (datadir_cluster(dir) == 0) {
        describe(error,
                 "found-anew: data directory %s belongs to no cluster, so there is nothing to "
                 "leave: start without it",
                 dir->path);
        return ST_SETTING;
    }
    if (ours && dir->identity.actor != 0) { /* else it was restored since */
        log_event(
            LOG_WARNING, "found_anew_ignored",
            "text=this directory has bootstrapped its new cluster already: remove the setting");
        return 0;
    }
    st = anew_begin(dir);
    if (st < 0)
        describe(error, "can't write to data directory %s: %s", dir->path, status_text(st));
    return st;
}

int datadir_anew_done(struct datadir *dir)
{
    int st = anew_save(dir, datadir_cluster(dir), dir->anew, true);
    if (st == 0)
        dir->anew = 0;
    return st;
}

static int tier_open(struct datadir *dir, const struct config_sizes *sizes,
                     struct tier_policy policy, unsigned cold_files, bool room_short, bool heals,
                     char error[DATADIR_ERROR_BYTES])
{
    char path[1200], reason[512] = "";
    snprintf(path, sizeof(path), "%s/rocks", dir->pinned);
    struct tier_rocks_options options = {
        .path = path,
        .cache_bytes = sizes->block_cache_bytes,
        .background_threads = 1,
        .files_max = cold_files,
        .create = !dir->identity.log_ready,
        .keep_free_bytes = BALLAST_BYTES,
        .compact_later = room_short,
        .heals = heals,
        .member = datadir_cluster(dir) != 0,
        .policy = policy,
    };
    struct stat info; /* earlier releases let all accounts read it */
    if (stat(path, &info) == 0 && (info.st_mode & S_IRWXO) != 0 &&
        chmod(path, info.st_mode & ~(mode_t)S_IRWXO) < 0)
        log_event(LOG_WARNING, "data_not_private",
                  "path=%s/rocks error=%s text=all accounts can read it: run chmod o= as its owner",
                  dir->path, status_text(status_from_errno(errno)));
    int st = cold_tier_open(&options, reason, sizeof(reason), &dir->tier);
    if (st == 0 && (st = disk_posix_open(path, false, &dir->tier_disk)) < 0)
        snprintf(reason, sizeof(reason), "%s", status_text(st));
    disk_posix_unpin(reason, sizeof(reason));
    if (st < 0)
        describe(error, "can't open the cold tier %s/rocks: %s%s", dir->path, reason,
                 st == ST_NOSPACE ? ". The disk is full: free some space, then start again" : "");
    return st;
}

/* Why the directory can't be made or opened. */
static const char *directory_trouble(const char *path, int st)
{
    char copy[1200];
    struct stat info;
    if (stat(path, &info) == 0)
        return S_ISDIR(info.st_mode) ? status_text(st) : "it is not a directory";
    snprintf(copy, sizeof(copy), "%s", path);
    if (st != ST_NOTFOUND)
        return status_text(st);
    return stat(dirname(copy), &info) == 0 ? "it can't be made there"
                                           : "the directory above it does not exist";
}

static int directory_lock(struct datadir *dir, char error[DATADIR_ERROR_BYTES])
{
    int st = disk_posix_open(dir->path, true, &dir->disk);
    if (st < 0) {
        describe(error, "can't open data directory %s: %s", dir->path,
                 directory_trouble(dir->path, st));
        return st;
    }
    dir->pinned = disk_posix_pinned(dir->disk, dir->path);
    st = disk_posix_lock(dir->disk, DATADIR_LOCK_FILE, &dir->lock_fd);
    if (st == ST_LOCKED)
        describe(error, "data directory %s is in use by another process", dir->path);
    else if (st < 0)
        describe(error, "can't write to data directory %s: %s", dir->path, status_text(st));
    return st;
}

static void log_copied(struct datadir *dir)
{
    dir->log_copied = true;
    log_event(LOG_NOTICE, "log_copied",
              "path=%s text=this file system takes new blocks for what is overwritten: writes are "
              "refused while there is still space for the log of deletes",
              dir->path);
}

bool datadir_exists(const char *path)
{
    char identity[PATH_MAX];
    snprintf(identity, sizeof(identity), "%s/" IDENTITY_FILE, path);
    return access(identity, F_OK) == 0;
}

int datadir_open(const struct settings *s, const struct config_sizes *sizes,
                 struct tier_policy policy, unsigned cold_files, struct datadir *ret_dir,
                 char error[DATADIR_ERROR_BYTES])
{
    struct datadir dir = {.lock_fd = -1, .path = mem_strdup(s->data_dir)};
    int st = directory_lock(&dir, error);
    bool room_short = st == 0 && ballast_drop(&dir.ballast, dir.disk, dir.pinned);
    if (st == 0)
        st = identity_open(&dir, s, error);
    if (st == 0) {
        st = sub_directory(&dir, "log", &dir.log_disk);
        if (st < 0)
            describe(error, "can't open %s/log: %s", dir.path, status_text(st));
        else if (!disk_posix_in_place(dir.log_disk))
            log_copied(&dir);
        if (st == 0)
            dir.log_synced = synced_file_open(dir.log_disk, dir.identity.log_id);
    }
    if (st == 0)
        st = tier_open(&dir, sizes, policy, cold_files, room_short, s->heal_damage, error);
    if (st == 0)
        st = log_check(&dir, error);
    if (st == 0)
        st = birth_check(&dir, s, error);
    if (st == 0)
        st = life_load(&dir, s, error);
    if (st == 0)
        st = anew_load(&dir, s, error);
    ret_dir->identity = dir.identity;
    if (st < 0)
        datadir_close(&dir);
    else
        *ret_dir = dir;
    return st;
}

int datadir_begin(struct datadir *dir, const struct settings *s, bool log_torn, bool log_loss,
                  uint64_t now_ms)
{
    struct identity *id = &dir->identity;
    struct identity_past past = {.log_torn = log_torn, .log_loss = log_loss};
    char boot[IDENTITY_BOOT_BYTES];
    bool synced = s->fsync == FSYNC_ALWAYS;
    disk_posix_reserve(dir->log_disk, ballast_take, &dir->ballast);
    machine_boot_id(boot, sizeof(boot));
    past.boot_id = boot;
    int st = life_settle(dir, log_loss);
    if (st < 0)
        return st;
    dir->log_past = identity_log(id, &past);
    if (identity_actor_fresh(id, &past)) {
        id->actor = os_random();
        id->durable = synced;
        log_event(LOG_NOTICE, "actor_fresh", "actor=%016llx", (unsigned long long)id->actor);
    } else {
        id->durable = id->durable && synced;
    }
    strcpy(id->boot_id, boot);
    id->log_ready = true;
    id->clean = false;
    id->clock_max = identity_clock_begin(id, now_ms);
    return identity_save(dir->disk, id);
}

bool datadir_deleted(struct datadir *dir, bool log_deleted)
{
    if (log_deleted || disk_posix_lacks(dir->tier_disk, TIER_ROOT_FILE) ||
        disk_posix_subvolume_deleted(dir->tier_disk) || disk_posix_subvolume_deleted(dir->log_disk))
        __atomic_store_n(&dir->deleted, true, __ATOMIC_RELAXED);
    return __atomic_load_n(&dir->deleted, __ATOMIC_RELAXED);
}

/* No start follows a deletion, so what the identity promises to the next start holds unsaved. Reads
 * need stamps too, and go on. */
static int identity_update(struct datadir *dir, const struct identity *next)
{
    return datadir_deleted(dir, false) ? 0 : identity_save(dir->disk, next);
}

int datadir_reserve(struct datadir *dir, uint64_t now_ms, uint64_t wanted, bool *ret_moved)
{
    pthread_mutex_lock(&identity_lock);
    struct identity next = dir->identity;
    next.clock_max = identity_clock_next(&next, now_ms, wanted);
    bool moves = next.clock_max != dir->identity.clock_max;
    int st = moves ? identity_update(dir, &next) : 0;
    *ret_moved = moves && st == 0;
    if (*ret_moved)
        dir->identity.clock_max = next.clock_max;
    pthread_mutex_unlock(&identity_lock);
    return st;
}

int datadir_upgrade(struct datadir *dir, enum identity_mark mark)
{
    pthread_mutex_lock(&identity_lock);
    struct identity next = dir->identity;
    bool saved = !identity_mark(&next, mark);
    int st = saved ? 0 : identity_update(dir, &next);
    if (st == ST_NOSPACE && mark == IDENTITY_UNFINISHED) {
        st = 0; /* datadir_set_cluster() follows, saves it too, and can wait for space */
    } else if (st == ST_NOSPACE) {
        ballast_take(&dir->ballast);
        st = identity_save(dir->disk, &next);
    }
    if (st == 0)
        identity_mark(&dir->identity, mark);
    if (st == 0 && !saved && mark == IDENTITY_FINISHED)
        log_event(LOG_NOTICE, "directory_upgraded",
                  "path=%s text=" WIRE_FLOOR_RELEASE " refuses this directory from now on",
                  dir->path);
    pthread_mutex_unlock(&identity_lock);
    return st;
}

struct identity datadir_identity(const struct datadir *dir)
{
    pthread_mutex_lock(&identity_lock);
    struct identity id = dir->identity;
    pthread_mutex_unlock(&identity_lock);
    return id;
}

int datadir_end(struct datadir *dir, uint64_t last_stamp)
{
    dir->identity.clean = true;
    if (last_stamp != 0)
        dir->identity.clock_max = last_stamp;
    return datadir_deleted(dir, false) ? ST_NOTFOUND : identity_save(dir->disk, &dir->identity);
}

void datadir_close(struct datadir *dir)
{
    if (dir->tier != NULL)
        dir->tier->ops->close(dir->tier);
    synced_file_close(dir->log_synced);
    disk_posix_close(dir->log_disk);
    disk_posix_close(dir->tier_disk);
    if (dir->lock_fd >= 0)
        disk_posix_unlock(dir->lock_fd);
    disk_posix_close(dir->disk);
    free(dir->path);
    free(dir->pinned);
    *dir = (struct datadir){.lock_fd = -1};
}
