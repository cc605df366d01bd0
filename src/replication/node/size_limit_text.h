/* What STATUS and CLUSTER STATUS say about size limits. Each function appends one line without its
 * end, or nothing. Only for a shard's thread. */
#pragma once

#include "node/node.h"

void size_limits_say(const struct node *node, struct buffer *out);
/* That maxmemory-policy has no effect, and what to do instead; until some keyspace evicts. */
void size_limits_say_ignored(const struct node *node, struct buffer *out);
