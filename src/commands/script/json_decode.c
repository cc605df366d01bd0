/* cjson.decode(): a pushdown automaton for the grammar of RFC 8259, with lua-cjson 2.1's error
 * messages.
 *
 * A symbol is one character: punctuation stands for itself, `s` for a string, `n` for a number, `b`
 * for a boolean, `0` for null and `$` for the end. Each state lists the symbols that it accepts.
 * Scalars go to the Lua stack as they are scanned.
 *
 * Lua strings are NUL-terminated, and parsing stops at a NUL. So one character of lookahead is
 * always safe. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "script/json.h"
#include "script/nest.h"

#define EXACT_DIGITS_MAX 15 /* a double holds every integer of this length */

enum state { VALUE, FIRST_ELEMENT, AFTER_ELEMENT, FIRST_KEY, KEY, AFTER_KEY, AFTER_MEMBER, END };

static const struct {
    const char *accepts, *expected;
} states[] = {
    [VALUE] = {"snb{[0", "value"},
    [FIRST_ELEMENT] = {"snb{[0]", "value"},
    [AFTER_ELEMENT] = {",]", "comma or array end"},
    [FIRST_KEY] = {"s}", "object key string"},
    [KEY] = {"s", "object key string"},
    [AFTER_KEY] = {":", "colon"},
    [AFTER_MEMBER] = {",}", "comma or object end"},
    [END] = {"$", "the end"},
};

static const char *const symbol_names[] = {
    ['s'] = "T_STRING",    ['n'] = "T_NUMBER",  ['b'] = "T_BOOLEAN",   ['0'] = "T_NULL",
    ['['] = "T_ARR_BEGIN", [']'] = "T_ARR_END", ['{'] = "T_OBJ_BEGIN", ['}'] = "T_OBJ_END",
    [','] = "T_COMMA",     [':'] = "T_COLON",   ['$'] = "T_END",
};

struct parser {
    lua_State *L;
    struct script *s;
    const struct json_config *config;
    const char *input;
    enum state state;
};

static void reject(const struct parser *p, const char *at, const char *found)
{
    luaL_error(p->L, "Expected %s but found %s at character %d", states[p->state].expected, found,
               (int)(at - p->input) + 1);
}

/* --- scanning: each function returns the position after what it has read --- */

/* Appends the UTF-8 form (RFC 3629), which is filled from its last byte. */
static void append_code_point(const struct parser *p, uint32_t code)
{
    uint8_t bytes[4];
    size_t first = sizeof(bytes) - 1;
    for (uint32_t lead_max = 0x7f; code > lead_max; code >>= 6) {
        lead_max = (4u << first) - 1;
        bytes[first--] = 0x80 + code % 64;
    }
    bytes[first] = (uint8_t)(first == sizeof(bytes) - 1 ? code : code | 0xf0u << first);
    text_append(p->L, &p->s->text, bytes + first, sizeof(bytes) - first);
}

/* Matches one character in UTF-16 (RFC 2781) against a template. It is complete after the first
 * unit, unless that is a surrogate. */
static const char *scan_utf16(const struct parser *p, const char *at)
{
    static const char template[] = "\\u####\\u####";
    uint32_t units = 0;
    size_t len = 0;
    while (template[len] != '\0' && (len != 6 || (units >= 0xd800 && units <= 0xdfff))) {
        uint8_t c = (uint8_t)at[len];
        if (template[len] == '#' ? !isxdigit(c) : at[len] != template[len])
            reject(p, at, "invalid unicode escape code");
        if (template[len++] == '#')
            units = units * 16 + c % 16 + (c > '9' ? 9 : 0);
    }
    if (len > 6) {
        uint32_t high = (units >> 16) - 0xd800, low = (units & 0xffff) - 0xdc00;
        if (high >= 1024 || low >= 1024)
            reject(p, at, "invalid unicode escape code");
        units = 0x10000 + high * 1024 + low;
    }
    append_code_point(p, units);
    return at + len;
}

static const char *scan_escape(const struct parser *p, const char *at)
{
    static const char letters[] = "\"\\/bfnrt", meanings[] = "\"\\/\b\f\n\r\t";
    for (size_t i = 0; letters[i] != '\0'; i++)
        if (at[1] == letters[i]) {
            text_append_char(p->L, &p->s->text, meanings[i]);
            return at + 2;
        }
    if (at[1] != 'u')
        reject(p, at, "invalid escape code");
    return scan_utf16(p, at);
}

/* A string is runs of plain bytes between escapes. A single run is pushed from the input. */
static const char *scan_string(const struct parser *p, const char *run)
{
    struct text *joined = &p->s->text;
    joined->len = 0;
    size_t len;
    for (;; run = scan_escape(p, run + len)) {
        len = *run == '\\' ? 0 : strcspn(run, "\"\\");
        script_step(p->L, p->s, (unsigned)(len / 16) + 2);
        if (run[len] != '\\')
            break;
        text_append(p->L, joined, run, len);
    }
    if (run[len] == '\0')
        reject(p, run + len, "unexpected end of string");
    if (joined->len == 0) {
        lua_pushlstring(p->L, run, len);
    } else {
        text_append(p->L, joined, run, len);
        lua_pushlstring(p->L, joined->data, joined->len);
    }
    return run + len + 1;
}

/* Takes whatever is no other symbol. With decode_invalid_numbers, that may also have a plus sign or
 * leading zeros, or be hexadecimal, infinite or NaN. */
static const char *scan_number(const struct parser *p, const char *at)
{
    const uint8_t *digits = (const uint8_t *)at + (*at == '-');
    int64_t whole = 0;
    size_t len = 0;
    for (; len < EXACT_DIGITS_MAX && digits[len] >= '0' && digits[len] <= '9'; len++)
        whole = whole * 10 + (digits[len] - '0');
    bool padded = len > 1 && digits[0] == '0';
    if (len > 0 && !padded && digits[len] != '.' && !isalnum(digits[len])) {
        lua_pushnumber(p->L, *at == '-' ? -(double)whole : (double)whole);
        return (const char *)digits + len;
    }

    bool lenient = p->config->decode_invalid;
    bool numeric = len > 0 || *at == '-' || (lenient && *at == '+');
    bool extension =
        padded || isalpha(digits[0]) || (digits[0] == '0' && tolower(digits[1]) == 'x');
    char *end = (char *)at;
    if (extension ? lenient : numeric)
        lua_pushnumber(p->L, strtod(at, &end));
    if (end == at)
        reject(p, at, numeric ? "invalid number" : "invalid token");
    script_step(p->L, p->s, (unsigned)((end - at) / 16) + 10);
    return end;
}

static const char *scan_symbol(const struct parser *p, const char *at, uint8_t *ret_symbol)
{
    switch (*at) {
    case '\0':
        *ret_symbol = '$';
        return at;
    case '[':
    case ']':
    case '{':
    case '}':
    case ',':
    case ':':
        *ret_symbol = (uint8_t)*at;
        return at + 1;
    case '"':
        *ret_symbol = 's';
        return scan_string(p, at + 1);
    case 't':
    case 'f':
    case 'n': {
        struct slice word = slice_str(*at == 't' ? "true" : *at == 'f' ? "false" : "null");
        if (strncmp(at, (const char *)word.data, word.len) != 0)
            break;
        if (*at == 'n')
            lua_pushlightuserdata(p->L, NULL);
        else
            lua_pushboolean(p->L, *at == 't');
        *ret_symbol = *at == 'n' ? '0' : 'b';
        return at + word.len;
    }
    }
    *ret_symbol = 'n';
    return scan_number(p, at);
}

/* --- the automaton --- */

/* Applies an accepted symbol that ends before `at`. Returns the next state. */
static enum state transition(const struct parser *p, struct nest *nest, uint8_t symbol,
                             const char *at)
{
    if (symbol == ',' || symbol == ':')
        return p->state == AFTER_MEMBER ? KEY : VALUE;
    if (symbol == '[' || symbol == '{') {
        if (nest->depth >= p->config->decode_depth_max || !lua_checkstack(p->L, 3))
            luaL_error(p->L, "Found too many nested data structures (%d) at character %d",
                       nest->depth + 1, (int)(at - p->input));
        lua_newtable(p->L);
        nest_enter(nest, symbol == '[' ? NEST_ARRAY : NEST_MAP, 0);
        return symbol == '[' ? FIRST_ELEMENT : FIRST_KEY;
    }
    if (symbol == ']' || symbol == '}')
        nest_leave(nest);
    if (nest->depth == 0)
        return END;
    nest_store(p->L, nest);
    if (nest->level.shape == NEST_ARRAY)
        return AFTER_ELEMENT;
    return nest_at_key(nest) ? AFTER_KEY : AFTER_MEMBER;
}

int json_decode(lua_State *L)
{
    luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
    size_t len;
    const char *at = luaL_checklstring(L, 1, &len);
    if (len >= 2 && memchr(at, '\0', 2) != NULL)
        return luaL_error(L, "JSON parser does not support UTF-16 or UTF-32");
    struct parser p = {.L = L,
                       .s = script_of(L),
                       .config = lua_touserdata(L, lua_upvalueindex(1)),
                       .input = at,
                       .state = VALUE};
    struct nest nest = nest_make(p.s);
    for (;;) {
        size_t blanks = *at > ' ' ? 0 : strspn(at, " \t\n\r");
        script_step(L, p.s, (unsigned)(blanks / 8) + 2);
        const char *start = at + blanks;
        uint8_t symbol;
        at = scan_symbol(&p, start, &symbol);
        if (strchr(states[p.state].accepts, symbol) == NULL)
            reject(&p, start, symbol_names[symbol]);
        if (p.state == END)
            return 1;
        p.state = transition(&p, &nest, symbol, at);
    }
}
