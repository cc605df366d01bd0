/* The keys of a snapshot of Redis or Valkey (types/rdb_file.h), as strings and parts. Memory does
 * not grow with the file, nor with a collection. */
#pragma once

#include "client/args.h"
#include "transfer/input.h"
#include "transfer/part.h"

struct snapshot {
    const struct args *args;
    struct input *input;
    const char *path;

    /* While a key is visited: `line` counts keys from 1, and is that of the next one. */
    struct input_place behind;
    uint64_t functions, module_records, slot_imports; /* that were passed over */
};

/* Refuses the options of text files. A regular file is read once to its end, so that a damaged one
 * is refused before anything is stored. */
int snapshot_check(struct snapshot *s, struct failure *failure);

/* Reads from the file's first byte, where the input must stand, and visits the keys from number
 * `first` on. A key that Torc can't store ends with PART_REFUSED, and so does one that is damaged
 * after some of its parts. */
int snapshot_read(struct snapshot *s, uint64_t first, entry_visit visit, void *ctx,
                  struct failure *failure);
