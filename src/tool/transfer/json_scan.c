#include "transfer/json_scan.h"

#include <ctype.h>

#include "base/utf8.h"

struct scan {
    struct slice text;
    size_t at;
    const char *why;                       /* what is wrong at `at`; NULL: nothing */
    uint64_t objects[JSON_DEPTH_MAX / 64]; /* a bit for each open value: 1 is an object */
    unsigned depth;
};

static int peek(const struct scan *s)
{
    return s->at < s->text.len ? s->text.data[s->at] : -1;
}

static void skip_space(struct scan *s)
{
    while (s->at < s->text.len && memchr(" \t\r\n", s->text.data[s->at], 4) != NULL)
        s->at++;
}

static bool fail(struct scan *s, const char *why)
{
    s->why = why;
    return false;
}

static int hex4(const uint8_t *p)
{
    int value = 0;
    for (int i = 0; i < 4; i++) {
        if (!isxdigit(p[i]))
            return -1;
        value = value * 16 + (isdigit(p[i]) ? p[i] - '0' : tolower(p[i]) - 'a' + 10);
    }
    return value;
}

/* Consumes the escape after a backslash. Surrogates must come in pairs. */
static bool take_escape(struct scan *s)
{
    const uint8_t *p = s->text.data + s->at;
    size_t left = s->text.len - s->at;
    if (left > 0 && p[0] != 'u' && memchr("\"\\/bfnrt", p[0], 8) != NULL) {
        s->at++;
        return true;
    }
    int first = left >= 5 && p[0] == 'u' ? hex4(p + 1) : -1;
    if (first < 0)
        return fail(s, "an escape that JSON does not have");
    s->at += 5;
    if (first < 0xd800 || first > 0xdfff)
        return true;
    int second = left >= 11 && p[5] == '\\' && p[6] == 'u' ? hex4(p + 7) : -1;
    if (first > 0xdbff || second < 0xdc00 || second > 0xdfff)
        return fail(s, "half of a surrogate pair");
    s->at += 6;
    return true;
}

static bool take_string(struct scan *s)
{
    if (peek(s) != '"')
        return fail(s, "a name in double quotes is missing");
    for (s->at++;;) {
        size_t from = s->at;
        while (s->at < s->text.len && s->text.data[s->at] >= 0x20 && s->text.data[s->at] != '"' &&
               s->text.data[s->at] != '\\')
            s->at++;
        if (utf8_valid_bytes(slice_make(s->text.data + from, s->at - from)) != s->at - from)
            return fail(s, "bytes that are not UTF-8");
        int c = peek(s);
        if (c < 0)
            return fail(s, "a text that does not end");
        if (c < 0x20)
            return fail(s, "a control character inside a text");
        s->at++;
        if (c == '"')
            return true;
        if (!take_escape(s))
            return false;
    }
}

static size_t take_digits(struct scan *s)
{
    size_t from = s->at;
    while (isdigit(peek(s)))
        s->at++;
    return s->at - from;
}

static bool take_number(struct scan *s)
{
    static const char why[] = "neither a text, a number, true, false, null, an object nor an array";
    s->at += peek(s) == '-';
    bool zero = peek(s) == '0';
    size_t digits = take_digits(s);
    if (digits == 0 || (zero && digits > 1))
        return fail(s, digits ? "a number with a leading zero" : why);
    if (peek(s) == '.') {
        s->at++;
        if (take_digits(s) == 0)
            return fail(s, "a number without digits after its point");
    }
    if (peek(s) == 'e' || peek(s) == 'E') {
        s->at++;
        s->at += peek(s) == '-' || peek(s) == '+';
        if (take_digits(s) == 0)
            return fail(s, "a number without an exponent");
    }
    return true;
}

static bool take_scalar(struct scan *s)
{
    static const char *const words[] = {"true", "false", "null"};
    if (peek(s) == '"')
        return take_string(s);
    for (size_t i = 0; i < 3; i++) {
        size_t len = strlen(words[i]);
        if (s->text.len - s->at >= len && memcmp(s->text.data + s->at, words[i], len) == 0) {
            s->at += len;
            return true;
        }
    }
    return take_number(s);
}

static bool in_object(const struct scan *s)
{
    unsigned i = s->depth - 1;
    return (s->objects[i / 64] >> (i % 64)) & 1;
}

static bool open(struct scan *s, bool object)
{
    if (s->depth == JSON_DEPTH_MAX)
        return fail(s, "too many objects and arrays inside one another");
    uint64_t bit = UINT64_C(1) << (s->depth % 64);
    uint64_t *word = &s->objects[s->depth++ / 64];
    *word = object ? *word | bit : *word & ~bit;
    s->at++;
    return true;
}

/* Consumes a member's name and colon, if the innermost open value is an object. */
static bool take_name(struct scan *s, struct slice *ret_name)
{
    skip_space(s);
    if (!in_object(s))
        return true;
    size_t from = s->at;
    if (!take_string(s))
        return false;
    *ret_name = slice_make(s->text.data + from, s->at - from);
    skip_space(s);
    if (peek(s) != ':')
        return fail(s, "a colon is missing");
    s->at++;
    skip_space(s);
    return true;
}

/* Consumes one value, including nested ones. Not recursive: each nesting level takes one bit. */
static bool take_value(struct scan *s)
{
    unsigned outside = s->depth;
    struct slice ignored;
    for (;;) {
        int c = peek(s);
        if (c == '{' || c == '[') {
            if (!open(s, c == '{'))
                return false;
            skip_space(s);
            if (peek(s) != (c == '{' ? '}' : ']')) {
                if (!take_name(s, &ignored))
                    return false;
                continue;
            }
        } else if (!take_scalar(s)) {
            return false;
        }
        for (;;) { /* after a value come closing brackets or a comma */
            if (s->depth == outside)
                return true;
            skip_space(s);
            c = peek(s);
            if (c == ',')
                break;
            if (c != (in_object(s) ? '}' : ']'))
                return fail(s, c < 0 ? "it is cut off" : "a comma or a bracket is missing");
            s->at++;
            s->depth--;
        }
        s->at++;
        if (!take_name(s, &ignored))
            return false;
    }
}

static int take_fields(struct scan *s, json_visit visit, void *ctx, struct failure *failure)
{
    int st = 0;
    struct slice name = {0};
    open(s, true);
    skip_space(s);
    if (peek(s) == '}')
        s->at++;
    else
        for (;;) {
            if (!take_name(s, &name))
                return ST_INVALID;
            size_t from = s->at;
            if (!take_value(s))
                return ST_INVALID;
            st = st < 0 ? st
                        : visit(ctx, name, slice_make(s->text.data + from, s->at - from), failure);
            skip_space(s);
            int c = peek(s);
            if (c != ',' && c != '}') {
                fail(s, c < 0 ? "it is cut off" : "a comma or a bracket is missing");
                return ST_INVALID;
            }
            s->at++;
            if (c == '}')
                break;
        }
    skip_space(s);
    if (s->at < s->text.len)
        fail(s, "there is more text after the object");
    return s->why ? ST_INVALID : st;
}

int json_scan(struct slice text, json_visit visit, void *ctx, struct failure *failure)
{
    struct scan s = {.text = text};
    skip_space(&s);
    if (peek(&s) == '{') {
        int st = take_fields(&s, visit, ctx, failure);
        if (s.why == NULL)
            return st;
    } else if (take_value(&s)) {
        return failure_set(failure, ST_INVALID, "not a JSON object");
    }
    return failure_set(failure, ST_INVALID, "not JSON: byte %zu: %s", s.at + 1, s.why);
}

static int ignore(void *ctx, struct slice name, struct slice value, struct failure *failure)
{
    return 0;
}

int json_check(struct slice text, struct failure *failure)
{
    return json_scan(text, ignore, NULL, failure);
}

int json_scan_member(struct slice text, struct failure *failure, struct slice *ret_name,
                     struct slice *ret_value)
{
    struct scan s = {.text = text, .objects = {1}, .depth = 1};
    struct slice name = {0};
    bool named = take_name(&s, &name);
    size_t from = s.at;
    if (named && take_value(&s)) {
        struct slice value = slice_make(text.data + from, s.at - from);
        skip_space(&s);
        if (s.at == text.len) {
            *ret_name = name;
            *ret_value = value;
            return 0;
        }
        fail(&s, "a comma is missing");
    }
    return failure_set(failure, ST_INVALID, "not JSON: byte %zu: %s", s.at + 1, s.why);
}

/* ---- text that is already validated ---- */

bool json_take_item(struct slice *rest, struct slice *ret_item)
{
    struct scan s = {.text = *rest};
    skip_space(&s);
    if (peek(&s) != '[' && peek(&s) != ',')
        return false;
    s.at++;
    skip_space(&s);
    size_t from = s.at;
    if (peek(&s) == ']' || !take_value(&s))
        return false;
    *ret_item = slice_make(rest->data + from, s.at - from);
    *rest = slice_make(rest->data + s.at, rest->len - s.at);
    return true;
}

static void append_utf8(struct buffer *out, uint32_t c)
{
    if (c < 0x80) {
        buffer_append_u8(out, (uint8_t)c);
        return;
    }
    int more = c < 0x800 ? 1 : c < 0x10000 ? 2 : 3;
    buffer_append_u8(out, (uint8_t)((0xff00 >> (more + 1)) | (c >> (6 * more))));
    while (more-- > 0)
        buffer_append_u8(out, (uint8_t)(0x80 | ((c >> (6 * more)) & 0x3f)));
}

void json_append_string(struct buffer *out, struct slice string)
{
    static const char letters[] = "bfnrt", bytes[] = "\b\f\n\r\t";
    const uint8_t *p = string.data + 1, *end = string.data + string.len - 1;
    while (p < end) {
        const uint8_t *escape = memchr(p, '\\', (size_t)(end - p));
        const uint8_t *stop = escape ? escape : end;
        buffer_append(out, p, (size_t)(stop - p));
        if (escape == NULL)
            return;
        p = escape + 2;
        const char *letter = strchr(letters, escape[1]);
        if (escape[1] != 'u') {
            buffer_append_u8(out, letter ? (uint8_t)bytes[letter - letters] : escape[1]);
            continue;
        }
        uint32_t c = (uint32_t)hex4(p);
        p += 4;
        if (c >= 0xd800 && c <= 0xdfff) {
            c = 0x10000 + ((c - 0xd800) << 10) + ((uint32_t)hex4(p + 2) - 0xdc00);
            p += 6;
        }
        append_utf8(out, c);
    }
}

void json_append_compact(struct buffer *out, struct slice value)
{
    bool inside = false;
    size_t from = 0;
    for (size_t i = 0; i < value.len; i++) {
        uint8_t c = value.data[i];
        if (inside) {
            i += c == '\\';
            inside = c != '"';
            continue;
        }
        inside = c == '"';
        if (memchr(" \t\r\n", c, 4) == NULL)
            continue;
        buffer_append(out, value.data + from, i - from);
        from = i + 1;
    }
    buffer_append(out, value.data + from, value.len - from);
}
