/* How status shows the builds that the members report. */
#include "base/build.h"
#include "handlers/fake_cluster.h"

static void set_build(unsigned member, int64_t stamp)
{
    struct node_load *load = &node->node->loads[member];
    load->node = member == 0 ? 0 : fake_member(member);
    load->told_us = node->mono_us;
    for (unsigned i = 0; i < NODE_LOAD_COUNT; i++)
        load->values[i] = -1;
    load->values[NODE_LOAD_disk_free_bytes] = 1;
    load->values[NODE_LOAD_build] = stamp;
}

/* Mixed builds don't affect health, since a rolling upgrade only continues while health is ok. */
static void test_older(void **state)
{
    int64_t now = build_stamp("0.1.0+20261222.085907"),
            before = build_stamp("0.1.0+20261221.000001");
    set_build(0, now);
    set_build(1, now);
    expect_in("CLUSTER STATUS", "$10\r\nbuilds_say\r\n$0\r\n\r\n");
    assert_null(strstr(ask_text("STATUS"), "builds"));
    set_build(2, before);
    expect_in("STATUS", "health      ok\nnext        restart node n3 with the build of node n1: it "
                        "runs an older one\n");
    expect_in("STATUS",
              "\nbuilds      n1 and 1 more: 20261222.085907; older: n3 (20261221.000001)\n");
    set_build(1, -1); /* too old to report its build */
    expect_in("CLUSTER STATUS", "n1: 20261222.085907; older: n2, n3 (20261221.000001)\r\n");
    set_build(1, now);
    set_build(2, now);
    assert_null(strstr(ask_text("STATUS"), "builds"));
}

static void test_alone(void **state)
{
    build_set("0.1.0+20261222.085907");
    expect_in("STATUS", "\nbuild       0.1.0+20261222.085907\n");
    expect_in("INFO", "\r\ntorc_version:" TORC_VERSION "\r\ntorc_build:0.1.0+20261222.085907\r\n");
}

static void test_stamp(void **state)
{
    assert_int_equal(build_stamp("0.1.0+20261222.085907"), 20261222085907);
    assert_int_equal(build_stamp("0.1.0"), 0);
    assert_int_equal(build_stamp("12.1.0+20261222.085907.99999999999999"), 20261222085907);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        THREE(test_older),
        ALONE(test_alone),
        cmocka_unit_test(test_stamp),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
