#include "admin/changes_cursor.h"

#include <stdlib.h>

#include "base/base64.h"
#include "base/codec.h"
#include "base/mem.h"

#define CURSOR_FORMAT  1
#define TEXT_BYTES_MAX (1u << 20) /* above the size of any valid cursor */

void changes_cursor_encode(struct buffer *out, const struct changes_cursor *cursor)
{
    BUFFER_AUTO struct buffer bytes = {0};
    buffer_append_u8(&bytes, CURSOR_FORMAT);
    buffer_append_u32(&bytes, cursor->history);
    buffer_append_u32(&bytes, cursor->incarnation);
    buffer_append_u16(&bytes, cursor->first);
    buffer_append_u16(&bytes, cursor->count);
    buffer_append_u16(&bytes, cursor->turn);
    buffer_append_u8(&bytes, (uint8_t)(cursor->rests | cursor->skips << 1));
    buffer_append_u8(&bytes, (uint8_t)cursor->filter);
    buffer_append_sized(&bytes, buffer_slice(&cursor->text));
    for (unsigned i = 0; i < cursor->count; i++) {
        buffer_append_varint(&bytes, cursor->positions[i].number);
        buffer_append_u32(&bytes, cursor->positions[i].crc);
    }
    buffer_append_u32(&bytes, crc32c(0, bytes.data, bytes.len));
    base64url_append(out, buffer_slice(&bytes));
}

bool changes_cursor_decode(struct slice text, unsigned partitions, struct changes_cursor *cursor)
{
    BUFFER_AUTO struct buffer bytes = {0};
    if (text.len > TEXT_BYTES_MAX || base64url_decode(text, &bytes) != 0 || bytes.len < 4 ||
        crc32c(0, bytes.data, bytes.len - 4) != bytes_get_u32(bytes.data + bytes.len - 4))
        return false;
    struct reader r = {.left = slice_make(bytes.data, bytes.len - 4)};
    uint8_t format = reader_u8(&r);
    cursor->history = reader_u32(&r);
    cursor->incarnation = reader_u32(&r);
    cursor->first = reader_u16(&r);
    cursor->count = reader_u16(&r);
    cursor->turn = reader_u16(&r);
    uint8_t flags = reader_u8(&r);
    cursor->rests = (flags & 1) != 0;
    cursor->skips = (flags & 2) != 0;
    cursor->filter = reader_u8(&r);
    struct slice filter = reader_bytes(&r);
    bool key = cursor->filter == HISTORY_KEY;
    if (r.failed || format != CURSOR_FORMAT || cursor->turn >= cursor->count ||
        (unsigned)cursor->first + cursor->count > partitions || cursor->filter > HISTORY_PREFIX ||
        (key && cursor->count != 1) ||
        filter.len > (key ? KEY_BYTES_MAX : CHANGES_PREFIX_BYTES_MAX))
        return false;
    buffer_append_slice(&cursor->text, filter);
    cursor->positions = mem_alloc(cursor->count * sizeof(*cursor->positions));
    for (struct history_position *p = cursor->positions; p < cursor->positions + cursor->count; p++)
        if (!take_varint(&r.left, &p->number) || !take_u32(&r.left, &p->crc))
            return false;
    return r.left.len == 0;
}

void changes_cursor_free(struct changes_cursor *cursor)
{
    buffer_free(&cursor->text);
    free(cursor->positions);
}
