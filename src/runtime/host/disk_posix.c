#include "host/disk_posix.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/btrfs.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/mem.h"
#include "base/status.h"

#define FILE_MODE        0640
#define DIRECTORY_MODE   0750
#define ZEROS_BYTES      (1u << 20)
#define WRITE_OUT        (SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER)
#define WRITE_IOVECS_MAX IOV_MAX
#define EXTENTS_SEEN     32
#define ROOM_WAIT_MS     50
#define ROOM_TRIES       200
#define ZFS_MAGIC        0x2fc12fc1u /* the kernel's headers have neither */
#define BCACHEFS_MAGIC   0xca451a4eu

/* Newer kernels cache what one write brings as one folio. Each later write into it, and each
 * writeback, walks all of its blocks: in one of 1 MiB that takes longer than a small write. */
#define ZEROS_WRITE_BYTES (64u << 10)

struct disk_posix {
    struct disk base;
    int fd;
    void (*give)(void *ctx); /* makes room for what overwrites; NULL: nobody does */
    void *give_ctx;
};

struct file_posix {
    struct disk_file base;
    int fd;
};

static int disk_fd(struct disk *disk)
{
    return ((struct disk_posix *)disk)->fd;
}

static int file_fd(struct disk_file *file)
{
    return ((struct file_posix *)file)->fd;
}

static int posix_open(struct disk *disk, const char *name, int flags, struct disk_file **ret_file)
{
    int how = O_CLOEXEC | (flags & DISK_WRITE ? O_RDWR : O_RDONLY);
    if (flags & DISK_CREATE)
        how |= O_CREAT;
    if (flags & DISK_EXCLUSIVE)
        how |= O_EXCL;
    int fd;
    do {
        fd = openat(disk_fd(disk), name, how, FILE_MODE);
    } while (fd < 0 && errno == EINTR);
    if (fd < 0)
        return status_from_errno(errno);
    struct file_posix *f = mem_zalloc(sizeof(*f));
    f->base.disk = disk;
    f->fd = fd;
    *ret_file = &f->base;
    return 0;
}

static void posix_close(struct disk_file *file)
{
    if (file == NULL)
        return;
    close(file_fd(file)); /* what was not synced was not promised */
    free(file);
}

static int posix_size(struct disk_file *file, uint64_t *ret_bytes)
{
    struct stat st;
    if (fstat(file_fd(file), &st) != 0)
        return status_from_errno(errno);
    *ret_bytes = (uint64_t)st.st_size;
    return 0;
}

static int posix_pread(struct disk_file *file, void *data, size_t len, uint64_t offset,
                       size_t *ret_len)
{
    size_t done = 0;
    while (done < len) {
        ssize_t n = pread(file_fd(file), (char *)data + done, len - done, (off_t)(offset + done));
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return status_from_errno(errno);
        if (n == 0)
            break;
        done += (size_t)n;
    }
    *ret_len = done;
    return 0;
}

/* The file system may take a moment until it has what was given. */
static bool room_again(struct disk *disk, unsigned tries)
{
    const struct disk_posix *d = (const struct disk_posix *)disk;
    const struct timespec pause = {.tv_nsec = ROOM_WAIT_MS * 1000000L};
    if (d->give == NULL || tries == ROOM_TRIES)
        return false;
    if (tries == 0)
        d->give(d->give_ctx);
    nanosleep(&pause, NULL);
    return true;
}

static int write_all(struct disk_file *file, struct iovec *iov, int count, uint64_t offset,
                     bool insists)
{
    unsigned tries = 0;
    while (count > 0) {
        if (iov->iov_len == 0) {
            iov++;
            count--;
            continue;
        }
        int part = count < WRITE_IOVECS_MAX ? count : WRITE_IOVECS_MAX;
        ssize_t n = pwritev(file_fd(file), iov, part, (off_t)offset);
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0 && errno == ENOSPC && insists && room_again(file->disk, tries++))
            continue;
        if (n < 0)
            return status_from_errno(errno);
        if (n == 0)
            return ST_IO;
        offset += (uint64_t)n;
        while (n > 0 && (size_t)n >= iov->iov_len) {
            n -= (ssize_t)iov->iov_len;
            iov++;
            count--;
        }
        if (n > 0) {
            iov->iov_base = (char *)iov->iov_base + n;
            iov->iov_len -= (size_t)n;
        }
    }
    return 0;
}

static int posix_pwritev(struct disk_file *file, struct iovec *iov, int count, uint64_t offset)
{
    return write_all(file, iov, count, offset, true);
}

/* Any failure of a sync is ST_IO, ENOSPC included: what of it is on the disk is not known. */
static int posix_sync(struct disk_file *file)
{
    return fdatasync(file_fd(file)) == 0 ? 0 : ST_IO;
}

static int write_zeros(struct disk_file *file, uint64_t at, uint64_t end)
{
    static uint8_t zeros[ZEROS_WRITE_BYTES];
    int st = 0;
    for (; at < end && st == 0; at += ZEROS_WRITE_BYTES) {
        struct iovec iov = {.iov_base = zeros, .iov_len = ZEROS_WRITE_BYTES};
        if (end - at < ZEROS_WRITE_BYTES)
            iov.iov_len = end - at;
        st = write_all(file, &iov, 1, at, false);
    }
    return st;
}

/* Each piece is on its way to the disk before the next one is written: one large heap of dirty
 * pages would hold up the syncs of the log that go on meanwhile. */
static int posix_write_zeros(struct disk_file *file, uint64_t at, uint64_t bytes)
{
    int st = 0;
    while (at < bytes && st == 0) {
        uint64_t len = bytes - at < ZEROS_BYTES ? bytes - at : ZEROS_BYTES;
        st = write_zeros(file, at, at + len);
        if (st == 0 && sync_file_range(file_fd(file), (off_t)at, (off_t)len, WRITE_OUT) != 0 &&
            errno != ENOSYS && errno != EOPNOTSUPP)
            st = status_from_errno(errno);
        at += len;
    }
    return st;
}

static int posix_allocate(struct disk_file *file, uint64_t bytes, bool written)
{
    uint64_t at = 0;
    int result, st = posix_size(file, &at);
    if (st != 0)
        return st;
    do {
        result = fallocate(file_fd(file), 0, 0, (off_t)bytes);
    } while (result != 0 && errno == EINTR);
    bool reserved = result == 0;
    if (!reserved && errno != EOPNOTSUPP && errno != ENOSYS)
        return status_from_errno(errno);
    if (written || !reserved)
        st = posix_write_zeros(file, at, bytes);
    return st == 0 && written ? posix_sync(file) : st;
}

static int posix_truncate(struct disk_file *file, uint64_t bytes)
{
    int result;
    do {
        result = ftruncate(file_fd(file), (off_t)bytes);
    } while (result != 0 && errno == EINTR);
    return result == 0 ? 0 : status_from_errno(errno);
}

static int posix_rename(struct disk *disk, const char *from, const char *to)
{
    int fd = disk_fd(disk);
    return renameat(fd, from, fd, to) == 0 ? 0 : status_from_errno(errno);
}

static int posix_unlink(struct disk *disk, const char *name)
{
    return unlinkat(disk_fd(disk), name, 0) == 0 ? 0 : status_from_errno(errno);
}

static int posix_sync_dir(struct disk *disk)
{
    return fsync(disk_fd(disk)) == 0 ? 0 : ST_IO;
}

struct names {
    char **names;
    size_t count, cap;
};

static int names_order(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

static int posix_names(struct disk *disk, struct names *all)
{
    int fd = openat(disk_fd(disk), ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return status_from_errno(errno);
    DIR *dir = fdopendir(fd);
    if (dir == NULL) {
        int err = errno;
        close(fd);
        return status_from_errno(err);
    }
    struct dirent *e;
    while (errno = 0, (e = readdir(dir)) != NULL) {
        if (strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0)
            continue;
        if (all->count == all->cap) {
            all->cap = all->cap == 0 ? 64 : all->cap * 2;
            all->names = mem_realloc(all->names, all->cap * sizeof(*all->names));
        }
        all->names[all->count++] = mem_strdup(e->d_name);
    }
    int err = errno;
    closedir(dir);
    return err == 0 ? 0 : status_from_errno(err);
}

/* The names are taken down first, so that `each` may create and remove files. */
static int posix_list(struct disk *disk, void (*each)(void *ctx, const char *name), void *ctx)
{
    struct names all = {0};
    int st = posix_names(disk, &all);
    if (st == 0 && all.count > 0)
        qsort(all.names, all.count, sizeof(*all.names), names_order);
    for (size_t i = 0; i < all.count; i++) {
        if (st == 0)
            each(ctx, all.names[i]);
        free(all.names[i]);
    }
    free(all.names);
    return st;
}

static const struct disk_ops posix_ops = {
    .open = posix_open,
    .close = posix_close,
    .size = posix_size,
    .pread = posix_pread,
    .pwritev = posix_pwritev,
    .allocate = posix_allocate,
    .truncate = posix_truncate,
    .sync = posix_sync,
    .rename = posix_rename,
    .unlink = posix_unlink,
    .sync_dir = posix_sync_dir,
    .list = posix_list,
};

/* A directory made just now is durable only when its parent is synced. */
static int posix_sync_parent(int fd)
{
    int parent = openat(fd, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (parent < 0)
        return status_from_errno(errno);
    int result = fsync(parent);
    close(parent);
    return result == 0 ? 0 : ST_IO;
}

int disk_posix_open(const char *path, bool create, struct disk **ret_disk)
{
    bool made = create && mkdir(path, DIRECTORY_MODE) == 0;
    if (create && !made && errno != EEXIST)
        return status_from_errno(errno);
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return status_from_errno(errno);
    int st = made ? posix_sync_parent(fd) : 0;
    if (st != 0) {
        close(fd);
        return st;
    }
    struct disk_posix *d = mem_zalloc(sizeof(*d));
    d->base.ops = &posix_ops;
    d->fd = fd;
    *ret_disk = &d->base;
    return 0;
}

bool disk_posix_in_place(struct disk *disk)
{
    struct statfs fs;
    int flags = 0, fd = disk_fd(disk);
    if (fstatfs(fd, &fs) != 0)
        return true;
    if ((uint32_t)fs.f_type == ZFS_MAGIC || (uint32_t)fs.f_type == BCACHEFS_MAGIC)
        return false;
    if ((uint32_t)fs.f_type != BTRFS_SUPER_MAGIC)
        return true;
    if (ioctl(fd, FS_IOC_GETFLAGS, &flags) != 0)
        return false;
    flags |= FS_NOCOW_FL;
    return ioctl(fd, FS_IOC_SETFLAGS, &flags) == 0;
}

bool disk_posix_shared(struct disk *disk, const char *name, bool before)
{
    union {
        struct fiemap head;
        char with_extents[sizeof(struct fiemap) + EXTENTS_SEEN * sizeof(struct fiemap_extent)];
    } map = {.head = {.fm_length = FIEMAP_MAX_OFFSET, .fm_extent_count = EXTENTS_SEEN}};
    int fd = openat(disk_fd(disk), name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return before;
    bool known = ioctl(fd, FS_IOC_FIEMAP, &map) == 0, shared = false;
    close(fd);
    for (unsigned i = 0; known && i < map.head.fm_mapped_extents; i++)
        shared |= (map.head.fm_extents[i].fe_flags & FIEMAP_EXTENT_SHARED) != 0;
    return known ? shared : before;
}

void disk_posix_reserve(struct disk *disk, void (*give)(void *ctx), void *ctx)
{
    struct disk_posix *d = (struct disk_posix *)disk;
    d->give = give;
    d->give_ctx = ctx;
}

void disk_posix_close(struct disk *disk)
{
    if (disk == NULL)
        return;
    close(disk_fd(disk));
    free(disk);
}

int disk_posix_lock(struct disk *disk, const char *name, int *ret_fd)
{
    int fd = openat(disk_fd(disk), name, O_RDWR | O_CREAT | O_CLOEXEC, FILE_MODE);
    if (fd < 0)
        return status_from_errno(errno);
    if (flock(fd, LOCK_EX | LOCK_NB) != 0) {
        int st = errno == EWOULDBLOCK ? ST_LOCKED : status_from_errno(errno);
        close(fd);
        return st;
    }
    *ret_fd = fd;
    return 0;
}

void disk_posix_unlock(int fd)
{
    close(fd);
}

uint64_t disk_posix_free_bytes(const char *path)
{
    struct statvfs fs;
    if (statvfs(path, &fs) != 0)
        return UINT64_MAX / 2;
    return (uint64_t)fs.f_bavail * fs.f_frsize;
}

bool disk_posix_lacks(struct disk *disk, const char *name)
{
    struct stat info;
    return fstatat(disk_fd(disk), name, &info, 0) != 0 && errno == ENOENT;
}

bool disk_posix_subvolume_deleted(struct disk *disk)
{
    struct statfs fs;
    struct btrfs_ioctl_get_subvol_info_args info;
    return fstatfs(disk_fd(disk), &fs) == 0 && (uint32_t)fs.f_type == BTRFS_SUPER_MAGIC &&
           ioctl(disk_fd(disk), BTRFS_IOC_GET_SUBVOL_INFO, &info) != 0 && errno == ENOENT;
}

bool disk_posix_has_left(struct disk *disk, const char *path)
{
    struct stat own, there;
    if (stat(path, &there) != 0)
        return errno == ENOENT;
    return fstat(disk_fd(disk), &own) == 0 &&
           (own.st_ino != there.st_ino || own.st_dev != there.st_dev);
}

#define PINNED "/proc/self/fd/"

char *disk_posix_pinned(struct disk *disk, const char *path)
{
    char pinned[sizeof(PINNED) + 16];
    snprintf(pinned, sizeof(pinned), PINNED "%d", disk_fd(disk));
    return mem_strdup(access(pinned, F_OK) == 0 ? pinned : path);
}

void disk_posix_unpin(char *text, size_t bytes)
{
    BUFFER_AUTO struct buffer out = {0};
    char *rest = text, name[PATH_MAX];
    for (char *at, *end; (at = strstr(rest, PINNED)) != NULL; rest = end) {
        end = at + strlen(PINNED);
        end += strspn(end, "0123456789");
        snprintf(name, sizeof(name), "%.*s", (int)(end - at), at);
        MEM_AUTO char *link = mem_strdup(name);
        ssize_t len = readlink(link, name, sizeof(name));
        buffer_append(&out, rest, (size_t)(at - rest));
        buffer_append(&out, name, len > 0 ? (size_t)len : strlen(link));
    }
    buffer_append(&out, rest, strlen(rest) + 1);
    snprintf(text, bytes, "%s", (const char *)out.data);
}

int disk_posix_duplicate(const struct disk_file *file)
{
    return fcntl(((const struct file_posix *)file)->fd, F_DUPFD_CLOEXEC, 0);
}
