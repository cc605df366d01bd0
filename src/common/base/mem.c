#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/oom.h"

#define LAZY_BYTES_MIN (128u << 10)

void *mem_alloc(size_t bytes)
{
    void *p = malloc(bytes ? bytes : 1);
    if (unlikely(p == NULL))
        oom_stop(bytes);
    return p;
}

/* Of what is larger than some 16 KiB jemalloc's calloc() gives the pages back to the system and has
 * it make zeroed ones, a fault each: 200 us for 64 KiB that take 1 us to overwrite, as measured on
 * a virtual machine. That is worth it where most of a large array stays untouched, and the server
 * keeps less of the memory that it freed. */
void *mem_zalloc(size_t bytes)
{
    if (bytes < LAZY_BYTES_MIN) {
        void *written = mem_alloc(bytes);
        memset(written, 0, bytes);
        return written;
    }
    void *p = calloc(1, bytes);
    if (unlikely(p == NULL))
        oom_stop(bytes);
    return p;
}

void *mem_realloc(void *p, size_t bytes)
{
    CHECK(bytes > 0);
    void *grown = realloc(p, bytes);
    if (unlikely(grown == NULL))
        oom_stop(bytes);
    return grown;
}

void *mem_dup(const void *p, size_t bytes)
{
    void *copy = mem_alloc(bytes);
    if (bytes > 0)
        memcpy(copy, p, bytes);
    return copy;
}

char *mem_strdup(const char *text)
{
    return mem_dup(text, strlen(text) + 1);
}

void mem_auto_free(void *pointer_to_pointer)
{
    free(*(void **)pointer_to_pointer);
}
