/* cjson.encode(): one loop over the items of a nest. A key is written like any other scalar, and
 * is quoted if it is a number. */
#include <limits.h>
#include <math.h>
#include <stdio.h>

#include "base/number.h"
#include "script/json.h"
#include "script/nest.h"

#define NUMBER_BYTES_MAX 32

/* The letter after the backslash, for each byte that is escaped. */
static const char escapes[UINT8_MAX + 1] = {
    [0 ... 7] = 'u', ['\b'] = 'b',      ['\t'] = 't', ['\n'] = 'n', ['\v'] = 'u',  ['\f'] = 'f',
    ['\r'] = 'r',    [14 ... 31] = 'u', ['"'] = '"',  ['/'] = '/',  ['\\'] = '\\', [127] = 'u',
};

static void append_escaped(lua_State *L, struct script *s)
{
    size_t len;
    const uint8_t *run = (const uint8_t *)lua_tolstring(L, -1, &len), *end = run + len;
    for (;;) {
        size_t plain = 0;
        while (escapes[run[plain]] == 0) /* stops at the string's terminator, too */
            plain++;
        text_append(L, &s->text, run, plain);
        script_step(L, s, (unsigned)(plain / 16 + 1));
        run += plain;
        if (run == end)
            return;
        uint8_t c = *run++;
        char escape[] = {'\\', escapes[c],           '0',
                         '0',  (char)('0' + c / 16), "0123456789abcdef"[c % 16]};
        text_append(L, &s->text, escape, escapes[c] == 'u' ? sizeof(escape) : 2);
    }
}

static size_t format_finite(char to[NUMBER_BYTES_MAX], double n, int precision)
{
    bool exact = precision == JSON_PRECISION_MAX && fabs(n) < 1e14 && n == (double)(int64_t)n;
    if (exact && (n != 0 || !signbit(n)))
        return number_format_i64(to, (int64_t)n);
    return (size_t)snprintf(to, NUMBER_BYTES_MAX, "%.*g", precision, n);
}

/* Appends the top of the stack, without quotes. Returns NULL, or why it has no JSON form. */
static const char *append_scalar(lua_State *L, struct script *s, const struct json_config *config,
                                 int type)
{
    const char *word = "null";
    if (type == LUA_TSTRING) {
        append_escaped(L, s);
        return NULL;
    }
    if (type == LUA_TNUMBER) {
        double n = lua_tonumber(L, -1);
        if (isfinite(n)) {
            char *to = text_reserve(L, &s->text, NUMBER_BYTES_MAX);
            s->text.len += format_finite(to, n, config->precision);
            return NULL;
        }
        if (config->encode_invalid == JSON_INVALID_REFUSED)
            return "must not be NaN or Inf";
        if (config->encode_invalid == JSON_INVALID_WRITTEN)
            word = n > 0 ? "inf" : n < 0 ? "-inf" : "nan";
    } else if (type == LUA_TBOOLEAN) {
        word = lua_toboolean(L, -1) ? "true" : "false";
    } else if (lua_topointer(L, -1) != NULL) { /* neither nil nor cjson.null */
        return "type not supported";
    }
    text_append(L, &s->text, word, strlen(word));
    return NULL;
}

/* Enters the table on top of the stack. Returns NULL, or why it has no JSON form. */
static const char *begin_table(lua_State *L, struct script *s, const struct json_config *config,
                               struct nest *nest)
{
    if (nest->depth >= config->encode_depth_max ||
        !(nest_is_shallow(nest, 3) || lua_checkstack(L, 3)))
        luaL_error(L, "Cannot serialise, excessive nesting (%d)", nest->depth + 1);
    proxy_replace(L);
    struct nest_keys keys = nest_keys(L, s, false);
    if (keys.span > 0) {
        int64_t slots = keys.span < INT_MAX ? (int64_t)keys.span : INT_MAX;
        int64_t slots_max =
            config->sparse_ratio > 0 ? (int64_t)keys.count * config->sparse_ratio : INT_MAX;
        if (slots <= slots_max || slots <= config->sparse_safe) {
            nest_enter(nest, NEST_ARRAY, (uint64_t)slots);
            text_append_char(L, &s->text, '[');
            return NULL;
        }
        if (!config->sparse_convert)
            return "excessively sparse array";
    }
    nest_enter(nest, NEST_MAP, 0);
    text_append_char(L, &s->text, '{');
    return NULL;
}

int json_encode(lua_State *L)
{
    luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
    const struct json_config *config = lua_touserdata(L, lua_upvalueindex(1));
    struct script *s = script_of(L);
    struct text *out = &s->text;
    struct nest nest = nest_make(s);
    out->len = 0;
    do {
        script_step(L, s, 4);
        int type = lua_type(L, -1);
        bool key = nest_at_key(&nest), quoted = key || type == LUA_TSTRING;
        if (nest.level.seen > 1)
            text_append_char(L, out, key || nest.level.shape == NEST_ARRAY ? ',' : ':');
        if (quoted)
            text_append_char(L, out, '"');
        const char *problem;
        if (key && type != LUA_TSTRING && type != LUA_TNUMBER)
            problem = "table key must be a number or string";
        else if (type == LUA_TTABLE)
            problem = begin_table(L, s, config, &nest);
        else
            problem = append_scalar(L, s, config, type);
        if (problem != NULL)
            return luaL_error(L, "Cannot serialise %s: %s", lua_typename(L, type), problem);
        if (quoted)
            text_append_char(L, out, '"');
        for (; nest.depth > 0 && !nest_next(L, &nest); nest_leave(&nest))
            text_append_char(L, out, nest.level.shape == NEST_ARRAY ? ']' : '}');
    } while (nest.depth > 0);
    lua_pushlstring(L, out->data, out->len);
    return 1;
}
