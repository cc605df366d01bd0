/* Eviction against a model. Moved rows keep their values. Only rows that the policy allows are
 * evicted, and each is reported. The ordered index stays exact, even while it is being built. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/mem.h"
#include "base/prng.h"
#include "base/status.h"
#include "store/table.h"
#include "store/table_evict.h"
#include "support/skip.h"

#define KEYS        6000
#define NODE_EVERY  8 /* every 8th key is a tree node */
#define LIMIT_BYTES (6u << 20)
#define BIG_BYTES   70000

struct model {
    struct table *table;
    struct evict_policy policy;
    uint32_t lengths[KEYS]; /* 0: absent */
    uint64_t stamps[KEYS], evictions;
};

static uint8_t value[BIG_BYTES];

static struct key key_of(uint32_t i, uint8_t bytes[4])
{
    uint32_t keyspace = i % NODE_EVERY == 0 ? ROW_KEYSPACE_NODES : 0;
    bytes_put_be32(bytes, i);
    struct slice name = slice_make(bytes, 4);
    return (struct key){.bytes = name, .hash = key_hash(0, keyspace, name), .keyspace = keyspace};
}

static void put(struct model *m, uint32_t i, uint32_t len, uint64_t expire_ms)
{
    uint8_t bytes[4];
    struct key key = key_of(i, bytes);
    struct record record = record_make(slice_make(value, len), expire_ms, false);
    struct table_before before;
    record.stamp = ++m->stamps[i];
    m->lengths[i] = len;
    if (len > 0)
        table_put(m->table, &key, &record, &before);
    else
        table_remove(m->table, &key, &before);
}

static void check_key(struct model *m, uint32_t i)
{
    uint8_t bytes[4];
    struct key key = key_of(i, bytes);
    struct record record;
    assert_int_equal(table_find(m->table, &key, &record), m->lengths[i] > 0 ? 0 : ST_COLD);
    if (m->lengths[i] == 0)
        return;
    assert_int_equal(record.value.len, m->lengths[i]);
    assert_int_equal(record.stamp, m->stamps[i]);
}

static void check_order(struct model *m)
{
    struct table_scan scan;
    struct key key;
    struct record record;
    table_scan_init(&scan, m->table, 0, 0, &(struct slice){value, 0}, false);
    for (uint32_t i = 0; i < KEYS; i++) {
        if (m->lengths[i] == 0 || i % NODE_EVERY == 0)
            continue;
        assert_int_equal(table_scan_next(&scan, &key, &record), 0);
        assert_int_equal(bytes_get_be32(key.bytes.data), i);
        assert_int_equal(record.stamp, m->stamps[i]);
    }
    assert_int_not_equal(table_scan_next(&scan, &key, &record), 0);
    table_scan_done(&scan);
}

static void on_evicted(void *ctx, const struct key *key, const struct record *record)
{
    struct model *m = ctx;
    uint32_t i = bytes_get_be32(key->bytes.data);
    assert_int_not_equal(m->policy.order, EVICT_NOTHING);
    assert_int_equal(key->keyspace, 0);
    assert_true(!m->policy.volatile_only || record_expiry(record) != 0);
    assert_int_equal(record->value.len, m->lengths[i]);
    m->lengths[i] = 0;
    m->evictions++;
}

static struct model *model_make(struct evict_policy policy)
{
    struct model *m = mem_zalloc(sizeof(*m));
    m->table = table_create(&(struct table_options){0});
    table_evict_policy(m->table, m->policy = policy);
    return m;
}

static void model_free(struct model *m)
{
    table_free(m->table);
    free(m);
}

/* Evicts down to `bytes`. Returns false if that is impossible. */
static bool shrink(struct model *m, uint64_t bytes)
{
    while (table_usage(m->table).bytes > bytes)
        if (table_evict(m->table, false, on_evicted, m) == 0)
            return false;
    return true;
}

static void test_random_operations(void **state)
{
    struct model *m = model_make((struct evict_policy){0});
    struct prng p = prng_make(1);
    unsigned orders = 0;
    for (unsigned round = 0; round < 60000; round++) {
        if (round % 3000 == 0) {
            m->policy.order = round / 3000 % (EVICT_TTL + 1);
            m->policy.volatile_only = m->policy.order == EVICT_TTL || prng_below(&p, 2) == 0;
            table_evict_policy(m->table, m->policy);
        }
        uint32_t i = (uint32_t)prng_below(&p, KEYS), kind = (uint32_t)prng_below(&p, 200);
        uint32_t len = kind == 0 ? BIG_BYTES : kind < 20 ? 0 : 1 + (uint32_t)prng_below(&p, 4000);
        put(m, i, len, prng_below(&p, 4) == 0 ? 0 : 1 + prng_below(&p, 1000));
        check_key(m, (uint32_t)prng_below(&p, KEYS));
        if (!shrink(m, LIMIT_BYTES))
            assert_true(m->policy.volatile_only || m->policy.order == EVICT_NOTHING);
        table_step(m->table, 8);
        table_ordered_want(m->table);
        if (table_ordered_step(m->table, 2)) {
            check_order(m);
            table_ordered_drop(m->table);
            orders++;
        }
    }
    for (uint32_t i = 0; i < KEYS; i++)
        check_key(m, i);
    assert_true(m->evictions > KEYS);
    assert_true(orders > 10);
    model_free(m);
}

static void test_a_kept_row_that_gets_a_ttl_can_go(void **state)
{
    struct model *m = model_make((struct evict_policy){EVICT_LRU, true});
    put(m, 1, 1000, 0);
    assert_false(shrink(m, 0));
    put(m, 1, 990, 5); /* overwrites in place */
    shrink(m, 0);
    assert_int_equal(m->evictions, 1);
    model_free(m);
}

/* All rows were recently used, so the first eviction pass would free nothing. */
static void test_urgency_bounds_the_copying(void **state)
{
    struct model *m = model_make((struct evict_policy){EVICT_LRU, false});
    for (uint32_t i = 0; i < KEYS; i++) {
        put(m, i, 8000, 0);
        check_key(m, i);
    }
    unsigned steps = 0;
    for (; m->evictions == 0; steps++)
        table_evict(m->table, true, on_evicted, m);
    assert_in_range(steps, KEYS / 4, KEYS / 2);
    model_free(m);
}

static bool gets_huge_pages(const void *at)
{
    char line[1024];
    unsigned long begin, end;
    bool inside = false, huge = false;
    FILE *file = fopen("/proc/self/smaps", "re");
    assert_non_null(file);
    while (fgets(line, sizeof(line), file) != NULL) {
        char *rest;
        begin = strtoul(line, &rest, 16);
        if (*rest == '-') {
            end = strtoul(rest + 1, NULL, 16);
            inside = begin <= (uintptr_t)at && (uintptr_t)at < end;
        } else if (inside && strncmp(line, "VmFlags:", strlen("VmFlags:")) == 0) {
            huge = strstr(line, " hg") != NULL;
        }
    }
    fclose(file);
    return huge;
}

/* The kernel must not back a free chunk with its neighbour's huge page, or the process would grow.
 */
static void test_memory_that_was_given_back_stays_free(void **state)
{
    struct model *m = model_make((struct evict_policy){EVICT_LRU, false});
    uint8_t bytes[4];
    struct key key = key_of(1, bytes);
    struct record first;
    for (uint32_t i = 0; i < KEYS; i++)
        put(m, i, 2000, 0);
    assert_int_equal(table_find(m->table, &key, &first), 0);
    if (!gets_huge_pages(first.value.data)) {
        model_free(m);
        skip_because("this kernel has no transparent huge pages of 2 MiB");
        return;
    }
    shrink(m, 0);
    table_spare_limit(m->table, 0);
    while (table_step(m->table, 8))
        continue;
    assert_false(gets_huge_pages(first.value.data));
    for (uint32_t i = 0; i < KEYS; i++)
        put(m, i, 4000, 0);
    assert_true(gets_huge_pages(first.value.data));
    model_free(m);
}

#define CHUNKS_MAX 128

struct chunks_seen {
    uintptr_t numbers[CHUNKS_MAX];
    unsigned count;
};

static void note_chunk_of(struct model *m, uint32_t i, struct chunks_seen *seen)
{
    uint8_t bytes[4];
    struct key key = key_of(i, bytes);
    struct record record;
    assert_int_equal(table_find(m->table, &key, &record), 0);
    uintptr_t number = (uintptr_t)record.value.data / TABLE_CHUNK_BYTES;
    for (unsigned n = 0; n < seen->count; n++)
        if (seen->numbers[n] == number)
            return;
    assert_true(seen->count < CHUNKS_MAX);
    seen->numbers[seen->count++] = number;
}

/* Holes open and fill all over three slabs. A chunk that was taken twice, or given back while in
 * use, would lose rows. One that was never taken again would make the table grow. */
static void test_chunks_that_were_given_back_are_reused(void **state)
{
    enum { VALUE_BYTES = 12000, RUN_KEYS = 200, SLACK_CHUNKS = 16 };
    struct model *m = model_make((struct evict_policy){0});
    struct prng p = prng_make(1);
    struct chunks_seen seen = {0};
    table_spare_limit(m->table, 0);
    for (unsigned round = 0; round < 8; round++) {
        for (uint32_t i = 0; i < KEYS; i++)
            if (m->lengths[i] == 0)
                put(m, i, VALUE_BYTES, 0);
        bool removes = false;
        for (uint32_t i = 0; i < KEYS; i++) {
            check_key(m, i);
            note_chunk_of(m, i, &seen);
            if (i % RUN_KEYS == 0)
                removes = prng_below(&p, 2) == 0;
            if (removes)
                put(m, i, 0, 0);
        }
        while (table_step(m->table, 8))
            continue;
    }
    assert_true(seen.count <= KEYS * VALUE_BYTES / TABLE_CHUNK_BYTES + SLACK_CHUNKS);
    model_free(m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random_operations),
        cmocka_unit_test(test_a_kept_row_that_gets_a_ttl_can_go),
        cmocka_unit_test(test_urgency_bounds_the_copying),
        cmocka_unit_test(test_memory_that_was_given_back_stays_free),
        cmocka_unit_test(test_chunks_that_were_given_back_are_reused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
