/* Streams: their entries and counters. See collection.h for the usage rules; streams use its
 * count, walk and copy. Consumer groups are in type_stream_groups.h.
 *
 *   first tree:     key: id (stream_id.h)    value: varint length | word, for each field and value
 *   head's fields:  u64 entries ever added | last id | highest id that was deleted
 *
 * A head without fields has all counters at 0. No entry's id is above the last id. A stream may be
 * empty. It is inline while both of its leaves together fit.
 *
 * To rebuild a stream, append its entries in order and set its counters. Then put each group, the
 * group's consumers, and its pending entries. */
#pragma once

#include "types/collection.h"
#include "types/stream_id.h"

struct stream_counters {
    uint64_t added;
    struct stream_id last;
    struct stream_id max_deleted; /* highest deleted id; not updated by trimming */
};

struct stream_entry {
    struct stream_id id;
    uint64_t words;     /* number of fields plus values: even, and not 0 */
    struct slice bytes; /* the encoded words that stream_entry_take() has not returned yet */
};

struct stream_span { /* a range of ranks */
    uint64_t first, count;
};

struct stream_counters type_stream_counters(struct collection *c);
/* The caller keeps `last` at or above the highest entry's id. */
void type_stream_set_counters(struct collection *c, struct stream_counters counters);

/* `id` must be above the stream's last id, and becomes the new last id. */
void type_stream_append(struct collection *c, struct stream_id id, const struct slice *words,
                        size_t count);
bool type_stream_delete(struct collection *c, struct stream_id id); /* true: the entry existed */
/* Removes the first `count` entries, and returns how many it removed. `whole_leaves` rounds down to
 * the end of a leaf, so that most calls change nothing and the others rewrite no leaf. */
uint64_t type_stream_trim(struct collection *c, uint64_t count, bool whole_leaves);
/* Trims a range of existing ranks, which need not be the first. */
void type_stream_remove(struct collection *c, struct stream_span span);

/* Both return false if there is no such entry. */
bool type_stream_get(struct collection *c, struct stream_id id, struct stream_entry *ret_entry);
bool type_stream_at(struct collection *c, uint64_t rank, struct stream_entry *ret_entry);
/* The id of the first entry; 0-0 if there is none. */
struct stream_id type_stream_first_id(struct collection *c);

/* Converts an id range to a rank range, which is empty on failure. A range above the last id reads
 * no node. */
struct stream_span type_stream_span(struct collection *c, struct stream_range range);
bool type_stream_next(struct collection_walk *walk, struct stream_entry *ret_entry);
/* Moves a forward walk past the entries below `id`, without reading them, but past no more than
 * `most`. Returns their number, which is 0 on failure. */
uint64_t type_stream_skip(struct collection *c, struct collection_walk *walk, struct stream_id id,
                          uint64_t most);

/* Consumes the next field or value. Returns false if none is left. */
bool stream_entry_take(struct stream_entry *entry, struct slice *ret_word);
