/* The replicas of quorum keyspaces on one shard. This module connects src/protocols/replica to the
 * shard's table, commit log, network frames and clock.
 *
 * The replicas belong to the shard's groups (group/groups.h), which pass them messages and turns. A
 * place (ring/slot.h) has a Raft group, a quorum replica, or neither. groups_turn() logs a turn's
 * puts before any message that depends on them is sent.
 *
 * A replica's saved state is one row of its partition, under ROW_KEYSPACE_REPLICA. It is rewritten
 * after each freeze of the table, so it stays in the log when the frozen rows are truncated. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "group/groups.h"
#include "node/config.h"
#include "node/node.h"
#include "replica/replica.h"

#define QUORUM_AHEAD_MS 20000 /* how far a clock may be ahead after a power cut */

struct quorum;

/* Adds replica `id`, which must be in one of the row's sets. It resumes from its saved state if
 * there is one. Otherwise the place is cleared, and it starts empty. `lost`: it may have run here
 * before, in a directory that was lost or is now an old copy. Fails with ST_AGAIN (retry later),
 * ST_NOSPACE or ST_EXISTS.
 * Rows of a replica with a higher id are not cleared, since a start may use an old map. They become
 * a leftover, as with quorums_look_left(). */
int quorums_add(struct groups *gs, uint32_t place, uint64_t id, const struct ring_row *row,
                bool lost);
/* Applies a changed map row, which must still include the replica. */
void quorum_row(struct quorum *q, const struct ring_row *row);
/* Whether this replica should propose the move's stage *ret_next. Once that is possible, it waits
 * one second for each of the `rank` owners that may propose first. */
bool quorum_may_step(struct quorum *q, unsigned rank, enum ring_stage *ret_next);
/* Checks for a leftover replica at a place where this node should have none. One remains if the
 * node stopped before its rows were cleared. quorums_find() soon returns it, with its id. Then
 * quorums_destroy() removes it, or quorums_add() replaces it. */
void quorums_look_left(struct groups *gs, uint32_t place);
bool quorum_is_left(const struct quorum *q);
/* Whether the replica's rows are lost and no other replica has them. It then answers no reads that
 * must include acknowledged writes. */
bool quorum_is_blank(const struct quorum *q);
/* The replica accepts no new requests, finishes the pending ones, and is removed with its rows.
 * Until then quorums_find() still returns it. */
void quorums_destroy(struct groups *gs, uint32_t place);
/* While this is on, a destroyed replica keeps its rows, unless they are damaged. */
void quorum_keep_rows(struct quorum *q, bool keep);
bool quorum_ends(const struct quorum *q);
/* Whether the replica is being opened or waits for its first sync. It accepts requests as soon as
 * that I/O is done. */
bool quorum_starts(const struct quorum *q);

struct quorum *quorums_find(const struct groups *gs, uint32_t place); /* NULL: none here */
struct quorum *quorums_next(const struct groups *gs, uint32_t *at);   /* as groups_next() */
bool quorums_await_sync(const struct groups *gs); /* some replica waits for a sync of the log */

uint32_t quorum_place(const struct quorum *q);
uint64_t quorum_id(const struct quorum *q); /* 0: a leftover whose id is not read yet */
uint64_t quorum_epoch(const struct quorum *q);
/* Returns the core, or NULL if it is not open yet. A caller that begins a write or read must call
 * quorum_busy() in the same turn. */
struct replica *quorum_replica(struct quorum *q);
void quorum_busy(struct quorum *q);
/* Sets whether this is the first owner that is up. Call it several times a second, and before the
 * replica is opened. */
void quorum_set_first(struct quorum *q, bool first);
/* Whether this was certainly the first owner up at wall time `ms`, and still is
 * (quorum_first.c). */
bool quorum_first_at(const struct quorum *q, uint64_t ms);
/* Returns the node of the nth unreachable owner, counted from 0; or 0 if there are no more. */
uint64_t quorum_missing(struct quorum *q, unsigned n);
/* Stamps further ahead of a node's clock than this are refused there. */
static inline uint64_t quorum_skew_ms(const struct node *node)
{
    const struct settings *settings = __atomic_load_n(&node->settings, __ATOMIC_ACQUIRE);
    return (uint64_t)settings->max_clock_skew + 2 * QUORUM_AHEAD_MS;
}
/* Whether the replica may still have to move records that survive a keyspace flush. Until then the
 * rows of flushed incarnations must be kept. */
bool quorum_moves(struct quorum *q);
/* Returns the time until this node's own clock issues stamps above `stamp`; 0 if it does
 * already. */
uint64_t quorum_stamp_ahead_ms(struct quorum *q, uint64_t stamp);
/* Returns a stamp above all that correct clocks have issued so far, or 0 if the time is unknown. */
uint64_t quorums_flush_stamp(struct groups *gs);
/* Whether that node's clock is so far behind that it refuses others' stamps, and can't take
 * part. */
bool quorum_clock_refuses(const struct quorum *q, uint64_t node);
/* Like group_hold() (group/group.h). still() runs once this replica coordinates no more writes, and
 * gets ST_CLOSED if the replica may lack acknowledged writes. The caller must begin no writes
 * meanwhile. With quorum_deafen() the replica also drops other owners' writes, which are resent. */
int quorum_hold(struct quorum *q, struct group_hold *h);
void quorum_deafen(struct quorum *q, bool deaf);
/* Like shard_may_write(). ST_CLOSED: this node's clock is off or its directory is deleted, so
 * another owner must coordinate. */
int quorum_may_write(struct quorum *q, uint64_t bytes);
