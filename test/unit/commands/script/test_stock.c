/* Compares the reimplemented library functions with stock Lua's on random calls. */
#include <lua5.1/lauxlib.h>
#include <lua5.1/lua.h>
#include <lua5.1/lualib.h>

#include "base/prng.h"
#include "script/world.h"

#define ROUNDS 30000

/* The calls to compare, by all results and their types. a and b are strings, n is a number. */
/* NOLINTBEGIN(bugprone-suspicious-missing-comma): long scripts take two lines */
static const char *const calls[] = {
    "string.find, a, b",
    "string.find, a, b, n - 5",
    "string.find, a, b, n - 5, true",
    "string.match, a, b",
    "string.match, a, b, n - 5",
    "string.gsub, a, b, 'x%0%1'",
    "string.gsub, a, b, '%2', n",
    "string.gsub, a, b, {a = 'b', b = 1, ab = false}",
    "string.gsub, a, b, function(x, y) return y end",
    "string.rep, a, n - 2",
    "function() local t = {} for x, y in a:gmatch(b) do t[#t + 1] = x .. (y or '') end "
    "return unpack(t) end",
    "function() local t = {a:byte(1, -1)} table.sort(t) return unpack(t) end",
    "function() local t, u = {}, {} for i = 1, #a do t[i] = {a:byte(i) % 3, i} end "
    "table.sort(t, function(x, y) return x[1] < y[1] end) "
    "for i = 1, #t do u[i] = t[i][2] end return unpack(u) end",
    "function() local t = {a:byte(1, -1)} table.insert(t, n, 7) return unpack(t, 1, 20) end",
    "function() local t = {a:byte(1, -1)} return table.remove(t, n), unpack(t, 1, 20) end",
    "function() return table.concat({a:byte(1, -1)}, b, n - 3) end",
    "function() return table.concat({a:byte(1, -1)}, b, 2, n) end",
    "function() return table.maxn({a:byte(1, -1)}), unpack({a:byte(1, -1)}, n - 2, 5) end",
    "function() return select(n - 2, a:byte(1, -1)) end",
    "function() return loadstring(b) end",
};
/* NOLINTEND(bugprone-suspicious-missing-comma) */

/* Wraps a call. Function results show only their type, since Lua 5.1 prints their address. */
static const char frame[] = "local a, b, n = ARGV[1], ARGV[2], tonumber(ARGV[3]) "
                            "local function show(...) local t = {} for i = 1, select('#', ...) do "
                            "local v = select(i, ...) t[i] = type(v) .. "
                            "(type(v) == 'function' and '' or tostring(v)) end "
                            "return table.concat(t, '|') end return show(pcall(%s))";

static size_t random_text(struct prng *random, const char *alphabet, char *to)
{
    size_t len = prng_below(random, 13);
    for (size_t i = 0; i < len; i++)
        to[i] = alphabet[prng_below(random, strlen(alphabet))];
    return len;
}

/* Generates a pattern that is usually valid. */
static size_t random_pattern(struct prng *random, char *to)
{
    static const char *const items[] = {
        "a",    "b",    "a",     "b",    ".",     "%a",     "%d",    "%W",  "[ab]",
        "[^a]", "[a-]", "[a-c]", "[-b]", "[]b]",  "[%a-]",  "[^%d]", "*",   "+",
        "-",    "?",    "*",     "-",    "(",     ")",      "()",    "(a)", "(.-)",
        "%1",   "^",    "$",     "%b1a", "%f[a]", "%f[^b]", "%",     "[",   "%%"};
    size_t len = 0;
    for (size_t count = prng_below(random, 7); count > 0; count--) {
        const char *item = items[prng_below(random, sizeof(items) / sizeof(items[0]))];
        memcpy(to + len, item, strlen(item));
        len += strlen(item);
    }
    return len;
}

static void stock_run(lua_State *L, const char *text, const struct slice *args,
                      struct buffer *reply)
{
    lua_createtable(L, 3, 0);
    for (int i = 0; i < 3; i++) {
        lua_pushlstring(L, (const char *)args[i].data, args[i].len);
        lua_rawseti(L, -2, i + 1);
    }
    lua_setglobal(L, "ARGV");
    assert_int_equal(luaL_loadbuffer(L, text, strlen(text), "@user_script"), 0);
    assert_int_equal(lua_pcall(L, 0, 1, 0), 0);
    size_t len;
    const char *result = lua_tolstring(L, -1, &len);
    buffer_printf(reply, "$%zu\r\n", len);
    buffer_append(reply, result, len);
    buffer_append_str(reply, "\r\n");
    lua_settop(L, 0);
}

static void test_stock(void **state)
{
    struct world w;
    world_open(&w);
    w.look_ns = 0;
    w.arg_count = 3;
    lua_State *L = luaL_newstate();
    luaL_openlibs(L);
    struct prng random = prng_make(1);
    for (int i = 0; i < ROUNDS; i++) {
        char a[16], b[64], n[4], text[1024];
        w.args[0] = slice_make(a, random_text(&random, "aaabbc1-%", a));
        w.args[1] = slice_make(b, random_pattern(&random, b));
        w.args[2] =
            slice_make(n, (size_t)snprintf(n, sizeof(n), "%d", (int)prng_below(&random, 12)));
        const char *call = calls[prng_below(&random, sizeof(calls) / sizeof(calls[0]))];
        snprintf(text, sizeof(text), frame, call);
        BUFFER_AUTO struct buffer here = {0}, stock = {0};
        assert_int_equal(world_run(&w, slice_str(text), &here), 0);
        stock_run(L, text, w.args, &stock);
        if (!slice_equal(buffer_slice(&here), buffer_slice(&stock)))
            fail_msg("%s\n a='%.*s' b='%.*s' n=%s\n here  %.*s\n stock %.*s", call,
                     (int)w.args[0].len, a, (int)w.args[1].len, b, n, (int)here.len,
                     (const char *)here.data, (int)stock.len, (const char *)stock.data);
    }
    lua_close(L);
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_stock)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
