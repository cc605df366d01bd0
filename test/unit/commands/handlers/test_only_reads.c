/* Reads of clients that have gone. */
#include "command/only_reads.h"
#include "handlers/fake_fixture.h"

static struct fake_client *begin(const char *commands)
{
    struct fake_client *other = fake_connect(node, 1);
    for (unsigned i = 0; i < node->count; i++)
        node->shards[i].engine->defer_scans = true;
    fake_send(other, commands, strlen(commands));
    return other;
}

static void test_scans_of_all_shards_stop(void **state)
{
    struct fake_client *other = begin("RANGE a z\r\n");
    for (unsigned i = 0; i < node->count; i++)
        assert_non_null(node->shards[i].engine->scan);
    fake_disconnect(other);
    fake_settle(client);
    for (unsigned i = 0; i < node->count; i++)
        assert_null(node->shards[i].engine->scan);
}

static void expect_only_reads(const char *commands, bool wanted)
{
    struct fake_client *other = begin(commands);
    assert_int_equal(session_only_reads(other->session), wanted);
    fake_disconnect(other);
    fake_settle(client);
}

static void test_writes_keep_a_session(void **state)
{
    expect_only_reads("RANGE a z\r\n", true);
    expect_only_reads("SET a 1\r\nRANGE a z\r\nGET a\r\n", true);
    expect_only_reads("RANGE a z\r\nSET a 1\r\n", false);
    expect_only_reads("RANGE a z\r\nPUBLISH a 1\r\n", false);
    expect_only_reads("RANGE a z\r\nSET a", false);
    expect_only_reads("GET a\r\n", false);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_scans_of_all_shards_stop, setup_sharded, teardown),
        cmocka_unit_test_setup_teardown(test_writes_keep_a_session, setup_sharded, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
