/* Shows that a slow party costs the others little more than a dead one. A seed runs twice, in two
 * worlds that are equal until the fault: first with the party dead, then with it slow. A minute
 * after the fault, the requests that the other clients complete are counted for ten seconds.
 *
 * The seed modulo four selects the cluster: three replicas, five, two on three nodes, or three with
 * a member that lacks this release's bit. The seed also draws one, two or four shards.
 *
 * Each of the other clients alternates SET and GET in the keyspace "t", one request at a time. It
 * stays in one partition, so a partition that has lost its majority holds up only its own clients.
 *
 *   held_up   with the party slow, the others complete less than 80 % as much as with it dead,
 *             or less than the case's floor
 *   liveness  the cluster does not form, or completes nothing although each majority is alive
 *   stopped   a node ends by itself */
#pragma once

#include "sim/node/cluster_talk.h"
#include "sim/world/workload.h"

#define TWINS_CLIENTS 8
#define TWINS_TICK_MS 100

struct twin { /* one of the two runs */
    struct cluster_sim sim;
    bool slow; /* false: the party is dead */
    unsigned nodes, replicas;
    unsigned older;     /* the node that lacks that bit; 0: none */
    unsigned place;     /* the partition of the first client */
    unsigned avoided;   /* set by the case: the other clients stay away from this node */
    struct prng random; /* for the case; it starts equal in both runs */
    uint64_t completed; /* requests of the other clients */
    void *ctx;          /* the case's */
};

struct twins_case {
    bool home;                  /* "t" has PARTITIONS 1 */
    unsigned keys, value_bytes; /* of each client; all keys are written before the fault */
    unsigned think_ms;          /* between a reply and the client's next request */
    unsigned floor_per_s; /* requests with the party slow, also if none succeed with it dead */
    /* Only `begin` is required. It and `verify` may wait. */
    void (*configure)(struct twin *t); /* changes t->sim before the nodes start */
    void (*begin)(struct twin *t);     /* makes the party slow or dead */
    void (*tick)(struct twin *t);      /* each TWINS_TICK_MS from then on */
    void (*verify)(struct twin *t);    /* further checks after the count; the clients go on */
    void (*end)(struct twin *t);       /* frees what `begin` made; the nodes still exist */
};

/* The body of a workload's alone(). */
void twins_run(struct world *w, const struct twins_case *c, struct workload_counts *ret_counts);

/* These return false, and no time passes, once the run has failed. */
bool twin_wait_ms(struct twin *t, uint64_t ms);
/* `lacks` returns what is missing, or NULL. After 90 seconds the run fails with that checker. */
bool twin_wait_until(struct twin *t, const char *checker, const char *(*lacks)(struct twin *t));
bool twin_order(struct twin *t, const char *lines); /* repeats the commands until they succeed */
