/* Converts text to UTF-8 in chunks, from an encoding that iconv(3) knows by name. */
#pragma once

#include <stdbool.h>

#include "base/buffer.h"
#include "client/failure.h"

struct decoder;

int decoder_create(const char *encoding, struct failure *failure, struct decoder **ret_decoder);
void decoder_free(struct decoder *decoder); /* NULL is allowed */

/* Appends `in` as UTF-8. An incomplete final character is kept for the next call; `last` means that
 * no call follows. Returns ST_INVALID at invalid bytes, after appending the text before them. */
int decoder_feed(struct decoder *decoder, struct slice in, bool last, struct buffer *out,
                 struct failure *failure);
