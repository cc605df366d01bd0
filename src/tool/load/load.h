/* A load generator: sends requests to Redis-protocol servers, and measures their latency.
 *
 * A load has threads with several clients each. A client has a link to each server, and sends a
 * request to the owner of the key's slot. So it works with a cluster or a single server.
 *
 * When a link loses its connection, the caller supplies a new socket. Requests in flight on the
 * link fail. New requests for that server wait, and go to the slot's new owner if there is one.
 *
 * A server that owes replies and sends none is SILENT. The caller then refreshes the slot owners.
 * Once a silent server owns no slots, its connections count as lost. With a rate, requests for a
 * silent or lost server are SET ASIDE: they occupy no client, so the other servers keep their load.
 *
 * Closed loop: a client sends its next request when a reply arrives. A slow server then gets fewer
 * requests, so its slow periods are underweighted. Open loop (with a rate): requests are due at
 * fixed times, and latency counts from then, even if all clients were busy. Independent users see
 * that latency.
 *
 * At its end time a load still sends the overdue requests, and waits wait_ns for replies. The
 * remaining requests count as unanswered, with the time that they have waited.
 *
 * Keys are "bench:" and twelve digits; counters have "c" and eleven. */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/hash.h"
#include "base/histogram.h"
#include "load/inserts.h"
#include "load/mix.h"
#include "load/reply_end.h"
#include "tls/tls.h"

#define LOAD_SERVERS_MAX     64
#define LOAD_SERVER_BYTES    272
#define LOAD_KEYS_MAX        UINT64_C(100000000000) /* eleven digits */
#define LOAD_VALUE_BYTES_MAX (64u << 20)

/* What the threads of a load share. */
struct load_field {
    unsigned servers;
    char names[LOAD_SERVERS_MAX][LOAD_SERVER_BYTES]; /* host:port, in MOVED's format */
    _Atomic uint8_t owners[HASH_SLOTS];              /* server index per slot */
    _Atomic uint64_t silent_ns[LOAD_SERVERS_MAX];    /* when it was last seen silent; 0: never */
    _Atomic bool
        imports[LOAD_SERVERS_MAX]; /* the server is an ASK target: connect even without slots */
    struct inserts *inserts;       /* the load ends when no key is left to insert */
    uint64_t start_ns;
    _Atomic uint64_t end_ns; /* requests due after this are not started */
    _Atomic bool abandon;    /* stop waiting for replies */
};

struct load_plan {
    const struct mix *mix;
    enum spread_kind spread;
    unsigned clients, underway; /* underway: requests in flight per client */
    uint64_t rate;              /* requests per second; 0: closed loop */
    uint64_t value_bytes, seed;
    uint64_t wait_ns;     /* wait for replies after the end; 0: no limit */
    uint64_t patience_ns; /* request timeout, from when a client takes it; 0: none */
    bool repeats;         /* resend the requests in flight on a lost connection */
};

/* Measurements. The MIX_COUNT arrays are indexed by operation. */
struct load_tally {
    struct histogram latency_ns[MIX_COUNT]; /* covers all requests that were due */
    uint64_t in_time[MIX_COUNT];            /* answered before the end */
    uint64_t errors[MIX_COUNT];             /* error replies, and requests on lost connections */
    uint64_t unanswered[MIX_COUNT];
    uint64_t missing;                  /* reads of keys that were not there */
    uint64_t other_size;               /* reads of values whose size was not value_bytes */
    char error[REPLY_ERROR_BYTES + 1]; /* the first error's text */
};

/* An authenticated connection with no pending replies. */
struct load_socket {
    int fd;          /* non-blocking; -1: not connected */
    struct tls *tls; /* its handshake is done; NULL: plain */
};

void load_socket_close(struct load_socket *socket);

struct load_thread;

/* sockets[c * servers + s] connects client c to server s. The thread takes ownership of them. */
struct load_thread *load_create(struct load_field *field, const struct load_plan *plan,
                                const struct load_socket *sockets);
/* Set start_ns and end_ns between load_create() and this call, so that setup adds no latency. */
void load_start(struct load_thread *thread);
/* Adds the measurements so far to *tally. Any thread may call this. */
void load_add(struct load_thread *thread, struct load_tally *tally);
bool load_is_over(const struct load_thread *thread);
/* Joins the thread, adds its measurements to *tally, and frees it. *ret_busy: its CPU share, from 0
 * to 1. */
void load_end(struct load_thread *thread, struct load_tally *tally, double *ret_busy);

/* Called from outside the load's threads. Only one thread may reconnect links. */
unsigned load_connected(const struct load_thread *thread); /* counts the connected links */
/* Finds the next disconnected link to `server`, from index *link on. */
bool load_find_lost(const struct load_thread *thread, unsigned server, unsigned *link);
void load_renew(struct load_thread *thread, unsigned link, const struct load_socket *socket);

uint64_t load_now_ns(void);
bool load_owns(const struct load_field *field, unsigned server); /* whether it owns any slot */
