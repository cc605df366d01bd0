/* The setting `join` as a list of nodes. A list that has this node's own client address, and
 * others, names the nodes that bootstrap a cluster together: it stands for `expect`.
 *
 * These nodes compare a hash of their lists (cluster/cluster_birth.c). It ignores order, case and
 * repeats, but not how a host is spelled, since a name may resolve differently on each machine. */
#pragma once

#include <stdint.h>

#include "net/peer_address.h"
#include "node/config.h"

struct server;

struct peer_list {
    unsigned expect; /* the setting, or the number of nodes that the list bootstraps */
    uint64_t hash;   /* 0: the list bootstraps nothing */
};

/* Takes the next address off a list. false: there is none. */
bool peer_list_next(const char **at, struct slice *ret_address);
/* Whether this server listens for clients there. Any thread. */
bool peer_list_is_own(const struct server *server, const struct peer_address *address);
/* Once the client port is open. May wait for the resolver. ST_INVALID: `error` says why. */
int peer_list_read(const struct server *server, struct peer_list *ret_list,
                   char error[CONFIG_ERROR_BYTES]);
