/* Who is subscribed to what, of the clients of one shard.
 *
 * A topic is what can be subscribed to: a channel, a pattern of channels' names, or a channel of
 * SSUBSCRIBE, whose names are apart from those of the others. It is there while it has subscribers.
 *
 * The shard's thread alone changes this. Other shards' threads may look for topics inside their
 * turns, without locks, and read how many subscribers there are; who finds one for a message pins
 * it, and its subscriptions are looked at by the shard's own thread. Topics that nobody is
 * subscribed to any more are kept until no message is on its way to them and channels_sweep() is
 * called, when no other thread is looking. */
#pragma once

#include "base/hash.h"
#include "base/list.h"
#include "command/pubsub/patterns.h"

#define CHANNEL_BYTES_MAX 4096 /* of a channel's name */
#define PATTERN_BYTES_MAX 1024 /* one look at a pattern takes up to the product of both */

enum topic_kind { TOPIC_CHANNEL, TOPIC_PATTERN, TOPIC_SHARD, TOPIC_KINDS };

struct topic {
    struct lookup_waste_link waste; /* the first */
    struct pattern pattern;         /* its text is the name of any topic */
    struct list_head subscriptions; /* the owner's; in the order that they were made */
    uint64_t hash;
    uint32_t subscribers; /* atomic, as is: */
    uint32_t pins;        /* of messages on their way to it */
    uint8_t kind;
    uint8_t bytes[];
};

struct subscriber {                              /* one connection */
    struct list_head subscriptions[TOPIC_KINDS]; /* in the order that they were made */
    uint32_t count[TOPIC_KINDS];
};

struct subscription {
    struct list_node topic_link, subscriber_link;
    struct topic *topic;
    struct subscriber *subscriber; /* NULL: a mark in topic->subscriptions */
    uint64_t since;                /* the caller's */
};

struct channels {
    struct lookup topics[TOPIC_KINDS];
    struct patterns patterns;
    struct lookup subscriptions; /* by subscriber and topic; the owner's */
    struct lookup_waste waste;
    struct lookup_waste_link *idle; /* topics without subscribers */
    uint64_t idle_count, seed;
};

/* seed: the same for all that are looked at together. shared: other threads look, too. */
void channels_init(struct channels *c, uint64_t seed, bool shared);
void channels_done(struct channels *c); /* all subscribers are gone */

static inline uint64_t channels_hash(uint64_t seed, struct slice name)
{
    return hash_bytes(seed, name.data, name.len);
}

/* From any thread. NULL: nobody is subscribed. */
struct topic *channels_find(const struct channels *c, enum topic_kind kind, uint64_t hash,
                            struct slice name);
static inline uint32_t topic_subscribers(const struct topic *t)
{
    return t == NULL ? 0 : __atomic_load_n(&t->subscribers, __ATOMIC_RELAXED);
}
static inline void topic_pin(struct topic *t)
{
    __atomic_add_fetch(&t->pins, 1, __ATOMIC_RELAXED);
}
static inline void topic_unpin(struct topic *t)
{
    __atomic_sub_fetch(&t->pins, 1, __ATOMIC_RELEASE);
}

/* By the owner. */
void subscriber_init(struct subscriber *s);
/* NULL: it is subscribed already. */
struct subscription *channels_subscribe(struct channels *c, struct subscriber *s,
                                        enum topic_kind kind, struct slice name);
struct subscription *channels_subscription(const struct channels *c, const struct subscriber *s,
                                           const struct topic *t);
void channels_unsubscribe(struct channels *c, struct subscription *subscription);

/* Frees what is of no use to anybody; how much waits for that is channels_waste(). */
void channels_sweep(struct channels *c);
uint64_t channels_waste(const struct channels *c);
