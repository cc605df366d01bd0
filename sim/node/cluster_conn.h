/* A client's connection to a simulated node: a session (command/session.h) as
 * src/runtime/run/shard/conn hosts it, with commands going in as lines and replies coming out
 * whole. */
#pragma once

#include "command/session.h"
#include "sim/node/cluster_app.h"
#include "wire/resp_reply.h"

struct cluster_conn;

struct cluster_conn_ops {
    void (*reply)(void *ctx, const struct resp_reply *reply);
    void (*lost)(void *ctx); /* its node died or closed it: it is closed */
};

struct cluster_conn { /* the caller's, zeroed */
    const struct cluster_conn_ops *ops;
    void *ctx;
    struct cluster_host *host; /* NULL: closed */
    struct session *session;
    struct resp_reply_reader *reader;
    struct buffer in; /* sent, and not yet read by the session */
    struct list_node link;
    enum session_state state;
    bool runnable, to_close;
    bool throttled; /* the client reads only readable_bytes more */
    size_t readable_bytes;
    uint64_t left_us; /* the client closed its end then; 0: it has not */
};

void cluster_conn_open(struct cluster_conn *c, struct cluster_host *h, unsigned shard);
void cluster_conn_close(struct cluster_conn *c); /* nothing when it is */
/* The client closes its end. The node still reads what was sent, as from a socket. */
void cluster_conn_leave(struct cluster_conn *c);
/* Stays where it is, mostly; else to any node that serves clients. false: none does. */
bool cluster_conn_any(struct cluster_conn *c, struct cluster_sim *s, struct prng *random);
void cluster_conn_send(struct cluster_conn *c, struct slice bytes);
/* The same, noted as that client's. */
void cluster_conn_say(struct cluster_conn *c, unsigned client, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* For the host's turns: before its groups', and at its end, true: another turn soon. */
bool cluster_conns_run(struct cluster_host *h);
bool cluster_conns_collect(struct cluster_host *h);
void cluster_conns_end(struct cluster_host *h);
