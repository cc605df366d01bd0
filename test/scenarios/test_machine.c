/* Commands of one partition, applied together or singly. Each must run with its own arguments,
 * whatever was decoded before it. */
#include "base/prng.h"
#include "machine/machine_private.h"
#include "reach_rig.h"

#define KEYS     4
#define ROUNDS   150
#define TOGETHER 6 /* the most writes that a client sends at once; they share an entry */

/* Appends a random write to `lines` and its reply to `want`. Updates `values`, where 0 means that
 * the key is absent. */
static void write_some(struct prng *random, struct buffer *lines, struct buffer *want,
                       unsigned values[KEYS])
{
    unsigned key = (unsigned)prng_below(random, KEYS);
    unsigned value = 100 + (unsigned)prng_below(random, 900);
    switch (prng_below(random, 3)) {
    case 0:
        buffer_printf(lines, "SET {t}%u %u\r\n", key, value);
        buffer_append_str(want, "+OK\r\n");
        values[key] = value;
        break;
    case 1:
        buffer_printf(lines, "INCRBY {t}%u %u\r\n", key, value);
        values[key] += value;
        buffer_printf(want, ":%u\r\n", values[key]);
        break;
    default:
        buffer_printf(lines, "DEL {t}%u\r\n", key);
        buffer_printf(want, ":%d\r\n", values[key] != 0);
        values[key] = 0;
    }
}

static void test_together(void **state)
{
    struct prng random = prng_make(7);
    unsigned values[KEYS] = {0};
    rig_start(&rig, 7, 3, 3);
    rig_leaders(&rig);
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct client *c = client_connect(&rig, 1 + round % 3);
        BUFFER_AUTO struct buffer lines = {0}, want = {0};
        for (uint64_t n = 1 + prng_below(&random, TOGETHER); n > 0; n--)
            write_some(&random, &lines, &want, values);
        for (unsigned key = 0; key < KEYS; key++) {
            buffer_printf(&lines, "INCRBY {t}%u 0\r\n", key);
            buffer_printf(&want, ":%u\r\n", values[key]);
        }
        for (unsigned key = 0; key < KEYS; key++) {
            buffer_printf(&lines, "%sDEL {t}%u", key == 0 ? "" : "\r\n", key);
            buffer_append_str(&want, ":1\r\n");
            values[key] = 0;
        }
        buffer_append_u8(&lines, 0);
        buffer_append_u8(&want, 0);
        client_expect(c, (const char *)lines.data, (const char *)want.data);
        client_free(c);
    }
    rig_end(&rig);
}

/* Decoding a head must not depend on the previous one, which differs among replicas and may have
 * been malformed. */
static void test_reopened_head_keeps_nothing(void **state)
{
    BUFFER_AUTO struct buffer before = {0}, next = {0};
    const struct machine_spaces spaces = {
        .keyspace = {1, 2, 3}, .incarnation = {1, 2, UINT32_MAX}, .ttl_ms = {0, 5}, .home = {0, 1}};
    struct machine_head head = {.op = MACHINE_RUN, .version = 2, .dbs = 1, .spaces = &spaces};
    struct machine_opened fresh, reused = {0};
    machine_write_head(&next, &head);
    head.dbs = 6;
    head.request.number = 1;
    machine_write_head(&before, &head);
    assert_true(machine_bytes_open(buffer_slice(&next), &fresh));
    assert_false(machine_bytes_reopen(buffer_slice(&before), &reused));
    assert_true(machine_bytes_reopen(buffer_slice(&next), &reused));
    assert_memory_equal(&reused.spaces, &fresh.spaces, sizeof(fresh.spaces));
    assert_int_equal(reused.dbs, 1);
    assert_int_equal(reused.request.number, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_reopened_head_keeps_nothing),
        cmocka_unit_test(test_together),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
