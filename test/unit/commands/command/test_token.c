#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/prng.h"
#include "base/status.h"
#include "command/token.h"

#define PARTITIONS 256
#define CLUSTER    0x1122334455667788u

static void test_there_and_back(void **state)
{
    struct prng prng = prng_make(1);
    for (unsigned round = 0; round < 200; round++) {
        BUFFER_AUTO struct buffer text = {0};
        uint64_t index[PARTITIONS] = {0}, back[PARTITIONS] = {0};
        for (unsigned n = 0; n < round; n++)
            index[prng_below(&prng, PARTITIONS)] = prng_u64(&prng) >> prng_below(&prng, 64);
        token_write(&text, CLUSTER, index, PARTITIONS, NULL);
        assert_int_equal(token_read(buffer_slice(&text), CLUSTER + 1, back, PARTITIONS, NULL),
                         ST_INVALID);
        assert_int_equal(token_read(buffer_slice(&text), CLUSTER, back, PARTITIONS, NULL), 0);
        assert_memory_equal(index, back, sizeof(index));
        for (unsigned i = 0; i < PARTITIONS; i++)
            back[i] = UINT64_MAX;
        assert_int_equal(token_read(buffer_slice(&text), CLUSTER, back, PARTITIONS, NULL), 0);
        assert_true(back[0] == UINT64_MAX); /* never lowered */
        if (index[PARTITIONS - 1] != 0)
            assert_int_equal(token_read(buffer_slice(&text), CLUSTER, back, PARTITIONS - 1, NULL),
                             ST_PROTOCOL);
    }
}

/* One byte changed, cut off or put in is noticed; nothing is taken from what is refused. */
static void test_garbled(void **state)
{
    struct prng prng = prng_make(2);
    BUFFER_AUTO struct buffer text = {0};
    uint64_t index[PARTITIONS] = {[0] = 5, [7] = 1000000, [255] = UINT64_MAX};
    const uint64_t none[PARTITIONS] = {0};
    uint64_t back[PARTITIONS] = {0};
    token_write(&text, CLUSTER, index, PARTITIONS, NULL);
    for (size_t i = 0; i < text.len; i++) {
        assert_int_equal(token_read(slice_make(text.data, i), CLUSTER, back, PARTITIONS, NULL),
                         ST_PROTOCOL);
        for (unsigned bit = 0; bit < 8; bit++) {
            text.data[i] ^= (uint8_t)(1u << bit);
            assert_int_not_equal(token_read(buffer_slice(&text), CLUSTER, back, PARTITIONS, NULL),
                                 0);
            text.data[i] ^= (uint8_t)(1u << bit);
        }
    }
    for (unsigned n = 0; n < 20000; n++) {
        uint8_t bytes[64];
        size_t len = prng_below(&prng, sizeof(bytes));
        for (size_t i = 0; i < len; i++)
            bytes[i] = (uint8_t)prng_u64(&prng);
        assert_int_equal(token_read(slice_make(bytes, len), CLUSTER, back, PARTITIONS, NULL),
                         ST_PROTOCOL);
    }
    assert_memory_equal(back, none, sizeof(back));
}

static void text_of(struct buffer *out, const uint8_t *bytes, size_t len)
{
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    uint32_t bits = 0, have = 0;
    for (size_t i = 0; i < len; i++) {
        bits = bits << 8 | bytes[i];
        for (have += 8; have >= 6; have -= 6)
            buffer_append_u8(out, (uint8_t)digits[bits >> (have - 6) & 63]);
    }
    if (have > 0)
        buffer_append_u8(out, (uint8_t)digits[bits << (6 - have) & 63]);
}

/* Bytes of somebody who knows how the checksum is made. */
static void test_forged(void **state)
{
    struct prng prng = prng_make(3);
    unsigned taken = 0;
    for (unsigned n = 0; n < 50000; n++) {
        BUFFER_AUTO struct buffer text = {0};
        uint8_t bytes[64] = {(uint8_t)(1 + n % 2)};
        uint64_t back[PARTITIONS] = {0};
        size_t len = 9 + prng_below(&prng, 40);
        bytes_put_u64(bytes + 1, CLUSTER);
        for (size_t i = 9; i < len; i++)
            bytes[i] = (uint8_t)(prng_u64(&prng) & (prng_below(&prng, 4) == 0 ? 255 : 127));
        bytes_put_u32(bytes + len, crc32c(0, bytes, len));
        text_of(&text, bytes, len + 4);
        struct shown_places shown = {0};
        int st = token_read(buffer_slice(&text), CLUSTER, back, PARTITIONS, &shown);
        assert_true(st == 0 || st == ST_PROTOCOL);
        bool any = false;
        for (unsigned i = 0; i < PARTITIONS; i++)
            any |= back[i] != 0;
        any |= shown.count > 0;
        if (n % 2 == 0)
            assert_true(any == (st == 0 && len > 9));
        assert_true(st == 0 || (!any && !shown.more));
        shown_places_free(&shown);
        taken += st == 0;
    }
    assert_true(taken > 100);
}

static struct shown any_shown(struct prng *prng)
{
    struct shown s = {0};
    for (unsigned n = 1 + (unsigned)prng_below(prng, 3); n > 0; n--)
        shown_add(&s, (struct dot){prng_u64(prng), 1 + prng_below(prng, 1000000)});
    return s;
}

/* Keyspaces of both kinds in one token. It fits a cookie: partitions where nothing new was seen for
 * the longest time are left out, and a read there is to ask a majority. */
static void test_both_kinds(void **state)
{
    struct prng prng = prng_make(4);
    for (unsigned round = 0; round < 300; round++) {
        BUFFER_AUTO struct buffer text = {0};
        uint64_t index[PARTITIONS] = {0}, back[PARTITIONS] = {0};
        struct shown_places shown = {0}, again = {0};
        struct shown one, got, last[PARTITIONS];
        for (unsigned n = 0; n < round % 50; n++)
            index[prng_below(&prng, PARTITIONS)] = 1 + prng_below(&prng, 1000);
        for (unsigned i = 0; i < round; i++) {
            unsigned place = i % PARTITIONS;
            one = last[place] = any_shown(&prng);
            shown_places_merge(&shown, place, &one);
        }
        token_write(&text, CLUSTER, index, PARTITIONS, &shown);
        assert_true(text.len <= TOKEN_TEXT_BYTES);
        assert_int_equal(token_read(buffer_slice(&text), CLUSTER, back, PARTITIONS, &again), 0);
        assert_memory_equal(index, back, sizeof(index));
        assert_int_equal(again.more, again.count < (round < PARTITIONS ? round : PARTITIONS));
        assert_true(again.count >= (round < 64 ? round : 64));
        for (unsigned i = 0; i < again.count; i++)
            assert_int_equal(again.of[i].place, shown.of[i].place);
        for (unsigned i = 0; i < round; i++) {
            assert_true(shown_places_find(&again, i % PARTITIONS, &got));
            assert_true(got.flags == SHOWN_MORE || shown_cover(&got, &last[i % PARTITIONS]));
        }
        assert_int_equal(shown_places_find(&again, PARTITIONS - 1, &got),
                         again.more || round >= PARTITIONS);
        for (size_t i = 0; i < text.len; i++)
            assert_int_equal(
                token_read(slice_make(text.data, i), CLUSTER, back, PARTITIONS, &again),
                ST_PROTOCOL);
        shown_places_free(&shown);
        shown_places_free(&again);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_there_and_back),
        cmocka_unit_test(test_garbled),
        cmocka_unit_test(test_forged),
        cmocka_unit_test(test_both_kinds),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
