/* Subscriptions of sessions, and how messages get from a shard's inbox into their output. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "acl/rights.h"
#include "base/logger.h"
#include "base/mem.h"
#include "command/dispatch.h"
#include "command/pending.h"
#include "command/pubsub/pubsub_private.h"
#include "command/sentinel.h"
#include "node/shares.h"

#define SHARE_BYTES_MIN 1024 /* shorter messages are copied into each queue */
#define CLOCK_EACH      64   /* subscribers served between two clock reads */
#define NAMES_AT_ONCE   256  /* a command with more names may span turns */
#define OUTPUT_RETRY_US 1000
#define TOPICS_EXACT    10000
#define DROPPED_LOG_US  1000000

/* --- deliveries --- */

void delivery_put(struct delivery **first, struct delivery **last, struct delivery *d)
{
    d->next = NULL;
    if (*first == NULL)
        *first = d;
    else
        (*last)->next = d;
    *last = d;
}

void delivery_free(struct delivery *d)
{
    if (d == NULL)
        return;
    for (uint32_t i = 0; i < d->count; i++)
        topic_unpin(d->topics[i]);
    shared_unref(d->block);
    free(d);
}

void deliveries_drop(struct delivery *first)
{
    for (struct delivery *next; first != NULL; first = next) {
        next = first->next;
        first->count = 0;
        delivery_free(first);
    }
}

/* --- a message for one session --- */

void pubsub_head(struct pubsub *b, enum topic_kind kind, const struct topic *t)
{
    buffer_clear(&b->head);
    if (t->kind == TOPIC_PATTERN) {
        struct slice text = t->pattern.text;
        buffer_printf(&b->head, "*4\r\n$8\r\npmessage\r\n$%zu\r\n", text.len);
        buffer_append_slice(&b->head, text);
        buffer_append(&b->head, "\r\n", 2);
    } else {
        buffer_append_str(&b->head, kind == TOPIC_SHARD ? "*3\r\n$8\r\nsmessage\r\n"
                                                        : "*3\r\n$7\r\nmessage\r\n");
    }
}

/* Writes even if replies are muted, since a message is not a reply. */
void pubsub_write(struct reply *r, struct slice head, struct shared_bytes *block)
{
    bool share = block->len >= SHARE_BYTES_MIN;
    size_t len = head.len + (share ? 0 : block->len);
    uint8_t *to = reply_room(r, len);
    memcpy(to, head.data, head.len);
    if (r->version == 3)
        to[0] = '>';
    if (!share)
        memcpy(to + head.len, block->data, block->len);
    reply_added(r, len);
    if (share)
        reply_share(r, block);
}

/* Messages are held during an asynchronous command, whose reply may be partial or get truncated. */
static struct reply *reply_of(struct session *s)
{
    if (likely(s->wait != WAIT_PENDING))
        return &s->reply;
    s->pubsub->held.version = s->reply.version;
    return &s->pubsub->held;
}

static void tell_host(struct session *s)
{
    s->ops->output != NULL ? s->ops->output(s->host) : s->ops->wake(s->host);
}

static bool may_hear(const struct session *s, const struct delivery *d)
{
    if (s->authenticated)
        return rights_message(s->user, d->channel, d->message);
    if (slice_equal(d->channel, slice_str(SENTINEL_CHANNEL)))
        return true;
    /* It may have subscribed as a guest, without any right, before the password was removed. */
    return !session_needs_auth(s) && rights_channel(s->user, d->channel, false) &&
           rights_message(s->user, d->channel, d->message);
}

static void deliver_to(struct pubsub *b, const struct delivery *d,
                       const struct subscription *subscription, uint64_t hard_bytes)
{
    struct session *s =
        container_of(subscription->subscriber, struct pubsub_client, subscriber)->session;
    if (s == NULL || subscription->since >= d->serial || s->id == d->own || s->killed || s->closing)
        return;
    if (unlikely(!s->unrestricted) && !may_hear(s, d))
        return;
    pubsub_write(reply_of(s), buffer_slice(&b->head), d->block);
    metrics_add(&b->front->node->metrics[b->front->shard->id].pubsub_delivered, 1);
    if (hard_bytes > 0 && reply_pending(&s->reply) + reply_pending(&s->pubsub->held) > hard_bytes) {
        session_over_output(s);
        session_kill(s);
    } else {
        tell_host(s);
    }
}

/* --- the inbox --- */

/* Delivers to the topic's subscribers, resuming after b->mark. Returns false if time ran out. */
static bool deliver_topic(struct pubsub *b, const struct delivery *d, struct topic *t,
                          uint64_t end_us)
{
    const struct settings *settings = __atomic_load_n(&b->front->node->settings, __ATOMIC_ACQUIRE);
    uint64_t hard_bytes = (uint64_t)settings->output_limits.of[CLIENT_PUBSUB].hard_bytes;
    struct list_node *node = b->mark.topic_link.next;
    if (!list_linked(&b->mark.topic_link))
        node = t->subscriptions.root.next;
    pubsub_head(b, d->kind, t); /* also on resuming: a publisher may have used the buffer since */
    list_remove(&b->mark.topic_link);
    for (unsigned served = 1; node != &t->subscriptions.root; served++) {
        struct list_node *next = node->next;
        deliver_to(b, d, list_entry(node, struct subscription, topic_link), hard_bytes);
        if (served % CLOCK_EACH == 0 && next != &t->subscriptions.root &&
            front_now_us(b->front) >= end_us) {
            list_insert_after(node, &b->mark.topic_link);
            return false;
        }
        node = next;
    }
    return true;
}

static bool deliver(struct pubsub *b, struct delivery *d, uint64_t end_us)
{
    for (; d->at < d->count; d->at++)
        if (!deliver_topic(b, d, d->topics[d->at], end_us))
            return false;
    return true;
}

void pubsub_deliver(struct pubsub *b)
{
    uint64_t end_us = front_now_us(b->front) + PUBSUB_SLICE_US;
    for (unsigned done = 1; b->inbox != NULL; done++) {
        struct delivery *d = b->inbox;
        if (!deliver(b, d, end_us) ||
            (done % CLOCK_EACH == 0 && front_now_us(b->front) >= end_us)) {
            pubsub_soon(b, 0);
            return;
        }
        b->inbox = d->next;
        __atomic_sub_fetch(&b->inbox_bytes, d->bytes, __ATOMIC_RELAXED);
        delivery_free(d);
    }
}

/* --- sessions --- */

struct pubsub_client *pubsub_client(struct session *s)
{
    if (s->pubsub != NULL)
        return s->pubsub;
    struct pubsub_client *client = mem_zalloc(sizeof(*client));
    subscriber_init(&client->subscriber);
    reply_init(&client->held);
    list_node_init(&client->link);
    client->session = s;
    client->receivers = -1;
    s->pubsub = client;
    return client;
}

static void look_subscribed(struct session *s)
{
    s->subscribed = false;
    for (unsigned i = 0; i < TOPIC_KINDS; i++)
        s->subscribed |= s->pubsub->subscriber.count[i] > 0;
}

bool pubsub_exempt(const struct front *f, enum topic_kind kind)
{
    return f->settings->source[CONFIG_INDEX_pubsub_subscriptions_max] != FROM_DEFAULT ||
           (kind == TOPIC_PATTERN &&
            f->settings->source[CONFIG_INDEX_pubsub_patterns_max] != FROM_DEFAULT);
}

uint64_t pubsub_exempt_bytes(const struct front *f)
{
    return f->pubsub->channels.bytes - f->pubsub->kept_bytes;
}

static void count_kept(struct pubsub *b)
{
    uint64_t before = b->kept_bytes;
    b->kept_bytes = b->channels.bytes;
    if (pubsub_exempt(b->front, TOPIC_CHANNEL))
        b->kept_bytes = 0;
    else if (pubsub_exempt(b->front, TOPIC_PATTERN))
        b->kept_bytes -= b->channels.pattern_bytes;
    shares_keep(b->front->node, before, b->kept_bytes);
}

void pubsub_subscribe(struct session *s, enum topic_kind kind, struct slice name)
{
    struct pubsub_client *client = pubsub_client(s);
    struct channels *c = &s->front->pubsub->channels;
    struct subscription *new = channels_subscribe(c, &client->subscriber, kind, name);
    count_kept(s->front->pubsub);
    if (new != NULL)
        new->since = __atomic_load_n(&s->front->group->pubsub_serial, __ATOMIC_SEQ_CST);
    s->subscribed = true;
}

static void unsubscribe(struct pubsub *b, struct subscription *subscription)
{
    channels_unsubscribe(&b->channels, subscription);
    count_kept(b);
}

void pubsub_unsubscribe(struct session *s, enum topic_kind kind, struct slice name)
{
    struct channels *c = &s->front->pubsub->channels;
    if (!s->subscribed)
        return;
    const struct topic *t = channels_find(c, kind, channels_hash(c->seed, name), name);
    struct subscription *subscription = channels_subscription(c, &s->pubsub->subscriber, t);
    if (subscription != NULL)
        unsubscribe(s->front->pubsub, subscription);
    look_subscribed(s);
}

/* Removes the client's subscriptions. Returns false if time ran out. */
static bool client_leave(struct pubsub *b, struct pubsub_client *client, uint64_t end_us)
{
    struct subscriber *s = &client->subscriber;
    unsigned removed = 0;
    for (unsigned kind = 0; kind < TOPIC_KINDS; kind++) {
        while (s->count[kind] > 0) {
            unsubscribe(b, list_entry(list_first(&s->subscriptions[kind]), struct subscription,
                                      subscriber_link));
            if (++removed % CLOCK_EACH == 0 && front_now_us(b->front) >= end_us)
                return false;
        }
    }
    return true;
}

static void client_free(struct pubsub_client *client)
{
    reply_free(&client->held);
    free(client);
}

void pubsub_leave(struct session *s)
{
    struct pubsub_client *client = s->pubsub;
    if (client == NULL)
        return;
    s->pubsub = NULL;
    s->subscribed = false;
    if (client->publish != NULL)
        pubsub_forget_publisher(client);
    client->session = NULL;
    if (client_leave(s->front->pubsub, client, 0))
        client_free(client); /* the usual case: few subscriptions */
    else
        list_push_back(&s->front->pubsub->leaving, &client->link);
}

uint32_t pubsub_count(const struct session *s, enum topic_kind kind)
{
    return s->pubsub == NULL ? 0 : s->pubsub->subscriber.count[kind];
}

struct slice pubsub_first(const struct session *s, enum topic_kind kind)
{
    struct list_node *first = list_first(&s->pubsub->subscriber.subscriptions[kind]);
    return list_entry(first, struct subscription, subscriber_link)->topic->pattern.text;
}

void pubsub_release_held(struct session *s)
{
    struct reply *held = &s->pubsub->held;
    struct iovec iov;
    bool muted = s->reply.muted;
    s->reply.muted = false;
    while (reply_iovec(held, held->written, &iov, 1) > 0) {
        reply_raw(&s->reply, iov.iov_base, iov.iov_len);
        reply_sent(held, iov.iov_len);
    }
    s->reply.muted = muted;
    reply_trim(held);
}

void pubsub_leaving_run(struct pubsub *b, uint64_t us)
{
    uint64_t end_us = us == UINT64_MAX ? us : front_now_us(b->front) + us;
    struct list_node *node;
    while ((node = list_first(&b->leaving)) != NULL) {
        struct pubsub_client *client = list_entry(node, struct pubsub_client, link);
        if (!client_leave(b, client, end_us)) {
            pubsub_soon(b, 0);
            return;
        }
        list_remove(node);
        client_free(client);
    }
}

/* --- long commands --- */

bool pubsub_takes_long(const struct session *s, const struct call *c)
{
    enum command_does does = c->command->does;
    if (c->argc > NAMES_AT_ONCE || does == DO_pubsub_channels || does == DO_pubsub_shardchannels)
        return true;
    if (does == DO_pubsub_numsub || does == DO_pubsub_shardnumsub || does == DO_pubsub_numpat)
        return s->front->clustered; /* other nodes are asked */
    return c->argc == 1 &&
           ((does == DO_unsubscribe && pubsub_count(s, TOPIC_CHANNEL) > NAMES_AT_ONCE) ||
            (does == DO_punsubscribe && pubsub_count(s, TOPIC_PATTERN) > NAMES_AT_ONCE) ||
            (does == DO_sunsubscribe && pubsub_count(s, TOPIC_SHARD) > NAMES_AT_ONCE));
}

static void rest_cancel(struct call *c)
{
    struct pubsub_rest *rest = c->pending->impl;
    list_remove(&rest->link);
    if (rest->cancel != NULL)
        rest->cancel(c);
}

void pubsub_next_turn(struct call *c, struct pubsub_rest *rest, void (*go_on)(struct call *c),
                      void (*cancel)(struct call *c))
{
    struct pubsub *b = c->front->pubsub;
    struct session *s = c->session;
    rest->call = c;
    rest->go_on = go_on;
    rest->cancel = cancel;
    c->pending->impl = rest;
    list_push_back(&b->rests, &rest->link);
    if (!c->suspended)
        call_suspend(c, rest_cancel);
    c->pending->output_start = s->reply.written; /* the reply so far is final */
    tell_host(s);
    pubsub_soon(b, 0);
}

void pubsub_rests_run(struct pubsub *b)
{
    struct list_head rests;
    struct list_node *node;
    list_init(&rests);
    list_splice_back(&rests, &b->rests);
    while ((node = list_pop_front(&rests)) != NULL) {
        struct pubsub_rest *rest = list_entry(node, struct pubsub_rest, link);
        if (reply_pending(&rest->call->session->reply) < OUTPUT_PAUSE_BYTES / 2) {
            rest->go_on(rest->call);
            continue;
        }
        list_push_back(&b->rests, &rest->link);
        pubsub_soon(b, OUTPUT_RETRY_US);
    }
}

/* --- statistics over all shards --- */

void pubsub_drop(struct front *f, uint64_t messages, const char *to)
{
    struct pubsub *b = f->pubsub;
    metrics_add(&f->node->metrics[f->shard->id].pubsub_dropped, messages);
    bool others = b->dropped > 0 && strcmp(b->dropped_to, to) != 0;
    b->dropped += messages;
    snprintf(b->dropped_to, sizeof(b->dropped_to), "%s", others ? "several" : to);
}

void pubsub_dropped_log(struct pubsub *b)
{
    uint64_t now_us = front_now_us(b->front);
    if (b->dropped_us != 0 && now_us - b->dropped_us < DROPPED_LOG_US)
        return;
    log_event(LOG_WARNING, "messages_dropped", "count=%" PRIu64 " for=%s shard=%u", b->dropped,
              b->dropped_to, b->front->shard->id);
    b->dropped_us = now_us;
    b->dropped = 0;
}

uint64_t pubsub_subscribers(const struct front *f, enum topic_kind kind, struct slice name)
{
    uint64_t hash = channels_hash(f->pubsub->channels.seed, name), count = 0;
    for (unsigned i = 0; i < f->node->shards; i++)
        count += topic_subscribers(
            channels_find(&f->group->fronts[i]->pubsub->channels, kind, hash, name));
    return count;
}

struct counting {
    struct patterns_look look;
    const struct front *front;
    uint64_t end_us;
    int64_t receivers;
};

static void on_counted(struct patterns_look *look, struct pattern *pattern)
{
    container_of(look, struct counting, look)->receivers +=
        topic_subscribers(container_of(pattern, struct topic, pattern));
}

static bool is_counting_over(struct patterns_look *look)
{
    const struct counting *x = container_of(look, struct counting, look);
    return front_now_us(x->front) >= x->end_us;
}

int64_t pubsub_receivers(struct front *f, enum topic_kind kind, struct slice channel,
                         uint64_t end_us)
{
    struct pubsub *b = f->pubsub;
    struct counting x = {
        .look = {.name = channel, .found = on_counted, .over = is_counting_over, .work = b->work},
        .front = f,
        .end_us = end_us,
        .receivers = (int64_t)pubsub_subscribers(f, kind, channel)};
    for (unsigned i = 0; kind == TOPIC_CHANNEL && i < f->node->shards; i++) {
        x.look.length = 0;
        x.look.id = 0;
        if (!patterns_match(&f->group->fronts[i]->pubsub->channels.patterns, &x.look))
            break; /* out of time: return the count so far */
    }
    b->work = x.look.work;
    return x.receivers;
}

uint64_t pubsub_subscriptions(const struct front *f)
{
    uint64_t count = 0;
    for (unsigned i = 0; i < f->node->shards; i++)
        count += lookup_count(&f->group->fronts[i]->pubsub->channels.subscriptions);
    return count;
}

uint64_t pubsub_patterns(const struct front *f)
{
    uint64_t count = 0;
    for (unsigned i = 0; i < f->node->shards; i++)
        count += lookup_count(&f->group->fronts[i]->pubsub->channels.topics[TOPIC_PATTERN]);
    return count;
}

/* Whether a lower-numbered shard also has the topic, and so has reported it already. */
static bool is_elsewhere(const struct front *f, unsigned below, const struct topic *t)
{
    for (unsigned i = 0; i < below; i++)
        if (topic_subscribers(channels_find(&f->group->fronts[i]->pubsub->channels, t->kind,
                                            t->hash, t->pattern.text)) > 0)
            return true;
    return false;
}

bool pubsub_next(const struct front *f, enum topic_kind kind, struct pubsub_walk *walk,
                 struct slice *ret_name)
{
    for (; walk->shard < f->node->shards; walk->shard++, walk->at = 0) {
        const struct channels *c = &f->group->fronts[walk->shard]->pubsub->channels;
        const struct topic *t;
        while ((t = lookup_next(&c->topics[kind], &walk->at)) != NULL) {
            if (topic_subscribers(t) == 0 || is_elsewhere(f, walk->shard, t))
                continue;
            *ret_name = t->pattern.text;
            return true;
        }
    }
    return false;
}

uint64_t pubsub_topics(const struct front *f, enum topic_kind kind)
{
    uint64_t count = 0;
    for (unsigned i = 0; i < f->node->shards; i++)
        count += lookup_count(&f->group->fronts[i]->pubsub->channels.topics[kind]);
    if (f->node->shards == 1 || count > TOPICS_EXACT)
        return count;
    struct pubsub_walk walk = {0};
    struct slice name;
    for (count = 0; pubsub_next(f, kind, &walk, &name);)
        count++;
    return count;
}
