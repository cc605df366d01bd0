/* Disk space used by a directory tree. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* own: skip files that have other hard links. May block on the disk. */
uint64_t disk_used_bytes(const char *path, bool own);
