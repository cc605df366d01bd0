/* The `cmsgpack` library, compatible with lua-cmsgpack 0.4: MessagePack without bin and ext.
 *
 * A table whose keys are 1 to n is an array, others are maps. Numbers take the shortest form that
 * keeps their value; whole ones are integers. What is nested deeper than 16 tables becomes nil.
 *
 * Every item has a head: a tag byte and a number, which is the item's value or its length. The
 * number is in the tag's low bits, or follows in 1, 2, 4 or 8 big-endian bytes. Two tables have the
 * tags of the MessagePack specification, one for each direction. */
#include <limits.h>

#include "script/nest.h"

#define DEPTH_MAX 16

enum kind { INVALID, NIL, BOOLEAN, UNSIGNED, SIGNED, FLOAT32, FLOAT64, STRING, ARRAY, MAP };

static const struct family {
    uint8_t short_tag, short_end; /* a magnitude below short_end fits into the tag */
    uint8_t tags[4];              /* by the number's width; 0: no such form */
} families[] = {
    [NIL] = {0xc0, 1, {0}},
    [BOOLEAN] = {0xc2, 2, {0}},
    [UNSIGNED] = {0x00, 128, {0xcc, 0xcd, 0xce, 0xcf}},
    [SIGNED] = {0xe0, 64, {0xd0, 0xd1, 0xd2, 0xd3}},
    [FLOAT32] = {0, 0, {0, 0, 0xca, 0}},
    [FLOAT64] = {0, 0, {0, 0, 0, 0xcb}},
    [STRING] = {0xa0, 32, {0xd9, 0xda, 0xdb, 0}},
    [ARRAY] = {0x90, 16, {0, 0xdc, 0xdd, 0}},
    [MAP] = {0x80, 16, {0, 0xde, 0xdf, 0}},
};

/* Scripts get a uint64 (0xcf) as signed, as in Redis. */
static const struct form {
    uint8_t kind;
    uint8_t mask;   /* the number's bits in the tag */
    uint16_t bytes; /* the number's bytes after the tag */
} forms[UINT8_MAX + 1] = {
    [0x00 ... 0x7f] = {UNSIGNED, 0x7f, 0},
    [0x80 ... 0x8f] = {MAP, 0x0f, 0},
    [0x90 ... 0x9f] = {ARRAY, 0x0f, 0},
    [0xa0 ... 0xbf] = {STRING, 0x1f, 0},
    [0xc0] = {NIL, 0, 0},
    [0xc2 ... 0xc3] = {BOOLEAN, 0x01, 0},
    [0xca] = {FLOAT32, 0, 4},
    [0xcb] = {FLOAT64, 0, 8},
    [0xcc] = {UNSIGNED, 0, 1},
    [0xcd] = {UNSIGNED, 0, 2},
    [0xce] = {UNSIGNED, 0, 4},
    [0xcf] = {SIGNED, 0, 8},
    [0xd0] = {SIGNED, 0, 1},
    [0xd1] = {SIGNED, 0, 2},
    [0xd2] = {SIGNED, 0, 4},
    [0xd3] = {SIGNED, 0, 8},
    [0xd9] = {STRING, 0, 1},
    [0xda] = {STRING, 0, 2},
    [0xdb] = {STRING, 0, 4},
    [0xdc] = {ARRAY, 0, 2},
    [0xdd] = {ARRAY, 0, 4},
    [0xde] = {MAP, 0, 2},
    [0xdf] = {MAP, 0, 4},
    [0xe0 ... 0xff] = {SIGNED, 0xff, 0},
};

struct item {
    enum kind kind;
    uint64_t number;
    const char *text; /* STRING */
};

/* --- packing --- */

static struct item describe_number(double n)
{
    if (n >= -0x1p63 && n < 0x1p63 && n == (double)(int64_t)n)
        return (struct item){n < 0 ? SIGNED : UNSIGNED, (uint64_t)(int64_t)n, NULL};
    if (n == (float)n)
        return (struct item){FLOAT32, (union real){.narrow = (float)n}.narrow_bits, NULL};
    return (struct item){FLOAT64, (union real){.wide = n}.wide_bits, NULL};
}

/* Describes the top of the stack, at a depth of that many tables. */
static struct item describe(lua_State *L, struct script *s, int depth)
{
    int type = lua_type(L, -1);
    if (type == LUA_TSTRING) {
        size_t len;
        const char *text = lua_tolstring(L, -1, &len);
        return (struct item){STRING, len, text};
    }
    if (type == LUA_TNUMBER)
        return describe_number(lua_tonumber(L, -1));
    if (type == LUA_TBOOLEAN)
        return (struct item){BOOLEAN, (uint64_t)lua_toboolean(L, -1), NULL};
    if (type != LUA_TTABLE || depth == DEPTH_MAX)
        return (struct item){NIL, 0, NULL};
    proxy_replace(L);
    struct nest_keys keys = nest_keys(L, s, true);
    return (struct item){keys.span == keys.count ? ARRAY : MAP, keys.count, NULL};
}

/* Appends the shortest head of the item's family that holds its number. */
static void append_head(lua_State *L, struct text *out, struct item item)
{
    const struct family *family = &families[item.kind];
    /* A negative number needs the bits of its complement, and one for the sign. */
    uint64_t magnitude = item.kind == SIGNED ? ~item.number << 1 : item.number;
    if (magnitude < family->short_end) {
        text_append_char(L, out, (char)(family->short_tag | item.number));
        return;
    }
    unsigned width = 0;
    while (width < 3 && (family->tags[width] == 0 || magnitude >> (8 << width) != 0))
        width++;
    size_t bytes = (size_t)1 << width;
    char *head = text_reserve(L, out, 1 + bytes);
    out->len += 1 + bytes;
    head[0] = (char)family->tags[width];
    for (; bytes > 0; bytes--, item.number >>= 8)
        head[bytes] = (char)item.number;
}

static int pack(lua_State *L)
{
    int argc = lua_gettop(L);
    luaL_argcheck(L, argc > 0, 0, "MessagePack pack needs input.");
    struct script *s = script_of(L);
    struct nest nest = nest_make(s);
    s->text.len = 0;
    for (int arg = 1; arg <= argc || nest.depth > 0;) {
        if (nest.depth == 0) {
            lua_settop(L, argc);
            lua_pushvalue(L, arg++);
        } else if (!nest_next(L, &nest)) {
            nest_leave(&nest);
            continue;
        }
        if (nest.level.seen <= 1) /* a table's later items are no higher on the stack */
            luaL_checkstack(L, 4, "too many nested tables");
        struct item item = describe(L, s, nest.depth);
        append_head(L, &s->text, item);
        if (item.kind == STRING)
            text_append(L, &s->text, item.text, item.number);
        else if (item.kind == ARRAY || item.kind == MAP)
            nest_enter(&nest, item.kind == ARRAY ? NEST_ARRAY : NEST_MAP, item.number);
        script_step(L, s, 4 + (item.kind == STRING ? (unsigned)(item.number / 64) : 0));
    }
    lua_pushlstring(L, s->text.data, s->text.len);
    return 1;
}

/* --- unpacking --- */

static inline const uint8_t *take(lua_State *L, struct slice *rest, size_t len)
{
    if (rest->len < len)
        luaL_error(L, "Missing bytes in input.");
    *rest = slice_make(rest->data + len, rest->len - len);
    return rest->data - len;
}

/* Pushes the next item. Returns false if it is a table that still lacks its items. */
static bool push_item(lua_State *L, struct slice *rest, struct nest *nest)
{
    uint8_t tag = *take(L, rest, 1);
    struct form form = forms[tag];
    uint64_t number = tag & form.mask;
    if (form.bytes > 0)
        for (const uint8_t *at = take(L, rest, form.bytes); at < rest->data; at++)
            number = number << 8 | *at;
    switch (form.kind) {
    case NIL:
        lua_pushnil(L);
        break;
    case BOOLEAN:
        lua_pushboolean(L, (int)number);
        break;
    case UNSIGNED:
        lua_pushnumber(L, (uint32_t)number);
        break;
    case SIGNED: {
        int unused_bits = 64 - 8 * (form.bytes > 0 ? form.bytes : 1);
        lua_pushnumber(L, (lua_Number)((int64_t)(number << unused_bits) >> unused_bits));
        break;
    }
    case FLOAT32:
        lua_pushnumber(L, (union real){.narrow_bits = (uint32_t)number}.narrow);
        break;
    case FLOAT64:
        lua_pushnumber(L, (union real){.wide_bits = number}.wide);
        break;
    case STRING:
        lua_pushlstring(L, (const char *)take(L, rest, number), number);
        break;
    case ARRAY:
    case MAP:
        lua_newtable(L);
        if (number > 0)
            nest_enter(nest, form.kind == MAP ? NEST_MAP : NEST_ARRAY,
                       form.kind == MAP ? 2 * number : number);
        return number == 0;
    default:
        luaL_error(L, "Bad data format in input.");
    }
    return true;
}

/* Pushes up to `wanted` whole values. Returns the number of bytes left. */
static size_t push_values(lua_State *L, struct slice rest, int wanted)
{
    struct script *s = script_of(L);
    struct nest nest = nest_make(s);
    for (int begun = 0; nest.depth > 0 || (rest.len > 0 && begun++ < wanted);) {
        script_step(L, s, 4);
        if (!nest_is_shallow(&nest, begun + 3))
            luaL_checkstack(
                L, 3, "too many return values at once; use unpack_one or unpack_limit instead.");
        if (!push_item(L, &rest, &nest))
            continue;
        for (; nest.depth > 0; nest_leave(&nest)) {
            nest_store(L, &nest);
            if (nest.level.seen < nest.level.items)
                break;
        }
    }
    return rest.len;
}

/* Returns the first argument, and drops the others. */
static struct slice input_of(lua_State *L)
{
    size_t len;
    const char *data = luaL_checklstring(L, 1, &len);
    lua_settop(L, 1);
    return slice_make(data, len);
}

static int unpack(lua_State *L)
{
    push_values(L, input_of(L), INT_MAX);
    return lua_gettop(L) - 1;
}

/* The results are the offset to resume at, or -1 at the end, and the values. */
static int unpack_page(lua_State *L, int wanted, int offset_arg)
{
    int offset = luaL_optint(L, offset_arg, 0);
    if (wanted == 0 && offset == 0)
        return unpack(L);
    struct slice rest = input_of(L);
    size_t len = rest.len;
    bool negative = wanted < 0 || offset < 0;
    if (negative || (size_t)offset > len)
        return luaL_error(L,
                          negative ? "Invalid request to unpack with offset of %d and limit of %d."
                                   : "Start offset %d greater than input length %d.",
                          offset, (int)len);
    take(L, &rest, (size_t)offset);
    lua_pushinteger(L, -1);
    size_t left = push_values(L, rest, wanted);
    if (left > 0) {
        lua_pushinteger(L, (lua_Integer)(len - left));
        lua_replace(L, 2);
    }
    return lua_gettop(L) - 1;
}

static int unpack_one(lua_State *L)
{
    return unpack_page(L, 1, 2);
}

static int unpack_limit(lua_State *L)
{
    return unpack_page(L, luaL_checkint(L, 2), 3);
}

void msgpack_open(lua_State *L)
{
    static const luaL_Reg functions[] = {{"pack", pack},
                                         {"unpack", unpack},
                                         {"unpack_one", unpack_one},
                                         {"unpack_limit", unpack_limit}};
    static const char *const texts[][2] = {
        {"_NAME", "cmsgpack"},
        {"_VERSION", "lua-cmsgpack 0.4.0"},
        {"_COPYRIGHT", "Copyright (C) 2012, Salvatore Sanfilippo"},
        {"_DESCRIPTION", "MessagePack C implementation for Lua"}};
    lua_newtable(L);
    for (size_t i = 0; i < ARRAY_SIZE(functions); i++) {
        lua_pushcfunction(L, functions[i].func);
        lua_setfield(L, -2, functions[i].name);
    }
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        lua_pushstring(L, texts[i][1]);
        lua_setfield(L, -2, texts[i][0]);
    }
}
