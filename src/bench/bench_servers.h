/* The servers of a load: which there are, which slots they own, and connections to them. */
#pragma once

#include "client/client.h"
#include "load/load.h"

/* Of a cluster all masters, then their replicas, which may take over; else the one server.
 * *ret_masters: how many own slots. */
int bench_servers_find(struct client *client, struct load_field *field, struct failure *failure,
                       unsigned *ret_masters);
/* Asks server `at` who owns the slots by now. Servers that were not found at first stay unknown. */
int bench_servers_look(const struct client *client, struct load_field *field, unsigned at,
                       struct failure *failure);

/* For the server; not connected yet. `client` is how to log in. */
struct client bench_servers_client(const struct client *client, const struct load_field *field,
                                   unsigned server);
/* Connects, and has the server answer: one that refuses a client says why only then. */
int bench_servers_greet(struct client *client, struct failure *failure);
/* Logged in, and in the right keyspace. */
int bench_servers_open(const struct client *client, const struct load_field *field, unsigned server,
                       struct failure *failure, struct load_socket *ret_socket);
/* Whether another server of a cluster may serve while this one fails so. */
bool bench_servers_is_away(int st);
