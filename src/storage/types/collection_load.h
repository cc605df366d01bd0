/* Fills an empty hash, set, list or sorted set, such as the target of a STORE command.
 *
 *     struct collection_load load = {.to = &target};
 *     while (...)
 *         collection_load_add(&load, &element);
 *     collection_load_flush(&load);
 *
 * The result has the elements and the form that adding them one by one would give. But many
 * elements are held back and sorted, and each tree is built in order. Elements that come after the
 * flush, or after COLLECTION_LOAD_BYTES_MAX, are added one by one. */
#pragma once

#include "types/collection.h"
#include "types/entry_list.h"

#define COLLECTION_LOAD_MIN       32 /* fewer elements are not worth sorting */
#define COLLECTION_LOAD_BYTES_MAX ((size_t)64 << 20)

struct collection_load {
    struct collection *to;
    /* Combines the scores of a repeated member, in the order of adding. NULL: the last one wins. */
    double (*combine)(const void *ctx, double so_far, double score);
    const void *ctx;

    /* The remaining fields must start as 0. */
    bool repeated; /* a member was added twice; known after the flush */
    bool flushed;
    struct entry_list held;
};

/* Copies the element, which must not point into load->to. A list gets it at its end. */
void collection_load_add(struct collection_load *load, const struct element *element);
/* Completes the collection and frees the load's memory. Call it before any other use of the
 * collection, and also after a failure. Returns false if a failure has dropped held elements. */
bool collection_load_flush(struct collection_load *load);
