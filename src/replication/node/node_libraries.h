/* Keeps the function libraries of a standalone node (node->libraries) over restarts.
 *
 * They are persisted as the keyspace map is, and share its version: a change is a LOG_META record,
 * and the whole set is stored with the map before the log is truncated.
 *
 *   logged:  u8 128 | u64 version | change (libraries.h)
 *   stored:  u8 129 | u32 length | set | keyspace map       only the map, if the set is empty
 *
 * The first byte stands where the map has its format. A stored set may be empty. */
#pragma once

#include "node/libraries.h"
#include "node/node.h"

/* As libraries_apply(), and logs the change at `s`. All shards must be held. */
int node_libraries_change(struct node *node, struct shard *s, struct slice change,
                          char error[LIBRARIES_ERROR_BYTES]);

/* Returns ST_NOTFOUND if the record is not about libraries. */
int node_libraries_replay(struct node *node, struct slice record);
/* These append and consume what precedes the stored map. */
void node_libraries_encode(const struct node *node, struct buffer *out);
int node_libraries_load(struct node *node, struct slice *stored);
