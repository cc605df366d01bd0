/* Helpers shared by the type_*.c modules. They return false after recording a failure in
 * rows->status. */
#pragma once

#include "types/collection.h"

/* Checks the length of a new element. */
bool collection_admits(struct collection *c, size_t bytes);
bool collection_decode(struct collection *c, const struct tree_path *path,
                       struct element *ret_element);

/* Seeks a member of a hash or set. For a sorted set, which must be in tree form, it searches the
 * second tree. Leaves the entry's key in c->key. */
bool collection_seek_member(struct collection *c, struct slice member, struct tree_path *path);
/* For hashes and sets. Also returns false if the member is absent. */
bool collection_remove_member(struct collection *c, struct slice member);

/* Whether the leaves that the roots describe are too large for the inline form. */
bool collection_outgrows_inline(const struct head *head, const struct tree_sizes *sizes);
/* Call collection_grow() after adding or replacing an entry. If the inline form has become too
 * large, it starts a tree and passes each element to `add`. */
typedef void collection_add_fn(struct collection *c, const struct element *element);
void collection_grow(struct collection *c, collection_add_fn *add);
/* Like collection_grow(), for a stream. Entries keep their keys and ranks. */
void collection_grow_stream(struct collection *c);
