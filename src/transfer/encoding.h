/* Text of any encoding as UTF-8, in portions. Which encoding a text is in, its first bytes may show
 * (base/unicode.h); a code page has to be said, by a name that iconv(3) knows. */
#pragma once

#include <stdbool.h>

#include "base/buffer.h"
#include "client/failure.h"

struct decoder;

int decoder_create(const char *encoding, struct failure *failure, struct decoder **ret_decoder);
void decoder_free(struct decoder *decoder); /* NULL is allowed */

/* Appends `in` as UTF-8. A character whose last bytes are not there yet is kept for the next call;
 * with `last` there is none. ST_INVALID: bytes that are no text of this encoding; what stands
 * before them was appended. */
int decoder_feed(struct decoder *decoder, struct slice in, bool last, struct buffer *out,
                 struct failure *failure);
