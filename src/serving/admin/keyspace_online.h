/* KEYSPACE ALTER name PARTITIONS <ALL | 1> ONLINE, for a strong keyspace of a cluster: starts or
 * cancels the spreading of its home (route/reshard/reshard.h). The reply does not wait for the
 * copy. */
#pragma once

struct call;
struct cluster_keyspace;

void keyspace_online_begin(struct call *c, const struct cluster_keyspace *k);
void keyspace_online_cancel(struct call *c, const struct cluster_keyspace *k);
