/* Which rows a tier purges in a partition that keeps its tombstones. The model and RocksDB must
 * agree, also in compactions right after an open. */
#include "store/tier_keep.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <time.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/hlc.h"
#include "base/status.h"
#include "rocks/tier_rocks.h"
#include "sim/world/tier.h"
#include "store/record.h"
#include "support/temp_dir.h"

#define KEEPS      3 /* the partition that keeps tombstones; OTHER does not */
#define OTHER      4

#define WAIT_TURNS 3000 /* timeout, in turns of 20 ms */

struct fixture {
    char dir[64];
    struct tier_model *model; /* NULL: RocksDB */
    struct tier *tier;
};

static uint64_t purge_before(void *ctx)
{
    return 9000;
}

static bool purge_tombstones(void *ctx)
{
    return true;
}

static const struct tier_policy policy = {.purge_before_ms = purge_before,
                                          .purge_tombstones = purge_tombstones};

/* The test rows, with their stamps given in ms. */
static const struct {
    const char *name;
    uint64_t stamp_ms, expire_ms;
    uint8_t flags;
    bool purged; /* expected once the purge stamp is at 1000 ms */
} ROWS[] = {
    {"deleted", 1000, 0, RECORD_TOMBSTONE, true},
    {"deleted later", 1001, 0, RECORD_TOMBSTONE, false},
    {"expired", 900, 1000, RECORD_EXPIRES, true},
    {"expired later", 900, 1001, RECORD_EXPIRES, false},
    {"written later", 1001, 1000, RECORD_EXPIRES, false},
    {"live", 900, 9000, RECORD_EXPIRES, false},
};
#define LIVE 5

static void open_tier(struct fixture *f)
{
    char path[96], error[256] = "";
    snprintf(path, sizeof(path), "%s/cold", f->dir);
    const struct tier_rocks_options options = {.path = path,
                                               .cache_bytes = 1 << 20,
                                               .background_threads = 1,
                                               .create = true,
                                               .policy = policy};
    if (f->model != NULL)
        f->tier = tier_model_tier(f->model);
    else if (tier_rocks_open(&options, error, sizeof(error), &f->tier) != 0)
        fail_msg("%s", error);
}

static void reopen(struct fixture *f)
{
    f->tier->ops->close(f->tier);
    if (f->model != NULL)
        tier_model_restart(f->model);
    open_tier(f);
}

static void put_rows(struct fixture *f)
{
    struct tier_bulk *bulk;
    assert_int_equal(f->tier->ops->bulk(f->tier, &bulk), 0);
    for (uint16_t partition = KEEPS; partition <= OTHER; partition++)
        for (size_t i = 0; i < ARRAY_SIZE(ROWS); i++) {
            BUFFER_AUTO struct buffer row = {0}, value = {0};
            const struct record record = {.flags = ROWS[i].flags,
                                          .stamp = hlc_stamp(ROWS[i].stamp_ms, 0),
                                          .expire_ms = ROWS[i].expire_ms};
            row_key_encode(&row, partition, 0, (uint32_t)i, slice_str(ROWS[i].name));
            record_encode(&value, &record);
            assert_int_equal(f->tier->ops->bulk_add(bulk, buffer_slice(&row), buffer_slice(&value)),
                             0);
        }
    assert_int_equal(f->tier->ops->bulk_finish(bulk), 0);
}

static bool has(struct fixture *f, uint16_t partition, size_t i)
{
    BUFFER_AUTO struct buffer row = {0}, out = {0};
    row_key_encode(&row, partition, 0, (uint32_t)i, slice_str(ROWS[i].name));
    int st = f->tier->ops->get(f->tier, buffer_slice(&row), false, &out);
    assert_true(st == 0 || st == ST_NOTFOUND);
    return st == 0;
}

/* Puts the rows again and compacts everything. RocksDB compacts automatically after eight files,
 * and has finished when a purgeable row is gone. */
static void compact(struct fixture *f, uint16_t partition)
{
    for (int i = 0; i < 8; i++)
        put_rows(f);
    if (f->model != NULL)
        tier_model_compact(f->model);
    for (int i = 0; i < WAIT_TURNS && has(f, partition, 0); i++)
        nanosleep(&(struct timespec){.tv_nsec = 20000000}, NULL);
}

static void check_rows(struct fixture *f, bool keeps, bool purged)
{
    for (size_t i = 0; i < ARRAY_SIZE(ROWS); i++) {
        assert_int_equal(has(f, OTHER, i), i == LIVE);
        assert_int_equal(has(f, KEEPS, i), i == LIVE || (keeps && !(purged && ROWS[i].purged)));
    }
}

static void tier_case(struct fixture *f)
{
    open_tier(f);
    tier_keep_set(&f->tier->keep, KEEPS, 0);
    put_rows(f);
    reopen(f);
    compact(f, OTHER);
    check_rows(f, true, false);
    tier_keep_set(&f->tier->keep, KEEPS, hlc_stamp(1000, 0));
    compact(f, KEEPS);
    check_rows(f, true, true);
    reopen(f); /* the purge stamp is not persisted */
    assert_int_equal(tier_keep_purge(&f->tier->keep, KEEPS), 0);
    assert_int_equal(tier_keep_purge(&f->tier->keep, OTHER), TIER_PURGE_ALL);
    tier_keep_set(&f->tier->keep, KEEPS, TIER_PURGE_ALL);
    compact(f, KEEPS);
    check_rows(f, false, false);
    reopen(f);
    assert_false(tier_keeps(&f->tier->keep, KEEPS));
    f->tier->ops->close(f->tier);
}

static void test_model(void **state)
{
    struct fixture f = {.model = tier_model_create(&policy)};
    tier_case(&f);
    tier_model_free(f.model);
}

static void test_rocks(void **state)
{
    struct fixture f = {0};
    temp_dir_make(f.dir);
    tier_case(&f);
    temp_dir_remove(f.dir);
}

/* Nothing is purged until the list of partitions is loaded. An unknown or damaged list is an
 * error. */
static void test_load(void **state)
{
    static const uint8_t later[] = {2, 0, 0}, cut[] = {1, 7}, good[] = {1, 7, 0, 0xff, 0xff};
    struct tier_keep k = {.unread = true};
    assert_int_equal(tier_keep_purge(&k, 9), 0);
    assert_int_equal(tier_keep_load(&k, slice_make(later, sizeof(later))), ST_VERSION);
    assert_int_equal(tier_keep_load(&k, slice_make(cut, sizeof(cut))), ST_CORRUPT);
    assert_true(tier_keeps(&k, 9));
    assert_int_equal(tier_keep_load(&k, slice_make(good, sizeof(good))), 0);
    assert_false(tier_keeps(&k, 9));
    assert_true(tier_keeps(&k, 7));
    assert_true(tier_keeps(&k, UINT16_MAX));
    BUFFER_AUTO struct buffer out = {0};
    uint64_t changes;
    assert_false(tier_keep_changed(&k, &out, &changes));
    tier_keep_set(&k, 8, 0);
    tier_keep_set(&k, 8, 5);
    assert_true(tier_keep_changed(&k, &out, &changes));
    assert_int_equal(out.len, 7);
    tier_keep_stored(&k, changes);
    assert_false(tier_keep_changed(&k, &out, &changes));
    tier_keep_done(&k);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_model),
        cmocka_unit_test(test_rocks),
        cmocka_unit_test(test_load),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
