/* The state of a load thread. Shared by load.c, which schedules requests, and link.c, which sends
 * them and reads replies. */
#pragma once

#include <pthread.h>

#include "base/buffer.h"
#include "load/load.h"
#include "load/request.h"

#define LOAD_RECEIVE_BYTES (256u << 10)
/* a thread starts no requests while this many are set aside */
#define LOAD_ASIDE_MAX (1u << 18)

struct pending {
    uint64_t due_ns, asked_ns;
    struct request request;
    uint16_t slot; /* the key's hash slot; clusters only */
    uint8_t op, moves;
    uint8_t importer; /* the server that ASK has named */
    bool asking;      /* send to `importer`, after ASKING */
    bool aside;       /* set aside: the request occupies no client */
};

enum link_state {
    LINK_LOST,  /* its requests wait for a connection */
    LINK_GIVEN, /* load_renew() has set the socket, but the thread has not seen it yet */
    LINK_UP
};

struct link {
    struct load_socket socket;
    _Atomic uint8_t state;
    uint32_t client;
    struct buffer out;
    size_t sent;         /* bytes of `out` passed to the socket or to TLS */
    bool dirty, blocked; /* dirty: has data to send; blocked: the socket is full */
    bool half;           /* the ASKING of the oldest request was answered */
    struct pending *ring;
    uint64_t asked, answered; /* counters; request n is at ring[n % underway] */
    uint64_t owes_ns;         /* since when a reply has been pending */
    struct reply_end reply;
    size_t tail_len; /* length of the incomplete line in `tail` */
    uint8_t tail[REPLY_LINE_BYTES + 1];
};

/* What a thread knows of a server of a cluster. */
struct load_server {
    uint64_t heard_ns; /* when bytes were last received */
    bool away;         /* unavailable, so its requests are set aside; only with a rate */
};

struct load_thread {
    struct load_field *field;
    struct load_plan plan;
    pthread_t id;
    int epoll;
    struct link *links, **dirty;
    unsigned link_count, dirty_count;
    _Atomic unsigned connected; /* number of connected links */
    uint32_t *ready;            /* ring of clients, one entry per request they may send */
    uint64_t ready_in, ready_out;
    struct load_server servers[LOAD_SERVERS_MAX];
    struct buffer parked; /* struct pending: set aside, and on no link */
    struct buffer again;  /* struct pending whose server has recovered; sent before new ones */
    size_t again_taken;   /* bytes of `again` already consumed */
    unsigned aside;       /* set-aside requests: in `parked`, in `again`, and on links */
    uint64_t begun;       /* number of requests started */
    uint64_t ended_ns;    /* when the final wait for replies began; 0: not yet */
    uint64_t turn_ns;     /* when the thread woke last */
    uint64_t looked_ns, looked_away_ns;
    bool spent; /* nothing is left to insert */
    _Atomic bool over;
    double busy;
    struct prng random;
    struct spread spread;
    struct request_values values;
    uint8_t *received;    /* plaintext of replies */
    uint8_t *secured;     /* ciphertext from a TLS socket */
    pthread_mutex_t lock; /* guards `tally` */
    struct load_tally tally;
};

static inline unsigned load_slots(const struct load_thread *t)
{
    return t->plan.clients * t->plan.underway;
}

static inline void load_put_ready(struct load_thread *t, uint32_t client)
{
    t->ready[t->ready_in++ % load_slots(t)] = client;
}

/* Sends the request to the owner of its slot, or lets it wait for a connection. */
void link_ask(struct load_thread *t, uint32_t client, struct pending *p);
/* Writes the link's queued requests to its socket. */
void link_flush(struct load_thread *t, struct link *link);
void link_receive(struct load_thread *t, struct link *link);
/* Called periodically. Activates new sockets, times out requests, and detects unavailable
 * servers. */
void link_look_all(struct load_thread *t, uint64_t now_ns);
/* Like link_look_all(), but only for unavailable servers. Called much more often, since a delay in
 * noticing a recovery counts as that server's latency. */
void link_look_away(struct load_thread *t, uint64_t now_ns);
bool link_any_away(const struct load_thread *t);
/* Hands the parked requests of recovered servers to ready clients. */
void link_ask_parked(struct load_thread *t);
