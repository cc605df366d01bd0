/* Shared by node_keyspaces.c, node_keyspaces_code.c and node_replay.c. */
#pragma once

#include "node/node.h"

/* The incarnation that rows with this keyspace id belong to. Tree nodes have an id of their own. */
uint32_t node_incarnation_of(const struct node *node, uint32_t keyspace);
bool node_keyspaces_have_numbers(const struct node_keyspaces *k); /* given by KEYSPACE ... DB */
void node_keyspaces_encode_map(const struct node *node, struct buffer *out); /* no libraries */
/* 0, ST_CORRUPT or ST_VERSION. */
int node_keyspaces_decode(const struct node *node, struct slice stored,
                          struct node_keyspaces *ret_keyspaces);
void node_keyspaces_install(struct node_keyspaces *to, const struct node_keyspaces *k);
void node_keyspaces_drop_old(struct node *node, const struct node_keyspaces *before);
