/* Heals replicas that have rows in a damaged file (store/tier_damage.h). Such a replica tells the
 * other owners that it is DAMAGED, so that they hand it no leadership and ask it for no rows.
 *
 * A member of a Raft group hands over its leadership, and copies the rows of an owner that is not
 * known to be damaged (group/group_repair.h). The map does not change. It then says that it is
 * BEHIND, and still gets no leadership, until it has applied what came meanwhile. A damaged leader
 * can't send a snapshot, so it calls an owner that needs one OUTDATED: that counts as damaged.
 *
 * A replica of a quorum keyspace may have the only copy of a write, so it moves:
 *
 *   1. Each other owner reads all of its own rows, and then says that it is SOUND.
 *   2. With one such answer, the replica proposes an ordinary move that only removes it. So the
 *      others get all writes that it has acknowledged. A partition has one move at a time, and this
 *      one begins only while it has all of its owners.
 *   3. Its rows are cleared, and the cluster log's leader adds the missing replica as always.
 *
 * No move gives up the last whole copy. The cluster log's voters also hear of damage, so that
 * its leader plans no such move. One that has begun goes no further, and a damaged replica takes it
 * back, which frees the row for the moves that heal. A restart hides damage, so an owner that falls
 * silent without having said BEHIND stays in doubt for a while, and is asked to REREAD its rows.
 * Not guaranteed: damage that is found later than that, or after the members have changed. Doubts
 * are kept in memory, and no node has any about itself.
 *
 * A whole replica says BACKLOG while it has much to apply (group/group_backlog.h). Leader
 * balancing then skips it, but a leader that must hand over may still choose it.
 *
 * The messages are repeated. They are bodies of MESSAGE_CLUSTER_SIZES:
 *
 *   u8 2 DAMAGED, 3 SOUND, 5 BEHIND, 7 BACKLOG | u16 place | u64 epoch of its row; little endian
 *   u8 8 REREAD                                | the same
 *   u8 6 OUTDATED                              | u16 place | u64 the owner's node */
#pragma once

#include "cluster/driver/cluster_inner.h"

void cluster_heal_look(struct cluster_shard *cs); /* after the shard has looked at its replicas */
void cluster_heal_heard(struct cluster *c, uint64_t from, struct slice body);
/* Whether that other owner was lately said to be damaged or outdated. */
bool cluster_heal_said(const struct shard *s, unsigned place, uint64_t node);
bool cluster_heal_unfit(const struct shard *s, unsigned place, uint64_t node); /* or behind */
void cluster_heal_tell_backlog(const struct shard *s, unsigned place);
bool cluster_heal_has_backlog(const struct shard *s, unsigned place, uint64_t node);
/* Returns an owner that has to stay, because `to` has damaged replicas and no live whole one; else
 * 0. That is never a damaged owner, nor one that is being removed. */
uint64_t cluster_heal_keeper(const struct shard *s, unsigned place, const struct ring_set *to);
/* The same for the move that is under way, if it can still go back. A leader also stays for a
 * repair that makes progress. Call it on the place's shard. */
uint64_t cluster_heal_move_waits(const struct shard *s, unsigned place);
/* Asks the owners that are in doubt to read their rows. Call it regularly while a move waits. */
void cluster_heal_recheck(const struct shard *s, unsigned place);
/* Both, for a replica that advances the move. Returns whether the move waits. */
bool cluster_heal_holds_move(const struct shard *s, unsigned place);
/* If some owner is unfit, slow or has a backlog, hands the leadership to the best one that is fit.
 * Returns whether it did. */
bool cluster_heal_hands_over(const struct shard *s, struct group *g);
