/* Reads RocksDB's blob format, for which it has no API. Little endian; CRCs are masked CRC32C.
 *
 *   file:      header | records | footer
 *   header:    u32 magic | u32 version 1 | u32 0 | u8 0 | u8 compression | 16 zeros
 *   record:    u64 key length | u64 value length | u64 0 | u32 CRC of these | u32 CRC of the rest
 *              | key | value: varint length before compression, LZ4 block
 *   footer:    u32 magic | u64 records | 16 zeros | u32 CRC of these
 *   reference: u8 1 | varint file | varint offset | varint value length | u8 compression */
#pragma once

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Like rocks_verify_table(), for a blob file. */
int blob_format_verify(const char *path, char *why, size_t why_bytes);
/* Adds the uncompressed and stored sizes of the file's first value to the two sums. Does nothing if
 * the value can't be read. */
void blob_format_sample(const char *path, uint64_t *raw_bytes, uint64_t *stored_bytes);
/* Returns the stored size of the value that a blob reference points to, or 0 if the reference is
 * malformed. */
uint64_t blob_format_referred_bytes(const char *reference, size_t len);

#ifdef __cplusplus
}
#endif
