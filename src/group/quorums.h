/* The replicas of quorum keyspaces on one shard: src/replica joined with the shard's table, its
 * part of the commit log, its frames to other nodes and a clock.
 *
 * They belong to the shard's groups (group/groups.h), which bring them messages and turns; a place
 * (ring/slot.h) has a Raft group, or one of these, or none. All that a turn puts is written to the
 * log before anything that says so leaves: groups_turn() does that.
 *
 * What a replica has to remember is one row of its partition, under ROW_KEYSPACE_REPLICA. It is
 * written anew behind each freeze of the table, so the log has it as long as it begins behind that
 * freeze's rows. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "group/groups.h"
#include "node/config.h"
#include "node/node.h"
#include "replica/replica.h"

#define QUORUM_AHEAD_MS 20000 /* a clock may be so far ahead after a power cut */

struct quorum;

/* The replica `id` of the partition, which is in one of the row's sets. It goes on as it was if it
 * is found here, else it begins, after what the place had before is cleared. `lost`: it may have
 * been here, and the directory was lost or is an old copy. ST_AGAIN: later; ST_NOSPACE.
 * Rows of a replica with a higher id are not cleared, as a start may go by an old map: they are
 * found as by quorums_look_left(). */
int quorums_add(struct groups *gs, uint32_t place, uint64_t id, const struct ring_row *row,
                bool lost);
/* The row has changed; the replica is still in it. */
void quorum_row(struct quorum *q, const struct ring_row *row);
/* The row may go to that stage, and has been able to for some time: a second more for each owner
 * that is to propose it before this one does (`rank`). */
bool quorum_may_step(struct quorum *q, unsigned rank, enum ring_stage *ret_next);
/* No row names a replica of this node there, and none is here. One that was may have left its rows,
 * when the node stopped before they were cleared: then quorums_find() finds it soon, with its id,
 * and it goes by quorums_destroy(), or makes room for quorums_add(). */
void quorums_look_left(struct groups *gs, uint32_t place);
bool quorum_is_left(const struct quorum *q);
/* Its rows are lost, and no other replica has them: it answers no reads that show what was
 * acknowledged. */
bool quorum_is_blank(const struct quorum *q);
/* It takes nothing new, ends what is under way, and goes with its rows: quorums_find() finds it
 * until then. */
void quorums_destroy(struct groups *gs, uint32_t place);
bool quorum_ends(const struct quorum *q);
/* It is being opened, or waits for its first sync: it takes requests as soon as the disk answers.
 */
bool quorum_starts(const struct quorum *q);

struct quorum *quorums_find(const struct groups *gs, uint32_t place); /* NULL: none here */
struct quorum *quorums_next(const struct groups *gs, uint32_t *at);   /* as groups_next() */

uint32_t quorum_place(const struct quorum *q);
uint64_t quorum_id(const struct quorum *q); /* 0: of one that was left behind, not known yet */
uint64_t quorum_epoch(const struct quorum *q);
/* The core. NULL while it is not open yet. Whoever begins a write or read says quorum_busy() in the
 * same turn. */
struct replica *quorum_replica(struct quorum *q);
void quorum_busy(struct quorum *q);
/* Whether this is the first owner that is up. To be said several times a second, and before the
 * replica is opened. */
void quorum_set_first(struct quorum *q, bool first);
/* Whether it surely was that at this wall time, and still is (quorum_first.c). */
bool quorum_first_at(const struct quorum *q, uint64_t ms);
/* The node of the nth owner, from 0, that can't be reached; 0: there are no more. */
uint64_t quorum_missing(struct quorum *q, unsigned n);
/* Stamps further ahead of a node's clock than this are refused there. */
static inline uint64_t quorum_skew_ms(const struct node *node)
{
    const struct settings *settings = __atomic_load_n(&node->settings, __ATOMIC_ACQUIRE);
    return (uint64_t)settings->max_clock_skew + 2 * QUORUM_AHEAD_MS;
}
/* It may hold records of incarnations that are gone, which outlive that, and has yet to move them:
 * the rows are to stay. */
bool quorum_moves(struct quorum *q);
/* How long it takes until this node's stamps are above that one by its own clock; 0: they are. */
uint64_t quorum_stamp_ahead_ms(struct quorum *q, uint64_t stamp);
/* Above all stamps that nodes have given by now, if their clocks are right; 0: the time is not
 * known.
 */
uint64_t quorums_flush_stamp(struct groups *gs);
/* The clock of that node is so far behind that it refuses what others stamp: it can't take part. */
bool quorum_clock_refuses(const struct quorum *q, uint64_t node);
/* As group_hold() of a leader (group/group.h): still() runs once no write is under way that this
 * replica coordinates, with ST_CLOSED where it is not sure to have all that it answered. It is for
 * the caller to begin none. A deaf one takes no writes of others either; they are sent again. */
int quorum_hold(struct quorum *q, struct group_hold *h);
void quorum_deafen(struct quorum *q, bool deaf);
/* Whether a write may begin now: as shard_may_write(); ST_CLOSED: at another owner, as this
 * node's clock is off. */
int quorum_may_write(struct quorum *q, uint64_t bytes);
