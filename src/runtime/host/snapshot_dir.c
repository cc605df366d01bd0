#include "host/snapshot_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/glob.h"
#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "host/datadir.h"
#include "host/disk_posix.h"

#define NAME_FORM  "%Y%m%dT%H%M%SZ"
#define NAME_BYTES sizeof("20260131T120000Z")
#define TWO_DIGITS "[0-9][0-9]"
#define NAME_PATTERN \
    TWO_DIGITS TWO_DIGITS TWO_DIGITS TWO_DIGITS "T" TWO_DIGITS TWO_DIGITS TWO_DIGITS "Z"
#define NAMES_MAX      1000 /* tried for a new snapshot */
#define PART_BYTES     (SNAPSHOT_DIR_PATH_BYTES + 32)
#define OPEN_FILES_MAX 16
#define MAKER_FILE     "torc.maker"
#define UNFINISHED     ".tmp"
#define GIVEN_UP       ".given-up"

static const char *part(char out[PART_BYTES], const char *path, const char *name)
{
    snprintf(out, PART_BYTES, "%s/%s", path, name);
    return out;
}

static bool write_maker(const char *path, uint64_t node)
{
    char name[PART_BYTES];
    int fd = open(part(name, path, MAKER_FILE), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0640);
    bool written = fd >= 0 && write(fd, &node, sizeof(node)) == sizeof(node);
    return fd >= 0 && close(fd) == 0 && written;
}

/* Without the file, the maker was killed before it had written anything, or is an older release. */
static bool may_be_maker(const char *path, uint64_t node)
{
    char name[PART_BYTES];
    uint64_t maker = 0;
    int fd = open(part(name, path, MAKER_FILE), O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT;
    bool is = read(fd, &maker, sizeof(maker)) == sizeof(maker) && maker == node;
    close(fd);
    return is;
}

static bool is_own(const char *path, uint64_t node, bool is_unfinished)
{
    char lock[PART_BYTES];
    struct stat info;
    struct disk *disk;
    struct identity id;
    if (lstat(path, &info) < 0 || !S_ISDIR(info.st_mode) ||
        lstat(part(lock, path, DATADIR_LOCK_FILE), &info) == 0 ||
        disk_posix_open(path, false, &disk) < 0)
        return false;
    int st = identity_load(disk, &id);
    disk_posix_close(disk);
    return st == 0 ? id.node_id == node && id.actor == 0
                   : st == ST_NOTFOUND && is_unfinished && may_be_maker(path, node);
}

/* --- removing --- */

static int remove_entry(const char *path, const struct stat *info, int type, struct FTW *at)
{
    remove(path);
    return 0;
}

static int remove_log_entry(const char *path, const struct stat *info, int type, struct FTW *at)
{
    if (at->level == 0)
        rmdir(path);
    else if (at->level == 1 && datadir_is_segment(path + at->base))
        unlink(path);
    return 0;
}

/* The first step makes the snapshot incomplete for `torc restore`. The identity goes last, so that
 * a removal which was killed or has failed is finished by a later one. Returns whether it is done.
 */
static bool remove_snapshot(const char *path)
{
    char name[PART_BYTES], staged[PART_BYTES];
    part(staged, path, "rocks.tmp"); /* RocksDB makes a checkpoint under this name, too */
    nftw(staged, remove_entry, OPEN_FILES_MAX, FTW_DEPTH | FTW_PHYS);
    rename(part(name, path, "rocks"), staged);
    nftw(staged, remove_entry, OPEN_FILES_MAX, FTW_DEPTH | FTW_PHYS);
    nftw(part(name, path, "log"), remove_log_entry, OPEN_FILES_MAX, FTW_DEPTH | FTW_PHYS);
    if (access(staged, F_OK) == 0 || access(part(name, path, "rocks"), F_OK) == 0)
        return false;
    unlink(part(name, path, IDENTITY_FILE ".tmp"));
    unlink(part(name, path, IDENTITY_FILE));
    unlink(part(name, path, MAKER_FILE));
    rmdir(path);
    return true;
}

/* Returns a descriptor, or -1 if another process holds the lock. */
static int lock_directory(const char *path)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK)
        return fd;
    close(fd);
    return -1;
}

/* --- a new one --- */

static void name_draft(struct snapshot_draft *draft, const char *parent, time_t at)
{
    char name[NAME_BYTES] = "";
    struct tm utc;
    strftime(name, sizeof(name), NAME_FORM, gmtime_r(&at, &utc));
    snprintf(draft->path, sizeof(draft->path), "%s/%s", parent, name);
    snprintf(draft->temporary, sizeof(draft->temporary), "%s/%s" UNFINISHED, parent, name);
}

int snapshot_dir_begin(const char *parent, uint64_t node, struct snapshot_draft *draft)
{
    time_t now = time(NULL), first = now + NAMES_MAX;
    draft->node = node;
    for (; first > now; first--) { /* a name that pruning has freed would sort too early */
        name_draft(draft, parent, first - 1);
        if (is_own(draft->path, node, false))
            break;
    }
    for (time_t at = first; at < first + NAMES_MAX; at++) {
        struct stat info;
        name_draft(draft, parent, at);
        if (mkdir(draft->temporary, 0750) < 0) {
            if (errno != EEXIST)
                return status_from_errno(errno);
            continue;
        }
        /* Checked only now: while this node holds the temporary name, no other takes the final. */
        draft->fd = lstat(draft->path, &info) < 0 ? lock_directory(draft->temporary) : -1;
        if (draft->fd < 0) {
            rmdir(draft->temporary);
            continue;
        }
        if (write_maker(draft->temporary, node))
            return 0;
        int st = snapshot_dir_end(draft, status_from_errno(errno));
        if (st != ST_NOTFOUND) /* else a node on another host has removed the empty directory */
            return st;
    }
    return ST_EXISTS;
}

void snapshot_dir_mark_given_up(struct snapshot_draft *draft)
{
    size_t len = strlen(draft->path);
    snprintf(draft->path + len, sizeof(draft->path) - len, GIVEN_UP);
}

int snapshot_dir_end(struct snapshot_draft *draft, int status)
{
    char maker[PART_BYTES];
    if (status == 0 && (unlink(part(maker, draft->temporary, MAKER_FILE)) < 0 ||
                        rename(draft->temporary, draft->path) < 0))
        status = status_from_errno(errno);
    if (status < 0)
        remove_snapshot(draft->temporary);
    close(draft->fd);
    return status;
}

/* --- old ones --- */

struct search {
    const char *parent, *pattern;
    uint64_t node;
    bool is_unfinished;
    struct buffer paths; /* sorted; SNAPSHOT_DIR_PATH_BYTES for each */
};

static void on_entry(void *ctx, const char *name)
{
    struct search *s = ctx;
    char path[SNAPSHOT_DIR_PATH_BYTES] = "";
    snprintf(path, sizeof(path), "%s/%s", s->parent, name);
    if (glob_match(slice_str(s->pattern), slice_str(name), false) &&
        is_own(path, s->node, s->is_unfinished))
        buffer_append(&s->paths, path, sizeof(path));
}

static size_t search_run(struct search *s)
{
    struct disk *disk = NULL;
    if (disk_posix_open(s->parent, false, &disk) == 0)
        (void)disk->ops->list(disk, on_entry, s); /* what is not listed is kept */
    disk_posix_close(disk);
    return s->paths.len / SNAPSHOT_DIR_PATH_BYTES;
}

static const char *found(const struct search *s, size_t i)
{
    return (const char *)s->paths.data + i * SNAPSHOT_DIR_PATH_BYTES;
}

static void tell_removed(const char *event, const char *path)
{
    char shown[SNAPSHOT_DIR_PATH_BYTES];
    snprintf(shown, sizeof(shown), "%s", path);
    disk_posix_unpin(shown, sizeof(shown));
    log_event(LOG_NOTICE, event, "path=%s", shown);
}

bool snapshot_dir_has_given_up(const char *parent, uint64_t node)
{
    struct search s = {.parent = parent, .pattern = NAME_PATTERN GIVEN_UP, .node = node};
    size_t count = search_run(&s);
    buffer_free(&s.paths);
    return count > 0;
}

void snapshot_dir_prune(const char *parent, const struct snapshot_draft *newest, unsigned keep)
{
    struct search s = {.parent = parent, .pattern = NAME_PATTERN, .node = newest->node};
    size_t count = search_run(&s), oldest = 0;
    while (oldest < count && strcmp(found(&s, oldest), newest->path) <= 0)
        oldest++;
    for (size_t i = 0; i + keep < count; i++) {
        const char *path = found(&s, (oldest + i) % count);
        if (!is_own(path, s.node, false)) /* a server may have started there meanwhile */
            continue;
        if (remove_snapshot(path))
            tell_removed("snapshot_removed", path);
    }
    buffer_free(&s.paths);
}

void snapshot_dir_clean(const char *parent, uint64_t node)
{
    struct search s = {
        .parent = parent, .pattern = NAME_PATTERN UNFINISHED, .node = node, .is_unfinished = true};
    for (size_t i = 0, count = search_run(&s); i < count; i++) {
        const char *path = found(&s, i);
        int fd = lock_directory(path);
        if (fd < 0)
            continue;
        remove_snapshot(path);
        if (access(path, F_OK) < 0)
            tell_removed("snapshot_unfinished_removed", path);
        close(fd);
    }
    buffer_free(&s.paths);
}
