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

/* Replacements for the `string` functions that can't be interrupted in stock Lua: pattern matching
 * and rep(). */
#include "script/match.h"

static struct slice text_at(lua_State *L, int arg)
{
    size_t len;
    const char *text = luaL_checklstring(L, arg, &len);
    return slice_make(text, len);
}

/* Converts a Lua position, which counts from the end if negative, to an offset in [0, len]. */
static size_t offset_at(lua_State *L, int arg, size_t len)
{
    lua_Integer at = luaL_optinteger(L, arg, 1);
    if (at < 0)
        at += (lua_Integer)len + 1;
    if (at <= 0)
        return 0;
    return (size_t)at - 1 < len ? (size_t)at - 1 : len;
}

static int find_plain(lua_State *L, struct slice text, size_t from, struct slice what)
{
    const uint8_t *found = what.len == 0
                               ? text.data + from
                               : memmem(text.data + from, text.len - from, what.data, what.len);
    script_step(L, script_of(L), (unsigned)((text.len - from) / 64));
    if (found == NULL) {
        lua_pushnil(L);
        return 1;
    }
    lua_pushinteger(L, found - text.data + 1);
    lua_pushinteger(L, found - text.data + (lua_Integer)what.len);
    return 2;
}

static int find_or_match(lua_State *L, bool find)
{
    struct slice text = text_at(L, 1), what = text_at(L, 2);
    size_t from = offset_at(L, 3, text.len);
    const char *pattern = (const char *)what.data;
    if (find && (lua_toboolean(L, 4) || strpbrk(pattern, "^$*+?.([%-") == NULL))
        return find_plain(L, text, from, what);
    bool anchor = *pattern == '^';
    pattern += anchor;
    struct match m;
    match_init(&m, L, text);
    for (const char *at = m.text + from; at <= m.end; at++) {
        const char *end = match_at(&m, at, pattern);
        if (end != NULL && find) {
            lua_pushinteger(L, at - m.text + 1);
            lua_pushinteger(L, end - m.text);
            return match_push_all(&m, at, end, false) + 2;
        }
        if (end != NULL)
            return match_push_all(&m, at, end, true);
        if (anchor)
            break;
    }
    lua_pushnil(L);
    return 1;
}

static int string_find(lua_State *L)
{
    return find_or_match(L, true);
}

static int string_match(lua_State *L)
{
    return find_or_match(L, false);
}

/* Upvalues: text, pattern, offset of the next search. */
static int gmatch_next(lua_State *L)
{
    struct slice text;
    text.data = (const uint8_t *)lua_tolstring(L, lua_upvalueindex(1), &text.len);
    const char *pattern = lua_tostring(L, lua_upvalueindex(2));
    struct match m;
    match_init(&m, L, text);
    for (const char *at = m.text + lua_tointeger(L, lua_upvalueindex(3)); at <= m.end; at++) {
        const char *end = match_at(&m, at, pattern);
        if (end == NULL)
            continue;
        lua_pushinteger(L, end - m.text + (end == at)); /* step past an empty match */
        lua_replace(L, lua_upvalueindex(3));
        return match_push_all(&m, at, end, true);
    }
    return 0;
}

static int string_gmatch(lua_State *L)
{
    luaL_checkstring(L, 1);
    luaL_checkstring(L, 2);
    lua_settop(L, 2);
    lua_pushinteger(L, 0);
    lua_pushcclosure(L, gmatch_next, 3);
    return 1;
}

/* --- gsub --- */

/* %0 to %9 in a replacement's text stand for captures. */
static void add_text(struct match *m, luaL_Buffer *out, const char *at, const char *end)
{
    size_t len;
    const char *text = lua_tolstring(m->L, 3, &len);
    for (size_t i = 0; i < len; i++) {
        if (text[i] != '%') {
            luaL_addchar(out, text[i]);
            continue;
        }
        i++; /* safe at the end: the string is NUL-terminated */
        if (text[i] < '0' || text[i] > '9') {
            luaL_addchar(out, text[i]);
        } else if (text[i] == '0') {
            luaL_addlstring(out, at, (size_t)(end - at));
        } else {
            match_push(m, text[i] - '1', at, end);
            luaL_addvalue(out);
        }
    }
    script_step(m->L, m->s, (unsigned)len);
}

static void add_value(struct match *m, luaL_Buffer *out, const char *at, const char *end)
{
    lua_State *L = m->L;
    int type = lua_type(L, 3);
    if (type == LUA_TNUMBER || type == LUA_TSTRING) {
        add_text(m, out, at, end);
        return;
    }
    if (type == LUA_TTABLE) {
        match_push(m, 0, at, end);
        lua_gettable(L, 3);
    } else {
        lua_pushvalue(L, 3);
        lua_call(L, match_push_all(m, at, end, true), 1);
    }
    if (!lua_toboolean(L, -1)) {
        lua_pop(L, 1);
        lua_pushlstring(L, at, (size_t)(end - at));
    } else if (!lua_isstring(L, -1)) {
        luaL_error(L, "invalid replacement value (a %s)", luaL_typename(L, -1));
    }
    luaL_addvalue(out);
}

static int string_gsub(lua_State *L)
{
    struct slice text = text_at(L, 1);
    const char *pattern = luaL_checkstring(L, 2);
    int type = lua_type(L, 3);
    int max = luaL_optint(L, 4, (int)text.len + 1);
    luaL_argcheck(L,
                  type == LUA_TNUMBER || type == LUA_TSTRING || type == LUA_TFUNCTION ||
                      type == LUA_TTABLE,
                  3, "string/function/table expected");
    bool anchor = *pattern == '^';
    pattern += anchor;
    struct match m;
    match_init(&m, L, text);
    luaL_Buffer out;
    luaL_buffinit(L, &out);
    const char *at = m.text, *copied = m.text; /* text before `copied` is already in `out` */
    int count = 0;
    while (count < max) {
        const char *end = match_at(&m, at, pattern);
        if (end != NULL) {
            count++;
            luaL_addlstring(&out, copied, (size_t)(at - copied));
            add_value(&m, &out, at, end);
            copied = end;
        }
        if (end != NULL && end > at)
            at = end;
        else if (at < m.end)
            at++;
        else
            break;
        if (anchor)
            break;
    }
    luaL_addlstring(&out, copied, (size_t)(m.end - copied));
    luaL_pushresult(&out);
    lua_pushinteger(L, count);
    return 2;
}

/* --- rep --- */

static int string_rep(lua_State *L)
{
    struct slice text = text_at(L, 1);
    int count = luaL_checkint(L, 2);
    if (count <= 0 || text.len == 0) {
        lua_pushliteral(L, "");
        return 1;
    }
    struct script *s = script_of(L);
    s->text.len = 0;
    size_t whole = text.len * (size_t)count;
    char *to = text_reserve(L, &s->text, whole);
    memcpy(to, text.data, text.len);
    for (size_t have = text.len; have < whole;) {
        size_t more = have < whole - have ? have : whole - have;
        memcpy(to + have, to, more);
        have += more;
    }
    lua_pushlstring(L, to, whole);
    return 1;
}

void string_open(lua_State *L)
{
    static const luaL_Reg functions[] = {{"find", string_find},     {"match", string_match},
                                         {"gmatch", string_gmatch}, {"gfind", string_gmatch},
                                         {"gsub", string_gsub},     {"rep", string_rep}};
    for (size_t i = 0; i < ARRAY_SIZE(functions); i++) {
        lua_pushcfunction(L, functions[i].func);
        lua_setfield(L, -2, functions[i].name);
    }
}
