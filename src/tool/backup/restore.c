#include "backup/restore.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/restore_verify.h"
#include "base/bytes.h"
#include "base/mem.h"
#include "client/folder.h"

#define DEPTH_MAX      8 /* directories below a snapshot */
#define COPY_BYTES     (1u << 20)
#define OPEN_FILES_MAX 16
/* The last eight bytes of each table file: RocksDB's magic number of block based tables. */
#define TABLE_MAGIC             UINT64_C(0x88e241b785f4cff7)
#define TABLE_MAGIC_BYTES       8
#define BLOB_MAGIC              0x00248f37u /* begins the footer of a blob file */
#define BLOB_FOOTER_BYTES       32
#define IDENTITY_LINE_BYTES_MAX 256
#define STAGE                   "torc.restoring" /* torcd knows this name, too (host/datadir.c) */
#define STAGE_PART              STAGE "/part"
#define STAGE_WHOLE             STAGE "/whole"

static int join(char path[PATH_MAX], const char *dir, const char *name, struct failure *failure)
{
    int n = snprintf(path, PATH_MAX, "%s/%s", dir, name);
    if (n < 0 || n >= PATH_MAX)
        return failure_set(failure, ST_LIMIT, "the path %s/%s is too long.", dir, name);
    return 0;
}

/* ---- checks ---- */

/* Whether some process holds a lock on the file, of either kind that exists. */
static bool is_locked(const char *path)
{
    int fd = open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0)
        return false;
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    bool held = fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
    held = held || (flock(fd, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK);
    close(fd);
    return held;
}

static int check_snapshot(const char *snapshot, struct failure *failure)
{
    static const char *const dirs[] = {"log", "rocks"};
    char path[PATH_MAX];
    struct stat st;
    if (stat(snapshot, &st) < 0)
        return failure_errno(failure, errno, "can't read the snapshot", snapshot);
    if (!S_ISDIR(st.st_mode))
        return failure_set(failure, ST_INVALID, "%s is not a directory.", snapshot);
    int result = join(path, snapshot, RESTORE_IDENTITY, failure);
    if (result < 0)
        return result;
    if (stat(path, &st) < 0 || !S_ISREG(st.st_mode) || st.st_size == 0)
        return failure_set(failure, ST_INVALID,
                           "%s is not a complete snapshot: it has no " RESTORE_IDENTITY
                           ". SAVE and BGSAVE make snapshots.",
                           snapshot);
    for (size_t i = 0; i < sizeof(dirs) / sizeof(dirs[0]); i++) {
        result = join(path, snapshot, dirs[i], failure);
        if (result < 0)
            return result;
        if (stat(path, &st) < 0 || !S_ISDIR(st.st_mode))
            return failure_set(failure, ST_INVALID,
                               "%s is not a complete snapshot: it has no directory %s.", snapshot,
                               dirs[i]);
    }
    result = join(path, snapshot, "torc.lock", failure);
    if (result == 0 && is_locked(path))
        result = failure_set(failure, ST_LOCKED,
                             "%s is the data directory of a running torcd, which changes while it "
                             "is copied. SAVE makes a snapshot, and says where.",
                             snapshot);
    return result;
}

static bool is_lock_name(const char *name)
{
    size_t len = strlen(name);
    return len >= 4 && strcasecmp(name + len - 4, "lock") == 0;
}

static bool has_entry(const char *dir, const char *name)
{
    char path[PATH_MAX];
    struct failure ignored;
    struct stat st;
    return join(path, dir, name, &ignored) == 0 && lstat(path, &st) == 0;
}

/* Whether a restore has begun to move its copy up, and has not moved the identity yet. */
static bool is_half_moved(const char *data_dir)
{
    return has_entry(data_dir, STAGE_WHOLE "/" RESTORE_IDENTITY) &&
           !has_entry(data_dir, RESTORE_IDENTITY);
}

static bool is_left_over(const char *data_dir, const char *name)
{
    if (strcmp(name, "log") == 0 || strcmp(name, "rocks") == 0)
        return is_half_moved(data_dir);
    if (strcmp(name, "torc.lock") == 0) /* of a torcd that has refused to start */
        return has_entry(data_dir, STAGE);
    return strcmp(name, STAGE) == 0 || strcmp(name, "lost+found") == 0;
}

/* DATA_DIR must be absent, or a directory without data. */
static int check_target(const char *data_dir, struct failure *failure)
{
    struct stat st;
    if (lstat(data_dir, &st) < 0)
        return errno == ENOENT ? 0 : failure_errno(failure, errno, "can't examine", data_dir);
    if (!S_ISDIR(st.st_mode))
        return failure_set(failure, ST_EXISTS, "%s exists and is not a directory.", data_dir);
    DIR *dir = opendir(data_dir);
    if (dir == NULL)
        return failure_errno(failure, errno, "can't list", data_dir);
    int result = 0, listed = 0;
    for (const char *entry; (entry = folder_next(dir, data_dir, failure, &listed)) != NULL;) {
        char path[PATH_MAX];
        if (result == 0 && !is_left_over(data_dir, entry))
            result = failure_set(failure, ST_EXISTS,
                                 "%s is not empty. Restore into a new directory, or move this one "
                                 "away first.",
                                 data_dir);
        if (is_lock_name(entry) && join(path, data_dir, entry, failure) == 0 && is_locked(path)) {
            result = failure_set(failure, ST_LOCKED,
                                 "%s is in use by a running torcd. Stop it, or restore into a new "
                                 "directory.",
                                 data_dir);
            break;
        }
    }
    closedir(dir);
    return listed < 0 ? listed : result;
}

/* ---- copying ---- */

static int sync_dir(const char *path, struct failure *failure)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return failure_errno(failure, errno, "can't open", path);
    int result = fsync(fd) < 0 ? failure_errno(failure, errno, "can't sync", path) : 0;
    close(fd);
    return result;
}

static int copy_bytes(int from, int to, const char *path, uint64_t *bytes, struct failure *failure)
{
    MEM_AUTO uint8_t *chunk = mem_alloc(COPY_BYTES);
    for (;;) {
        ssize_t n = read(from, chunk, COPY_BYTES);
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return failure_errno(failure, errno, "can't read for", path);
        if (n == 0)
            return 0;
        for (ssize_t at = 0, written; at < n; at += written) {
            written = write(to, chunk + at, (size_t)(n - at));
            if (written < 0 && errno != EINTR)
                return failure_errno(failure, errno, "can't write", path);
            written = written < 0 ? 0 : written;
        }
        *bytes += (uint64_t)n;
    }
}

static int copy_file(const char *from, const char *to, mode_t mode, struct restore_totals *totals,
                     struct failure *failure)
{
    int in = open(from, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (in < 0)
        return failure_errno(failure, errno, "can't read", from);
    int out = open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode | S_IWUSR);
    if (out < 0) {
        int err = errno;
        close(in);
        return failure_errno(failure, err, "can't create", to);
    }
    int result = copy_bytes(in, out, to, &totals->bytes, failure);
    if (result == 0 && fsync(out) < 0)
        result = failure_errno(failure, errno, "can't sync", to);
    if (close(out) < 0 && result == 0)
        result = failure_errno(failure, errno, "can't close", to);
    close(in);
    return result;
}

static bool ends_with(const char *text, const char *end)
{
    size_t len = strlen(text), end_len = strlen(end);
    return len >= end_len && strcmp(text + len - end_len, end) == 0;
}

/* RocksDB never writes table and blob files again, so that both directories may share them. */
static bool is_immutable(const char *dir, const char *name)
{
    return (ends_with(name, ".sst") || ends_with(name, ".blob")) && ends_with(dir, "/rocks");
}

/* A table or blob file that was cut off, or whose end is something else. */
static int check_table(const char *path, struct failure *failure)
{
    uint8_t end[TABLE_MAGIC_BYTES] = {0};
    struct stat st = {0};
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0 || fstat(fd, &st) < 0) {
        int err = errno;
        if (fd >= 0)
            close(fd);
        return failure_errno(failure, err, "can't read", path);
    }
    bool blob = ends_with(path, ".blob");
    off_t at = st.st_size - (blob ? BLOB_FOOTER_BYTES : TABLE_MAGIC_BYTES);
    bool whole = at >= 0 && pread(fd, end, sizeof(end), at) == sizeof(end) &&
                 (blob ? bytes_get_u32(end) == BLOB_MAGIC : bytes_get_u64(end) == TABLE_MAGIC);
    close(fd);
    if (!whole)
        return failure_set(failure, ST_CORRUPT,
                           "%s is damaged: its end is missing. Restore another snapshot.", path);
    return 0;
}

static int check_tables(const char *snapshot, const char *torcd, struct failure *failure)
{
    char rocks[PATH_MAX], path[PATH_MAX];
    int result = join(rocks, snapshot, "rocks", failure);
    if (result < 0)
        return result;
    DIR *dir = opendir(rocks);
    if (dir == NULL)
        return failure_errno(failure, errno, "can't read", rocks);
    for (const char *entry; (entry = folder_next(dir, rocks, failure, &result)) != NULL;) {
        if (!is_immutable(rocks, entry))
            continue;
        result = join(path, rocks, entry, failure);
        if (result == 0)
            result = check_table(path, failure);
        if (result == 0 && torcd != NULL)
            result = restore_verify_table(torcd, path, failure);
    }
    closedir(dir);
    return result;
}

static int take_file(const char *from, const char *to, bool immutable, mode_t mode,
                     struct restore_totals *totals, struct failure *failure)
{
    totals->files++;
    if (immutable && link(from, to) == 0) {
        totals->linked++;
        return 0;
    }
    return copy_file(from, to, mode & 0777, totals, failure);
}

static int copy_tree(const char *from, const char *to, int depth, struct restore_totals *totals,
                     struct failure *failure);

static int copy_entry(const char *from_dir, const char *to_dir, const char *name, int depth,
                      struct restore_totals *totals, struct failure *failure)
{
    char from[PATH_MAX], to[PATH_MAX];
    struct stat st;
    int result = join(from, from_dir, name, failure);
    if (result == 0)
        result = join(to, to_dir, name, failure);
    if (result < 0)
        return result;
    if (lstat(from, &st) < 0)
        return failure_errno(failure, errno, "can't read", from);
    if (S_ISDIR(st.st_mode) && mkdir(to, 0700) < 0)
        return failure_errno(failure, errno, "can't create", to);
    if (S_ISDIR(st.st_mode))
        return copy_tree(from, to, depth + 1, totals, failure);
    if (!S_ISREG(st.st_mode))
        return failure_set(failure, ST_INVALID,
                           "%s is neither a file nor a directory, and belongs to no snapshot.",
                           from);
    return take_file(from, to, is_immutable(from_dir, name), st.st_mode, totals, failure);
}

static int copy_tree(const char *from, const char *to, int depth, struct restore_totals *totals,
                     struct failure *failure)
{
    if (depth > DEPTH_MAX)
        return failure_set(failure, ST_LIMIT, "%s is nested too deep for a snapshot.", from);
    DIR *dir = opendir(from);
    if (dir == NULL)
        return failure_errno(failure, errno, "can't read", from);
    int result = 0;
    for (const char *entry; (entry = folder_next(dir, from, failure, &result)) != NULL;)
        result = copy_entry(from, to, entry, depth, totals, failure);
    closedir(dir);
    return result < 0 ? result : sync_dir(to, failure);
}

static int remove_one(const char *path, const struct stat *st, int kind, struct FTW *where)
{
    remove(path);
    return 0;
}

static void remove_tree(const char *dir, const char *name)
{
    char path[PATH_MAX];
    struct failure ignored;
    if (join(path, dir, name, &ignored) == 0)
        nftw(path, remove_one, OPEN_FILES_MAX, FTW_DEPTH | FTW_PHYS);
}

/* ---- into a directory that exists ---- */

static void clear_stage(const char *target)
{
    if (is_half_moved(target)) {
        remove_tree(target, "log");
        remove_tree(target, "rocks");
    }
    remove_tree(target, STAGE_PART);
    remove_tree(target, STAGE_WHOLE);
}

/* `fd` is that of the target. */
static int move_up(const char *target, int fd, struct failure *failure)
{
    char whole[PATH_MAX];
    int result = join(whole, target, STAGE_WHOLE, failure);
    if (result < 0)
        return result;
    DIR *dir = renameat(fd, STAGE_PART, fd, STAGE_WHOLE) == 0 ? opendir(whole) : NULL;
    if (dir == NULL)
        return failure_errno(failure, errno, "can't create", whole);
    for (const char *entry; (entry = folder_next(dir, whole, failure, &result)) != NULL;)
        if (strcmp(entry, RESTORE_IDENTITY) != 0 && renameat(dirfd(dir), entry, fd, entry) < 0)
            result = failure_errno(failure, errno, "can't move the restored files to", target);
    if (result == 0 &&
        (fsync(fd) < 0 || renameat(dirfd(dir), RESTORE_IDENTITY, fd, RESTORE_IDENTITY) < 0))
        result = failure_errno(failure, errno, "can't move the restored files to", target);
    closedir(dir);
    return result;
}

static int fill_locked(const char *from, const char *target, int fd, struct restore_totals *totals,
                       struct failure *failure)
{
    char part[PATH_MAX];
    if (mkdirat(fd, STAGE, 0700) < 0 && errno != EEXIST)
        return failure_errno(failure, errno, "can't write to", target);
    int result = check_target(target, failure); /* again: from now on no torcd starts here */
    if (result == 0)
        result = join(part, target, STAGE_PART, failure);
    if (result == 0) {
        clear_stage(target);
        result = mkdir(part, 0700) < 0 ? failure_errno(failure, errno, "can't create", part)
                                       : copy_tree(from, part, 0, totals, failure);
        if (result == 0)
            result = move_up(target, fd, failure);
        clear_stage(target);
    }
    unlinkat(fd, STAGE, AT_REMOVEDIR);
    return result < 0 ? result : sync_dir(target, failure);
}

static int fill_existing(const char *from, const char *target, struct restore_totals *totals,
                         struct failure *failure)
{
    int fd = open(target, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return failure_errno(failure, errno, "can't open", target);
    int result =
        flock(fd, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK
            ? failure_set(failure, ST_LOCKED, "another restore into %s is running.", target)
            : fill_locked(from, target, fd, totals, failure);
    close(fd);
    return result;
}

/* ---- into a new directory ---- */

static int fill_new(const char *from, const char *target, struct restore_totals *totals,
                    struct failure *failure)
{
    char temporary[PATH_MAX + 8], parent[PATH_MAX];
    snprintf(temporary, sizeof(temporary), "%s.tmp", target);
    if (mkdir(temporary, 0700) < 0)
        return errno != EEXIST
                   ? failure_errno(failure, errno, "can't create", temporary)
                   : failure_set(
                         failure, ST_EXISTS,
                         "%s is there, maybe from a restore that was interrupted: remove it "
                         "first.",
                         temporary);
    int result = copy_tree(from, temporary, 0, totals, failure);
    if (result == 0 && rename(temporary, target) < 0)
        result = failure_errno(failure, errno, "can't rename the restored directory to", target);
    if (result < 0) {
        nftw(temporary, remove_one, OPEN_FILES_MAX, FTW_DEPTH | FTW_PHYS);
        return result;
    }
    snprintf(parent, sizeof(parent), "%s", target);
    return sync_dir(dirname(parent), failure);
}

/* A path without the slashes at its end. */
static void trim_slashes(char path[PATH_MAX], const char *text)
{
    snprintf(path, PATH_MAX, "%s", text);
    for (size_t len = strlen(path); len > 1 && path[len - 1] == '/'; len--)
        path[len - 1] = '\0';
}

int restore_copy(const char *snapshot, const char *data_dir, const char *torcd,
                 struct restore_totals *ret_totals, struct failure *failure)
{
    char from[PATH_MAX], target[PATH_MAX];
    if (strlen(snapshot) >= PATH_MAX || strlen(data_dir) >= PATH_MAX - 8 || data_dir[0] == '\0')
        return failure_set(failure, ST_INVALID, "a path is empty or too long.");
    trim_slashes(from, snapshot);
    trim_slashes(target, data_dir);
    int result = check_snapshot(from, failure);
    if (result == 0)
        result = check_target(target, failure);
    if (result == 0)
        result = check_tables(from, torcd, failure);
    struct restore_totals totals = {0};
    if (result == 0)
        result =
            (access(target, F_OK) == 0 ? fill_existing : fill_new)(from, target, &totals, failure);
    if (result == 0)
        *ret_totals = totals;
    return result;
}

/* ---- what to do next ---- */

/* The line "cluster=" of the identity holds the id of the cluster that the node is a member of, or
 * zeroes. */
static bool is_of_cluster(const char *data_dir)
{
    char path[PATH_MAX], line[IDENTITY_LINE_BYTES_MAX];
    struct failure ignored;
    if (join(path, data_dir, RESTORE_IDENTITY, &ignored) < 0)
        return false;
    FILE *file = fopen(path, "re");
    bool found = false;
    while (file != NULL && !found && fgets(line, sizeof(line), file) != NULL)
        found = strncmp(line, "cluster=", 8) == 0 && line[8 + strspn(line + 8, "0\r\n")] != '\0';
    if (file != NULL)
        fclose(file);
    return found;
}

/* Beside this program. */
static bool find_beside(char path[PATH_MAX])
{
    ssize_t n = readlink("/proc/self/exe", path, PATH_MAX - 1);
    path[n < 0 ? 0 : n] = '\0';
    char *name = strrchr(path, '/');
    if (name == NULL || (size_t)(name - path) + sizeof("/torcd") > PATH_MAX)
        return false;
    strcpy(name, "/torcd");
    return access(path, X_OK) == 0;
}

/* As a shell finds it. */
static bool find_on_path(char path[PATH_MAX])
{
    const char *search = getenv("PATH");
    for (size_t len; search != NULL && *search != '\0'; search += len + (search[len] == ':')) {
        len = strcspn(search, ":");
        int n = snprintf(path, PATH_MAX, "%.*s/torcd", (int)len, search);
        if (n > 0 && n < PATH_MAX && access(path, X_OK) == 0)
            return true;
    }
    return false;
}

bool restore_find_torcd(char path[PATH_MAX])
{
    return find_beside(path) || find_on_path(path);
}

static void append_torcd(struct buffer *out)
{
    char path[PATH_MAX];
    if (!find_on_path(path) && find_beside(path))
        restore_append_word(path, out);
    else
        buffer_append_str(out, "torcd");
}

void restore_append_word(const char *word, struct buffer *out)
{
    static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
                                "_-./:,+@%=";
    if (word[0] != '\0' && word[strspn(word, plain)] == '\0') {
        buffer_append_str(out, word);
        return;
    }
    buffer_append_u8(out, '\'');
    for (; *word != '\0'; word++) {
        if (*word == '\'')
            buffer_append_str(out, "'\\''");
        else
            buffer_append_u8(out, (uint8_t)*word);
    }
    buffer_append_u8(out, '\'');
}

void restore_append_advice(const char *data_dir, struct buffer *out)
{
    bool cluster = is_of_cluster(data_dir);
    buffer_append_str(
        out, cluster ? "it is from a cluster node; bootstrap a new cluster from its data: "
                     : "start it, and give it a password if its server had that setting: ");
    append_torcd(out);
    buffer_append_str(out, " --data-dir ");
    restore_append_word(data_dir, out);
    buffer_append_str(out, cluster ? " --found-anew yes\n"
                                     "(to replace a node of a cluster that runs, have one with an "
                                     "empty directory join it)\n"
                                   : "\n");
}

int restore_run(const struct args *args)
{
    struct failure failure;
    struct restore_totals totals = {0};
    BUFFER_AUTO struct buffer advice = {0};
    char path[PATH_MAX];
    const char *torcd = restore_find_torcd(path) ? path : NULL;
    int st =
        args->operand_count == 2
            ? restore_copy(args->operands[0], args->operands[1], torcd, &totals, &failure)
            : failure_set(&failure, ST_INVALID, "restore needs a SNAPSHOT_DIR and a DATA_DIR.");
    if (st < 0) {
        failure_print(&failure);
        return CLI_ERROR;
    }
    if (torcd == NULL)
        fprintf(stderr, "torc: the checksums of the files were not checked: that needs torcd, "
                        "beside torc or on the PATH.\n");
    if (args->output == OUTPUT_JSON) {
        printf("{\"files\":%" PRIu64 ",\"linked\":%" PRIu64 ",\"copied_bytes\":%" PRIu64 "}\n",
               totals.files, totals.linked, totals.bytes);
        return CLI_OK;
    }
    restore_append_advice(args->operands[1], &advice);
    printf("restored %" PRIu64 " files to %s (%" PRIu64 " linked, %" PRIu64 " MiB copied)\n%.*s",
           totals.files, args->operands[1], totals.linked, totals.bytes >> 20, (int)advice.len,
           (char *)advice.data);
    return CLI_OK;
}
