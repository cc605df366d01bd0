/* Which owners' images a backup reads when some owners fail a step. A fake route answers from a
 * table. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/codec.h"
#include "replica/dots.h"
#include "route/backup/backup_places.h"
#include "route/backup/serve_backup.h"
#include "route/route.h"

#define ITEMS 7

struct route {
    struct buffer results[ITEMS]; /* empty: the item failed */
};

enum route_outcome route_outcome(const struct route *r, unsigned item)
{
    return r->results[item].len > 0 ? ROUTE_DONE : ROUTE_REFUSED;
}

struct slice route_result(const struct route *r, unsigned item)
{
    return buffer_slice(&r->results[item]);
}

static struct backup_place items[ITEMS];
static struct backup_places places;
static struct route route;
static unsigned forgetful; /* a bit for each node whose dot set has overflowed */

/* Nodes 1 to 3 own quorum places 0 and 1, which each need two owners. Place 2 has a leader. */
static int setup(void **state)
{
    for (unsigned i = 0; i < 6; i++)
        items[i] = (struct backup_place){
            .place = (uint16_t)(i / 3), .quorum = true, .needed = 2, .node = 1 + i % 3};
    items[6] = (struct backup_place){.place = 2, .reads = true};
    forgetful = 0;
    places = (struct backup_places){.items = items, .count = ITEMS};
    return 0;
}

static int teardown(void **state)
{
    for (unsigned i = 0; i < ITEMS; i++)
        buffer_free(&route.results[i]);
    return 0;
}

/* seen[i] is how many writes item i's node has seen, or -1 if it fails. Node 9 is the leader. */
static int answer(const int *seen)
{
    teardown(NULL);
    for (unsigned i = 0; i < places.count; i++) {
        struct dots dots = {0};
        if (seen[i] < 0)
            continue;
        for (int n = 1; n <= seen[i]; n++)
            dots_add(&dots, (struct dot){.actor = 100u + items[i].place, .counter = (uint64_t)n});
        if (items[i].quorum && (forgetful >> items[i].node & 1))
            dots_add(&dots, BACKUP_DOT_MORE);
        buffer_append_u8(&route.results[i], 0);
        buffer_append_u64(&route.results[i], items[i].quorum ? items[i].node : 9);
        dots_encode(&route.results[i], &dots);
        dots_free(&dots);
    }
    return backup_places_answered(&places, &route);
}

static uint64_t reader_of(unsigned place)
{
    uint64_t node = 0;
    for (unsigned i = 0; i < places.count; i++) {
        if (items[i].place != place || !items[i].reads)
            continue;
        assert_int_equal(node, 0);
        node = items[i].node;
    }
    return node;
}

static void test_the_image_that_has_all_is_read(void **state)
{
    assert_int_equal(answer((const int[]){4, -1, 5, 8, -1, 7, 0}), -1);
    assert_int_equal(backup_places_choose(&places, &route), -1);
    assert_int_equal(reader_of(0), 3);
    assert_int_equal(reader_of(1), 1);
    assert_int_equal(reader_of(2), 9);
}

static void test_an_image_that_is_read_is_needed(void **state)
{
    assert_int_equal(answer((const int[]){4, 4, 5, 8, 7, 7, 0}), -1);
    assert_int_equal(backup_places_choose(&places, &route), -1);
    assert_int_equal(answer((const int[]){-1, 4, 5, -1, 7, 7, 0}), 3);
    assert_int_equal(places.count, ITEMS); /* all items stay, so that all images get dropped */
    assert_int_equal(answer((const int[]){-1, 4, 5, 8, 7, -1, 0}), -1);
    assert_int_equal(reader_of(0), 3);
    assert_int_equal(reader_of(1), 1);
}

/* Node 2's dots have overflowed. At place 0 it may be the only responder that has some write. At
 * place 1 the other two owners suffice. */
static void test_an_owner_that_may_hold_more(void **state)
{
    forgetful = 1 << 2;
    assert_int_equal(answer((const int[]){4, 4, -1, 7, 2, 7, 0}), -1);
    assert_int_equal(backup_places_choose(&places, &route), -1);
    assert_int_equal(reader_of(0), 2);
    assert_int_equal(reader_of(1), 3);
    setup(NULL);
    forgetful = 1 << 2;
    assert_int_equal(answer((const int[]){4, 3, -1, 7, 7, 7, 0}), -1);
    assert_int_equal(backup_places_choose(&places, &route), 0);
}

/* Two owners with overflowed dot sets report equal dots, but each may hold a write the other
 * lacks. */
static void test_two_owners_that_may_hold_more(void **state)
{
    forgetful = 1 << 1 | 1 << 2;
    assert_int_equal(answer((const int[]){4, 4, -1, 7, 7, 7, 0}), -1);
    assert_int_equal(backup_places_choose(&places, &route), 0);
    setup(NULL);
    forgetful = 1 << 2 | 1 << 3; /* node 1 plus either suffices, if the latter's image is read */
    assert_int_equal(answer((const int[]){4, 4, 4, 7, 7, 7, 0}), -1);
    assert_int_equal(backup_places_choose(&places, &route), -1);
    assert_int_not_equal(reader_of(0), 1);
    assert_int_not_equal(reader_of(1), 1);
}

static bool tells_more(const struct dots *seen)
{
    BUFFER_AUTO struct buffer out = {0};
    struct dots told = {0};
    backup_places_put_seen(&out, seen);
    assert_int_equal(dots_decode(buffer_slice(&out), &told), 0);
    bool more = dots_has(&told, BACKUP_DOT_MORE);
    dots_free(&told);
    return more;
}

static void test_no_room_for_an_actor_is_told(void **state)
{
    struct dots seen = {0};
    for (uint64_t actor = 1; actor <= DOTS_ACTORS_MAX; actor++)
        dots_add(&seen, (struct dot){actor, 1});
    assert_false(tells_more(&seen));
    dots_add(&seen, (struct dot){DOTS_ACTORS_MAX + 1, 1});
    assert_true(tells_more(&seen));
    dots_free(&seen);
}

/* An overflow is not reported once the dropped dots are back. That happens in every long catch-up,
 * since records arrive in key order. */
static void test_dots_that_came_back_are_not_told(void **state)
{
    struct dots seen = {0};
    for (uint64_t i = 1; i <= DOTS_RANGES_MAX + 1; i++)
        dots_add(&seen, (struct dot){1, 2 * i});
    dots_close(&seen, 1, 2 * DOTS_RANGES_MAX + 1);
    assert_true(tells_more(&seen));
    dots_add(&seen, (struct dot){1, 2 * DOTS_RANGES_MAX + 2});
    assert_false(tells_more(&seen));
    dots_free(&seen);
}

static void test_too_few(void **state)
{
    assert_int_equal(answer((const int[]){4, 4, 4, -1, -1, 7, 0}), 4);
    assert_int_equal(answer((const int[]){4, 4, 4, 7, 7, 7, -1}), 6);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_the_image_that_has_all_is_read, setup, teardown),
        cmocka_unit_test_setup_teardown(test_an_image_that_is_read_is_needed, setup, teardown),
        cmocka_unit_test_setup_teardown(test_an_owner_that_may_hold_more, setup, teardown),
        cmocka_unit_test_setup_teardown(test_two_owners_that_may_hold_more, setup, teardown),
        cmocka_unit_test(test_no_room_for_an_actor_is_told),
        cmocka_unit_test(test_dots_that_came_back_are_not_told),
        cmocka_unit_test_setup_teardown(test_too_few, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
