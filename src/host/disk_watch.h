/* Whether a disk answers.
 *
 * A disk may hang without an error: a frozen file system, a lost path to a storage network, a dying
 * device. Whoever writes to it waits then, and can't say so. So a thread of its own, `torc-probe`,
 * writes something small each DISK_WATCH_PROBE_MS, and another thread looks at how long that takes:
 * disk_watch_look(). While other writes are synced there is no need to probe.
 *
 * The disk hangs once a probe has waited for DISK_WATCH_HUNG_MS. That stands until one has ended
 * within DISK_WATCH_WELL_MS. Time in which the looking thread itself did not run does not count: a
 * process that was stopped has no hanging disk. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define DISK_WATCH_PROBE_MS 1000
#define DISK_WATCH_HUNG_MS  5000
#define DISK_WATCH_WELL_MS  2500
#define DISK_WATCH_LOOK_MS  100 /* disk_watch_look() is to be called so often */

struct disk_watch;

struct disk_watch_options {
    void (*probe)(void *ctx);      /* writes and syncs; errors are answers */
    uint64_t (*synced)(void *ctx); /* changes when something else was synced; never waits */
    void *ctx;
};

int disk_watch_create(const struct disk_watch_options *options, struct disk_watch **ret_watch);
/* Waits for a probe that is under way. NULL is fine. */
void disk_watch_free(struct disk_watch *w);

/* A probe at once, for whoever sees a thread wait and wants to know whether the disk is the reason.
 */
void disk_watch_ask(struct disk_watch *w);
/* By one thread. *ret_waits_ms: so long the probe under way has waited; 0: there is none. */
bool disk_watch_look(struct disk_watch *w, uint64_t now_ms, unsigned *ret_waits_ms);
