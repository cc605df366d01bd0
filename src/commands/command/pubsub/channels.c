#include "command/pubsub/channels.h"

#include <stdlib.h>

#include "base/mem.h"

void channels_init(struct channels *c, uint64_t seed, bool shared)
{
    *c = (struct channels){.seed = seed, .patterns.seed = seed, .waste.shared = shared};
}

static void bytes_add(struct channels *c, enum topic_kind kind, uint64_t change) /* may wrap */
{
    c->bytes += change;
    c->pattern_bytes += kind == TOPIC_PATTERN ? change : 0;
}

void channels_done(struct channels *c)
{
    for (unsigned i = 0; i < TOPIC_KINDS; i++) {
        CHECK(lookup_count(&c->topics[i]) == 0);
        lookup_free(&c->topics[i]);
    }
    CHECK(c->bytes == 0);
    patterns_free(&c->patterns);
    lookup_free(&c->subscriptions);
    while (c->idle != NULL) {
        struct lookup_waste_link *link = c->idle;
        c->idle = link->next;
        free(link);
    }
    lookup_waste_free(&c->waste);
}

/* --- topics --- */

static bool topic_same(const void *item, const void *key)
{
    return slice_equal(((const struct topic *)item)->pattern.text, *(const struct slice *)key);
}

struct topic *channels_find(const struct channels *c, enum topic_kind kind, uint64_t hash,
                            struct slice name)
{
    return lookup_find(&c->topics[kind], hash, topic_same, &name);
}

static struct topic *topic_make(struct channels *c, enum topic_kind kind, uint64_t hash,
                                struct slice name)
{
    struct topic *t = mem_zalloc(sizeof(*t) + name.len);
    if (name.len > 0)
        memcpy(t->bytes, name.data, name.len);
    t->pattern.text = slice_make(t->bytes, name.len);
    t->hash = hash;
    t->kind = (uint8_t)kind;
    list_init(&t->subscriptions);
    bytes_add(c, kind, topic_bytes(kind, name));
    lookup_add(&c->topics[kind], hash, t, &c->waste);
    if (kind == TOPIC_PATTERN)
        patterns_add(&c->patterns, &t->pattern, &c->waste);
    return t;
}

static void topic_end(struct channels *c, struct topic *t)
{
    lookup_remove(&c->topics[t->kind], t->hash, t, &c->waste);
    if (t->kind == TOPIC_PATTERN)
        patterns_remove(&c->patterns, &t->pattern, &c->waste);
    bytes_add(c, t->kind, -topic_bytes(t->kind, t->pattern.text));
    t->waste.next = c->idle;
    c->idle = &t->waste;
    c->idle_count++;
}

uint64_t channels_waste(const struct channels *c)
{
    return c->idle_count + c->waste.count;
}

void channels_sweep(struct channels *c)
{
    for (struct lookup_waste_link **at = &c->idle; *at != NULL;) {
        struct topic *t = container_of(*at, struct topic, waste);
        if (__atomic_load_n(&t->pins, __ATOMIC_ACQUIRE) > 0) {
            at = &t->waste.next;
            continue;
        }
        *at = t->waste.next;
        c->idle_count--;
        free(t);
    }
    lookup_waste_free(&c->waste);
}

/* --- subscriptions --- */

void subscriber_init(struct subscriber *s)
{
    *s = (struct subscriber){0};
    for (unsigned i = 0; i < TOPIC_KINDS; i++)
        list_init(&s->subscriptions[i]);
}

struct pair {
    const struct subscriber *subscriber;
    const struct topic *topic;
};

static uint64_t pair_hash(const struct channels *c, const struct pair *pair)
{
    return hash_bytes(c->seed, pair, sizeof(*pair));
}

static bool pair_same(const void *item, const void *key)
{
    const struct subscription *subscription = item;
    const struct pair *pair = key;
    return subscription->subscriber == pair->subscriber && subscription->topic == pair->topic;
}

struct subscription *channels_subscription(const struct channels *c, const struct subscriber *s,
                                           const struct topic *t)
{
    struct pair pair = {s, t};
    return t == NULL ? NULL : lookup_find(&c->subscriptions, pair_hash(c, &pair), pair_same, &pair);
}

struct subscription *channels_subscribe(struct channels *c, struct subscriber *s,
                                        enum topic_kind kind, struct slice name)
{
    uint64_t hash = channels_hash(c->seed, name);
    struct topic *t = channels_find(c, kind, hash, name);
    if (t == NULL)
        t = topic_make(c, kind, hash, name);
    else if (channels_subscription(c, s, t) != NULL)
        return NULL;
    struct subscription *new = mem_alloc(sizeof(*new));
    *new = (struct subscription){.topic = t, .subscriber = s};
    struct pair pair = {s, t};
    lookup_add(&c->subscriptions, pair_hash(c, &pair), new, &c->waste);
    list_push_back(&t->subscriptions, &new->topic_link);
    list_push_back(&s->subscriptions[kind], &new->subscriber_link);
    s->count[kind]++;
    bytes_add(c, kind, SUBSCRIPTION_BYTES);
    __atomic_store_n(&t->subscribers, t->subscribers + 1, __ATOMIC_RELEASE);
    return new;
}

void channels_unsubscribe(struct channels *c, struct subscription *subscription)
{
    struct topic *t = subscription->topic;
    struct pair pair = {subscription->subscriber, t};
    lookup_remove(&c->subscriptions, pair_hash(c, &pair), subscription, &c->waste);
    list_remove(&subscription->topic_link);
    list_remove(&subscription->subscriber_link);
    subscription->subscriber->count[t->kind]--;
    free(subscription);
    bytes_add(c, t->kind, -(uint64_t)SUBSCRIPTION_BYTES);
    __atomic_store_n(&t->subscribers, t->subscribers - 1, __ATOMIC_RELEASE);
    if (t->subscribers == 0)
        topic_end(c, t);
}
