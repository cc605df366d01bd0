/* Makes requests of servers of the Redis protocol and measures how long their answers take.
 *
 * A load has THREADS with some clients each. A client has a link to each server, and sends a
 * request to the one that owns the key's slot; so it works with a cluster as with one server.
 *
 * A link whose connection was lost gets a new socket from whoever runs the load. What was under way
 * on it has failed; what is asked of its server meanwhile waits, and goes to the new owner of the
 * slot if there is one.
 *
 * A server that owes answers and sends none is SILENT; whoever runs the load then asks the cluster
 * for the owners of slots. Once a silent server owns none, its connections count as lost. With a
 * rate, the requests for a server that is silent or lost are set aside: they occupy no client, so
 * the other servers of a cluster are asked as before.
 *
 * CLOSED: a client sends its next request when an answer has come. A slow server is asked less
 * often then, so its slow moments weigh too little. OPEN (with a rate): requests are due at fixed
 * times, and their latency counts from then, also when all clients were busy. This is what a user
 * feels who does not wait for others.
 *
 * At the end of its time a load still sends what was due before, and waits WAIT_NS for answers.
 * What has none then counts as unanswered, with the time that it has waited.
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
    char names[LOAD_SERVERS_MAX][LOAD_SERVER_BYTES]; /* host:port, as MOVED has it */
    _Atomic uint8_t owners[HASH_SLOTS];              /* index of the server */
    _Atomic uint64_t silent_ns[LOAD_SERVERS_MAX];    /* when it was last seen silent; 0: never */
    _Atomic bool
        imports[LOAD_SERVERS_MAX]; /* ASK has named it: it needs connections, also without slots */
    struct inserts *inserts;       /* the load ends when it has no key left */
    uint64_t start_ns;
    _Atomic uint64_t end_ns; /* what is due later is not begun */
    _Atomic bool abandon;    /* nor answers waited for */
};

struct load_plan {
    const struct mix *mix;
    enum spread_kind spread;
    unsigned clients, underway; /* requests that each has under way */
    uint64_t rate;              /* requests a second; 0: closed */
    uint64_t value_bytes, seed;
    uint64_t wait_ns;     /* after the end; 0: until all is answered */
    uint64_t patience_ns; /* from when a client takes a request, until it has failed; 0: never */
    bool repeats;         /* what was under way on a lost connection is asked again */
};

/* By operation. */
struct load_tally {
    struct histogram latency_ns[MIX_COUNT]; /* of all that were due */
    uint64_t in_time[MIX_COUNT];            /* answered before the end */
    uint64_t errors[MIX_COUNT];             /* answered with one, or their connection was lost */
    uint64_t unanswered[MIX_COUNT];
    uint64_t missing;                  /* reads of keys that were not there */
    uint64_t other_size;               /* reads of values that had not value_bytes */
    char error[REPLY_ERROR_BYTES + 1]; /* the first one */
};

/* A connection that is logged in; no reply is awaited. */
struct load_socket {
    int fd;          /* non-blocking; -1: not connected */
    struct tls *tls; /* its handshake is done; NULL: plain */
};

void load_socket_close(struct load_socket *socket);

struct load_thread;

/* sockets: of client c to server s at [c * servers + s]; taken over. */
struct load_thread *load_create(struct load_field *field, const struct load_plan *plan,
                                const struct load_socket *sockets);
/* The field's start_ns and end_ns are set between these two, so that no setup counts as latency. */
void load_start(struct load_thread *thread);
/* Adds what was measured so far. Any thread. */
void load_add(struct load_thread *thread, struct load_tally *tally);
bool load_is_over(const struct load_thread *thread);
/* Waits for its end, adds all that it measured, and frees it. *ret_busy: how much of a processor it
 * took, from 0 to 1. */
void load_end(struct load_thread *thread, struct load_tally *tally, double *ret_busy);

/* For one thread beside the load's own, which connects again. */
unsigned load_connected(const struct load_thread *thread); /* links */
/* A link to the server without a connection, from *link on. */
bool load_find_lost(const struct load_thread *thread, unsigned server, unsigned *link);
void load_renew(struct load_thread *thread, unsigned link, const struct load_socket *socket);

uint64_t load_now_ns(void);
bool load_owns(const struct load_field *field, unsigned server); /* a slot */
