/* Scripts that never end by themselves, or take minutes: each ends soon after its limit.
 *
 * The clock is the processor time of this thread, so that a busy machine changes nothing. */
#include <time.h>

#include "script/world.h"

#define LIMIT_NS 100000000u
#ifdef TORC_SANITIZED
#define LATE_NS 400000000u
#else
#define LATE_NS 150000000u /* one call on a 30 MB string takes up to half of this */
#endif

static uint64_t processor_ns(void *context)
{
    struct timespec t;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

static const struct script_host host = {.now_ns = processor_ns, .call = world_call};

/* NOLINTBEGIN(bugprone-suspicious-missing-comma): long scripts take two lines */
static const char *const endless[] = {
    /* Lua loops, and constructs that catch errors */
    "while true do end",
    "while true do pcall(function() while true do end end) end",
    "while true do pcall(error) end",
    "xpcall(function() while true do end end, function() while true do end end)",
    "while true do xpcall(function() while true do end end, function() while true do end end) end",
    "xpcall(error, function() while true do end end)",
    "while true do coroutine.resume(coroutine.create(function() while true do end end)) end",
    "while true do pcall(coroutine.wrap(function() while true do end end)) end",
    "local function f() pcall(f) pcall(f) end while true do pcall(f) end",
    "load(function() return 'x ' end)",
    "while true do load(function() while true do end end) end",
    "return setmetatable({}, {__index = function() while true do end end}).x",
    "local t = setmetatable({}, {__eq = function() while true do end end}) return t == "
    "setmetatable({}, getmetatable(t))",
    "return tostring(setmetatable({}, {__tostring = function() while true do end end}))",
    "for i = 1, 1e300 do end",
    "repeat until false",
    /* patterns */
    "return (('a'):rep(100000)):gsub('a-b', '')",
    "return (('a'):rep(100000)):find('a-b')",
    "return (('a'):rep(100000)):match('.-.-.-b')",
    "return (('a'):rep(100000)):find('.*.*.*b')",
    "return (('a'):rep(1000000)):find(('a?'):rep(25) .. ('a'):rep(25) .. 'b')",
    "for _ in (('a'):rep(100000)):gmatch('a-b') do end",
    "while true do (('a'):rep(1e6)):find('[' .. ('b'):rep(1e6) .. 'a]*') end",
    "return (('('):rep(300000)):find('%b()')",
    "return (('a'):rep(300000)):find('(a*)%1b')",
    "while true do (('a'):rep(3000000)):gsub('%f[b]', '') end",
    "return (('ab'):rep(1000000)):gsub('', function() local x = 0 for i = 1, 100 do x = x + i end "
    "end)",
    "local p = ('.'):rep(1e6) while true do (''):find(p) end",
    "return (('a'):rep(3e6)):match(('a'):rep(1e6) .. 'b')",
    /* tables */
    "local a, b = ('x'):rep(1e6) .. 'a', ('x'):rep(1e6) .. 'b' local t = {} "
    "for i = 1, 30000 do t[i] = i % 2 == 0 and a or b end table.sort(t)",
    "local t = {} for i = 1, 100000 do t[i] = i end while true do table.sort(t, function(a, b) "
    "return a < b end) end",
    "local t = {} for i = 1, 300000 do t[i] = i end while true do table.insert(t, 1, 0) end",
    "local t = {} for i = 1, 300000 do t[i] = i end while true do table.remove(t, 1) t[#t + 1] = 1 "
    "end",
    "local t = {} for i = 1, 1000 do t[i] = i end while true do table.sort(t) end",
    "local t = {} for i = 1, 300000 do t[i] = i end while true do table.sort(t) end",
    "local t = {} for i = 1, 300000 do t[i] = i end while true do table.sort(t, rawequal) end",
    "table.insert({}, -1e9, 1)",
    "local t = {} for i = 1, 300000 do t[i] = '' end while true do table.concat(t) end",
    "local t = {} for i = 1, 300000 do t[i] = i end while true do table.maxn(t) end",
    "local t = {} for i = 1, 300000 do t[i] = i end for i = 1, 300000 do t[i] = nil end "
    "while true do next(t) end",
    "while true do unpack({}, 1, 7000) end",
    "local t = {} while true do table.foreach({1, 2}, function() end) end",
    /* libraries */
    "local t = {} for i = 1, 25 do t = {t, t} end return cjson.encode(t)",
    "local t = {} for i = 1, 15 do t = {t, t, t, t, t, t, t, t, t, t} end return cmsgpack.pack(t)",
    "local t = {} for i = 1, 28 do t = {t, t} end return t",
    "local s = '[' .. ('[1,2],'):rep(100000) .. '1]' while true do cjson.decode(s) end",
    "local s = '\"' .. ('\\\\n'):rep(1000000) .. '\"' while true do cjson.decode(s) end",
    "local s = ('1'):rep(3000000) while true do cjson.decode(s) end",
    "local s = (' '):rep(3000000) while true do pcall(cjson.decode, s) end",
    "local s = ('\\1'):rep(3000000) while true do local x = {cmsgpack.unpack_limit(s, 7000)} end",
    "local s = ('\\144'):rep(7000) while true do pcall(cmsgpack.unpack, s) end",
    "local f = (' '):rep(10000000) while true do struct.pack(f) end",
    "local s = ('x'):rep(30000000) while true do redis.sha1hex(s) end",
    "while true do redis.pcall('get', 'x') end",
    "while true do redis.log(3, 'x') end",
    /* strings */
    "pcall(coroutine.wrap(function() error() end)) local a = ('\\0'):rep(1e6 + 1e5) "
    "while true do local c = a < a end",
    "local a, b = ('x'):rep(3e7) .. 'a', ('x'):rep(3e7) .. 'b' while true do local c = a < b end",
    "local s = ('x'):rep(3e7) while true do s:upper() end",
    "local s = ('x'):rep(3e7) while true do s:reverse() end",
    "local s = ('x'):rep(3e7) while true do s:find('y', 1, true) end",
    "local s = (' '):rep(3e7) while true do tonumber(s) end",
    "local s = ('1'):rep(3e7) while true do tonumber(s, 10) end",
    "local s = ('x'):rep(1e7) while true do local t = s .. 'a' end",
    "local s = ('x'):rep(1e7) while true do string.format('%s %s', s, s) end",
    "local s = ('\\n'):rep(1e7) while true do string.format('%q', s) end",
    "while true do (''):rep(2147483647) end",
    /* colliding strings: Lua hashes only some of their characters */
    "local t, n = {}, 0 while true do n = n + 1 local d = ('%08d'):format(n) "
    "t[n] = ('x'):rep(2000) .. d:gsub('.', "
    "'%0xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx') end",
    /* numbers that collide when the table grows to 2^17 nodes */
    "local t, m, high, sum = {}, 2^17 - 1, 0x40000000, 5 while true do sum = sum + m "
    "if sum >= 2^32 then sum = sum % m high = high + 1 end "
    "t[struct.unpack('<d', struct.pack('<I4I4', (sum - high) % 2^32, high))] = 1 end",
    /* the collector and the compiler */
    "local t = {} for i = 1, 100000 do t[i] = {} end while true do collectgarbage() end",
    "collectgarbage('stop') while true do local t = {} end",
    "local s = 'return ' .. ('1+'):rep(1000000) .. '1' while true do loadstring(s) end",
    "local s = 'return ' .. ('1+'):rep(10000000) .. '1' while true do loadstring(s) end",
    "local s = ('x=1 '):rep(1000000) while true do loadstring(s) end",
    "local s = ('-'):rep(10000000) while true do loadstring(s) end",
    "while true do loadstring('return ' .. ('('):rep(300)) end",
};
/* NOLINTEND(bugprone-suspicious-missing-comma) */

static bool run(const char *text)
{
    struct world w;
    world_open(&w);
    script_free(w.script);
    w.script = script_create(&host, &w.memory);
    w.memory.bytes_max = 256 << 20;
    w.time_ns_max = LIMIT_NS;
    BUFFER_AUTO struct buffer reply = {0};
    uint64_t start = processor_ns(NULL);
    int st = world_run(&w, slice_str(text), &reply);
    uint64_t took = processor_ns(NULL) - start;
    bool good = (st == ST_TIMEOUT || st == ST_NOMEM || st == ST_LIMIT) && took < LIMIT_NS + LATE_NS;
    if (!good || getenv("VERBOSE") != NULL)
        fprintf(stderr, "%-10s %4d ms  %.100s  %.*s\n", status_name(st), (int)(took / 1000000),
                text,
                (int)(good              ? 0
                      : reply.len < 200 ? reply.len
                                        : 200),
                (const char *)reply.data);
    if (world_run(&w, slice_str("return 'well'"), &reply) != 0)
        good = false;
    world_close(&w);
    return good;
}

static void test_endless(void **state)
{
    int late = 0;
    for (size_t i = 0; i < sizeof(endless) / sizeof(endless[0]); i++)
        late += !run(endless[i]);
    assert_int_equal(late, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_endless)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
