/* A second path for reports of keyspaces' sizes (node/sizes.h), so that limits hold while a link is
 * broken.
 *
 * A node copies each report that it gets from a leader to the next live member, in a ring without
 * that leader. So every node gets it twice, and no single link is on both paths. This does not wait
 * for gossip to find a broken link, since writes go round it seconds earlier.
 *
 * Both paths can fail if several links are broken. So all nodes send copies
 * between members that gossip knows to have a broken link. */
#pragma once

#include "node/shard.h"

/* Ignores other bodies of MESSAGE_CLUSTER_SIZES, and copies. */
void cluster_size_copies_send(const struct shard *s, uint64_t from, struct slice body);
