/* Sieves: verdicts on rows that are not cached, and what erases them. */
#include "base/bytes.h"
#include "store/cold_rows.h"
#include "store/engine_fixture.h"
#include "store/engine_sieve.h"

#define NODES (SPACE + ROW_KEYSPACE_NODES)
#define ROWS  3000 /* several batches */
#define MATCH 2500

struct row_name {
    uint8_t bytes[9];
};

static struct key row_key(struct row_name *name, uint64_t number)
{
    name->bytes[0] = 'N';
    bytes_put_be64(name->bytes + 1, number);
    struct slice bytes = slice_make(name->bytes, sizeof(name->bytes));
    return (struct key){
        .bytes = bytes, .keyspace = NODES, .hash = key_hash(HASH_SEED, NODES, bytes)};
}

static void put_row(struct fixture *f, uint64_t number, const char *value)
{
    struct row_name name;
    const struct key key = row_key(&name, number);
    engine_partition(f->e, 0)->index++;
    engine_put(f->e, &key, &(struct record){.value = slice_str(value), .actor = 1, .counter = 1});
    f->lsn += 50;
}

static void begin(struct fixture *f)
{
    start(f, false);
    for (uint64_t number = 0; number < ROWS; number++)
        put_row(f, number, number == MATCH ? "job" : "other");
    flush(f);
    restart(f);
    tier_model_cached(f->model, 0);
}

struct pass { /* one run over all rows */
    struct sieve_search search;
    struct cold_rows rows;
    unsigned has, cold, woken;
};

static bool equals(struct slice row, struct slice sought)
{
    return slice_equal(row, sought);
}

static void on_rows(struct cold_rows *rows, int st)
{
    assert_int_equal(st, 0);
    container_of(rows, struct pass, rows)->woken++;
}

/* Waits for the ticket if rows are unknown. */
static void run(struct fixture *f, const char *sought, uint64_t rows, struct pass *p)
{
    struct row_name name;
    struct key key;
    *p = (struct pass){
        .search = {.sought = slice_str(sought), .has = equals, .rows = rows, .bytes_max = 32 << 20},
        .rows.done = on_rows};
    for (uint64_t number = 0; number < ROWS; number++) {
        key = row_key(&name, number);
        int st = engine_sieve(f->e, &p->search, &key, NULL);
        p->has += st == 0;
        p->cold += st == ST_COLD;
    }
    key = sieve_ticket(&p->search, &key);
    if (p->cold > 0)
        assert_true(cold_rows_ask(&p->rows, f->e, &key));
}

static void expect(struct fixture *f, const char *sought, unsigned has, unsigned cold)
{
    struct pass p;
    run(f, sought, ROWS, &p);
    assert_int_equal(p.has, has);
    assert_int_equal(p.cold, cold);
    work_later_all(&f->later);
    assert_int_equal(p.woken, cold > 0);
}

static void test_rows_stay_cold(void **state)
{
    struct fixture f;
    struct row_name name;
    struct record record;
    begin(&f);
    expect(&f, "job", 0, ROWS);
    expect(&f, "job", 1, 0);
    for (uint64_t number = 0; number < ROWS; number++) {
        const struct key key = row_key(&name, number);
        assert_int_equal(engine_peek(f.e, &key, &record), ST_COLD);
    }
    expect(&f, "other", 0, ROWS);
    expect(&f, "other", ROWS - 1, 0);
    finish(&f);
}

static void test_put_erases_one_verdict(void **state)
{
    struct fixture f;
    begin(&f);
    expect(&f, "job", 0, ROWS);
    put_row(&f, 7, "job");
    expect(&f, "job", 2, 0);
    put_row(&f, MATCH, "other");
    expect(&f, "job", 1, 0);
    finish(&f);
}

static void test_put_overtakes_read(void **state)
{
    struct fixture f;
    struct pass p;
    begin(&f);
    run(&f, "job", ROWS, &p);
    assert_int_equal(f.later.submitted[0]->klass, WORK_SCAN);
    work_later_run(&f.later, 0);
    put_row(&f, 7, "job");
    work_later_all(&f.later);
    expect(&f, "job", 2, 0);
    finish(&f);
}

static void test_stops_without_waiters(void **state)
{
    struct fixture f;
    struct pass p;
    begin(&f);
    run(&f, "job", ROWS, &p);
    cold_rows_cancel(&p.rows, f.e);
    work_later_all(&f.later);
    uint64_t read = f.e->counted.tier_reads_background;
    assert_in_range(read, 1, MATCH - 1);
    expect(&f, "job", 0, ROWS - (unsigned)read);
    f.now_ms += 60000;
    turn(&f);
    assert_int_equal(f.e->sieve_bytes, 0);
    finish(&f);
}

/* As in MULTI with two searches, of which the second is slow. */
static void test_outlives_round_of_another(void **state)
{
    const uint64_t many = 1 << 20; /* rows, whose sieve takes all the memory */
    struct fixture f;
    struct pass second, third;
    begin(&f);
    expect(&f, "job", 0, ROWS);
    run(&f, "other", ROWS, &second);
    f.now_ms += 100000;
    turn(&f);
    run(&f, "third", many, &third);
    work_later_all(&f.later);
    turn(&f);
    expect(&f, "job", 1, 0);
    finish(&f);
}

static void test_unused_one_makes_room(void **state)
{
    struct fixture f;
    struct pass p;
    begin(&f);
    expect(&f, "job", 0, ROWS);
    f.now_ms += 1000;
    turn(&f);
    run(&f, "other", 1 << 20, &p);
    work_later_all(&f.later);
    expect(&f, "job", 0, ROWS);
    finish(&f);
}

static void test_waits_at_the_limit(void **state)
{
    const uint64_t many = 8 << 20; /* rows, whose sieve exceeds bytes_max */
    struct fixture f;
    struct pass first, second;
    begin(&f);
    run(&f, "job", many, &first);
    uint64_t bytes = f.e->sieve_bytes;
    run(&f, "other", ROWS, &second);
    assert_int_equal(f.e->sieve_bytes, bytes);
    work_later_all(&f.later);
    assert_int_equal(second.woken, 1);
    expect(&f, "job", 1, 0);
    expect(&f, "other", 0, ROWS);
    assert_true(f.e->sieve_bytes < bytes);
    expect(&f, "other", ROWS - 1, 0);
    finish(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rows_stay_cold),
        cmocka_unit_test(test_put_erases_one_verdict),
        cmocka_unit_test(test_put_overtakes_read),
        cmocka_unit_test(test_stops_without_waiters),
        cmocka_unit_test(test_outlives_round_of_another),
        cmocka_unit_test(test_unused_one_makes_room),
        cmocka_unit_test(test_waits_at_the_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
