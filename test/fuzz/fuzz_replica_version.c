/* Fuzzes quorum records from peers. Accepted records can be settled, merged and edited, and the
 * results are valid. The input is the first record's length, then two encoded records. */
#include "base/check.h"
#include "base/codec.h"
#include "base/status.h"
#include "replica/version.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool take_record(struct slice bytes, struct record *ret_record)
{
    if (record_decode(bytes, ret_record) != 0)
        return false;
    int st = version_check(ret_record);
    CHECK(st == 0 || st == ST_PROTOCOL || st == ST_VERSION);
    return st == 0;
}

static void check_merge(const struct record *a, const struct record *b, uint64_t floor)
{
    BUFFER_AUTO struct buffer scratch = {0}, again = {0};
    struct record both, same;
    if (version_merge(a, b, floor, &scratch, &both) == VERSION_NONE)
        return;
    CHECK(version_check(&both) == 0);
    struct dots seen = {0};
    version_add(&both, &seen);
    CHECK(version_known(&both, &seen));
    dots_free(&seen);
    CHECK(version_merge(&both, &both, floor, &again, &same) == VERSION_FIRST);
    CHECK(version_same(&both, &same));
}

static void check_edit(const struct record *held)
{
    BUFFER_AUTO struct buffer scratch = {0};
    struct version_base write = {.stamp = held->stamp + 1, .actor = 1, .counter = 1000};
    if (write.stamp == 0)
        return;
    struct version_edit e;
    int64_t total;
    version_edit_begin(&e, held, write, 1000, &scratch);
    int st = version_edit_add(&e, 5, &total);
    CHECK(st == 0 || st == ST_INVALID || st == ST_RANGE || st == ST_LIMIT);
    CHECK(version_check(&e.record) == 0);
    st = version_edit_expire(&e, 2000);
    CHECK(st == 0 || st == ST_NOTFOUND);
    CHECK(version_check(&e.record) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice in = slice_make(data, size), first;
    uint8_t length;
    struct record a, b;
    if (!take_u8(&in, &length) || !take_bytes(&in, length, &first) || !take_record(first, &a))
        return 0;
    check_edit(&a);
    check_merge(&a, NULL, a.stamp / 2);
    if (!take_record(in, &b))
        return 0;
    check_merge(&a, &b, 0);
    check_merge(&b, &a, a.stamp);
    return 0;
}
