/* The subscriptions of one shard's clients.
 *
 * A topic is a channel, a channel pattern, or an SSUBSCRIBE channel, which has its own namespace.
 * A topic exists while it has subscribers.
 *
 * Only the shard's thread (the owner) modifies this state or reads subscriptions. During their
 * turns, other shards may look up topics and read subscriber counts without locks. They pin each
 * topic that they find for a message. channels_sweep() frees topics that have no subscribers and no
 * pins. It must run while no other thread is reading. */
#pragma once

#include "base/hash.h"
#include "base/list.h"
#include "command/pubsub/patterns.h"

#define CHANNEL_BYTES_MAX 4096 /* length limit of a channel's name */
#define PATTERN_BYTES_MAX 1024 /* a match costs up to pattern length times name length */

enum topic_kind { TOPIC_CHANNEL, TOPIC_PATTERN, TOPIC_SHARD, TOPIC_KINDS };

struct topic {
    struct lookup_waste_link waste; /* must be the first field */
    struct pattern pattern;         /* pattern.text is the name, for every kind of topic */
    struct list_head subscriptions; /* oldest first; owner thread only */
    uint64_t hash;
    uint32_t subscribers; /* atomic */
    uint32_t pins;        /* atomic: messages in flight to this topic */
    uint8_t kind;
    uint8_t bytes[];
};

struct subscriber {                              /* one connection */
    struct list_head subscriptions[TOPIC_KINDS]; /* oldest first */
    uint32_t count[TOPIC_KINDS];
};

struct subscription {
    struct list_node topic_link, subscriber_link;
    struct topic *topic;
    struct subscriber *subscriber; /* NULL: this is a cursor in topic->subscriptions */
    uint64_t since; /* set by the caller: the last message serial before subscribing */
};

struct channels {
    struct lookup topics[TOPIC_KINDS];
    struct patterns patterns;
    struct lookup subscriptions; /* by subscriber and topic; owner thread only */
    struct lookup_waste waste;
    struct lookup_waste_link *idle; /* topics without subscribers */
    uint64_t idle_count, seed;
    uint64_t bytes;         /* of the subscriptions and their topics, about */
    uint64_t pattern_bytes; /* the part of that for patterns */
};

/* The memory that a subscription and a topic take, with their entries in the tables. */
#define SUBSCRIPTION_BYTES 112
static inline uint64_t topic_bytes(enum topic_kind kind, struct slice name)
{
    return (kind == TOPIC_PATTERN ? 320 : 144) + name.len;
}

/* `seed` must be equal for all tables searched with one hash. `shared`: other threads read this
 * one. */
void channels_init(struct channels *c, uint64_t seed, bool shared);
void channels_done(struct channels *c); /* no subscribers may remain */

static inline uint64_t channels_hash(uint64_t seed, struct slice name)
{
    return hash_bytes(seed, name.data, name.len);
}

/* Safe on any thread. Returns NULL if the topic has no subscribers. */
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

/* The functions below are for the owner thread only. */
void subscriber_init(struct subscriber *s);
/* Returns NULL if the subscription already exists. */
struct subscription *channels_subscribe(struct channels *c, struct subscriber *s,
                                        enum topic_kind kind, struct slice name);
struct subscription *channels_subscription(const struct channels *c, const struct subscriber *s,
                                           const struct topic *t);
void channels_unsubscribe(struct channels *c, struct subscription *subscription);

/* Frees unused topics and tables. channels_waste() counts the objects that wait to be freed. */
void channels_sweep(struct channels *c);
uint64_t channels_waste(const struct channels *c);
