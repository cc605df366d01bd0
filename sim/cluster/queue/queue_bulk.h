/* A client that grows, shrinks, renames, copies, deletes, overwrites and expires large collections.
 * It is their only writer, so it knows what each holds. It abandons a key after a write whose
 * outcome is uncertain. The checker `elements` fails when a read shows anything else. */
#pragma once

#include "sim/cluster/queue/queue_client.h"

#define QUEUE_BULK_KEYS 5

struct queue_bulk {
    struct queue_client client;
    struct queue_bulk_key {
        unsigned name, type;
        uint32_t first, end;           /* the elements are the numbers in [first, end) */
    } keys[QUEUE_BULK_KEYS], after[2]; /* after: two keys' state if the write in flight succeeds */
    unsigned changed[2];               /* indexes in `keys` for after[]; may be equal */
    unsigned names;
};

void queue_bulk_begin(struct queue_bulk *b, struct queue_scene *scene);
