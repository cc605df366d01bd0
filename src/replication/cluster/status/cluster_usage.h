/* How many keys and bytes a keyspace has in the whole cluster, for the status page.
 *
 * Each node counts what its own replicas hold, and tells the others with its load
 * (cluster_loads_exchange.c). Nothing is decided by these numbers. Keyspaces without keys are left
 * out. Little endian:
 *
 *   u16 n | n x (u8 place | u8 estimated | u32 incarnation | u64 keys | u64 bytes) */
#pragma once

#include "cluster/status/cluster_health.h"

struct cluster_usage {
    bool known;           /* false: no reachable node with a replica has reported */
    bool estimated;       /* keys are being counted, partitions move, or some reports are missing */
    uint64_t keys, bytes; /* size of one copy of the keyspace */
};

/* A node with all of the keyspace's partitions uses its own numbers. Any other adds up the reports
 * of the members, and scales the sum by the number of replicas that these members hold.
 *
 * A member that is down counts with its last report, since hash tags can put most keys into a few
 * partitions. That report is taken to have changed as this node's own numbers have since. It is
 * left out while partitions move, and after a flush. */
struct cluster_usage cluster_usage(const struct cluster_facts *f, const struct cluster_keyspace *k);

void cluster_usage_store(struct node_load *load, unsigned place, struct node_usage usage);
/* Appends nothing unless load->has_usage. */
void cluster_usage_encode(const struct node_load *load, struct buffer *out);
/* Takes any bytes. If they are malformed, `load` has no usage afterwards. Returns the
 * bytes that follow. */
struct slice cluster_usage_decode(struct slice bytes, struct node_load *load);
/* Call it after each report, with this node's load as `own`. */
void cluster_usage_note_local(struct node_load *load, const struct node_load *own);
