/* The life of a data directory: kept over starts, another one when something of the past is lost.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/hlc.h"
#include "base/logger.h"
#include "base/mem.h"
#include "host/datadir.h"

static char path[] = "/tmp/torc-datadir-XXXXXX";

struct begin {        /* a start */
    bool doubt, dies; /* accepts a loss; dies before it says so */
    bool loss, restored;
};

/* Returns the settings that it goes by. */
static struct settings *open_dir(const char *name, struct datadir *ret_dir)
{
    char text[100], error[DATADIR_ERROR_BYTES] = "";
    struct settings *s = settings_new();
    const struct config_sizes sizes = {.block_cache_bytes = 1 << 20};
    snprintf(text, sizeof(text), "%s/%s", path, name);
    free(s->data_dir);
    s->data_dir = mem_strdup(text);
    assert_int_equal(datadir_open(s, &sizes, (struct tier_policy){0}, 0, ret_dir, error), 0);
    return s;
}

static uint64_t start(const struct begin *b)
{
    struct datadir dir;
    struct settings *s = open_dir("data", &dir);
    if (b->restored)
        dir.identity.actor = 0;
    if (b->doubt)
        assert_int_equal(datadir_doubt(&dir), 0);
    if (!b->dies)
        assert_int_equal(datadir_begin(&dir, s, false, b->loss, 1000), 0);
    uint64_t life = dir.life;
    datadir_close(&dir);
    settings_unref(s);
    return life;
}

static void test_life(void **state)
{
    uint64_t first = start(&(struct begin){0});
    assert_true(first != 0);
    assert_true(start(&(struct begin){0}) == first);
    assert_true(start(&(struct begin){.doubt = true}) == first); /* there was none */
    uint64_t second = start(&(struct begin){.doubt = true, .loss = true});
    assert_true(second != first);
    assert_true(start(&(struct begin){0}) == second);
    start(&(struct begin){.doubt = true, .dies = true});
    uint64_t third = start(&(struct begin){0}); /* nobody knows what was cut */
    assert_true(third != second);
    assert_true(start(&(struct begin){0}) == third);
    assert_true(start(&(struct begin){.restored = true}) != third);
}

/* Stamps are reserved ahead of the time, and where another node's is further ahead just beyond it.
 */
static void test_reserve(void **state)
{
    const uint64_t now_ms = 1000000, end = hlc_stamp(now_ms + IDENTITY_CLOCK_AHEAD_MS, 0);
    struct datadir dir;
    struct settings *s = open_dir("reserve", &dir);
    bool moved;
    assert_int_equal(datadir_begin(&dir, s, false, false, now_ms), 0);
    assert_int_equal(dir.identity.clock_max, end);
    assert_int_equal(datadir_reserve(&dir, now_ms, end - 1, &moved), 0);
    assert_false(moved);
    assert_int_equal(datadir_reserve(&dir, now_ms, end, &moved), 0);
    assert_true(moved);
    assert_in_range(dir.identity.clock_max, end + 1, end + hlc_stamp(1000, 0));
    datadir_close(&dir);
    settings_unref(s);
}

static int remove_all(void **state)
{
    char command[100];
    snprintf(command, sizeof(command), "rm -rf %s", path);
    return system(command);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_life), cmocka_unit_test(test_reserve)};
    logger_set_level(LOG_ERROR);
    if (mkdtemp(path) == NULL)
        return 1;
    return cmocka_run_group_tests(tests, NULL, remove_all);
}
