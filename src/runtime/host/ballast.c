#include "host/ballast.h"

#include <inttypes.h>

#include "base/logger.h"
#include "base/status.h"
#include "host/disk_posix.h"

static uint64_t file_bytes(struct disk *disk)
{
    struct disk_file *file;
    uint64_t bytes = 0;
    if (disk->ops->open(disk, BALLAST_FILE, DISK_READ, &file) < 0)
        return 0;
    if (disk->ops->size(file, &bytes) < 0)
        bytes = 0;
    disk->ops->close(file);
    return bytes;
}

static void drop(struct ballast *b)
{
    if (b->disk->ops->unlink(b->disk, BALLAST_FILE) == 0)
        b->bytes = 0;
}

bool ballast_drop(struct ballast *b, struct disk *disk, const char *path)
{
    *b = (struct ballast){.disk = disk, .path = path, .bytes = file_bytes(disk)};
    uint64_t room = disk_posix_free_bytes(path);
    if (room >= BALLAST_BYTES)
        return false;
    log_event(LOG_NOTICE, "disk_nearly_full", "free_bytes=%" PRIu64 " ballast_bytes=%" PRIu64, room,
              b->bytes);
    if (b->bytes > 0)
        drop(b);
    return true;
}

void ballast_take(void *ctx)
{
    struct ballast *b = ctx;
    struct disk_file *file;
    if (atomic_exchange(&b->taken, true) ||
        b->disk->ops->open(b->disk, BALLAST_FILE, DISK_WRITE, &file) < 0)
        return;
    b->disk->ops->truncate(file, 0);
    b->disk->ops->close(file);
}

void ballast_keep(struct ballast *b)
{
    if (b->disk != NULL && atomic_exchange(&b->taken, false)) {
        b->bytes = file_bytes(b->disk);
        b->lent = true;
        log_event(LOG_WARNING, "ballast_taken",
                  "text=the log found no free space for what it overwrites");
    }
    if (b->disk == NULL || b->bytes >= BALLAST_BYTES)
        return;
    uint64_t room = disk_posix_free_bytes(b->path), want = BALLAST_BYTES;
    if (room < 2 * BALLAST_BYTES) { /* what is left, but for what replaces small files */
        want = room / 8 * 7 < BALLAST_BYTES ? room / 8 * 7 : BALLAST_BYTES;
        if (b->bytes > 0 || want < BALLAST_BYTES_MIN)
            return;
    }
    struct disk_file *file;
    if (b->disk->ops->open(b->disk, BALLAST_FILE, DISK_WRITE | DISK_CREATE, &file) < 0)
        return;
    int st = b->disk->ops->allocate(file, want, false);
    b->disk->ops->close(file);
    if (st == 0)
        b->bytes = want;
    else
        drop(b);
    b->lent = b->lent && b->bytes < BALLAST_BYTES;
}

void ballast_lend(struct ballast *b)
{
    struct disk_file *file;
    if (b->disk == NULL || b->lent || b->bytes <= BALLAST_LENT_LEFT ||
        b->disk->ops->open(b->disk, BALLAST_FILE, DISK_WRITE, &file) < 0)
        return;
    b->lent = b->disk->ops->truncate(file, BALLAST_LENT_LEFT) == 0;
    b->disk->ops->close(file);
    if (b->lent)
        b->bytes = BALLAST_LENT_LEFT;
}
