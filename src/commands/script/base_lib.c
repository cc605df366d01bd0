/* Guards for Lua's global functions that bypass metatables, load source code, or control the
 * garbage collector. */
#include <limits.h>

#include "script/state.h"

/* Makes a read of argument 1 see through a proxy. */
static void unwrap(lua_State *L)
{
    if (proxy_open(L, 1))
        lua_replace(L, 1);
}

static int base_next(lua_State *L)
{
    unwrap(L);
    return script_of(L)->stock.next(L);
}

static int base_rawget(lua_State *L)
{
    unwrap(L);
    return script_of(L)->stock.rawget(L);
}

static int base_getmetatable(lua_State *L)
{
    if (!proxy_open(L, 1))
        return script_of(L)->stock.getmetatable(L);
    lua_pushnil(L);
    return 1;
}

/* In these two, an error about the arguments takes precedence over that about a proxy. */
static int base_rawset(lua_State *L)
{
    if (lua_gettop(L) >= 3)
        proxy_refuse(L, 1);
    return script_of(L)->stock.rawset(L);
}

static int base_setmetatable(lua_State *L)
{
    if (lua_istable(L, 2) || lua_isnil(L, 2))
        proxy_refuse(L, 1);
    return script_of(L)->stock.setmetatable(L);
}

/* Stock Lua computes the number of results in an int, which may overflow if the range starts below
 * 1. */
static int base_unpack(lua_State *L)
{
    if (lua_gettop(L) > 1 && lua_istable(L, 1)) {
        int64_t first = luaL_optint(L, 2, 1);
        if (first < 1 && luaL_optint(L, 3, (int)lua_objlen(L, 1)) - first >= INT_MAX)
            return luaL_error(L, "too many results to unpack");
    }
    return script_of(L)->stock.unpack(L);
}

static int base_error(lua_State *L)
{
    int level = luaL_optint(L, 2, 1);
    if (level > 1) {
        lua_pushinteger(L, table_real_level(L, level));
        lua_replace(L, 2);
    }
    return script_of(L)->stock.error(L);
}

/* Scripts can't control the collector: every option except "count" is a no-op. */
static int base_collectgarbage(lua_State *L)
{
    enum { COUNT, STEP };
    static const char *const options[] = {"count",    "step",       "collect", "restart",
                                          "setpause", "setstepmul", "stop",    NULL};
    int option = luaL_checkoption(L, 1, "collect", options);
    if (option == COUNT)
        return script_of(L)->stock.collectgarbage(L);
    luaL_optint(L, 2, 0);
    if (option == STEP)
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
    struct stock *stock = &script_of(L)->stock;
    lua_pushvalue(L, LUA_GLOBALSINDEX);
    stock->next = sandbox_replace(L, "next", base_next);
    stock->rawget = sandbox_replace(L, "rawget", base_rawget);
    stock->rawset = sandbox_replace(L, "rawset", base_rawset);
    stock->getmetatable = sandbox_replace(L, "getmetatable", base_getmetatable);
    stock->setmetatable = sandbox_replace(L, "setmetatable", base_setmetatable);
    stock->unpack = sandbox_replace(L, "unpack", base_unpack);
    stock->error = sandbox_replace(L, "error", base_error);
    stock->collectgarbage = sandbox_replace(L, "collectgarbage", base_collectgarbage);
    sandbox_replace(L, "loadstring", base_loadstring);
    sandbox_replace(L, "load", base_load);
    lua_getglobal(L, "pairs"); /* it returns its upvalue as the iterator */
    lua_getglobal(L, "next");
    CHECK(lua_setupvalue(L, -2, 1) != NULL);
    lua_pop(L, 2);
}
