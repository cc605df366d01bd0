/* Helpers for drills: scripted runs on four whole nodes with a keyspace of MODE quorum that has
 * three replicas. A drill arranges one situation that random faults hardly ever produce, and
 * compares each reply with the only one that docs/reference/guarantees.md allows.
 *
 * The seed decides clocks, delays, the partition and which node has which role. Clocks differ by
 * less than max-clock-skew, and the network loses nothing unless a drill cuts it.
 *
 * Every function here runs the world until it is done. After a failure they all return at once, so
 * a drill needs no checks between its steps. A failure has the name of its drill. */
#pragma once

#include "sim/node/cluster_app.h"
#include "sim/node/cluster_conn.h"

#define DRILL_NODES       4
#define DRILL_OWNERS      3
#define DRILL_CLIENTS_MAX 16
#define DRILL_DEAD_MS     4000 /* gossip has declared a stopped node dead by then */

struct drill_client {
    struct drill *drill;
    struct cluster_conn conn;
    unsigned node;
    bool answered;
    struct buffer reply;       /* NUL-terminated text */
    uint64_t sent_ms, took_ms; /* start and duration of the last command */
};

struct drill {
    struct cluster_sim sim;
    struct prng random;
    const char *name; /* name of the running drill */
    /* Drawn by drill_next(). "@" in a command stands for the hash tag of a new set of keys, which
     * are in one partition. */
    unsigned tag, place;
    unsigned owner[DRILL_OWNERS]; /* the partition's nodes, in random order */
    unsigned outsider;            /* the node without a replica of the partition */
    struct drill_client clients[DRILL_CLIENTS_MAX];
    unsigned client_count;
    uint64_t commands;
};

/* Bootstraps the cluster, and creates the keyspace q. With a script-time-max other than 0, nodes
 * use CPU time, and may have two shards. With world_reshards(), they have up to four, and tiny
 * trees. */
struct drill *drill_new(struct world *w, unsigned script_ms);
void drill_free(struct drill *d);
/* Heals the cluster, closes all connections, and draws new keys and roles. */
void drill_next(struct drill *d);
/* Makes owner[0] the replica that the outsider asks first. Leaves the owners cut off from each
 * other. */
void drill_find_preferred(struct drill *d);
/* Grows with each election in the first layer, and of the cluster log. */
uint64_t drill_terms(struct drill *d);
bool drill_coin(struct drill *d);
void drill_wait(struct drill *d, uint64_t ms);
/* Fails the run with the message `what` if `holds` is false. */
void drill_check(struct drill *d, bool holds, const char *what);

/* --- faults. Nodes notice a cut only by missing answers. --- */

void drill_cut(struct drill *d, unsigned a, unsigned b);
void drill_join(struct drill *d, unsigned a, unsigned b);
void drill_isolate(struct drill *d, unsigned node);
void drill_kill(struct drill *d, unsigned node);
void drill_start(struct drill *d, unsigned node); /* waits until the node serves clients */
/* Restores all links and nodes, and waits until the replicas have seen the same writes. */
void drill_heal(struct drill *d);

/* --- clients. They are valid until drill_next(). --- */

struct drill_client *drill_open(struct drill *d, unsigned node);    /* stays in database 0 */
struct drill_client *drill_connect(struct drill *d, unsigned node); /* selects the keyspace q */
/* Opens a connection to `node` with the session token of `from`. */
struct drill_client *drill_follow(struct drill_client *from, unsigned node);
/* Returns the reply as text: "nil" for none, "-" before an error, spaces between items. */
const char *drill_ask(struct drill_client *c, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* drill_ask() in two steps, so that other clients can act in between. */
void drill_send(struct drill_client *c, const char *command);
const char *drill_reply(struct drill_client *c);
/* Fails the run unless the reply matches the glob pattern `wanted`. */
void drill_expect(struct drill_client *c, const char *command, const char *wanted);
/* Repeats the command until its reply matches `wanted`, for up to a minute. */
void drill_await(struct drill_client *c, const char *command, const char *wanted);
