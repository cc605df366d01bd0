/* The reader of users' text files: bytes become UTF-8, and UTF-8 becomes lines.
 *
 * A byte-order mark names the encoding, and iconv(3) converts it. Without a mark the bytes are
 * taken as UTF-8. They are not validated, since a password or a path may be any bytes. Nothing is
 * guessed. file/text_file.h reads the bytes from a path. */
#pragma once

#include <iconv.h>

#include "base/buffer.h"

#define TEXT_MARK_BYTES_MAX 4
#define TEXT_WHY_BYTES      200 /* a cause and its remedy, to follow "FILE: " */

/* Returns iconv's name for the encoding whose mark begins `head`, or NULL if there is no mark. */
const char *text_mark(struct slice head, size_t *ret_mark_bytes);
/* Whether `head` begins with the mark of UTF-16 or UTF-32. */
bool text_is_wide(struct slice head);
/* Strips leading UTF-8 marks. In concatenated files, any line may begin with one. */
struct slice text_unmarked(struct slice text);

/* Appends *in to `out` as converted, and advances *in. On success at most an incomplete character
 * is left. On ST_INVALID, *in starts at the invalid bytes. */
int text_convert(iconv_t converter, struct slice *in, struct buffer *out);

/* Appends a whole file to `out` as UTF-8, without its mark. Returns 0, or ST_INVALID with `why`. */
int text_decode(struct slice bytes, struct buffer *out, char why[TEXT_WHY_BYTES]);
/* Like text_decode(), and also refuses a NUL. `why` never quotes the file. */
int text_read(struct slice bytes, struct buffer *out, char why[TEXT_WHY_BYTES]);

/* Takes the next line from *rest, and returns it without marks and without its LF, CRLF or CR. */
struct slice text_line(struct slice *rest);
