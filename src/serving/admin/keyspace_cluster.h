/* KEYSPACE CREATE, ALTER and DROP in a cluster. A change is a command to the cluster log, whose
 * answer ends the call. */
#pragma once

struct call;

void keyspace_cluster_change(struct call *c);
