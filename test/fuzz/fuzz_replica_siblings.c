/* Fuzzes contexts from clients, and sibling records from peers and backups. The input is a
 * context's text and two encoded records; the first two parts have a length byte in front. Accepted
 * input can be read, edited and merged, and the results are valid. */
#include "base/check.h"
#include "base/codec.h"
#include "base/status.h"
#include "replica/siblings.h"

#define KEYSPACE 7

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool take_field(struct slice *in, struct slice *ret_bytes)
{
    uint8_t length;
    return take_u8(in, &length) && take_bytes(in, length, ret_bytes);
}

static bool take_record(struct slice bytes, struct record *ret_record)
{
    BUFFER_AUTO struct buffer live = {0};
    if (record_decode(bytes, ret_record) != 0)
        return false;
    int count = siblings_live(ret_record->value, 1000, &live);
    CHECK(count >= 0 || count == ST_CORRUPT);
    if (version_check(ret_record) != 0 || !siblings_record(ret_record))
        return false;
    CHECK(count >= 0);
    CHECK((count > 0) == record_live(ret_record, 1000));
    return true;
}

static void check_edit(const struct record *held, const struct siblings_context *context,
                       bool is_own)
{
    BUFFER_AUTO struct buffer scratch = {0}, live = {0};
    const struct version_base write = {.stamp = UINT64_MAX, .actor = 1, .counter = 1000};
    const struct dots seen = {0};
    struct version_edit e;
    version_edit_begin(&e, held, write, 1000, &scratch);
    e.seen = &seen;
    int st = siblings_edit(&e, context, &(struct sibling){.value = slice_str("v")});
    CHECK(st == 0 || st == ST_NOTFOUND || (st == ST_LIMIT && !is_own));
    CHECK(e.changed == (st == 0));
    CHECK(version_check(&e.record) == 0);
    if (st == 0 && is_own)
        CHECK(siblings_live(e.record.value, 0, &live) == 1);
}

static void check_own_context(const struct record *r)
{
    BUFFER_AUTO struct buffer text = {0};
    struct siblings_context context;
    siblings_context_format(&text, KEYSPACE, slice_str("k"), r);
    CHECK(siblings_context_parse(buffer_slice(&text), KEYSPACE, slice_str("k"), &context) == 0);
    check_edit(r, &context, true);
}

static void check_merge(const struct record *a, const struct record *b, uint64_t floor)
{
    BUFFER_AUTO struct buffer one = {0}, other = {0};
    struct record ab, ba;
    bool any = version_merge(a, b, floor, &one, &ab) != VERSION_NONE;
    CHECK(any == (version_merge(b, a, floor, &other, &ba) != VERSION_NONE));
    if (!any)
        return;
    CHECK(version_check(&ab) == 0);
    CHECK(version_same(&ab, &ba));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice in = slice_make(data, size), text, first;
    struct siblings_context context = {0};
    struct record a, b;
    if (!take_field(&in, &text))
        return 0;
    int st = siblings_context_parse(text, KEYSPACE, slice_str("k"), &context);
    CHECK(st == 0 || st == ST_INVALID || st == ST_CORRUPT);
    if (st == ST_CORRUPT) /* well formed: a forger would get the checksum right */
        context.vector = slice_make(text.data + 9, text.len - 9);
    if (!take_field(&in, &first) || !take_record(first, &a))
        return 0;
    check_edit(&a, &context, false);
    check_own_context(&a);
    if (!take_record(in, &b))
        return 0;
    check_merge(&a, &b, 0);
    check_merge(&a, &b, a.stamp);
    return 0;
}
