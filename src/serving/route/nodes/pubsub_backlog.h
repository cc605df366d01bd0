/* Buffers messages from other nodes that arrive faster than local subscribers can take them. This
 * happens after a pause of this node, when everything published meanwhile arrives at once.
 *
 * Messages wait in wire format, which takes far less memory than queuing them for subscribers. They
 * are delivered in order, for up to PUBSUB_SLICE_US a turn. While more waits than both
 * SHARE_PUBSUB_BACKLOG and twice a given pubsub-peer-bytes, messages are dropped, counted and
 * logged. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

struct front;
struct reach;

/* Whether any messages are waiting. If so, new ones must queue behind them. */
bool pubsub_backlog_any(const struct front *f);
/* Copies messages laid out as in route/nodes/pubsub_nodes.h, without the format byte. */
void pubsub_backlog_add(struct front *f, struct slice messages);
void pubsub_backlog_turn_end(struct front *f);
void pubsub_backlog_free(struct reach *r);
