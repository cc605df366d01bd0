/* The way of an invalidation to its client.
 *
 *   held     at the tracking client, until its commands are answered
 *   queued   at the receiver, which is another client with REDIRECT, until its output has room
 *
 * A stage that overflows is replaced by the message that invalidates all keys. */
#include <stdlib.h>

#include "acl/rights.h"
#include "base/codec.h"
#include "base/planted.h"
#include "command/access/permit.h"
#include "command/pending.h"
#include "command/pubsub/pubsub.h"
#include "command/tracking/tracking_private.h"
#include "node/shares.h"

#define STAGE_BYTES_MAX  (512u << 10)
#define STAGE_BYTES_MIN  (4u << 10)
#define OUTPUT_BYTES_MAX (256u << 10) /* nothing is written behind more unsent output */
/* A client whose reply takes longer is told to drop all keys meanwhile, once in each such period.
 */
#define HELD_US_MAX  500000
#define SENDING_US   10000 /* so long, a redirect polls for its client's output to be sent */

#define CHANNEL      "__redis__:invalidate"
#define PUSH_HEAD    ">2\r\n$10\r\ninvalidate\r\n"
#define MESSAGE_HEAD "*3\r\n$7\r\nmessage\r\n$20\r\n" CHANNEL "\r\n"
#define BROKEN_HEAD  ">2\r\n$21\r\ntracking-redir-broken\r\n"

static void set_busy(struct tracker *t)
{
    if (!list_linked(&t->busy_link))
        list_push_back(&t->session->front->tracking->busy, &t->busy_link);
}

/* The clients that track divide the node's share. */
static uint64_t stage_bytes_max(const struct tracker *t)
{
    const struct front *f = t->session->front;
    uint64_t clients = __atomic_load_n(&f->group->tracking.clients, __ATOMIC_RELAXED);
    uint64_t bytes = shares_limit(f->node, SHARE_TRACKING_STAGES) / (clients > 0 ? clients : 1);
    return bytes < STAGE_BYTES_MIN   ? STAGE_BYTES_MIN
           : bytes < STAGE_BYTES_MAX ? bytes
                                     : STAGE_BYTES_MAX;
}

static bool may_read(const struct session *s, struct slice key)
{
    return !session_needs_auth(s) && (s->user->unrestricted || rights_reads_key(s->user, key));
}

bool tracker_matches(const struct tracker *t, struct slice key)
{
    return prefixes_match(&t->prefixes, key) != NULL && may_read(t->session, key);
}

bool tracker_hears(const struct tracker *t, int db)
{
    const struct session *s = t->session;
    return db == (int)s->db || permit_keyspace(s->front, s->user, db);
}

static bool hears_all(const struct tracker *t, uint64_t dbs)
{
    while (dbs != 0 && tracker_hears(t, __builtin_ctzll(dbs)))
        dbs &= dbs - 1;
    return dbs == 0;
}

static bool listens(const struct session *s)
{
    if (s->closing || s->reply.version == 3)
        return !s->closing;
    const struct channels *all = &s->front->pubsub->channels;
    const struct slice name = slice_str(CHANNEL);
    const struct topic *t = channels_find(all, TOPIC_CHANNEL, channels_hash(all->seed, name), name);
    return s->subscribed && channels_subscription(all, &s->pubsub->subscriber, t) != NULL;
}

/* --- queued --- */

static void queue(struct tracker *t, struct slice messages)
{
    if (t->queued.len + messages.len > 2 * stage_bytes_max(t)) { /* messages have heads */
        buffer_free(&t->queued);
        messages = ALL_KEYS;
    }
    buffer_append_slice(&t->queued, messages);
    set_busy(t);
}

void tracker_queue_all(struct tracker *t)
{
    queue(t, ALL_KEYS);
}

bool tracker_deliver(struct tracking *g, uint64_t receiver, uint64_t dbs, struct slice messages)
{
    struct tracker *t = map64_get(g->trackers, receiver);
    if (t == NULL || !listens(t->session))
        return false;
    queue(t, hears_all(t, dbs) ? messages : ALL_KEYS);
    return true;
}

void tracker_break(struct tracker *t)
{
    t->redirect_broken = t->queued_broken = true;
    t->redirect_sent_us = 0;
    set_busy(t);
}

void tracker_take_mail(struct tracking *g, const struct mail *mail)
{
    if (mail->kind == MAIL_BROKEN) {
        struct tracker *t = map64_get(g->trackers, mail->to);
        if (t != NULL && t->options.redirect == mail->from)
            tracker_break(t);
    } else if (!tracker_deliver(g, mail->to, mail->dbs, mail->bytes)) {
        tracking_mail(g->front, mail->from_shard,
                      (struct mail){.kind = MAIL_BROKEN, .from = mail->to, .to = mail->from});
    }
}

/* A key that the receiver may not read is invalidated together with all others. */
static void write_message(struct session *s, struct slice keys)
{
    const char *head = s->reply.version == 3 ? PUSH_HEAD : MESSAGE_HEAD;
    size_t count = 0;
    bool named = keys.len > 0;
    for (struct slice rest = keys, key; take_sized(&rest, &key); count++)
        named &= may_read(s, key);
    reply_raw(&s->reply, head, strlen(head));
    if (!named) {
        reply_write_null(&s->reply);
        return;
    }
    reply_write_array(&s->reply, count);
    for (struct slice key; take_sized(&keys, &key);)
        reply_write_bulk(&s->reply, key);
}

/* A running session pauses at its own limit of output, so it needs none here. */
static bool may_write(const struct session *s)
{
    if (s->wait == WAIT_PENDING && s->pending->output_start != s->reply.written)
        return false; /* a reply is half written */
    return s->running || reply_pending(&s->reply) < OUTPUT_BYTES_MAX;
}

static void write_queued(struct tracker *t)
{
    struct session *s = t->session;
    bool muted = s->reply.muted, pushes = s->reply.version == 3;
    s->reply.muted = !listens(s);
    for (struct slice rest = buffer_slice(&t->queued), keys; take_sized(&rest, &keys);)
        write_message(s, keys);
    if (t->queued_broken && pushes) {
        reply_raw(&s->reply, BROKEN_HEAD, strlen(BROKEN_HEAD));
        reply_write_int(&s->reply, (int64_t)t->options.redirect);
    }
    s->reply.muted = muted;
    buffer_free(&t->queued);
    t->queued_broken = false;
    if (s->wait == WAIT_PENDING)
        s->pending->output_start = s->reply.written;
    if (!s->running && !s->closing)
        (s->ops->output != NULL ? s->ops->output : s->ops->wake)(s->host);
}

/* --- held --- */

static bool holds_any(const struct tracker *t)
{
    return t->held_all || t->held.len > 0;
}

static void hold_begin(struct tracker *t)
{
    if (!holds_any(t))
        t->held_us = t->session->shard->now_us;
    set_busy(t);
}

void tracker_invalidate_all(struct tracker *t)
{
    hold_begin(t);
    t->held_all = true;
    buffer_free(&t->held);
}

void tracker_invalidate(struct tracker *t, struct slice key)
{
    if (t->held_all || t->held.len + key.len > stage_bytes_max(t)) {
        tracker_invalidate_all(t);
        return;
    }
    hold_begin(t);
    buffer_append_sized(&t->held, key);
}

static void send_messages(struct tracker *t, struct slice messages)
{
    const struct session *s = t->session;
    const struct mail mail = {.kind = MAIL_REDIRECTED,
                              .from_shard = s->shard->id,
                              .from = s->id,
                              .to = t->options.redirect,
                              .dbs = t->dbs,
                              .bytes = messages};
    if (mail.to != 0 && t->redirect_node != 0)
        redirect_send(t, messages);
    else if (mail.to != 0)
        tracking_mail(s->front, t->redirect_shard, mail);
    else if (s->reply.version == 3)
        queue(t, messages);
}

static int by_bytes(const void *a, const void *b)
{
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

/* As in Redis: one message for each prefix, with its distinct keys in order. */
static void messages_by_prefix(const struct tracker *t, struct buffer *out)
{
    BUFFER_AUTO struct buffer list = {0}, message = {0};
    for (struct slice rest = buffer_slice(&t->held), key; take_sized(&rest, &key);)
        buffer_append(&list, &key, sizeof(key));
    struct slice *keys = (struct slice *)(void *)list.data;
    size_t count = list.len / sizeof(*keys);
    if (count > 1)
        qsort(keys, count, sizeof(*keys), by_bytes);
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || !slice_equal(keys[i], keys[i - 1]))
            buffer_append_sized(&message, keys[i]);
        if (i + 1 == count ||
            prefixes_match(&t->prefixes, keys[i]) != prefixes_match(&t->prefixes, keys[i + 1])) {
            buffer_append_sized(out, buffer_slice(&message));
            buffer_clear(&message);
        }
    }
}

static void messages_by_key(const struct tracker *t, struct buffer *out)
{
    for (struct slice rest = buffer_slice(&t->held), key; take_sized(&rest, &key);) {
        buffer_append_u32(out, (uint32_t)(sizeof(uint32_t) + key.len));
        buffer_append_sized(out, key);
    }
}

void tracker_release(struct tracker *t)
{
    BUFFER_AUTO struct buffer messages = {0};
    if (!holds_any(t))
        return;
    (t->options.bcast ? messages_by_prefix : messages_by_key)(t, &messages);
    send_messages(t, t->held_all ? ALL_KEYS : buffer_slice(&messages));
    buffer_free(&t->held);
    t->held_all = false;
    if (t->options.bcast)
        t->dbs = 0;
}

/* A session that waits for anything but a gather has no read under way: its command reads no keys,
 * or is executed again. */
bool tracker_flush(struct tracker *t)
{
    const struct session *s = t->session;
    uint64_t now_us = s->shard->now_us;
    bool answered = s->gather == NULL || PLANTED(tracking_overtakes_reply);
    bool sending = t->options.redirect != 0 && reply_pending(&s->reply) > 0;
    bool flushing = s->wait == WAIT_PENDING && (s->pending->call.command->flags & CMD_KEYSPACES);
    if (answered && !sending && !flushing) {
        tracker_release(t);
    } else if (holds_any(t) && now_us >= t->held_us + HELD_US_MAX) {
        t->held_us = now_us;
        send_messages(t, ALL_KEYS);
    }
    if ((t->queued.len > 0 || t->queued_broken) && may_write(s))
        write_queued(t);
    if (!holds_any(t) && t->queued.len == 0 && !t->queued_broken)
        list_remove(&t->busy_link);
    return holds_any(t) && sending && now_us < t->held_us + SENDING_US;
}
