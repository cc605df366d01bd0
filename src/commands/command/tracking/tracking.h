/* A shard's part in CLIENT TRACKING: it reports the changes of its keys, and matches all changes
 * against what its clients have read. README.md has the design, and tracker.h a session's part.
 *
 * A shard is awake (front.tracks) while a client of this node tracks, or another node asks for its
 * changes. Each shard has a lock-free inbox. A change is in it before the write is answered, and a
 * tracking session empties it before each command. */
#pragma once

#include "command/front_state.h"

#define TRACKING_TICK_US 100000
#define TRACKING_SURE_US \
    1000000 /* so long, an answered poll counts; at the default election-timeout */

void tracking_create(struct front *f);
void tracking_free(struct front *f);
void tracking_wake(struct front *f); /* on the shard's thread, or while it is held */
void tracking_turn_end(struct front *f);
/* Whether tracking_turn_end() may write invalidations. */
bool tracking_hands_out(const struct front *f);
uint64_t tracking_bytes(const struct front *f); /* of the shard's table and inbox */
/* The shard's client with this id, if it can be the target of a REDIRECT. */
struct session *tracking_receiver(struct front *f, uint64_t id);

struct tracking_counts {
    uint64_t clients, keys, items, prefixes;
};
struct tracking_counts tracking_counts(struct front *f); /* of the node, with all shards held */

/* --- changes, at an awake shard (tracking_source.c) --- */

/* A command on a standalone node is about to put the key. Names its writer. */
void tracking_key_written(struct call *c, const struct key *key);
/* The key has expired, or will do so unnoticed. */
void tracking_key_expired(struct front *f, const struct key *key);

/* --- for route/nodes/tracking_nodes.h --- */

/* Passes a change to this node's shards. `writer` is as in struct caller. `keyspace` is an
 * incarnation. */
void tracking_announce(struct front *f, uint32_t keyspace, struct slice key, uint64_t writer);
/* A change may have been lost: invalidates all that this node's clients have cached. */
void tracking_doubt(struct front *f);
/* Copies `bytes` to a shard's tracking_nodes_ops.mail(), unless its inbox is full. */
void tracking_forward(struct front *f, unsigned shard, uint64_t from, struct slice bytes);

struct tracking_nodes_ops {
    void (*changed)(struct front *f, const struct key *key);
    void (*mail)(struct front *f, uint64_t from, struct slice bytes);
    bool (*turn_end)(struct front *f); /* returns whether the shard must stay awake */
};
