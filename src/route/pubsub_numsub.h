/* PUBSUB NUMSUB in a cluster sums the subscribers of all nodes, because programs use it to count
 * their peers. Each other connected member is asked once. One that does not answer within
 * NUMSUB_WAIT_US is not counted.
 *
 * Query and answer are bodies of the message `publish`, with their own format numbers:
 *
 *   u8 format 2 | u64 id | u16 shard that asks | u8 kind (enum topic_kind)
 *               | names: u32 length | name
 *   u8 format 3 | u64 id | u32 subscribers of each name */
#pragma once

#include <stdint.h>

#include "command/pubsub/channels.h"

#define NUMSUB_WAIT_US       1000000
#define NUMSUB_FORMAT_ASK    2
#define NUMSUB_FORMAT_ANSWER 3

struct call;
struct front;

/* Replies, now or later, with the counts for the channels from argv[2] on. Needs c->pending. */
void pubsub_numsub(struct call *c, enum topic_kind kind);
void pubsub_numsub_message(struct front *f, uint64_t from, struct slice body);
