#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/status.h"
#include "types/dump.h"
#include "types/fake_rows.h"
#include "types/rdb_file.h"

/* What redis-server 7.0 answers to DUMP for these values. */
static const struct {
    const char *value;
    const char *payload;
    size_t len;
} golden[] = {
#include "dump_golden.inc"
};

static int decode_string(struct slice payload, size_t bytes_max, struct buffer *out)
{
    return dump_decode(payload,
                       &(struct dump_target){.string_bytes_max = bytes_max, .string = out});
}

static void test_redis_payloads_decode(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof(golden) / sizeof(golden[0]); i++) {
        BUFFER_AUTO struct buffer out = {0};
        assert_int_equal(decode_string(slice_make(golden[i].payload, golden[i].len), 1 << 20, &out),
                         0);
        assert_int_equal(out.len, strlen(golden[i].value));
        assert_memory_equal(out.data, golden[i].value, out.len);
    }
}

static void test_short_values_encode_as_redis_does(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof(golden) / sizeof(golden[0]); i++) {
        if (strlen(golden[i].value) > 20)
            continue; /* Redis compresses longer values */
        BUFFER_AUTO struct buffer out = {0};
        dump_encode(&out, slice_str(golden[i].value));
        assert_int_equal(out.len, golden[i].len);
        assert_memory_equal(out.data, golden[i].payload, out.len);
    }
}

static void test_round_trip_of_lengths(void **state)
{
    (void)state;
    static const size_t lens[] = {0, 1, 11, 12, 63, 64, 16383, 16384, 100000};
    for (size_t i = 0; i < sizeof(lens) / sizeof(lens[0]); i++) {
        BUFFER_AUTO struct buffer value = {0}, payload = {0}, out = {0};
        for (size_t n = 0; n < lens[i]; n++)
            buffer_append_u8(&value, (uint8_t)(n * 31));
        dump_encode(&payload, buffer_slice(&value));
        assert_int_equal(decode_string(buffer_slice(&payload), 1 << 20, &out), 0);
        assert_true(slice_equal(buffer_slice(&out), buffer_slice(&value)));
    }
}

/* A bitwise reference implementation of CRC-64/Jones. */
static uint64_t crc_by_bits(const uint8_t *data, size_t len)
{
    uint64_t crc = 0;
    for (size_t i = 0; i < len; i++) {
        crc ^= data[i];
        for (int bit = 0; bit < 8; bit++)
            crc = crc >> 1 ^ (crc & 1 ? UINT64_C(0x95ac9329ac4bc9b5) : 0);
    }
    return crc;
}

static void test_checksum_of_any_length(void **state)
{
    for (size_t len = 0; len < 300; len++) {
        BUFFER_AUTO struct buffer out = {0};
        size_t start = len % 9; /* vary the alignment */
        for (size_t i = 0; i < start + len; i++)
            buffer_append_u8(&out, (uint8_t)(i * 37 ^ len));
        dump_seal(&out, start);
        assert_true(bytes_get_u64(out.data + out.len - 8) ==
                    crc_by_bits(out.data + start, out.len - start - 8));
    }
}

static void test_every_flipped_bit_is_refused(void **state)
{
    (void)state;
    BUFFER_AUTO struct buffer payload = {0};
    dump_encode(&payload, slice_str("some value of a few bytes"));
    for (size_t bit = 0; bit < payload.len * 8; bit++) {
        BUFFER_AUTO struct buffer out = {0};
        payload.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
        assert_int_equal(decode_string(buffer_slice(&payload), 1 << 20, &out), ST_PROTOCOL);
        payload.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
    }
    for (size_t len = 0; len < payload.len; len++) {
        BUFFER_AUTO struct buffer out = {0};
        assert_true(decode_string(slice_make(payload.data, len), 1 << 20, &out) < 0);
    }
}

/* --- collections --- */

#define BYTES(text) slice_make(text, sizeof(text) - 1)

/* Restores the body of a payload, and replaces *again by the body that DUMP gives for it. */
static int restore(struct slice body, struct buffer *again)
{
    BUFFER_AUTO struct buffer payload = {0}, string = {0};
    struct fake f = fake_make(TREE_SIZES_DEFAULT, 1);
    struct collection c;
    buffer_append_slice(&payload, body);
    dump_seal(&payload, 0);
    enum head_type type = dump_type(buffer_slice(&payload));
    fake_open(&f, type != 0 ? type : TYPE_HASH, &c);
    struct dump_target to = {.string_bytes_max = 100, .string = &string, .collection = &c};
    int st = dump_decode(buffer_slice(&payload), &to);
    buffer_clear(again);
    if (st == ST_UNSUPPORTED)
        buffer_append_str(again, to.refusal);
    if (st == 0) {
        assert_true(dump_encode_collection(again, &c, 1000));
        again->len -= 10;
    }
    collection_close(&c);
    fake_free(&f);
    return st;
}

static void expect(struct slice body, int status, struct slice wanted)
{
    BUFFER_AUTO struct buffer again = {0};
    assert_int_equal(restore(body, &again), status);
    assert_true(slice_equal(buffer_slice(&again), wanted));
    for (size_t len = 1; len < body.len; len++)
        assert_int_equal(restore(slice_make(body.data, len), &again), ST_CORRUPT);
}

static void expect_corrupt(struct slice body)
{
    expect(body, ST_CORRUPT, BYTES(""));
}

static void test_packed_encodings(void **state)
{
    expect(BYTES("\x0b\x0c\2\0\0\0\2\0\0\0\xff\xff\5\0"), 0, BYTES("\2\2\xc0\xff\xc0\5"));
    expect(BYTES("\x0a\x15\x15\0\0\0\0\0\0\0\3\0\0\1z\3\xfd\2\xf0\xfe\xff\xff\xff"), 0,
           BYTES("\1\3\1z\xc0\x0c\xc0\xfe"));
    expect(BYTES("\x10\x0d\x0d\0\0\0\2\0\x81z\2\xdf\xff\2\xff"), 0, BYTES("\4\1\1z\xc0\xff"));
    expect(BYTES("\x12\2\1\1y\2\x09\x09\0\0\0\xff\xff\7\1\xff"), 0, BYTES("\1\2\1y\xc0\7"));
    expect(BYTES("\3\1\1z\xfe"), 0, BYTES("\5\1\1z\0\0\0\0\0\0\xf0\x7f"));
}

static void test_bad_collections(void **state)
{
    expect_corrupt(BYTES("\2\2\1z\1z"));                                /* a member twice */
    expect_corrupt(BYTES("\4\2\1z\1y\1z\1x"));                          /* a field twice */
    expect_corrupt(BYTES("\3\2\1z\0011\1z\0012"));                      /* a zset member twice */
    expect_corrupt(BYTES("\5\1\1z\0\0\0\0\0\0\xf8\x7f"));               /* NaN */
    expect_corrupt(BYTES("\3\1\1z\3nan"));                              /* NaN as text */
    expect_corrupt(BYTES("\1\x81\x7f\xff\xff\xff\xff\xff\xff\xff\1z")); /* 2^63 elements */
    expect_corrupt(BYTES("\1\1\xc3\2\x80\x03\0\0\0\0z"));               /* 48 MiB from two bytes */
    expect_corrupt(BYTES("\x0b\x0a\2\0\0\0\xff\xff\xff\xff\5\0"));      /* a wrong intset count */
    expect_corrupt(BYTES("\x10\x09\x09\0\0\0\1\0\7\1\xff")); /* a field without a value */
    expect_corrupt(BYTES("\x14\x09\x09\0\0\0\1\0\7\2\xff")); /* a wrong listpack back-length */
    expect_corrupt(BYTES("\x63\0"));                         /* no such type */
}

static void test_refusals_have_names(void **state)
{
    expect(BYTES("\2\0"), ST_UNSUPPORTED, BYTES("an empty collection"));
    expect(BYTES("\7\x81\x45\xe2\x52\x38\xdf\x91\x2c\3\5\2{}\2\7\0"), ST_UNSUPPORTED,
           BYTES("data of the module type ReJSON-RL"));
}

#define ID(ms)       "\0\0\0\0\0\0\0" ms "\0\0\0\0\0\0\0\0"
#define TIME         "\x09\0\0\0\0\0\0\0"
#define ENTRY(delta) "\0\1" delta "\1\0\1\1\1\x81z\2\x81y\2\6\1"
#define STREAM(second, last)                                                 \
    "\x13\1\x10" ID("\5") "\x2f\x2f\0\0\0\x12\0\2\1\0\1\0\1\0\1" ENTRY("\0") \
        ENTRY(second) "\xff\2" last "\0\5\0\0\0\2"
#define GROUP(pending)  "\1g\6\0\2\1" ID(pending) TIME "\3"
#define OWNER(name, id) "\1" name TIME "\1" ID(id)

static void test_streams(void **state)
{
    const struct slice sound = BYTES(STREAM("\1", "\6") "\1" GROUP("\5") "\1" OWNER("z", "\5"));
    expect(sound, 0, sound);
    expect_corrupt(BYTES(STREAM("\0", "\6") "\0")); /* an id twice */
    expect_corrupt(BYTES(STREAM("\1", "\5") "\0")); /* an entry above the last id */
    expect_corrupt(BYTES(STREAM("\1", "\6") "\1" GROUP("\5") "\0"));
    expect_corrupt(BYTES(STREAM("\1", "\6") "\1" GROUP("\5") "\1" OWNER("z", "\6")));
    expect_corrupt(
        BYTES(STREAM("\1", "\6") "\1" GROUP("\5") "\2" OWNER("y", "\5") OWNER("z", "\5")));
    expect_corrupt(BYTES(STREAM("\1", "\6") "\2\1g\0\0\0\0\0\1g\0\0\0\0\0")); /* a group twice */
}

static bool count_down(void *ctx)
{
    return --*(int *)ctx > 0;
}

/* The time limit also applies within a stream entry, which is one piece however many items it
 * has. */
static void test_time_limit_ends_it_within_an_entry(void **state)
{
    BUFFER_AUTO struct buffer payload = {0};
    struct fake f = fake_make(TREE_SIZES_DEFAULT, 1);
    struct collection c;
    int left = 9;
    buffer_append_slice(&payload, BYTES(STREAM("\1", "\6") "\0"));
    dump_seal(&payload, 0);
    fake_open(&f, TYPE_STREAM, &c);
    struct dump_target to = {.collection = &c, .going = count_down, .ctx = &left};
    assert_int_equal(dump_decode(buffer_slice(&payload), &to), ST_AGAIN);
    assert_int_equal(collection_count(&c), 0);
    collection_close(&c);
    fake_free(&f);
}

/* --- files --- */

static int ignore(void *ctx, const struct piece *piece)
{
    return 0;
}

static void test_records_of_a_file(void **state)
{
    struct rdb_in in = {.string_bytes_max = 100,
                        .ready =
                            BYTES("REDIS0012\xfa\1y\1z\xf5\1z\xf7\1\2\2\0\xfe\3\xfb\2\1\xf4\1\2\3"
                                  "\xfd\2\0\0\0\xf8\7\xf9\7\0\1k\1v\0\1l\1w\xff\0\0\0\0\0\0\0\0")};
    struct rdb_file file = {.in = &in};
    for (int i = 0; i < 2; i++) {
        assert_true(rdb_file_next(&file));
        assert_int_equal(file.key.data[0], "kl"[i]);
        assert_int_equal(file.database, 3);
        assert_int_equal(file.expires_at_ms, i == 0 ? 2000 : 0);
        rdb_value_read(&(struct rdb_value){.in = &in, .visit = ignore}, file.rdb_type);
    }
    assert_false(rdb_file_next(&file));
    assert_int_equal(in.status, 0);
    assert_int_equal(file.functions, 1);
    assert_int_equal(file.module_records, 1);
    buffer_free(&file.key);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_redis_payloads_decode),
        cmocka_unit_test(test_short_values_encode_as_redis_does),
        cmocka_unit_test(test_round_trip_of_lengths),
        cmocka_unit_test(test_checksum_of_any_length),
        cmocka_unit_test(test_every_flipped_bit_is_refused),
        cmocka_unit_test(test_packed_encodings),
        cmocka_unit_test(test_bad_collections),
        cmocka_unit_test(test_refusals_have_names),
        cmocka_unit_test(test_streams),
        cmocka_unit_test(test_time_limit_ends_it_within_an_entry),
        cmocka_unit_test(test_records_of_a_file),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
