/* Rows of what was flushed stay on each replica until its partition's log says that it is closed:
 * so entries find the same in them everywhere, and then they go. */
#include "base/planted.h"
#include "reach_rig.h"
#include "store/record.h"
#include "support/skip.h"

#define SESSION_CHARS 32

static void flush_in_views(unsigned leader)
{
    rig_obey(&rig, &(struct cluster_command){.code = CLUSTER_KEYSPACE_FLUSH,
                                             .keyspace_flush = {.keyspace = 1}});
    for (unsigned i = 1; i <= 3; i++)
        if (i != leader)
            host_view(host_of(&rig, i));
}

static bool is_there(unsigned node, const struct key *key)
{
    struct host *h = host_of(&rig, node);
    BUFFER_AUTO struct buffer row = {0}, value = {0};
    struct record record;
    int st = engine_get(h->on.engine, key, &record);
    if (st != ST_COLD)
        return st == 0;
    struct tier *tier = process_tier(h->on.p);
    row_key_encode(&row, key->partition, engine_partition(h->on.engine, key->partition)->generation,
                   key->keyspace, key->bytes);
    return tier->ops->get(tier, buffer_slice(&row), false, &value) == 0;
}

/* A leader that has not heard of the flush carries out a numbered request, when the others have
 * known of it for long; what is remembered of it is the same under the next leader, also when that
 * one has applied it once more after a start. */
static const char *request_meanwhile(uint64_t seed, bool restart)
{
    char line[64];
    const char *wrong = "";
    rig.often_flush = restart;
    rig_start(&rig, seed, 3, 3);
    rig_leaders(&rig);
    struct key key = node_key(host_of(&rig, 1)->on.node, 0, slice_str("k"));
    unsigned leader = leader_of(&rig, key.partition);
    struct client *c = client_connect(&rig, leader), *other = client_connect(&rig, leader % 3 + 1);
    struct slice id = client_ask(c, "SESSION NEW", 5 + SESSION_CHARS + 2);
    snprintf(line, sizeof(line), "SESSION %.32s", (const char *)id.data + 5);
    client_expect(c, "SET k 5", "+OK\r\n");
    rig_run(&rig, 300000);
    flush_in_views(leader);
    rig_run(&rig, 2000000);
    assert_int_equal(leader_of(&rig, key.partition), leader);
    client_expect(c, "REQ 1 INCR k", ":6\r\n");
    rig_run(&rig, 300000);
    if (restart) {
        client_free(other);
        for (unsigned i = 1; i <= 3; i++) {
            if (i == leader)
                continue;
            process_die(rig.p[i], PROCESS_KILL);
            assert_int_equal(process_start(rig.p[i]), 0);
        }
        other = client_connect(&rig, leader % 3 + 1);
    }
    process_pause(rig.p[leader], 3000000);
    rig_run(&rig, 1500000);
    client_expect(other, line, "+OK\r\n");
    struct slice again = client_ask(other, "REQ 1 INCR k", 4);
    if (!slice_equal(again, slice_str(":6\r\n")))
        wrong = "another answer is remembered";
    rig_run(&rig, 3000000);
    host_view(host_of(&rig, leader));
    rig_run(&rig, 3000000);
    for (unsigned i = 1; i <= 3 && wrong[0] == '\0'; i++) {
        struct host *h = host_of(&rig, i);
        if (h->on.shard->retired_epoch != cluster_state_epoch(rig.state))
            wrong = "what was flushed is not given up";
        else if (!restart && is_there(i, &key))
            wrong = "what was flushed stays";
    }
    client_free(c);
    client_free(other);
    rig_end(&rig);
    return wrong;
}

static void test_request_meanwhile(void **state)
{
    for (uint64_t seed = 1; seed <= 4; seed++) {
        assert_string_equal(request_meanwhile(seed, false), "");
        assert_string_equal(request_meanwhile(seed, true), "");
    }
}

static uint32_t incarnation_now(void)
{
    return cluster_state_place(rig.state, 0)->incarnation;
}

/* While replicas wait for a partition to close what was flushed first, two more flushes come. What
 * the leader, who has heard of one of these, still writes stays until that is closed, too. */
static void test_flushed_meanwhile(void **state)
{
    rig_start(&rig, 11, 3, 3);
    rig_leaders(&rig);
    struct key key = node_key(host_of(&rig, 1)->on.node, 0, slice_str("k"));
    unsigned leader = leader_of(&rig, key.partition);
    struct client *c = client_connect(&rig, leader);
    client_expect(c, "SET k 5", "+OK\r\n");
    flush_in_views(leader);
    rig_run(&rig, 300000);
    flush_in_views(leader);
    rig_run(&rig, 300000);
    host_view(host_of(&rig, leader));
    uint32_t written = incarnation_now();
    flush_in_views(leader);
    client_expect(c, "SET k 6", "+OK\r\n");
    rig_run(&rig, 3000000);
    assert_int_equal(leader_of(&rig, key.partition), leader);
    key = key_make(slice_str("k"), written, PARTITIONS, host_of(&rig, 1)->on.node->hash_seed);
    for (unsigned i = 1; i <= 3; i++)
        assert_true(is_there(i, &key));
    host_view(host_of(&rig, leader));
    rig_run(&rig, 3000000);
    for (unsigned i = 1; i <= 3; i++)
        assert_int_equal(host_of(&rig, i)->on.shard->retired_epoch, cluster_state_epoch(rig.state));
    client_free(c);
    rig_end(&rig);
}

/* A keyspace is dropped, and who leads its partition has not heard of it: the others have let its
 * rows go, and a comparison of replicas does not take them for lost. */
static void test_dropped(void **state)
{
    struct cluster_command c = {
        .code = CLUSTER_KEYSPACE_CREATE,
        .keyspace_create = {.name = slice_str("extra"), .mode = RING_STRONG, .replicas = 3}};
    rig_start(&rig, 7, 3, 3);
    rig_obey(&rig, &c);
    for (unsigned i = 1; i <= 3; i++)
        host_view(host_of(&rig, i));
    rig_leaders(&rig);
    const struct cluster_keyspace *k = cluster_state_keyspace(rig.state, slice_str("extra"));
    struct client *client = client_connect(&rig, 1);
    client_expect(client, "KEYSPACE USE extra\r\nSET k 5", "+OK\r\n+OK\r\n");
    struct key key =
        key_make(slice_str("k"), k->incarnation, PARTITIONS, host_of(&rig, 1)->on.node->hash_seed);
    unsigned leader = leader_of(&rig, key.partition);
    rig_run(&rig, 300000);
    c = (struct cluster_command){.code = CLUSTER_KEYSPACE_DROP,
                                 .keyspace_drop = {.keyspace = k->id}};
    rig_obey(&rig, &c);
    for (unsigned i = 1; i <= 3; i++)
        if (i != leader)
            host_view(host_of(&rig, i));
    rig_run(&rig, 3000000);
    for (unsigned i = 1; i <= 3; i++)
        assert_int_equal(is_there(i, &key), i == leader);
    struct host *h = host_of(&rig, leader);
    h->on.node->parts[key.partition].scrub_wanted = 1;
    rig_run(&rig, 5000000);
    struct groups_counters counters;
    groups_counters(h->on.node->groups[0], &counters);
    assert_int_equal(counters.scrubs, 1);
    assert_int_equal(counters.scrub_differences, 0);
    client_free(client);
    rig_end(&rig);
}

/* A replica applies numbered writes of a lane after it has let their dropped keyspace's rows go. It
 * remembers the numbers as the others do. */
static void test_dropped_before_applied(void **state)
{
    rig_start(&rig, 8, 3, 3);
    rig_obey(&rig, &(struct cluster_command){.code = CLUSTER_KEYSPACE_CREATE,
                                             .keyspace_create = {.name = slice_str("extra"),
                                                                 .mode = RING_STRONG,
                                                                 .replicas = 3}});
    rig_views(&rig);
    rig_leaders(&rig);
    const struct cluster_keyspace *k = cluster_state_keyspace(rig.state, slice_str("extra"));
    struct key key =
        key_make(slice_str("k"), k->incarnation, PARTITIONS, host_of(&rig, 1)->on.node->hash_seed);
    unsigned leader = leader_of(&rig, key.partition), late = leader % 3 + 1;
    struct client *client = client_connect(&rig, leader);
    client_ask(client, "SESSION NEW", 39);
    client_expect(client, "KEYSPACE USE extra\r\nRPUSH k a", "+OK\r\n:1\r\n");
    rig_run(&rig, 300000);
    rig_obey(&rig, &(struct cluster_command){.code = CLUSTER_KEYSPACE_DROP,
                                             .keyspace_drop = {.keyspace = k->id}});
    host_view(host_of(&rig, late));
    rig_run(&rig, 3000000);
    assert_false(is_there(late, &key));
    client_expect(client, "REQ 1 RPUSH k b", ":2\r\n");
    rig_views(&rig);
    struct host *h = host_of(&rig, leader);
    h->on.node->parts[key.partition].scrub_wanted = 1;
    rig_run(&rig, 5000000);
    struct groups_counters counters;
    groups_counters(h->on.node->groups[0], &counters);
    assert_int_equal(counters.scrub_differences, 0);
    assert_int_equal(counters.scrubs, 1);
    client_free(client);
    rig_end(&rig);
}

static void test_planted(void **state)
{
    if (!planted_built(PLANTED_machine_flushed_dropped))
        skip_because("this program has no planted bugs");
    planted_bug = PLANTED_machine_flushed_dropped;
    const char *wrong = request_meanwhile(1, false);
    planted_bug = PLANTED_none;
    assert_string_equal(wrong, "another answer is remembered");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_request_meanwhile), cmocka_unit_test(test_flushed_meanwhile),
        cmocka_unit_test(test_dropped),           cmocka_unit_test(test_dropped_before_applied),
        cmocka_unit_test(test_planted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
