/* Checks how long a backup holds writes (relay/backup.h).
 *
 *   held   at the end of a turn a leader still holds a write back that it has held for a third of
 *          the election timeout, by its own monotonic clock; or BACKUP BEGIN reports a longer time
 *
 * The checker watches the groups, not the backup's own timers. So it also sees holds of several
 * backups that follow each other. A paused or slow node is no exception: its next turn has to end
 * the hold. The election timeout is the highest one that the node has had since it started. */
#pragma once

#include <stdint.h>

#define CLUSTER_HOLDS_PLACES 65 /* 8 layers of 8 partitions, and the cluster log */

struct cluster_host;

struct cluster_holds { /* of one host; zeroed at its start */
    uint32_t election_ms;
    struct cluster_hold {
        uint64_t since_us; /* 0: no write is held */
        uint64_t index;    /* of the log's last entry then */
    } places[CLUSTER_HOLDS_PLACES];
};

/* At the end of each turn. */
void cluster_holds_turn(struct cluster_host *h);
/* The host has answered BACKUP BEGIN for a cluster with this still_us. */
void cluster_holds_reported(struct cluster_host *h, uint64_t still_us);
