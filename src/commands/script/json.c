/* The `cjson` library, with the interface of lua-cjson 2.1: its table and its settings.
 *
 * lua-cjson itself is not linked, because it bypasses the memory limit, leaks when an allocation
 * fails, and exits the process when out of memory. */
#include "script/json.h"

#include <limits.h>
#include <stddef.h>

#include "script/state.h"

static const struct json_config defaults = {
    .sparse_ratio = 2,
    .sparse_safe = 10,
    .encode_depth_max = 1000,
    .decode_depth_max = 1000,
    .decode_invalid = 1,
    .keep_buffer = 1,
    .precision = JSON_PRECISION_MAX,
};

/* A setting is an integer in a range, or an index into `words`. Booleans stand for the first two
 * words. */
struct setting {
    size_t offset; /* in struct json_config */
    int min, max;
    const char *words[4];
};

#define AT(field) .offset = offsetof(struct json_config, field)

/* An accessor has one optional argument and one result for each of its settings. */
static const struct accessor {
    const char *name;
    int count;
    struct setting settings[3];
} accessors[] = {
    {"encode_sparse_array",
     3,
     {{AT(sparse_convert), .words = {"off", "on"}},
      {AT(sparse_ratio), .max = INT_MAX},
      {AT(sparse_safe), .max = INT_MAX}}},
    {"encode_max_depth", 1, {{AT(encode_depth_max), .min = 1, .max = INT_MAX}}},
    {"decode_max_depth", 1, {{AT(decode_depth_max), .min = 1, .max = INT_MAX}}},
    {"encode_number_precision", 1, {{AT(precision), .min = 1, .max = JSON_PRECISION_MAX}}},
    {"encode_keep_buffer", 1, {{AT(keep_buffer), .words = {"off", "on"}}}},
    {"encode_invalid_numbers", 1, {{AT(encode_invalid), .words = {"off", "on", "null"}}}},
    {"decode_invalid_numbers", 1, {{AT(decode_invalid), .words = {"off", "on"}}}},
};

static int parse_setting(lua_State *L, int arg, const struct setting *setting)
{
    if (setting->words[0] != NULL)
        return lua_isboolean(L, arg) ? lua_toboolean(L, arg)
                                     : luaL_checkoption(L, arg, NULL, setting->words);
    int value = luaL_checkint(L, arg);
    if (value >= setting->min && value <= setting->max)
        return value;
    return luaL_argerror(
        L, 1, lua_pushfstring(L, "expected integer between %d and %d", setting->min, setting->max));
}

/* Upvalues: the struct json_config, and the accessor. */
static int access_settings(lua_State *L)
{
    char *config = lua_touserdata(L, lua_upvalueindex(1));
    const struct accessor *accessor = lua_touserdata(L, lua_upvalueindex(2));
    int given = lua_gettop(L);
    if (given > accessor->count)
        return luaL_argerror(L, accessor->count + 1, "found too many arguments");
    for (int i = 0; i < accessor->count; i++) {
        const struct setting *setting = &accessor->settings[i];
        int *value = (void *)(config + setting->offset);
        if (i < given && !lua_isnil(L, i + 1))
            *value = parse_setting(L, i + 1, setting);
        if (setting->words[0] == NULL)
            lua_pushinteger(L, *value);
        else if (*value > 1)
            lua_pushstring(L, setting->words[*value]);
        else
            lua_pushboolean(L, *value);
    }
    return accessor->count;
}

static int new_table(lua_State *L)
{
    json_open(L);
    return 1;
}

/* The stack ends with the library's table and its settings. */
static void add_function(lua_State *L, const char *name, lua_CFunction function,
                         const struct accessor *accessor)
{
    lua_pushvalue(L, -1);
    lua_pushlightuserdata(L, (void *)accessor);
    lua_pushcclosure(L, function, 2);
    lua_setfield(L, -3, name);
}

void json_open(lua_State *L)
{
    lua_createtable(L, 0, (int)ARRAY_SIZE(accessors) + 6);
    struct json_config *config = lua_newuserdata(L, sizeof(*config));
    *config = defaults;
    struct script *s = script_of(L);
    if (s->json == NULL) /* the first instance is the global `cjson` */
        s->json = config;
    add_function(L, "encode", json_encode, NULL);
    add_function(L, "decode", json_decode, NULL);
    for (size_t i = 0; i < ARRAY_SIZE(accessors); i++)
        add_function(L, accessors[i].name, access_settings, &accessors[i]);
    add_function(L, "new", new_table, NULL);
    lua_pop(L, 1);
    lua_pushlightuserdata(L, NULL);
    lua_setfield(L, -2, "null");
    lua_pushliteral(L, "cjson");
    lua_setfield(L, -2, "_NAME");
    lua_pushliteral(L, "2.1.0");
    lua_setfield(L, -2, "_VERSION");
}

void json_reset(struct script *s)
{
    *s->json = defaults;
}
