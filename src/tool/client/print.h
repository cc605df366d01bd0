/* Writes a buffer to a stream. An empty buffer may have no memory, and fwrite() takes no NULL. */
#pragma once

#include <stdbool.h>
#include <stdio.h>

#include "base/buffer.h"

/* Returns false if the stream has failed. */
static inline bool print_buffer(FILE *to, const struct buffer *text)
{
    return text->len == 0 || fwrite(text->data, 1, text->len, to) == text->len;
}
