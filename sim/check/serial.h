/* Is a recorded history of transactions strictly serializable? They append to lists and read them,
 * several lists at once; each appends one entry, its own number, to each of its lists.
 *
 * The lists as they are in the end say in which order all appends to one happened, and how long a
 * list was for whoever read it says between which two that was (Kingsbury and Alvaro 2020, "Elle",
 * list append). So all there is to know is a graph: who was before whom in a list, and who had
 * returned before another was called. There is an order that explains everything if and only if
 * the graph has no cycle.
 *
 * A transaction that returned is there in all its lists; one that was refused in none; one of which
 * nobody knows in all or in none. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buffer.h"

#define SERIAL_LISTS 4
#define SERIAL_NEVER UINT64_MAX

struct serial_txn {     /* its number, from 1, is its place in the history plus one */
    uint64_t call, ret; /* ret SERIAL_NEVER: nobody knows whether it happened */
    bool refused;       /* it did not */
    uint8_t appends;    /* bits: the lists that it appended to */
    uint8_t reads;      /* bits: those whose length before it, as below, is known */
    uint32_t seen[SERIAL_LISTS];
    uint64_t
        hash[SERIAL_LISTS]; /* serial_hash() of what was read; only where nothing is appended */
};

struct serial_list {
    const uint32_t *numbers;
    size_t count;
};

uint64_t serial_hash(const uint32_t *numbers, size_t count);

/* 0: it is. ST_CORRUPT: it is not, and `report` says why; appended. */
int serial_check(const struct serial_txn *txns, size_t count,
                 const struct serial_list lists[SERIAL_LISTS], struct buffer *report);
