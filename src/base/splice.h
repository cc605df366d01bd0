/* A splice: a new value, described by what differs from an old one, its base. That is what lies
 * between their common prefix and their common suffix. Logs carry the heads and nodes of
 * collections in this form:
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

/* Names one value of a row, by the dot and the stamp of its record. The stamp alone does not: the
 * shards of a standalone node have a clock each, and any of them may write a row. The dot alone
 * does not either: a rebuilt partition uses the indexes of its lost entries again. Commands of one
 * entry share both, but a base is always read between entries. */
static inline uint64_t splice_base_id(uint64_t actor, uint64_t counter, uint64_t stamp)
{
    return stamp ^ (actor + counter) * UINT64_C(0x9e3779b97f4a7c15); /* odd, so it loses no bit */
}

/* false: encoded, it would save less than half of `value`, which is then better logged whole. */
bool splice_compute(uint64_t base_id, struct slice base, struct slice value,
                    struct splice *ret_splice);

void splice_encode(struct buffer *out, const struct splice *splice);
int splice_decode(struct slice bytes, struct splice *ret_splice); /* ST_CORRUPT */

/* Appends the new value to `out`, which holds neither the base nor the splice. ST_CORRUPT: the base
 * is too short, and nothing was appended. */
int splice_apply(struct buffer *out, struct slice base, const struct splice *splice);
