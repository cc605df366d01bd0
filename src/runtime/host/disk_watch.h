/* Detects a hung disk.
 *
 * A disk may hang without an error: a frozen file system, a lost path to a storage network, a dying
 * device. Writers then block, and can't report it. So the thread `torc-probe` makes a small write
 * every DISK_WATCH_PROBE_MS, and another thread times it with disk_watch_look(). Probes are skipped
 * while other writes are being synced.
 *
 * The disk counts as hung once a probe has waited for DISK_WATCH_HUNG_MS, and until one finishes
 * within DISK_WATCH_WELL_MS. Time in which the watching thread did not run is excluded, so a paused
 * process is not mistaken for a hung disk. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define DISK_WATCH_PROBE_MS 1000
#define DISK_WATCH_HUNG_MS  5000
#define DISK_WATCH_WELL_MS  2500
#define DISK_WATCH_LOOK_MS  100 /* expected interval between calls of disk_watch_look() */

struct disk_watch;

struct disk_watch_options {
    void (*probe)(void *ctx);      /* writes and syncs; an error also counts as a response */
    uint64_t (*synced)(void *ctx); /* a value that changes with other syncs; must not block */
    void *ctx;
};

int disk_watch_create(const struct disk_watch_options *options, struct disk_watch **ret_watch);
/* Waits for a probe that is under way. NULL is fine. */
void disk_watch_free(struct disk_watch *w);

/* Requests a probe now, to find out whether the disk is what blocks a thread. */
void disk_watch_ask(struct disk_watch *w);
/* Returns true if the disk is hung. *ret_waits_ms: the age of the running probe, or 0. Call from
 * one thread only. */
bool disk_watch_look(struct disk_watch *w, uint64_t now_ms, unsigned *ret_waits_ms);
