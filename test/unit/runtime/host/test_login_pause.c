/* Which clients have to wait after a wrong password. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "host/login_pause.h"

static struct login_pause pause_of;
static uint64_t now_us;

static struct peer_address address(const char *text)
{
    struct peer_address a;
    assert_int_equal(peer_address_parse(slice_str(text), &a), 0);
    return a;
}

static bool waits(const char *text)
{
    struct peer_address from = address(text);
    return login_pause_waits(&pause_of, &from, now_us);
}

static void wrong(const char *text)
{
    struct peer_address from = address(text);
    assert_false(login_pause_waits(&pause_of, &from, now_us));
    login_pause_begin(&pause_of, &from, now_us);
}

static void begin(void)
{
    pause_of = (struct login_pause){0};
    now_us = 5000000;
}

static void test_others_go_on(void **state)
{
    begin();
    wrong("10.0.0.1:1");
    assert_true(waits("10.0.0.1:2"));
    assert_true(waits("[::ffff:10.0.0.1]:2"));
    assert_false(waits("10.0.0.2:1"));
    now_us += LOGIN_PAUSE_US - 1;
    assert_true(waits("10.0.0.1:2"));
    now_us++;
    assert_false(waits("10.0.0.1:2"));
}

static void test_network(void **state)
{
    begin();
    wrong("[2001:db8:0:1::1]:1");
    assert_true(waits("[2001:db8:0:1:ffff::2]:1"));
    assert_false(waits("[2001:db8:0:2::1]:1"));
}

/* A thousand addresses, each of which tries as often as it may, for ten seconds. */
static void test_many_addresses(void **state)
{
    unsigned tried = 0;
    begin();
    for (unsigned ms = 0; ms < 10000; ms++, now_us += 1000) {
        char text[32];
        snprintf(text, sizeof(text), "10.0.%u.%u:1", ms % 1000 / 250, ms % 250);
        if (waits(text))
            continue;
        wrong(text);
        tried++;
    }
    assert_int_equal(tried, 10 * LOGIN_WRONG_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_others_go_on),
        cmocka_unit_test(test_network),
        cmocka_unit_test(test_many_addresses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
