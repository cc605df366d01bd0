/* HyperLogLog (Flajolet et al., 2007): an estimate of how many distinct elements were added. It is
 * stored as a string in the format of Redis, so values move between the two.
 *
 *   header   "HYLL" | u8 0: dense, 1: sparse | 3 unused bytes | le64 cached estimate
 *            The top bit of the estimate means that it is stale. Torc always writes that bit.
 *   dense    16,384 registers of 6 bits, from the lowest bit of the first byte on
 *   sparse   runs that cover exactly 16,384 registers:
 *              00nnnnnn            n + 1 zeros
 *              01nnnnnn nnnnnnnn   n + 1 zeros
 *              1vvvvvnn            n + 1 registers that hold v + 1
 *
 * Any client can SET a value, so none is trusted. */
#pragma once

#include "base/buffer.h"

#define HYPERLOGLOG_REGISTERS 16384
#define HYPERLOGLOG_BYTES_MAX (16 + HYPERLOGLOG_REGISTERS * 6 / 8) /* encoded size */

struct hyperloglog { /* all zero: empty */
    uint8_t registers[HYPERLOGLOG_REGISTERS];
    bool dense; /* a dense value was merged into it, so it stays dense */
};

/* Whether the value has a valid header. The functions below require one. */
bool hyperloglog_is(struct slice value);
/* Fast paths that do not decode all registers. They return false if they cannot tell. */
bool hyperloglog_cached(struct slice value, int64_t *ret_estimate);
/* Whether adding the element would change nothing. */
bool hyperloglog_covers(struct slice value, struct slice element);
/* Copies a dense value to *out, as merging and encoding it would. false: it is sparse or corrupt.
 */
bool hyperloglog_copy_dense(struct slice value, struct buffer *out);
void hyperloglog_add_dense(struct buffer *copy, struct slice element);
/* Gives *out the bytes that merging, adding and encoding would, or none if no register grows. */
bool hyperloglog_add_sparse(struct slice value, struct slice element, struct buffer *out);

/* Returns false if the value is corrupt. Part of it may have been merged by then. */
bool hyperloglog_merge(struct hyperloglog *h, struct slice value);
bool hyperloglog_add(struct hyperloglog *h, struct slice element); /* true: a register grew */
int64_t hyperloglog_estimate(const struct hyperloglog *h);
void hyperloglog_encode(const struct hyperloglog *h, struct buffer *out); /* overwrites *out */
