/* A sample of the rows in one cold-tier file. It estimates how much of the file can be dropped,
 * without reading the file.
 *
 * Rows are picked at equal distances in bytes: at least half of TIER_SAMPLE_ROWS_MAX, unless the
 * file has fewer bytes. Only the fields that tier_may_forget() checks are kept, not the value. The
 * sample is stored in the file property TIER_SAMPLE_NAME, whose suffix is the format version:
 *
 *   for each row: u8 length | first bytes of the row key | u8 length | record without its value */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define TIER_SAMPLE_NAME      "torc.sample.1"
#define TIER_SAMPLE_ROWS_MAX  64
#define TIER_SAMPLE_ROW_BYTES 56
#define TIER_SAMPLE_BYTES_MAX (TIER_SAMPLE_ROWS_MAX * TIER_SAMPLE_ROW_BYTES)

#ifdef __cplusplus
extern "C" {
#endif

struct tier_sample { /* starts zeroed */
    uint64_t bytes;  /* total size of the rows added so far */
    unsigned shift;  /* a row is picked at each multiple of 1 << shift bytes */
    unsigned count;
    uint8_t rows[TIER_SAMPLE_ROWS_MAX][TIER_SAMPLE_ROW_BYTES];
};

/* Adds the file's next row. `stays` means that the row can't be dropped, whatever its contents. */
void tier_sample_add(struct tier_sample *s, const char *row, size_t row_len, const char *value,
                     size_t value_len, bool stays);
/* Returns the length. */
size_t tier_sample_encode(const struct tier_sample *s, char out[TIER_SAMPLE_BYTES_MAX]);

typedef bool tier_sample_judge(void *ctx, const char *row, size_t row_len, const char *value,
                               size_t value_len);
/* Returns the percentage of sampled rows for which `judge` is true, or 0 if the sample is
 * malformed. */
unsigned tier_sample_percent(const char *encoded, size_t len, tier_sample_judge *judge, void *ctx);

#ifdef __cplusplus
}
#endif
