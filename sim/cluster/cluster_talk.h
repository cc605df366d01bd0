/* The client of a drill: it sends a pipeline to one node on a new connection, and again until it is
 * answered. The first command of a pipeline is mostly KEYSPACE USE, followed by one for each key.
 */
#pragma once

#include "sim/cluster/cluster_conn.h"

#define CLUSTER_TALK_KEYS 8

struct cluster_talk {
    struct cluster_sim *sim;
    struct cluster_conn conn;
    uint64_t sent_us;           /* of the pipeline under way; 0: there is none */
    unsigned replies, expected; /* that came; of so many */
    bool refused;               /* one of them was an error */
    /* Of the replies behind the first one: */
    char shown[CLUSTER_TALK_KEYS][16]; /* their text; nil is "" */
    unsigned obeyed;                   /* a bit for each that is no error */
};

void cluster_talk_init(struct cluster_talk *t, struct cluster_sim *s);
void cluster_talk_end(struct cluster_talk *t);
/* To be called again and again. true: all commands were answered; with `clean`, without an error.
 */
bool cluster_talk(struct cluster_talk *t, unsigned node, const char *lines, bool clean);
/* The same for KEYSPACE USE and "`before` kN`behind`", for each N below `keys`. */
bool cluster_talk_each(struct cluster_talk *t, unsigned node, const char *keyspace, unsigned keys,
                       const char *before, const char *behind, bool clean);
/* Draws two members that run and take leaderships. *ret_other 0: there are not two. */
void cluster_talk_pair(struct cluster_sim *s, struct prng *random, unsigned *ret_one,
                       unsigned *ret_other);
