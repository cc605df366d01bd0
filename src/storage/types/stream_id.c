#include "types/stream_id.h"

#include <errno.h>
#include <stdlib.h>

#define TEXT_BYTES_MAX 127 /* Redis' limit; only padding makes an id that long */

bool stream_id_next(struct stream_id *id)
{
    if (stream_id_equal(*id, STREAM_ID_MAX))
        return false;
    id->ms += id->seq++ == UINT64_MAX;
    return true;
}

bool stream_id_previous(struct stream_id *id)
{
    if (stream_id_equal(*id, STREAM_ID_MIN))
        return false;
    id->ms -= id->seq-- == 0;
    return true;
}

struct stream_range stream_range_after(struct stream_id id)
{
    return stream_id_next(&id) ? (struct stream_range){id, STREAM_ID_MAX}
                               : (struct stream_range){STREAM_ID_MAX, STREAM_ID_MIN};
}

/* Unlike other numbers, the parts of an id may have leading spaces, a plus and zeros. */
static bool parse_part(const char *text, uint64_t *ret_value)
{
    char *end;
    errno = 0;
    *ret_value = strtoull(text, &end, 10);
    return errno == 0 && end != text && *end == '\0' && (*ret_value == 0 || !strchr(text, '-'));
}

bool stream_id_parse(struct slice text, uint64_t default_seq, struct stream_id *ret_id)
{
    char copy[TEXT_BYTES_MAX + 1];
    struct stream_id id = {.seq = default_seq};
    if (text.len == 0 || text.len > TEXT_BYTES_MAX)
        return false;
    memcpy(copy, text.data, text.len);
    copy[text.len] = '\0';
    char *dash = strchr(copy, '-');
    if (dash != NULL)
        *dash = '\0';
    if (!parse_part(copy, &id.ms) || (dash != NULL && !parse_part(dash + 1, &id.seq)))
        return false;
    *ret_id = id;
    return true;
}

struct slice stream_id_format(char to[STREAM_ID_TEXT_MAX], struct stream_id id)
{
    size_t len = number_format_u64(to, id.ms);
    to[len++] = '-';
    return slice_make(to, len + number_format_u64(to + len, id.seq));
}

struct slice stream_id_put(uint8_t to[STREAM_ID_BYTES], struct stream_id id)
{
    bytes_put_be64(to, id.ms);
    bytes_put_be64(to + sizeof(id.ms), id.seq);
    return slice_make(to, STREAM_ID_BYTES);
}

void stream_id_append(struct buffer *out, struct stream_id id)
{
    out->len += stream_id_put(buffer_reserve(out, STREAM_ID_BYTES), id).len;
}

bool stream_id_take(struct slice *in, struct stream_id *ret_id)
{
    struct slice bytes;
    if (!take_bytes(in, STREAM_ID_BYTES, &bytes))
        return false;
    ret_id->ms = bytes_get_be64(bytes.data);
    ret_id->seq = bytes_get_be64(bytes.data + sizeof(ret_id->ms));
    return true;
}
