/* The payload of FUNCTION DUMP and FUNCTION RESTORE, as Redis and Valkey write and read it:
 *
 *   n x (u8 245 | a library's code, as a string of rdb_bytes.h) | the footer of dump.h
 *
 * A snapshot has the same records. */
#pragma once

#include "types/dump.h"

/* Appends a record. dump_seal() ends the payload. */
void dump_libraries_append(struct buffer *out, struct slice code);

/* Returns false if the version or checksum is wrong. `bytes_max` limits the unpacked code. */
bool dump_libraries_open(struct slice payload, uint64_t bytes_max, struct rdb_in *ret_in);
/* Replaces *code with the next library's. Returns false at the end, or with in->status set:
 * ST_UNSUPPORTED for a record that is no library, ST_LIMIT, or ST_CORRUPT. */
bool dump_libraries_next(struct rdb_in *in, struct buffer *code);
uint64_t dump_libraries_count(struct slice payload); /* up to the first damage */
