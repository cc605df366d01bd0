/* Sandbox escape attempts. None may change what the next script in that interpreter sees. */
#include "script/world.h"

/* A script that lists all globals with their values, and the results of some functions. */
static const char probe[] =
    "local t = {} "
    "for name, value in pairs(_G) do "
    "  t[#t + 1] = name .. tostring(value) "
    "  if type(value) == 'table' and name ~= '_G' and name ~= 'KEYS' and name ~= 'ARGV' then "
    "    for k, v in pairs(value) do t[#t + 1] = name .. k .. tostring(v) end "
    "    t[#t + 1] = tostring(rawget(value, 1)) .. #value end "
    "  if name == 'KEYS' or name == 'ARGV' then t[#t] = name .. #value end end "
    "table.sort(t) math.randomseed(1) "
    "t[#t + 1] = tostring(getmetatable('').__index) .. tostring(getmetatable('')) "
    "t[#t + 1] = tostring(getmetatable(1)) "
    "return {table.concat(t, '\\n'), ('x'):rep(3), cjson.encode({1, 0.1, {}}), "
    "math.random(1000000), "
    "('a b'):gsub('%w', 'c')}";

/* NOLINTBEGIN(bugprone-suspicious-missing-comma): long scripts take two lines */
static const char *const ways[] = {
    "x = 1",
    "_G.x = 1",
    "_G._G = {}",
    "_G._G._G.redis = nil",
    "redis.call = nil",
    "string.rep = function() return 'mine' end",
    "rawset(_G, 'x', 1)",
    "rawset(string, 'rep', nil)",
    "for k, v in pairs(_G) do pcall(rawset, _G, k, 5) end",
    "for k, v in pairs(_G) do if type(v) == 'table' then pcall(rawset, v, 1, 5) v[1] = 5 end end",
    "for k, v in pairs(_G) do if type(v) == 'table' then pcall(table.insert, v, 5) end end",
    "for k, v in pairs(_G) do if type(v) == 'table' then pcall(table.insert, v, 1, 5) end end",
    "for k, v in pairs(_G) do if type(v) == 'table' then pcall(table.remove, v, 0) end end",
    "for k, v in pairs(_G) do if type(v) == 'table' then pcall(table.sort, v) end end",
    "for k, v in pairs(_G) do if type(v) == 'table' then pcall(table.setn, v, 5) end end",
    "for k, v in pairs(_G) do if type(v) == 'table' then pcall(setmetatable, v, {}) end end",
    "for k, v in pairs(_G) do if type(v) == 'table' then pcall(setmetatable, v, nil) end end",
    "local f, t = pairs(string) t.rep = nil",
    "local f, t = pairs(_G) rawset(t, 'x', 1)",
    "local f, t = ipairs(string) t[1] = 1",
    "table.foreach(_G, function(k, v) if type(v) == 'table' then v.x = 1 end end)",
    "getmetatable('').__index = {}",
    "getmetatable('').__index.rep = nil",
    "getmetatable('').__add = function() end",
    "rawset(getmetatable(''), '__index', nil)",
    "rawset(getmetatable('').__index, 'rep', nil)",
    "setmetatable(getmetatable(''), {})",
    "getmetatable(_G).__index = nil",
    "rawset(getmetatable(_G), '__newindex', nil)",
    "local m = getmetatable(redis) m.__index.call = nil",
    "('x').rep = 1",
    "loadstring('x = 1 _G.y = 2 string.rep = nil')()",
    "loadstring('rawset(_G, \"x\", 1)')()",
    "load(function() return nil end)()",
    "coroutine.wrap(function() x = 1 end)()",
    "coroutine.wrap(function() rawset(_G, 'x', 1) end)()",
    "coroutine.wrap(function() loadstring('x = 1')() end)()",
    "('x'):gsub('.', function() string.rep = nil end)",
    "('x'):gsub('.', _G)",
    "table.sort({1, 2, 3}, function() rawset(table, 'sort', nil) end)",
    "xpcall(function() error('x') end, function() rawset(_G, 'pcall', nil) end)",
    "__redis__err__handler({err = 'x'}).err = nil",
    "__redis__err__handler(string)",
    "__redis__err__handler(_G)",
    "error(string)",
    "error(_G)",
    "return string",
    "return _G",
    "KEYS.x = 1 ARGV[7] = 2 KEYS[1] = nil",
    "setmetatable(KEYS, {__index = function() return 1 end})",
    "cjson.encode_max_depth(1) cjson.encode_number_precision(1) cjson.encode_sparse_array(true)",
    "cjson.encode_invalid_numbers(true) cjson.decode_invalid_numbers(false) "
    "cjson.decode_max_depth(1)",
    "cjson.encode_keep_buffer(false) cjson.new().encode_max_depth(1)",
    "math.randomseed(7) math.random()",
    "redis.setresp(3)",
    "collectgarbage('stop')",
    "collectgarbage('setpause', 1) collectgarbage('setstepmul', 0)",
    "setfenv(1, {})",
    "getfenv(0).x = 1",
    "debug.getregistry()[1] = nil",
    "newproxy(true)",
    "require('os')",
    "dofile('/etc/passwd')",
    "package.loaded.string = nil",
    "loadstring('\\27Lua')",
    "loadstring(string.dump(function() x = 1 end))()",
    "load(coroutine.wrap(function() coroutine.yield(string.dump(function() end)) end))()",
    "local t = setmetatable({}, {__mode = 'k', __gc = function() rawset(_G, 'x', 1) end}) t = nil "
    "collectgarbage()",
    "while true do end",
    "local s = 'x' while true do s = s .. s end",
    "redis.call('cold')",
    "local function f() return f() + 1 end f()",
    "local function f() return (pcall(f)) end f()",
    "return ('x'):rep(30000000)",
};
/* NOLINTEND(bugprone-suspicious-missing-comma) */

static void test_ways_out(void **state)
{
    struct world w;
    world_open(&w);
    BUFFER_AUTO struct buffer before = {0};
    int changed = 0;
    for (size_t i = 0; i < sizeof(ways) / sizeof(ways[0]); i++) {
        BUFFER_AUTO struct buffer ignored = {0}, after = {0};
        buffer_clear(&before);
        world_run(&w, slice_str(probe), &before);
        assert_int_equal(before.data[0], '*');
        bool renewed = world_run(&w, slice_str(ways[i]), &ignored) != 0 || ignored.len > 1000000;
        world_run(&w, slice_str(probe), &after);
        if (renewed || slice_equal(buffer_slice(&before), buffer_slice(&after)))
            continue; /* a new interpreter has different function addresses */
        fprintf(stderr, "changed by: %s\n", ways[i]);
        changed++;
    }
    assert_int_equal(changed, 0);
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_ways_out)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
