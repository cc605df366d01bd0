/* Quotes bytes as one word of an inline command, which resp_split_line() reads back. */
#pragma once

#include "base/buffer.h"

/* Appends `bytes` in double quotes, escaping everything but printable ASCII. Stops once `out` is
 * `len_max` long. Returns the number of input bytes consumed. */
size_t resp_quote(struct buffer *out, struct slice bytes, size_t len_max);
