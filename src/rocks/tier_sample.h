/* A sample of the rows of one file of the cold tier, from which the share of the file that may be
 * forgotten is estimated without reading it.
 *
 * Rows are picked at equal distances in bytes: at least half of TIER_SAMPLE_ROWS_MAX, unless the
 * file has fewer bytes. Of each only what tier_may_forget() looks at is kept, and none of the
 * value. It is stored with the file as TIER_SAMPLE_NAME, whose number is that of the format:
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

struct tier_sample { /* zeros at first */
    uint64_t bytes;  /* of all rows so far */
    unsigned shift;  /* a row is picked at each multiple of 1 << shift bytes */
    unsigned count;
    uint8_t rows[TIER_SAMPLE_ROWS_MAX][TIER_SAMPLE_ROW_BYTES];
};

/* The file's next row. `stays`: no policy lets it go, whatever it holds. */
void tier_sample_add(struct tier_sample *s, const char *row, size_t row_len, const char *value,
                     size_t value_len, bool stays);
/* Returns the length. */
size_t tier_sample_encode(const struct tier_sample *s, char out[TIER_SAMPLE_BYTES_MAX]);

typedef bool tier_sample_judge(void *ctx, const char *row, size_t row_len, const char *value,
                               size_t value_len);
/* The percentage of the sampled rows for which `judge` is true; 0 for bytes that are no sample. */
unsigned tier_sample_percent(const char *encoded, size_t len, tier_sample_judge *judge, void *ctx);

#ifdef __cplusplus
}
#endif
