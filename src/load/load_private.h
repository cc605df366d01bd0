/* A thread of a load: shared by load.c, which says what is asked when, and link.c, which moves
 * requests and answers. */
#pragma once

#include <pthread.h>

#include "base/buffer.h"
#include "load/load.h"
#include "load/request.h"

#define LOAD_RECEIVE_BYTES (256u << 10)
#define LOAD_ASIDE_MAX     (1u << 18) /* requests of a thread; with so many it begins no more */

struct pending {
    uint64_t due_ns, asked_ns;
    struct request request;
    uint16_t slot; /* in a cluster */
    uint8_t op, moves;
    uint8_t importer; /* the server that ASK has named */
    bool asking;      /* it goes there, behind ASKING */
    bool aside;       /* it occupies no client */
};

enum link_state {
    LINK_LOST,  /* its requests wait for a connection */
    LINK_GIVEN, /* load_renew() has set its socket: the thread has not looked yet */
    LINK_UP
};

struct link {
    struct load_socket socket;
    _Atomic uint8_t state;
    uint32_t client;
    struct buffer out;
    size_t sent;         /* of `out`, to the socket or to its TLS */
    bool dirty, blocked; /* it has something to send; it waits for room */
    bool half;           /* the ASKING of the oldest request was answered */
    struct pending *ring;
    uint64_t asked, answered; /* request n is at n % underway */
    uint64_t owes_ns;         /* since then a request has been under way */
    struct reply_end reply;
    size_t tail_len; /* of a line that is not complete */
    uint8_t tail[REPLY_LINE_BYTES + 1];
};

/* What a thread knows of a server of a cluster. */
struct load_server {
    uint64_t heard_ns; /* when bytes came last */
    bool away;         /* its requests are set aside; only with a rate */
};

struct load_thread {
    struct load_field *field;
    struct load_plan plan;
    pthread_t id;
    int epoll;
    struct link *links, **dirty;
    unsigned link_count, dirty_count;
    _Atomic unsigned connected; /* links */
    uint32_t *ready;            /* clients that may send one more, each as often: a ring */
    uint64_t ready_in, ready_out;
    struct load_server servers[LOAD_SERVERS_MAX];
    struct buffer parked; /* struct pending: set aside, and on no link */
    struct buffer again;  /* the same, whose server is back: they go before new requests */
    size_t again_taken;   /* bytes of it */
    unsigned aside;       /* requests in these two, and those on links that are set aside */
    uint64_t begun;       /* requests */
    uint64_t ended_ns;    /* since then only answers are waited for; 0: not yet */
    uint64_t turn_ns;     /* when the thread woke last */
    uint64_t looked_ns, looked_away_ns;
    bool spent; /* nothing is left to insert */
    _Atomic bool over;
    double busy;
    struct prng random;
    struct spread spread;
    struct request_values values;
    uint8_t *received;    /* text of answers */
    uint8_t *secured;     /* what came over a socket with TLS */
    pthread_mutex_t lock; /* for: */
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

/* Sends it to the owner of its slot, or lets it wait for a connection. */
void link_ask(struct load_thread *t, uint32_t client, struct pending *p);
/* What was asked leaves. */
void link_flush(struct load_thread *t, struct link *link);
void link_receive(struct load_thread *t, struct link *link);
/* Takes new sockets, and sees who has waited for too long and which servers are away. Now and then.
 */
void link_look_all(struct load_thread *t, uint64_t now_ns);
/* The same for the servers that are away alone, much more often: until it is seen that one is back,
 * its requests wait, and that counts as its latency. */
void link_look_away(struct load_thread *t, uint64_t now_ns);
bool link_any_away(const struct load_thread *t);
/* Gives clients that are ready the requests whose server is back. */
void link_ask_parked(struct load_thread *t);
