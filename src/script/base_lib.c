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

/* Replacements for Lua's global functions that bypass metatables, load source code, or control the
 * garbage collector. */
#include <limits.h>

#include "script/state.h"

/* Given a proxy, iterates over the table that it wraps. */
static int base_next(lua_State *L)
{
    luaL_checktype(L, 1, LUA_TTABLE);
    lua_settop(L, 2);
    if (proxy_open(L, 1))
        lua_replace(L, 1);
    if (lua_next(L, 1))
        return 2;
    lua_pushnil(L);
    return 1;
}

static int base_pairs(lua_State *L)
{
    luaL_checktype(L, 1, LUA_TTABLE);
    lua_pushvalue(L, lua_upvalueindex(1));
    lua_pushvalue(L, 1);
    lua_pushnil(L);
    return 3;
}

static int base_rawget(lua_State *L)
{
    luaL_checktype(L, 1, LUA_TTABLE);
    luaL_checkany(L, 2);
    lua_settop(L, 2);
    if (proxy_open(L, 1))
        lua_replace(L, 1);
    lua_rawget(L, 1);
    return 1;
}

static int base_rawset(lua_State *L)
{
    luaL_checktype(L, 1, LUA_TTABLE);
    luaL_checkany(L, 2);
    luaL_checkany(L, 3);
    proxy_refuse(L, 1);
    lua_settop(L, 3);
    lua_rawset(L, 1);
    return 1;
}

static int base_getmetatable(lua_State *L)
{
    luaL_checkany(L, 1);
    if (!lua_getmetatable(L, 1)) {
        lua_pushnil(L);
        return 1;
    }
    if (luaL_getmetafield(L, 1, "__metatable") && lua_isboolean(L, -1) && proxy_open(L, 1))
        lua_pushnil(L);
    return 1;
}

static int base_setmetatable(lua_State *L)
{
    int type = lua_type(L, 2);
    luaL_checktype(L, 1, LUA_TTABLE);
    luaL_argcheck(L, type == LUA_TNIL || type == LUA_TTABLE, 2, "nil or table expected");
    proxy_refuse(L, 1);
    if (luaL_getmetafield(L, 1, "__metatable"))
        return luaL_error(L, "cannot change a protected metatable");
    lua_settop(L, 2);
    lua_setmetatable(L, 1);
    return 1;
}

/* Stock Lua's unpack() computes the number of results in an int, which may overflow. */
static int base_unpack(lua_State *L)
{
    luaL_checktype(L, 1, LUA_TTABLE);
    int from = luaL_optint(L, 2, 1);
    int to = lua_isnoneornil(L, 3) ? (int)lua_objlen(L, 1) : luaL_checkint(L, 3);
    if (from > to)
        return 0;
    int64_t count = (int64_t)to - from + 1;
    if (count >= INT_MAX || !lua_checkstack(L, (int)count))
        return luaL_error(L, "too many results to unpack");
    for (int64_t i = from; i <= to; i++)
        lua_rawgeti(L, 1, (int)i);
    return (int)count;
}

/* Scripts can't control the collector: every option except "count" is a no-op. */
static int base_collectgarbage(lua_State *L)
{
    static const char *const options[] = {"stop", "restart",  "collect",    "count",
                                          "step", "setpause", "setstepmul", NULL};
    int option = luaL_checkoption(L, 1, "collect", options);
    luaL_optint(L, 2, 0);
    if (option == 3)
        lua_pushnumber(L, lua_gc(L, LUA_GCCOUNT, 0) + lua_gc(L, LUA_GCCOUNTB, 0) / 1024.0);
    else if (option == 4)
        lua_pushboolean(L, 0);
    else
        lua_pushinteger(L, 0);
    return 1;
}

/* --- loading source code --- */

#define PIECE_BYTES 16384 /* parsed between two checks of the time limit */

struct piece {
    struct slice text;
    bool started, timed;
};

/* Input that starts like bytecode gets a leading space, so Lua parses it as source and reports a
 * syntax error. */
static const char *read_piece(lua_State *L, void *context, size_t *ret_len)
{
    struct piece *p = context;
    if (!p->started && p->text.len > 0 && p->text.data[0] == LUA_SIGNATURE[0]) {
        p->started = true;
        *ret_len = 1;
        return " ";
    }
    const char *text = (const char *)p->text.data;
    *ret_len = p->text.len < PIECE_BYTES ? p->text.len : PIECE_BYTES;
    if (*ret_len == 0)
        return NULL;
    if (p->timed)
        script_step(L, script_of(L), (unsigned)*ret_len);
    p->started = true;
    p->text = slice_make(text + *ret_len, p->text.len - *ret_len);
    return text;
}

int load_text(lua_State *L, struct slice text, const char *name, bool timed)
{
    /* Lua 5.1's parser holds strings that the garbage collector does not see. */
    lua_gc(L, LUA_GCSTOP, 0);
    struct piece piece = {.text = text, .timed = timed};
    int st = lua_load(L, read_piece, &piece, name);
    lua_gc(L, LUA_GCRESTART, 0);
    return st;
}

static int load_or_nil(lua_State *L, struct slice text, const char *name)
{
    if (load_text(L, text, name, true) == 0)
        return 1;
    protect_pass(L);
    lua_pushnil(L);
    lua_insert(L, -2);
    return 2;
}

static int base_loadstring(lua_State *L)
{
    size_t len;
    const char *text = luaL_checklstring(L, 1, &len);
    return load_or_nil(L, slice_make(text, len), luaL_optstring(L, 2, text));
}

/* Calls the reader function at stack index 1 until it returns nil or "", and concatenates the
 * results. */
static int read_all(lua_State *L)
{
    luaL_Buffer text;
    luaL_buffinit(L, &text);
    for (;;) {
        lua_pushvalue(L, 1);
        lua_call(L, 0, 1);
        if (lua_isnil(L, -1) || (lua_isstring(L, -1) && lua_objlen(L, -1) == 0))
            break;
        if (!lua_isstring(L, -1))
            return luaL_error(L, "reader function must return a string");
        luaL_addvalue(&text);
    }
    lua_pop(L, 1);
    luaL_pushresult(&text);
    return 1;
}

/* Reads all pieces first, so that no Lua function runs inside the parser. */
static int base_load(lua_State *L)
{
    luaL_checktype(L, 1, LUA_TFUNCTION);
    const char *name = luaL_optstring(L, 2, "=(load)");
    lua_settop(L, 2);
    lua_pushcfunction(L, read_all);
    lua_pushvalue(L, 1);
    int st = lua_pcall(L, 1, 1, 0);
    protect_pass(L);
    if (st != 0) {
        lua_pushnil(L);
        lua_insert(L, -2);
        return 2;
    }
    size_t len;
    const char *whole = lua_tolstring(L, -1, &len);
    return load_or_nil(L, slice_make(whole, len), name);
}

void base_open(lua_State *L)
{
    static const luaL_Reg functions[] = {{"rawget", base_rawget},
                                         {"rawset", base_rawset},
                                         {"getmetatable", base_getmetatable},
                                         {"setmetatable", base_setmetatable},
                                         {"unpack", base_unpack},
                                         {"collectgarbage", base_collectgarbage},
                                         {"loadstring", base_loadstring},
                                         {"load", base_load}};
    for (size_t i = 0; i < ARRAY_SIZE(functions); i++) {
        lua_pushcfunction(L, functions[i].func);
        lua_setglobal(L, functions[i].name);
    }
    lua_pushcfunction(L, base_next);
    lua_pushvalue(L, -1);
    lua_setglobal(L, "next");
    lua_pushcclosure(L, base_pairs, 1);
    lua_setglobal(L, "pairs");
}
