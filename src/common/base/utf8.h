/* UTF-8 as RFC 3629 has it: no overlong forms, no surrogates, nothing above U+10FFFF. */
#pragma once

#include <stdbool.h>

#include "base/buffer.h"
#include "base/slice.h"

/* How many bytes from the start are whole, valid sequences. */
size_t utf8_valid_bytes(struct slice text);

/* Whether `rest`, which follows the valid bytes, is a sequence that more input could complete. */
bool utf8_may_go_on(struct slice rest);

/* Decodes the first character of a text that is not empty. Returns its length; 0: invalid. */
size_t utf8_decode(struct slice text, uint32_t *ret_code);

/* The length of the first character of a text that is not empty, or 0 if it is unsafe to display:
 * invalid UTF-8, a control character (C0, DEL, C1), a line or paragraph separator, or a
 * bidirectional embedding, override or isolate. */
size_t utf8_printable_bytes(struct slice text);

/* Appends the text, with each byte that is unsafe to display as \xNN. */
void utf8_append_printable(struct buffer *out, struct slice text);
