/* The seed: the first state of a rebuilt cluster log (cluster/driver/cluster_rebuild_log.h). It is
 * the newest state that the survivors have, its base, with these changes:
 *
 * - One survivor is the only voter, under a new replica id.
 * - The epoch and the replica ids jump by CLUSTER_JUMP, and the keyspace ids jump too. So the seed
 *   is newer than any state of the former log, and no id that the former log gave is given again.
 * - The lost members are marked: they have no data directory (birth 0), and all their replicas are
 *   lost. They can't be RING_REMOVING yet, since their partitions would have no majority.
 * - Strong rows keep their replicas, but get the new epoch. Otherwise a group whose configuration
 *   the former log has changed would wait for a row that never comes.
 *
 * A seed needs no new format and no command, so every release can read it. */
#pragma once

#include "cluster/state/cluster_rebuild.h"

#define CLUSTER_JUMP (UINT64_C(1) << 32) /* more than any log gives of epochs or replica ids */

/* How often the log had been rebuilt at that epoch. */
static inline uint64_t cluster_generation(uint64_t epoch)
{
    return epoch / CLUSTER_JUMP;
}

/* Whether the node is a member that the log was rebuilt without. It stays so until its removal. */
bool cluster_seed_lost(const struct cluster_state *s, uint64_t node);
/* How many such members there are. The recovery is over when there is none. */
unsigned cluster_seed_count_lost(const struct cluster_state *s);
/* Whether the member takes part in a rebuild without `named`: it is not lost or being removed. */
bool cluster_seed_survives(const struct cluster_state *s, const struct cluster_lost *named,
                           uint64_t node);
/* The voter of the seed: the survivor with the lowest id. 0: none survives. */
uint64_t cluster_seed_voter(const struct cluster_state *s, const struct cluster_lost *named);
/* Whether the state is a seed, to which no command has been applied. */
bool cluster_is_seed(const struct cluster_state *s);
/* Turns the base into its seed. Returns false, and changes nothing, unless some members survive and
 * some do not, and there are epochs and ids left. */
bool cluster_seed_make(struct cluster_state *s, const struct cluster_lost *named);
