/* Read-ahead for a request that runs again from its start after each cold node.
 *
 * A script that pops elements one by one finds only one cold node in a run, so its time would be
 * quadratic. Therefore the first miss in a tree also requests the nearest cold nodes on both sides.
 * Three bounds apply to their size:
 *
 * - It is proportional to the run's seeks in that tree. So reading ahead costs about as much as
 *   the rerun, even if it is useless. A run with few seeks reads nothing ahead.
 * - It starts small, and grows by a constant factor with each run.
 * - The total of all runs has a limit, so that the request's own rows stay in memory.
 *
 * The reruns then grow with the logarithm of the nodes for sequential access, and with their
 * square root for random access. Both take linear time. */
#pragma once

#include <stdint.h>

#define TREE_AHEAD_SLOTS 16 /* trees that hash to the same slot count as one */

struct tree_path;

struct tree_ahead {  /* the state of one run */
    uint64_t *bytes; /* read ahead by all runs of the request; its owner keeps this counter */
    uint64_t bytes_max;
    uint32_t missed; /* a bit for each slot */
    uint32_t seeks[TREE_AHEAD_SLOTS];
};

/* Both do nothing if the run has no read-ahead (struct tree_rows). */
void tree_ahead_count(const struct tree_path *path);
/* A child of step `depth - 1` could not be read. The steps up to that one must be unedited. */
void tree_ahead_read(const struct tree_path *path, unsigned depth);
