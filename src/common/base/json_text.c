#include "base/json_text.h"

#include "base/base64.h"
#include "base/utf8.h"

bool json_text_is_utf8(struct slice bytes)
{
    return utf8_valid_bytes(bytes) == bytes.len;
}

static void append_string(struct buffer *out, struct slice utf8)
{
    static const char special[] = "\"\\\n\r\t\b\f", letters[] = "\"\\nrtbf";
    buffer_append_u8(out, '"');
    size_t plain = 0; /* start of the run not written yet */
    for (size_t i = 0; i < utf8.len; i++) {
        uint8_t c = utf8.data[i];
        if (c >= 0x20 && c != '"' && c != '\\' && c != 0x7f)
            continue;
        buffer_append(out, utf8.data + plain, i - plain);
        plain = i + 1;
        const char *found = c ? strchr(special, c) : NULL;
        if (found)
            buffer_printf(out, "\\%c", letters[found - special]);
        else
            buffer_printf(out, "\\u%04x", c);
    }
    if (utf8.len > plain)
        buffer_append(out, utf8.data + plain, utf8.len - plain);
    buffer_append_u8(out, '"');
}

void json_text_append_data(struct buffer *out, struct slice bytes)
{
    if (json_text_is_utf8(bytes)) {
        append_string(out, bytes);
        return;
    }
    buffer_append_str(out, "{\"base64\":\"");
    base64_append(out, bytes);
    buffer_append_str(out, "\"}");
}

void json_text_make_printable(struct buffer *json, size_t from)
{
    while (from < json->len && json->data[from] < 0x80)
        from++;
    if (from == json->len)
        return;
    BUFFER_AUTO struct buffer raw = {0};
    buffer_append(&raw, json->data + from, json->len - from);
    json->len = from;
    for (size_t at = 0, n; at<raw.len; at += n> 0 ? n : 1) {
        struct slice rest = slice_make(raw.data + at, raw.len - at);
        uint32_t code = 0xfffd; /* replaces an invalid byte */
        n = utf8_decode(rest, &code);
        if (code < 0x80 || utf8_printable_bytes(rest) > 0)
            buffer_append(json, rest.data, n);
        else
            buffer_printf(json, "\\u%04x", code);
    }
}

void json_text_append(struct buffer *out, struct slice utf8)
{
    size_t from = out->len;
    append_string(out, utf8);
    json_text_make_printable(out, from);
}

void json_text_append_bytes(struct buffer *out, struct slice bytes)
{
    size_t from = out->len;
    json_text_append_data(out, bytes);
    json_text_make_printable(out, from);
}
