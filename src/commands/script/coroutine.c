/* Guards for coroutine.resume() and wrap(). They report the running coroutine to limits.c, and
 * pass on the error that aborts a script. */
#include "script/state.h"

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

/* Runs a stock function that resumes `co` with `count` arguments. If it raises an error, the code
 * that handles or catches the error reports the switch back. */
static int switch_to(lua_State *L, lua_State *co, int count, lua_CFunction stock)
{
    if (!has_room(co, count + 1)) /* one extra slot for an error message */
        return luaL_error(L, "too many arguments to resume");
    limits_running(co);
    int results = stock(L);
    protect_pass(L);
    return results;
}

static int coroutine_resume(lua_State *L)
{
    lua_CFunction stock = script_of(L)->stock.resume;
    lua_State *co = lua_tothread(L, 1);
    return co == NULL ? stock(L) : switch_to(L, co, lua_gettop(L) - 1, stock);
}

/* Upvalues: the coroutine, where the stock wrapper expects it, and that wrapper. */
static int wrapped(lua_State *L)
{
    return switch_to(L, lua_tothread(L, lua_upvalueindex(1)), lua_gettop(L),
                     lua_tocfunction(L, lua_upvalueindex(2)));
}

/* Upvalue: the stock wrap(). */
static int coroutine_wrap(lua_State *L)
{
    lua_pushvalue(L, lua_upvalueindex(1));
    lua_insert(L, 1);
    lua_call(L, lua_gettop(L) - 1, 1);
    lua_getupvalue(L, 1, 1);
    CHECK(lua_isthread(L, 2));
    lua_insert(L, 1);
    lua_pushcclosure(L, wrapped, 2);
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
    script_of(L)->stock.resume = sandbox_replace(L, "resume", coroutine_resume);
    lua_getfield(L, -1, "wrap");
    lua_pushcclosure(L, coroutine_wrap, 1);
    lua_setfield(L, -2, "wrap");
}
