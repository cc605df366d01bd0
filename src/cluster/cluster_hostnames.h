/* Under which names clients reach the nodes: advertise-host of each, where that is a name. A node
 * tells its own to the others behind its load (cluster_loads.c):
 *
 *   u8 length | name, 0: it has none
 *
 * Builds without this module tell nothing, and pass over what they are told. What was heard is
 * kept in a file (host/known_peers.h), so that a node knows the names as soon as it has started.
 * Clients are told them where the setting advertise-endpoint says so. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"
#include "ring/member.h"

struct cluster_hostname {
    uint64_t node;
    char name[RING_HOST_BYTES_MAX + 1];
};

/* Ascending by node; a zeroed one is empty. */
struct cluster_hostnames {
    struct cluster_hostname *list;
    unsigned count;
};

/* "": not known, or it has none. */
const char *cluster_hostname(const struct cluster_hostnames *names, uint64_t node);
/* Anything may be in `name`: what is no name in DNS changes nothing. Empty: the node has none.
 * true: it is news. */
bool cluster_hostname_set(struct cluster_hostnames *names, uint64_t node, struct slice name);
struct cluster_hostnames cluster_hostnames_copy(const struct cluster_hostnames *names);
void cluster_hostnames_free(struct cluster_hostnames *names);
