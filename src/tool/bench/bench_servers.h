/* The servers of a load: which there are, which slots they own, and connections to them. */
#pragma once

#include "client/client.h"
#include "load/load.h"

/* Lists a cluster's masters, then their replicas, which may take over; or the standalone server.
 * *ret_masters: how many own slots. */
int bench_servers_find(struct client *client, struct load_field *field, struct failure *failure,
                       unsigned *ret_masters);
/* Refreshes the slot owners from server `at`. Servers that were not found at first stay unknown. */
int bench_servers_look(const struct client *client, struct load_field *field, unsigned at,
                       struct failure *failure);

/* Returns an unconnected client for the server, with the credentials of `client`. */
struct client bench_servers_client(const struct client *client, const struct load_field *field,
                                   unsigned server);
/* Connects and makes one request, since a server explains a refusal only in a reply. */
int bench_servers_greet(struct client *client, struct failure *failure);
/* Opens a socket that is authenticated and has the keyspace selected. */
int bench_servers_open(const struct client *client, const struct load_field *field, unsigned server,
                       struct failure *failure, struct load_socket *ret_socket);
/* Whether `st` means that the server is unavailable, so that another one may be tried. */
bool bench_servers_is_away(int st);
