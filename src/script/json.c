/* Parts of this file follow lua-cjson.
 *
 * Copyright (c) 2010-2012 Mark Pulford <mark@kyne.com.au>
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

/* The `cjson` library, compatible with lua-cjson 2.1: settings and encoding. Decoding is in
 * json_decode.c.
 *
 * Reimplemented because the original bypasses the memory limit, leaks when an allocation fails, and
 * exits the process when out of memory. */
#include "script/json.h"

#include <limits.h>
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "base/number.h"
#include "script/state.h"

static const struct json_config defaults = {
    .sparse_ratio = 2,
    .sparse_safe = 10,
    .encode_depth_max = 1000,
    .decode_depth_max = 1000,
    .decode_invalid = 1,
    .keep_buffer = 1,
    .precision = 14,
};

struct writer {
    lua_State *L;
    struct script *s;
    struct text *out;
    const struct json_config *config;
    int depth;
};

static void write_value(struct writer *w);

static int refuse(struct writer *w, int index, const char *reason)
{
    return luaL_error(w->L, "Cannot serialise %s: %s", luaL_typename(w->L, index), reason);
}

static void write_raw(struct writer *w, const char *text)
{
    text_append(w->L, w->out, text, strlen(text));
}

static void write_char(struct writer *w, char c)
{
    text_append_char(w->L, w->out, c);
}

static void write_escaped(struct writer *w, unsigned char c)
{
    static const char short_forms[] = "\bb\tt\nn\ff\rr\"\"\\\\//";
    for (const char *form = short_forms; *form != '\0'; form += 2)
        if ((unsigned char)form[0] == c) {
            write_char(w, '\\');
            write_char(w, form[1]);
            return;
        }
    char code[8];
    snprintf(code, sizeof(code), "\\u%04x", c);
    text_append(w->L, w->out, code, 6);
}

static bool is_plain(unsigned char c)
{
    return c >= 32 && c != '"' && c != '\\' && c != '/' && c != 127;
}

static void write_string(struct writer *w, int index)
{
    size_t len;
    const char *text = lua_tolstring(w->L, index, &len);
    write_char(w, '"');
    for (size_t from = 0, at = 0; at <= len; at++) {
        if (at < len && is_plain((unsigned char)text[at]))
            continue;
        text_append(w->L, w->out, text + from, at - from);
        script_step(w->L, w->s, (unsigned)((at - from) / 16 + 1));
        if (at < len)
            write_escaped(w, (unsigned char)text[at]);
        from = at + 1;
    }
    write_char(w, '"');
}

static void write_number(struct writer *w, int index)
{
    double number = lua_tonumber(w->L, index);
    const struct json_config *c = w->config;
    if (!isfinite(number) && c->encode_invalid == JSON_INVALID_REFUSED)
        refuse(w, index, "must not be NaN or Inf");
    if (!isfinite(number) && c->encode_invalid == JSON_INVALID_NULL) {
        write_raw(w, "null");
        return;
    }
    if (isnan(number)) {
        write_raw(w, "nan");
        return;
    }
    char *to = text_reserve(w->L, w->out, 32);
    if (c->precision == defaults.precision && fabs(number) < 1e14 && number != 0 &&
        number == (double)(int64_t)number)
        w->out->len += number_format_i64(to, (int64_t)number);
    else
        w->out->len += (size_t)snprintf(to, 32, "%.*g", c->precision, number);
}

/* Returns the array length of the table on top of the stack, or -1 to encode it as an object. */
static int array_length(struct writer *w)
{
    int max = 0, items = 0;
    lua_pushnil(w->L);
    while (lua_next(w->L, -2)) {
        double key = lua_type(w->L, -2) == LUA_TNUMBER ? lua_tonumber(w->L, -2) : 0;
        if (!(key >= 1 && key == floor(key))) {
            lua_pop(w->L, 2);
            return -1;
        }
        int whole = key < INT_MAX ? (int)key : INT_MAX;
        max = whole > max ? whole : max;
        items++;
        lua_pop(w->L, 1);
        script_step(w->L, w->s, 1);
    }
    const struct json_config *c = w->config;
    if (c->sparse_ratio == 0 || max <= c->sparse_safe || max <= (int64_t)items * c->sparse_ratio)
        return max;
    if (!c->sparse_convert)
        refuse(w, -1, "excessively sparse array");
    return -1;
}

static void write_array(struct writer *w, int count)
{
    write_char(w, '[');
    for (int i = 1; i <= count; i++) {
        if (i > 1)
            write_char(w, ',');
        lua_rawgeti(w->L, -1, i);
        write_value(w);
        lua_pop(w->L, 1);
    }
    write_char(w, ']');
}

static void write_object(struct writer *w)
{
    write_char(w, '{');
    bool first = true;
    lua_pushnil(w->L);
    while (lua_next(w->L, -2)) {
        if (!first)
            write_char(w, ',');
        first = false;
        int type = lua_type(w->L, -2);
        if (type == LUA_TNUMBER) {
            write_char(w, '"');
            write_number(w, -2);
            write_char(w, '"');
        } else if (type == LUA_TSTRING) {
            write_string(w, -2);
        } else {
            refuse(w, -2, "table key must be a number or string");
        }
        write_char(w, ':');
        write_value(w);
        lua_pop(w->L, 1);
    }
    write_char(w, '}');
}

static void write_table(struct writer *w)
{
    w->depth++;
    if (w->depth > w->config->encode_depth_max || !lua_checkstack(w->L, 3))
        luaL_error(w->L, "Cannot serialise, excessive nesting (%d)", w->depth);
    proxy_replace(w->L);
    int count = array_length(w);
    if (count > 0)
        write_array(w, count);
    else
        write_object(w);
    w->depth--;
}

/* Encodes the value on top of the stack, without popping it. */
static void write_value(struct writer *w)
{
    script_step(w->L, w->s, 4);
    switch (lua_type(w->L, -1)) {
    case LUA_TSTRING:
        write_string(w, -1);
        break;
    case LUA_TNUMBER:
        write_number(w, -1);
        break;
    case LUA_TBOOLEAN:
        write_raw(w, lua_toboolean(w->L, -1) ? "true" : "false");
        break;
    case LUA_TTABLE:
        write_table(w);
        break;
    case LUA_TNIL:
        write_raw(w, "null");
        break;
    default: /* cjson.null is a NULL light userdata */
        if (lua_type(w->L, -1) != LUA_TLIGHTUSERDATA || lua_touserdata(w->L, -1) != NULL)
            refuse(w, -1, "type not supported");
        write_raw(w, "null");
    }
}

static int encode(lua_State *L)
{
    luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
    struct script *s = script_of(L);
    struct writer w = {
        .L = L, .s = s, .out = &s->text, .config = lua_touserdata(L, lua_upvalueindex(1))};
    s->text.len = 0;
    write_value(&w);
    lua_pushlstring(L, s->text.data, s->text.len);
    return 1;
}

/* --- settings: each function applies its arguments, if any, and returns the current values --- */

static struct json_config *config_of(lua_State *L, int args_max)
{
    luaL_argcheck(L, lua_gettop(L) <= args_max, args_max + 1, "found too many arguments");
    lua_settop(L, args_max);
    return lua_touserdata(L, lua_upvalueindex(1));
}

static int set_number(lua_State *L, int arg, int *setting, int min, int max)
{
    if (!lua_isnil(L, arg)) {
        int value = luaL_checkint(L, arg);
        if (value < min || value > max)
            return luaL_argerror(
                L, 1, lua_pushfstring(L, "expected integer between %d and %d", min, max));
        *setting = value;
    }
    lua_pushinteger(L, *setting);
    return 1;
}

static int set_option(lua_State *L, int arg, int *setting, const char *const *options)
{
    if (lua_isboolean(L, arg))
        *setting = lua_toboolean(L, arg);
    else if (!lua_isnil(L, arg))
        *setting = luaL_checkoption(L, arg, NULL, options);
    if (*setting <= 1)
        lua_pushboolean(L, *setting);
    else
        lua_pushstring(L, options[*setting]);
    return 1;
}

static const char *const on_off[] = {"off", "on", NULL};

static int encode_sparse_array(lua_State *L)
{
    struct json_config *c = config_of(L, 3);
    set_option(L, 1, &c->sparse_convert, on_off);
    set_number(L, 2, &c->sparse_ratio, 0, INT_MAX);
    set_number(L, 3, &c->sparse_safe, 0, INT_MAX);
    return 3;
}

static int encode_max_depth(lua_State *L)
{
    return set_number(L, 1, &config_of(L, 1)->encode_depth_max, 1, INT_MAX);
}

static int decode_max_depth(lua_State *L)
{
    return set_number(L, 1, &config_of(L, 1)->decode_depth_max, 1, INT_MAX);
}

static int encode_number_precision(lua_State *L)
{
    return set_number(L, 1, &config_of(L, 1)->precision, 1, 14);
}

static int encode_keep_buffer(lua_State *L)
{
    return set_option(L, 1, &config_of(L, 1)->keep_buffer, on_off);
}

static int encode_invalid_numbers(lua_State *L)
{
    static const char *const options[] = {"off", "on", "null", NULL};
    return set_option(L, 1, &config_of(L, 1)->encode_invalid, options);
}

static int decode_invalid_numbers(lua_State *L)
{
    return set_option(L, 1, &config_of(L, 1)->decode_invalid, on_off);
}

static int new_table(lua_State *L)
{
    json_open(L);
    return 1;
}

void json_open(lua_State *L)
{
    static const luaL_Reg functions[] = {{"encode", encode},
                                         {"decode", json_decode},
                                         {"encode_sparse_array", encode_sparse_array},
                                         {"encode_max_depth", encode_max_depth},
                                         {"decode_max_depth", decode_max_depth},
                                         {"encode_number_precision", encode_number_precision},
                                         {"encode_keep_buffer", encode_keep_buffer},
                                         {"encode_invalid_numbers", encode_invalid_numbers},
                                         {"decode_invalid_numbers", decode_invalid_numbers},
                                         {"new", new_table}};
    lua_createtable(L, 0, (int)ARRAY_SIZE(functions) + 3);
    struct json_config *config = lua_newuserdata(L, sizeof(*config));
    *config = defaults;
    struct script *s = script_of(L);
    if (s->json == NULL) /* the first instance is the global `cjson` */
        s->json = config;
    for (size_t i = 0; i < ARRAY_SIZE(functions); i++) {
        lua_pushvalue(L, -1);
        lua_pushcclosure(L, functions[i].func, 1);
        lua_setfield(L, -3, functions[i].name);
    }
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
