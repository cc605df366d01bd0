/* What SESSION TOKEN gives out: what a connection has seen or written in a cluster. Of partitions
 * of strong keyspaces it is up to which index of their logs: whoever has seen so much has seen all
 * that the connection had. Of those of quorum keyspaces it is which dots a replica has to have.
 *
 * The text: base64url without padding of (little endian)
 *
 *   u8 format 1 | u64 cluster | for each partition that is named, ascending:
 *   varint partition - that before it | varint index
 *   | u32 crc32c of all before it
 *
 * (the first one's difference is to 0). It comes back from clients, so it may be anything.
 *
 * When partitions of quorum keyspaces are named it is
 *
 *   u8 format 2 | u64 cluster | u8 1: there were more than are named
 *   | varint n | n x (varint difference | varint index)
 *   | for each of quorum keyspaces: u16 partition | what was shown (replica/shown.h)
 *   | u32 crc32c
 *
 * Of these there are as many as let the text fit a cookie; those that brought nothing new for the
 * longest time are left out.
 *
 * No client reads the cluster log, so its partition has no index to name. It holds the highest
 * stamp that the connection has seen in quorum keyspaces instead (token_stamp_place). */
#pragma once

#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"
#include "command/shown_places.h"

#define TOKEN_TEXT_BYTES 3840 /* partitions of quorum keyspaces are named up to here */

/* partitions: of the cluster, as founded. */
static inline unsigned token_stamp_place(unsigned partitions)
{
    return partitions;
}

/* index: of each partition; 0: it is not named. shown: NULL: nothing. */
void token_write(struct buffer *out, uint64_t cluster, const uint64_t *index, unsigned partitions,
                 const struct shown_places *shown);
/* Raises index[] to what the token names, and *shown. ST_PROTOCOL: it is no token; ST_INVALID: it
 * is another cluster's; both are as they were then. */
int token_read(struct slice text, uint64_t cluster, uint64_t *index, unsigned partitions,
               struct shown_places *shown);
