/* Whatever fails below the RocksDB tier, a reader gets the right rows or an error. The tests damage
 * each kind of block in each file, and fail each read and open of a scan in turn.
 *
 * The store has three levels. The last has several files, with a deleted range and the rows that it
 * hides. The one above has three files of newer values. Level 0 has another deleted range. */
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/prng.h"
#include "base/status.h"
#include "rocks/tier_rocks.h"
#include "rocks/tier_rocks_private.h"
#include "store/record.h"
#include "support/temp_dir.h"

#define ROWS          360
#define NAME_BYTES    200 /* long enough to split a file's index */
#define VALUE_BYTES   1000
#define FILES_MAX     16
#define PATH_BYTES    128
#define FOOTER_BYTES  53
#define TRAILER_BYTES 5 /* behind each block: compression and checksum */
#define BLOCKED_S     20
#define FEW_OPEN      20 /* a files_max so low that most files are opened on first read */

struct store {
    char dir[64];
    struct tier *tier;
    uint8_t version[ROWS]; /* each row's value version; 0: deleted */
    char files[FILES_MAX][PATH_BYTES];
    unsigned files_count;
};

/* --- failing system calls, which override libc's --- */

enum fault { FAULT_NONE, FAULT_READ, FAULT_SHORT_READ, FAULT_OPEN, FAULT_FIRST_BLOCK };

static _Thread_local enum fault fault; /* reset to FAULT_NONE once it fires */
static _Thread_local unsigned calls_before_fault;

static bool fails(enum fault kind)
{
    if (fault != kind || calls_before_fault-- > 0)
        return false;
    fault = FAULT_NONE;
    errno = EIO;
    return true;
}

ssize_t pread(int fd, void *data, size_t len, off_t offset)
{
    if (fails(FAULT_READ) || (offset == 0 && fails(FAULT_FIRST_BLOCK)))
        return -1;
    return fails(FAULT_SHORT_READ) ? 0 : syscall(SYS_pread64, fd, data, len, offset);
}

int open(const char *path, int flags, ...)
{
    if (strstr(path, ".sst") != NULL && fails(FAULT_OPEN))
        return -1;
    return (int)syscall(SYS_openat, AT_FDCWD, path, flags, 0644);
}

static _Thread_local void (*during_sync)(void);

int fsync(int fd)
{
    if (during_sync != NULL)
        during_sync();
    return 0; /* these tests need no durability */
}

int fdatasync(int fd)
{
    return fsync(fd);
}

/* --- the store --- */

static struct slice row_of(struct buffer *out, unsigned i)
{
    char name[NAME_BYTES + 1];
    snprintf(name, sizeof(name), "%0*u", NAME_BYTES, i);
    buffer_clear(out);
    row_key_encode(out, 1, 0, 1, slice_str(name));
    return buffer_slice(out);
}

/* Returns an incompressible value that no compaction may purge. */
static struct slice value_of(struct buffer *out, unsigned i, uint8_t version)
{
    struct prng p = prng_make(i + ROWS * version);
    buffer_clear(out);
    buffer_append_u8(out, 0);
    while (out->len < VALUE_BYTES)
        buffer_append_u64(out, prng_u64(&p));
    return buffer_slice(out);
}

static int store_open(struct store *s, unsigned files_max)
{
    char error[512];
    struct tier_rocks_options options = {
        .path = s->dir, .create = true, .compact_later = true, .files_max = files_max};
    return tier_rocks_open(&options, error, sizeof(error), &s->tier);
}

static void store_close(struct store *s)
{
    s->tier->ops->close(s->tier);
}

static int put(struct store *s, unsigned from, unsigned to, unsigned step, uint8_t version)
{
    BUFFER_AUTO struct buffer row = {0}, value = {0};
    const struct tier_ops *ops = s->tier->ops;
    struct tier_bulk *bulk;
    assert_int_equal(ops->bulk(s->tier, &bulk), 0);
    for (unsigned i = from; i < to; i += step)
        assert_int_equal(ops->bulk_add(bulk, row_of(&row, i), value_of(&value, i, version)), 0);
    int st = ops->bulk_finish(bulk);
    for (unsigned i = from; st == 0 && i < to; i += step)
        s->version[i] = version;
    return st;
}

static void drop(struct store *s, unsigned from, unsigned to)
{
    BUFFER_AUTO struct buffer start = {0}, end = {0};
    const struct tier_range range = {row_of(&start, from), row_of(&end, to)};
    assert_int_equal(s->tier->ops->drop_ranges(s->tier, &range, 1), 0);
    memset(s->version + from, 0, to - from);
}

static void compact(struct store *s)
{
    rocksdb_compact_range(rocks_of(s->tier)->db, NULL, 0, NULL, 0);
}

static void set_option(struct store *s, const char *name, const char *value)
{
    assert_int_equal(rocks_set_option(rocks_of(s->tier), name, value), 0);
}

static void list_files(struct store *s)
{
    const rocksdb_livefiles_t *live = rocksdb_livefiles(rocks_of(s->tier)->db);
    unsigned at_level[7] = {0};
    s->files_count = (unsigned)rocksdb_livefiles_count(live);
    assert_in_range(s->files_count, 1, FILES_MAX);
    for (int i = 0; i < (int)s->files_count; i++) {
        snprintf(s->files[i], PATH_BYTES, "%s/%s", s->dir, rocksdb_livefiles_name(live, i));
        at_level[rocksdb_livefiles_level(live, i)]++;
    }
    rocksdb_livefiles_destroy(live);
    assert_int_equal(at_level[0], 1);
    assert_int_equal(at_level[5], 3);
    assert_in_range(at_level[6], 3, FILES_MAX);
}

/* Builds the store, and leaves it closed. */
static void store_make(struct store *s)
{
    *s = (struct store){0};
    temp_dir_make(s->dir);
    assert_int_equal(store_open(s, 0), 0);
    set_option(s, "target_file_size_base", "150000");
    assert_int_equal(put(s, 0, ROWS, 1, 1), 0);
    struct tier_snapshot *keeps_hidden_rows = s->tier->ops->snapshot(s->tier);
    drop(s, 150, 210);
    compact(s);
    set_option(s, "max_bytes_for_level_base", "200000"); /* opens level 5 to ingests */
    for (unsigned third = 0; third < 3; third++)
        assert_int_equal(put(s, third * ROWS / 3, (third + 1) * ROWS / 3, 7, 2), 0);
    drop(s, 280, 300);
    list_files(s);
    s->tier->ops->snapshot_release(s->tier, keeps_hidden_rows);
    store_close(s);
}

/* --- readers: each returns 0 or the error that it met, and fails the test on a wrong row --- */

static char what[2 * PATH_BYTES]; /* the current case, for failure messages */

static int error_or_0(int st)
{
    if (st != 0 && st != ST_CORRUPT && st != ST_IO)
        fail_msg("%s: %s", what, status_name(st));
    return st;
}

static void expect_row(const struct store *s, unsigned i, int st, struct slice value)
{
    BUFFER_AUTO struct buffer right = {0};
    if (st != (s->version[i] != 0 ? 0 : ST_NOTFOUND))
        fail_msg("%s: row %u: %s", what, i, status_name(st));
    if (st == 0 && !slice_equal(value, value_of(&right, i, s->version[i])))
        fail_msg("%s: row %u has another value", what, i);
}

/* The next row has to be row i. */
static int next(const struct store *s, struct tier_iter *it, unsigned i)
{
    BUFFER_AUTO struct buffer right = {0};
    struct slice row, value;
    int st = s->tier->ops->iter_next(it, &row, &value);
    if (st != 0 && st != ST_NOTFOUND)
        return error_or_0(st);
    if (st == 0 && !slice_equal(row, row_of(&right, i)))
        fail_msg("%s: another row came in place of row %u", what, i);
    expect_row(s, i, st, value);
    return 0;
}

/* With `seeks`, the iterator is moved to each row. */
static int scan(const struct store *s, unsigned flags, bool seeks)
{
    BUFFER_AUTO struct buffer target = {0};
    const struct tier_ops *ops = s->tier->ops;
    const struct slice none = slice_make(NULL, 0);
    bool reverse = flags & TIER_ITER_REVERSE;
    struct slice row, value;
    struct tier_iter *it;
    int st = 0;
    assert_int_equal(ops->iter(s->tier, NULL, none, none, flags, &it), 0);
    for (unsigned n = 0; st == 0 && n < ROWS; n++) {
        unsigned i = reverse ? ROWS - 1 - n : n;
        if (seeks)
            st = error_or_0(ops->iter_seek(it, row_of(&target, i + reverse)));
        if (st == 0 && s->version[i] != 0)
            st = next(s, it, i);
    }
    int end = ops->iter_next(it, &row, &value);
    if (end == 0 || (st != 0 && end != st))
        fail_msg("%s: %s after %s", what, status_name(end), status_name(st));
    ops->iter_close(it);
    return end == ST_NOTFOUND ? 0 : error_or_0(end);
}

static int get_each(const struct store *s)
{
    BUFFER_AUTO struct buffer row = {0}, value = {0};
    int met = 0;
    for (unsigned i = 0; i < ROWS; i++) {
        buffer_clear(&value);
        int st = s->tier->ops->get(s->tier, row_of(&row, i), true, &value);
        if (st == ST_AGAIN)
            st = s->tier->ops->get(s->tier, buffer_slice(&row), false, &value);
        if (st == 0 || st == ST_NOTFOUND)
            expect_row(s, i, st, buffer_slice(&value));
        else
            met = error_or_0(st);
    }
    return met;
}

/* Returns how many readers met an error. */
static unsigned read_all_ways(const struct store *s)
{
    unsigned errors = scan(s, TIER_ITER_ONCE, false) != 0;
    errors += scan(s, TIER_ITER_REVERSE, false) != 0;
    errors += scan(s, 0, false) != 0;
    errors += scan(s, 0, true) != 0;
    errors += scan(s, TIER_ITER_REVERSE, true) != 0;
    return errors + (get_each(s) != 0);
}

/* --- where a file's blocks are: RocksDB's block-based table, format_version 5 --- */

struct block {
    uint64_t at, len;
};

static uint64_t varint(const uint8_t **at)
{
    uint64_t number = 0;
    for (unsigned shift = 0;; shift += 7) {
        number |= (uint64_t)(**at & 0x7f) << shift;
        if (*(*at)++ < 0x80)
            return number;
    }
}

static struct block handle(const uint8_t **at)
{
    uint64_t offset = varint(at);
    return (struct block){offset, varint(at)};
}

/* Returns the value of the block's first entry whose name begins with `prefix`, or NULL. */
static const uint8_t *entry(const uint8_t *file, struct block b, const char *prefix)
{
    const uint8_t *at = file + b.at, *end = at + b.len - 4;
    char name[256];
    for (end -= 4 * (size_t)bytes_get_u32(end); at < end;) {
        uint64_t shared = varint(&at), own = varint(&at), value_len = varint(&at);
        assert_in_range(shared + own, 1, sizeof(name) - 1);
        memcpy(name + shared, at, own);
        name[shared + own] = '\0';
        if (strncmp(name, prefix, strlen(prefix)) == 0)
            return at + own;
        at += own + value_len;
    }
    return NULL;
}

static struct block meta_block(const uint8_t *file, struct block metaindex, const char *prefix)
{
    const uint8_t *at = entry(file, metaindex, prefix);
    return at != NULL ? handle(&at) : (struct block){0};
}

enum place {
    DATA_FIRST,
    DATA_MIDDLE,
    DATA_LAST,
    FILTER_PART,
    FILTER_TOP,
    INDEX_FIRST,
    INDEX_LAST,
    INDEX_TOP,
    RANGE_DELETIONS,
    PROPERTIES,
    METAINDEX,
    FOOTER_CHECKSUM_TYPE,
    FOOTER_METAINDEX_LENGTH,
    FOOTER_INDEX_OFFSET,
    FOOTER_MAGIC,
    PLACES,
};

/* Finds a byte offset in each kind of block; 0 if the file has no such block. */
static void find_places(const char *path, uint64_t ret_at[PLACES])
{
    static uint8_t file[1 << 20];
    const uint64_t into = 8, back = TRAILER_BYTES + 8;
    int fd = open(path, O_RDONLY);
    ssize_t size = read(fd, file, sizeof(file));
    assert_in_range(size, FOOTER_BYTES, sizeof(file) - 1);
    close(fd);
    const uint8_t *at = file + size - FOOTER_BYTES + 1;
    struct block metaindex = handle(&at);
    ret_at[FOOTER_METAINDEX_LENGTH] = (uint64_t)(at - file) - 1;
    ret_at[FOOTER_INDEX_OFFSET] = (uint64_t)(at - file);
    struct block index = handle(&at);
    struct block properties = meta_block(file, metaindex, "rocksdb.properties");
    struct block filter = meta_block(file, metaindex, "partitionedfilter.");
    struct block ranges = meta_block(file, metaindex, "rocksdb.range_del");
    at = entry(file, properties, "rocksdb.data.size");
    assert_non_null(at);
    uint64_t data = varint(&at);
    ret_at[DATA_FIRST] = data > 0 ? into : 0;
    ret_at[DATA_MIDDLE] = data / 2;
    ret_at[DATA_LAST] = data > 0 ? data - back : 0;
    ret_at[FILTER_PART] = data > 0 ? data + into : 0;
    ret_at[FILTER_TOP] = data > 0 ? filter.at + into : 0;
    ret_at[INDEX_FIRST] = data > 0 ? filter.at + filter.len + TRAILER_BYTES + into : 0;
    ret_at[INDEX_LAST] = data > 0 ? index.at - back : 0;
    ret_at[INDEX_TOP] = index.at + index.len / 2;
    ret_at[RANGE_DELETIONS] = ranges.at + ranges.len / 2;
    ret_at[PROPERTIES] = properties.at + properties.len / 2;
    ret_at[METAINDEX] = metaindex.at + metaindex.len / 2;
    ret_at[FOOTER_CHECKSUM_TYPE] = (uint64_t)size - FOOTER_BYTES;
    ret_at[FOOTER_MAGIC] = (uint64_t)size - 1;
}

static void flip(int fd, uint64_t at)
{
    uint8_t byte = 0;
    assert_int_equal(pread(fd, &byte, 1, (off_t)at), 1);
    byte ^= 4;
    assert_int_equal(pwrite(fd, &byte, 1, (off_t)at), 1);
}

/* --- cases --- */

/* Returns how many readers met an error, counting the open as one. */
static unsigned read_damaged(struct store *s, const char *path, uint64_t at, bool while_open)
{
    int fd = open(path, O_RDWR);
    if (!while_open)
        flip(fd, at);
    int st = error_or_0(store_open(s, while_open ? FEW_OPEN : 0));
    if (while_open)
        flip(fd, at);
    unsigned errors = st != 0 ? 1 : read_all_ways(s);
    if (st == 0)
        store_close(s);
    flip(fd, at);
    close(fd);
    return errors;
}

static void test_each_block(void **state)
{
    struct store s;
    unsigned errors[PLACES] = {0};
    store_make(&s);
    for (unsigned file = 0; file < s.files_count; file++) {
        uint64_t at[PLACES];
        find_places(s.files[file], at);
        for (unsigned place = 0; place < PLACES; place++) {
            snprintf(what, sizeof(what), "%s, place %u", s.files[file], place);
            for (int while_open = 0; while_open < 2 && at[place] != 0; while_open++)
                errors[place] += read_damaged(&s, s.files[file], at[place], while_open);
        }
    }
    for (unsigned place = 0; place < PLACES; place++)
        if (errors[place] == 0 && place != FILTER_PART && place != FILTER_TOP) /* optional blocks */
            fail_msg("no reader met the damage in place %u", place);
    assert_int_equal(store_open(&s, 0), 0);
    assert_int_equal(read_all_ways(&s), 0);
    store_close(&s);
    temp_dir_remove(s.dir);
}

/* Repeats a scan, failing its first call of `kind`, then its second, and so on to the last. */
static void fail_each_call(struct store *s, enum fault kind, unsigned flags)
{
    unsigned errors = 0;
    for (unsigned call = 0;; call++) {
        snprintf(what, sizeof(what), "fault %d at call %u, flags %u", kind, call, flags);
        assert_int_equal(store_open(s, FEW_OPEN), 0);
        fault = kind;
        calls_before_fault = call;
        errors += scan(s, flags, false) != 0;
        bool happened = fault == FAULT_NONE;
        fault = FAULT_NONE;
        assert_int_equal(scan(s, flags, false), 0); /* a new iterator is unaffected */
        store_close(s);
        if (!happened)
            break;
    }
    assert_true(errors >= 3);
}

static void test_each_call(void **state)
{
    struct store s;
    store_make(&s);
    fail_each_call(&s, FAULT_OPEN, 0);
    fail_each_call(&s, FAULT_OPEN, TIER_ITER_REVERSE);
    fail_each_call(&s, FAULT_READ, TIER_ITER_ONCE);
    fail_each_call(&s, FAULT_READ, TIER_ITER_ONCE | TIER_ITER_PAGE);
    fail_each_call(&s, FAULT_READ, TIER_ITER_REVERSE);
    fail_each_call(&s, FAULT_SHORT_READ, TIER_ITER_ONCE);
    fail_each_call(&s, FAULT_SHORT_READ, TIER_ITER_ONCE | TIER_ITER_PAGE);
    temp_dir_remove(s.dir);
}

/* A compaction that can't read a file's first block keeps all its input. */
static void test_compaction(void **state)
{
    unsigned stopped = 0;
    for (unsigned file = 1, files = 2; file < files; file++) { /* file 0 has no rows */
        struct store s;
        store_make(&s);
        files = s.files_count;
        snprintf(what, sizeof(what), "compaction of %s", s.files[file]);
        int fd = open(s.files[file], O_RDWR);
        assert_int_equal(store_open(&s, 0), 0);
        flip(fd, 8);
        compact(&s);
        flip(fd, 8);
        close(fd);
        stopped += s.tier->ops->put_meta(s.tier, slice_str("a"), slice_str("")) == ST_CORRUPT;
        store_close(&s);
        assert_int_equal(store_open(&s, 0), 0);
        assert_int_equal(read_all_ways(&s), 0);
        store_close(&s);
        temp_dir_remove(s.dir);
    }
    assert_true(stopped >= 4); /* the open has cached the first block of each level */
}

/* An ingest reads a new file's first row to learn which keys the file has. */
static void test_ingest(void **state)
{
    struct store s;
    store_make(&s);
    snprintf(what, sizeof(what), "ingest");
    assert_int_equal(store_open(&s, 0), 0);
    fault = FAULT_FIRST_BLOCK;
    calls_before_fault = 0;
    int st = put(&s, 0, ROWS, 1, 3);
    assert_int_equal(read_all_ways(&s), 0);
    assert_int_equal(st, ST_IO);
    assert_int_equal(put(&s, 0, ROWS, 1, 3), 0);
    assert_int_equal(read_all_ways(&s), 0);
    store_close(&s);
    temp_dir_remove(s.dir);
}

/* Rows ingested into an empty store get sequence number 0. Snapshots of that store used to get 0
 * too, and RocksDB 7.8 drops those rows for such a snapshot. */
static void test_first_snapshot(void **state)
{
    struct store s = {0};
    snprintf(what, sizeof(what), "first snapshot");
    temp_dir_make(s.dir);
    assert_int_equal(store_open(&s, 0), 0);
    assert_int_equal(put(&s, 0, ROWS, 1, 1), 0);
    struct tier_snapshot *snapshot = s.tier->ops->snapshot(s.tier);
    assert_int_equal(put(&s, 0, ROWS, 7, 2), 0);
    compact(&s);
    s.tier->ops->snapshot_release(s.tier, snapshot);
    assert_int_equal(read_all_ways(&s), 0);
    store_close(&s);
    temp_dir_remove(s.dir);
}

/* Meta rows are in RocksDB's log until the next start. */
static void test_meta_log(void **state)
{
    struct store s = {0};
    char pattern[PATH_BYTES];
    glob_t logs;
    temp_dir_make(s.dir);
    assert_int_equal(store_open(&s, 0), 0);
    assert_int_equal(s.tier->ops->put_meta(s.tier, slice_str("users"), slice_str("some")), 0);
    store_close(&s);
    snprintf(pattern, sizeof(pattern), "%s/*.log", s.dir);
    assert_int_equal(glob(pattern, 0, NULL, &logs), 0);
    int fd = open(logs.gl_pathv[logs.gl_pathc - 1], O_RDWR);
    globfree(&logs);
    flip(fd, (uint64_t)lseek(fd, 0, SEEK_END) - 1);
    close(fd);
    assert_int_equal(store_open(&s, 0), ST_CORRUPT);
    temp_dir_remove(s.dir);
}

static struct {
    struct tier *tier;
    unsigned answered, blocked;
} probes;

static void *ask_stats(void *unused)
{
    struct tier_stats stats;
    probes.tier->ops->stats(probes.tier, &stats);
    return NULL;
}

static void probe(void)
{
    pthread_t thread;
    const struct timespec until = {.tv_sec = time(NULL) + BLOCKED_S};
    if (pthread_create(&thread, NULL, ask_stats, NULL) == 0 &&
        pthread_timedjoin_np(thread, NULL, &until) == 0)
        probes.answered++;
    else
        probes.blocked++;
}

/* A shard that waited for a flush's sync would send no heartbeats. */
static void test_stalled_sync_blocks_no_shard(void **state)
{
    struct store s;
    store_make(&s);
    assert_int_equal(store_open(&s, 0), 0);
    probes.tier = s.tier;
    during_sync = probe;
    assert_int_equal(put(&s, 0, ROWS, 1, 3), 0);
    assert_int_equal(s.tier->ops->put_meta(s.tier, slice_str("users"), slice_str("some")), 0);
    drop(&s, 0, ROWS);
    during_sync = NULL;
    assert_int_equal(probes.blocked, 0);
    assert_true(probes.answered > 0);
    store_close(&s);
    temp_dir_remove(s.dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_block),
        cmocka_unit_test(test_each_call),
        cmocka_unit_test(test_compaction),
        cmocka_unit_test(test_ingest),
        cmocka_unit_test(test_first_snapshot),
        cmocka_unit_test(test_meta_log),
        cmocka_unit_test(test_stalled_sync_blocks_no_shard),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
