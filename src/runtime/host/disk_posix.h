/* struct disk over a directory of the real file system.
 *
 * Thread-safe: nothing is shared but the directory's descriptor. The directory may be renamed or
 * its path may change while open. Interrupted and short calls are continued. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "log/disk.h"

/* Opens the directory, creating it (its parent must exist) when `create`. */
int disk_posix_open(const char *path, bool create, struct disk **ret_disk);
void disk_posix_close(struct disk *disk); /* all its files must be closed; NULL is allowed */

/* Locks the directory by its file `name` against other processes, until disk_posix_unlock() or the
 * end of the process, however it ends. ST_LOCKED: another process holds it. */
int disk_posix_lock(struct disk *disk, const char *name, int *ret_fd);
void disk_posix_unlock(int fd);

/* Some file systems write anew what is overwritten (btrfs, ZFS, bcachefs), so that a write to
 * blocks which are a file's own finds no room on a full disk. Files that are made in this directory
 * from now on are to be overwritten in place. False: this file system has no way to do that. */
bool disk_posix_in_place(struct disk *disk);
/* Whether a snapshot of the file system, or a copy made without copying, has some of the file's
 * blocks, too: then what overwrites them takes new ones. When it can't be known, `before`. */
bool disk_posix_shared(struct disk *disk, const char *name, bool before);
/* Should such a write find no room all the same (the file was made before, or can't be overwritten
 * in place), give(ctx) is called, on any thread, to make some, and the write is tried again for
 * some seconds. To be set before anything is written. */
void disk_posix_reserve(struct disk *disk, void (*give)(void *ctx), void *ctx);

/* What an ordinary user may still write there; when that is not known, plenty. */
uint64_t disk_posix_free_bytes(const char *path);
/* Whether the open directory surely has no such file, wherever it has been moved. */
bool disk_posix_lacks(struct disk *disk, const char *name);
/* Whether the directory's btrfs subvolume was deleted. Its files then keep their names and links.
 */
bool disk_posix_subvolume_deleted(struct disk *disk);
/* Whether `path` surely no longer leads to the open directory. */
bool disk_posix_has_left(struct disk *disk, const char *path);
/* Returns a path that leads to the open directory wherever it is moved, for code that works by
 * path. Without /proc that is `path` itself. The caller frees it. */
char *disk_posix_pinned(struct disk *disk, const char *path);
/* Replaces each such path within the text by the directory's present name, for people. */
void disk_posix_unpin(char *text, size_t bytes);
/* Returns another descriptor of the file, which the caller closes, or -1. */
int disk_posix_duplicate(const struct disk_file *file);
