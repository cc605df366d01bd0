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

struct cluster_holds { /* per host; zeroed when the host starts */
    uint32_t election_ms;
    struct cluster_hold {
        uint64_t since_us; /* 0: no write is held */
        uint64_t index;    /* the log's last index at since_us */
    } places[CLUSTER_HOLDS_PLACES];
};

/* Call at the end of each turn. */
void cluster_holds_turn(struct cluster_host *h);
/* Checks the still_us in the host's reply to BACKUP BEGIN. For clusters only. */
void cluster_holds_reported(struct cluster_host *h, uint64_t still_us);
