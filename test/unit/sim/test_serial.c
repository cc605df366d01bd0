/* The checker of transactions, on histories made by hand: each kind of wrong is noticed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "base/prng.h"
#include "base/status.h"
#include "sim/check/serial.h"

#define TXNS_MAX 400

static struct serial_txn txns[TXNS_MAX];
static uint32_t numbers[SERIAL_LISTS][TXNS_MAX];
static struct serial_list lists[SERIAL_LISTS];
static size_t count;

static void begin(void)
{
    memset(txns, 0, sizeof(txns));
    count = 0;
    for (unsigned l = 0; l < SERIAL_LISTS; l++)
        lists[l] = (struct serial_list){numbers[l], 0};
}

/* Happens now: appends to some lists, reads others. */
static struct serial_txn *happen(uint64_t call, uint64_t ret, uint8_t appends, uint8_t reads)
{
    struct serial_txn *x = &txns[count++];
    *x =
        (struct serial_txn){.call = call, .ret = ret, .appends = appends, .reads = reads | appends};
    for (unsigned l = 0; l < SERIAL_LISTS; l++) {
        x->seen[l] = (uint32_t)lists[l].count;
        x->hash[l] = serial_hash(numbers[l], lists[l].count);
        if (appends >> l & 1)
            numbers[l][lists[l].count++] = (uint32_t)count;
    }
    return x;
}

static void expect(const char *what)
{
    BUFFER_AUTO struct buffer report = {0};
    int st = serial_check(txns, count, lists, &report);
    buffer_append_u8(&report, 0);
    if (what == NULL ? st != 0
                     : st != ST_CORRUPT || strstr((const char *)report.data, what) == NULL)
        fail_msg("%d %s, expected %s", st, (const char *)report.data, what == NULL ? "ok" : what);
}

static void test_good(void **state)
{
    begin();
    expect(NULL);
    happen(1, 10, 1, 0);
    happen(2, 9, 3, 4);
    happen(3, 8, 0, 15);
    happen(11, 12, 6, 1);
    happen(11, SERIAL_NEVER, 9, 0);
    txns[count++] = (struct serial_txn){.call = 13, .ret = SERIAL_NEVER, .appends = 1};
    txns[count++] = (struct serial_txn){.call = 13, .ret = 14, .appends = 1, .refused = true};
    expect(NULL);
}

static void test_by_itself(void **state)
{
    begin();
    happen(1, 2, 3, 0);
    lists[1].count = 0;
    expect("in part");
    lists[0].count = 0;
    expect("lost");
    begin();
    happen(1, SERIAL_NEVER, 3, 0);
    lists[0].count = 0;
    expect("in part");
    begin();
    happen(1, 2, 1, 0)->refused = true;
    expect("refused");
    begin();
    happen(1, 2, 1, 0);
    numbers[0][lists[0].count++] = 1;
    expect("twice");
    begin();
    happen(1, 2, 1, 0);
    happen(3, 4, 1, 0)->seen[0] = 0;
    expect("another place");
    begin();
    happen(1, 2, 1, 0);
    happen(3, 4, 0, 1)->hash[0] = 77;
    expect("no beginning");
}

static void test_cycles(void **state)
{
    begin(); /* the second read is older than the first, though later */
    happen(1, 2, 1, 0);
    happen(5, 6, 0, 1);
    happen(3, 4, 1, 0);
    happen(7, 8, 0, 1);
    expect("no order");
    begin(); /* two lists that were changed in different orders */
    happen(1, 9, 1, 0);
    happen(1, 9, 1, 0);
    numbers[1][lists[1].count++] = 2;
    numbers[1][lists[1].count++] = 1;
    txns[0].appends = txns[1].appends = 3;
    txns[0].seen[1] = 1;
    txns[1].seen[1] = 0;
    txns[0].reads = txns[1].reads = 3;
    expect("no order");
    begin(); /* write skew: each reads what the other writes, before it does */
    struct serial_txn *x = happen(1, 9, 1, 2);
    happen(1, 9, 2, 0);
    expect(NULL);
    txns[1].reads |= 1;
    txns[1].seen[0] = 0;
    txns[1].hash[0] = serial_hash(numbers[0], 0);
    expect("no order");
    (void)x;
}

/* Random histories are good as they happened, and bad with any two neighbours of a list swapped who
 * are known to be apart. */
static void test_random(void **state)
{
    for (uint64_t seed = 1; seed <= 50; seed++) {
        struct prng random = prng_make(seed);
        uint64_t now = 100;
        begin();
        while (count < TXNS_MAX) {
            now += 1 + prng_below(&random, 5);
            uint64_t before = prng_below(&random, 20), after = prng_below(&random, 20);
            happen(now - before, now + after, (uint8_t)prng_below(&random, 16),
                   (uint8_t)prng_below(&random, 16));
        }
        expect(NULL);
        unsigned l = (unsigned)prng_below(&random, SERIAL_LISTS);
        size_t i = prng_below(&random, lists[l].count - 1);
        uint32_t *list = numbers[l], first = list[i];
        list[i] = list[i + 1];
        list[i + 1] = first;
        expect("");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_good),
        cmocka_unit_test(test_by_itself),
        cmocka_unit_test(test_cycles),
        cmocka_unit_test(test_random),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
