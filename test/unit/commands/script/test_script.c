#include "script/world.h"

/* A script gets its keys and arguments, and can call commands. */
static void test_run(void **state)
{
    struct world w;
    world_open(&w);
    w.keys[0] = slice_str("k");
    w.args[0] = slice_str("v");
    w.key_count = w.arg_count = 1;
    world_expect(&w, "return redis.call('set', KEYS[1], ARGV[1])", 0, "+OK\r\n");
    world_expect(&w, "return {redis.call('get', KEYS[1]), #KEYS, #ARGV}", 0,
                 "*3\r\n$1\r\nv\r\n:1\r\n:1\r\n");
    w.key_count = 0;
    world_expect(&w, "return {KEYS[1] == nil, redis.call('incr', 'n')}", 0, "*2\r\n:1\r\n:1\r\n");
    world_close(&w);
}

/* An error status from the callback ends the script, despite pcall. The next script runs
 * normally. */
static void test_callback_ends(void **state)
{
    struct world w;
    world_open(&w);
    world_expect(&w, "redis.call('cold') return 1", ST_COLD, "");
    static const char *const catching[] = {
        "while true do pcall(redis.pcall, 'cold') end",
        "while true do xpcall(function() redis.pcall('cold') end, function() return 1 end) end",
        "while true do coroutine.resume(coroutine.create(function() redis.pcall('cold') end)) end",
        "while true do pcall(coroutine.wrap(function() redis.pcall('cold') end)) end",
        "while true do load(function() redis.pcall('cold') end) end",
    };
    for (size_t i = 0; i < sizeof(catching) / sizeof(catching[0]); i++) {
        w.calls = 0;
        world_expect(&w, catching[i], ST_COLD, "");
        assert_int_equal(w.calls, 1);
    }
    world_expect(&w, "return 1", 0, ":1\r\n");
    world_close(&w);
}

static void test_limits(void **state)
{
    struct world w;
    world_open(&w);
    const char *time = "-ERR The script was stopped, as it ran for longer than script-time-max. "
                       "It has changed nothing.\r\n";
    const char *memory = "-ERR The script was stopped, as it needed more memory than "
                         "script-memory-max leaves. It has changed nothing.\r\n";
    world_expect(&w, "while true do end", ST_TIMEOUT, time);
    world_expect(&w, "while true do pcall(function() while true do end end) end", ST_TIMEOUT, time);
    int calls = w.calls;
    world_expect(&w, "while true do pcall(redis.call, 'slow') end", ST_TIMEOUT, time);
    assert_in_range(w.calls - calls, 1, 4);
    w.look_ns = 0;
    world_expect(&w, "local s = 'x' while true do s = s .. s end", ST_NOMEM, memory);
    world_expect(&w, "local t = {} while true do t[#t + 1] = {} end", ST_NOMEM, memory);
    world_expect(&w, "return 1", 0, ":1\r\n");
    world_close(&w);
}

static void test_stall(void **state)
{
    struct world w;
    world_open(&w);
    const char *time = "-ERR The script was stopped, as it ran for longer than script-time-max. "
                       "It has changed nothing.\r\n";
    for (int i = 0; i < 2; i++) {
        world_expect(&w, "redis.call('stall') for i = 1, 1e4 do end return 1", 0, ":1\r\n");
        uint64_t ran_ns = world_ran(&w);
        world_expect(&w, "redis.call('stall') while true do end", ST_TIMEOUT, time);
        assert_in_range(world_ran(&w) - ran_ns, 49000000, 51000000);
        world_expect(&w, "while true do redis.call('stall') end", ST_TIMEOUT, time);
        world_expect(&w, "redis.call('slow') redis.call('slow') redis.call('stall') return 1",
                     ST_TIMEOUT, time);
    }
    world_close(&w);
}

/* The memory is shared: what one interpreter holds, another can't take. */
static void test_shared_memory(void **state)
{
    struct world w;
    world_open(&w);
    w.memory.bytes_max = 8 << 20;
    world_expect(&w, "return #('x'):rep(3000000)", 0, ":3000000\r\n");
    atomic_fetch_add(&w.memory.used_bytes, 7 << 20);
    BUFFER_AUTO struct buffer reply = {0};
    assert_int_equal(world_run(&w, slice_str("return #('x'):rep(3000000)"), &reply), ST_NOMEM);
    atomic_fetch_sub(&w.memory.used_bytes, 7 << 20);
    world_expect(&w, "return #('x'):rep(3000000)", 0, ":3000000\r\n");
    world_close(&w);
}

static void test_long_reply(void **state)
{
    struct world w;
    world_open(&w);
    w.memory.bytes_max = 256 << 20;
    const char *error = "-ERR The script's reply is longer than 64 MiB. The script has changed "
                        "nothing.\r\n";
    world_expect(&w, "local s = ('x'):rep(30000000) return {s, s, s}", ST_LIMIT, error);
    w.look_ns = 0;
    world_expect(&w, "local t = {} for i = 1, 40 do t = {t, t} end return t", ST_LIMIT, error);
    world_expect(&w, "return 1", 0, ":1\r\n");
    world_close(&w);
}

/* This script crashes Redis. */
static void test_error_without_text(void **state)
{
    struct world w;
    world_open(&w);
    BUFFER_AUTO struct buffer reply = {0};
    assert_int_equal(world_run(&w, slice_str("error({})"), &reply), 0);
    assert_memory_equal(reply.data, "-ERR The script raised a table without", 38);
    world_close(&w);
}

static void test_compile(void **state)
{
    struct world w;
    world_open(&w);
    static const struct {
        const char *text;
        int status;
        unsigned flags;
    } cases[] = {
        {"return 1", 0, 0},
        {"#!lua\nreturn 1", 0, SCRIPT_SHEBANG},
        {"#!lua flags=no-writes,allow-stale\n", 0,
         SCRIPT_SHEBANG | SCRIPT_NO_WRITES | SCRIPT_ALLOW_STALE},
        {"#!lua flags=allow-cross-slot-keys,no-cluster,allow-oom\n", 0,
         SCRIPT_SHEBANG | SCRIPT_CROSS_SLOT | SCRIPT_NO_CLUSTER | SCRIPT_ALLOW_OOM},
        {"#!lua flags=x\n", ST_INVALID, 0},
        {"return +", ST_INVALID, 0},
    };
    for (size_t i = 0; i < 2 * sizeof(cases) / sizeof(cases[0]); i++) { /* each twice */
        struct slice text = slice_str(cases[i / 2].text);
        char sha1[SCRIPT_SHA1_BYTES];
        script_sha1(text, sha1);
        struct script_run run = {.sha1 = sha1, .text = text, .time_ns_max = 1000000, .context = &w};
        BUFFER_AUTO struct buffer reply = {0};
        unsigned flags = 0;
        assert_int_equal(script_compile(w.script, &run, &flags, &reply), cases[i / 2].status);
        assert_int_equal(flags, cases[i / 2].flags);
        assert_int_equal(reply.len == 0, cases[i / 2].status == 0);
    }
    world_close(&w);
}

/* With more scripts than the cache holds, each still runs, and memory stays bounded. */
static void test_many_texts(void **state)
{
    struct world w;
    world_open(&w);
    w.memory.bytes_max = 64 << 20;
    for (int i = 0; i < 600; i++) {
        char text[16384], expected[32];
        int len = snprintf(text, sizeof(text), "local t = {");
        for (int n = 0; n < 800; n++)
            len += snprintf(text + len, sizeof(text) - (size_t)len, "'%d',", n * 10000 + i);
        snprintf(text + len, sizeof(text) - (size_t)len, "} return %d", i);
        snprintf(expected, sizeof(expected), ":%d\r\n", i);
        world_expect(&w, text, 0, expected);
    }
    assert_true(w.memory.used_bytes < 40 << 20);
    world_close(&w);
}

static void test_log(void **state)
{
    struct world w;
    world_open(&w);
    world_expect(&w, "redis.log(redis.LOG_WARNING, 'a', 5, {}, 'b') redis.log(0, 'c')", 0,
                 "$-1\r\n");
    buffer_append_u8(&w.log, 0);
    assert_string_equal((char *)w.log.data, "3 a 5 b\n0 c\n");
    buffer_clear(&w.log);
    world_expect(&w, "local s = ('x'):rep(1000000) redis.log(1, s, s, s)", 0, "$-1\r\n");
    assert_int_equal(w.log.len, SCRIPT_LOG_BYTES_MAX + 3);
    world_close(&w);
}

static int hurried_call(void *context, const struct script_call *call, struct slice *ret_reply)
{
    struct world *w = context;
    script_hurry(w->script, w->now_ns + 50000);
    *ret_reply = slice_str("$-1\r\n");
    return 0;
}

/* A callback can shorten the time limit. */
static void test_hurry(void **state)
{
    static const struct script_host host = {.now_ns = world_now, .call = hurried_call};
    struct world w;
    world_open(&w);
    script_free(w.script);
    w.script = script_create(&host, &w.memory);
    w.time_ns_max = UINT64_MAX / 2;
    BUFFER_AUTO struct buffer reply = {0};
    uint64_t start = w.now_ns;
    assert_int_equal(world_run(&w, slice_str("redis.call('get', 'x') while true do end"), &reply),
                     ST_TIMEOUT);
    assert_true(w.now_ns - start < 100000);
    world_close(&w);
}

static void expect_error(struct world *w, const char *text, const char *part)
{
    BUFFER_AUTO struct buffer reply = {0};
    assert_int_equal(world_run(w, slice_str(text), &reply), 0);
    if (reply.data[0] != '-' || memmem(reply.data, reply.len, part, strlen(part)) == NULL)
        fail_msg("%s\n  gave %.*s", text, (int)reply.len, (const char *)reply.data);
}

/* No memory for the stack of a coroutine, which in stock Lua ends the process. */
static void test_full_coroutines(void **state)
{
    /* NOLINTBEGIN: long scripts take two lines */
    static const char *const scripts[] = {
        "local a, t = {}, {} for i = 1, 7000 do a[i] = i end while true do "
        "t[#t + 1] = ('x'):rep(1000) .. #t "
        "coroutine.resume(coroutine.create(function() end), unpack(a)) end",
        "local t, deep = {}, nil deep = function() local ok, e = coroutine.resume("
        "coroutine.create(deep)) t[#t + 1] = ('x'):rep(100) .. #t return e end while true do "
        "deep() end",
        "local t = {} local function f() t[#t + 1] = ('x'):rep(100) .. #t return f() + 1 end "
        "while true do coroutine.resume(coroutine.create(f)) end",
    };
    /* NOLINTEND */
    struct world w;
    world_open(&w);
    w.memory.bytes_max = 4 << 20;
    w.look_ns = 0;
    for (size_t i = 0; i < sizeof(scripts) / sizeof(scripts[0]); i++) {
        BUFFER_AUTO struct buffer reply = {0};
        assert_int_equal(world_run(&w, slice_str(scripts[i]), &reply), ST_NOMEM);
        world_expect(&w, "return 1", 0, ":1\r\n");
    }
    world_close(&w);
}

/* Unbounded recursion fails at once, even where stock Lua overflows the C stack. */
static void test_too_deep(void **state)
{
    struct world w;
    world_open(&w);
    expect_error(&w, "return ('x'):rep(2^20):find(('.?'):rep(2^20))", "pattern too complex");
    expect_error(&w, "return ('x'):match(('()'):rep(40))", "too many captures");
    expect_error(&w, "local function f() return f() + 1 end return f()", "stack overflow");
    expect_error(&w, "local function f(x) return x:gsub('.', f) end return f('x')",
                 "stack overflow");
    expect_error(&w, "local f f = function() return coroutine.wrap(f)() end return f()",
                 "C stack overflow");
    expect_error(&w, "local t = setmetatable({}, {}) getmetatable(t).__index = t return t.x",
                 "loop");
    expect_error(&w, "local t = {} t[1] = t return cjson.encode(t)", "excessive nesting");
    expect_error(&w, "return cjson.decode(('['):rep(2^20))", "too many nested");
    expect_error(&w, "return loadstring('return ' .. ('{'):rep(2^20))() ", "attempt to call");
    expect_error(&w, "return cmsgpack.unpack(('\\145'):rep(2^20))", "too many return values");
    expect_error(&w, "return unpack({}, 1, 2^20)", "too many results");
    BUFFER_AUTO struct buffer reply = {0};
    assert_int_equal(world_run(&w, slice_str("local t = {} t[1] = t return t"), &reply), 0);
    assert_non_null(memmem(reply.data, reply.len, "reached lua stack limit", 23));
    assert_int_equal(reply.len, 32010); /* as in Redis */
    world_close(&w);
}

/* Keys with one hash are visited in an order that does not depend on their bytes. */
static void test_every_byte_is_hashed(void **state)
{
    struct world w;
    world_open(&w);
    world_expect(
        &w,
        "local function order(len, at, first) local t, all = {}, '' "
        "  for i = 1, 30 do "
        "    t[('x'):rep(at - 1) .. string.char(first + i) .. ('x'):rep(len - at)] = i end "
        "  for _, i in pairs(t) do all = all .. i end return all end "
        "for _, len in ipairs{32, 100, 1024, 1025, 9000} do "
        "  for _, at in ipairs{1, 2, 17, len - 1, len} do "
        "    if order(len, at, 0) == order(len, at, 77) then return {len, at} end end end",
        0, "$-1\r\n");
    world_close(&w);
}

/* Lua compares strings by address. Half of these are garbage when they are made again. */
static void test_long_strings_stay_unique(void **state)
{
    static const char text[] =
        "local kept, pad = {}, ('x'):rep(40) "
        "for round = 1, 30 do local new = {} "
        "  for i = 1, 2000 do new[i] = pad .. i .. pad end "
        "  for i = 1, 2000 do assert(new[i] == pad .. i .. pad) end "
        "  for i = 1, 2000, 2 do kept[new[i]] = (kept[new[i]] or 0) + 1 end end "
        "for _, rounds in pairs(kept) do assert(rounds == 30) end return 1";
    BUFFER_AUTO struct buffer reply = {0};
    struct world w;
    world_open(&w);
    w.look_ns = 0;
    for (w.memory.bytes_max = 100000; world_run(&w, slice_str(text), &reply) == ST_NOMEM;)
        w.memory.bytes_max += 30000;
    assert_true(w.memory.bytes_max > 100000);
    w.memory.bytes_max = 64 << 20;
    world_expect(&w, text, 0, ":1\r\n");
    world_close(&w);
}

static void test_sha1(void **state)
{
    static const struct {
        const char *text, *sha1;
    } cases[] = {
        {"", "da39a3ee5e6b4b0d3255bfef95601890afd80709"},
        {"abc", "a9993e364706816aba3e25717850c26c9cd0d89d"},
        {"abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq",
         "84983e441c3bd26ebaae4aa1f95129e5e54670f1"},
        {"return 1", "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char sha1[SCRIPT_SHA1_BYTES];
        script_sha1(slice_str(cases[i].text), sha1);
        assert_memory_equal(sha1, cases[i].sha1, SCRIPT_SHA1_BYTES);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_run),
        cmocka_unit_test(test_callback_ends),
        cmocka_unit_test(test_limits),
        cmocka_unit_test(test_stall),
        cmocka_unit_test(test_shared_memory),
        cmocka_unit_test(test_long_reply),
        cmocka_unit_test(test_error_without_text),
        cmocka_unit_test(test_compile),
        cmocka_unit_test(test_many_texts),
        cmocka_unit_test(test_log),
        cmocka_unit_test(test_hurry),
        cmocka_unit_test(test_full_coroutines),
        cmocka_unit_test(test_too_deep),
        cmocka_unit_test(test_every_byte_is_hashed),
        cmocka_unit_test(test_long_strings_stay_unique),
        cmocka_unit_test(test_sha1),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
