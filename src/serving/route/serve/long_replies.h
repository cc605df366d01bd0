/* Replies of blocking commands that are too long for their partition to store (machine/requests.h).
 * The leader's shard keeps them in memory, so that an attempt that is resent after a broken link
 * still gets its elements.
 *
 * A session has one attempt at a time (command/blocking/blocking_numbers.h), so only its latest
 * long reply is kept, for cluster-timeout. Above LONG_REPLIES_BYTES_MAX the oldest are dropped.
 *
 * Only the partition decides whether an attempt is a duplicate. A kept reply just replaces its
 * REPLYGONE error. The replies do not survive a change of leader. */
#pragma once

#include <stdint.h>

#define LONG_REPLIES_BYTES_MAX (32u << 20)

struct long_replies;
struct serve_item;

struct long_replies *long_replies_create(uint64_t seed);
void long_replies_free(struct long_replies *all);
/* Call when a lane's write is done. Keeps a long result, or gives a duplicate the kept one. */
void long_replies_settle(struct long_replies *all, struct serve_item *i);
/* Drops the replies that are too old or over the limit. */
void long_replies_trim(struct long_replies *all, uint64_t now_us);
