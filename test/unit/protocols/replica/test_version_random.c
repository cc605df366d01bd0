/* Random histories of one key on several replicas, against a model that knows only sets of writes.
 *
 * A replica's record must depend, byte for byte, only on the writes that it knows. That holds for
 * any order, grouping or repetition of merges, below a floor, and while only some replicas know the
 * floor. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/hlc.h"
#include "base/number.h"
#include "base/prng.h"
#include "base/status.h"
#include "replica/version.h"

#define REPLICAS 4
#define WRITES   160
#define COPIES   24

/* One write. It starts a new base, or adds parts to an existing base. */
struct write {
    struct version_base at, base;
    bool begins;  /* SET or DEL */
    bool deleted; /* the base is a DEL, or there is none */
    bool word;    /* the base's value is not a number */
    int64_t number;
    uint64_t expire_ms; /* the base's expiry */
    bool adds, expires;
    int64_t by;
    uint64_t expiry_ms;
};

struct known { /* writes that a record stands for, and those that they replaced */
    bool writes[WRITES];
};

struct copy {          /* a replica's record, as sent in a message */
    struct buffer row; /* the encoded record; empty if absent */
    struct known known;
    uint64_t floor;
};

struct replica {
    struct copy held;
    uint64_t actor, counter, stamp, behind_ms;
};

struct world {
    struct prng p;
    struct write writes[WRITES];
    unsigned write_count, copy_count;
    struct replica replicas[REPLICAS];
    struct copy copies[COPIES];
    uint64_t now_ms, promised, actors;
    struct buffer scratch;
};

/* --- the model --- */

struct view {
    bool present, deleted, word, sums;
    struct version_base base, last;
    bool base_deleted;
    int64_t number;
    uint64_t expire_ms, expiry_stamp; /* the expiry, and the stamp of the EXPIRE that set it */
    struct dots dots;
};

static struct version_base settled(const struct write *w, uint64_t floor)
{
    struct version_base base = w->begins ? w->at : w->base;
    return w->deleted && base.stamp <= floor ? (struct version_base){0} : base;
}

static bool same(struct version_base a, struct version_base b)
{
    return version_compare(&a, &b) == 0;
}

static struct dot dot_of(struct version_base at)
{
    return (struct dot){at.actor, at.counter};
}

/* Combines all known writes on `base`. */
static struct view view_base(const struct world *w, const struct known *known, uint64_t floor,
                             struct version_base base)
{
    struct view v = {.base = base};
    struct version_base expiry = {0};
    const struct write *last_add[REPLICAS * 8] = {0};
    for (unsigned i = 0; i < w->write_count; i++) {
        const struct write *x = &w->writes[i];
        if (!known->writes[i] || !same(settled(x, floor), base) || (x->begins && base.counter == 0))
            continue;
        v.present = true;
        v.base_deleted = x->deleted;
        if (version_compare(&x->at, &v.last) > 0)
            v.last = x->at;
        if (x->begins) {
            v.word = x->word;
            v.number += x->number;
            if (expiry.counter == 0)
                v.expire_ms = x->expire_ms;
        }
        if (x->adds) {
            v.sums = true;
            v.number += x->by;
            const struct write **last = &last_add[x->at.actor];
            if (*last == NULL || (*last)->at.counter < x->at.counter)
                *last = x;
        }
        if (x->expires && version_compare(&x->at, &expiry) > 0) {
            expiry = x->at;
            v.expire_ms = x->expiry_ms;
        }
    }
    v.expiry_stamp = expiry.stamp;
    v.deleted = v.base_deleted && !v.sums;
    dots_add(&v.dots, dot_of(v.last));
    dots_add(&v.dots, dot_of(expiry));
    for (unsigned i = 0; i < REPLICAS * 8; i++) {
        if (last_add[i] != NULL)
            dots_add(&v.dots, dot_of(last_add[i]->at));
    }
    return v;
}

static struct version_base view_expired(const struct view *v)
{
    struct version_base over = v->base;
    uint64_t stamp = v->expire_ms << HLC_LOGICAL_BITS;
    uint64_t last = v->expiry_stamp > over.stamp ? v->expiry_stamp : over.stamp;
    over.stamp = stamp > last ? stamp : last + 1;
    return over;
}

/* Whether the record expired at or below the floor. */
static bool view_ended(const struct view *v, uint64_t floor)
{
    return v->expire_ms != 0 && view_expired(v).stamp <= floor;
}

/* The caller frees the result's dots. */
static struct view view_of(const struct world *w, struct known known, uint64_t floor)
{
    for (;;) {
        struct version_base best = {0};
        for (unsigned i = 0; i < w->write_count; i++) {
            struct version_base base = settled(&w->writes[i], floor);
            if (known.writes[i] && version_compare(&base, &best) > 0)
                best = base;
        }
        struct view v = view_base(w, &known, floor, best);
        if (!v.present || !view_ended(&v, floor))
            return v;
        dots_free(&v.dots);
        for (unsigned i = 0; i < w->write_count; i++)
            known.writes[i] &= !same(settled(&w->writes[i], floor), best);
    }
}

/* --- records --- */

static const struct record *row_of(const struct copy *c, struct record *r)
{
    if (c->row.len == 0)
        return NULL;
    assert_int_equal(record_decode(buffer_slice(&c->row), r), 0);
    return r;
}

static void keep_row(struct copy *c, const struct record *r)
{
    struct buffer row = {0}; /* `r` may point into the old row */
    if (r != NULL) {
        assert_int_equal(version_check(r), 0);
        record_encode(&row, r);
    }
    buffer_free(&c->row);
    c->row = row;
}

static void copy_to(struct copy *to, const struct copy *from)
{
    buffer_clear(&to->row);
    buffer_append_slice(&to->row, buffer_slice(&from->row));
    to->known = from->known;
    to->floor = from->floor;
}

static void check_copy(struct world *w, const struct copy *c)
{
    struct view v = view_of(w, c->known, c->floor);
    struct record r;
    bool present = row_of(c, &r) != NULL;
    buffer_clear(&w->scratch);
    present = present && version_settle(&r, c->floor, &w->scratch);
    assert_int_equal(present, v.present);
    if (present) {
        assert_int_equal(!!(r.flags & RECORD_TOMBSTONE), v.deleted);
        assert_true(same(version_base(&r), v.base));
        assert_true(same((struct version_base){r.stamp, r.actor, r.counter}, v.last));
        assert_int_equal(record_expiry(&r), v.expire_ms);
        int64_t number = 0;
        if (v.word)
            assert_true(slice_equal(r.value, slice_str("word")));
        else if (!v.deleted)
            assert_int_equal(number_parse_i64(r.value, &number), 0);
        assert_int_equal(number, v.number);

        struct dots dots = {0};
        version_add(&r, &dots);
        assert_true(dots_cover(&dots, &v.dots) && dots_cover(&v.dots, &dots));
        assert_true(version_known(&r, &v.dots));
        dots_free(&dots);
    }
    dots_free(&v.dots);
}

/* Merges `from` into `to`. */
static void merge_copy(struct world *w, struct copy *to, const struct copy *from)
{
    struct record a, b, both;
    const struct record *first = row_of(to, &a), *other = row_of(from, &b);
    if (from->floor > to->floor)
        to->floor = from->floor;
    buffer_clear(&w->scratch);
    enum version_merged merged = version_merge(first, other, to->floor, &w->scratch, &both);
    BUFFER_AUTO struct buffer result = {0}, one = {0};
    if (merged != VERSION_NONE)
        record_encode(&result, &both);
    keep_row(to, merged == VERSION_NONE ? NULL : &both);
    if (merged == VERSION_OTHER) {
        buffer_clear(&w->scratch);
        assert_true(version_settle(&b, to->floor, &w->scratch));
        record_encode(&one, &b);
        assert_true(slice_equal(buffer_slice(&one), buffer_slice(&result)));
    }
    for (unsigned i = 0; i < WRITES; i++)
        to->known.writes[i] |= from->known.writes[i];
    check_copy(w, to);
}

/* --- writes --- */

struct running { /* the commands of one write */
    struct write write;
    bool live, word, changed;
};

static void run_delete(struct running *run)
{
    run->write = (struct write){.at = run->write.at, .begins = true, .deleted = true};
    run->live = run->word = false;
    run->changed = true;
}

static void run_set(struct world *w, struct version_edit *e, struct running *run)
{
    bool word = prng_below(&w->p, 5) == 0;
    char text[NUMBER_TEXT_MAX];
    int64_t number = word ? 0 : (int64_t)prng_below(&w->p, 100) - 50;
    uint64_t expire_ms = prng_below(&w->p, 3) == 0 ? e->now_ms + prng_below(&w->p, 20) : 0;
    size_t len = number_format_i64(text, number);
    size_t at = e->scratch->len;
    buffer_append(e->scratch, text, len);
    version_edit_set(e, word ? slice_str("word") : slice_make(e->scratch->data + at, len),
                     expire_ms);
    run_delete(run);
    if (expire_ms != 0 && expire_ms <= e->now_ms)
        return;
    run->write.deleted = false;
    run->write.number = number;
    run->write.expire_ms = expire_ms;
    run->write.word = run->word = word;
    run->live = true;
}

static void run_add(struct world *w, struct version_edit *e, struct running *run,
                    const struct view *v)
{
    int64_t by = (int64_t)prng_below(&w->p, 20) - 5, total;
    int st = version_edit_add(e, by, &total);
    if (run->live && run->word) {
        assert_int_equal(st, ST_INVALID);
        return;
    }
    assert_int_equal(st, 0);
    if (run->write.begins) {
        run->write.number += by;
        run->write.deleted = false;
    } else {
        if (!run->live) {
            run->write.deleted = true;
            run->write.base = !v->present  ? (struct version_base){0}
                              : v->deleted ? v->base
                                           : view_expired(v);
        }
        run->write.adds = true;
        run->write.by += by;
    }
    run->live = run->changed = true;
    run->word = false;
}

static void run_expire(struct world *w, struct version_edit *e, struct running *run)
{
    uint64_t expire_ms = prng_below(&w->p, 4) == 0 ? 0 : e->now_ms + prng_below(&w->p, 30);
    int st = version_edit_expire(e, expire_ms);
    assert_int_equal(st, run->live ? 0 : ST_NOTFOUND);
    if (st != 0)
        return;
    run->changed = true;
    if (expire_ms != 0 && expire_ms <= e->now_ms) {
        run_delete(run);
    } else if (run->write.begins) {
        run->write.expire_ms = expire_ms;
    } else {
        run->write.expires = true;
        run->write.expiry_ms = expire_ms;
    }
}

static void write_key(struct world *w, struct replica *r)
{
    uint64_t wall_ms = w->now_ms - r->behind_ms, stamp = wall_ms << HLC_LOGICAL_BITS;
    if (stamp <= r->stamp)
        stamp = r->stamp + 1;
    uint64_t promised_ms = hlc_wall_ms(w->promised);
    uint64_t judge_ms = wall_ms > promised_ms ? wall_ms : promised_ms;
    struct version_base at = {.stamp = stamp, .actor = r->actor, .counter = r->counter + 1};

    struct record held;
    buffer_clear(&w->scratch);
    bool present =
        row_of(&r->held, &held) != NULL && version_settle(&held, r->held.floor, &w->scratch);
    struct version_edit e;
    version_edit_begin(&e, present ? &held : NULL, at, judge_ms, &w->scratch);

    struct view v = view_of(w, r->held.known, r->held.floor);
    struct running run = {.write = {.at = at, .base = v.base, .deleted = v.base_deleted}};
    run.live = v.present && !v.deleted && (v.expire_ms == 0 || v.expire_ms > judge_ms);
    run.word = v.word;
    assert_int_equal(version_edit_live(&e), run.live);
    for (uint64_t commands = 1 + prng_below(&w->p, 3) / 2 * 2; commands > 0; commands--) {
        uint64_t what = prng_below(&w->p, 10);
        if (what < 2) {
            run_set(w, &e, &run);
        } else if (what < 3) {
            version_edit_delete(&e);
            run_delete(&run);
        } else if (what < 7) {
            run_add(w, &e, &run, &v);
        } else {
            run_expire(w, &e, &run);
        }
        assert_int_equal(version_edit_live(&e), run.live);
    }
    dots_free(&v.dots);
    assert_int_equal(e.changed, run.changed);
    if (!run.changed)
        return;
    r->stamp = stamp;
    r->counter++;
    r->held.known.writes[w->write_count] = true;
    w->writes[w->write_count++] = run.write;
    keep_row(&r->held, &e.record);
    check_copy(w, &r->held);
}

/* --- histories --- */

static void see_stamps(struct world *w, struct replica *r)
{
    for (unsigned i = 0; i < w->write_count; i++) {
        if (r->held.known.writes[i] && w->writes[i].at.stamp > r->stamp)
            r->stamp = w->writes[i].at.stamp;
    }
}

/* Spreads all writes to all replicas, then raises the floor on some of them. */
static void raise_floor(struct world *w)
{
    for (unsigned round = 0; round < 2; round++) {
        for (unsigned i = 0; i < REPLICAS; i++)
            merge_copy(w, &w->replicas[i].held, &w->replicas[(i + 1) % REPLICAS].held);
        for (unsigned i = REPLICAS; i-- > 0;)
            merge_copy(w, &w->replicas[i].held, &w->replicas[(i + 1) % REPLICAS].held);
    }
    for (unsigned i = 0; i < REPLICAS; i++) {
        see_stamps(w, &w->replicas[i]);
        if (w->replicas[i].stamp > w->promised)
            w->promised = w->replicas[i].stamp;
    }
    struct known *known = &w->replicas[0].held.known;
    struct view v = view_of(w, *known, w->replicas[0].held.floor);
    for (unsigned i = 0; i < w->write_count; i++)
        known->writes[i] &=
            v.present && same(settled(&w->writes[i], w->replicas[0].held.floor), v.base);
    dots_free(&v.dots);
    for (unsigned i = 0; i < REPLICAS; i++) {
        struct replica *r = &w->replicas[i];
        assert_true(
            slice_equal(buffer_slice(&r->held.row), buffer_slice(&w->replicas[0].held.row)));
        r->held.known = *known;
        r->stamp = w->promised;
    }
    for (unsigned i = 0; i < REPLICAS; i++) {
        if (prng_below(&w->p, 2) == 0)
            w->replicas[i].held.floor = w->promised;
        check_copy(w, &w->replicas[i].held);
    }
    w->copy_count = 0;
}

/* Merges all copies in random order and grouping, some more than once. */
static void merge_all(struct world *w, struct buffer *ret_row)
{
    struct copy left[COPIES] = {0};
    unsigned count = w->copy_count;
    uint64_t floor = 0;
    for (unsigned i = 0; i < count; i++) {
        copy_to(&left[i], &w->copies[i]);
        if (left[i].floor > floor)
            floor = left[i].floor;
    }
    while (count > 1) {
        unsigned i = (unsigned)prng_below(&w->p, count), j = (unsigned)prng_below(&w->p, count);
        left[i].floor = floor;
        merge_copy(w, &left[i], &left[j]);
        if (i != j && prng_below(&w->p, 4) > 0) {
            struct copy last = left[--count];
            left[count] = left[j];
            left[j] = last;
        }
    }
    buffer_append_slice(ret_row, buffer_slice(&left[0].row));
    for (unsigned i = 0; i < COPIES; i++)
        buffer_free(&left[i].row);
}

static void check_orders(struct world *w)
{
    BUFFER_AUTO struct buffer first = {0};
    if (w->copy_count < 2)
        return;
    merge_all(w, &first);
    for (unsigned i = 0; i < 4; i++) {
        BUFFER_AUTO struct buffer again = {0};
        merge_all(w, &again);
        assert_true(slice_equal(buffer_slice(&first), buffer_slice(&again)));
    }
}

static void run_history(uint64_t seed)
{
    struct world *w = calloc(1, sizeof(*w));
    w->p = prng_make(seed);
    w->now_ms = 1000;
    for (unsigned i = 0; i < REPLICAS; i++) {
        w->replicas[i].actor = ++w->actors;
        w->replicas[i].behind_ms = prng_below(&w->p, 2) * prng_below(&w->p, 20);
    }
    while (w->write_count < WRITES) {
        struct replica *r = &w->replicas[prng_below(&w->p, REPLICAS)];
        uint64_t what = prng_below(&w->p, 100);
        w->now_ms += prng_below(&w->p, 3);
        if (what < 50) {
            write_key(w, r);
        } else if (what < 70 && w->copy_count < COPIES) {
            copy_to(&w->copies[w->copy_count++], &r->held);
        } else if (what < 95 && w->copy_count > 0) {
            merge_copy(w, &r->held, &w->copies[prng_below(&w->p, w->copy_count)]);
            see_stamps(w, r);
        } else if (what < 97 && w->actors < REPLICAS * 8 - 1) {
            r->actor = ++w->actors;
            r->counter = 0;
        } else if (what == 99) {
            check_orders(w);
            raise_floor(w);
        }
    }
    check_orders(w);
    for (unsigned i = 0; i < REPLICAS; i++)
        buffer_free(&w->replicas[i].held.row);
    for (unsigned i = 0; i < COPIES; i++)
        buffer_free(&w->copies[i].row);
    buffer_free(&w->scratch);
    free(w);
}

static uint64_t running_seed;

static void test_histories(void **state)
{
    for (running_seed = 1; running_seed <= 300; running_seed++)
        run_history(running_seed);
    running_seed = 0;
}

static int print_seed(void **state)
{
    if (running_seed != 0)
        print_message("failed with seed %lu\n", (unsigned long)running_seed);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test_teardown(test_histories, print_seed)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
