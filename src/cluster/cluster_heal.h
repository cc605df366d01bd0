/* Rebuilds replicas that have rows in a damaged file (store/tier_damage.h).
 *
 *   1. The replica goes on voting and acknowledging, since its log is intact, but it hands over its
 *      leadership. It tells the other owners that it is DAMAGED.
 *   2. Each of them reads all of its own rows, and then says that it is SOUND.
 *   3. With one such answer, the replica proposes an ordinary move that only removes it. So the
 *      others get all writes that it has acknowledged. A partition has one move at a time, and this
 *      one begins only while it has all of its owners.
 *   4. Its rows are cleared, and the cluster log's leader adds the missing replica as always.
 *
 * Both messages are repeated. They are a MESSAGE_CLUSTER_SIZES of a format that older builds
 * ignore:
 *
 *   u8 2 DAMAGED, 3 SOUND | u16 place | u64 epoch of its row; little endian */
#pragma once

#include "cluster/cluster_inner.h"

void cluster_heal_look(struct cluster_shard *cs); /* after the shard has looked at its replicas */
void cluster_heal_heard(struct cluster *c, uint64_t from, struct slice body);
/* Whether another owner has lately said that its replica is damaged. */
bool cluster_heal_asked(const struct shard *s, unsigned place);
