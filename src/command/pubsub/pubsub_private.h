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
    uint64_t serial;               /* subscriptions made since then don't get it */
    uint64_t own;                  /* the session that has it already; 0: none */
    uint64_t bytes;                /* as the shard's inbox counts it */
    uint32_t cap, count, at;
    uint8_t kind;
    struct topic *topics[]; /* pinned */
};

void delivery_put(struct delivery **first, struct delivery **last, struct delivery *d);
void delivery_free(struct delivery *d); /* NULL is allowed */
/* The server ends: its topics may be gone already. */
void deliveries_drop(struct delivery *first);

/* Subscribers get what is in the inbox, for the time of a slice. */
void pubsub_deliver(struct pubsub *b);
/* Commands with many names go on. */
void pubsub_rests_run(struct pubsub *b);
/* Removes subscriptions of those who are gone, for so long. */
void pubsub_leaving_run(struct pubsub *b, uint64_t us);
/* Who published has gone. */
void pubsub_forget_publisher(struct pubsub_client *client);
/* Who would get such a message, of those that are found by then. */
int64_t pubsub_receivers(struct front *f, enum topic_kind kind, struct slice channel,
                         uint64_t end_us);
/* At a turn's end, when messages were dropped: says so once a second. */
void pubsub_dropped_log(struct pubsub *b);
/* Another turn comes then, also when nothing happens. */
void pubsub_soon(struct pubsub *b, uint64_t us);

/* b->head: what stands before the block of a message for this topic. */
void pubsub_head(struct pubsub *b, enum topic_kind kind, const struct topic *t);
void pubsub_write(struct reply *r, struct slice head, struct shared_bytes *block);
