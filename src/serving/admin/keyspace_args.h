/* The arguments of KEYSPACE: the name at argv[2], and the options of CREATE and ALTER. A function
 * that returns false, NULL or -1 has replied with an error. */
#pragma once

#include "call/call.h"
#include "cluster/view/cluster_view.h"

#define QUORUM_HISTORY_TEXT "NEEDSTRONG HISTORY is for strong keyspaces, not for MODE quorum"
#define QUORUM_ATOMIC_TEXT  "NEEDSTRONG ATOMIC is for strong keyspaces, not for MODE quorum"
#define QUORUM_MAXSIZE_TEXT \
    "NEEDSTRONG MAXSIZE is for strong keyspaces. With MODE quorum, give the keys a TTL"
#define REHOME_HISTORY_TEXT \
    "ERR PARTITIONS can't be changed while the keyspace has a history: set HISTORY 0 first"

struct keyspace_options {
    int64_t replicas, read, write; /* 0: not given */
    int64_t ttl_s, history_s;      /* -1: not given */
    bool together, moded, quorum;  /* moded: MODE was given */
    bool partitioned, one, flush;  /* partitioned: PARTITIONS was given; one: its value is 1 */
    bool online;
    bool numbered;   /* DB was given */
    uint16_t number; /* 0: none */
    bool siblings;
    bool has_atomic, atomic; /* ATOMIC was given; its value */
    bool has_maxsize, has_policy, force;
    struct size_limit limit; /* 0 where it is not given */
};

const struct cluster_keyspace *keyspace_find(struct call *c, const struct cluster_view *view);
int keyspace_find_alone(struct call *c); /* standalone: returns the database index */
bool keyspace_name_allowed(struct call *c);
bool keyspace_may_number(struct call *c, unsigned db);
bool keyspace_may_drop(struct call *c, unsigned db);

bool keyspace_options_parse(struct call *c, struct keyspace_options *o);
/* Like keyspace_options_parse(), but also refuses incompatible options. */
bool keyspace_options_take(struct call *c, struct keyspace_options *o);
uint64_t keyspace_ttl_ms(const struct keyspace_options *o, uint64_t otherwise);
/* The home after ALTER ... PARTITIONS. A keyspace that has one keeps it. */
uint16_t keyspace_home_after(const struct keyspace_options *o, uint16_t home, uint16_t chosen);
/* The error for ALTER ... PARTITIONS without FLUSH. st < 0: the keys could not be counted. */
void keyspace_reply_needs_flush(struct call *c, int st, uint64_t keys, uint64_t expiring);
