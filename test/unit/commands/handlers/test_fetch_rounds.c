/* How long a command tries whose rows are evicted again and again. */
#include <stdio.h>

#include "command/fetch.h"
#include "handlers/fake_fixture.h"

#define KEYS    200
#define EVICTED 80

/* Returns how often an MGET of 10 kB waited for the disk. */
static unsigned waits_until_refused(uint64_t cache_bytes)
{
    BUFFER_AUTO struct buffer mget = {0};
    char line[128];
    unsigned waits = 0;
    engine()->cache_bytes = cache_bytes;
    buffer_append_str(&mget, "MGET");
    for (unsigned i = 0; i < KEYS; i++) {
        snprintf(line, sizeof(line), "SET k%u %050u", i, i);
        ask(client, line);
        buffer_printf(&mget, " k%u", i);
    }
    buffer_append_str(&mget, "\r\n");
    buffer_clear(&client->out);
    for (; client->out.len == 0; waits++) {
        fake_engine_work(engine());
        for (unsigned i = 0; i < EVICTED; i++) {
            snprintf(line, sizeof(line), "k%u", i);
            const struct key key = node_key(node->node, 0, slice_str(line));
            fake_row(engine(), &key)->cold = true;
        }
        if (waits == 0)
            fake_send(client, mget.data, mget.len);
        fake_settle(client);
    }
    assert_true(contains(buffer_slice(&client->out), FETCH_ROUNDS_TEXT));
    return waits - 1;
}

static void test_rows_beyond_the_cache(void **state)
{
    assert_in_range(waits_until_refused(6000), 4, 10);
}

/* Other commands have evicted them, so it may yet succeed. */
static void test_rows_within_the_cache(void **state)
{
    assert_int_equal(waits_until_refused(10000), FETCH_ROUNDS_MAX);
}

static void test_rows_beyond_the_machine(void **state)
{
    node->node->large.machine_bytes = 10000;
    assert_int_equal(waits_until_refused(5000), 1);
}

/* Only a guess at the missing rows exceeds half of the machine. */
static void test_missing_rows_may_be_small(void **state)
{
    node->node->large.machine_bytes = 16000;
    assert_in_range(waits_until_refused(5000), 4, 10);
}

/* Its sieve is lost after each round. */
static void test_search_runs_out_of_tickets(void **state)
{
    char line[128];
    engine()->cache_bytes = 1000;
    for (unsigned i = 0; i < 1000; i++) {
        snprintf(line, sizeof(line), "RPUSH list %050u", i);
        ask(client, line);
    }
    engine()->loses_sieves = true;
    snprintf(line, sizeof(line), "LPOS list %050u", 999);
    ask(client, line);
    assert_true(contains(buffer_slice(&client->out), FETCH_ROUNDS_TEXT));
    assert_true(engine()->tickets > 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_rows_beyond_the_cache, setup, teardown),
        cmocka_unit_test_setup_teardown(test_rows_within_the_cache, setup, teardown),
        cmocka_unit_test_setup_teardown(test_rows_beyond_the_machine, setup, teardown),
        cmocka_unit_test_setup_teardown(test_missing_rows_may_be_small, setup, teardown),
        cmocka_unit_test_setup_teardown(test_search_runs_out_of_tickets, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
