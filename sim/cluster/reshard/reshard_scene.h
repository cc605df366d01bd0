/* The setting of each drill in reshard_drills.h: database 0 is a new home with strings and a tree,
 * on the nodes of drill.h. As there, every function returns at once after a failure. */
#pragma once

#include "sim/cluster/drills/drill.h"
#include "sim/node/reshard_watch.h"

#define SCENE_STRINGS 20 /* "k0" and so on, each with its number as the value */
#define SCENE_ITEMS   30 /* of the list "@tree" */

struct reshard_scene {
    struct drill *d;
    struct reshard_watch watch;
    unsigned reached; /* a bit for each step that `leader` has entered since the last order */
    struct cluster_keyspace cancelled; /* an attempt that was cancelled before the drill */
    struct cluster_proposal proposal;
    unsigned switches;     /* of the earlier drills */
    unsigned home, target; /* partitions; "@" spreads to the target, which the outsider leads */
    unsigned leader, followers[DRILL_OWNERS - 1], outsider; /* of the home */
    struct drill_client *near, *far;                        /* at the leader; at the outsider */
};

/* Heals the cluster, and flushes database 0 into a home. Returns false if the run has failed. */
bool scene_next(struct reshard_scene *s);

/* Orders the home to spread, and returns right after the turn in which the leader enters `step`. */
void scene_spread_until(struct reshard_scene *s, enum reshard_step step);
void scene_await_step(struct reshard_scene *s, enum reshard_step step);
/* Orders it too, and isolates the outsider. Then all rows are copied, but the home is not sealed.
 */
void scene_spread_and_stall(struct reshard_scene *s);
void scene_await_end(struct reshard_scene *s);    /* of the attempt, by a switch or a cancel */
void scene_await_leader(struct reshard_scene *s); /* until it leads the home again */
bool scene_has_switched(const struct reshard_scene *s);
/* Heals the cluster, spreads the home if it still is one, and reads the strings and the tree. */
void scene_finish(struct reshard_scene *s);

/* Returns once the cluster log has applied or refused it. */
void scene_propose(struct reshard_scene *s, unsigned node, const struct cluster_command *command);
void scene_flush_tables(struct reshard_scene *s); /* of all nodes */
/* The node's replica of the partition, or NULL. */
struct group *scene_group(struct reshard_scene *s, unsigned node, unsigned partition);
