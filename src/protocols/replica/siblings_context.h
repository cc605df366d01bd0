/* The context of a read in a keyspace with SIBLINGS: the record's version vector as text. A client
 * sends it back with a write, which then replaces the values that the client has read.
 *
 *   7f3a9c01/2-9c41d07a3e:17,3-05be77c1d2:4
 *
 * That is a checksum, then replica-random:counter for each actor, ascending. The empty text names
 * nothing. Counters are per partition, so the context of another key would replace unread values.
 * The checksum (CRC-32C) therefore covers the keyspace's id, the key and the vector. It catches
 * mistakes, not forgery: a client that may write a key may replace its values anyway.
 *
 * A context only selects values and is never stored. A record's dots enter the partition clock, so
 * one false counter would make catch-up skip writes to other keys. */
#pragma once

#include "base/buffer.h"
#include "replica/dots.h"
#include "store/record.h"

/* A checked context. It points into the text. A zeroed one names nothing. */
struct siblings_context {
    struct slice vector;
};

/* Appends the context of a record of siblings. Tombstones and expired records have one too, and a
 * client needs it to replace expired values that still count towards the limits. `keyspace` is the
 * id, which stays the same over flushes. */
void siblings_context_format(struct buffer *out, uint32_t keyspace, struct slice key,
                             const struct record *r);
/* Appends the vector alone, without checksum and slash. */
void siblings_vector_format(struct buffer *out, const struct record *r);

/* Parses untrusted text. ST_INVALID: it is not a context. ST_LIMIT: it is longer than any context.
 * ST_CORRUPT: it belongs to another key or keyspace, or was changed. */
int siblings_context_parse(struct slice text, uint32_t keyspace, struct slice key,
                           struct siblings_context *ret_context);
/* Consumes the context's first dot. Returns false if none is left. */
bool siblings_context_take(struct siblings_context *context, struct dot *ret_dot);
