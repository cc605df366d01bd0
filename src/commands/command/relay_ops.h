/* What sessions and fronts need of a cluster; see relay/relay.c. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "call/call.h"
#include "command/pubsub/channels.h"

struct changes_round;
struct cluster_keyspace;
struct front;
struct gather_ops;
struct lost;
struct raft_message;
struct scatter_ops;
struct session;
struct tracking_nodes_ops;
struct wait_transport;

/* Replies, once the other nodes have done their part: route/nodes/script_nodes.h. */
typedef void script_then(struct call *c, const uint8_t *known);
/* Replies from the parts of all nodes, this node's first: admin/all_nodes.h. `missing` names a
 * connected member that gave none, or is NULL. */
typedef void census_then(struct call *c, struct slice parts, const char *missing);

/* What sessions and fronts call. Through a table, so that a program without clusters (tests of
 * commands, with an engine of their own) needs no groups. */
struct relay_ops {
    /* Whether the node is of a cluster, by the shard's view. */
    bool (*look)(struct front *f);
    void (*free)(struct front *f);
    void (*turn_end)(struct front *f);
    bool (*message)(struct front *f, uint64_t from, const struct raft_message *message);
    /* To the subscribers of the other nodes: route/nodes/pubsub_nodes.h. */
    void (*publish)(struct front *f, uint8_t kind, struct slice channel, struct slice message);
    void (*pubsub_numsub)(struct call *c, enum topic_kind kind);
    void (*census)(struct call *c, struct slice part, uint64_t client, census_then *then);
    void (*publish_count)(struct call *c, enum topic_kind kind, int64_t receivers);
    void (*script_nodes)(struct call *c, const uint8_t *known, script_then *then);

    const struct gather_ops *gather;    /* commands of sessions, while the node is of a cluster */
    const struct scatter_ops *scatter;  /* scans and counts, then */
    const struct wait_transport *waits; /* of blocked clients, then */
    const struct tracking_nodes_ops *tracking;
    /* The keyspace that it uses was dropped, as far as is known here. */
    bool (*space_gone)(const struct session *s);
    /* Writes that again, which lost against a concurrent write, and replies. */
    void (*restore)(struct call *c, const struct lost *lost);
    void (*backup)(struct call *c); /* BACKUP, also on a node alone: relay/backup.h */
    /* KEYSPACE ALTER ... PARTITIONS (relay/flush.h) */
    void (*rehome)(struct call *c, const struct cluster_keyspace *k, uint16_t home);
    /* KEYSPACE ... HISTORY (relay/flush.h) */
    void (*history)(struct call *c, const struct cluster_keyspace *k, uint32_t seconds);
    void (*changes)(struct changes_round *round); /* relay/changes_leaders.h */
    void (*changes_cancel)(struct changes_round *round);
};
