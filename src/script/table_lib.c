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

/* Replacements for the `table` functions that are slow on large tables, or whose writes bypass
 * metatables. */
#include "script/state.h"

static int length(lua_State *L, int arg)
{
    luaL_checktype(L, arg, LUA_TTABLE);
    return (int)lua_objlen(L, arg);
}

static void move(lua_State *L, int to, int from)
{
    lua_rawgeti(L, 1, from);
    lua_rawseti(L, 1, to);
}

static int table_insert(lua_State *L)
{
    struct script *s = script_of(L);
    int end = length(L, 1) + 1, at = end;
    proxy_refuse(L, 1);
    if (lua_gettop(L) == 3) {
        at = luaL_checkint(L, 2);
        if (at > end)
            end = at;
        for (int i = end; i > at; i--) {
            move(L, i, i - 1);
            script_step(L, s, 1);
        }
    } else if (lua_gettop(L) != 2) {
        return luaL_error(L, "wrong number of arguments to 'insert'");
    }
    lua_rawseti(L, 1, at);
    return 0;
}

static int table_remove(lua_State *L)
{
    struct script *s = script_of(L);
    int end = length(L, 1);
    int at = luaL_optint(L, 2, end);
    proxy_refuse(L, 1);
    if (at < 1 || at > end)
        return 0;
    lua_rawgeti(L, 1, at);
    for (; at < end; at++) {
        move(L, at, at + 1);
        script_step(L, s, 1);
    }
    lua_pushnil(L);
    lua_rawseti(L, 1, end);
    return 1;
}

static int table_concat(lua_State *L)
{
    struct script *s = script_of(L);
    size_t between_len;
    const char *between = luaL_optlstring(L, 2, "", &between_len);
    luaL_checktype(L, 1, LUA_TTABLE);
    int64_t from = luaL_optint(L, 3, 1);
    int64_t to = lua_isnoneornil(L, 4) ? length(L, 1) : luaL_checkint(L, 4);
    s->text.len = 0;
    for (int64_t i = from; i <= to; i++) {
        lua_rawgeti(L, 1, (int)i);
        if (!lua_isstring(L, -1))
            return luaL_error(L, "invalid value (%s) at index %d in table for 'concat'",
                              luaL_typename(L, -1), (int)i);
        size_t len;
        const char *text = lua_tolstring(L, -1, &len);
        text_append(L, &s->text, text, len);
        if (i < to)
            text_append(L, &s->text, between, between_len);
        lua_pop(L, 1);
        script_step(L, s, 1);
    }
    lua_pushlstring(L, s->text.data, s->text.len);
    return 1;
}

static int table_maxn(lua_State *L)
{
    struct script *s = script_of(L);
    luaL_checktype(L, 1, LUA_TTABLE);
    lua_Number max = 0;
    for (lua_pushnil(L); lua_next(L, 1); lua_pop(L, 1)) {
        if (lua_type(L, -2) == LUA_TNUMBER && lua_tonumber(L, -2) > max)
            max = lua_tonumber(L, -2);
        script_step(L, s, 1);
    }
    lua_pushnumber(L, max);
    return 1;
}

/* --- sort: Lua 5.1's algorithm, so that equal elements end up in the same order --- */

/* Stack index 1 holds the table, and index 2 the comparison function or nil. */
static bool less(lua_State *L, struct script *s, int a, int b)
{
    if (!lua_isnil(L, 2)) {
        lua_pushvalue(L, 2);
        lua_pushvalue(L, a - 1);
        lua_pushvalue(L, b - 2);
        lua_call(L, 2, 1);
        bool result = lua_toboolean(L, -1);
        lua_pop(L, 1);
        return result;
    }
    size_t len = lua_type(L, a) == LUA_TSTRING ? lua_objlen(L, a) : 0;
    script_step(L, s, (unsigned)(len / 16 < STEPS_MAX ? len / 16 : STEPS_MAX) + 1);
    return lua_lessthan(L, a, b);
}

static void put_two(lua_State *L, int top, int below)
{
    lua_rawseti(L, 1, top);
    lua_rawseti(L, 1, below);
}

/* Orders the elements at indexes a < b. Returns true if it swapped them. */
static bool order(lua_State *L, struct script *s, int a, int b)
{
    lua_rawgeti(L, 1, a);
    lua_rawgeti(L, 1, b);
    bool swap = less(L, s, -1, -2);
    if (swap)
        put_two(L, a, b);
    else
        lua_pop(L, 2);
    return swap;
}

static void next_pair(lua_State *L, struct script *s, int low, int high, int *i, int *j)
{
    /* the pivot is on top of the stack */
    while (lua_rawgeti(L, 1, ++*i), less(L, s, -1, -2)) {
        if (*i > high)
            luaL_error(L, "invalid order function for sorting");
        lua_pop(L, 1);
    }
    while (lua_rawgeti(L, 1, --*j), less(L, s, -3, -1)) {
        if (*j < low)
            luaL_error(L, "invalid order function for sorting");
        lua_pop(L, 1);
    }
}

/* Partitions [low, high], whose ends and middle are already ordered. Returns the pivot's index. */
static int divide(lua_State *L, struct script *s, int low, int high)
{
    int i = (low + high) / 2, j = high - 1;
    lua_rawgeti(L, 1, i);
    lua_pushvalue(L, -1);
    lua_rawgeti(L, 1, j);
    put_two(L, i, j);
    i = low;
    for (;;) {
        next_pair(L, s, low, high, &i, &j);
        if (j < i)
            break;
        put_two(L, i, j);
    }
    lua_pop(L, 3);
    lua_rawgeti(L, 1, high - 1);
    lua_rawgeti(L, 1, i);
    put_two(L, high - 1, i);
    return i;
}

static void sort(lua_State *L, struct script *s, int low, int high)
{
    while (low < high) {
        order(L, s, low, high);
        if (high - low == 1)
            return;
        int middle = (low + high) / 2;
        if (!order(L, s, low, middle))
            order(L, s, middle, high);
        if (high - low == 2)
            return;
        int at = divide(L, s, low, high);
        if (at - low < high - at) {
            sort(L, s, low, at - 1);
            low = at + 1;
        } else {
            sort(L, s, at + 1, high);
            high = at - 1;
        }
    }
}

static int table_sort(lua_State *L)
{
    int count = length(L, 1);
    luaL_checkstack(L, 40, "");
    if (!lua_isnoneornil(L, 2))
        luaL_checktype(L, 2, LUA_TFUNCTION);
    proxy_refuse(L, 1);
    lua_settop(L, 2);
    sort(L, script_of(L), 1, count);
    return 0;
}

void table_open(lua_State *L)
{
    static const luaL_Reg functions[] = {{"insert", table_insert},
                                         {"remove", table_remove},
                                         {"concat", table_concat},
                                         {"maxn", table_maxn},
                                         {"sort", table_sort}};
    for (size_t i = 0; i < ARRAY_SIZE(functions); i++) {
        lua_pushcfunction(L, functions[i].func);
        lua_setfield(L, -2, functions[i].name);
    }
}
