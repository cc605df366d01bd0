#include "sim/node/cluster_conn.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/status.h"

#define SAY_BYTES 256

static void on_wake(void *host)
{
    struct cluster_conn *c = host;
    c->runnable = true;
    process_ready(c->host->p);
}

static void on_close(void *host)
{
    struct cluster_conn *c = host;
    c->to_close = true;
}

static bool on_ended(void *host)
{
    return false;
}

static uint64_t on_left_us(void *host)
{
    const struct cluster_conn *c = host;
    return c->left_us != 0 ? world_now_us(c->host->sim->world) - c->left_us : 0;
}

static const struct session_host_ops host_ops = {
    .wake = on_wake,
    .close = on_close,
    .ended = on_ended,
    .left_us = on_left_us,
};

void cluster_conn_open(struct cluster_conn *c, struct cluster_host *h, unsigned shard)
{
    struct session_options options = {
        .ops = &host_ops,
        .host = c,
        .peer = "10.0.0.9:5000",
        .local = "10.0.0.1:6000",
        .fd = 8,
        .peer_local = true,
    };
    CHECK(c->host == NULL && h->parts[shard].front != NULL);
    c->host = h;
    c->state = SESSION_IDLE;
    c->runnable = c->to_close = false;
    c->left_us = 0;
    c->reader = resp_reply_reader_create(&resp_reply_default_limits);
    list_push_back(&h->conns, &c->link);
    c->session = session_create(h->parts[shard].front, &options);
}

void cluster_conn_close(struct cluster_conn *c)
{
    if (c->host == NULL)
        return;
    list_remove(&c->link);
    session_free(c->session);
    resp_reply_reader_free(c->reader);
    buffer_free(&c->in);
    c->host = NULL;
    c->session = NULL;
    c->reader = NULL;
}

void cluster_conn_leave(struct cluster_conn *c)
{
    CHECK(c->host != NULL && c->in.len > 0); /* the end is read with that */
    c->left_us = world_now_us(c->host->sim->world);
}

void cluster_conn_send(struct cluster_conn *c, struct slice bytes)
{
    CHECK(c->host != NULL);
    buffer_append_slice(&c->in, bytes);
    c->runnable = true;
    process_ready(c->host->p);
}

bool cluster_conn_any(struct cluster_conn *c, struct cluster_sim *s, struct prng *random)
{
    struct cluster_host *hosts[CLUSTER_SIM_NODES];
    unsigned count = 0;
    if (c->host != NULL && prng_below(random, 8) > 0)
        return true;
    cluster_conn_close(c);
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        struct cluster_host *h = cluster_sim_life(s, i);
        if (h != NULL && h->parts[0].front != NULL && cluster_view_clustered(h->shard->view) &&
            !cluster_sim_removed(h))
            hosts[count++] = h;
    }
    if (count > 0)
        cluster_conn_open(c, hosts[prng_below(random, count)], 0);
    return count > 0;
}

void cluster_conn_say(struct cluster_conn *c, unsigned client, const char *format, ...)
{
    char text[SAY_BYTES];
    va_list args;
    va_start(args, format);
    int len = vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    CHECK(len > 0 && len < SAY_BYTES);
    world_note(c->host->sim->world, process_id(c->host->p), "client %u: %s", client, text);
    cluster_conn_send(c, slice_str(text));
}

/* The session takes what was sent once it has nothing left to run. */
static void read_some(struct cluster_conn *c)
{
    for (size_t at = 0; at < c->in.len;) {
        void *to;
        size_t room;
        session_space(c->session, &to, &room);
        size_t take = room < c->in.len - at ? room : c->in.len - at;
        CHECK(take > 0);
        memcpy(to, c->in.data + at, take);
        session_received(c->session, take);
        at += take;
    }
    buffer_clear(&c->in);
    if (c->left_us != 0)
        session_end(c->session);
}

bool cluster_conns_run(struct cluster_host *h)
{
    bool more = false;
    for (unsigned i = 0; i < h->shards; i++)
        shard_defer_begin(h->parts[i].shard);
    list_foreach (node, &h->conns) {
        struct cluster_conn *c = list_entry(node, struct cluster_conn, link);
        if (!c->runnable)
            continue;
        c->runnable = false;
        if (c->state != SESSION_IDLE)
            c->state = session_run(c->session);
        if (c->state == SESSION_IDLE && c->in.len > 0) {
            read_some(c);
            c->state = session_run(c->session);
        }
        c->runnable |= c->state == SESSION_MORE || (c->state == SESSION_IDLE && c->in.len > 0);
        more |= c->runnable;
    }
    for (unsigned i = 0; i < h->shards; i++)
        shard_defer_end(h->parts[i].shard);
    return more;
}

static void lost(struct cluster_conn *c)
{
    cluster_conn_close(c);
    c->ops->lost(c->ctx);
}

/* The client may close it, and open another one, when it hears a reply. */
static void collect(struct cluster_conn *c)
{
    struct iovec iov[4];
    int count;
    while ((!c->throttled || c->readable_bytes > 0) &&
           (count = session_output(c->session, iov, 4)) > 0) {
        size_t total = 0;
        for (int i = 0; i < count; i++) {
            if (c->throttled) {
                iov[i].iov_len =
                    iov[i].iov_len < c->readable_bytes ? iov[i].iov_len : c->readable_bytes;
                c->readable_bytes -= iov[i].iov_len;
            }
            resp_reply_reader_feed(c->reader, slice_make(iov[i].iov_base, iov[i].iov_len));
            total += iov[i].iov_len;
        }
        session_output_done(c->session, total);
        c->runnable |= c->state == SESSION_OUTPUT_FULL;
    }
    if (c->to_close || (c->state == SESSION_CLOSING && session_output_pending(c->session) == 0)) {
        lost(c);
        return;
    }
    struct session *session = c->session;
    struct resp_reply reply;
    int st = 0;
    while (c->session == session && (st = resp_reply_reader_next(c->reader, &reply)) == 0) {
        c->ops->reply(c->ctx, &reply);
        resp_reply_free(&reply);
    }
    CHECK(st == 0 || st == ST_AGAIN);
}

#define CONNS_MAX 64

bool cluster_conns_collect(struct cluster_host *h)
{
    struct cluster_conn *all[CONNS_MAX];
    size_t count = 0;
    bool more = false;
    list_foreach (node, &h->conns) {
        CHECK(count < CONNS_MAX);
        all[count++] = list_entry(node, struct cluster_conn, link);
    }
    for (size_t i = 0; i < count; i++) {
        if (all[i]->host == h)
            collect(all[i]);
    }
    list_foreach (node, &h->conns)
        more |= list_entry(node, struct cluster_conn, link)->runnable;
    return more;
}

void cluster_conns_end(struct cluster_host *h)
{
    while (!list_empty(&h->conns))
        lost(list_entry(list_first(&h->conns), struct cluster_conn, link));
}
