/* Which commands a standalone node accepts when its disk or memory is full. */
#include <stdio.h>

#include "command/reserve.h"
#include "handlers/fake_fixture.h"

#define EVAL(text) "EVAL \"local r = redis.call " text "\" 0"
#define TAKE_AND_ADD(bytes) \
    EVAL("r('RPOPLPUSH', 'wait', 'wait') r('RPUSH', 'log', string.rep('x', " #bytes "))")

static void expect_part(const char *line, const char *part)
{
    struct slice reply = ask(client, line);
    if (!contains(reply, part))
        fail_msg("%s: <%.*s> lacks <%s>", line, (int)reply.len, reply.data, part);
}

static void queues_make(void)
{
    expect_part(EVAL("for i = 1, 1000 do r('RPUSH', 'wait', i) r('ZADD', 'later', i, i) end "
                     "r('SADD', 'set', 'm') r('SET', 'lock', 'me', 'EX', 100) r('SET', 'plain', 1) "
                     "r('XADD', 's', '1-1', 'f', 'v') return r('XGROUP', 'CREATE', 's', 'g', 0)"),
                "+OK");
}

static void disk_fill(int64_t reserve_bytes)
{
    node->node->grow_lsn = node->node->grow_bytes = 0;
    node->node->reserve_bytes = reserve_bytes;
}

static void memory_fill(void)
{
    node->node->durable = false;
    for (unsigned i = 0; i < node->node->shards; i++) {
        node->shards[i].engine->pressure = 1000;
        node->shards[i].engine->flush_error = ST_NOMEM;
    }
}

static void expect_only_moves(const char *error)
{
    static const char *const additions[] = {
        "RPUSH wait x",
        EVAL("r('SET', 'plain', 2)"),
        EVAL("r('SET', 'lock', 'a longer one', 'EX', 100)"),
        EVAL("r('ZREM', 'later', 'absent') r('DEL', 'absent') r('RPUSH', 'wait', 'x')"),
        EVAL("r('XADD', 's', 'MAXLEN', 0, '*', 'f', 'v') r('RPUSH', 'wait', 'x')"),
        EVAL("r('LPOP', 'wait') redis.pcall('SET', 'big', string.rep('x', 5000))"),
        EVAL("r('DEL', 'lock') r('RPUSH', 'results', string.rep('x', 2^21))"),
        EVAL("r('LPOP', 'wait') r('COPY', 'later', 'copy')"),
        EVAL("redis.pcall('XGROUP', 'CREATE', 's', 'g', 0) r('XADD', 's', '*', 'f', 'v')"),
        EVAL("r('XGROUP', 'CREATE', 'new', 'g', 0, 'MKSTREAM') r('XADD', 'new', '*', 'f', 'v')"),
        EVAL("r('RPUSH', 'wait', 'x') r('LTRIM', 'wait', 0, 5000)"),
        EVAL("r('XADD', 's', '*', 'f', 'v') r('XTRIM', 's', 'MAXLEN', 5000)"),
        "MULTI\r\nRPUSH wait x\r\nEXPIRE wait 100\r\nEXEC",
        "MULTI\r\nLPOP wait\r\nCOPY later copy\r\nEXEC",
        "MULTI\r\nLPOP wait\r\n" TAKE_AND_ADD(9000) "\r\nEXEC",
    };
    for (size_t i = 0; i < ARRAY_SIZE(additions); i++)
        expect_part(additions[i], error);
    expect_part("LLEN wait", ":1000\r\n");

    expect_part("LMOVE wait active LEFT LEFT", "$1\r\n1\r\n");
    expect_part("BLMOVE wait active LEFT LEFT 0", "$1\r\n2\r\n");
    expect_part("RPOPLPUSH wait active", "$4\r\n1000\r\n");
    expect_part("BRPOPLPUSH wait active 0", "$3\r\n999\r\n");
    expect_part("SMOVE set other m", ":1\r\n");
    expect_part("XGROUP CREATE s g 0 MKSTREAM", "-BUSYGROUP");
    expect_part("XGROUP CREATE s second 0", "+OK");
    expect_part("XGROUP CREATECONSUMER s g a", ":1\r\n");
    expect_part("XREADGROUP GROUP g a STREAMS s >", "1-1");
    expect_part("XCLAIM s g b 0 1-1", "1-1");
    expect_part("XAUTOCLAIM s g c 0 0", "1-1");
    expect_part("MULTI\r\nXACK s g 1-1\r\nINCR done\r\nEXEC", "*2\r\n:1\r\n:1\r\n");
    expect_part("MULTI\r\nDEL plain\r\nEXEC", "*1\r\n:1\r\n");
    expect_part("MULTI\r\nINCR done\r\n" TAKE_AND_ADD(100) "\r\nEXEC", "*2\r\n:2\r\n$-1\r\n");
    expect_part(EVAL("return r('SET', 'lock', 'me', 'EX', 200)"), "+OK");
    expect_part(EVAL("r('DEL', 'lock') return r('RPUSH', 'results', string.rep('x', 50000))"),
                ":1\r\n");
    expect_part(EVAL("for i = 1, 1000 do r('RPUSH', 'due', string.rep('x', 200)) end "
                     "return r('ZREMRANGEBYRANK', 'later', 0, -1)"),
                ":1000\r\n");
}

static void expect_bound(const char *error, unsigned reserve_bytes)
{
    unsigned moves = 0;
    while (!contains(ask(client, TAKE_AND_ADD(4000)), error))
        assert_true(++moves <= reserve_bytes / 4000 + 1);
    assert_true(moves >= reserve_bytes / 4100);
    expect_part(EVAL("r('DEL', 'log') return r('INCR', 'done')"), ":1\r\n");
}

static void test_full_disk(void **state)
{
    queues_make();
    disk_fill(1 << 20);
    expect_only_moves("DISKFULL");
}

static void test_full_memory(void **state)
{
    queues_make();
    memory_fill();
    expect_only_moves("OOM");
}

static void test_bound_on_disk(void **state)
{
    queues_make();
    disk_fill(100000);
    expect_bound("DISKFULL", 100000);
    expect_part("XREADGROUP GROUP g a STREAMS s >", "-DISKFULL");
}

static void test_bound_in_memory(void **state)
{
    queues_make();
    memory_fill();
    expect_bound("OOM", RESERVE_MEMORY_BYTES);
}

static void test_groups_are_bounded_in_memory(void **state)
{
    enum { NAME_BYTES = 1000, GROUPS_MAX = RESERVE_MEMORY_BYTES / NAME_BYTES };
    char line[2 * NAME_BYTES];
    unsigned groups = 0;
    memory_fill();
    do {
        assert_true(++groups <= GROUPS_MAX);
        snprintf(line, sizeof(line), "XGROUP CREATE s%u %0*d 0 MKSTREAM", groups, NAME_BYTES, 0);
    } while (contains(ask(client, line), "+OK"));
    assert_true(groups > GROUPS_MAX / 2);
    expect_part(line, "-OOM");
}

static void test_conditional_deletes_need_no_reserve(void **state)
{
    queues_make();
    expect_part(EVAL("for i = 2, 900 do r('XADD', 's', i, 'f', 'v') end "
                     "r('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 's', '>') "
                     "return r('XACK', 's', 'g', 500)"),
                ":1\r\n");
    disk_fill(0);
    expect_part("XACKDEL s g IDS 1 2", "*1\r\n:1\r\n");
    expect_part(EVAL("return r('XACKDEL', 's', 'g', 'ACKED', 'IDS', 1, 3)"), "*1\r\n:1\r\n");
    expect_part("XDELEX s DELREF IDS 1 4", "*1\r\n:1\r\n");
    expect_part("XTRIM s MAXLEN 0 ACKED", ":1\r\n");
    expect_part("DELEX lock IFEQ me", ":1\r\n");
    expect_part("SET lock me IFNE other", "DISKFULL");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_full_disk, setup, teardown),
        cmocka_unit_test_setup_teardown(test_conditional_deletes_need_no_reserve, setup, teardown),
        cmocka_unit_test_setup_teardown(test_full_disk, setup_sharded, teardown),
        cmocka_unit_test_setup_teardown(test_full_memory, setup, teardown),
        cmocka_unit_test_setup_teardown(test_full_memory, setup_sharded, teardown),
        cmocka_unit_test_setup_teardown(test_bound_on_disk, setup, teardown),
        cmocka_unit_test_setup_teardown(test_bound_in_memory, setup, teardown),
        cmocka_unit_test_setup_teardown(test_groups_are_bounded_in_memory, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
