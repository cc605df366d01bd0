/* Asks the processor for memory that is needed soon. It is a hint, and reads nothing. */
#pragma once

#include <stddef.h>

#define PREFETCH_LINE_BYTES 64

static inline void prefetch_bytes(const void *begin, size_t bytes)
{
    if (bytes == 0)
        return;
    for (size_t at = 0; at < bytes; at += PREFETCH_LINE_BYTES)
        __builtin_prefetch((const char *)begin + at);
    __builtin_prefetch((const char *)begin + bytes - 1);
    __asm__ volatile(""); /* gcc drops calls of a function that only prefetches */
}
