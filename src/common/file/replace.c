#include "file/replace.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <linux/limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/mem.h"

#define LINKS_MAX     40
#define NAMES_MAX     1000 /* tried for the temporary file */
#define ACL_ATTRIBUTE "system.posix_acl_access"

/* Unlike realpath(), this also follows a link to a file that does not exist yet. */
static int follow_links(const char *path, char target[PATH_MAX])
{
    char link[PATH_MAX];
    if (snprintf(target, PATH_MAX, "%s", path) >= PATH_MAX)
        return ENAMETOOLONG;
    for (int i = 0; i < LINKS_MAX; i++) {
        ssize_t len = readlink(target, link, sizeof(link));
        if (len < 0)
            return errno == EINVAL || errno == ENOENT ? 0 : errno;
        const char *slash = strrchr(target, '/');
        size_t kept = link[0] == '/' || slash == NULL ? 0 : (size_t)(slash + 1 - target);
        if (kept + (size_t)len >= PATH_MAX)
            return ENAMETOOLONG;
        memcpy(target + kept, link, (size_t)len);
        target[kept + (size_t)len] = '\0';
    }
    return ELOOP;
}

/* The file was created with mode 600. It stays so where the file system refuses modes. */
static void inherit_access(const struct replacement *r, const struct stat *old)
{
    MEM_AUTO char *acl = mem_alloc(XATTR_SIZE_MAX);
    mode_t mode = old->st_mode & ACCESSPERMS;
    struct stat now; /* a sandbox may forbid fchown(), although the group is right already */
    bool keeps_group = fchown(r->fd, old->st_uid, old->st_gid) == 0 ||
                       fchown(r->fd, (uid_t)-1, old->st_gid) == 0 ||
                       (fstat(r->fd, &now) == 0 && now.st_gid == old->st_gid);
    ssize_t len = getxattr(r->target, ACL_ATTRIBUTE, acl, XATTR_SIZE_MAX);
    fremovexattr(r->fd, ACL_ATTRIBUTE); /* the directory's default */
    if (!keeps_group || (len > 0 && fsetxattr(r->fd, ACL_ATTRIBUTE, acl, (size_t)len, 0) < 0))
        mode &= ~(mode_t)S_IRWXG | (mode & S_IRWXO) << 3;
    fchmod(r->fd, mode);
}

int replace_begin(struct replacement *r, const char *path, mode_t mode)
{
    struct stat old;
    r->fd = -1;
    bool exists = stat(path, &old) == 0;
    if (!exists && errno != ENOENT)
        return errno;
    if (exists && !S_ISREG(old.st_mode))
        return EINVAL;
    int err = follow_links(path, r->target);
    if (err != 0)
        return err;
    for (int i = 0; r->fd < 0; i++) { /* a killed process may have had the same pid */
        if (snprintf(r->temporary, PATH_MAX, "%s.%d.tmp", r->target, (int)getpid() + i) >= PATH_MAX)
            return ENAMETOOLONG;
        r->fd = open(r->temporary, O_WRONLY | O_APPEND | O_CREAT | O_EXCL | O_CLOEXEC,
                     exists ? 0600 : mode);
        if (r->fd < 0 && (errno != EEXIST || i == NAMES_MAX))
            return errno;
    }
    if (exists)
        inherit_access(r, &old);
    return 0;
}

static int sync_parent(const char *path)
{
    char copy[PATH_MAX];
    snprintf(copy, sizeof(copy), "%s", path);
    int fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno;
    int err = fsync(fd) < 0 ? errno : 0;
    close(fd);
    return err;
}

int replace_commit(struct replacement *r)
{
    int err = fsync(r->fd) < 0 ? errno : 0;
    if (close(r->fd) < 0 && err == 0)
        err = errno;
    if (err == 0 && rename(r->temporary, r->target) < 0)
        err = errno;
    if (err == 0)
        return sync_parent(r->target);
    unlink(r->temporary);
    return err;
}

void replace_cancel(struct replacement *r)
{
    close(r->fd);
    unlink(r->temporary);
}

int replace_file(const char *path, mode_t mode, struct slice content)
{
    struct replacement r;
    int err = replace_begin(&r, path, mode);
    if (err != 0)
        return err;
    for (size_t at = 0; at < content.len;) {
        ssize_t n = write(r.fd, content.data + at, content.len - at);
        if (n < 0 && errno != EINTR) {
            err = errno;
            replace_cancel(&r);
            return err;
        }
        at += n > 0 ? (size_t)n : 0;
    }
    return replace_commit(&r);
}
