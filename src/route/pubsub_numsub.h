/* PUBSUB NUMSUB in a cluster: the subscribers of all nodes together, as programs want them that ask
 * how many others there are. Each other member to which there is a link is asked once; who does not
 * answer within NUMSUB_WAIT_US is not counted.
 *
 * Question and answer are bodies of the message `publish`, told from others by their format:
 *
 *   u8 format 2 | u64 id | u16 shard that asks | u8 kind (enum topic_kind) | names: u32 length |
 * name u8 format 3 | u64 id | u32 subscribers of each name */
#pragma once

#include <stdint.h>

#include "command/pubsub/channels.h"

#define NUMSUB_WAIT_US       1000000
#define NUMSUB_FORMAT_ASK    2
#define NUMSUB_FORMAT_ANSWER 3

struct call;
struct front;

/* Of the names from argv[2] on; replies, now or later. The call has a c->pending. */
void pubsub_numsub(struct call *c, enum topic_kind kind);
void pubsub_numsub_message(struct front *f, uint64_t from, struct slice body);
