/* Guards for the `table` functions that are slow on large tables, or whose writes bypass
 * metatables. A stock function can't be interrupted, so it only gets work of a bounded size. */
#include <limits.h>

#include "script/state.h"

#define SORT_STEPS_MAX (1 << 20) /* the worst case of a sort without checks of the time limit */

/* --- insert and remove --- */

/* Returns true, and counts the steps, if a stock function may move this many elements. */
static bool admit_moves(lua_State *L, int64_t count)
{
    if (count > STEPS_MAX)
        return false;
    script_step(L, script_of(L), count > 0 ? (unsigned)count : 0);
    return true;
}

/* Moves a gap through the table, in either direction, and pops a value into it. */
static void move_gap(lua_State *L, int gap, int target)
{
    struct script *s = script_of(L);
    for (int direction = target > gap ? 1 : -1; gap != target; gap += direction) {
        lua_rawgeti(L, 1, gap + direction);
        lua_rawseti(L, 1, gap);
        script_step(L, s, 1);
    }
    lua_rawseti(L, 1, gap);
}

static int table_insert(lua_State *L)
{
    proxy_refuse(L, 1);
    if (lua_gettop(L) == 3 && lua_istable(L, 1)) {
        int64_t gap = (int64_t)lua_objlen(L, 1) + 1;
        int target = luaL_checkint(L, 2);
        if (!admit_moves(L, gap - target)) {
            move_gap(L, (int)gap, target);
            return 0;
        }
    }
    return script_of(L)->stock.insert(L);
}

static int table_remove(lua_State *L)
{
    int gap = lua_istable(L, 1) ? luaL_optint(L, 2, 0) : 0;
    proxy_refuse(L, 1);
    int target = gap > 0 ? (int)lua_objlen(L, 1) : gap;
    if (admit_moves(L, (int64_t)target - gap))
        return script_of(L)->stock.remove(L);
    lua_rawgeti(L, 1, gap);
    lua_pushnil(L);
    move_gap(L, gap, target);
    return 1;
}

/* --- concat and maxn, whose work is unknown until it is done --- */

/* Lets the stock function raise its error about the element at `index`. */
static int refuse_element(lua_State *L, int64_t index)
{
    lua_settop(L, 1);
    lua_pushnil(L);
    lua_pushinteger(L, index);
    lua_pushinteger(L, index);
    return script_of(L)->stock.concat(L);
}

static int table_concat(lua_State *L)
{
    struct script *s = script_of(L);
    if (!lua_istable(L, 1))
        return s->stock.concat(L);
    size_t separator_len, len;
    const char *separator = luaL_optlstring(L, 2, "", &separator_len);
    int64_t first = luaL_optint(L, 3, 1);
    int64_t last = luaL_optint(L, 4, (int)lua_objlen(L, 1));
    s->text.len = 0;
    for (int64_t i = first; i <= last; i++) {
        lua_rawgeti(L, 1, (int)i);
        const char *element = lua_tolstring(L, -1, &len);
        if (element == NULL)
            return refuse_element(L, i);
        text_append(L, &s->text, separator, i > first ? separator_len : 0);
        text_append(L, &s->text, element, len);
        lua_pop(L, 1);
        script_step(L, s, 1);
    }
    lua_pushlstring(L, s->text.data, s->text.len);
    return 1;
}

/* One walk of a table is quicker than filling it was, so a check afterwards is soon enough. */
static int table_maxn(lua_State *L)
{
    int results = script_of(L)->stock.maxn(L);
    script_check_time(L);
    return results;
}

/* --- sort --- */

static unsigned comparison_steps(lua_State *L, int index)
{
    size_t steps = lua_type(L, index) == LUA_TSTRING ? lua_objlen(L, index) / 16 : 0;
    return 1 + (steps < STEPS_MAX ? (unsigned)steps : STEPS_MAX);
}

/* Order functions that count their steps: the operator <, and the C function in the upvalue. */
static int counted_less(lua_State *L)
{
    script_step(L, script_of(L), comparison_steps(L, 1));
    lua_pushboolean(L, lua_lessthan(L, 1, 2));
    return 1;
}

static int counted_call(lua_State *L)
{
    script_step(L, script_of(L), comparison_steps(L, 1));
    lua_pushvalue(L, lua_upvalueindex(1));
    lua_insert(L, 1);
    lua_call(L, 2, 1);
    return 1;
}

int table_real_level(lua_State *L, int level)
{
    lua_Debug frame;
    if (!script_of(L)->sort_counted)
        return level;
    for (int i = 1; i <= level && level < INT_MAX && lua_getstack(L, i, &frame); i++) {
        lua_getinfo(L, "f", &frame);
        lua_CFunction function = lua_tocfunction(L, -1);
        lua_pop(L, 1);
        level += function == counted_less || function == counted_call;
        script_step(L, script_of(L), (unsigned)i);
    }
    return level;
}

/* Returns true, and counts the steps, if sorting by < is short even if it compares all pairs. Only
 * numbers and strings qualify, since a metamethod could change the table. */
static bool admit_sort(lua_State *L)
{
    int64_t count = lua_istable(L, 1) ? (int64_t)lua_objlen(L, 1) : 0, steps = 0;
    for (int i = 1; i <= count; i++) {
        lua_rawgeti(L, 1, i);
        bool plain = lua_isstring(L, -1);
        steps += count * comparison_steps(L, -1);
        lua_pop(L, 1);
        if (!plain || steps > SORT_STEPS_MAX)
            return false;
    }
    script_step(L, script_of(L), (unsigned)steps);
    return true;
}

/* An order function in Lua needs no help: the hook interrupts it. */
static int table_sort(lua_State *L)
{
    bool by_less = lua_isnoneornil(L, 2);
    if (by_less || lua_isfunction(L, 2))
        proxy_refuse(L, 1);
    if (by_less && !admit_sort(L)) {
        lua_settop(L, 1);
        lua_pushcfunction(L, counted_less);
    } else if (lua_iscfunction(L, 2)) {
        lua_settop(L, 2);
        lua_pushcclosure(L, counted_call, 1);
    }
    script_of(L)->sort_counted |= lua_iscfunction(L, 2);
    return script_of(L)->stock.sort(L);
}

void table_open(lua_State *L)
{
    struct stock *stock = &script_of(L)->stock;
    stock->insert = sandbox_replace(L, "insert", table_insert);
    stock->remove = sandbox_replace(L, "remove", table_remove);
    stock->concat = sandbox_replace(L, "concat", table_concat);
    stock->sort = sandbox_replace(L, "sort", table_sort);
    stock->maxn = sandbox_replace(L, "maxn", table_maxn);
}
