/* Detects a text's Unicode encoding from its first bytes, and converts it to UTF-8.
 *
 * Detection uses the byte-order mark, or the zero bytes of Latin letters in UTF-16. Legacy code
 * pages can't be detected. */
#pragma once

#include <stddef.h>

#include "base/buffer.h"

#define UNICODE_HEAD_BYTES 4 /* bytes that unicode_detect() examines */

enum unicode_form {
    UNICODE_UNSEEN, /* UTF-8 without a mark, or not Unicode */
    UNICODE_UTF_8,
    UNICODE_UTF_16LE,
    UNICODE_UTF_16BE,
    UNICODE_UTF_32LE,
    UNICODE_UTF_32BE,
};

/* Returns the encoding. *ret_mark_bytes gets the length of the byte-order mark. */
enum unicode_form unicode_detect(struct slice head, size_t *ret_mark_bytes);

/* Strips a leading UTF-8 byte-order mark. In concatenated files, later lines may have one, too. */
static inline struct slice unicode_unmarked(struct slice text)
{
    bool marked = text.len >= 3 && memcmp(text.data, "\xef\xbb\xbf", 3) == 0;
    return marked ? slice_make(text.data + 3, text.len - 3) : text;
}

/* "UTF-16LE" and the like, as iconv(3) knows them; NULL for UNICODE_UNSEEN. */
const char *unicode_name(enum unicode_form form);
/* Finds a UTF-16 or UTF-32 form by name, ignoring case. Returns UNICODE_UNSEEN if there is none. */
enum unicode_form unicode_find(const char *name);

/* Appends UTF-16 or UTF-32 text to `out` as UTF-8, and advances *text. On success at most an
 * incomplete character is left. On ST_INVALID, *text starts at the invalid bytes. */
int unicode_decode(enum unicode_form form, struct slice *text, struct buffer *out);

/* Converts *text to UTF-8 without leading marks. The result may point into `room`. On ST_INVALID,
 * *text is the valid prefix. */
int unicode_open(struct slice *text, struct buffer *room);
