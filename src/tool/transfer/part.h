/* A collection is transferred in parts, to bound memory and command size. A part is an entry
 * (client/entry.h) whose value holds rows of one kind. A row is a list of words (byte strings):
 *
 *   hash        field, value[, expiry]  entries     id, field, value, ...
 *   set, list   member                  counters    last id, entries added, highest deleted id
 *   zset        member, score           groups      name, last delivered id, entries read or -1
 *                                       consumers   group, name
 *                                       pending     group, id, consumer, delivered at, deliveries
 *
 * A field's expiry is a Unix time in milliseconds, and may have passed.
 *
 * The right column lists a stream's kinds, in their order. Rows and words are length-prefixed
 * (leaf_take_word()). All sources make parts; jsonl.h and part_store() consume them. */
#pragma once

#include "client/sink.h"
#include "transfer/witness.h"
#include "types/head.h"
#include "types/stream_id.h"

#define PART_ROWS_MAX  1000
#define PART_BYTES_MAX ((size_t)1 << 20) /* unless a single row is longer */

struct part_form {
    enum head_type type;
    const char *field; /* name of the JSON field that holds the rows */
    unsigned words;    /* words per row; 0: an id, then any number of pairs */
};
extern const struct part_form part_forms[PART_REFUSED];

enum part_kind part_kind_of(enum head_type type); /* the kind of its elements or entries */

/* These take the next word of a row. What is missing or malformed reads as empty, or as 0. */
struct slice part_take_word(struct slice *row);
int64_t part_take_number(struct slice *row);
uint64_t part_take_score(struct slice *row); /* the bits of the double; -0 is 0 */

typedef int (*entry_visit)(void *ctx, const struct entry_view *entry, struct failure *failure);

/* Cuts rows into parts. The first failure of visit() stays in `status`. */
struct part_maker {
    entry_visit visit;
    void *ctx;
    struct failure *failure;

    int status;
    struct entry_view entry;
    struct buffer rows, row;
    size_t row_count;
    bool too_long; /* a row was too long, so part_end() refuses the key */
};

/* Starts a key. `entry` gives its name, keyspace and expiry, borrowed until the key ends. */
void part_begin(struct part_maker *m, struct entry_view entry);
void part_add_word(struct part_maker *m, struct slice word);
void part_add_number(struct part_maker *m, int64_t number);
void part_add_id(struct part_maker *m, struct stream_id id);
int part_end_row(struct part_maker *m, enum part_kind kind);
/* Either of these ends the key. A key without rows is never visited, unless it is refused. */
int part_end(struct part_maker *m);
int part_refuse(struct part_maker *m, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void part_maker_free(struct part_maker *m);

/* Queues the commands for a string or a part, under `key`. The first part deletes the key. The sink
 * answers once for all parts, after the last. A collection that fails is deleted again.
 * `witness` may be NULL. */
int part_store(struct sink *sink, struct witness *witness, struct slice key,
               const struct entry_view *entry, const struct sink_mark *mark,
               struct failure *failure);
/* For a summary: the pending entries that part_store() could not restore. */
void part_append_unclaimed(struct buffer *text, const struct sink *sink);
