/* The cluster's latest events as this node saw them, and since when members are unreachable.
 *
 * The caller passes in the current view about once a second. Events are the differences between
 * views. So an event has the time at which this node learned of it, and a change that is undone
 * within a second may be missed. Only backup reports carry their own time. Nothing is persisted:
 * after a restart the list begins with the last backup reports.
 *
 * One thread at a time. */
#pragma once

#include "cluster/view/cluster_view.h"

#define CLUSTER_EVENTS_MAX 100 /* older events are dropped */
/* Moves begin one after another. They count as one event until none has run for this long. */
#define CLUSTER_EVENTS_MOVES_REST_US 3000000

struct cluster_event {
    uint64_t at_ms;   /* wall time */
    const char *kind; /* "member", "failure", "recovery", "move" or "backup" */
    char text[CLUSTER_NAME_BYTES_MAX + 100]; /* a sentence without the final period */
};

struct cluster_absence {
    uint64_t since_ms; /* wall time; 0: the member is alive, or unknown */
    bool or_earlier;   /* the member was already absent in this node's first view */
};

struct cluster_events;

/* member: this node belonged to a cluster before it started. */
struct cluster_events *cluster_events_create(bool member);
void cluster_events_free(struct cluster_events *e); /* NULL is allowed */

/* Adds events for the changes since the last call. `view` may be NULL; a reference to it is kept
 * until the next call. now_us is monotonic. */
void cluster_events_look(struct cluster_events *e, const struct node *node,
                         struct cluster_view *view, uint64_t now_us, uint64_t wall_ms);

/* Returns the i-th newest event, or NULL past the end. Valid until cluster_events_look(). */
const struct cluster_event *cluster_events_at(const struct cluster_events *e, unsigned i);
struct cluster_absence cluster_events_absence(const struct cluster_events *e, uint64_t node);
