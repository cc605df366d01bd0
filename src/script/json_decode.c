/* Parts of this file follow lua-cjson.
 *
 * Copyright (c) 2010-2012 Mark Pulford <mark@kyne.com.au>
 *
 * Permission is hereby granted, free of charge, to any person obtaining a copy of this software
 * and associated documentation files (the "Software"), to deal in the Software without
 * restriction, including without limitation the rights to use, copy, modify, merge, publish,
 * distribute, sublicense, and/or sell copies of the Software, and to permit persons to whom the
 * Software is furnished to do so, subject to the following conditions:
 *
 * The above copyright notice and this permission notice shall be included in all copies or
 * substantial portions of the Software.
 *
 * THE SOFTWARE IS PROVIDED "AS IS", WITHOUT WARRANTY OF ANY KIND, EXPRESS OR IMPLIED, INCLUDING
 * BUT NOT LIMITED TO THE WARRANTIES OF MERCHANTABILITY, FITNESS FOR A PARTICULAR PURPOSE AND
 * NONINFRINGEMENT. IN NO EVENT SHALL THE AUTHORS OR COPYRIGHT HOLDERS BE LIABLE FOR ANY CLAIM,
 * DAMAGES OR OTHER LIABILITY, WHETHER IN AN ACTION OF CONTRACT, TORT OR OTHERWISE, ARISING FROM,
 * OUT OF OR IN CONNECTION WITH THE SOFTWARE OR THE USE OR OTHER DEALINGS IN THE SOFTWARE. */

/* cjson.decode(): compatible with lua-cjson 2.1, including its error messages.
 *
 * Lua strings are NUL-terminated, and parsing stops at a NUL. So one character of lookahead is
 * always safe. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "script/json.h"
#include "script/state.h"

enum token {
    T_OBJ_BEGIN,
    T_OBJ_END,
    T_ARR_BEGIN,
    T_ARR_END,
    T_STRING,
    T_NUMBER,
    T_BOOLEAN,
    T_NULL,
    T_COLON,
    T_COMMA,
    T_END,
    T_ERROR,
};

struct reader {
    lua_State *L;
    struct script *s;
    const struct json_config *config;
    const char *start, *at;
    int depth;
    /* the current token */
    enum token token;
    const char *token_at;
    const char *error; /* T_ERROR: what is wrong */
    double number;     /* T_NUMBER, T_BOOLEAN */
    struct slice text; /* T_STRING: points into the input or s->text; valid until the next token */
};

static void push_value(struct reader *r);

static void fail(struct reader *r, const char *expected)
{
    static const char *const names[] = {"T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END",
                                        "T_STRING",    "T_NUMBER",  "T_BOOLEAN",   "T_NULL",
                                        "T_COLON",     "T_COMMA",   "T_END"};
    luaL_error(r->L, "Expected %s but found %s at character %d", expected,
               r->token == T_ERROR ? r->error : names[r->token], (int)(r->token_at - r->start) + 1);
}

static void wrong(struct reader *r, const char *error)
{
    r->token = T_ERROR;
    r->token_at = r->at;
    r->error = error;
}

/* --- strings --- */

/* The code unit of \uXXXX, or -1. */
static int read_unit(const char *at)
{
    int unit = 0;
    if (at[0] != '\\' || at[1] != 'u')
        return -1;
    for (int i = 2; i < 6; i++) {
        char c = at[i], lower = (char)(c | 0x20);
        if (c >= '0' && c <= '9')
            unit = unit << 4 | (c - '0');
        else if (lower >= 'a' && lower <= 'f')
            unit = unit << 4 | (lower - 'a' + 10);
        else
            return -1;
    }
    return unit;
}

/* Decodes \uXXXX, or a surrogate pair, and appends it as UTF-8. */
static bool read_unicode(struct reader *r, struct text *out)
{
    int code = read_unit(r->at);
    if (code < 0)
        return false;
    r->at += 6;
    if ((code & 0xf800) == 0xd800) {
        int low = (code & 0x400) == 0 ? read_unit(r->at) : -1;
        if ((low & ~0x3ff) != 0xdc00) {
            r->at -= 6;
            return false;
        }
        r->at += 6;
        code = 0x10000 + ((code & 0x3ff) << 10 | (low & 0x3ff));
    }
    char *to = text_reserve(r->L, out, 4);
    int more = code < 0x80 ? 0 : code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
    static const int lead[] = {0, 0xc0, 0xe0, 0xf0};
    to[0] = (char)(lead[more] | code >> (6 * more));
    for (int i = 1; i <= more; i++)
        to[i] = (char)(0x80 | (code >> (6 * (more - i)) & 0x3f));
    out->len += (size_t)more + 1;
    return true;
}

static void read_escaped(struct reader *r, const char *from)
{
    static const char escapes[] = "\"\"\\\\//b\bt\tn\nf\fr\r";
    struct text *out = &r->s->text;
    out->len = 0;
    text_append(r->L, out, from, (size_t)(r->at - from));
    for (; *r->at != '"'; r->at++) {
        script_step(r->L, r->s, 1);
        if (*r->at == '\0') {
            wrong(r, "unexpected end of string");
            return;
        }
        if (*r->at != '\\') {
            text_append_char(r->L, out, *r->at);
            continue;
        }
        if (r->at[1] == 'u') {
            if (!read_unicode(r, out)) {
                wrong(r, "invalid unicode escape code");
                return;
            }
            r->at--;
            continue;
        }
        const char *escape = escapes;
        while (*escape != '\0' && *escape != r->at[1])
            escape += 2;
        if (*escape == '\0') {
            wrong(r, "invalid escape code");
            return;
        }
        text_append_char(r->L, out, escape[1]);
        r->at++;
    }
    r->at++;
    r->text = slice_make(out->data, out->len);
}

static void read_string(struct reader *r)
{
    r->token = T_STRING;
    const char *from = ++r->at;
    r->at += strcspn(from, "\"\\");
    script_step(r->L, r->s, (unsigned)((r->at - from) / 16));
    if (*r->at != '"') {
        read_escaped(r, from);
        return;
    }
    r->text = slice_make(from, (size_t)(r->at - from));
    r->at++;
}

/* --- other tokens --- */

/* Whether this is a number that strtod(3) accepts but JSON forbids. */
static bool is_invalid_number(const char *at)
{
    if (*at == '+')
        return true;
    at += *at == '-';
    if (*at == '0')
        return (at[1] | 0x20) == 'x' || (at[1] >= '0' && at[1] <= '9');
    return strncasecmp(at, "inf", 3) == 0 || strncasecmp(at, "nan", 3) == 0;
}

static void read_number(struct reader *r)
{
    r->token = T_NUMBER;
    const char *at = r->at + (*r->at == '-');
    int64_t whole = 0;
    int digits = 0;
    for (; *at >= '0' && *at <= '9' && digits < 16; digits++)
        whole = whole * 10 + (*at++ - '0');
    bool plain = digits > 0 && digits < 16 && whole > 0 && *at != '.' && (*at | 0x20) != 'e';
    if (plain) {
        r->number = (double)(*r->at == '-' ? -whole : whole);
        r->at = at;
        return;
    }
    char *end;
    r->number = strtod(r->at, &end);
    if (end == r->at) {
        wrong(r, "invalid number");
        return;
    }
    script_step(r->L, r->s, (unsigned)((end - r->at) / 16) + 10);
    r->at = end;
}

static bool read_word(struct reader *r, const char *word, enum token token, double number)
{
    size_t len = strlen(word);
    if (strncmp(r->at, word, len) != 0)
        return false;
    r->at += len;
    r->token = token;
    r->number = number;
    return true;
}

static void next(struct reader *r)
{
    static const char single[] = "{}[]:,";
    static const enum token tokens[] = {T_OBJ_BEGIN, T_OBJ_END, T_ARR_BEGIN,
                                        T_ARR_END,   T_COLON,   T_COMMA};
    size_t space = strspn(r->at, " \t\n\r");
    script_step(r->L, r->s, (unsigned)(space / 8) + 2);
    r->at += space;
    r->token_at = r->at;
    char c = *r->at;
    const char *found = c != '\0' ? strchr(single, c) : NULL;
    if (c == '\0') {
        r->token = T_END;
    } else if (c == '"') {
        read_string(r);
    } else if (found != NULL) {
        r->token = tokens[found - single];
        r->at++;
    } else if (c == '-' || (c >= '0' && c <= '9')) {
        if (!r->config->decode_invalid && is_invalid_number(r->at))
            wrong(r, "invalid number");
        else
            read_number(r);
    } else if (!read_word(r, "true", T_BOOLEAN, 1) && !read_word(r, "false", T_BOOLEAN, 0) &&
               !read_word(r, "null", T_NULL, 0)) {
        if (r->config->decode_invalid && is_invalid_number(r->at))
            read_number(r);
        else
            wrong(r, "invalid token");
    }
}

/* --- values --- */

static void descend(struct reader *r)
{
    r->depth++;
    if (r->depth > r->config->decode_depth_max || !lua_checkstack(r->L, 3))
        luaL_error(r->L, "Found too many nested data structures (%d) at character %d", r->depth,
                   (int)(r->at - r->start));
    lua_newtable(r->L);
    next(r);
}

/* Returns false after the last element. */
static bool next_element(struct reader *r, enum token end, const char *expected)
{
    next(r);
    if (r->token == end)
        return false;
    if (r->token != T_COMMA)
        fail(r, expected);
    next(r);
    return true;
}

static void push_object(struct reader *r)
{
    descend(r);
    if (r->token != T_OBJ_END)
        do {
            if (r->token != T_STRING)
                fail(r, "object key string");
            lua_pushlstring(r->L, (const char *)r->text.data, r->text.len);
            next(r);
            if (r->token != T_COLON)
                fail(r, "colon");
            next(r);
            push_value(r);
            lua_rawset(r->L, -3);
        } while (next_element(r, T_OBJ_END, "comma or object end"));
    r->depth--;
}

static void push_array(struct reader *r)
{
    descend(r);
    int count = 0;
    if (r->token != T_ARR_END)
        do {
            push_value(r);
            lua_rawseti(r->L, -2, ++count);
        } while (next_element(r, T_ARR_END, "comma or array end"));
    r->depth--;
}

static void push_value(struct reader *r)
{
    switch (r->token) {
    case T_STRING:
        lua_pushlstring(r->L, (const char *)r->text.data, r->text.len);
        break;
    case T_NUMBER:
        lua_pushnumber(r->L, r->number);
        break;
    case T_BOOLEAN:
        lua_pushboolean(r->L, r->number != 0);
        break;
    case T_NULL:
        lua_pushlightuserdata(r->L, NULL);
        break;
    case T_OBJ_BEGIN:
        push_object(r);
        break;
    case T_ARR_BEGIN:
        push_array(r);
        break;
    default:
        fail(r, "value");
    }
}

int json_decode(lua_State *L)
{
    luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
    size_t len;
    const char *text = luaL_checklstring(L, 1, &len);
    if (len >= 2 && (text[0] == '\0' || text[1] == '\0'))
        return luaL_error(L, "JSON parser does not support UTF-16 or UTF-32");
    struct reader r = {.L = L,
                       .s = script_of(L),
                       .config = lua_touserdata(L, lua_upvalueindex(1)),
                       .start = text,
                       .at = text};
    next(&r);
    push_value(&r);
    next(&r);
    if (r.token != T_END)
        fail(&r, "the end");
    return 1;
}
