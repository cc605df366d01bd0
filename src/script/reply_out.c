/* Parts of this file follow Redis' script_lua.c.
 *
 * Copyright (c) 2009-2021, Redis Ltd. All rights reserved.
 *
 * Redistribution and use in source and binary forms, with or without modification, are permitted
 * provided that the following conditions are met:
 *
 * 1. Redistributions of source code must retain the above copyright notice, this list of
 * conditions and the following disclaimer.
 *
 * 2. Redistributions in binary form must reproduce the above copyright notice, this list of
 * conditions and the following disclaimer in the documentation and/or other materials provided
 * with the distribution.
 *
 * 3. Neither the name of Redis nor the names of its contributors may be used to endorse or
 * promote products derived from this software without specific prior written permission.
 *
 * THIS SOFTWARE IS PROVIDED BY THE COPYRIGHT HOLDERS AND CONTRIBUTORS ``AS IS'' AND ANY EXPRESS
 * OR IMPLIED WARRANTIES, INCLUDING, BUT NOT LIMITED TO, THE IMPLIED WARRANTIES OF
 * MERCHANTABILITY AND FITNESS FOR A PARTICULAR PURPOSE ARE DISCLAIMED. IN NO EVENT SHALL THE
 * COPYRIGHT OWNER OR CONTRIBUTORS BE LIABLE FOR ANY DIRECT, INDIRECT, INCIDENTAL, SPECIAL,
 * EXEMPLARY, OR CONSEQUENTIAL DAMAGES (INCLUDING, BUT NOT LIMITED TO, PROCUREMENT OF SUBSTITUTE
 * GOODS OR SERVICES; LOSS OF USE, DATA, OR PROFITS; OR BUSINESS INTERRUPTION) HOWEVER CAUSED AND
 * ON ANY THEORY OF LIABILITY, WHETHER IN CONTRACT, STRICT LIABILITY, OR TORT (INCLUDING
 * NEGLIGENCE OR OTHERWISE) ARISING IN ANY WAY OUT OF THE USE OF THIS SOFTWARE, EVEN IF ADVISED
 * OF THE POSSIBILITY OF SUCH DAMAGE. */

/* Converts Lua values to replies, as Redis does. Metatables are ignored.
 *
 * A table's element count is known only after its elements are encoded. So s->body gets the reply
 * without the headers of its aggregates, and s->heads says where they belong; both are joined at
 * the end. */
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "base/double_text.h"
#include "base/number.h"
#include "script/state.h"

struct head {
    size_t at; /* offset in s->body */
    uint32_t count;
    char type;
};

static void value(lua_State *L, struct script *s);

static void add_number(struct buffer *b, char type, int64_t number)
{
    char digits[NUMBER_TEXT_MAX];
    size_t len = number_format_i64(digits, number);
    buffer_append_u8(b, (uint8_t)type);
    buffer_append(b, digits, len);
    buffer_append(b, "\r\n", 2);
}

static void add_bulk(struct buffer *b, struct slice text)
{
    add_number(b, '$', (int64_t)text.len);
    buffer_append_slice(b, text);
    buffer_append(b, "\r\n", 2);
}

/* Replaces CR and LF with spaces, because a RESP line can't contain them. */
static void flatten(struct buffer *b, size_t from)
{
    for (size_t i = from; i < b->len; i++)
        if (b->data[i] == '\r' || b->data[i] == '\n')
            b->data[i] = ' ';
}

static void add_line(struct buffer *b, char type, struct slice text)
{
    buffer_append_u8(b, (uint8_t)type);
    buffer_append_slice(b, text);
    flatten(b, b->len - text.len);
    buffer_append(b, "\r\n", 2);
}

static void add_big_number(struct script *s, struct slice text)
{
    if (s->run->resp == 3) {
        add_line(&s->body, '(', text);
        return;
    }
    add_bulk(&s->body, text);
    flatten(&s->body, s->body.len - text.len - 2);
    memcpy(s->body.data + s->body.len - 2, "\r\n", 2);
}

static void add_null(struct script *s)
{
    buffer_append_str(&s->body, s->run->resp == 2 ? "$-1\r\n" : "_\r\n");
}

static void add_double(struct script *s, double number)
{
    char bytes[DOUBLE_TEXT_BYTES];
    struct slice text = double_text(bytes, number, s->redis_74);
    if (s->run->resp == 2)
        add_bulk(&s->body, text);
    else
        add_line(&s->body, ',', text);
}

static struct slice string_at(lua_State *L, int index)
{
    size_t len;
    const char *text = lua_tolstring(L, index, &len);
    return slice_make(text, len);
}

/* Out-of-range values become INT64_MIN on every platform, as on x86. */
static int64_t truncated(lua_Number number)
{
    return number >= -0x1p63 && number < 0x1p63 ? (int64_t)number : INT64_MIN;
}

void reply_out_error(struct buffer *reply, struct slice text)
{
    add_line(reply, '-', text);
}

static void get_field(lua_State *L, int table, const char *name)
{
    lua_pushstring(L, name);
    lua_rawget(L, table - 1);
}

static size_t begin(struct script *s, char type)
{
    struct head head = {.at = s->body.len, .type = type};
    size_t index = s->heads.len;
    buffer_append(&s->heads, &head, sizeof(head));
    return index;
}

static void end(struct script *s, size_t index, uint32_t count)
{
    struct head *head = (struct head *)(void *)(s->heads.data + index);
    head->count = count;
}

static void array(lua_State *L, struct script *s)
{
    size_t head = begin(s, '*');
    uint32_t count = 0;
    for (;;) {
        lua_rawgeti(L, -1, (int)count + 1);
        if (lua_isnil(L, -1))
            break;
        value(L, s);
        count++;
    }
    lua_pop(L, 1);
    end(s, head, count);
}

/* Encodes {map={}} or {set={}}. The inner table is on top of the stack. */
static void pairs(lua_State *L, struct script *s, bool map)
{
    size_t head = begin(s, map ? '%' : '~');
    uint32_t count = 0;
    lua_pushnil(L);
    while (lua_next(L, -2)) {
        if (!map)
            lua_pop(L, 1);
        lua_pushvalue(L, map ? -2 : -1);
        value(L, s);
        if (map)
            value(L, s);
        count++;
    }
    end(s, head, count);
}

static bool verbatim(lua_State *L, struct script *s)
{
    get_field(L, -1, "format");
    get_field(L, -2, "string");
    bool both = lua_type(L, -2) == LUA_TSTRING && lua_type(L, -1) == LUA_TSTRING;
    if (both) {
        struct slice format = string_at(L, -2), text = string_at(L, -1);
        if (s->run->resp == 2) {
            add_bulk(&s->body, text);
        } else {
            add_number(&s->body, '=', (int64_t)text.len + 4);
            for (size_t i = 0; i < 3; i++)
                buffer_append_u8(&s->body, i < format.len ? format.data[i] : ' ');
            buffer_append_u8(&s->body, ':');
            buffer_append_slice(&s->body, text);
            buffer_append(&s->body, "\r\n", 2);
        }
    }
    lua_pop(L, 2);
    return both;
}

/* If the table has this special field, encodes it as that reply type instead of an array, and
 * returns true. The first match in table()'s list wins. */
static bool special(lua_State *L, struct script *s, const char *field)
{
    get_field(L, -1, field);
    int type = lua_type(L, -1);
    bool done = true;
    if (strcmp(field, "err") == 0 && type == LUA_TSTRING)
        add_line(&s->body, '-', slice_str(lua_tostring(L, -1)));
    else if (strcmp(field, "ok") == 0 && type == LUA_TSTRING)
        add_line(&s->body, '+', slice_str(lua_tostring(L, -1)));
    else if (strcmp(field, "double") == 0 && type == LUA_TNUMBER)
        add_double(s, lua_tonumber(L, -1));
    else if (strcmp(field, "big_number") == 0 && type == LUA_TSTRING)
        add_big_number(s, string_at(L, -1));
    else if (strcmp(field, "verbatim_string") == 0 && type == LUA_TTABLE)
        done = verbatim(L, s);
    else if (strcmp(field, "map") == 0 && type == LUA_TTABLE)
        pairs(L, s, true);
    else if (strcmp(field, "set") == 0 && type == LUA_TTABLE)
        pairs(L, s, false);
    else
        done = false;
    lua_pop(L, 1);
    return done;
}

static void table(lua_State *L, struct script *s)
{
    static const char *const fields[] = {"err", "ok", "double", "big_number", "verbatim_string",
                                         "map", "set"};
    for (size_t i = 0; i < ARRAY_SIZE(fields); i++)
        if (special(L, s, fields[i]))
            return;
    array(L, s);
}

/* Encodes and pops the value on top of the stack. */
static void value(lua_State *L, struct script *s)
{
    size_t text = lua_type(L, -1) == LUA_TSTRING ? lua_objlen(L, -1) : 0;
    if (s->body.len + s->heads.len + text > SCRIPT_REPLY_BYTES_MAX)
        script_end(L, ST_LIMIT);
    script_step(L, s, 4);
    if (!lua_checkstack(L, 4)) {
        add_line(&s->body, '-', slice_str("ERR reached lua stack limit"));
        lua_pop(L, 1);
        return;
    }
    switch (lua_type(L, -1)) {
    case LUA_TSTRING:
        add_bulk(&s->body, string_at(L, -1));
        break;
    case LUA_TBOOLEAN:
        if (s->resp == 3 && s->run->resp == 3)
            buffer_append_str(&s->body, lua_toboolean(L, -1) ? "#t\r\n" : "#f\r\n");
        else if (s->resp == 3)
            buffer_append_str(&s->body, lua_toboolean(L, -1) ? ":1\r\n" : ":0\r\n");
        else if (lua_toboolean(L, -1))
            buffer_append_str(&s->body, ":1\r\n");
        else
            add_null(s);
        break;
    case LUA_TNUMBER:
        add_number(&s->body, ':', truncated(lua_tonumber(L, -1)));
        break;
    case LUA_TTABLE:
        table(L, s);
        break;
    default:
        add_null(s);
    }
    lua_pop(L, 1);
}

void reply_out(lua_State *L, struct buffer *reply)
{
    struct script *s = script_of(L);
    buffer_clear(&s->body);
    buffer_clear(&s->heads);
    value(L, s);
    size_t from = 0;
    for (size_t i = 0; i < s->heads.len; i += sizeof(struct head)) {
        struct head head;
        memcpy(&head, s->heads.data + i, sizeof(head));
        buffer_append(reply, s->body.data + from, head.at - from);
        from = head.at;
        if (head.type == '%' && s->run->resp == 2)
            add_number(reply, '*', (int64_t)head.count * 2);
        else
            add_number(reply, head.type == '~' && s->run->resp == 2 ? '*' : head.type, head.count);
    }
    buffer_append(reply, s->body.data + from, s->body.len - from);
}
