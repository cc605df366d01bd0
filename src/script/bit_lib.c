/* Parts of this file follow Lua BitOp.
 *
 * Copyright (C) 2008-2012 Mike Pall. All rights reserved.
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

/* The `bit` library, compatible with Lua BitOp 1.0: operations on signed 32-bit integers.
 *
 * Reimplemented because the original reads past its buffer in bit.tohex(x, -2^31). */
#include <string.h>

#include "script/state.h"

/* Rounds the argument to an integer and returns its low 32 bits. Adding 2^52 + 2^51 moves them to
 * the low bits of the mantissa. */
static uint32_t bits_at(lua_State *L, int arg)
{
    double sum = luaL_checknumber(L, arg) + 0x1.8p52;
    uint64_t bits;
    memcpy(&bits, &sum, sizeof(bits));
    return (uint32_t)bits;
}

static int push_bits(lua_State *L, uint32_t bits)
{
    lua_pushnumber(L, (int32_t)bits);
    return 1;
}

static int bit_tobit(lua_State *L)
{
    return push_bits(L, bits_at(L, 1));
}

static int bit_bnot(lua_State *L)
{
    return push_bits(L, ~bits_at(L, 1));
}

static int bit_band(lua_State *L)
{
    uint32_t bits = bits_at(L, 1);
    for (int i = lua_gettop(L); i > 1; i--)
        bits &= bits_at(L, i);
    return push_bits(L, bits);
}

static int bit_bor(lua_State *L)
{
    uint32_t bits = bits_at(L, 1);
    for (int i = lua_gettop(L); i > 1; i--)
        bits |= bits_at(L, i);
    return push_bits(L, bits);
}

static int bit_bxor(lua_State *L)
{
    uint32_t bits = bits_at(L, 1);
    for (int i = lua_gettop(L); i > 1; i--)
        bits ^= bits_at(L, i);
    return push_bits(L, bits);
}

static int bit_lshift(lua_State *L)
{
    uint32_t bits = bits_at(L, 1);
    return push_bits(L, bits << (bits_at(L, 2) & 31));
}

static int bit_rshift(lua_State *L)
{
    uint32_t bits = bits_at(L, 1);
    return push_bits(L, bits >> (bits_at(L, 2) & 31));
}

static int bit_arshift(lua_State *L)
{
    int32_t bits = (int32_t)bits_at(L, 1);
    return push_bits(L, (uint32_t)(bits >> (bits_at(L, 2) & 31)));
}

static uint32_t rotate(uint32_t bits, uint32_t left)
{
    return bits << (left & 31) | bits >> (-left & 31);
}

static int bit_rol(lua_State *L)
{
    uint32_t bits = bits_at(L, 1);
    return push_bits(L, rotate(bits, bits_at(L, 2)));
}

static int bit_ror(lua_State *L)
{
    uint32_t bits = bits_at(L, 1);
    return push_bits(L, rotate(bits, -bits_at(L, 2)));
}

static int bit_bswap(lua_State *L)
{
    return push_bits(L, __builtin_bswap32(bits_at(L, 1)));
}

/* Formats the last |n| hex digits, in upper case if n is negative. */
static int bit_tohex(lua_State *L)
{
    uint32_t bits = bits_at(L, 1);
    int64_t n = lua_isnone(L, 2) ? 8 : (int32_t)bits_at(L, 2);
    const char *digits = n < 0 ? "0123456789ABCDEF" : "0123456789abcdef";
    n = n < 0 ? -n : n;
    n = n > 8 ? 8 : n;
    char text[8];
    for (int64_t i = n - 1; i >= 0; i--, bits >>= 4)
        text[i] = digits[bits & 15];
    lua_pushlstring(L, text, (size_t)n);
    return 1;
}

void bit_open(lua_State *L)
{
    static const luaL_Reg functions[] = {
        {"tobit", bit_tobit},   {"bnot", bit_bnot},       {"band", bit_band},
        {"bor", bit_bor},       {"bxor", bit_bxor},       {"lshift", bit_lshift},
        {"rshift", bit_rshift}, {"arshift", bit_arshift}, {"rol", bit_rol},
        {"ror", bit_ror},       {"bswap", bit_bswap},     {"tohex", bit_tohex}};
    lua_newtable(L);
    for (size_t i = 0; i < ARRAY_SIZE(functions); i++) {
        lua_pushcfunction(L, functions[i].func);
        lua_setfield(L, -2, functions[i].name);
    }
}
