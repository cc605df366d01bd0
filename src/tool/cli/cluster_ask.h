/* Requests that torc status, torc ring and torc cluster have in common. */
#pragma once

#include "client/client.h"

#define CLUSTER_WATCH_EVERY_MS 1000

/* Prints a failure or an error reply, and returns false then. */
bool cluster_ask(struct client *client, size_t argc, const char *const *words,
                 struct resp_reply *ret_reply);
/* As cluster_ask(), for CLUSTER `what`. */
bool cluster_ask_for(struct client *client, const char *what, struct resp_reply *ret_reply);
/* CLUSTER STATUS, or nil from a standalone node. Prints nothing. */
int cluster_ask_status(struct client *client, struct failure *failure,
                       struct resp_reply *ret_reply);
void cluster_ask_print_json(const struct resp_reply *reply);
