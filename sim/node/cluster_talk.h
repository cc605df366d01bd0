/* The client of a drill. It sends a pipeline to one node on a new connection, and retries until it
 * is answered. A pipeline is usually KEYSPACE USE, followed by one command for each key. */
#pragma once

#include "sim/node/cluster_conn.h"

#define CLUSTER_TALK_KEYS 8

struct cluster_talk {
    struct cluster_sim *sim;
    struct cluster_conn conn;
    uint64_t sent_us;           /* when the pipeline in flight was sent; 0: none */
    unsigned replies, expected; /* replies received, and replies expected */
    bool refused;               /* a reply was an error */
    bool uncertain;             /* a reply was -UNCERTAIN, in this pipeline or an earlier one */
    /* The replies after the first one: */
    char shown[CLUSTER_TALK_KEYS][16]; /* each reply's text; nil is "" */
    unsigned obeyed;                   /* a bit for each reply that is not an error */
};

void cluster_talk_init(struct cluster_talk *t, struct cluster_sim *s);
void cluster_talk_end(struct cluster_talk *t);
/* Poll this. Returns true once all commands were answered; with `clean`, without an error. */
bool cluster_talk(struct cluster_talk *t, unsigned node, const char *lines, bool clean);
/* Like cluster_talk(). Sends KEYSPACE USE, then "`before` kN`behind`" for each N below `keys`. */
bool cluster_talk_each(struct cluster_talk *t, unsigned node, const char *keyspace, unsigned keys,
                       const char *before, const char *behind, bool clean);
/* Picks two random members that run and are not drained. *ret_other is 0 if there are fewer. */
void cluster_talk_pair(struct cluster_sim *s, struct prng *random, unsigned *ret_one,
                       unsigned *ret_other);
