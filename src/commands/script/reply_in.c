/* Converts command replies to Lua values, as Redis does.
 *
 *   +text {ok=text}   -text {err=text}   :1 number   $ string   * table   $-1 *-1 false
 * after redis.setresp(3) also
 *   _ nil   #t true   ,1.5 {double=}   (1 {big_number=}   = {verbatim_string={format=, string=}}
 *   % {map={k=v}}   ~ {set={k=true}}   | attributes: left out
 *
 * The input comes from this server's own handlers, so a malformed reply is a bug. */
#include <stdlib.h>
#include <string.h>

#include "script/state.h"

#define DEPTH_MAX 64 /* no command nests deeper */

struct reader {
    const uint8_t *at, *end;
    int depth;
};

static void value(lua_State *L, struct reader *r);

static struct slice line(struct reader *r)
{
    const uint8_t *cr = memchr(r->at, '\r', (size_t)(r->end - r->at));
    CHECK(cr != NULL);
    CHECK(r->end - cr >= 2);
    struct slice text = slice_make(r->at, (size_t)(cr - r->at));
    r->at = cr + 2;
    return text;
}

static int64_t integer(struct reader *r)
{
    struct slice text = line(r);
    uint64_t number = 0;
    bool minus = text.len > 0 && text.data[0] == '-';
    for (size_t i = minus; i < text.len; i++)
        number = number * 10 + (uint64_t)(text.data[i] - '0');
    return (int64_t)(minus ? 0 - number : number);
}

static struct slice bulk(struct reader *r, int64_t len)
{
    CHECK(len >= 0);
    CHECK(r->end - r->at >= len + 2);
    struct slice text = slice_make(r->at, (size_t)len);
    r->at += len + 2;
    return text;
}

static void push_slice(lua_State *L, struct slice text)
{
    lua_pushlstring(L, (const char *)text.data, text.len);
}

static void push_field(lua_State *L, const char *name, struct slice text)
{
    lua_createtable(L, 0, 1);
    push_slice(L, text);
    lua_setfield(L, -2, name);
}

static void push_array(lua_State *L, struct reader *r, int64_t count)
{
    lua_createtable(L, (int)(count < 1024 ? count : 1024), 0);
    for (int64_t i = 1; i <= count; i++) {
        value(L, r);
        lua_rawseti(L, -2, (int)i);
    }
}

static void push_pairs(lua_State *L, struct reader *r, const char *name, int64_t count)
{
    bool map = name[0] == 'm';
    lua_createtable(L, 0, 1);
    lua_newtable(L);
    for (int64_t i = 0; i < count; i++) {
        value(L, r);
        if (map)
            value(L, r);
        else
            lua_pushboolean(L, 1);
        if (lua_isnil(L, -2)) /* nil can't be a table key */
            lua_pop(L, 2);
        else
            lua_rawset(L, -3);
    }
    lua_setfield(L, -2, name);
}

static void push_verbatim(lua_State *L, struct slice text)
{
    CHECK(text.len >= 4);
    lua_createtable(L, 0, 1);
    lua_createtable(L, 0, 2);
    push_slice(L, slice_make(text.data + 4, text.len - 4));
    lua_setfield(L, -2, "string");
    push_slice(L, slice_make(text.data, 3));
    lua_setfield(L, -2, "format");
    lua_setfield(L, -2, "verbatim_string");
}

static void push_double(lua_State *L, struct slice text)
{
    char digits[64];
    CHECK(text.len < sizeof(digits));
    memcpy(digits, text.data, text.len);
    digits[text.len] = '\0';
    lua_createtable(L, 0, 1);
    lua_pushnumber(L, strtod(digits, NULL));
    lua_setfield(L, -2, "double");
}

static void skip_attributes(lua_State *L, struct reader *r)
{
    for (int64_t count = integer(r) * 2; count > 0; count--) {
        value(L, r);
        lua_pop(L, 1);
    }
}

static void value(lua_State *L, struct reader *r)
{
    luaL_checkstack(L, 8, "a reply is nested too deep");
    CHECK(r->at < r->end);
    CHECK(++r->depth <= DEPTH_MAX);
    int64_t count;
    switch (*r->at++) {
    case '+':
        push_field(L, "ok", line(r));
        break;
    case '-':
        push_error_line(L, line(r));
        lua_pushboolean(L, 1); /* visible to scripts in Redis */
        lua_setfield(L, -2, "ignore_error_stats_update");
        break;
    case ':':
        lua_pushnumber(L, (lua_Number)integer(r));
        break;
    case '$':
        count = integer(r);
        if (count < 0)
            lua_pushboolean(L, 0);
        else
            push_slice(L, bulk(r, count));
        break;
    case '*':
        count = integer(r);
        if (count < 0)
            lua_pushboolean(L, 0);
        else
            push_array(L, r, count);
        break;
    case '_':
        line(r);
        lua_pushnil(L);
        break;
    case '#':
        lua_pushboolean(L, line(r).data[0] == 't');
        break;
    case ',':
        push_double(L, line(r));
        break;
    case '(':
        push_field(L, "big_number", line(r));
        break;
    case '=':
        count = integer(r);
        push_verbatim(L, bulk(r, count));
        break;
    case '%':
        push_pairs(L, r, "map", integer(r));
        break;
    case '~':
        push_pairs(L, r, "set", integer(r));
        break;
    case '|':
        skip_attributes(L, r);
        value(L, r);
        break;
    default:
        CHECK(!"a reply's type");
    }
    r->depth--;
}

void reply_in(lua_State *L, struct slice reply)
{
    struct reader r = {.at = reply.data, .end = reply.data + reply.len};
    value(L, &r);
}
