/* Parts of this file are derived from Lua 5.1:
 *
 * Copyright (C) 1994-2012 Lua.org, PUC-Rio.
 *
 * Permission is hereby granted, free of charge, to any person obtaining a
 * copy of this software and associated documentation files (the "Software"),
 * to deal in the Software without restriction, including without limitation
 * the rights to use, copy, modify, merge, publish, distribute, sublicense,
 * and/or sell copies of the Software, and to permit persons to whom the
 * Software is furnished to do so, subject to the following conditions:
 *
 * The above copyright notice and this permission notice shall be included in
 * all copies or substantial portions of the Software.
 *
 * THE SOFTWARE IS PROVIDED "AS IS", WITHOUT WARRANTY OF ANY KIND, EXPRESS OR
 * IMPLIED, INCLUDING BUT NOT LIMITED TO THE WARRANTIES OF MERCHANTABILITY,
 * FITNESS FOR A PARTICULAR PURPOSE AND NONINFRINGEMENT. IN NO EVENT SHALL THE
 * AUTHORS OR COPYRIGHT HOLDERS BE LIABLE FOR ANY CLAIM, DAMAGES OR OTHER
 * LIABILITY, WHETHER IN AN ACTION OF CONTRACT, TORT OR OTHERWISE, ARISING
 * FROM, OUT OF OR IN CONNECTION WITH THE SOFTWARE OR THE USE OR OTHER
 * DEALINGS IN THE SOFTWARE. */

#include "script/match.h"

#include <ctype.h>

static const char *match(struct match *m, const char *at, const char *p);

void match_init(struct match *m, lua_State *L, struct slice text)
{
    m->L = L;
    m->s = script_of(L);
    m->text = (const char *)text.data;
    m->end = m->text + text.len;
    m->depth = 0;
    m->count = 0;
}

/* --- single characters --- */

/* Returns the end of the single-character item that starts at p: x, %x or [set]. */
static const char *item_end(struct match *m, const char *p)
{
    char first = *p++;
    if (first == '%') {
        if (*p == '\0')
            luaL_error(m->L, "malformed pattern (ends with '%%')");
        return p + 1;
    }
    if (first != '[')
        return p;
    if (*p == '^')
        p++;
    do { /* a leading ] is a member of the set */
        if (*p == '\0')
            luaL_error(m->L, "malformed pattern (missing ']')");
        if (*p++ == '%' && *p != '\0')
            p++;
    } while (*p != ']');
    return p + 1;
}

static bool in_class(int c, int class)
{
    bool in;
    switch (tolower(class)) {
    case 'a':
        in = isalpha(c) != 0;
        break;
    case 'c':
        in = iscntrl(c) != 0;
        break;
    case 'd':
        in = isdigit(c) != 0;
        break;
    case 'l':
        in = islower(c) != 0;
        break;
    case 'p':
        in = ispunct(c) != 0;
        break;
    case 's':
        in = isspace(c) != 0;
        break;
    case 'u':
        in = isupper(c) != 0;
        break;
    case 'w':
        in = isalnum(c) != 0;
        break;
    case 'x':
        in = isxdigit(c) != 0;
        break;
    case 'z':
        in = c == 0;
        break;
    default:
        return class == c;
    }
    return in != (isupper(class) != 0);
}

/* `p` points to the opening [, and `last` to the closing ]. */
static bool in_set(int c, const char *p, const char *last)
{
    bool in = true;
    if (p[1] == '^') {
        in = false;
        p++;
    }
    while (++p < last) {
        if (*p == '%') {
            p++;
            if (in_class(c, (uint8_t)*p))
                return in;
        } else if (p[1] == '-' && p + 2 < last) {
            p += 2;
            if ((uint8_t)p[-2] <= c && c <= (uint8_t)*p)
                return in;
        } else if ((uint8_t)*p == c) {
            return in;
        }
    }
    return !in;
}

static bool one(struct match *m, int c, const char *p, const char *p_end)
{
    switch (*p) {
    case '.':
        return true;
    case '%':
        return in_class(c, (uint8_t)p[1]);
    case '[':
        script_step(m->L, m->s, (unsigned)((p_end - p) / 4));
        return in_set(c, p, p_end - 1);
    default:
        return (uint8_t)*p == c;
    }
}

/* --- items that repeat --- */

static const char *longest(struct match *m, const char *at, const char *p, const char *p_end)
{
    ptrdiff_t count = 0;
    while (at + count < m->end && one(m, (uint8_t)at[count], p, p_end))
        count++;
    script_step(m->L, m->s, (unsigned)(count < STEPS_MAX ? count : STEPS_MAX));
    for (; count >= 0; count--) {
        const char *end = match(m, at + count, p_end + 1);
        if (end != NULL)
            return end;
    }
    return NULL;
}

static const char *shortest(struct match *m, const char *at, const char *p, const char *p_end)
{
    for (;; at++) {
        const char *end = match(m, at, p_end + 1);
        if (end != NULL)
            return end;
        if (at >= m->end || !one(m, (uint8_t)*at, p, p_end))
            return NULL;
    }
}

/* --- captures --- */

static const char *open_capture(struct match *m, const char *at, const char *p, ptrdiff_t len)
{
    if (m->count >= MATCH_CAPTURES_MAX)
        luaL_error(m->L, "too many captures");
    m->captures[m->count++] = (struct match_capture){.at = at, .len = len};
    const char *end = match(m, at, p);
    if (end == NULL)
        m->count--;
    return end;
}

static const char *close_capture(struct match *m, const char *at, const char *p)
{
    int i = m->count - 1;
    while (i >= 0 && m->captures[i].len != MATCH_OPEN)
        i--;
    if (i < 0)
        luaL_error(m->L, "invalid pattern capture");
    m->captures[i].len = at - m->captures[i].at;
    const char *end = match(m, at, p);
    if (end == NULL)
        m->captures[i].len = MATCH_OPEN;
    return end;
}

/* %1 to %9: a back reference to a capture. */
static const char *again(struct match *m, const char *at, char digit)
{
    int i = digit - '1';
    if (i < 0 || i >= m->count || m->captures[i].len == MATCH_OPEN)
        luaL_error(m->L, "invalid capture index");
    size_t len = (size_t)m->captures[i].len; /* MATCH_POSITION becomes huge, and never matches */
    if ((size_t)(m->end - at) < len || memcmp(m->captures[i].at, at, len) != 0)
        return NULL;
    script_step(m->L, m->s, (unsigned)(len / 32));
    return at + len;
}

/* --- others --- */

/* %bxy: from x to the y that closes it. */
static const char *balanced(struct match *m, const char *at, const char *p)
{
    if (p[0] == '\0' || p[1] == '\0')
        luaL_error(m->L, "unbalanced pattern");
    if (at >= m->end || *at != p[0])
        return NULL;
    int open = 1;
    for (const char *next = at + 1; next < m->end; next++) {
        if (*next == p[1]) {
            if (--open == 0) {
                script_step(m->L, m->s, (unsigned)((next - at) / 4));
                return next + 1;
            }
        } else if (*next == p[0]) {
            open++;
        }
    }
    script_step(m->L, m->s, (unsigned)((m->end - at) / 4));
    return NULL;
}

/* %f[set]: between a character outside and one inside of the set. */
static bool frontier(struct match *m, const char *at, const char *p, const char *p_end)
{
    int before = at == m->text ? 0 : (uint8_t)at[-1];
    int here = at < m->end ? (uint8_t)*at : 0;
    return !in_set(before, p, p_end - 1) && in_set(here, p, p_end - 1);
}

/* Handles %b, %f and back references; returns false for any other item. Advances *at and *p past
 * the item, or sets *at to NULL on a mismatch. */
static bool special(struct match *m, const char **at, const char **p)
{
    char kind = (*p)[1];
    if (kind == 'b') {
        *at = balanced(m, *at, *p + 2);
        *p += 4;
    } else if (kind == 'f') {
        const char *set = *p + 2;
        if (*set != '[')
            luaL_error(m->L, "missing '[' after '%%f' in pattern");
        *p = item_end(m, set);
        if (!frontier(m, *at, set, *p))
            *at = NULL;
    } else if (isdigit((uint8_t)kind)) {
        *at = again(m, *at, kind);
        *p += 2;
    } else {
        return false;
    }
    return true;
}

static const char *match_items(struct match *m, const char *at, const char *p)
{
    while (at != NULL) {
        script_step(m->L, m->s, 1);
        if (*p == '\0')
            return at;
        if (*p == '(')
            return p[1] == ')' ? open_capture(m, at, p + 2, MATCH_POSITION)
                               : open_capture(m, at, p + 1, MATCH_OPEN);
        if (*p == ')')
            return close_capture(m, at, p + 1);
        if (*p == '$' && p[1] == '\0')
            return at == m->end ? at : NULL;
        if (*p == '%' && special(m, &at, &p))
            continue;
        const char *p_end = item_end(m, p);
        if (*p_end == '*')
            return longest(m, at, p, p_end);
        if (*p_end == '-')
            return shortest(m, at, p, p_end);
        bool here = at < m->end && one(m, (uint8_t)*at, p, p_end);
        if (*p_end == '+')
            return here ? longest(m, at + 1, p, p_end) : NULL;
        if (*p_end == '?') {
            const char *end = here ? match(m, at + 1, p_end + 1) : NULL;
            if (end != NULL)
                return end;
            p = p_end + 1;
            continue;
        }
        if (!here)
            return NULL;
        at++;
        p = p_end;
    }
    return NULL;
}

static const char *match(struct match *m, const char *at, const char *p)
{
    if (++m->depth > MATCH_DEPTH_MAX)
        luaL_error(m->L, "pattern too complex");
    const char *end = match_items(m, at, p);
    m->depth--;
    return end;
}

const char *match_at(struct match *m, const char *at, const char *pattern)
{
    m->count = 0;
    m->depth = 0;
    return match(m, at, pattern);
}

void match_push(struct match *m, int i, const char *at, const char *end)
{
    if (i >= m->count) {
        if (i != 0)
            luaL_error(m->L, "invalid capture index");
        lua_pushlstring(m->L, at, (size_t)(end - at));
        return;
    }
    const struct match_capture *c = &m->captures[i];
    if (c->len == MATCH_OPEN)
        luaL_error(m->L, "unfinished capture");
    if (c->len == MATCH_POSITION)
        lua_pushinteger(m->L, c->at - m->text + 1);
    else
        lua_pushlstring(m->L, c->at, (size_t)c->len);
}

int match_push_all(struct match *m, const char *at, const char *end, bool whole)
{
    int count = m->count == 0 && whole ? 1 : m->count;
    luaL_checkstack(m->L, count, "too many captures");
    for (int i = 0; i < count; i++)
        match_push(m, i, at, end);
    return count;
}
