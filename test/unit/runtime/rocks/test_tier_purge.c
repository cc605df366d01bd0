/* The space of expired, deleted and dropped rows is reclaimed without further writes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/hlc.h"
#include "base/prng.h"
#include "base/status.h"
#include "rocks/tier_rocks.h"
#include "rocks/tier_rocks_private.h"
#include "store/record.h"
#include "support/temp_dir.h"

#define ROWS        200 /* per partition */
#define VALUE_BYTES 1000
#define PART_BYTES  ((uint64_t)ROWS * VALUE_BYTES)
#define EXPIRE_MS   5000
#define WAIT_TURNS  6000 /* timeout, in turns of 10 ms */

struct fixture {
    char dir[64];
    struct tier *tier;
    _Atomic uint64_t purge_before_ms;
    _Atomic bool dropped;
    uint64_t now_ms;
};

static uint64_t purge_before_ms(void *ctx)
{
    return ((struct fixture *)ctx)->purge_before_ms;
}

static bool keyspace_dropped(void *ctx, uint32_t keyspace)
{
    return keyspace == 1 && ((struct fixture *)ctx)->dropped;
}

static bool purge_tombstones(void *ctx)
{
    return true;
}

static void open_tier(struct fixture *f)
{
    char path[96], error[256];
    snprintf(path, sizeof(path), "%s/cold", f->dir);
    struct tier_rocks_options options = {.path = path,
                                         .create = true,
                                         .policy = {.ctx = f,
                                                    .keyspace_dropped = keyspace_dropped,
                                                    .purge_before_ms = purge_before_ms,
                                                    .purge_tombstones = purge_tombstones}};
    assert_int_equal(tier_rocks_open(&options, error, sizeof(error), &f->tier), 0);
}

static void start(struct fixture *f)
{
    temp_dir_make(f->dir);
    open_tier(f);
}

static void finish(struct fixture *f)
{
    f->tier->ops->close(f->tier);
    temp_dir_remove(f->dir);
}

static struct slice row_of(struct buffer *out, uint16_t partition, unsigned i)
{
    char name[16];
    snprintf(name, sizeof(name), "key%05u", i);
    buffer_clear(out);
    row_key_encode(out, partition, 0, 1, slice_str(name));
    return buffer_slice(out);
}

/* One file with `rows` rows of the partition, of which the first `flagged` have these flags. */
static void put(struct fixture *f, uint16_t partition, unsigned rows, unsigned flagged,
                uint8_t flags)
{
    BUFFER_AUTO struct buffer row = {0}, value = {0};
    struct prng p = prng_make(partition);
    struct tier_bulk *bulk;
    assert_int_equal(f->tier->ops->bulk(f->tier, &bulk), 0);
    for (unsigned i = 0; i < rows; i++) {
        const struct record record = {.flags = i < flagged ? flags : 0, .expire_ms = EXPIRE_MS};
        buffer_clear(&value);
        record_encode(&value, &record);
        while (!(record.flags & RECORD_TOMBSTONE) && value.len < VALUE_BYTES)
            buffer_append_u64(&value, prng_u64(&p));
        assert_int_equal(
            f->tier->ops->bulk_add(bulk, row_of(&row, partition, i), buffer_slice(&value)), 0);
    }
    assert_int_equal(f->tier->ops->bulk_finish(bulk), 0);
}

static unsigned rows_of(struct fixture *f, uint16_t partition)
{
    BUFFER_AUTO struct buffer row = {0}, value = {0};
    unsigned rows = 0;
    for (unsigned i = 0; i < ROWS; i++)
        rows += f->tier->ops->get(f->tier, row_of(&row, partition, i), false, &value) == 0;
    return rows;
}

static void pause_turn(void)
{
    nanosleep(&(struct timespec){.tv_nsec = 10000000}, NULL);
}

/* Runs a full purge pass. */
static void purge(struct fixture *f, unsigned percent)
{
    struct rocks_purge *state = &rocks_of(f->tier)->purge;
    f->now_ms += 3600000;
    tier_rocks_purge(f->tier, percent, f->now_ms);
    assert_true(state->runs);
    for (int turn = 0; state->runs; turn++) {
        assert_true(turn < WAIT_TURNS);
        pause_turn();
        tier_rocks_purge(f->tier, percent, f->now_ms);
    }
}

static uint64_t live_bytes(struct fixture *f)
{
    return rocks_property(rocks_of(f->tier), "rocksdb.live-sst-files-size");
}

/* Waits until the files shrink to `bytes`. Calls `each`, unless NULL, on every turn. */
static void shrinks_to(struct fixture *f, uint64_t bytes, void (*each)(struct fixture *f))
{
    assert_true(each == NULL || live_bytes(f) > bytes);
    for (int turn = 0; live_bytes(f) > bytes; turn++) {
        assert_true(turn < WAIT_TURNS);
        if (each != NULL)
            each(f);
        pause_turn();
    }
}

static void purge_half(struct fixture *f)
{
    purge(f, 50);
}

static void test_expired(void **state)
{
    struct fixture f = {0};
    start(&f);
    put(&f, 1, ROWS, ROWS * 3 / 4, RECORD_EXPIRES);
    put(&f, 2, ROWS, ROWS / 10, RECORD_EXPIRES);
    put(&f, 3, ROWS, 0, 0);
    f.tier->ops->close(f.tier); /* the samples must survive a reopen */
    open_tier(&f);
    uint64_t version = rocks_property(rocks_of(f.tier), "rocksdb.current-super-version-number");
    purge(&f, TIER_ROCKS_PURGE_ANY);
    assert_int_equal(rocks_property(rocks_of(f.tier), "rocksdb.current-super-version-number"),
                     version); /* nothing has expired, and nothing was rewritten */
    f.purge_before_ms = EXPIRE_MS + 1;
    purge(&f, 50);
    assert_int_equal(rows_of(&f, 1), ROWS / 4);
    assert_int_equal(rows_of(&f, 2), ROWS);
    purge(&f, TIER_ROCKS_PURGE_ANY);
    assert_int_equal(rows_of(&f, 2), ROWS - ROWS / 10);
    assert_int_equal(rows_of(&f, 3), ROWS);
    assert_true(live_bytes(&f) < PART_BYTES * 5 / 2);
    finish(&f);
}

/* Expired and deleted rows of a quorum keyspace wait for its purge stamp. */
static void test_kept(void **state)
{
    struct fixture f = {.purge_before_ms = EXPIRE_MS + 1};
    start(&f);
    tier_keep_set(&f.tier->keep, 1, 0);
    put(&f, 1, ROWS, ROWS, RECORD_EXPIRES);
    tier_keep_set(&f.tier->keep, 2, 0);
    put(&f, 2, ROWS, ROWS, RECORD_TOMBSTONE);
    purge(&f, TIER_ROCKS_PURGE_ANY);
    assert_int_equal(rows_of(&f, 1) + rows_of(&f, 2), 2 * ROWS);
    tier_keep_set(&f.tier->keep, 1, hlc_stamp(EXPIRE_MS, 0));
    tier_keep_set(&f.tier->keep, 2, hlc_stamp(EXPIRE_MS, 0));
    purge(&f, 50);
    assert_int_equal(rows_of(&f, 1) + rows_of(&f, 2), 0);
    finish(&f);
}

/* Simulates a crash after a keyspace was dropped, but before its ranges were. */
static void test_dropped_keyspace(void **state)
{
    struct fixture f = {0};
    start(&f);
    put(&f, 1, ROWS, 0, 0);
    f.dropped = true;
    shrinks_to(&f, PART_BYTES / 10, purge_half);
    finish(&f);
}

static void test_expired_at_level0(void **state)
{
    struct fixture f = {0};
    start(&f);
    put(&f, 1, 1, 0, 0);
    put(&f, 1, ROWS, ROWS, RECORD_EXPIRES);
    assert_int_equal(rocks_level0_files(rocks_of(f.tier)), 1);
    f.purge_before_ms = EXPIRE_MS + 1;
    shrinks_to(&f, PART_BYTES / 10, purge_half);
    finish(&f);
}

/* A file that a checkpoint pins is not rewritten: that would use space and free none. */
static void test_checkpoint_holds(void **state)
{
    struct fixture f = {.purge_before_ms = EXPIRE_MS + 1};
    char path[96];
    start(&f);
    put(&f, 1, ROWS, ROWS / 2, RECORD_EXPIRES);
    snprintf(path, sizeof(path), "%s/copy", f.dir);
    assert_int_equal(f.tier->ops->checkpoint(f.tier, path), 0);
    purge(&f, TIER_ROCKS_PURGE_ANY);
    assert_int_equal(rows_of(&f, 1), ROWS);
    temp_dir_remove(path);
    purge(&f, TIER_ROCKS_PURGE_ANY);
    assert_int_equal(rows_of(&f, 1), ROWS / 2);
    finish(&f);
}

static void rewrite_after_a_second(struct fixture *f)
{
    assert_int_equal(tier_rocks_rewrite(f->tier, 1), 0);
    for (int turn = 0; turn < 20; turn++)
        pause_turn();
}

/* One small file of tombstones does not trigger an automatic compaction. */
static void test_deleted(void **state)
{
    struct fixture f = {0};
    start(&f);
    put(&f, 1, ROWS, 0, 0);
    put(&f, 1, ROWS, ROWS, RECORD_TOMBSTONE);
    shrinks_to(&f, PART_BYTES / 10, rewrite_after_a_second);
    finish(&f);
}

/* A partition that has moved away, with a level between the deleted range and most of its rows. */
static void test_dropped_generation(void **state)
{
    BUFFER_AUTO struct buffer start_row = {0}, end_row = {0};
    struct fixture f = {0};
    start(&f);
    put(&f, 1, ROWS, 0, 0);
    assert_int_equal(rocks_set_option(rocks_of(f.tier), "max_bytes_for_level_base", "100000"), 0);
    put(&f, 1, 1, 0, 0);
    put(&f, 1, 1, 0, 0); /* so that the range is merged into that level, and not just moved */
    assert_int_equal(rocks_level0_files(rocks_of(f.tier)), 1);
    row_key_encode(&start_row, 1, 0, 0, slice_make(NULL, 0));
    row_key_encode(&end_row, 1, 1, 0, slice_make(NULL, 0));
    const struct tier_range all = {buffer_slice(&start_row), buffer_slice(&end_row)};
    assert_int_equal(f.tier->ops->drop_ranges(f.tier, &all, 1), 0);
    shrinks_to(&f, PART_BYTES / 10, NULL);
    finish(&f);
}

static void purge_busy(struct fixture *f)
{
    purge(f, TIER_ROCKS_PURGE_NONE);
}

/* A quarter of a file, with a level between it and the deleted range. */
static void test_dropped_minority(void **state)
{
    BUFFER_AUTO struct buffer row = {0}, value = {0}, end_row = {0};
    const struct slice none = slice_make(NULL, 0);
    struct prng p = prng_make(1);
    struct fixture f = {0};
    struct tier_bulk *bulk;
    start(&f);
    assert_int_equal(f.tier->ops->bulk(f.tier, &bulk), 0);
    for (unsigned i = 0; i < 4 * ROWS; i++) {
        buffer_clear(&row);
        buffer_clear(&value);
        row_key_encode(&row, 1, 0, 1 + i / ROWS, none);
        buffer_printf(&row, "key%05u", i);
        record_encode(&value, &(struct record){0});
        while (value.len < VALUE_BYTES)
            buffer_append_u64(&value, prng_u64(&p));
        assert_int_equal(f.tier->ops->bulk_add(bulk, buffer_slice(&row), buffer_slice(&value)), 0);
    }
    assert_int_equal(f.tier->ops->bulk_finish(bulk), 0);
    assert_int_equal(rocks_set_option(rocks_of(f.tier), "max_bytes_for_level_base", "100000"), 0);
    assert_int_equal(tier_rocks_rewrite(f.tier, 3600), 0);
    put(&f, 1, 1, 0, 0);
    put(&f, 1, 1, 0, 0);
    buffer_clear(&row);
    row_key_encode(&row, 1, 0, 1, none);
    row_key_encode(&end_row, 1, 0, 2, none);
    f.dropped = true;
    const struct tier_range range = {buffer_slice(&row), buffer_slice(&end_row)};
    assert_int_equal(f.tier->ops->drop_ranges(f.tier, &range, 1), 0);
    shrinks_to(&f, 7 * PART_BYTES / 2, purge_busy);
    assert_true(live_bytes(&f) > 3 * PART_BYTES);
    finish(&f);
}

static void test_close_during_pass(void **state)
{
    struct fixture f = {.purge_before_ms = EXPIRE_MS + 1};
    start(&f);
    for (uint16_t partition = 0; partition < 8; partition++)
        put(&f, partition, ROWS, ROWS / 2, RECORD_EXPIRES);
    tier_rocks_purge(f.tier, TIER_ROCKS_PURGE_ANY, 0);
    shrinks_to(&f, 8 * PART_BYTES, NULL);
    f.tier->ops->close(f.tier);
    open_tier(&f);
    purge(&f, TIER_ROCKS_PURGE_ANY);
    for (uint16_t partition = 0; partition < 8; partition++)
        assert_int_equal(rows_of(&f, partition), ROWS / 2);
    finish(&f);
}

static void set_option(struct fixture *f, const char *name, const char *value)
{
    assert_int_equal(rocks_set_option(rocks_of(f->tier), name, value), 0);
}

static void drop_partition(struct fixture *f, uint16_t partition)
{
    BUFFER_AUTO struct buffer first = {0}, end = {0};
    row_key_encode(&first, partition, 0, 0, slice_make(NULL, 0));
    row_key_encode(&end, partition, 1, 0, slice_make(NULL, 0));
    const struct tier_range range = {buffer_slice(&first), buffer_slice(&end)};
    assert_int_equal(f->tier->ops->drop_ranges(f->tier, &range, 1), 0);
}

/* As when a snapshot is installed: a range without rows is dropped, and then filled. Its tombstone
 * gets sequence number 0, and begins a file above the last level (rocks_bugs.md). The second round
 * drops rows of the last level, which must stay deleted. */
/* The snapshot of a scan or a copy keeps the rows through the compaction that the drop causes. */
static void test_dropped_under_a_snapshot(void **state)
{
    struct fixture f = {0};
    start(&f);
    put(&f, 1, ROWS, 0, 0);
    struct tier_snapshot *snapshot = f.tier->ops->snapshot(f.tier);
    drop_partition(&f, 1);
    for (int turn = 0; rocks_level0_files(rocks_of(f.tier)) > 0; turn++) {
        assert_true(turn < WAIT_TURNS);
        pause_turn();
    }
    uint64_t version = rocks_property(rocks_of(f.tier), "rocksdb.current-super-version-number");
    purge_half(&f);
    assert_int_equal(rocks_property(rocks_of(f.tier), "rocksdb.current-super-version-number"),
                     version);
    f.tier->ops->snapshot_release(f.tier, snapshot);
    shrinks_to(&f, PART_BYTES / 10, purge_half);
    finish(&f);
}

static void test_dropped_range_without_rows(void **state)
{
    struct fixture f = {0};
    start(&f);
    rocksdb_t *db = rocks_of(f.tier)->db;
    for (unsigned i = 0; i < 4; i++)
        put(&f, i % 2 == 0 ? 1 : 3, ROWS, 0, 0);
    rocksdb_compact_range(db, NULL, 0, NULL, 0); /* one file, around partition 2 */
    set_option(&f, "disable_auto_compactions", "true");
    drop_partition(&f, 2); /* at level 0; its compaction below has no output */
    set_option(&f, "max_bytes_for_level_base", "100000");
    rocksdb_compact_range(db, NULL, 0, NULL, 0);
    for (unsigned round = 1; round <= 2; round++) {
        drop_partition(&f, 2);
        put(&f, 2, ROWS / round, 0, 0);
        rocksdb_compact_range(db, NULL, 0, NULL, 0);
        assert_int_equal(rows_of(&f, 2), ROWS / round);
        assert_int_equal(rows_of(&f, 1) + rows_of(&f, 3), 2 * ROWS);
    }
    finish(&f);
}

/* With real sizes, only gigabytes have levels between the first and the last. */
static void test_drops_in_many_levels(void **state)
{
    enum { PARTITIONS = 32, STEPS = 400 };
    unsigned rows[PARTITIONS] = {0};
    struct tier_snapshot *snapshot = NULL;
    struct prng p = prng_make(1);
    struct fixture f = {0};
    start(&f);
    set_option(&f, "max_bytes_for_level_base", "200000");
    set_option(&f, "max_bytes_for_level_multiplier", "3");
    set_option(&f, "target_file_size_base", "100000");
    for (unsigned step = 0; step < STEPS; step++) {
        uint16_t partition = (uint16_t)prng_below(&p, PARTITIONS);
        assert_int_equal(rows_of(&f, partition), rows[partition]);
        if (prng_below(&p, 2) == 0) {
            drop_partition(&f, partition);
            rows[partition] = 0;
        }
        if (prng_below(&p, 2) == 0) {
            unsigned count = 1 + (unsigned)prng_below(&p, ROWS);
            put(&f, partition, count, 0, 0);
            rows[partition] = count > rows[partition] ? count : rows[partition];
        }
        if (step % 40 == 10)
            snapshot = f.tier->ops->snapshot(f.tier);
        else if (step % 40 == 20)
            f.tier->ops->snapshot_release(f.tier, snapshot);
    }
    rocksdb_compact_range(rocks_of(f.tier)->db, NULL, 0, NULL, 0);
    for (unsigned partition = 0; partition < PARTITIONS; partition++)
        assert_int_equal(rows_of(&f, (uint16_t)partition), rows[partition]);
    finish(&f);
}

/* Stands for a compacted file whose last user was a read: nothing refers to it, yet it is there. */
static void test_obsolete_file(void **state)
{
    struct fixture f = {0};
    char path[128];
    start(&f);
    put(&f, 1, ROWS, 0, 0);
    snprintf(path, sizeof(path), "%s/cold/000002.sst", f.dir);
    FILE *file = fopen(path, "wxe");
    assert_non_null(file);
    fclose(file);
    purge(&f, 50);
    assert_int_equal(access(path, F_OK), -1);
    assert_int_equal(rows_of(&f, 1), ROWS);
    finish(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_expired),
        cmocka_unit_test(test_kept),
        cmocka_unit_test(test_dropped_keyspace),
        cmocka_unit_test(test_expired_at_level0),
        cmocka_unit_test(test_checkpoint_holds),
        cmocka_unit_test(test_deleted),
        cmocka_unit_test(test_dropped_generation),
        cmocka_unit_test(test_dropped_minority),
        cmocka_unit_test(test_dropped_under_a_snapshot),
        cmocka_unit_test(test_dropped_range_without_rows),
        cmocka_unit_test(test_drops_in_many_levels),
        cmocka_unit_test(test_close_during_pass),
        cmocka_unit_test(test_obsolete_file),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
