/* Persists the verdict on this machine's wall clock in the data directory. A node must not lead
 * with a known-bad clock after a restart, when the nodes that exposed it may be down.
 *
 * The file "cluster-clock" is one line: "<judgement, 16 hex digits> <ms ahead> <boot>". The
 * judgement comes from wall_judge_keep(). It is relative to the monotonic clock, so it is valid
 * only until a reboot. After a reboot only a bad verdict is kept, until a majority agrees with the
 * clock. */
#pragma once

#include <stdint.h>

#include "log/disk.h"

#define CLOCK_KEPT_FILE      "cluster-clock"
#define CLOCK_KEPT_BYTES_MAX 256

/* own_ms: wall clock minus monotonic clock. Returns CLOCK_KEPT_NONE without a usable file. */
uint64_t clock_kept_read(struct disk *disk, const char *boot_id, int64_t own_ms);
/* Durable when it returns 0. */
int clock_kept_write(struct disk *disk, uint64_t kept, const char *boot_id, int64_t own_ms);
