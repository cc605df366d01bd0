/* Backups in a directory. An object is written under another name, and renamed. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "client/folder.h"
#include "objstore/store.h"
#include "objstore/store_place.h"

#define PART_BYTES (sizeof(".0123456789abcdef" STORE_PART_ENDING)) /* temporary suffix */

struct dir {
    struct store_place place;
    char root[PATH_MAX];
    int fd; /* the open root directory */
};

static int path_of(const struct dir *d, const char *name, char path[PATH_MAX],
                   struct failure *failure)
{
    int n = snprintf(path, PATH_MAX, "%s/%s", d->root, name);
    if (n < 0 || n >= PATH_MAX - (int)PART_BYTES)
        return failure_set(failure, ST_LIMIT, "the path %s/%s is too long.", d->root, name);
    return 0;
}

/* --- objects --- */

/* A restore is often run by root. The user who makes the backups must still be able to list the
 * folders that it adds. `name` has no slash, so no link leads out of the store. */
static void give_to_owner(const struct dir *d, const char *name)
{
    struct stat mark;
    if (geteuid() != 0 || fstatat(d->fd, STORE_MARK, &mark, AT_SYMLINK_NOFOLLOW) < 0)
        return;
    int fd = openat(d->fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd >= 0) {
        (void)!fchown(fd, mark.st_uid, mark.st_gid); /* some file systems have no owners */
        close(fd);
    }
}

static int make_folders(const struct dir *d, char *path, struct failure *failure)
{
    char *name = path + strlen(d->root) + 1;
    for (char *at = name; (at = strchr(at, '/')) != NULL; at++) {
        *at = '\0';
        bool made = mkdir(path, 0700) == 0;
        int st = made || errno == EEXIST ? 0 : failure_errno(failure, errno, "can't create", path);
        if (made && strchr(name, '/') == NULL)
            give_to_owner(d, name);
        *at = '/';
        if (st < 0)
            return st;
    }
    return 0;
}

static int write_all(int fd, struct slice bytes)
{
    for (size_t at = 0; at < bytes.len;) {
        ssize_t n = write(fd, bytes.data + at, bytes.len - at);
        if (n < 0 && errno != EINTR)
            return errno;
        at += n > 0 ? (size_t)n : 0;
    }
    return 0;
}

/* Like rename(), but fails with EEXIST if the file system can tell that `path` exists. */
static int rename_new(const char *part, const char *path)
{
    if (renameat2(AT_FDCWD, part, AT_FDCWD, path, RENAME_NOREPLACE) == 0)
        return 0;
    if (errno == EEXIST)
        return -1;
    if (link(part, path) < 0) /* NFS has only links, and some FUSE file systems have neither */
        return errno == EEXIST ? -1 : rename(part, path);
    unlink(part); /* or else store_clear() removes it */
    return 0;
}

static int dir_put(struct store_place *p, const char *name, struct slice bytes, bool only_new,
                   struct failure *failure)
{
    char path[PATH_MAX], part[PATH_MAX + PART_BYTES];
    uint64_t suffix; /* a pid is not unique where containers or machines share the directory */
    int st = path_of((struct dir *)p, name, path, failure);
    if (st == 0)
        st = make_folders((struct dir *)p, path, failure);
    if (st < 0)
        return st;
    randombytes_buf(&suffix, sizeof(suffix));
    snprintf(part, sizeof(part), "%s.%016" PRIx64 STORE_PART_ENDING, path, suffix);
    int fd = open(part, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return failure_errno(failure, errno, "can't create", part);
    int err = write_all(fd, bytes);
    if (err == 0 && fsync(fd) < 0) /* the final name must never show partial data */
        err = errno;
    if (close(fd) < 0 && err == 0)
        err = errno;
    if (err == 0 && (only_new ? rename_new : rename)(part, path) < 0)
        err = errno;
    if (err == 0)
        return 0;
    unlink(part);
    if (err == EEXIST && only_new)
        return failure_set(failure, ST_EXISTS, "%s exists already.", path);
    return failure_errno(failure, err, "can't write", path);
}

static int dir_get(struct store_place *p, const char *name, struct failure *failure,
                   struct buffer *out)
{
    char path[PATH_MAX];
    struct stat info;
    int st = path_of((struct dir *)p, name, path, failure);
    if (st < 0)
        return st;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return failure_errno(failure, errno, "can't read", path);
    if (fstat(fd, &info) == 0)
        buffer_reserve(out, (size_t)info.st_size + 1);
    for (ssize_t n = 1; n != 0 && st == 0;) {
        n = read(fd, buffer_reserve(out, 1), out->cap - out->len);
        if (n < 0 && errno != EINTR)
            st = failure_errno(failure, errno, "can't read", path);
        out->len += n > 0 ? (size_t)n : 0;
    }
    close(fd);
    return st;
}

static int dir_remove(struct store_place *p, const char *name, struct failure *failure)
{
    char path[PATH_MAX];
    int st = path_of((struct dir *)p, name, path, failure);
    if (st == 0 && unlink(path) < 0 && errno != ENOENT)
        st = failure_errno(failure, errno, "can't remove", path);
    if (st == 0 && strncmp(name, BACKUP_HOLDS, strlen(BACKUP_HOLDS)) == 0) {
        *strrchr(path, '/') = '\0';
        rmdir(path); /* if it is empty: a restore leaves the store as it found it */
    }
    return st;
}

static int dir_sync(struct store_place *p, struct failure *failure)
{
    const struct dir *d = (struct dir *)p;
    return syncfs(d->fd) < 0 ? failure_errno(failure, errno, "can't sync", d->root) : 0;
}

/* --- lists --- */

static int visit(struct store_place *p, const char *folder, const char *entry,
                 struct failure *failure, struct store_list *list);

static int dir_list(struct store_place *p, const char *folder, const char *after,
                    struct failure *failure, struct store_list *list)
{
    char path[PATH_MAX];
    int st = path_of((struct dir *)p, folder, path, failure);
    DIR *dir = st == 0 ? opendir(path) : NULL;
    if (st == 0 && dir == NULL && errno != ENOENT)
        st = failure_errno(failure, errno, "can't list", path);
    for (const char *entry; dir != NULL && (entry = folder_next(dir, path, failure, &st)) != NULL;)
        if (after[0] == '\0' || strcmp(entry, after + strlen(folder)) > 0)
            st = visit(p, folder, entry, failure, list);
    if (dir != NULL)
        closedir(dir);
    return st;
}

static bool is_part(const char *entry)
{
    size_t len = strlen(entry), ending = sizeof(STORE_PART_ENDING) - 1;
    return len > ending && strcmp(entry + len - ending, STORE_PART_ENDING) == 0;
}

static int visit(struct store_place *p, const char *folder, const char *entry,
                 struct failure *failure, struct store_list *list)
{
    char path[PATH_MAX], name[PATH_MAX];
    struct stat info;
    int n = snprintf(name, sizeof(name), "%s%s", folder, entry);
    if (entry[0] == '.' || n < 0 || n > (int)STORE_NAME_BYTES_MAX - 1 || is_part(entry))
        return 0; /* not an object */
    int st = path_of((struct dir *)p, name, path, failure);
    if (st < 0)
        return st;
    /* Skip only files that were just deleted. If a listing missed a backup, prune would remove its
     * pages. */
    if (stat(path, &info) < 0)
        return errno == ENOENT ? 0 : failure_errno(failure, errno, "can't examine", path);
    if (S_ISDIR(info.st_mode)) {
        strcat(name, "/");
        return dir_list(p, name, "", failure, list);
    }
    store_list_add(list, name, (uint64_t)info.st_size, (uint64_t)info.st_mtim.tv_sec * 1000);
    return 0;
}

#define HEX_4 "[0-9a-f][0-9a-f][0-9a-f][0-9a-f]"

/* Matches only the names that dir_put() gives: NAME.HEX.part, or NAME.PID.part in older builds. */
static bool is_own_part(const char *entry)
{
    return fnmatch("*.@(" HEX_4 HEX_4 HEX_4 HEX_4 "|+([0-9]))" STORE_PART_ENDING, entry,
                   FNM_EXTMATCH) == 0;
}

/* Matches only temporary files of STORE_MARK: other files in the root may be the user's. */
static bool is_part_of_mark(const char *entry)
{
    return is_part(entry) && strncmp(entry, STORE_MARK, strlen(STORE_MARK)) == 0;
}

/* Implements store_clear(). `folder` ends with a slash, or is "" for STORE_MARK only. */
static void clear_folder(const struct dir *d, const char *folder, uint64_t before_ms)
{
    char path[PATH_MAX], name[PATH_MAX];
    struct failure ignored;
    struct stat info;
    DIR *dir = path_of(d, folder, path, &ignored) == 0 ? opendir(path) : NULL;
    for (struct dirent *entry; dir != NULL && (entry = readdir(dir)) != NULL;) {
        int n = snprintf(name, sizeof(name), "%s%s", folder, entry->d_name);
        if (entry->d_name[0] == '.' || n < 0 || n > (int)STORE_NAME_BYTES_MAX + 32 ||
            path_of(d, name, path, &ignored) < 0 ||
            (folder[0] == '\0' && !is_part_of_mark(entry->d_name)))
            continue;
        if (is_own_part(entry->d_name)) {
            if (lstat(path, &info) == 0 && S_ISREG(info.st_mode) &&
                (uint64_t)info.st_mtim.tv_sec * 1000 < before_ms)
                unlink(path);
        } else if (entry->d_type != DT_REG && lstat(path, &info) == 0 && S_ISDIR(info.st_mode)) {
            strcat(name, "/");
            clear_folder(d, name, before_ms);
        }
    }
    if (dir != NULL)
        closedir(dir);
}

static void dir_clear(struct store_place *p, const char *folder, uint64_t before_ms)
{
    clear_folder((struct dir *)p, folder, before_ms);
}

/* Ignores a half-written STORE_MARK, which an interrupted first backup may have left. */
static int dir_is_empty(struct store_place *p, struct failure *failure, bool *ret_empty)
{
    const struct dir *d = (struct dir *)p;
    DIR *dir = opendir(d->root);
    if (dir == NULL)
        return failure_errno(failure, errno, "can't list", d->root);
    bool empty = true;
    int st = 0;
    for (const char *entry; empty && (entry = folder_next(dir, d->root, failure, &st)) != NULL;)
        empty = entry[0] == '.' || is_part_of_mark(entry);
    closedir(dir);
    if (st == 0)
        *ret_empty = empty;
    return st;
}

/* --- opening --- */

static void dir_close(struct store_place *p)
{
    close(((struct dir *)p)->fd);
    free(p);
}

int store_dir_open(const char *path, bool create, struct failure *failure,
                   struct store_place **ret_place)
{
    static const struct store_place_ops ops = {
        .put = dir_put,
        .get = dir_get,
        .remove = dir_remove,
        .list = dir_list,
        .is_empty = dir_is_empty,
        .clear = dir_clear,
        .sync = dir_sync,
        .close = dir_close,
    };
    if (sodium_init() < 0)
        return failure_set(failure, ST_IO, "there are no random numbers.");
    if (create && mkdir(path, 0700) < 0 && errno != EEXIST)
        return failure_errno(failure, errno, "can't create", path);
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return failure_errno(failure, errno, "can't open", path);
    struct dir *d = mem_zalloc(sizeof(*d));
    d->place.ops = &ops;
    d->fd = fd;
    snprintf(d->root, sizeof(d->root), "%s", path);
    *ret_place = &d->place;
    return 0;
}
