/* Checks collections against the invariants of tree.h and element.h. */
#pragma once

#include "types/collection.h"

/* Verifies a whole collection, for tests and the simulator. Reads every node, so none may be cold.
 * `node_rows` is the number of rows whose key begins with 'N' and the collection's object id; 0 if
 * it is inline. The collection must be opened with the tree_sizes it was written with. Returns
 * NULL, or a description of the first fault. */
const char *verify_collection(struct collection *c, uint64_t node_rows);

/* Both validate a single untrusted row. An inline head is verified completely. */
bool verify_head(struct slice bytes, struct head *ret_head);
bool verify_node_row(struct slice value, struct nodes_totals *inout_totals);
