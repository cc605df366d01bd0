/* Writes to one key at several levels, while a replica is unreachable but not yet known to be. */
#include "reach_rig.h"

/* Time for two records, each of which waits a fifth of cluster-timeout plus a tick. */
#define GIVES_WAY_US 3000000

static void send(struct client *c, const char *line)
{
    buffer_clear(&c->out);
    client_send(c, line, strlen(line));
    rig_run(&rig, 10000);
}

static void expect_begin(const struct client *c, const char *with)
{
    assert_true(c->out.len >= strlen(with));
    assert_memory_equal(c->out.data, with, strlen(with));
}

static void begin(void)
{
    rig_start_quorum(&rig, 95, 3);
    for (unsigned i = 1; i <= 2; i++) {
        net_block(rig.net, 3, i);
        net_block(rig.net, i, 3);
    }
}

/* A write at level quorum queues behind one at level all, and then shares a record with a second
 * one at level all. It succeeds although both of them time out. */
static void test_who_asks_for_less_goes_on(void **state)
{
    begin();
    struct client *c[3];
    for (unsigned i = 0; i < 3; i++)
        c[i] = client_in_quorum(&rig, 1);
    send(c[0], "AT all SET k 1\r\n");
    send(c[1], "AT all SET k 2\r\n");
    send(c[2], "AT quorum SET k 3\r\n");
    rig_run(&rig, GIVES_WAY_US);
    expect_begin(c[0], "-UNCERTAIN 2 of 3 replicas have it");
    expect_begin(c[1], "-UNCERTAIN 2 of 3 replicas have it");
    expect_begin(c[2], "+OK");
    client_expect(c[0], "GET k", "$1\r\n3\r\n");
    for (unsigned i = 0; i < 3; i++)
        client_free(c[i]);
    rig_end(&rig);
}

static void test_who_holds_nobody_up_has_all_its_time(void **state)
{
    begin();
    struct client *c = client_in_quorum(&rig, 1);
    send(c, "AT all SET k 1\r\n");
    rig_run(&rig, GIVES_WAY_US);
    net_heal(rig.net);
    rig_run(&rig, 500000);
    expect_begin(c, "+OK");
    client_free(c);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_who_asks_for_less_goes_on),
        cmocka_unit_test(test_who_holds_nobody_up_has_all_its_time),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
