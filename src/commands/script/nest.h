/* Reads and builds nested Lua tables without recursion, for JSON, MessagePack and replies.
 *
 * The open tables are on the Lua stack, whose limit also bounds their number. A nest has the
 * position in each of them. All nests share s->levels, so no Lua code may run while one is in use.
 * A Lua error may abandon a nest at any time. Metatables are ignored. */
#pragma once

#include <math.h>

#include "script/state.h"

enum nest_shape {
    NEST_ROOT,     /* outside of all tables */
    NEST_ARRAY,    /* the values at 1 to `items` */
    NEST_SEQUENCE, /* the values from 1 up to the first nil */
    NEST_MAP,      /* keys and values in turn; each is an item */
    NEST_SET,      /* only the keys */
};

struct nest_level {
    enum nest_shape shape;
    uint32_t mark; /* for the caller's use */
    uint64_t seen, items;
};

struct nest {
    struct nest_level level; /* the innermost */
    struct buffer *outer;
    int depth;
};

static inline struct nest nest_make(struct script *s)
{
    s->levels.len = 0;
    return (struct nest){.outer = &s->levels};
}

/* Makes the table on top of the stack the innermost one. */
static inline void nest_enter(struct nest *n, enum nest_shape shape, uint64_t items)
{
    struct nest_level outer = n->level;
    if (n->depth++ > 0)
        buffer_append(n->outer, &outer, sizeof(outer));
    n->level = (struct nest_level){.shape = shape, .items = items};
}

/* The innermost table, on top of the stack, becomes the current item of the one around it. */
static inline void nest_leave(struct nest *n)
{
    struct nest_level outer = {.shape = NEST_ROOT};
    if (--n->depth > 0) {
        n->outer->len -= sizeof(outer);
        memcpy(&outer, n->outer->data + n->outer->len, sizeof(outer));
    }
    n->level = outer;
}

static inline bool nest_at_key(const struct nest *n)
{
    return n->level.shape == NEST_MAP && n->level.seen % 2 == 1;
}

/* Whether the slots that Lua gives every C function suffice for each open table, its key, and
 * `others`. */
static inline bool nest_is_shallow(const struct nest *n, int others)
{
    return 2 * n->depth + others <= LUA_MINSTACK;
}

/* Building: takes the top of the stack as the next item of an array or a map. */
static inline void nest_store(lua_State *L, struct nest *n)
{
    n->level.seen++;
    if (n->level.shape == NEST_ARRAY)
        lua_rawseti(L, -2, (int)n->level.seen);
    else if (!nest_at_key(n))
        lua_rawset(L, -3);
}

/* Reading: replaces the current item, if any, with the next one. After the last, returns false with
 * the table on top. Needs three stack slots above the table. */
static inline bool nest_next(lua_State *L, struct nest *n)
{
    struct nest_level *level = &n->level;
    if (level->seen > 0)
        lua_pop(L, 1);
    if (level->shape == NEST_ARRAY) {
        if (level->seen == level->items)
            return false;
        lua_rawgeti(L, -1, (int)level->seen + 1);
    } else if (level->shape == NEST_SEQUENCE) {
        lua_rawgeti(L, -1, (int)level->seen + 1);
        if (lua_isnil(L, -1)) {
            lua_pop(L, 1);
            return false;
        }
    } else if (!nest_at_key(n)) { /* else the key's value was below it */
        if (level->seen == 0)
            lua_pushnil(L);
        if (!lua_next(L, -2))
            return false;
        lua_pushvalue(L, -2);
        if (level->shape == NEST_SET)
            lua_remove(L, -2);
    }
    level->seen++;
    return true;
}

struct nest_keys {
    uint32_t count;
    double span; /* the highest key; NaN unless all keys are positive integers */
};

/* Surveys the table on top of the stack. Without `count_all`, stops once the span is NaN. */
static inline struct nest_keys nest_keys(lua_State *L, struct script *s, bool count_all)
{
    struct nest_keys keys = {0};
    for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1)) {
        keys.count++;
        double key = !isnan(keys.span) && lua_type(L, -2) == LUA_TNUMBER ? lua_tonumber(L, -2) : 0;
        if (key < 1 || (key != keys.count && key != trunc(key)))
            keys.span = NAN;
        else if (key > keys.span)
            keys.span = key;
        if (!count_all && isnan(keys.span)) {
            lua_pop(L, 2);
            break;
        }
        script_step(L, s, 1);
    }
    return keys;
}
