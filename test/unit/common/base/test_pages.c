/* Pages: aligned as asked, zeroed, forgotten and given back in parts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/pages.h"

#define PAGE PAGES_UNIT_BYTES

static int page_bytes = 4 << 10, last_advice;

/* These two replace the C library's. */
int getpagesize(void)
{
    return page_bytes;
}

int madvise(void *at, size_t bytes, int advice)
{
    last_advice = advice;
    return (int)syscall(SYS_madvise, at, bytes, advice);
}

static void test_aligned_and_zeroed(void **state)
{
    for (size_t align = PAGE; align <= 8 * PAGES_HUGE_BYTES; align *= 4) {
        uint8_t *at = pages_map(3 * align, align);
        assert_int_equal((uintptr_t)at % align, 0);
        assert_int_equal(at[0], 0);
        at[0] = at[3 * align - 1] = 1;
        pages_unmap(at, 3 * align);
    }
}

static void test_forget_and_parts(void **state)
{
    uint8_t *at = pages_map(11 * PAGE, PAGE);
    memset(at, 7, 11 * PAGE);
    pages_forget(at + PAGE, 2 * PAGE);
    assert_int_equal(at[PAGE - 1], 7);
    assert_int_equal(at[PAGE], 0);
    assert_int_equal(at[3 * PAGE - 1], 0);
    assert_int_equal(at[3 * PAGE], 7);
    pages_unmap(at, 4 * PAGE);
    assert_int_equal(at[4 * PAGE], 7);
    pages_unmap(at + 4 * PAGE, 7 * PAGE);
}

static void test_ready(void **state)
{
    uint8_t *at = pages_map(PAGES_HUGE_BYTES, PAGES_HUGE_BYTES);
    at[PAGE] = 7;
    pages_ready(at, PAGES_HUGE_BYTES);
    assert_int_equal(at[PAGE], 7);
    assert_int_equal(at[PAGES_HUGE_BYTES - 1], 0);
    pages_unmap(at, PAGES_HUGE_BYTES);
}

static int advice_for(size_t bytes)
{
    last_advice = MADV_NORMAL;
    pages_unmap(pages_map(bytes, 0), bytes);
    return last_advice;
}

static void test_huge_pages_only_where_they_fit(void **state)
{
    assert_int_equal(advice_for(PAGES_HUGE_BYTES), MADV_HUGEPAGE);
    assert_int_equal(advice_for(PAGE + 5), MADV_NOHUGEPAGE);
    for (page_bytes = 64 << 10; page_bytes > 4 << 10; page_bytes /= 4)
        assert_int_equal(advice_for(16 * PAGES_HUGE_BYTES), MADV_NOHUGEPAGE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_aligned_and_zeroed),
        cmocka_unit_test(test_forget_and_parts),
        cmocka_unit_test(test_ready),
        cmocka_unit_test(test_huge_pages_only_where_they_fit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
