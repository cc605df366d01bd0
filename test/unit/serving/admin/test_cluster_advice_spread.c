/* Status advice for a keyspace whose transactions wait for one another. */
#include "handlers/fake_cluster.h"

#define ADVICE                                                                                   \
    "health      ok\nnext        transactions in database 0 wait for one another: use an empty " \
    "database after KEYSPACE ALTER n PARTITIONS 1 FLUSH\n"

/* Sets the contended keyspace in the member's latest load report. */
static void set_spread(unsigned member, int64_t keyspace)
{
    struct node_load *load = &node->node->loads[member];
    load->node = fake_member(member);
    load->told_us = node->mono_us;
    for (unsigned i = 0; i < NODE_LOAD_COUNT; i++)
        load->values[i] = -1;
    load->values[NODE_LOAD_spread_keyspace] = keyspace;
}

static void test_other_members_lanes(void **state)
{
    set_spread(1, 1000); /* a dropped keyspace */
    assert_null(strstr(ask_text("STATUS"), "next"));
    set_spread(1, 1);
    set_spread(2, 1);
    expect_in("STATUS", ADVICE);
    assert_int_equal(count_of(ask_text("STATUS"), "wait for one another"), 1);
    set_spread(1, -1);
    set_spread(2, -1);
    assert_null(strstr(ask_text("STATUS"), "next"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {THREE(test_other_members_lanes)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
