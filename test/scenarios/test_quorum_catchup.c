/* A replica's catch-up completes however long it takes: the transfer rate may be low, and the
 * replica may already have most of the rows that are scanned for it. */
#include "reach_rig.h"
#include "replica/replica_private.h"
#include "sim/world/tier.h"

#define RATE        (64u << 10) /* bytes a second: the least that can be set */
#define KEYS        4000u
#define VALUE_BYTES 1000u
/* time to send all rows at RATE */
#define ALL_US ((uint64_t)KEYS * VALUE_BYTES * 1000000 / RATE)

static void write_keys(unsigned node, unsigned from, unsigned to)
{
    struct client *c = client_in_quorum(&rig, node);
    for (unsigned k = from; k < to; k++) {
        char set[VALUE_BYTES + 40];
        snprintf(set, sizeof(set), "SET key%u %0*u", k, (int)VALUE_BYTES, k);
        client_expect(c, set, "+OK\r\n");
    }
    client_free(c);
}

static void begin(uint64_t seed)
{
    rig_start_quorum(&rig, seed, 3);
    write_keys(1, 0, KEYS);
    rig_run(&rig, 3000000);
}

static void start_all_slow(void)
{
    rig_heal(&rig);
    for (unsigned i = 1; i <= 3; i++)
        pace_set(&host_of(&rig, i)->on.node->moves, RATE, process_mono_us(rig.p[i]));
}

static struct replica *replica_at(unsigned node, unsigned partition)
{
    struct groups *gs = host_of(&rig, node)->on.groups;
    return quorum_replica(quorums_find(gs, slot_place(1, partition, PARTITIONS)));
}

static bool is_level(void)
{
    for (unsigned p = 0; p < PARTITIONS; p++) {
        for (unsigned i = 1; i <= 3; i++) {
            struct replica *r = replica_at(i, p), *next = replica_at(i % 3 + 1, p);
            if (r == NULL || next == NULL || replica_lacks(r) ||
                !dots_cover(replica_seen(r), replica_seen(next)))
                return false;
        }
    }
    return true;
}

/* Waits until the replicas are in sync, and returns how long that took. */
static uint64_t until_level(uint64_t within_us, unsigned keys)
{
    uint64_t begin_us = world_now_us(rig.world), took_us = 0;
    char count[20];
    do {
        rig_run(&rig, 100000);
        took_us = world_now_us(rig.world) - begin_us;
        assert_in_range(took_us, 0, within_us);
    } while (!is_level());
    struct client *c = client_in_quorum(&rig, 3);
    snprintf(count, sizeof(count), ":%u\r\n", keys);
    client_expect(c, "AT one DBSIZE", count);
    client_free(c);
    return took_us;
}

static void test_a_lost_disk_is_filled_at_a_low_rate(void **state)
{
    begin(91);
    process_die(rig.p[3], PROCESS_POWERCUT);
    process_wipe(rig.p[3]);
    rig.wiped = 1u << 3;
    start_all_slow();
    assert_true(until_level(3 * ALL_US, KEYS) > ALL_US / 3); /* two senders, each at RATE */
    rig_end(&rig);
}

/* Cuts the power of all nodes. Node 3 goes first and misses 20 writes. */
static void lose_power(void)
{
    process_die(rig.p[3], PROCESS_POWERCUT);
    write_keys(1, KEYS, KEYS + 20);
    rig_run(&rig, 3000000);
    for (unsigned i = 1; i <= 2; i++)
        process_die(rig.p[i], PROCESS_POWERCUT);
}

/* The other nodes no longer know which keys node 3 lacks, so they scan all rows. */
static void test_few_rows_are_found_among_many(void **state)
{
    begin(92);
    lose_power();
    for (unsigned i = 1; i <= 2; i++) {
        assert_int_equal(process_start(rig.p[i]), 0);
        rig_run(&rig, 100000);
        for (unsigned p = 0; p < PARTITIONS; p++)
            replica_unlist(replica_at(i, p));
    }
    start_all_slow();
    assert_true(until_level(3 * ALL_US, KEYS + 20) > ALL_US / 3);
    rig_end(&rig);
}

/* The other nodes find the keys that node 3 lacks in their logs, and read no other row. */
static void test_the_log_has_the_latest_keys(void **state)
{
    begin(93);
    lose_power();
    start_all_slow();
    until_level(3000000, KEYS + 20);
    rig_end(&rig);
}

/* A source that can't flush never gets an image of its rows. The replica does not wait for it, and
 * catches up from the other source. */
static void test_a_giver_that_cannot_flush(void **state)
{
    for (unsigned full = 1; full <= 2; full++) {
        rig_start_quorum(&rig, 94, 3);
        write_keys(1, 0, 400);
        rig_run(&rig, 3000000);
        for (unsigned p = 0; p < PARTITIONS; p++)
            replica_unlist(replica_at(full, p));
        tier_model_fail((struct tier_model *)process_tier(rig.p[full]), TIER_MODEL_BULK, ST_NOSPACE,
                        UINT32_MAX);
        process_die(rig.p[3], PROCESS_POWERCUT);
        process_wipe(rig.p[3]);
        rig.wiped = 1u << 3;
        rig_heal(&rig);
        rig_run(&rig, 30000000);
        for (unsigned p = 0; p < PARTITIONS; p++)
            assert_true(dots_cover(replica_seen(replica_at(3, p)), replica_seen(replica_at(1, p))));
        rig_end(&rig);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_lost_disk_is_filled_at_a_low_rate),
        cmocka_unit_test(test_few_rows_are_found_among_many),
        cmocka_unit_test(test_the_log_has_the_latest_keys),
        cmocka_unit_test(test_a_giver_that_cannot_flush),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
