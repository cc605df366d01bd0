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

/* Replacements for coroutine.resume() and wrap(). They catch errors, and report the running
 * coroutine to limits.c. */
#include "script/state.h"

static const char *status_of(lua_State *L, lua_State *co)
{
    lua_Debug frame;
    if (L == co)
        return "running";
    if (lua_status(co) == LUA_YIELD)
        return "suspended";
    if (lua_status(co) != 0)
        return "dead";
    if (lua_getstack(co, 0, &frame) > 0)
        return "normal";
    return lua_gettop(co) == 0 ? "dead" : "suspended";
}

/* Lua exits the process if an allocation fails for a coroutine that is not running. So its stack
 * may exceed the memory limit, by at most 128 KiB. */
static bool has_room(lua_State *co, int count)
{
    struct blocks *b = script_of(co)->blocks;
    b->limited = false;
    bool room = lua_checkstack(co, count) != 0;
    b->limited = true;
    return room;
}

/* Resumes `co` with `count` arguments. Pushes the values that it yields or returns, and returns
 * their number. On an error, pushes the error and returns -1. */
static int resume(lua_State *L, lua_State *co, int count)
{
    const char *status = status_of(L, co);
    if (!has_room(co, count + 1)) /* one extra slot for an error message */
        luaL_error(L, "too many arguments to resume");
    if (status[0] != 's') {
        lua_pushfstring(L, "cannot resume %s coroutine", status);
        return -1;
    }
    lua_xmove(L, co, count);
    lua_setlevel(L, co);
    limits_running(co);
    int st = lua_resume(co, count);
    limits_running(L);
    protect_pass(L);
    if (st != 0 && st != LUA_YIELD) {
        lua_xmove(co, L, 1);
        return -1;
    }
    int results = lua_gettop(co);
    if (!lua_checkstack(L, results + 1))
        luaL_error(L, "too many results to resume");
    lua_xmove(co, L, results);
    return results;
}

static int coroutine_resume(lua_State *L)
{
    lua_State *co = lua_tothread(L, 1);
    luaL_argcheck(L, co != NULL, 1, "coroutine expected");
    int results = resume(L, co, lua_gettop(L) - 1);
    lua_pushboolean(L, results >= 0);
    results = results < 0 ? 1 : results;
    lua_insert(L, -(results + 1));
    return results + 1;
}

/* Upvalue: the coroutine. */
static int wrapped(lua_State *L)
{
    int results = resume(L, lua_tothread(L, lua_upvalueindex(1)), lua_gettop(L));
    if (results >= 0)
        return results;
    if (lua_isstring(L, -1)) {
        luaL_where(L, 1);
        lua_insert(L, -2);
        lua_concat(L, 2);
    }
    return lua_error(L);
}

/* Upvalue: create(). */
static int coroutine_wrap(lua_State *L)
{
    lua_pushvalue(L, lua_upvalueindex(1));
    lua_insert(L, 1);
    lua_call(L, lua_gettop(L) - 1, 1);
    lua_pushcclosure(L, wrapped, 1);
    return 1;
}

/* Preallocates lua_resume()'s error messages, because a failed allocation there would exit the
 * process (see has_room()). */
static void keep_texts(lua_State *L)
{
    static const char *const texts[] = {"C stack overflow", "error in error handling"};
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        lua_pushstring(L, texts[i]);
        luaL_ref(L, LUA_REGISTRYINDEX);
    }
}

void coroutine_open(lua_State *L)
{
    keep_texts(L);
    lua_pushcfunction(L, coroutine_resume);
    lua_setfield(L, -2, "resume");
    lua_getfield(L, -1, "create");
    lua_pushcclosure(L, coroutine_wrap, 1);
    lua_setfield(L, -2, "wrap");
}
