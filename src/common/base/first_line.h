/* Extracts the first line of a text file, for files that hold a single word. */
#pragma once

#include "base/unicode.h"

/* Strips the line ending and any byte-order mark. */
static inline struct slice first_line(struct slice text)
{
    text = unicode_unmarked(text);
    size_t len = 0;
    while (len < text.len && text.data[len] != '\r' && text.data[len] != '\n')
        len++;
    return slice_make(text.data, len);
}
