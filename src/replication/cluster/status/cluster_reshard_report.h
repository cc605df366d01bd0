/* What operators are told about spreading a home (cluster_reshard.h): progress, the outcome of the
 * last attempt, and when to spread. None of it affects health.
 *
 * Outcomes are in the cluster log. Progress and advice come from the members' load reports
 * (node/load.h), so they lag by some seconds. */
#pragma once

#include "cluster/status/cluster_health.h"

/* "copying", "cancelled" or "done"; NULL if the keyspace has no attempt on record. */
const char *cluster_reshard_word(const struct cluster_keyspace *k);
/* An estimate from 0 to 99, for a keyspace that is spreading. */
unsigned cluster_reshard_percent(const struct cluster_facts *f, const struct cluster_keyspace *k);
/* Appends "keyspace 0: 42% copied; keyspace jobs: cancelled, because a node was down", or nothing.
 * A completed attempt is listed for a day. */
void cluster_reshard_say(const struct cluster_facts *f, struct buffer *out);
/* Returns true, with advice, if the keyspace has outgrown its home and no attempt is under way. */
bool cluster_reshard_advice(const struct cluster_facts *f, const struct cluster_keyspace *k,
                            struct cluster_advice *ret_advice);
