/* Parallel uploads: each object is put once and whole, puts of one name never overlap, and failures
 * are reported. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "objstore/store_queue.h"

#define NAMES 7
#define PUTS  400

static atomic_uint inside[NAMES], total, together, bad, most;
static atomic_bool fails;

/* The object named by digit n contains that digit n + 1 times. */
static int put(void *ctx, const char *name, struct slice bytes, struct failure *failure)
{
    unsigned n = (unsigned)(name[0] - '0'), now = atomic_fetch_add(&together, 1) + 1;
    bad += atomic_fetch_add(&inside[n], 1) != 0 || bytes.len != n + 1 || ctx != &total;
    for (size_t i = 0; i < bytes.len; i++)
        bad += bytes.data[i] != (uint8_t)name[0];
    if (now > most)
        most = now;
    usleep(100);
    inside[n]--;
    together--;
    total++;
    return fails ? failure_set(failure, ST_IO, "no %s", name) : 0;
}

static void bring(struct store_queue *q, unsigned n, int want)
{
    struct buffer bytes = {0};
    struct failure why;
    const char name[] = {(char)('0' + n), '\0'};
    for (unsigned i = 0; i <= n; i++)
        buffer_append_str(&bytes, name);
    assert_int_equal(store_queue_put(q, name, &bytes, &why), want);
    assert_null(bytes.data);
}

static void test_all(void **state)
{
    struct failure why;
    struct store_queue *q = store_queue_create(put, &total);
    assert_int_equal(store_queue_wait(q, &why), 0);
    for (unsigned i = 0; i < PUTS; i++)
        bring(q, i * i % NAMES, 0);
    assert_int_equal(store_queue_wait(q, &why), 0);
    assert_int_equal(total, PUTS);
    assert_int_equal(bad, 0);
    assert_in_range(most, 2, STORE_QUEUE_WORKERS);
    fails = true;
    bring(q, 1, 0);
    while (total == PUTS)
        usleep(100);
    assert_int_equal(store_queue_wait(q, &why), ST_IO);
    assert_string_equal(why.text, "no 1");
    assert_int_equal(store_queue_wait(q, &why), 0); /* a failure is reported once */
    bring(q, 2, 0);
    bring(q, 2, ST_IO); /* reports the previous put's failure */
    store_queue_free(q);
    assert_int_equal(together, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_all)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
