/* The clients of the workload `feed`. Writers store unique numbers and increment counters. Readers
 * enable the history, take a snapshot, and follow the feed at any node. Failures:
 *
 *   event    an event is out of order or duplicated, shows a write that was never sent or was
 *            refused, or reports the expiry of a key that was deleted or overwritten in time
 *   missed   a counter skips a value, or an acknowledged write has no event
 *   gap      HISTORYGONE, although the retention is long and no data was rolled back
 *   mirror   snapshot plus feed do not converge to the keyspace */
#pragma once

#include "sim/cluster/queue/queue_client.h"

struct feed_terms {
    bool brief;      /* the retention is a second, and one reader is slower than that */
    bool rolls_back; /* a power cut may undo acknowledged writes */
    bool flushes;
};

struct feed_clients;

/* Writers stop after QUEUE_BUSY. In QUEUE_AUDIT readers compare their mirrors with the keyspace. */
struct feed_clients *feed_clients_new(struct queue_scene *scene, struct feed_terms terms);
void feed_clients_free(struct feed_clients *f); /* free the processes first */
/* Returns true if all mirrors equal the keyspace. In that case it also checks for missing
 * events. */
bool feed_clients_agree(struct feed_clients *f);
