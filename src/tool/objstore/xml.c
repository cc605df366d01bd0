#include "objstore/xml.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/status.h"
#include "base/unicode.h"

#define ENTITY_CHARS_MAX 10 /* &#x10FFFF; */

static void skip(struct slice *s, size_t bytes)
{
    *s = slice_make(s->data + bytes, s->len - bytes);
}

static bool begins(struct slice s, const char *text)
{
    size_t len = strlen(text);
    return s.len >= len && memcmp(s.data, text, len) == 0;
}

/* Advances *s past the next occurrence of `text`. */
static bool skip_behind(struct slice *s, const char *text)
{
    const uint8_t *at = memmem(s->data, s->len, text, strlen(text));
    if (at != NULL)
        skip(s, (size_t)(at - s->data) + strlen(text));
    return at != NULL;
}

static void skip_space(struct slice *s)
{
    while (s->len > 0 && isspace(s->data[0]))
        skip(s, 1);
}

/* --- texts --- */

/* `name`: the text between & and ; */
static int decode_entity(struct slice name, struct buffer *text)
{
    static const struct {
        const char *name;
        char stands_for;
    } entities[] = {{"amp", '&'}, {"lt", '<'}, {"gt", '>'}, {"quot", '"'}, {"apos", '\''}};
    for (size_t i = 0; i < ARRAY_SIZE(entities); i++) {
        if (slice_equal(name, slice_str(entities[i].name))) {
            buffer_append_u8(text, (uint8_t)entities[i].stands_for);
            return 0;
        }
    }
    char digits[ENTITY_CHARS_MAX + 1] = "", *end = digits;
    bool hex = begins(name, "#x");
    size_t at = hex ? 2 : 1;
    if (!begins(name, "#") || name.len <= at || !isxdigit(name.data[at]))
        return ST_CORRUPT;
    memcpy(digits, name.data + at, name.len - at);
    unsigned long code = strtoul(digits, &end, hex ? 16 : 10);
    if (*end != '\0' || code == 0 || code > 0x10ffff)
        return ST_CORRUPT;
    uint8_t bytes[4];
    bytes_put_u32(bytes, (uint32_t)code);
    struct slice character = slice_make(bytes, sizeof(bytes));
    return unicode_decode(UNICODE_UTF_32LE, &character, text);
}

static int decode(struct slice from, struct buffer *text)
{
    while (from.len > 0) {
        const uint8_t *entity = memchr(from.data, '&', from.len);
        size_t plain = entity == NULL ? from.len : (size_t)(entity - from.data);
        buffer_append(text, from.data, plain);
        skip(&from, plain);
        if (entity == NULL)
            break;
        size_t room = from.len < ENTITY_CHARS_MAX ? from.len : ENTITY_CHARS_MAX;
        const uint8_t *end = memchr(from.data, ';', room);
        if (end == NULL || decode_entity(slice_make(entity + 1, (size_t)(end - entity) - 1), text))
            return ST_CORRUPT;
        skip(&from, (size_t)(end - entity) + 1);
    }
    return 0;
}

/* --- elements --- */

static bool take_name(struct slice *s, struct slice *ret_name)
{
    size_t len = 0;
    while (len < s->len && !isspace(s->data[len]) && strchr("<>/=\"'&", s->data[len]) == NULL)
        len++;
    *ret_name = slice_make(s->data, len);
    skip(s, len);
    return len > 0;
}

/* Advances past the current tag's >. *ret_whole: the tag ended with />. */
static bool end_tag(struct slice *s, bool *ret_whole)
{
    uint8_t quote = 0, last = 0;
    while (s->len > 0) {
        uint8_t c = s->data[0];
        skip(s, 1);
        if (quote == 0 && c == '>') {
            *ret_whole = last == '/';
            return true;
        }
        if (quote == 0 && c == '<')
            return false;
        if (quote == 0 && (c == '"' || c == '\''))
            quote = c;
        else if (c == quote)
            quote = 0;
        last = c;
    }
    return false;
}

/* Whether </name> follows; it is skipped then. */
static bool closes(struct slice *s, struct slice name)
{
    struct slice rest = *s, closed;
    if (!begins(rest, "</"))
        return false;
    skip(&rest, 2);
    if (!take_name(&rest, &closed) || !slice_equal(closed, name))
        return false;
    skip_space(&rest);
    if (!begins(rest, ">"))
        return false;
    skip(&rest, 1);
    *s = rest;
    return true;
}

static int take_element(struct xml *x, struct buffer *text, struct slice *ret_name,
                        enum xml_part *ret_part)
{
    bool whole;
    skip(&x->rest, 1);
    if (x->ended || !take_name(&x->rest, ret_name) || !end_tag(&x->rest, &whole))
        return ST_CORRUPT;
    struct slice behind = x->rest;
    const uint8_t *next = behind.len > 0 ? memchr(behind.data, '<', behind.len) : NULL;
    size_t len = next != NULL ? (size_t)(next - behind.data) : 0;
    skip(&behind, len);
    if (whole || closes(&behind, *ret_name)) {
        int st = whole ? 0 : decode(slice_make(x->rest.data, len), text);
        x->rest = whole ? x->rest : behind;
        x->ended = x->depth == 0;
        *ret_part = XML_TEXT;
        return st;
    }
    if (x->depth == XML_DEPTH_MAX)
        return ST_CORRUPT;
    x->open[x->depth++] = *ret_name;
    *ret_part = XML_OPEN;
    return 0;
}

/* Skips white space, comments and processing instructions between elements. */
static int skip_between(struct slice *s)
{
    for (;;) {
        skip_space(s);
        const char *end = begins(*s, "<?") ? "?>" : begins(*s, "<!--") ? "-->" : NULL;
        if (end == NULL)
            return begins(*s, "<!") ? ST_CORRUPT : 0;
        if (!skip_behind(s, end))
            return ST_CORRUPT;
    }
}

int xml_next(struct xml *x, struct buffer *text, struct slice *ret_name, enum xml_part *ret_part)
{
    buffer_clear(text);
    int st = skip_between(&x->rest);
    if (st < 0)
        return st;
    if (x->rest.len == 0 && x->ended) {
        *ret_part = XML_DONE;
        return 0;
    }
    if (x->depth > 0 && closes(&x->rest, x->open[x->depth - 1])) {
        *ret_name = x->open[--x->depth];
        x->ended = x->depth == 0;
        *ret_part = XML_CLOSE;
        return 0;
    }
    return begins(x->rest, "<") ? take_element(x, text, ret_name, ret_part) : ST_CORRUPT;
}
