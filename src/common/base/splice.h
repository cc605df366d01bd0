/* A splice is a delta from an old value, its base, to a new one. It replaces the bytes between
 * their common prefix and common suffix. Logs carry the heads and nodes of collections, and edits
 * of long strings, in this form:
 *
 *   u64 id of the base | varint offset | varint bytes removed | bytes added, to the end
 *
 * The caller compares the id with that of the row before it applies a splice. */
#pragma once

#include "base/buffer.h"
#include "base/edit.h"

struct splice {
    uint64_t base_id;
    uint64_t offset, removed;
    struct slice added; /* borrowed from the new value, or from the encoded bytes */
};

/* Identifies one version of a row by its record's dot and stamp. The stamp alone is not unique:
 * each shard of a standalone node has its own clock, and any may write the row. Nor is the dot: a
 * rebuilt partition reuses the indexes of its lost entries. Commands of one entry share both, but a
 * base is always read between entries. */
static inline uint64_t splice_base_id(uint64_t actor, uint64_t counter, uint64_t stamp)
{
    /* an odd factor is bijective */
    return stamp ^ (actor + counter) * UINT64_C(0x9e3779b97f4a7c15);
}

/* Returns false if the encoded splice would save less than half of `value`. */
bool splice_compute(uint64_t base_id, struct slice base, struct slice value,
                    struct splice *ret_splice);

/* The splice that overwrites or extends a base. The run leaves no gap. */
static inline struct splice splice_of_run(uint64_t base_id, uint64_t base_len,
                                          const struct edit_run *run)
{
    uint64_t end = edit_run_end(run) < base_len ? edit_run_end(run) : base_len;
    return (struct splice){base_id, run->offset, end - run->offset, run->bytes};
}

/* Whether it is such a splice. Then it moves no byte of the base, and can be applied in place. */
static inline bool splice_is_run(const struct splice *splice, uint64_t base_len)
{
    const struct edit_run run = {splice->offset, splice->added};
    return splice->offset <= base_len &&
           splice_of_run(0, base_len, &run).removed == splice->removed;
}

void splice_encode(struct buffer *out, const struct splice *splice);
int splice_decode(struct slice bytes, struct splice *ret_splice); /* 0 or ST_CORRUPT */

/* Appends the new value to `out`, which holds neither the base nor the splice. ST_CORRUPT: the base
 * is too short, and nothing was appended. */
int splice_apply(struct buffer *out, struct slice base, const struct splice *splice);
