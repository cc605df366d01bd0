/* Parts of this file follow lua-struct.
 *
 * Copyright (C) 2010 Lua.org, PUC-Rio. All rights reserved.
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

/* The `struct` library, compatible with Redis: packs values as the bytes of a C struct.
 *
 *   < >     little, big endian (native)      ![n]    align to at most n bytes (1; `!` alone: 8)
 *   b h i l signed integers                  B H I L T   unsigned ones
 *   i[n] I[n]   of n bytes (4)               f d     float, double
 *   c[n]    n characters (1); 0: packing takes the whole string, unpacking as many as the number
 *           just parsed                      s       a string and a NUL
 *   x       a NUL                            space   nothing */
#include <ctype.h>
#include <limits.h>
#include <string.h>

#include "script/state.h"

#define INTEGER_BYTES_MAX 32
#define ALIGN_MAX         8

struct format {
    lua_State *L;
    const char *at;
    bool little;
    int align;
};

static void format_init(struct format *f, lua_State *L)
{
    *f = (struct format){.L = L,
                         .at = luaL_checkstring(L, 1),
                         .little = __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__,
                         .align = 1};
}

/* Parses a number in the format string. Returns `none` if no digit follows. */
static int read_number(struct format *f, int none)
{
    if (!isdigit((unsigned char)*f->at))
        return none;
    int number = 0;
    do {
        int digit = *f->at++ - '0';
        if (number > INT_MAX / 10 || number * 10 > INT_MAX - digit)
            luaL_error(f->L, "integral size overflow");
        number = number * 10 + digit;
    } while (isdigit((unsigned char)*f->at));
    return number;
}

static size_t option_size(struct format *f, char option)
{
    switch (option) {
    case 'B':
    case 'b':
    case 'x':
        return 1;
    case 'H':
    case 'h':
        return sizeof(short);
    case 'L':
    case 'l':
    case 'T':
    case 'd':
        return 8;
    case 'f':
        return 4;
    case 'c':
        return (size_t)read_number(f, 1);
    case 'i':
    case 'I': {
        int size = read_number(f, sizeof(int));
        if (size > INTEGER_BYTES_MAX)
            luaL_error(f->L, "integral size %d is larger than limit of %d", size,
                       INTEGER_BYTES_MAX);
        return (size_t)size;
    }
    default:
        return 0;
    }
}

static size_t padding(const struct format *f, size_t at, char option, size_t size)
{
    if (size == 0 || option == 'c')
        return 0;
    if (size > (size_t)f->align)
        size = (size_t)f->align;
    return size > 1 ? (size - (at & (size - 1))) & (size - 1) : 0;
}

static void control(struct format *f, char option)
{
    if (option == '<' || option == '>') {
        f->little = option == '<';
    } else if (option == '!') {
        int align = read_number(f, ALIGN_MAX);
        if (align <= 0 || (align & (align - 1)) != 0)
            luaL_error(f->L, "alignment %d is not a power of 2", align);
        f->align = align;
    } else if (option != ' ') {
        luaL_argerror(f->L, 1, lua_pushfstring(f->L, "invalid format option '%c'", option));
    }
}

/* --- packing --- */

/* Out-of-range values convert as on x86, on every platform. */
static uint64_t integer_of(lua_Number n)
{
    if (n >= 0x1p63)
        return n < 0x1p64 ? (uint64_t)n : 0;
    return n >= -0x1p63 ? (uint64_t)(int64_t)n : (uint64_t)1 << 63;
}

static void pack_bytes(struct format *f, struct text *out, const void *value, size_t size)
{
    const char *bytes = value;
    bool swap = f->little != (__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__);
    for (size_t i = 0; i < size; i++)
        text_append_char(f->L, out, bytes[swap ? size - 1 - i : i]);
}

static void pack_integer(struct format *f, struct text *out, int arg, size_t size)
{
    uint64_t value = integer_of(luaL_checknumber(f->L, arg));
    char *to = text_reserve(f->L, out, size);
    for (size_t i = 0; i < size; i++)
        to[f->little ? i : size - 1 - i] = (char)(i < 8 ? value >> (8 * i) : 0);
    out->len += size;
}

static void pack_string(struct format *f, struct text *out, int arg, char option, size_t size)
{
    size_t len;
    const char *text = luaL_checklstring(f->L, arg, &len);
    if (size == 0)
        size = len;
    luaL_argcheck(f->L, len >= size, arg + 1, "string too short");
    text_append(f->L, out, text, size);
    if (option == 's')
        text_append_char(f->L, out, '\0');
}

static void pack_option(struct format *f, struct text *out, int *arg, char option, size_t size)
{
    switch (option) {
    case 'b':
    case 'B':
    case 'h':
    case 'H':
    case 'l':
    case 'L':
    case 'T':
    case 'i':
    case 'I':
        pack_integer(f, out, (*arg)++, size);
        break;
    case 'x':
        text_append_char(f->L, out, '\0');
        break;
    case 'f': {
        float value = (float)luaL_checknumber(f->L, (*arg)++);
        pack_bytes(f, out, &value, sizeof(value));
        break;
    }
    case 'd': {
        double value = luaL_checknumber(f->L, (*arg)++);
        pack_bytes(f, out, &value, sizeof(value));
        break;
    }
    case 'c':
    case 's':
        pack_string(f, out, (*arg)++, option, size);
        break;
    default:
        control(f, option);
    }
}

static int pack(lua_State *L)
{
    struct format f;
    format_init(&f, L);
    struct script *s = script_of(L);
    struct text *out = &s->text;
    out->len = 0;
    int arg = 2;
    lua_pushnil(L); /* an argument that is missing is nil */
    while (*f.at != '\0') {
        char option = *f.at++;
        size_t size = option_size(&f, option);
        for (size_t pad = padding(&f, out->len, option, size); pad > 0; pad--)
            text_append_char(L, out, '\0');
        pack_option(&f, out, &arg, option, size);
        script_step(L, s, 4);
    }
    lua_pushlstring(L, out->data, out->len);
    return 1;
}

/* --- unpacking --- */

static lua_Number integer_at(const struct format *f, const char *data, size_t size, bool is_signed)
{
    uint64_t value = 0;
    for (size_t i = 0; i < size && i < 8; i++)
        value |= (uint64_t)(uint8_t)data[f->little ? i : size - 1 - i] << (8 * i);
    if (!is_signed)
        return (lua_Number)value;
    uint64_t sign = size > 0 && size < 8 ? ~(uint64_t)0 << (size * 8 - 1) : 0;
    return (lua_Number)(int64_t)((value & sign) != 0 ? value | sign : value);
}

static void take_bytes(const struct format *f, const char *data, char *to, size_t size)
{
    bool swap = f->little != (__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__);
    for (size_t i = 0; i < size; i++)
        to[i] = data[swap ? size - 1 - i : i];
}

/* Pushes the value for this format option. Returns the number of bytes consumed. */
static size_t unpack_option(struct format *f, char option, const char *data, size_t len,
                            size_t size)
{
    lua_State *L = f->L;
    switch (option) {
    case 'b':
    case 'B':
    case 'h':
    case 'H':
    case 'l':
    case 'L':
    case 'T':
    case 'i':
    case 'I':
        lua_pushnumber(L, integer_at(f, data, size, islower((unsigned char)option) != 0));
        return size;
    case 'x':
        return size;
    case 'f': {
        float value;
        take_bytes(f, data, (char *)&value, sizeof(value));
        lua_pushnumber(L, value);
        return size;
    }
    case 'd': {
        double value;
        take_bytes(f, data, (char *)&value, sizeof(value));
        lua_pushnumber(L, value);
        return size;
    }
    case 'c':
        if (size == 0) {
            if (lua_gettop(L) <= 2 || !lua_isnumber(L, -1))
                luaL_error(L, "format 'c0' needs a previous size");
            size = integer_of(lua_tonumber(L, -1));
            lua_pop(L, 1);
            luaL_argcheck(L, size <= len, 2, "data string too short");
        }
        lua_pushlstring(L, data, size);
        return size;
    case 's': {
        const char *end = memchr(data, '\0', len);
        if (end == NULL)
            return (size_t)luaL_error(L, "unfinished string in data");
        lua_pushlstring(L, data, (size_t)(end - data));
        return (size_t)(end - data) + 1;
    }
    default:
        control(f, option);
        return 0;
    }
}

static int unpack(lua_State *L)
{
    struct format f;
    format_init(&f, L);
    struct script *s = script_of(L);
    size_t len;
    const char *data = luaL_checklstring(L, 2, &len);
    lua_Integer from = luaL_optinteger(L, 3, 1);
    luaL_argcheck(L, from != 0, 3, "offset must be 1 or greater");
    luaL_argcheck(L, from > 0, 2, "data string too short");
    size_t at = (size_t)from - 1;
    lua_settop(L, 2);
    while (*f.at != '\0') {
        char option = *f.at++;
        size_t size = option_size(&f, option);
        at += padding(&f, at, option, size);
        luaL_argcheck(L, at <= len && size <= len - at, 2, "data string too short");
        luaL_checkstack(L, 2, "too many results");
        at += unpack_option(&f, option, data + at, len - at, size);
        script_step(L, s, 4);
    }
    lua_pushinteger(L, (lua_Integer)at + 1);
    return lua_gettop(L) - 2;
}

static int size_of(lua_State *L)
{
    struct format f;
    format_init(&f, L);
    size_t total = 0;
    while (*f.at != '\0') {
        char option = *f.at++;
        size_t size = option_size(&f, option);
        total += padding(&f, total, option, size);
        if (option == 's')
            luaL_argerror(L, 1, "option 's' has no fixed size");
        else if (option == 'c' && size == 0)
            luaL_argerror(L, 1, "option 'c0' has no fixed size");
        if (!isalnum((unsigned char)option))
            control(&f, option);
        total += size;
        script_step(L, script_of(L), 1);
    }
    lua_pushinteger(L, (lua_Integer)total);
    return 1;
}

void struct_open(lua_State *L)
{
    lua_newtable(L);
    lua_pushcfunction(L, pack);
    lua_setfield(L, -2, "pack");
    lua_pushcfunction(L, unpack);
    lua_setfield(L, -2, "unpack");
    lua_pushcfunction(L, size_of);
    lua_setfield(L, -2, "size");
}
