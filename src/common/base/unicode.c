#include "base/unicode.h"

#include <strings.h>

#include "base/check.h"
#include "base/status.h"

#define CHARACTER_MAX 0x10ffff
/* Each range has 1024 code units. A high and a low surrogate together encode one character. */
#define HIGH_SURROGATE 0xd800
#define LOW_SURROGATE  0xdc00

static const struct {
    const char *name;
    size_t mark_bytes;
    char mark[5];
} forms[] = {
    [UNICODE_UTF_8] = {"UTF-8", 3, "\xef\xbb\xbf"},
    [UNICODE_UTF_16LE] = {"UTF-16LE", 2, "\xff\xfe"},
    [UNICODE_UTF_16BE] = {"UTF-16BE", 2, "\xfe\xff"},
    [UNICODE_UTF_32LE] = {"UTF-32LE", 4, "\xff\xfe\0\0"},
    [UNICODE_UTF_32BE] = {"UTF-32BE", 4, "\0\0\xfe\xff"},
};

/* Whether the text begins with two Latin characters in UTF-16. */
static bool begins_wide(struct slice head, bool little)
{
    for (size_t i = 0; i < 4; i++) {
        if (head.len < 4 || (head.data[i] == 0) != (little == (i % 2 == 1)))
            return false;
    }
    return true;
}

enum unicode_form unicode_detect(struct slice head, size_t *ret_mark_bytes)
{
    /* the longest first: the mark of UTF-32LE begins with that of UTF-16LE */
    for (unsigned i = ARRAY_SIZE(forms); --i > UNICODE_UNSEEN;) {
        *ret_mark_bytes = forms[i].mark_bytes;
        if (head.len >= *ret_mark_bytes && memcmp(head.data, forms[i].mark, *ret_mark_bytes) == 0)
            return (enum unicode_form)i;
    }
    *ret_mark_bytes = 0;
    return begins_wide(head, true)    ? UNICODE_UTF_16LE
           : begins_wide(head, false) ? UNICODE_UTF_16BE
                                      : UNICODE_UNSEEN;
}

const char *unicode_name(enum unicode_form form)
{
    return forms[form].name;
}

enum unicode_form unicode_find(const char *name)
{
    for (unsigned i = UNICODE_UTF_16LE; i < ARRAY_SIZE(forms); i++) {
        if (strcasecmp(name, forms[i].name) == 0)
            return (enum unicode_form)i;
    }
    return UNICODE_UNSEEN;
}

static bool is_surrogate(uint32_t c, uint32_t first)
{
    return c >= first && c < first + 1024;
}

/* Decodes the first character of `text`, which must hold at least one code unit. Returns its length
 * in bytes, or 0 if it is incomplete. */
static size_t take(enum unicode_form form, struct slice text, uint32_t *ret_character)
{
    const uint8_t *p = text.data;
    bool little = form == UNICODE_UTF_16LE || form == UNICODE_UTF_32LE;
    if (form >= UNICODE_UTF_32LE) {
        *ret_character = little ? bytes_get_u32(p) : bytes_get_be32(p);
        return 4;
    }
    uint32_t high = little ? bytes_get_u16(p) : bytes_get_be16(p);
    *ret_character = high;
    if (!is_surrogate(high, HIGH_SURROGATE))
        return 2;
    if (text.len < 4)
        return 0;
    uint32_t low = little ? bytes_get_u16(p + 2) : bytes_get_be16(p + 2);
    if (is_surrogate(low, LOW_SURROGATE))
        *ret_character = 0x10000 + ((high - HIGH_SURROGATE) << 10) + (low - LOW_SURROGATE);
    return 4;
}

static void append(struct buffer *out, uint32_t c)
{
    uint8_t *to = buffer_reserve(out, 4);
    unsigned more = c < 0x80 ? 0 : c < 0x800 ? 1 : c < 0x10000 ? 2 : 3; /* continuation bytes */
    static const uint8_t first[] = {0, 0xc0, 0xe0, 0xf0};
    to[0] = (uint8_t)(first[more] | c >> (6 * more));
    for (unsigned i = 1; i <= more; i++)
        to[i] = (uint8_t)(0x80 | (c >> (6 * (more - i)) & 0x3f));
    out->len += more + 1;
}

int unicode_decode(enum unicode_form form, struct slice *text, struct buffer *out)
{
    const size_t unit = form >= UNICODE_UTF_32LE ? 4 : 2;
    CHECK(form > UNICODE_UTF_8);
    while (text->len >= unit) {
        uint32_t c = 0;
        size_t taken = take(form, *text, &c);
        if (taken == 0)
            break;
        if (c > CHARACTER_MAX || is_surrogate(c, HIGH_SURROGATE) || is_surrogate(c, LOW_SURROGATE))
            return ST_INVALID;
        append(out, c);
        *text = slice_make(text->data + taken, text->len - taken);
    }
    return 0;
}

int unicode_open(struct slice *text, struct buffer *room)
{
    size_t mark_bytes;
    int st = 0;
    enum unicode_form form = unicode_detect(*text, &mark_bytes);
    if (form > UNICODE_UTF_8) {
        struct slice rest = slice_make(text->data + mark_bytes, text->len - mark_bytes);
        buffer_clear(room);
        st = unicode_decode(form, &rest, room);
        st = rest.len > 0 ? ST_INVALID : st;
        *text = buffer_slice(room);
    }
    for (size_t len = text->len + 1; text->len < len;) { /* some programs write two marks */
        len = text->len;
        *text = unicode_unmarked(*text);
    }
    return st;
}
