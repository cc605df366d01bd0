/* Forwards published messages between the nodes of a cluster.
 *
 * Everything that a shard's clients publish in a turn goes to every other member in one `publish`
 * message. It has lower priority than Raft's messages: each link has a separate queue for it
 * (net/peer_link.h), which drops messages when full. When publishing turns follow each other
 * quickly, those within 0.5 ms share one message. The receiver delivers the contents as if they
 * were published locally. So a subscription is local to its node, and needs no consensus. Bursts
 * wait in route/nodes/pubsub_backlog.h. Members without subscribers get several turns' messages in
 * one (route/nodes/pubsub_idle.h).
 *
 * One connection's messages stay in order: they go from one shard over one link to one shard.
 * Nothing is sent twice; messages on a link that breaks are lost.
 *
 * The body of `publish`:
 *
 *   u8 format 1, then for each message
 *   u8 kind (enum topic_kind) | u32 length | channel | u32 length | message
 *
 * Other formats are described in route/nodes/census.h and route/nodes/pubsub_idle.h. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

struct front;
struct reach;

/* Queues a message. pubsub_nodes_turn_end() sends it in this turn or soon after. */
void pubsub_nodes_add(struct front *f, uint8_t kind, struct slice channel, struct slice message);
void pubsub_nodes_turn_end(struct front *f);
void pubsub_nodes_free(struct reach *r);
/* Sends a body to the idle members (route/nodes/pubsub_idle.h) if `idle`, otherwise to the rest.
 * `messages` is the number of messages in it. */
void pubsub_nodes_send(struct front *f, struct slice body, unsigned messages, bool idle);
void pubsub_nodes_take(struct front *f, uint64_t from, struct slice body);
/* Delivers the first message of *left, a body without its format byte, to local subscribers.
 * Returns false and leaves *left unchanged if their queues are full. */
bool pubsub_nodes_next(struct front *f, struct slice *left);
uint64_t pubsub_nodes_count(struct slice messages); /* takes a body without its format byte */
