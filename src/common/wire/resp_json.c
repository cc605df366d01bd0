#include "wire/resp_json.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/json_text.h"

/* JSON keys must be strings. A key that is not a UTF-8 string is converted to JSON, which is then
 * quoted. */
static void json_key(const struct resp_reply *key, struct buffer *out)
{
    if (key->data != NULL && json_text_is_utf8(resp_reply_text(key))) {
        json_text_append(out, resp_reply_text(key));
        return;
    }
    BUFFER_AUTO struct buffer text = {0};
    resp_json_append(&text, key);
    json_text_append(out, buffer_slice(&text));
}

/* Prints 15 digits, or 17 if these are needed to read back the same number. */
static void json_double(const struct resp_reply *reply, struct buffer *out)
{
    char text[40];
    if (!isfinite(reply->number)) {
        json_text_append_bytes(out, resp_reply_text(reply));
        return;
    }
    snprintf(text, sizeof(text), "%.15g", reply->number);
    if (strtod(text, NULL) != reply->number)
        snprintf(text, sizeof(text), "%.17g", reply->number);
    buffer_append_str(out, text);
}

static void json_aggregate(const struct resp_reply *reply, struct buffer *out)
{
    bool map = reply->type == RESP_REPLY_MAP;
    buffer_append_u8(out, map ? '{' : '[');
    for (size_t i = 0; i < reply->count; i++) {
        bool value = map && i % 2 == 1;
        if (i > 0)
            buffer_append_u8(out, value ? ':' : ',');
        if (map && !value)
            json_key(&reply->items[i], out);
        else
            resp_json_append(out, &reply->items[i]);
    }
    buffer_append_u8(out, map ? '}' : ']');
}

void resp_json_append(struct buffer *out, const struct resp_reply *reply)
{
    switch (reply->type) {
    case RESP_REPLY_NIL:
        buffer_append_str(out, "null");
        return;
    case RESP_REPLY_INTEGER:
        buffer_printf(out, "%" PRId64, reply->integer);
        return;
    case RESP_REPLY_BOOL:
        buffer_append_str(out, reply->integer ? "true" : "false");
        return;
    case RESP_REPLY_DOUBLE:
        json_double(reply, out);
        return;
    case RESP_REPLY_ERROR:
        buffer_append_str(out, "{\"error\":");
        json_text_append_bytes(out, resp_reply_text(reply));
        buffer_append_u8(out, '}');
        return;
    case RESP_REPLY_STATUS:
    case RESP_REPLY_STRING:
    case RESP_REPLY_BIGNUM:
    case RESP_REPLY_VERBATIM:
        json_text_append_bytes(out, resp_reply_text(reply));
        return;
    default:
        json_aggregate(reply, out);
        return;
    }
}
