/* A slice: bytes that somebody else owns. A plain value; it never owns or frees. */
#pragma once

#include <ctype.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <strings.h>

struct slice {
    const uint8_t *data;
    size_t len;
};

static inline struct slice slice_make(const void *data, size_t len)
{
    return (struct slice){.data = (const uint8_t *)data, .len = len};
}

static inline struct slice slice_str(const char *text)
{
    return slice_make(text, strlen(text));
}

static inline bool slice_equal(struct slice a, struct slice b)
{
    return a.len == b.len && (a.len == 0 || memcmp(a.data, b.data, a.len) == 0);
}

/* In any case of its ASCII letters, as words of commands and settings are written. */
static inline bool slice_is_word(struct slice s, const char *word)
{
    return s.len == strlen(word) &&
           (s.len == 0 || strncasecmp((const char *)s.data, word, s.len) == 0);
}

/* Byte order of memcmp, the shorter first among equals: the order of keys everywhere in Torc. */
static inline int slice_compare(struct slice a, struct slice b)
{
    size_t n = a.len < b.len ? a.len : b.len;
    int order = n == 0 ? 0 : memcmp(a.data, b.data, n);
    if (order != 0)
        return order;
    return a.len < b.len ? -1 : a.len > b.len;
}

/* Takes the next of the words between white space; empty: there is none. */
static inline struct slice slice_word(struct slice *rest)
{
    while (rest->len > 0 && isspace(rest->data[0]))
        *rest = slice_make(rest->data + 1, rest->len - 1);
    size_t len = 0;
    while (len < rest->len && !isspace(rest->data[len]))
        len++;
    struct slice word = slice_make(rest->data, len);
    if (len > 0) /* an empty slice's data may be NULL */
        *rest = slice_make(rest->data + len, rest->len - len);
    return word;
}
