/* Replies to tries of blocking commands that are too long for their partition to store
 * (machine/requests.h). The leader's shard keeps them in memory, so that a try which is repeated
 * after a broken link gets its elements.
 *
 * A session has one try at a time (command/blocking/blocking_numbers.h), so only its latest long
 * reply is kept, for cluster-timeout. Beyond LONG_REPLIES_BYTES_MAX the oldest ones are dropped.
 *
 * The partition alone decides whether a try is a repeat. A kept reply only replaces its REPLYGONE.
 * Not guaranteed: another leader has none of these replies. */
#pragma once

#include <stdint.h>

#define LONG_REPLIES_BYTES_MAX (32u << 20)

struct long_replies;
struct serve_item;

struct long_replies *long_replies_create(uint64_t seed);
void long_replies_free(struct long_replies *all);
/* A lane's write is done. Keeps a try's long result, or gives a repeat the one that was kept. */
void long_replies_settle(struct long_replies *all, struct serve_item *i);
/* Drops the replies that are too old or over the limit. */
void long_replies_trim(struct long_replies *all, uint64_t now_us);
