#include "node/flush_events.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "node/refused.h"

#define NOW_MS UINT64_C(1700000000000)

static struct flush_event list[FLUSH_EVENTS_MAX];

static void test_keeps_the_newest_once(void **state)
{
    MEM_AUTO struct flush_events *e = flush_events_create();
    for (unsigned i = 0; i < 200; i++) /* 0 to 99, shuffled, twice */
        flush_events_add(e, i * 37 % 100 / 2, slice_str(i % 2 ? "b" : "a"));
    assert_int_equal(flush_events_list(e, list), FLUSH_EVENTS_MAX);
    for (unsigned i = 0; i < FLUSH_EVENTS_MAX; i++) {
        assert_int_equal(list[i].at_ms, 49 - i / 2);
        assert_string_equal(list[i].text, i % 2 ? "a" : "b");
    }
}

static void test_cuts_a_long_text(void **state)
{
    MEM_AUTO struct flush_events *e = flush_events_create();
    char text[sizeof(list[0].text)];
    memset(text, 'x', sizeof(text));
    flush_events_add(e, NOW_MS, slice_make(text, sizeof(text)));
    assert_int_equal(flush_events_list(e, list), 1);
    assert_int_equal(strlen(list[0].text), sizeof(text) - 1);
}

static void test_travels_beside_refusals(void **state)
{
    MEM_AUTO struct flush_events *from = flush_events_create();
    MEM_AUTO struct flush_events *to = flush_events_create();
    MEM_AUTO struct refused *sent = refused_create();
    MEM_AUTO struct refused *received = refused_create();
    BUFFER_AUTO struct buffer bytes = {0};
    struct refused_request request;
    flush_events_add(from, NOW_MS - FLUSH_EVENTS_SENT_MS - 1, slice_str("old"));
    flush_events_add(from, NOW_MS, slice_str("new"));
    flush_events_encode(from, NOW_MS, &bytes);
    for (size_t len = 0; len < bytes.len; len++)
        flush_events_decode(to, NOW_MS, slice_make(bytes.data, len));
    flush_events_decode(to, NOW_MS - FLUSH_EVENTS_SENT_MS - 1, buffer_slice(&bytes));
    assert_int_equal(flush_events_list(to, list), 0);

    refused_add(sent, REFUSED_KEY, 1, slice_str("set"), slice_str("details"));
    refused_encode(sent, 1, &bytes);
    flush_events_decode(to, NOW_MS, buffer_slice(&bytes));
    assert_int_equal(flush_events_list(to, list), 1);
    assert_string_equal(list[0].text, "new");
    refused_decode(received, 7, 1, buffer_slice(&bytes));
    for (unsigned limit = 0; limit < REFUSED_LIMIT_COUNT; limit++)
        assert_int_equal(refused_latest(received, limit, 1, &request), limit == REFUSED_KEY);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_keeps_the_newest_once),
        cmocka_unit_test(test_cuts_a_long_text),
        cmocka_unit_test(test_travels_beside_refusals),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
