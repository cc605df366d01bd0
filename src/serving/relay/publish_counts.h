/* With `redis-mode standalone`, the reply to PUBLISH counts the receivers on all nodes.
 *
 * The message travels as ever (route/nodes/pubsub_nodes.h); only the reply waits. A session's
 * consecutive PUBLISH commands are gathered (command/gather.h), and share one question
 * (route/nodes/census.h). That leaves ahead of their messages, so a subscriber that quits on
 * receiving one is still counted.
 *
 * Not guaranteed: that a client which subscribes or quits between the arrivals of the question and
 * the message is counted rightly. */
#pragma once

#include "call/call.h"
#include "command/pubsub/channels.h"

/* Takes over the reply of a PUBLISH that has found `receivers` on this node. */
void publish_counts_add(struct call *c, enum topic_kind kind, int64_t receivers);
/* Whether the command may run while such replies are gathered. */
bool publish_counts_admits(const struct call *c);
