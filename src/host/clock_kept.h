/* What is known of this machine's wall clock, kept in the data directory: a node whose clock was
 * found to be off must not lead with it after a restart, when those who showed it may be away.
 *
 * The file "cluster-clock" is one line: "<judgement, 16 hex digits> <ms ahead> <boot>". The
 * judgement is that of wall_judge_keep() and counts from the monotonic clock, so it means
 * something in the same boot of the machine only. In another one only a clock that was off is
 * remembered, as off until a majority agrees with it. */
#pragma once

#include <stdint.h>

#include "log/disk.h"

#define CLOCK_KEPT_FILE      "cluster-clock"
#define CLOCK_KEPT_BYTES_MAX 256

/* own_ms: the wall clock less the monotonic one. CLOCK_KEPT_NONE: no file, or nothing of use. */
uint64_t clock_kept_read(struct disk *disk, const char *boot_id, int64_t own_ms);
/* Durable when it returns 0. */
int clock_kept_write(struct disk *disk, uint64_t kept, const char *boot_id, int64_t own_ms);
