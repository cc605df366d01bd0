/* Guards for pcall() and xpcall(), which must not catch the error that aborts a script. */
#include "script/state.h"

void protect_pass(lua_State *L)
{
    struct script *s = script_of(L);
    if (s->running != L)
        limits_running(L);
    if (unlikely(s->ended != 0))
        script_end(L, s->ended);
}

static int guarded(lua_State *L, lua_CFunction stock)
{
    int results = stock(L);
    protect_pass(L);
    return results;
}

/* As in Redis, an error table {err=text} is returned as its text. */
static int protect_pcall(lua_State *L)
{
    int results = guarded(L, script_of(L)->stock.pcall);
    if (lua_toboolean(L, 1) || !lua_istable(L, 2))
        return results;
    lua_getfield(L, 2, "err");
    lua_remove(L, lua_isstring(L, 3) ? 2 : 3);
    return results;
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
    if (!lua_isnone(L, 2)) {
        lua_settop(L, 2);
        lua_pushcclosure(L, protect_handle, 1);
    }
    return guarded(L, script_of(L)->stock.xpcall);
}

void protect_open(lua_State *L)
{
    struct stock *stock = &script_of(L)->stock;
    lua_pushvalue(L, LUA_GLOBALSINDEX);
    stock->pcall = sandbox_replace(L, "pcall", protect_pcall);
    stock->xpcall = sandbox_replace(L, "xpcall", protect_xpcall);
    lua_pop(L, 1);
}
