/* The clients of the workload `feed`. Writers give each value a number of its own, and count.
 * Readers switch the history on, take a snapshot, and follow the feed at any node. A run fails as
 *
 *   event    an event is out of order, comes twice, shows what nobody wrote or what was refused, or
 *            says that a key expired which was deleted or written again in time
 *   missed   a counter skips a value, or an acknowledged write has no event
 *   gap      HISTORYGONE, although the retention is long and no data went back in time
 *   mirror   snapshot and feed do not come to equal the keyspace */
#pragma once

#include "sim/cluster/queue_client.h"

struct feed_terms {
    bool brief;      /* the retention is a second, and one reader is slower than that */
    bool rolls_back; /* a power cut may undo acknowledged writes */
    bool flushes;
};

struct feed_clients;

/* Writers stop behind QUEUE_BUSY. In QUEUE_AUDIT readers compare their mirrors. */
struct feed_clients *feed_clients_new(struct queue_scene *scene, struct feed_terms terms);
void feed_clients_free(struct feed_clients *f); /* after the processes */
/* Whether all mirrors were found equal to the keyspace. Then their events are checked for gaps. */
bool feed_clients_agree(struct feed_clients *f);
