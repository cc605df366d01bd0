/* The page of `torc cluster rebuild`: what would be rebuilt, and what may be lost. */
#pragma once

#include "base/buffer.h"
#include "wire/resp_reply.h"

/* listing: the reply of CLUSTER REBUILD without FORCE. Partitions with equal keyspaces and equal
 * possible losses share a line. */
void cluster_losses_page(const struct resp_reply *listing, unsigned width, struct buffer *out);
