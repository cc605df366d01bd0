/* An open collection, and the operations common to all types: count, read and remove by rank, scan,
 * copy. The rest is in type_hash.h, type_set.h, type_list.h, type_zset.h, type_stream.h and
 * sample.h.
 *
 *     COLLECTION_AUTO struct collection hash;
 *     collection_open(&hash, rows, key, TYPE_HASH, found ? &record.value : NULL);
 *     for (int i = 2; i < argc; i += 2)
 *         added += type_hash_set(&hash, argv[i], argv[i + 1]);
 *     if (collection_save(&hash, &head))
 *         put the head under the key, or delete the key if the head is empty
 *
 * Failures are recorded in rows->status (tree_rows.h). Nothing is written before collection_save(),
 * which adds no failures of its own. So a command saves all of its collections or none. A command
 * must not open a key twice if it changes that key. After its first save it may only save and
 * close.
 *
 * Bytes that a function returns are valid until that collection changes or any collection is saved.
 * They may be passed as arguments to the call that makes the change. Ranks begin at 0, in the order
 * of element.h. */
#pragma once

#include "types/element.h"
#include "types/tree.h"

struct collection {
    struct nodes nodes;
    struct buffer key; /* scratch for an entry's key or the saved head */
};

#define COLLECTION_AUTO __attribute__((cleanup(collection_close)))

/* `head` is the key's value, which is borrowed; NULL begins an empty collection. `owner` is passed
 * to the callbacks. On failure it returns the status, and the collection is open and empty. */
int collection_open(struct collection *c, struct tree_rows *rows, const void *owner,
                    enum head_type type, const struct slice *head);
void collection_close(struct collection *c); /* discards unsaved changes */

/* Writes the changed nodes. The caller then stores *ret_head, which is valid until the close, or
 * deletes the key if *ret_head is empty. If the new head no longer refers to an object, that
 * object's rows are garbage, as after DEL. Returns false if nothing changed or the run has
 * failed. */
bool collection_save(struct collection *c, struct slice *ret_head);

static inline uint64_t collection_count(const struct collection *c)
{
    return tree_count(&c->nodes, TREE_FIRST);
}

/* Returns false if the rank is out of range. */
bool collection_at(struct collection *c, uint64_t rank, struct element *ret_element);
/* The same, with the path by which collection_remove_at() removes that element from a list or a
 * sorted set. */
bool collection_seek(struct collection *c, uint64_t rank, struct tree_path *path,
                     struct element *ret_element);
void collection_remove_at(struct collection *c, struct tree_path *path, struct slice member);
/* The range is clamped to the existing ranks. Removing all elements reads no node. */
void collection_remove(struct collection *c, uint64_t first, uint64_t count);
/* `to` is empty and of the same type. A tree is copied into a new object. */
void collection_copy(struct collection *to, struct collection *from);

/* `while (collection_next(&walk, &element))` visits the elements. The collection must not change
 * meanwhile; others may. */
struct collection_walk {
    struct tree_walk entries;
};

/* `reverse` visits the same range from its end. */
void collection_walk(struct collection *c, uint64_t first, uint64_t count, bool reverse,
                     struct collection_walk *walk);
/* Like collection_walk(), for a caller that may stop early: cold nodes are requested in batches
 * instead of all at once. */
void collection_search(struct collection *c, uint64_t first, uint64_t count, bool reverse,
                       struct collection_walk *walk);
/* Makes the rest of a walk a search whose batches start small, however far the walk has come. */
static inline void collection_search_anew(struct collection_walk *walk)
{
    walk->entries.search = true;
    walk->entries.passed = 0;
}
/* One step of HSCAN, SSCAN or ZSCAN: about `count` elements, or all of an inline collection.
 * Returns the next cursor, which is below 2^32, and 0 at the end. A scan from 0 to 0 visits an
 * element exactly once if it is there all the time. */
uint64_t collection_scan(struct collection *c, uint64_t cursor, uint64_t count,
                         struct collection_walk *walk);
bool collection_next(struct collection_walk *walk, struct element *ret_element);
