/* Which replicas must acknowledge a write while a partition moves. To prove that the check can
 * fail, a bug planted in replica_members.c (compiled in here) makes the old owners suffice. */
#ifndef TORC_PLANTED
#define TORC_PLANTED
#endif

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "replica/replica_members.c"

/* Replicas 1 to 5 are in slots 0 to 4. The partition moves from 1, 2, 3 to 1, 4, 5. */
static void set_stage(struct replica *r, enum ring_stage stage)
{
    struct ring_row row = {.epoch = 2, .stage = (uint8_t)stage};
    row.owners = (struct ring_set){.count = 3, .list = {{1, 1}, {2, 2}, {3, 3}}};
    row.other = (struct ring_set){.count = 3, .list = {{1, 1}, {4, 4}, {5, 5}}};
    r->id = 1;
    members_set(r, &row);
}

static bool old_are_enough(enum ring_stage stage)
{
    struct replica r = {0};
    set_stage(&r, stage);
    assert_true(replica_enough(&r, 0x1f, REPLICA_ALL));
    assert_true(replica_enough(&r, 1 << 0 | 1 << 1 | 1 << 3, REPLICA_MAJORITY));
    return replica_enough(&r, 1 << 0 | 1 << 1 | 1 << 2, REPLICA_MAJORITY);
}

static void test_both_sets_count(void **state)
{
    assert_true(old_are_enough(RING_WRITE_BOTH));
    assert_false(old_are_enough(RING_READ_NEW));
}

static void test_planted(void **state)
{
    planted_bug = PLANTED_quorum_move_counts_old;
    assert_true(old_are_enough(RING_READ_NEW));
    planted_bug = PLANTED_none;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_both_sets_count),
        cmocka_unit_test(test_planted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
