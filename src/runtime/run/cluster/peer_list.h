/* The setting `join` as a list of nodes. A list that has this node's own client address, and
 * others, names the nodes that bootstrap a cluster together, and implies `expect`.
 *
 * These nodes compare a hash of their lists (cluster/driver/cluster_birth.c). It ignores order,
 * case and repeats, but not how a host is spelled, since a name may resolve differently on each
 * machine. */
#pragma once

#include <stdint.h>

#include "net/peer_address.h"
#include "node/config.h"

struct server;

struct peer_list {
    unsigned expect; /* the setting, or the number of nodes that the list bootstraps */
    uint64_t hash;   /* 0: the list bootstraps nothing */
};

/* Consumes the next address of a list. Returns false at the end. */
bool peer_list_next(const char **at, struct slice *ret_address);
/* Whether this server listens for clients at `address`. Any thread. */
bool peer_list_is_own(const struct server *server, const struct peer_address *address);
/* Call once the client port is open. May block on DNS. On ST_SETTING, `error` has the reason. */
int peer_list_read(const struct server *server, struct peer_list *ret_list,
                   char error[CONFIG_ERROR_BYTES]);
