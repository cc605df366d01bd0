/* Replacements for pcall() and xpcall(), which must not catch the error that aborts a script. */
#include "script/state.h"

void protect_pass(lua_State *L)
{
    struct script *s = script_of(L);
    if (s->running != L)
        limits_running(L);
    if (unlikely(s->ended != 0))
        script_end(L, s->ended);
}

/* As in Redis, an error table {err=text} is returned as its text. */
static int protect_pcall(lua_State *L)
{
    luaL_checkany(L, 1);
    lua_pushboolean(L, 1); /* the first result; pushed now, as the others may fill the stack */
    lua_insert(L, 1);
    int st = lua_pcall(L, lua_gettop(L) - 2, LUA_MULTRET, 0);
    protect_pass(L);
    if (st == 0)
        return lua_gettop(L);
    lua_pushboolean(L, 0);
    lua_replace(L, 1);
    if (lua_istable(L, 2)) {
        lua_getfield(L, 2, "err");
        if (lua_isstring(L, -1))
            lua_replace(L, 2);
    }
    lua_settop(L, 2);
    return 2;
}

/* Upvalue: the script's error handler. It is skipped when the script is aborted: hooks are off
 * then, so a loop in the handler could never be stopped. */
static int protect_handle(lua_State *L)
{
    if (script_of(L)->ended != 0)
        return 1;
    limits_running(L);
    lua_settop(L, 1);
    lua_pushvalue(L, lua_upvalueindex(1));
    lua_insert(L, 1);
    lua_call(L, 1, 1);
    return 1;
}

static int protect_xpcall(lua_State *L)
{
    luaL_checkany(L, 2);
    lua_settop(L, 2);
    lua_pushboolean(L, 1);
    lua_insert(L, 1);
    lua_pushcclosure(L, protect_handle, 1);
    lua_insert(L, 2); /* stack: true, handler, function */
    int st = lua_pcall(L, 0, LUA_MULTRET, 2);
    protect_pass(L);
    lua_remove(L, 2);
    if (st != 0) {
        lua_pushboolean(L, 0);
        lua_replace(L, 1);
    }
    return lua_gettop(L);
}

void protect_open(lua_State *L)
{
    lua_pushcfunction(L, protect_pcall);
    lua_setglobal(L, "pcall");
    lua_pushcfunction(L, protect_xpcall);
    lua_setglobal(L, "xpcall");
}
