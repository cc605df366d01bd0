/* A splice is a delta from an old value, its base, to a new one. It replaces the bytes between
 * their common prefix and common suffix. Logs carry the heads and nodes of collections in this
 * form:
 *
 *   u64 id of the base | varint offset | varint bytes removed | bytes added, to the end
 *
 * The caller compares the id with that of the row before it applies a splice. */
#pragma once

#include "base/buffer.h"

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

void splice_encode(struct buffer *out, const struct splice *splice);
int splice_decode(struct slice bytes, struct splice *ret_splice); /* 0 or ST_CORRUPT */

/* Appends the new value to `out`, which holds neither the base nor the splice. ST_CORRUPT: the base
 * is too short, and nothing was appended. */
int splice_apply(struct buffer *out, struct slice base, const struct splice *splice);
