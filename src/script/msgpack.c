/* Parts of this file follow lua-cmsgpack.
 *
 * Copyright (C) 2012 Salvatore Sanfilippo. All rights reserved.
 *
 * Permission is hereby granted, free of charge, to any person obtaining a copy of this software
 * and associated documentation files (the "Software"), to deal in the Software without
 * restriction, including without limitation the rights to use, copy, modify, merge, publish,
 * distribute, sublicense, and/or sell copies of the Software, and to permit persons to whom the
 * Software is furnished to do so, subject to the following conditions:
 *
 * The above copyright notice and this permission notice shall be included in all copies or
 * substantial portions of the Software.
 *
 * THE SOFTWARE IS PROVIDED "AS IS", WITHOUT WARRANTY OF ANY KIND, EXPRESS OR IMPLIED, INCLUDING
 * BUT NOT LIMITED TO THE WARRANTIES OF MERCHANTABILITY, FITNESS FOR A PARTICULAR PURPOSE AND
 * NONINFRINGEMENT. IN NO EVENT SHALL THE AUTHORS OR COPYRIGHT HOLDERS BE LIABLE FOR ANY CLAIM,
 * DAMAGES OR OTHER LIABILITY, WHETHER IN AN ACTION OF CONTRACT, TORT OR OTHERWISE, ARISING FROM,
 * OUT OF OR IN CONNECTION WITH THE SOFTWARE OR THE USE OR OTHER DEALINGS IN THE SOFTWARE. */

/* The `cmsgpack` library, compatible with lua-cmsgpack 0.4: MessagePack without bin and ext.
 *
 * A table whose keys are 1 to n is an array, others are maps. Numbers take the shortest form that
 * keeps their value; whole ones are integers. What is nested deeper than 16 tables becomes nil. */
#include <limits.h>
#include <math.h>
#include <string.h>

#include "script/state.h"

#define DEPTH_MAX 16

struct writer {
    lua_State *L;
    struct script *s;
    struct text *out;
};

static void write_value(struct writer *w, int depth);

/* Writes the type byte, then the low `len` bytes of `value` in network order. */
static void write_head(struct writer *w, unsigned type, uint64_t value, unsigned len)
{
    text_append_char(w->L, w->out, (char)type);
    for (unsigned i = len; i-- > 0;)
        text_append_char(w->L, w->out, (char)(value >> (8 * i)));
}

static void write_integer(struct writer *w, int64_t n)
{
    if (n >= -32 && n <= 127)
        write_head(w, (uint8_t)n, 0, 0);
    else if (n >= 0)
        if (n <= UINT8_MAX)
            write_head(w, 0xcc, (uint64_t)n, 1);
        else if (n <= UINT16_MAX)
            write_head(w, 0xcd, (uint64_t)n, 2);
        else if (n <= UINT32_MAX)
            write_head(w, 0xce, (uint64_t)n, 4);
        else
            write_head(w, 0xcf, (uint64_t)n, 8);
    else if (n >= INT8_MIN)
        write_head(w, 0xd0, (uint64_t)n, 1);
    else if (n >= INT16_MIN)
        write_head(w, 0xd1, (uint64_t)n, 2);
    else if (n >= INT32_MIN)
        write_head(w, 0xd2, (uint64_t)n, 4);
    else
        write_head(w, 0xd3, (uint64_t)n, 8);
}

static void write_number(struct writer *w, double n)
{
    if (n >= -0x1p63 && n < 0x1p63 && n == (double)(int64_t)n) {
        write_integer(w, (int64_t)n);
        return;
    }
    float narrow = (float)n;
    if (n == (double)narrow) {
        uint32_t bits;
        memcpy(&bits, &narrow, sizeof(bits));
        write_head(w, 0xca, bits, 4);
    } else {
        uint64_t bits;
        memcpy(&bits, &n, sizeof(bits));
        write_head(w, 0xcb, bits, 8);
    }
}

static void write_string(struct writer *w)
{
    size_t len;
    const char *text = lua_tolstring(w->L, -1, &len);
    if (len < 32)
        write_head(w, 0xa0 | (unsigned)len, 0, 0);
    else if (len <= UINT8_MAX)
        write_head(w, 0xd9, len, 1);
    else if (len <= UINT16_MAX)
        write_head(w, 0xda, len, 2);
    else
        write_head(w, 0xdb, len, 4);
    text_append(w->L, w->out, text, len);
    script_step(w->L, w->s, (unsigned)(len / 64));
}

/* Counts the elements of the table on top of the stack. *ret_array is true if its keys are 1 to
 * that count. */
static unsigned count_elements(struct writer *w, bool *ret_array)
{
    unsigned count = 0;
    double max = 0;
    bool array = true;
    for (lua_pushnil(w->L); lua_next(w->L, -2); lua_pop(w->L, 1)) {
        double key = lua_type(w->L, -2) == LUA_TNUMBER ? lua_tonumber(w->L, -2) : 0;
        array = array && key > 0 && key <= INT_MAX && key == floor(key);
        max = key > max ? key : max;
        count++;
        script_step(w->L, w->s, 1);
    }
    *ret_array = array && max == count;
    return count;
}

static void write_table(struct writer *w, int depth)
{
    bool array;
    proxy_replace(w->L);
    unsigned count = count_elements(w, &array);
    if (count <= 15)
        write_head(w, (array ? 0x90 : 0x80) | count, 0, 0);
    else if (count <= UINT16_MAX)
        write_head(w, array ? 0xdc : 0xde, count, 2);
    else
        write_head(w, array ? 0xdd : 0xdf, count, 4);
    if (array) {
        for (unsigned i = 1; i <= count; i++) {
            lua_rawgeti(w->L, -1, (int)i);
            write_value(w, depth + 1);
        }
        return;
    }
    for (lua_pushnil(w->L); lua_next(w->L, -2);) {
        lua_pushvalue(w->L, -2);
        write_value(w, depth + 1);
        write_value(w, depth + 1);
    }
}

/* Encodes and pops the value on top of the stack. */
static void write_value(struct writer *w, int depth)
{
    script_step(w->L, w->s, 4);
    luaL_checkstack(w->L, 4, "too many nested tables");
    switch (lua_type(w->L, -1)) {
    case LUA_TSTRING:
        write_string(w);
        break;
    case LUA_TBOOLEAN:
        write_head(w, lua_toboolean(w->L, -1) ? 0xc3 : 0xc2, 0, 0);
        break;
    case LUA_TNUMBER:
        write_number(w, lua_tonumber(w->L, -1));
        break;
    case LUA_TTABLE:
        if (depth < DEPTH_MAX) {
            write_table(w, depth);
            break;
        }
        /* fall through */
    default:
        write_head(w, 0xc0, 0, 0);
    }
    lua_pop(w->L, 1);
}

static int pack(lua_State *L)
{
    int count = lua_gettop(L);
    if (count == 0)
        return luaL_argerror(L, 0, "MessagePack pack needs input.");
    struct script *s = script_of(L);
    struct writer w = {.L = L, .s = s, .out = &s->text};
    s->text.len = 0;
    for (int i = 1; i <= count; i++) {
        lua_pushvalue(L, i);
        write_value(&w, 0);
    }
    lua_pushlstring(L, s->text.data, s->text.len);
    return 1;
}

/* --- reading --- */

struct reader {
    lua_State *L;
    struct script *s;
    const uint8_t *at, *end;
};

static void push_value(struct reader *r);

static const uint8_t *take(struct reader *r, size_t len)
{
    if ((size_t)(r->end - r->at) < len)
        luaL_error(r->L, "Missing bytes in input.");
    r->at += len;
    return r->at - len;
}

static uint64_t take_number(struct reader *r, unsigned len)
{
    const uint8_t *bytes = take(r, len);
    uint64_t value = 0;
    for (unsigned i = 0; i < len; i++)
        value = value << 8 | bytes[i];
    return value;
}

static void push_string(struct reader *r, size_t len)
{
    lua_pushlstring(r->L, (const char *)take(r, len), len);
}

static void push_array(struct reader *r, uint64_t count)
{
    lua_newtable(r->L);
    for (uint64_t i = 1; i <= count; i++) {
        push_value(r);
        lua_rawseti(r->L, -2, (int)i);
    }
}

static void push_map(struct reader *r, uint64_t count)
{
    lua_newtable(r->L);
    for (uint64_t i = 0; i < count; i++) {
        push_value(r);
        push_value(r);
        lua_rawset(r->L, -3);
    }
}

static void push_float(struct reader *r)
{
    uint32_t bits = (uint32_t)take_number(r, 4);
    float value;
    memcpy(&value, &bits, sizeof(value));
    lua_pushnumber(r->L, value);
}

static void push_double(struct reader *r)
{
    uint64_t bits = take_number(r, 8);
    double value;
    memcpy(&value, &bits, sizeof(value));
    lua_pushnumber(r->L, value);
}

static void push_typed(struct reader *r, uint8_t type)
{
    lua_State *L = r->L;
    switch (type) {
    case 0xc0:
        lua_pushnil(L);
        break;
    case 0xc2:
    case 0xc3:
        lua_pushboolean(L, type == 0xc3);
        break;
    case 0xca:
        push_float(r);
        break;
    case 0xcb:
        push_double(r);
        break;
    case 0xcc:
    case 0xcd:
    case 0xce:
        lua_pushnumber(L, (lua_Number)take_number(r, 1u << (type - 0xcc)));
        break;
    case 0xd0:
        lua_pushnumber(L, (int8_t)take_number(r, 1));
        break;
    case 0xd1:
        lua_pushnumber(L, (int16_t)take_number(r, 2));
        break;
    case 0xd2:
        lua_pushnumber(L, (int32_t)take_number(r, 4));
        break;
    case 0xcf: /* uint64: lua-cmsgpack also reads it as signed */
    case 0xd3:
        lua_pushnumber(L, (lua_Number)(int64_t)take_number(r, 8));
        break;
    case 0xd9:
    case 0xda:
    case 0xdb:
        push_string(r, take_number(r, 1u << (type - 0xd9)));
        break;
    case 0xdc:
    case 0xdd:
        push_array(r, take_number(r, type == 0xdc ? 2 : 4));
        break;
    case 0xde:
    case 0xdf:
        push_map(r, take_number(r, type == 0xde ? 2 : 4));
        break;
    default:
        luaL_error(L, "Bad data format in input.");
    }
}

static void push_value(struct reader *r)
{
    script_step(r->L, r->s, 4);
    luaL_checkstack(r->L, 3,
                    "too many return values at once; use unpack_one or unpack_limit instead.");
    uint8_t type = *take(r, 1);
    if (type <= 0x7f || type >= 0xe0)
        lua_pushnumber(r->L, (int8_t)type);
    else if (type <= 0x8f)
        push_map(r, type & 15);
    else if (type <= 0x9f)
        push_array(r, type & 15);
    else if (type <= 0xbf)
        push_string(r, type & 31);
    else
        push_typed(r, type);
}

/* Unpacks up to `limit` values from `offset`. The first result is the next offset, or -1 at the
 * end. If both arguments are 0, unpacks all values and returns no offset. */
static int unpack_from(lua_State *L, int limit, int offset)
{
    size_t len;
    const uint8_t *data = (const uint8_t *)luaL_checklstring(L, 1, &len);
    if (offset < 0 || limit < 0)
        return luaL_error(L, "Invalid request to unpack with offset of %d and limit of %d.", offset,
                          (int)len);
    if ((size_t)offset > len)
        return luaL_error(L, "Start offset %d greater than input length %d.", offset, (int)len);
    bool all = limit == 0 && offset == 0;
    lua_settop(L, 1);
    struct reader r = {.L = L, .s = script_of(L), .at = data + offset, .end = data + len};
    if (!all)
        lua_pushnil(L);
    for (int i = 0; r.at < r.end && (all || i < limit); i++)
        push_value(&r);
    if (!all) {
        lua_pushinteger(L, r.at == r.end ? -1 : r.at - data);
        lua_replace(L, 2);
    }
    return lua_gettop(L) - 1;
}

static int unpack(lua_State *L)
{
    return unpack_from(L, 0, 0);
}

static int unpack_one(lua_State *L)
{
    return unpack_from(L, 1, luaL_optint(L, 2, 0));
}

static int unpack_limit(lua_State *L)
{
    int limit = luaL_checkint(L, 2);
    return unpack_from(L, limit, luaL_optint(L, 3, 0));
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
