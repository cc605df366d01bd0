/* What pubsub.c and pubsub_deliver.c share. */
#pragma once

#include "command/front_state.h"
#include "command/pubsub/pubsub.h"
#include "command/session_state.h"

/* A message on its way to the subscribers of one shard. */
struct delivery {
    struct delivery *next;
    struct shared_bytes *block;
    struct slice channel, message; /* in the block */
    uint64_t serial;               /* subscriptions made after this serial number don't get it */
    uint64_t own;                  /* id of the publisher, if it has its copy already; else 0 */
    uint64_t bytes;                /* the amount charged to inbox_bytes */
    uint32_t cap, count, at;
    uint8_t kind;
    struct topic *topics[]; /* pinned */
};

void delivery_put(struct delivery **first, struct delivery **last, struct delivery *d);
void delivery_free(struct delivery *d); /* NULL is allowed */
/* Frees deliveries at shutdown without unpinning their topics, which may already be freed. */
void deliveries_drop(struct delivery *first);

/* Delivers the inbox to subscribers, for up to PUBSUB_SLICE_US. */
void pubsub_deliver(struct pubsub *b);
/* Resumes the commands suspended by pubsub_next_turn(). */
void pubsub_rests_run(struct pubsub *b);
/* Removes the subscriptions of departed clients, for up to `us`. */
void pubsub_leaving_run(struct pubsub *b, uint64_t us);
/* Detaches a departing client from its messages that are still being matched. */
void pubsub_forget_publisher(struct pubsub_client *client);
/* Counts the subscribers that would get a message on the channel. Stops counting at end_us. */
int64_t pubsub_receivers(struct front *f, enum topic_kind kind, struct slice channel,
                         uint64_t end_us);
/* Logs dropped messages, at most once a second. Called at the end of a turn. */
void pubsub_dropped_log(struct pubsub *b);
/* Schedules a turn within `us`, even if the shard is idle. */
void pubsub_soon(struct pubsub *b, uint64_t us);

/* Sets b->head to the RESP prefix that precedes a message's block for this topic. */
void pubsub_head(struct pubsub *b, enum topic_kind kind, const struct topic *t);
void pubsub_write(struct reply *r, struct slice head, struct shared_bytes *block);
