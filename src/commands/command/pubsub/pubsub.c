/* Publishing: from PUBLISH to the inboxes of the shards. Delivery is pubsub_deliver.c. */
#include "command/pubsub/pubsub.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/number.h"
#include "call/refusal.h"
#include "command/atomic/eval.h"
#include "command/pubsub/pubsub_private.h"
#include "command/relay_ops.h"
#include "node/shares.h"

#define FULL_RETRY_US 500
#define TOPICS_FIRST  2
#define MESSAGE_EXTRA 256  /* memory overhead of a queued message */
#define WASTE_MAX     4096 /* above this channels_waste(), all shards are held for a sweep */
/* Matching time per turn if PUBLISH can't wait. Its reply omits receivers found later. */
#define EXEC_MATCH_US 50000

/* A message that is being matched against topics, or waits to be delivered. */
struct publish {
    struct patterns_look look;
    struct list_node link; /* pubsub->matching or pubsub->outbox */
    struct front *front;
    struct shared_bytes *block;      /* the channel and the message, as subscribers get them */
    struct pubsub_client *publisher; /* its later messages wait for this one; NULL: it is gone */
    uint64_t hash, turn, own, end_us;
    int64_t receivers;
    uint8_t kind;
    struct slice message;        /* in the block */
    bool nodes;                  /* also send to the other nodes */
    bool taken;                  /* an event, or a message from another node */
    bool begun, matched, waited; /* waited: the publisher is parked for the receiver count */
    uint64_t serial;
    unsigned shard; /* the shard being searched */
    unsigned shards;
    struct delivery *to[]; /* by shard; NULL: no subscribers there */
};

static const struct pubsub *pubsub_of(const struct front *f, unsigned shard)
{
    return f->group->fronts[shard]->pubsub;
}

/* --- matching topics --- */

static void topic_add(struct publish *p, struct topic *t)
{
    uint32_t subscribers = topic_subscribers(t);
    if (subscribers == 0)
        return;
    struct delivery **place = &p->to[p->shard], *d = *place;
    if (d == NULL || d->count == d->cap) {
        uint32_t cap = d == NULL ? TOPICS_FIRST : d->cap * 2;
        d = mem_realloc(d, sizeof(*d) + cap * sizeof(d->topics[0]));
        if (*place == NULL)
            *d = (struct delivery){0};
        d->cap = cap;
        *place = d;
    }
    topic_pin(t);
    d->topics[d->count++] = t;
    p->receivers += subscribers;
}

static void on_pattern(struct patterns_look *look, struct pattern *pattern)
{
    topic_add(container_of(look, struct publish, look),
              container_of(pattern, struct topic, pattern));
}

static bool is_over(struct patterns_look *look)
{
    const struct publish *p = container_of(look, struct publish, look);
    return front_now_us(p->front) >= p->end_us;
}

static void match_shards(struct publish *p)
{
    for (; p->shard < p->shards; p->shard++) {
        const struct channels *c = &pubsub_of(p->front, p->shard)->channels;
        if (!p->begun)
            topic_add(p, channels_find(c, p->kind, p->hash, p->look.name));
        p->begun = true;
        if (p->kind == TOPIC_CHANNEL && !patterns_match(&c->patterns, &p->look))
            return;
        p->begun = false;
        p->look.length = 0;
        p->look.id = 0;
    }
    p->matched = true;
}

/* Continues matching until all shards are searched, or until end_us. */
static void match(struct publish *p, uint64_t end_us)
{
    struct pubsub *b = p->front->pubsub;
    p->end_us = end_us;
    p->look.work = b->work;
    match_shards(p);
    b->work = p->look.work;
}

/* The deadline for pattern matching, shared by all messages of a turn. `waits`: the publisher can
 * wait for matching to finish in later turns. */
static uint64_t slice_end_us(struct pubsub *b, bool waits)
{
    if (b->slice_begin_us == 0)
        b->slice_begin_us = front_now_us(b->front);
    return b->slice_begin_us + (waits ? PUBSUB_SLICE_US : EXEC_MATCH_US);
}

/* --- a message --- */

static size_t bulk_put(uint8_t *to, struct slice value)
{
    size_t len = 1;
    to[0] = '$';
    len += number_format_i64((char *)to + 1, (int64_t)value.len);
    memcpy(to + len, "\r\n", 2);
    len += 2;
    if (value.len > 0)
        memcpy(to + len, value.data, value.len);
    memcpy(to + len + value.len, "\r\n", 2);
    return len + value.len + 2;
}

static struct shared_bytes *encode(struct slice channel, struct slice message,
                                   struct slice *ret_channel, struct slice *ret_message)
{
    size_t most = channel.len + message.len + 2 * (NUMBER_TEXT_MAX + 5);
    struct shared_bytes *block = shared_make(most);
    block->len = bulk_put(block->data, channel);
    *ret_channel = slice_make(block->data + block->len - 2 - channel.len, channel.len);
    block->len += bulk_put(block->data + block->len, message);
    *ret_message = slice_make(block->data + block->len - 2 - message.len, message.len);
    return block;
}

static struct publish *publish_make(struct front *f, enum topic_kind kind, struct slice channel,
                                    struct slice message)
{
    unsigned shards = f->node->shards;
    struct publish *p = mem_zalloc(sizeof(*p) + shards * sizeof(p->to[0]));
    p->front = f;
    p->kind = (uint8_t)kind;
    p->shards = shards;
    p->block = encode(channel, message, &p->look.name, &p->message);
    p->hash = channels_hash(f->pubsub->channels.seed, p->look.name);
    p->look.found = on_pattern;
    p->look.over = is_over;
    list_node_init(&p->link);
    return p;
}

static void publish_free(struct publish *p)
{
    for (unsigned i = 0; i < p->shards; i++)
        delivery_free(p->to[i]);
    if (p->publisher != NULL && p->publisher->publish == p)
        p->publisher->publish = NULL;
    list_remove(&p->link);
    shared_unref(p->block);
    free(p);
}

void pubsub_forget_publisher(struct pubsub_client *client)
{
    list_foreach (node, &client->session->front->pubsub->matching) {
        struct publish *p = list_entry(node, struct publish, link);
        if (p->publisher == client)
            p->publisher = NULL;
    }
    client->publish = NULL;
}

/* --- between shards --- */

static void on_bell(struct env_task *task, struct shard *on)
{
    __atomic_store_n(&container_of(task, struct pubsub, bell)->rung, false, __ATOMIC_SEQ_CST);
}

static void arrivals_add(const struct front *from, unsigned shard, struct delivery *d)
{
    struct pubsub *to = from->group->fronts[shard]->pubsub;
    struct env *env = from->shard->env;
    d->next = __atomic_load_n(&to->arrivals, __ATOMIC_RELAXED);
    while (!__atomic_compare_exchange_n(&to->arrivals, &d->next, d, true, __ATOMIC_SEQ_CST,
                                        __ATOMIC_RELAXED))
        continue;
    if (!__atomic_exchange_n(&to->rung, true, __ATOMIC_SEQ_CST))
        env->ops->post(env, shard, &to->bell, true);
}

static void arrivals_take(struct pubsub *b)
{
    struct delivery *d = __atomic_exchange_n(&b->arrivals, NULL, __ATOMIC_SEQ_CST), *oldest = NULL,
                    *next;
    for (; d != NULL; d = next) {
        next = d->next;
        d->next = oldest;
        oldest = d;
    }
    for (d = oldest; d != NULL; d = next) {
        next = d->next;
        delivery_put(&b->inbox, &b->inbox_last, d);
    }
}

/* --- the outbox --- */

/* Only sessions update f->clustered, but a leader also runs the scripts of other nodes' clients. */
static bool has_nodes(struct front *f)
{
    return f->clustered || (f->reach != NULL && f->group->relay->look(f));
}

static uint64_t serial_next(struct front *f)
{
    return __atomic_add_fetch(&f->group->pubsub_serial, 1, __ATOMIC_SEQ_CST);
}

/* Passes the message to the other nodes and to each shard with subscribers, and frees `p`. */
static void hand_out(struct publish *p)
{
    struct front *f = p->front;
    struct pubsub *b = f->pubsub;
    if (p->nodes && f->reach != NULL)
        f->group->relay->publish(f, p->kind, p->look.name, p->message);
    for (unsigned i = 0; i < p->shards; i++) {
        struct delivery *d = p->to[i];
        if (d == NULL)
            continue;
        p->to[i] = NULL;
        d->own = p->own;
        d->kind = p->kind;
        d->block = p->block;
        d->channel = p->look.name;
        d->message = p->message;
        shared_ref(d->block);
        if (i == b->front->shard->id)
            delivery_put(&b->inbox, &b->inbox_last, d);
        else
            arrivals_add(f, i, d);
    }
    publish_free(p);
}

/* After matching: gives each delivery its serial number, and charges it to its shard's inbox. */
static void matched(struct publish *p, uint64_t serial)
{
    for (unsigned i = 0; i < p->shards; i++) {
        struct delivery *d = p->to[i];
        if (d == NULL)
            continue;
        d->serial = serial;
        d->bytes = p->block->len + MESSAGE_EXTRA;
        __atomic_add_fetch(&p->front->group->fronts[i]->pubsub->inbox_bytes, d->bytes,
                           __ATOMIC_RELAXED);
    }
}

/* Wakes the publisher, which waits for its reply or to publish its next message. */
static void tell_publisher(struct publish *p)
{
    struct pubsub_client *client = p->publisher;
    p->publisher = NULL;
    if (client == NULL || client->publish != p)
        return;
    client->publish = NULL;
    if (p->waited)
        client->receivers = p->receivers;
    if (client->session->wait == WAIT_PUBLISH)
        session_wake(client->session);
}

/* Messages that are slow to match delay each other, but no other messages. */
static void matching_run(struct pubsub *b)
{
    struct list_node *node;
    while ((node = list_first(&b->matching)) != NULL) {
        struct publish *p = list_entry(node, struct publish, link);
        match(p, slice_end_us(b, true));
        if (!p->matched) {
            pubsub_soon(b, 0);
            return;
        }
        matched(p, p->serial);
        tell_publisher(p);
        b->matching_taken -= p->taken;
        list_remove(node);
        list_push_back(&b->outbox, node);
    }
}

/* Sends in order: a message that waits for a commit blocks the later ones. */
static void outbox_run(struct pubsub *b)
{
    struct list_node *node;
    while ((node = list_first(&b->outbox)) != NULL) {
        struct publish *p = list_entry(node, struct publish, link);
        if (p->turn > b->front->shard->committed_turn)
            return; /* no timer is needed: the publisher's reply waits for the same commit */
        b->outbox_bytes -= p->block->len + MESSAGE_EXTRA;
        hand_out(p);
    }
}

/* --- the turn --- */

static void sweep_held(struct shard_hold *hold)
{
    struct pubsub *b = container_of(hold, struct pubsub, hold);
    channels_sweep(&b->channels);
    shard_release(hold);
    b->holding = false;
}

static bool any_clients(const struct node *node)
{
    uint64_t clients = 0;
    for (unsigned i = 0; i < node->shards; i++)
        clients += metrics_read(&node->metrics[i].connected_clients);
    return clients > 0;
}

/* Frees unused topics with all shards held, since they may be reading them. Skipped if there are no
 * clients, as the node may be shutting down. */
static void sweep(struct pubsub *b, bool loading)
{
    const struct node *node = b->front->node;
    if (node->shards == 1) {
        channels_sweep(&b->channels);
        return;
    }
    if (channels_waste(&b->channels) <= WASTE_MAX || b->holding || loading || !any_clients(node))
        return;
    b->holding = true;
    b->hold = (struct shard_hold){.ready = sweep_held};
    list_node_init(&b->hold.link);
    uint64_t all = node->shards == 64 ? UINT64_MAX : (UINT64_C(1) << node->shards) - 1;
    shard_acquire(b->front->shard, &b->hold, all);
}

static void on_timer(struct env_timer *timer)
{
    struct pubsub *b = container_of(timer, struct pubsub, timer);
    if (b->front->node->shards > 1)
        sweep(b, node_loading(b->front->node)); /* inside a turn, between commands */
}

void pubsub_soon(struct pubsub *b, uint64_t us)
{
    uint64_t due_us = front_now_us(b->front) + us;
    if (!b->timer.armed || due_us < b->timer.due_us)
        b->front->shard->env->ops->timer(b->front->shard->env, &b->timer, due_us);
}

/* --- publishing --- */

static bool more_waits(const struct front *f, uint64_t bytes)
{
    if (f->pubsub->outbox_bytes > bytes)
        return true;
    for (unsigned i = 0; i < f->node->shards; i++)
        if (__atomic_load_n(&pubsub_of(f, i)->inbox_bytes, __ATOMIC_RELAXED) > bytes)
            return true;
    return false;
}

bool pubsub_full(const struct front *f)
{
    return more_waits(f, shares_limit(f->node, SHARE_PUBSUB_QUEUE));
}

static void waiting_wake(struct pubsub *b)
{
    if (likely(list_empty(&b->waiting)))
        return;
    if (pubsub_full(b->front)) {
        pubsub_soon(b, FULL_RETRY_US);
        return;
    }
    struct list_node *node;
    while ((node = list_first(&b->waiting)) != NULL)
        session_wake(list_entry(node, struct session, wait_link));
}

/* The turn whose commit covers the publisher's earlier writes; 0: none is pending. */
static uint64_t turn_of(const struct call *c)
{
    const struct session *s = c->session;
    if (c->in_exec || s == NULL)
        return c->shard->turn;
    return s->gate_count == 0 ? 0 : s->gates[(s->gate_first + s->gate_count - 1) % GATES].turn;
}

/* If the publisher is subscribed itself, delivers the message to it before its reply. */
static void to_self(struct call *c, struct publish *p)
{
    struct session *s = c->session;
    const struct delivery *d = p->to[c->shard->id];
    if (s == NULL || !s->subscribed || d == NULL || call_redis_74(c))
        return;
    struct pubsub *b = c->front->pubsub;
    p->own = s->id;
    for (uint32_t i = 0; i < d->count; i++) {
        if (channels_subscription(&b->channels, &s->pubsub->subscriber, d->topics[i]) == NULL)
            continue;
        pubsub_head(b, p->kind, d->topics[i]);
        pubsub_write(c->reply, buffer_slice(&b->head), p->block);
    }
    buffer_clear(&b->head);
}

/* Whether this is the rerun of a PUBLISH whose matching finished while the session was parked. */
static bool was_published(struct session *s, int64_t *ret_receivers)
{
    if (likely(s == NULL || s->pubsub == NULL) || s->pubsub->receivers < 0)
        return false;
    *ret_receivers = s->pubsub->receivers;
    s->pubsub->receivers = -1;
    return true;
}

bool pubsub_waits(struct call *c)
{
    struct session *s = c->in_exec ? NULL : c->session;
    struct pubsub *b = c->front->pubsub;
    if (likely(s == NULL || !pubsub_full(c->front)))
        return false;
    session_park(s, WAIT_PUBLISH);
    list_push_back(&b->waiting, &s->wait_link);
    c->parked = true;
    pubsub_soon(b, FULL_RETRY_US);
    return true;
}

bool pubsub_message_fits(struct call *c)
{
    int64_t bytes_max = call_settings(c)->pubsub_peer_bytes;
    if (has_nodes(c->front) && c->argv[1].len + c->argv[2].len > (uint64_t)bytes_max)
        call_refuse(c, REFUSAL_MESSAGE_BYTES,
                    "ERR the message is longer than pubsub-peer-bytes (%lld bytes)",
                    (long long)bytes_max);
    else if (c->argv[1].len > CHANNEL_BYTES_MAX)
        call_refuse(c, REFUSAL_CHANNEL_BYTES, "ERR the name of a channel has up to %d bytes",
                    CHANNEL_BYTES_MAX);
    else
        return true;
    return false;
}

uint64_t pubsub_audience(struct front *f, enum topic_kind kind, struct slice channel)
{
    return (uint64_t)pubsub_receivers(f, kind, channel, slice_end_us(f->pubsub, false));
}

bool pubsub_publish(struct call *c, enum topic_kind kind, struct slice channel,
                    struct slice message, int64_t *ret_receivers)
{
    struct front *f = c->front;
    struct pubsub *b = f->pubsub;
    struct session *s = c->in_exec ? NULL : c->session;
    if (unlikely(c->in_script)) {
        *ret_receivers = (int64_t)pubsub_audience(f, kind, channel);
        return eval_publish(c, (uint8_t)kind, channel, message);
    }
    if (unlikely(was_published(s, ret_receivers)))
        return true;
    if (unlikely(s != NULL && s->pubsub != NULL && s->pubsub->publish != NULL)) {
        session_park(s, WAIT_PUBLISH); /* wait for the messages of its earlier EXEC */
        c->parked = true;
        return false;
    }
    if (unlikely(pubsub_waits(c)))
        return false;
    /* A finished script has no session to park, so its message is dropped. */
    if (unlikely(c->session == NULL && pubsub_full(f))) {
        pubsub_drop(f, 1, PUBSUB_HERE);
        *ret_receivers = 0;
        return true;
    }
    struct publish *p = publish_make(f, kind, channel, message);
    p->turn = turn_of(c);
    p->nodes = has_nodes(f);
    p->serial = serial_next(f);
    metrics_add(&f->node->metrics[f->shard->id].pubsub_published, 1);
    match(p, slice_end_us(b, s != NULL));
    if (likely(p->matched)) {
        matched(p, p->serial);
        to_self(c, p);
    }
    *ret_receivers = p->receivers;
    if (p->matched && p->receivers == 0 && !p->nodes) {
        publish_free(p);
        return true;
    }
    b->outbox_bytes += p->block->len + MESSAGE_EXTRA;
    list_push_back(p->matched ? &b->outbox : &b->matching, &p->link);
    if (likely(p->matched))
        return true;
    if (c->session != NULL) {
        p->publisher = pubsub_client(c->session);
        p->publisher->publish = p;
    }
    if (s == NULL)
        return true;
    p->waited = true;
    session_park(s, WAIT_PUBLISH);
    c->parked = true;
    return false;
}

/* Publishes an event or another node's message, for which no client waits. These stay in order. */
static void send_unasked(struct front *f, enum topic_kind kind, struct slice channel,
                         struct slice message, uint64_t turn, bool nodes)
{
    struct pubsub *b = f->pubsub;
    struct publish *p = publish_make(f, kind, channel, message);
    p->taken = true;
    p->nodes = nodes;
    p->turn = turn;
    p->serial = serial_next(f);
    if (likely(b->matching_taken == 0))
        match(p, slice_end_us(b, true));
    if (likely(p->matched))
        matched(p, p->serial);
    else
        b->matching_taken++;
    if (p->matched && p->receivers == 0 && !nodes) {
        publish_free(p);
        return;
    }
    b->outbox_bytes += p->block->len + MESSAGE_EXTRA;
    list_push_back(p->matched ? &b->outbox : &b->matching, &p->link);
}

bool pubsub_take(struct front *f, enum topic_kind kind, struct slice channel, struct slice message)
{
    if (pubsub_subscriptions(f) == 0)
        return true;
    if (more_waits(f, shares_limit(f->node, SHARE_PUBSUB_EVENTS) / 2))
        return false;
    send_unasked(f, kind, channel, message, 0, false);
    return true;
}

void pubsub_tell(struct front *f, enum topic_kind kind, struct slice channel, struct slice message,
                 uint64_t turn)
{
    bool nodes = f->reach != NULL;
    if (!nodes && pubsub_subscriptions(f) == 0)
        return;
    if (more_waits(f, shares_limit(f->node, SHARE_PUBSUB_EVENTS)))
        pubsub_drop(f, 1, PUBSUB_HERE);
    else
        send_unasked(f, kind, channel, message, turn, nodes);
}

/* --- per-shard setup, teardown and turn end --- */

void pubsub_create(struct front *f)
{
    struct pubsub *b = mem_zalloc(sizeof(*b));
    unsigned shards = f->node->shards;
    b->front = f;
    b->timer.fire = on_timer;
    b->bell.run = on_bell;
    channels_init(&b->channels, f->node->hash_seed, shards > 1);
    list_init(&b->outbox);
    list_init(&b->matching);
    list_init(&b->rests);
    list_init(&b->waiting);
    list_init(&b->leaving);
    list_node_init(&b->mark.topic_link);
    f->pubsub = b;
}

void pubsub_free(struct front *f)
{
    struct pubsub *b = f->pubsub;
    struct list_node *node;
    if (b->timer.armed)
        f->shard->env->ops->timer_cancel(f->shard->env, &b->timer);
    list_splice_back(&b->outbox, &b->matching);
    while ((node = list_first(&b->outbox)) != NULL) {
        struct publish *p = list_entry(node, struct publish, link);
        for (unsigned i = 0; i < p->shards; i++) {
            deliveries_drop(p->to[i]);
            p->to[i] = NULL;
        }
        publish_free(p);
    }
    deliveries_drop(b->arrivals);
    deliveries_drop(b->inbox);
    list_remove(&b->mark.topic_link);
    pubsub_leaving_run(b, UINT64_MAX);
    channels_done(&b->channels);
    buffer_free(&b->head);
    free(b);
    f->pubsub = NULL;
}

void pubsub_turn_end(struct front *f, bool loading)
{
    struct pubsub *b = f->pubsub;
    if (unlikely(!list_empty(&b->rests)))
        pubsub_rests_run(b);
    b->slice_begin_us = b->work = 0;
    if (unlikely(!list_empty(&b->matching)))
        matching_run(b);
    b->slice_begin_us = b->work = 0; /* a new time slice for the next turn's commands */
    if (unlikely(__atomic_load_n(&b->arrivals, __ATOMIC_SEQ_CST) != NULL))
        arrivals_take(b); /* before the outbox: their publishers may already have their replies */
    if (unlikely(!list_empty(&b->outbox)))
        outbox_run(b);
    if (unlikely(b->inbox != NULL))
        pubsub_deliver(b);
    waiting_wake(b);
    if (unlikely(b->dropped > 0))
        pubsub_dropped_log(b);
    if (unlikely(!list_empty(&b->leaving)))
        pubsub_leaving_run(b, PUBSUB_SLICE_US);
    if (unlikely(channels_waste(&b->channels) > 0)) {
        if (f->node->shards == 1)
            sweep(b, loading);
        else if (channels_waste(&b->channels) > WASTE_MAX && !b->holding && any_clients(f->node))
            pubsub_soon(b, 0);
    }
}
