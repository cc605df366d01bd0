/* Clients of a keyspace of MODE QUORUM, through any node of a simulated cluster, at the keyspace's
 * default level.
 *
 * One client writes each key sequentially, and all clients read it. A write is in one of these
 * states:
 *
 *   may stand   it was sent, and nothing more is known
 *   stands      it was acknowledged, or a read has shown it
 *   is beaten   a write that was sent later stands, or a read that was sent later has shown another
 *
 * Once a write is beaten, no new read may show it. An unanswered write may win late: its node's
 * clock may be ahead, and its coordinator may give it a new stamp while it is in flight. Counters
 * only increase: a read shows at least the sum acknowledged before it, and at most the sum sent.
 *
 * In half of the runs clients sometimes flush the keyspace, which counts as a DEL of each key.
 * Writes acknowledged before the flush never reappear, and writes after its reply stay. Requests
 * concurrent with a flush are not checked for order. An unanswered flush is retried.
 *
 * After healing, all replicas must have the same records.
 *
 * Failures: `beaten`, `count`, `apart`, `reply` and `majority`. */
#pragma once

#include "sim/node/cluster_app.h"

#define CLUSTER_VALUES_CLIENTS 6
#define CLUSTER_VALUES_SPACE   "q"

struct cluster_values;

struct cluster_values *cluster_values_new(struct cluster_sim *s);
void cluster_values_free(struct cluster_values *v);

void cluster_values_begin(struct cluster_values *v); /* also creates the keyspace */
void cluster_values_rest(struct cluster_values *v);  /* stops the clients */
void cluster_values_mark(struct cluster_values *v);  /* starts measuring progress */
/* Returns NULL if, since the mark, every node except `but` (0: no exception) has served writes and
 * reads. Otherwise returns what is missing. */
const char *cluster_values_missing(const struct cluster_values *v, unsigned but);
/* From now on all nodes except `but` must serve each SET and DEL, and with `reads` also each GET
 * and INCRBY. Otherwise the run fails as `majority`. but == 0 ends the requirement. */
void cluster_values_demand(struct cluster_values *v, unsigned but, bool reads);
/* Returns how the replicas differ, or NULL if they are equal. */
const char *cluster_values_apart(const struct cluster_values *v);
/* The two steps of cluster_values_apart(), for any quorum keyspace. First: replicas have seen the
 * same writes. Second: all owners have the same row of a key, and no other node has one. */
const char *cluster_values_seen_apart(const struct cluster_values *v, const char *space);
const char *cluster_values_key_apart(const struct cluster_values *v, const char *space,
                                     const char *name);
/* Returns NULL if all owners have their replicas and none is in doubt, that is, may have lost
 * acknowledged writes. Otherwise returns the problem. */
const char *cluster_values_doubted(const struct cluster_values *v, const char *space);
uint64_t cluster_values_done(const struct cluster_values *v);
