/* The globals that a script can access. They are read-only, so that no script affects the next.
 *
 * Lua 5.1 has no read-only tables. So a script sees proxies: empty tables whose metatables read
 * from the wrapped table and refuse writes. Functions that would bypass metatables check for
 * proxies themselves. */
#include <lua5.1/lualib.h>

#include "script/state.h"

static const char proxy_tag; /* its address is the metatable key for the wrapped table */

static int refuse_write(lua_State *L)
{
    return luaL_error(L, "Attempt to modify a readonly table");
}

static int refuse_name(lua_State *L)
{
    if (!lua_isstring(L, 2))
        return luaL_error(L,
                          "Second argument to luaProtectedTableError must be a string or number");
    return luaL_error(L, "Script attempted to access nonexistent global variable '%s'",
                      lua_tostring(L, 2));
}

/* `server` is Valkey's name for `redis`. It is not stored, so _G lists the same names as in Redis.
 */
static int missing_global(lua_State *L)
{
    lua_pushliteral(L, "server");
    if (lua_gettop(L) == 3 && lua_rawequal(L, 2, 3)) {
        lua_getfield(L, 1, "redis");
        return 1;
    }
    lua_pop(L, 1);
    return refuse_name(L);
}

static void make_strict(lua_State *L, lua_CFunction missing)
{
    lua_createtable(L, 0, 1);
    lua_pushcfunction(L, missing);
    lua_setfield(L, -2, "__index");
    lua_setmetatable(L, -2);
}

void sandbox_push_strict(lua_State *L)
{
    lua_newtable(L);
    make_strict(L, refuse_name);
}

void proxy_wrap(lua_State *L)
{
    lua_newtable(L);
    lua_newtable(L);
    lua_pushvalue(L, -3);
    lua_setfield(L, -2, "__index");
    lua_pushcfunction(L, refuse_write);
    lua_setfield(L, -2, "__newindex");
    lua_pushboolean(L, 0);
    lua_setfield(L, -2, "__metatable");
    lua_pushlightuserdata(L, (void *)&proxy_tag);
    lua_pushvalue(L, -4);
    lua_rawset(L, -3);
    lua_setmetatable(L, -2);
    lua_remove(L, -2);
}

bool proxy_open(lua_State *L, int index)
{
    if (!lua_getmetatable(L, index))
        return false;
    lua_pushlightuserdata(L, (void *)&proxy_tag);
    lua_rawget(L, -2);
    lua_remove(L, -2);
    if (!lua_isnil(L, -1))
        return true;
    lua_pop(L, 1);
    return false;
}

void proxy_replace(lua_State *L)
{
    if (proxy_open(L, -1))
        lua_replace(L, -2);
}

void proxy_refuse(lua_State *L, int index)
{
    if (!proxy_open(L, index))
        return;
    lua_pushliteral(L, "Attempt to modify a readonly table");
    lua_error(L);
}

lua_CFunction sandbox_replace(lua_State *L, const char *name, lua_CFunction function)
{
    lua_getfield(L, -1, name);
    lua_CFunction former = lua_tocfunction(L, -1);
    lua_pop(L, 1);
    lua_pushcfunction(L, function);
    lua_setfield(L, -2, name);
    return former;
}

static void open_library(lua_State *L, const char *name, lua_CFunction open)
{
    lua_pushcfunction(L, open);
    lua_pushstring(L, name);
    lua_call(L, 1, 0);
}

/* getmetatable('') shows {__index = string}, both read-only. Needs the proxy of `string`. */
static void close_strings(lua_State *L)
{
    lua_pushliteral(L, "");
    lua_getmetatable(L, -1);
    lua_createtable(L, 0, 1);
    lua_getglobal(L, "string");
    lua_setfield(L, -2, "__index");
    proxy_wrap(L);
    lua_setfield(L, -2, "__metatable");
    lua_pop(L, 2);
}

/* The table of globals and the libraries in it become proxies. */
static void close_globals(lua_State *L)
{
    static const char *const removed[] = {"print",   "dofile",   "loadfile", "getfenv",
                                          "setfenv", "newproxy", "module",   "require"};
    for (size_t i = 0; i < ARRAY_SIZE(removed); i++) {
        lua_pushnil(L);
        lua_setglobal(L, removed[i]);
    }
    static const char *const libraries[] = {"redis", "string", "table",    "math",     "bit",
                                            "cjson", "struct", "cmsgpack", "coroutine"};
    for (size_t i = 0; i < ARRAY_SIZE(libraries); i++) {
        lua_getglobal(L, libraries[i]);
        proxy_wrap(L);
        lua_setglobal(L, libraries[i]);
    }
    close_strings(L);
    lua_pushvalue(L, LUA_GLOBALSINDEX);
    make_strict(L, missing_global);
    lua_pushvalue(L, -1);
    lua_rawseti(L, LUA_REGISTRYINDEX, REGISTRY_GLOBALS);
    lua_pushvalue(L, -1);
    proxy_wrap(L);
    lua_pushvalue(L, -1);
    lua_setfield(L, -3, "_G");
    lua_replace(L, LUA_GLOBALSINDEX);
    lua_pop(L, 1);
}

static int os_clock(lua_State *L)
{
    const struct script *s = script_of(L);
    uint64_t ns = (s->host->ran_ns != NULL ? s->host->ran_ns : s->host->now_ns)(s->run->context);
    lua_pushnumber(L, (lua_Number)ns / 1e9);
    return 1;
}

void sandbox_open(lua_State *L)
{
    open_library(L, "", luaopen_base);
    open_library(L, LUA_TABLIBNAME, luaopen_table);
    open_library(L, LUA_STRLIBNAME, luaopen_string);
    open_library(L, LUA_MATHLIBNAME, luaopen_math);
    base_open(L);
    protect_open(L);
    static const struct {
        const char *name;
        void (*open)(lua_State *L);
        bool stock; /* functions of a stock library are replaced */
    } libraries[] = {{"string", string_open, true},   {"table", table_open, true},
                     {"math", math_open, true},       {"coroutine", coroutine_open, true},
                     {"bit", bit_open, false},        {"cjson", json_open, false},
                     {"struct", struct_open, false},  {"cmsgpack", msgpack_open, false},
                     {"redis", redis_api_open, false}};
    for (size_t i = 0; i < ARRAY_SIZE(libraries); i++) {
        if (libraries[i].stock)
            lua_getglobal(L, libraries[i].name);
        libraries[i].open(L);
        lua_setglobal(L, libraries[i].name);
    }
    if (script_of(L)->redis_74) {
        lua_newtable(L);
        lua_pushcfunction(L, os_clock);
        lua_setfield(L, -2, "clock");
        proxy_wrap(L);
        lua_setglobal(L, "os");
    }
    lua_pushcfunction(L, handle_error);
    lua_setglobal(L, "__redis__err__handler");
    close_globals(L);
}
