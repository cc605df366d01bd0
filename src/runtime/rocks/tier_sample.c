#include "rocks/tier_sample.h"

#include <string.h>

#include "base/check.h"
#include "store/record.h"

#define KEY_BYTES (ROW_KEY_PREFIX_BYTES + 4) /* + the keyspace id in a ROW_KEYSPACE_LOST key */

static void pick(uint8_t to[TIER_SAMPLE_ROW_BYTES], struct slice row, struct slice value)
{
    BUFFER_AUTO struct buffer out = {0};
    struct record record;
    row.len = row.len < KEY_BYTES ? row.len : KEY_BYTES;
    buffer_append_u8(&out, (uint8_t)row.len);
    buffer_append_slice(&out, row);
    buffer_append_u8(&out, 0);
    size_t record_at = out.len;
    if (record_decode(value, &record) == 0) {
        record.value.len = record.versions.len = 0;
        record_encode(&out, &record);
    }
    out.data[record_at - 1] = (uint8_t)(out.len - record_at);
    CHECK(out.len <= TIER_SAMPLE_ROW_BYTES);
    memcpy(to, out.data, out.len);
}

/* Keeps every second row. */
static void thin(struct tier_sample *s)
{
    s->count /= 2;
    s->shift++;
    for (unsigned i = 0; i < s->count; i++)
        memcpy(s->rows[i], s->rows[2 * i + 1], TIER_SAMPLE_ROW_BYTES);
}

void tier_sample_add(struct tier_sample *s, const char *row, size_t row_len, const char *value,
                     size_t value_len, bool stays)
{
    s->bytes += row_len + value_len;
    while (s->count < s->bytes >> s->shift) {
        pick(s->rows[s->count++], slice_make(row, stays ? 0 : row_len),
             slice_make(value, stays ? 0 : value_len));
        if (s->count == TIER_SAMPLE_ROWS_MAX)
            thin(s);
    }
}

size_t tier_sample_encode(const struct tier_sample *s, char out[TIER_SAMPLE_BYTES_MAX])
{
    size_t len = 0;
    for (unsigned i = 0; i < s->count; i++) {
        const uint8_t *row = s->rows[i];
        size_t row_len = 2u + row[0] + row[1 + row[0]];
        memcpy(out + len, row, row_len);
        len += row_len;
    }
    return len;
}

static bool take(struct slice *from, struct slice *ret_field)
{
    if (from->len == 0 || from->data[0] >= from->len)
        return false;
    *ret_field = slice_make(from->data + 1, from->data[0]);
    *from = slice_make(from->data + 1 + ret_field->len, from->len - 1 - ret_field->len);
    return true;
}

unsigned tier_sample_percent(const char *encoded, size_t len, tier_sample_judge *judge, void *ctx)
{
    struct slice rest = slice_make(encoded, len), row, value;
    uint64_t rows = 0, chosen = 0;
    for (; rest.len > 0; rows++) {
        if (!take(&rest, &row) || !take(&rest, &value))
            return 0;
        chosen += judge(ctx, (const char *)row.data, row.len, (const char *)value.data, value.len);
    }
    return rows > 0 ? (unsigned)(chosen * 100 / rows) : 0;
}
