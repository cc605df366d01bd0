/* The hostnames by which clients reach the nodes: each node's advertise-host, if that is a name. A
 * node sends its hostname after its load metrics (cluster_loads_exchange.c):
 *
 *   u8 length | name, length 0: no hostname
 *
 * Members also pass on each other's names, so that
 * a new node learns of a dead member that has its own. Received names are saved in a file
 * (host/known_peers.h), so they are available right after a restart. The setting advertise-endpoint
 * decides whether clients get them. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"
#include "ring/member.h"

struct cluster_hostname {
    uint64_t node;
    char name[RING_HOST_BYTES_MAX + 1];
};

/* Sorted by node id. A zeroed struct is an empty list. */
struct cluster_hostnames {
    struct cluster_hostname *list;
    unsigned count;
    bool heard; /* a member has sent the names that it knows, since this node started */
    bool told;  /* this node has sent its own, since it started */
};

/* Returns "" if the node has no known hostname. */
const char *cluster_hostname(const struct cluster_hostnames *names, uint64_t node);
/* `name` is untrusted: an invalid DNS name is ignored. An empty name means that the node has none.
 * Returns true if the entry changed. */
bool cluster_hostname_set(struct cluster_hostnames *names, uint64_t node, struct slice name);
struct cluster_hostnames cluster_hostnames_copy(const struct cluster_hostnames *names);
void cluster_hostnames_free(struct cluster_hostnames *names);
