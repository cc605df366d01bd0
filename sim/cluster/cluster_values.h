/* Clients of a keyspace of MODE QUORUM, through any node of a simulated cluster, at its usual
 * level.
 *
 * Each key is written by one client, one write after the other, and read by all. Of each write it
 * is known whether it
 *
 *   may stand   it was sent, and nothing more is known
 *   stands      it was acknowledged, or a read has shown it
 *   is beaten   a write that was sent later stands, or a read that was sent later has shown another
 *
 * and no read that is sent later shows a beaten one. A write without an answer may win late: its
 * node's clock may be ahead, and while it is under way its coordinator may stamp it anew. Counters
 * are only added to: a read shows at least what was acknowledged before it was sent, and at most
 * what was sent.
 *
 * In half of the runs somebody flushes the keyspace now and then, which to each key is a DEL: what
 * was acknowledged before it was sent never returns, and what is written after its answer stays.
 * Beside a flush nothing is judged. One without an answer is sent again until there is one. Whether
 * flushes have stamps (setting flush-stamps) is drawn, too.
 *
 * When all is well again, all replicas have the same records.
 *
 * Failures: `beaten`, `count`, `apart`, `reply` and `majority`. */
#pragma once

#include "sim/cluster/cluster_app.h"

#define CLUSTER_VALUES_CLIENTS 6
#define CLUSTER_VALUES_SPACE   "q"

struct cluster_values;

struct cluster_values *cluster_values_new(struct cluster_sim *s);
void cluster_values_free(struct cluster_values *v);

void cluster_values_begin(struct cluster_values *v); /* makes the keyspace, too */
void cluster_values_rest(struct cluster_values *v);  /* nobody asks any more */
void cluster_values_mark(struct cluster_values *v);  /* progress counts from here on */
/* NULL: since the mark every node but this one (0: every one) has taken writes and reads from
 * clients. Else what is missing. */
const char *cluster_values_missing(const struct cluster_values *v, unsigned but);
/* From now on nodes but this one carry out each SET and DEL, and, if `reads`, each GET and INCRBY,
 * too: else `majority`. but 0: no longer. */
void cluster_values_demand(struct cluster_values *v, unsigned but, bool reads);
/* NULL: all replicas have the same. Else what differs. */
const char *cluster_values_apart(const struct cluster_values *v);
/* The same in two steps, for any quorum keyspace: replicas have seen the same writes; all owners
 * have the same row of a key, and nobody else has one. */
const char *cluster_values_seen_apart(const struct cluster_values *v, const char *space);
const char *cluster_values_key_apart(const struct cluster_values *v, const char *space,
                                     const char *name);
/* NULL: all owners have their replicas, and none of these may lack what it answered once. */
const char *cluster_values_doubted(const struct cluster_values *v, const char *space);
uint64_t cluster_values_done(const struct cluster_values *v);
