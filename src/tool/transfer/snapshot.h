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
    /* Gets each function library, with the context of snapshot_read(). May be NULL. */
    void (*on_library)(void *ctx, struct slice code);

    uint8_t rdb_type;         /* of the key being visited */
    uint64_t value_offset;    /* where its value begins; at its last part, it ends at `behind` */
    uint64_t stream_database; /* see struct rdb_file */
    /* The position after the key being visited. Its `line` is the next key's number, from 1. */
    struct input_place behind;
    uint64_t functions, module_records, slot_imports; /* counts of skipped records */
};

/* Refuses the options of text files. A regular file is read once to its end, so that a damaged one
 * is refused before anything is stored. */
int snapshot_check(struct snapshot *s, struct failure *failure);

/* Visits the keys from number `first` on. The input must be at the file's start. A key ends with
 * PART_REFUSED if Torc can't store it, or if damage is found after some of its parts. */
int snapshot_read(struct snapshot *s, uint64_t first, entry_visit visit, void *ctx,
                  struct failure *failure);
