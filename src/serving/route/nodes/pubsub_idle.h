/* Members without subscribers ("idle") get published messages in batches, up to PUBSUB_HELD_US
 * late.
 *
 * Otherwise every message would wake every member, which is most of its cost. Idle members still
 * get everything: a new subscriber there misses nothing, and only gets its first messages a little
 * late. Each member gets each message once and in order, because the batch is sent before any
 * member's idle state changes.
 *
 * A shard that publishes often asks the members whether they have subscribers. Query and answer are
 * bodies of the message `publish`:
 *
 *   u8 format 4 | u16 shard that asks
 *   u8 format 5 | u8 0: there are none */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

#define PUBSUB_HELD_US      5000
#define PUBSUB_FORMAT_ASK   4
#define PUBSUB_FORMAT_STATE 5

struct front;
struct reach;

/* Whether to batch messages for the member. Call in each turn that has some for it. */
bool pubsub_idle(struct front *f, uint64_t node);
/* Adds a body of `count` messages (see pubsub_nodes.h) to the batch. */
void pubsub_idle_hold(struct front *f, struct slice body, unsigned count);
void pubsub_idle_message(struct front *f, uint64_t from, struct slice body);
void pubsub_idle_free(struct reach *r);
