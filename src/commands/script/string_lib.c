/* Replacements for the `string` functions that can't be interrupted in stock Lua: pattern matching
 * and rep(). */
#include <limits.h>

#include "script/match.h"

static struct slice text_at(lua_State *L, int arg)
{
    size_t len;
    const char *text = luaL_checklstring(L, arg, &len);
    return slice_make(text, len);
}

/* Converts a Lua position, which counts from the end if negative, to an offset in [0, len]. */
static size_t offset_at(lua_State *L, int arg, size_t len)
{
    lua_Integer at = luaL_optinteger(L, arg, 1);
    if (at < 0)
        at += (lua_Integer)len + 1;
    if (at <= 0)
        return 0;
    return (size_t)at - 1 < len ? (size_t)at - 1 : len;
}

/* Prepares to search m->text for argument 2, from an offset on. Pushes the compiled pattern. */
static void begin_search(lua_State *L, struct match *m, const char *source, size_t from)
{
    bool anchored = source[0] == '^';
    m->pattern = pattern_push(L, 2, source + anchored);
    m->start = from;
    m->start_max = anchored ? from : m->text.len;
}

static int push_values(lua_State *L, const struct match *m)
{
    return match_push(L, m, 0, match_value_count(m));
}

static int push_bounds(lua_State *L, size_t from, size_t to)
{
    lua_pushinteger(L, (lua_Integer)from + 1);
    lua_pushinteger(L, (lua_Integer)to);
    return 2;
}

static int push_nil(lua_State *L)
{
    lua_pushnil(L);
    return 1;
}

static int find_bytes(lua_State *L, struct slice text, size_t from, struct slice what)
{
    const uint8_t *found = memmem(text.data + from, text.len - from, what.data, what.len);
    script_step(L, script_of(L), (unsigned)((text.len - from) / 64));
    if (found == NULL)
        return push_nil(L);
    size_t at = (size_t)(found - text.data);
    return push_bounds(L, at, at + what.len);
}

static int string_find(lua_State *L)
{
    struct match m;
    m.text = text_at(L, 1);
    struct slice what = text_at(L, 2);
    const char *source = (const char *)what.data;
    size_t from = offset_at(L, 3, m.text.len);
    /* More than a shortcut: without these characters, ")" and NUL are ordinary bytes. */
    if (lua_toboolean(L, 4) || strpbrk(source, "$%(*+-.?[^") == NULL)
        return find_bytes(L, m.text, from, what);
    begin_search(L, &m, source, from);
    if (!match_next(L, &m))
        return push_nil(L);
    int bounds = push_bounds(L, m.whole.from, m.whole.to);
    return bounds + match_push(L, &m, 0, m.kinds.count);
}

static int string_match(lua_State *L)
{
    struct match m;
    m.text = text_at(L, 1);
    const char *source = luaL_checkstring(L, 2);
    begin_search(L, &m, source, offset_at(L, 3, m.text.len));
    return match_next(L, &m) ? push_values(L, &m) : push_nil(L);
}

/* Upvalues: a struct match, and the three values that it points into. */
static int gmatch_next(lua_State *L)
{
    struct match *m = lua_touserdata(L, lua_upvalueindex(1));
    return match_next(L, m) ? push_values(L, m) : 0;
}

static int string_gmatch(lua_State *L)
{
    struct slice text = text_at(L, 1);
    const char *source = luaL_checkstring(L, 2);
    const struct pattern *pattern = pattern_push(L, 2, source);
    const struct pattern_item *last = pattern_last(pattern);
    int unused = last->kind == ITEM_ACCEPT ? PATTERN_CAPTURES_MAX - last->rest.captures.count : 0;
    struct match *m = lua_newuserdata(L, sizeof(*m) - (size_t)unused * sizeof(m->captures[0]));
    lua_insert(L, -2);
    m->pattern = pattern;
    m->text = text;
    m->start = 0;
    m->start_max = text.len;
    lua_pushvalue(L, 1);
    lua_pushvalue(L, 2);
    lua_pushcclosure(L, gmatch_next, 4);
    return 1;
}

/* --- gsub --- */

/* The result alternates between unchanged stretches of the text and replacements. */
struct rewrite {
    struct match match;
    size_t done; /* the text before this offset is copied or replaced */
    luaL_Buffer out;
};

static void copy_text(struct rewrite *w, size_t from, size_t to)
{
    luaL_addlstring(&w->out, (const char *)w->match.text.data + from, to - from);
}

/* Each replace_*() appends the replacement that argument 3 gives for the current match, or returns
 * false to leave the match in the next unchanged stretch. */
typedef bool replace_fn(lua_State *L, struct rewrite *w);

static bool replace_by_template(lua_State *L, struct rewrite *w)
{
    size_t len;
    const char *rest = lua_tolstring(L, 3, &len), *end = rest + len;
    script_step(L, script_of(L), (unsigned)len);
    while (rest < end) {
        const char *escape = memchr(rest, '%', (size_t)(end - rest));
        luaL_addlstring(&w->out, rest, (size_t)((escape != NULL ? escape : end) - rest));
        if (escape == NULL)
            break;
        int number = escape[1] - '0'; /* a final % escapes the string's terminating NUL */
        if (number == 0) {
            copy_text(w, w->match.whole.from, w->match.whole.to);
        } else if (number < 0 || number > 9) {
            luaL_addchar(&w->out, escape[1]);
        } else if (number > match_value_count(&w->match)) {
            luaL_error(L, "invalid capture index");
        } else {
            match_push(L, &w->match, number - 1, 1);
            luaL_addvalue(&w->out);
        }
        rest = escape + 2;
    }
    return true;
}

static bool pop_replacement(lua_State *L, struct rewrite *w)
{
    if (lua_isstring(L, -1)) {
        luaL_addvalue(&w->out);
        return true;
    }
    if (lua_toboolean(L, -1))
        luaL_error(L, "invalid replacement value (a %s)", luaL_typename(L, -1));
    lua_pop(L, 1);
    return false;
}

static bool replace_by_lookup(lua_State *L, struct rewrite *w)
{
    match_push(L, &w->match, 0, 1);
    lua_gettable(L, 3);
    return pop_replacement(L, w);
}

static bool replace_by_call(lua_State *L, struct rewrite *w)
{
    lua_pushvalue(L, 3);
    lua_call(L, push_values(L, &w->match), 1);
    return pop_replacement(L, w);
}

static int string_gsub(lua_State *L)
{
    struct rewrite w;
    struct match *m = &w.match;
    m->text = text_at(L, 1);
    const char *source = luaL_checkstring(L, 2);
    int count = 0, count_max = luaL_optint(L, 4, INT_MAX);
    replace_fn *replace = lua_isstring(L, 3)     ? replace_by_template
                          : lua_istable(L, 3)    ? replace_by_lookup
                          : lua_isfunction(L, 3) ? replace_by_call
                                                 : NULL;
    if (replace == NULL)
        return luaL_argerror(L, 3, "string/function/table expected");
    begin_search(L, m, source, 0);
    luaL_buffinit(L, &w.out);
    for (w.done = 0; count < count_max && match_next(L, m); count++) {
        copy_text(&w, w.done, m->whole.from);
        w.done = replace(L, &w) ? m->whole.to : m->whole.from;
    }
    copy_text(&w, w.done, m->text.len);
    luaL_pushresult(&w.out);
    lua_pushinteger(L, count);
    return 2;
}

/* --- rep --- */

static int string_rep(lua_State *L)
{
    struct slice text = text_at(L, 1);
    int count = luaL_checkint(L, 2);
    if (count <= 0 || text.len == 0) {
        lua_pushliteral(L, "");
        return 1;
    }
    struct script *s = script_of(L);
    s->text.len = 0;
    size_t whole = text.len * (size_t)count;
    char *to = text_reserve(L, &s->text, whole);
    memcpy(to, text.data, text.len);
    for (size_t have = text.len; have < whole;) {
        size_t more = have < whole - have ? have : whole - have;
        memcpy(to + have, to, more);
        have += more;
    }
    lua_pushlstring(L, to, whole);
    return 1;
}

void string_open(lua_State *L)
{
    static const luaL_Reg functions[] = {{"find", string_find},     {"match", string_match},
                                         {"gmatch", string_gmatch}, {"gfind", string_gmatch},
                                         {"gsub", string_gsub},     {"rep", string_rep}};
    for (size_t i = 0; i < ARRAY_SIZE(functions); i++)
        sandbox_replace(L, functions[i].name, functions[i].func);
    pattern_open(L);
}
