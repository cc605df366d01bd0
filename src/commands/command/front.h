/* The front of a shard: what the sessions of one shard share, and where commands meet the shard.
 *
 * One per shard, used by that shard's thread only, or by who holds the shard. It lists the sessions
 * (in order of their ids), keeps those that wait for time or room, and the shard's part of the slow
 * log and of command statistics. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct call;
struct front;
struct key;
struct node;
struct raft_message;
struct shard;

/* What the fronts of a node share. */
struct front_group;
struct front_group *front_group_create(struct node *node);
void front_group_free(struct front_group *group);

/* One for each shard, before its first session. */
struct front *front_create(struct front_group *group, struct shard *shard);
void front_free(struct front *f); /* all sessions are gone */

/* After each shard_turn_end(), and after shard_synced() and shard_unheld(): passes on replies that
 * other shards' clients wait for, closes who is to be closed. `loading`: another thread has the
 * engine, and only the latter is done. */
void front_turn_end(struct front *f, bool loading);
/* The engine is about to evict the key: to watches and blocked clients that is a delete. */
void front_evicted(struct front *f, const struct key *key);
/* That is going to hand out messages of this turn. */
bool front_hands_out(const struct front *f);
/* Whether a pipeline passes from shard to shard, so that this turn must not stop for a sync. */
bool front_hurries(const struct front *f);

/* A message of another node, on the shard's thread, inside a turn. false: it is none for commands.
 */
bool front_message(struct front *f, uint64_t from, const struct raft_message *message);

/* The server is about to end: blocked clients and those that wait for the check of a password are
 * closed, and what is published does not wait for more. */
void front_drain(struct front *f);

/* How many bytes of replies another shard may make for one session of this front before it hands
 * them over. Until then client-output-memory does not count them. */
void front_share_output(struct front *f, uint64_t bytes);

bool call_clustered(const struct call *c); /* the database is all nodes' together */
