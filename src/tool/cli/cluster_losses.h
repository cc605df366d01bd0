/* The pages of `torc cluster rebuild` and `acceptloss`: what may be lost, and what is. */
#pragma once

#include "base/buffer.h"
#include "wire/resp_reply.h"

/* listing: the reply of CLUSTER REBUILD without FORCE. Partitions with equal keyspaces and equal
 * possible losses share a line. */
void cluster_losses_page(const struct resp_reply *listing, unsigned width, struct buffer *out);
/* listing: the reply of CLUSTER ACCEPTLOSS without FORCE. Each partition has a line. */
void cluster_losses_listing(const struct resp_reply *listing, unsigned width, struct buffer *out);
