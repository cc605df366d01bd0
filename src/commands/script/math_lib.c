/* math.random() and math.randomseed(). A given seed yields the same sequence as in Redis. */
#include <limits.h>
#include <math.h>

#include "script/state.h"

/* As srand48(3) and lrand48(3). */
void random_seed(struct script *s, uint32_t seed)
{
    s->random = (uint64_t)seed << 16 | 0x330e;
}

static int32_t random_next(struct script *s)
{
    s->random = (s->random * 0x5deece66d + 0xb) & 0xffffffffffff;
    return (int32_t)(s->random >> 17);
}

static int math_random(lua_State *L)
{
    double part = (double)(random_next(script_of(L)) % INT_MAX) / (double)INT_MAX;
    int count = lua_gettop(L);
    if (count == 0) {
        lua_pushnumber(L, part);
        return 1;
    }
    if (count > 2)
        return luaL_error(L, "wrong number of arguments");
    int low = count == 1 ? 1 : luaL_checkint(L, 1), high = luaL_checkint(L, count);
    luaL_argcheck(L, low <= high, count, "interval is empty");
    lua_pushnumber(L, floor(part * ((double)high - low + 1)) + low);
    return 1;
}

static int math_randomseed(lua_State *L)
{
    random_seed(script_of(L), (uint32_t)luaL_checkint(L, 1));
    return 0;
}

void math_open(lua_State *L)
{
    lua_pushcfunction(L, math_random);
    lua_setfield(L, -2, "random");
    lua_pushcfunction(L, math_randomseed);
    lua_setfield(L, -2, "randomseed");
}
