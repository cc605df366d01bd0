#include "node/event_classes.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "base/status.h"

static void shown_as(const char *given, const char *wanted)
{
    char text[EVENT_CLASSES_TEXT_BYTES];
    uint32_t classes;
    assert_int_equal(event_classes_parse(slice_str(given), &classes), 0);
    event_classes_format(classes, text);
    assert_string_equal(text, wanted);
}

static void test_letters(void **state)
{
    shown_as("", "");
    shown_as("KEA", "AKE");
    shown_as("mKg$", "g$Km");
    shown_as("g$lshzxetd", "A");
    shown_as("KEAn", "AKE");
    shown_as("nK", "nK");
    shown_as("Ag$lshzxeKEtmdn", "AKEm"); /* every class letter at once */
    shown_as("g$lshzxetnKEm", "g$lshzxetnKEm");
}

static void test_others_are_refused(void **state)
{
    uint32_t classes = 7;
    assert_int_equal(event_classes_parse(slice_str("KEa"), &classes), ST_INVALID);
    assert_int_equal(event_classes_parse(slice_str("KE A"), &classes), ST_INVALID);
    assert_int_equal(event_classes_parse(slice_make("K\0", 2), &classes), ST_INVALID);
    assert_int_equal(classes, 7);
}

static void test_whether_any_can_come(void **state)
{
    assert_false(event_classes_any(EVENTS_ALL));
    assert_false(event_classes_any(EVENTS_BY_KEY | EVENTS_BY_EVENT));
    assert_true(event_classes_any(EVENTS_BY_KEY | EVENTS_MISS));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_letters),
        cmocka_unit_test(test_others_are_refused),
        cmocka_unit_test(test_whether_any_can_come),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
