/* Quorum replicas that have lost their data. A replica with an unreadable state drops its rows and
 * fetches them from the others. Until then it answers nothing that depends on them, even if it is
 * killed meanwhile. Keys that all replicas have lost give an error, not nil. */
#include "base/bytes.h"
#include "base/logger.h"
#include "reach_rig.h"

#define LAYER 1
#define KEYS  40

static struct quorum *quorum_at(unsigned node, unsigned p)
{
    return quorums_find(host_of(&rig, node)->on.groups, slot_place(LAYER, p, PARTITIONS));
}

/* Corrupts the stored state of all of the node's replicas. */
static void spoil(unsigned node)
{
    struct shard *s = host_of(&rig, node)->on.shard;
    for (unsigned p = 0; p < PARTITIONS; p++) {
        uint8_t place[2];
        bytes_put_u16(place, (uint16_t)slot_place(LAYER, p, PARTITIONS));
        struct key key = {.bytes = slice_make(place, 2),
                          .keyspace = ROW_KEYSPACE_REPLICA,
                          .partition = bytes_get_u16(place)};
        key.hash = key_hash(s->node->hash_seed, key.keyspace, key.bytes);
        struct record record = {.value = slice_str("no state at all"),
                                .actor = NODE_ACTOR_GROUP,
                                .stamp = s->quorum_clock.last};
        shard_put_record(s, &key, &record);
    }
    process_ready(rig.p[node]);
}

static bool level(void)
{
    for (unsigned p = 0; p < PARTITIONS; p++)
        for (unsigned i = 1; i <= 3; i++) {
            const struct replica *r = quorum_replica(quorum_at(i, p));
            struct replica_status status;
            if (r == NULL)
                return false;
            replica_status(r, &status);
            if (!status.sure || replica_silent(r) ||
                !dots_cover(replica_seen(r), replica_seen(quorum_replica(quorum_at(1, p)))))
                return false;
        }
    return true;
}

static void until_level(void)
{
    for (unsigned n = 0; !level(); n++) {
        assert_true(n < 300);
        rig_run(&rig, 100000);
    }
}

static void cut_off(unsigned node)
{
    for (unsigned i = 1; i <= 3; i++) {
        net_block(rig.net, node, i);
        net_block(rig.net, i, node);
    }
}

/* Checks that each replica that claims to be complete (`sure`) has all writes in `seen`. Returns
 * the number of the other replicas. */
static unsigned check_node(unsigned node, const struct dots *seen)
{
    unsigned unsure = 0;
    for (unsigned p = 0; p < PARTITIONS; p++) {
        const struct replica *r = quorum_replica(quorum_at(node, p));
        struct replica_status status = {0};
        if (r != NULL)
            replica_status(r, &status);
        assert_true(!status.sure || dots_cover(replica_seen(r), &seen[p]));
        unsure += !status.sure;
    }
    return unsure;
}

static struct client *begin(void)
{
    rig.quorum = 3;
    rig.wiped = 0;
    rig_start(&rig, 1, 3, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 1);
    client_expect(c, "SELECT 2", "+OK\r\n");
    for (unsigned k = 0; k < KEYS; k++) {
        char set[40];
        snprintf(set, sizeof(set), "SET key%u v", k);
        client_expect(c, set, "+OK\r\n");
    }
    return c;
}

static void test_killed_while_it_begins_anew(void **state)
{
    struct dots seen[PARTITIONS] = {{0}};
    unsigned unsure = 0;
    struct client *c = begin();
    for (unsigned after_us = 500; after_us < 40000; after_us += 1 + after_us / 8) {
        until_level();
        for (unsigned p = 0; p < PARTITIONS; p++)
            dots_copy(&seen[p], replica_seen(quorum_replica(quorum_at(1, p))));
        spoil(2);
        rig_run(&rig, 2000);
        process_die(rig.p[2], PROCESS_KILL);
        cut_off(2);
        assert_int_equal(process_start(rig.p[2]), 0);
        rig_run(&rig, after_us);
        process_die(rig.p[2], after_us % 2 == 0 ? PROCESS_KILL : PROCESS_POWERCUT);
        assert_int_equal(process_start(rig.p[2]), 0);
        rig_run(&rig, 300000);
        unsure += check_node(2, seen);
        net_heal(rig.net);
    }
    assert_true(unsure > PARTITIONS);
    until_level();
    process_die(rig.p[3], PROCESS_KILL);
    struct client *d = client_connect(&rig, 2);
    client_expect(d, "SELECT 2\r\nGET key0\r\nGET key39", "+OK\r\n$1\r\nv\r\n$1\r\nv\r\n");
    client_free(d);
    client_free(c);
    for (unsigned p = 0; p < PARTITIONS; p++)
        dots_free(&seen[p]);
    rig_end(&rig);
}

/* Restarts nodes 1 to `count` with empty disks. */
static void lose_disks(unsigned count)
{
    for (unsigned i = 1; i <= count; i++) {
        process_die(rig.p[i], PROCESS_POWERCUT);
        process_wipe(rig.p[i]);
        rig.wiped |= 1u << i;
    }
    for (unsigned i = 1; i <= count; i++)
        assert_int_equal(process_start(rig.p[i]), 0);
    rig_run(&rig, 5000000);
}

static void test_disks_lost(void **state)
{
    client_free(begin());
    until_level();
    lose_disks(2);
    struct client *c = client_connect(&rig, 1);
    client_expect(c, "SELECT 2\r\nGET key0\r\nGET key39", "+OK\r\n$1\r\nv\r\n$1\r\nv\r\n");
    client_free(c);
    lose_disks(3);
    c = client_connect(&rig, 2);
    client_expect(c, "SELECT 2", "+OK\r\n");
    for (unsigned k = 0; k < KEYS; k++) {
        char get[40];
        snprintf(get, sizeof(get), "GET key%u", k);
        struct slice got = client_ask(c, get, 5);
        if (got.data[0] != '-' || got.data[1] == '1')
            fail_msg("%s: %.*s", get, (int)got.len, got.data);
    }
    for (unsigned p = 0; p < PARTITIONS; p++)
        assert_true(quorum_is_blank(quorum_at(1, p)));
    client_free(c);
    rig_end(&rig);
}

/* Returns the stamp up to which all replicas may purge tombstones. */
static uint64_t purged_to(void)
{
    uint64_t lowest = UINT64_MAX;
    for (unsigned p = 0; p < PARTITIONS; p++)
        for (unsigned i = 1; i <= 3; i++) {
            struct replica_status status;
            replica_status(quorum_replica(quorum_at(i, p)), &status);
            lowest = status.purge < lowest ? status.purge : lowest;
        }
    return lowest;
}

/* Counts of the log lines that say why a replica was reset. */
struct said {
    unsigned outdated, unread;
};

static void listen(void *ctx, enum log_level level, const char *line, size_t len)
{
    struct said *said = ctx;
    said->outdated += memmem(line, len, " quorum_outdated ", 17) != NULL;
    said->unread += memmem(line, len, " quorum_state_unread ", 21) != NULL;
}

/* A node restarts from an old copy of its disk, after the tombstones of later deletes were purged.
 * Its replicas are reset and log why, and no deleted key reappears. */
static void test_old_copy(void **state)
{
    struct said said = {0};
    rig.often_flush = true;
    struct client *c = begin();
    until_level();
    process_die(rig.p[2], PROCESS_KILL);
    struct process_copy *copy = process_copy_take(rig.p[2]);
    assert_int_equal(process_start(rig.p[2]), 0);
    until_level();
    client_expect(c, "DEL key0 key1 key2 key3 key4 key5 key6 key7", ":8\r\n");
    uint64_t deleted = host_of(&rig, 1)->on.shard->quorum_clock.last;
    for (unsigned n = 0; purged_to() < deleted; n++) {
        assert_true(n < 400);
        rig_run(&rig, 1000000);
    }
    process_die(rig.p[2], PROCESS_KILL);
    process_restore(rig.p[2], copy);
    process_copy_free(copy);
    logger_set_sink(listen, &said);
    assert_int_equal(process_start(rig.p[2]), 0);
    rig_run(&rig, 3000000);
    until_level();
    logger_set_sink(NULL, NULL);
    assert_in_range(said.outdated, 1, PARTITIONS);
    assert_int_equal(said.unread, 0);
    for (unsigned i = 1; i <= 3; i++) {
        struct client *d = client_connect(&rig, i);
        client_expect(d,
                      "SELECT 2\r\nAT one MGET key0 key1\r\nEXISTS key2 key3 key4 key5 key6 key7",
                      "+OK\r\n*2\r\n$-1\r\n$-1\r\n:0\r\n");
        client_expect(d, "GET key8\r\nDBSIZE", "$1\r\nv\r\n:32\r\n");
        client_free(d);
    }
    client_free(c);
    rig_end(&rig);
}

/* Other replicas answer for rows that are damaged on one node's disk. */
static void test_rows_decayed(void **state)
{
    rig.small_cache = 1;
    rig.often_flush = true;
    client_free(begin());
    until_level();
    for (uint64_t seed = 0; seed < 1000; seed++)
        process_rot(rig.p[1], seed, true);
    struct client *c = client_connect(&rig, 1);
    client_expect(c, "SELECT 2", "+OK\r\n");
    for (unsigned k = 0; k < KEYS; k++) {
        char get[40];
        snprintf(get, sizeof(get), "GET key%u", k);
        client_expect(c, get, "$1\r\nv\r\n");
    }
    client_free(c);
    rig_end(&rig);
    rig.small_cache = 0;
    rig.often_flush = false;
}

/* A replica that replaces another on the same node clears the old rows exactly once. */
static void test_cleared_once(void **state)
{
    struct client *c = begin();
    struct host *h = host_of(&rig, 1);
    unsigned place = slot_place(LAYER, 0, PARTITIONS);
    struct ring_row row = *ring_map_row(cluster_state_map(rig.state), LAYER, 0);
    const struct engine_partition *p = engine_partition(h->on.engine, (uint16_t)place);
    uint32_t before = p->generation;
    quorums_destroy(h->on.groups, place);
    process_ready(rig.p[1]);
    while (quorums_find(h->on.groups, place) != NULL)
        rig_run(&rig, 1000);
    for (unsigned i = 0; i < row.owners.count; i++)
        row.owners.list[i].id += 1000;
    row.epoch++;
    uint64_t id = 0;
    for (unsigned i = 0; i < row.owners.count; i++)
        id = row.owners.list[i].node == 1 ? row.owners.list[i].id : id;
    assert_int_equal(quorums_add(h->on.groups, place, id, &row, false), 0);
    rig_run(&rig, 100000);
    assert_non_null(quorum_replica(quorums_find(h->on.groups, place)));
    assert_int_equal(p->generation, before + 1);
    client_free(c);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_killed_while_it_begins_anew),
        cmocka_unit_test(test_disks_lost),
        cmocka_unit_test(test_cleared_once),
        cmocka_unit_test(test_old_copy),
        cmocka_unit_test(test_rows_decayed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
