/* JSON text: which bytes may stand in it, and how they are written. */
#pragma once

#include <stdbool.h>

#include "base/buffer.h"
#include "base/slice.h"

/* Well-formed UTF-8 (RFC 3629): no overlong forms, no surrogates, nothing above U+10FFFF. */
bool json_text_is_utf8(struct slice bytes);

/* Appends a JSON string, quotes included; the bytes must be UTF-8. Characters that are unsafe to
 * display (base/utf8.h) are escaped. */
void json_text_append(struct buffer *out, struct slice utf8);
/* Any bytes: what is no UTF-8 becomes {"base64":"..."}. */
void json_text_append_bytes(struct buffer *out, struct slice bytes);
/* The same for exported files and stored values: only ASCII characters are escaped. */
void json_text_append_data(struct buffer *out, struct slice bytes);
/* Escapes the unsafe characters that json_text_append_data() has left, from an offset on. */
void json_text_make_printable(struct buffer *json, size_t from);
