/* Events and keyspace sizes on the status page, in a fake cluster. */
#include "cluster/status/cluster_events.h"
#include "cluster/status/cluster_usage.h"
#include "handlers/fake_cluster.h"
#include "node/recovery_notes.h"

#define BEGIN_MS UINT64_C(1700000000000)

static struct cluster_events *events;
static uint64_t passed_s;
static unsigned checked; /* number of events already checked */

static struct cluster_view *view(void)
{
    return node->shards[0].shard->view;
}

static void look(uint64_t after_s)
{
    passed_s += after_s;
    cluster_events_look(events, node->node, view(), passed_s * 1000000, BEGIN_MS + passed_s * 1000);
}

/* Checks the events since the last call, oldest first. */
static void expect_news(const char *wanted)
{
    BUFFER_AUTO struct buffer news = {0};
    unsigned count = 0;
    while (cluster_events_at(events, count) != NULL)
        count++;
    for (unsigned i = count - checked; i-- > 0;)
        buffer_printf(&news, "%s: %s. ", cluster_events_at(events, i)->kind,
                      cluster_events_at(events, i)->text);
    buffer_append_u8(&news, 0);
    checked = count;
    assert_string_equal((const char *)news.data, wanted);
}

static void begin(bool member)
{
    events = cluster_events_create(member);
    passed_s = checked = 0;
    look(0);
}

static void set_reach(unsigned member, enum cluster_reach reach)
{
    fake_reach[member] = reach;
    fake_publish();
}

static void test_failures(void **state)
{
    begin(false);
    expect_news("member: This node started. member: This node entered a cluster of 3 members. ");
    set_reach(2, CLUSTER_SUSPECT);
    look(1);
    set_reach(2, CLUSTER_ALIVE);
    look(1);
    expect_news("");
    assert_int_equal(cluster_events_absence(events, fake_member(2)).since_ms, 0);

    set_reach(2, CLUSTER_SUSPECT);
    look(8);
    set_reach(2, CLUSTER_DEAD);
    look(5);
    look(100);
    set_reach(2, CLUSTER_UNKNOWN); /* gossip has forgotten n3 */
    look(100);
    expect_news("failure: Node n3 was declared dead. ");
    struct cluster_absence absence = cluster_events_absence(events, fake_member(2));
    assert_int_equal(absence.since_ms, BEGIN_MS + 10000);
    assert_false(absence.or_earlier);
    set_reach(2, CLUSTER_ALIVE);
    view()->peers[0].boot = 1;
    look(95);
    expect_news("recovery: Node n3 is back after 5 min. ");

    view()->peers[0].boot = 2;
    view()->peers[1].disk_short = true;
    look(1);
    look(1);
    expect_news("member: Node n2 restarted. failure: Node n3 has a full disk. ");
    set_reach(1, CLUSTER_LEFT);
    look(1);
    expect_news("member: Node n2 shut down. recovery: Node n3 has disk space again. ");
    cluster_events_free(events);
}

static void test_down_before_the_start(void **state)
{
    set_reach(2, CLUSTER_UNKNOWN);
    begin(true);
    assert_true(cluster_events_absence(events, fake_member(2)).or_earlier);
    set_reach(2, CLUSTER_ALIVE);
    look(30);
    expect_news("member: This node started. recovery: Node n3 is back after at least 30 s. ");
    cluster_events_free(events);
}

/* n2 reports that it heals some partitions, and when it last healed one. 0: no such note. */
static void tell_healing(uint64_t partitions, uint64_t healed_ms)
{
    struct recovery_note notes[] = {
        {.kind = RECOVERY_HEALS, .node = fake_member(1), .partitions = partitions},
        {.kind = RECOVERY_HEALED, .node = fake_member(1), .partitions = 1, .healed_ms = healed_ms}};
    const struct recovery_list list = {notes + (partitions == 0),
                                       (partitions != 0) + (healed_ms != 0)};
    BUFFER_AUTO struct buffer report = {0};
    recovery_list_encode(&list, 0, &report);
    recovery_notes_decode(node->node->recovery_notes, fake_member(1), passed_s * 1000000,
                          buffer_slice(&report));
    look(1);
}

static void test_healing(void **state)
{
    begin(true);
    tell_healing(2, 0);
    tell_healing(0, 0); /* it restarts, and finds the damage again */
    tell_healing(2, 0);
    tell_healing(1, 500);
    expect_news("member: This node started. failure: Node n2 has found damaged rows. ");
    tell_healing(0, 600);
    tell_healing(0, 600);
    expect_news("recovery: Node n2 has healed its damaged rows. ");
    tell_healing(0, 700); /* found and healed between two reports */
    expect_news("recovery: Node n2 has healed its damaged rows. ");
    cluster_events_free(events);
}

/* Completes all moves, and returns their number. */
static unsigned finish_moves(void)
{
    unsigned moved = 0, before;
    do {
        before = moved;
        fake_drive(64);
        for (unsigned p = 0; p < FAKE_PARTITIONS; p++) {
            const struct ring_row *row = ring_map_row(cluster_state_map(fake_state), 0, p);
            static const uint8_t stages[] = {RING_JOINT, RING_CLEANUP, RING_SETTLED};
            moved += row->stage != RING_SETTLED;
            for (unsigned i = 0; i < 3 && row->stage != RING_SETTLED; i++) {
                struct cluster_command c = {
                    .code = CLUSTER_STEP,
                    .step = {.partition = (uint16_t)p, .epoch = row->epoch, .stage = stages[i]}};
                assert_int_equal(fake_apply(&c).st, 0);
                row = ring_map_row(cluster_state_map(fake_state), 0, p);
            }
        }
    } while (moved > before);
    fake_publish();
    return moved;
}

static void test_join_and_leave(void **state)
{
    begin(true);
    fake_add(3);
    fake_drive(2);
    fake_publish();
    look(1);
    look(60); /* the moves are stalled */
    expect_news("member: This node started. member: Node n4 joined the cluster. move: Partitions "
                "began to move. ");
    char moved[64];
    snprintf(moved, sizeof(moved), "move: %u partitions moved in 61 s. ", finish_moves());
    look(1);
    look(1);
    expect_news("");
    look(2);
    expect_news(moved);

    struct cluster_command mark = {.code = CLUSTER_MARK,
                                   .mark = {.node = fake_member(3), .state = RING_LEAVING}};
    assert_int_equal(fake_apply(&mark).st, 0);
    fake_publish();
    look(1);
    expect_news("member: Node n4 began to leave the cluster. ");
    finish_moves();
    struct cluster_command forget = {.code = CLUSTER_FORGET, .forget = {.node = fake_member(3)}};
    if (cluster_state_member(fake_state, fake_member(3)) != NULL)
        assert_int_equal(fake_apply(&forget).st, 0);
    fake_publish();
    look(1);
    expect_news("move: Partitions began to move. member: Node n4 is no longer a member. ");
    cluster_events_free(events);
}

/* Backup events carry the time of their report, even if it predates the node's start. */
static void test_backups(void **state)
{
    uint64_t *values = node->node->backups.values;
    values[NODE_BACKUPS_TOLD_MS] = BEGIN_MS - 5000;
    values[NODE_BACKUPS_KEYS] = 7;
    values[NODE_BACKUPS_BYTES] = 2048;
    values[NODE_BACKUPS_FAILED_MS] = BEGIN_MS - 9000;
    begin(true);
    look(1);
    expect_news("failure: A backup failed. backup: A backup stored 7 keys in 2.0 KiB. member: This "
                "node started. ");
    for (unsigned i = 1; i <= 2 * CLUSTER_EVENTS_MAX; i++) {
        values[NODE_BACKUPS_TOLD_MS] = BEGIN_MS + i;
        look(1);
    }
    assert_int_equal(cluster_events_at(events, 0)->at_ms, BEGIN_MS + 2 * CLUSTER_EVENTS_MAX);
    assert_int_equal(cluster_events_at(events, CLUSTER_EVENTS_MAX - 1)->at_ms,
                     BEGIN_MS + CLUSTER_EVENTS_MAX + 1);
    assert_null(cluster_events_at(events, CLUSTER_EVENTS_MAX));
    cluster_events_free(events);
}

/* --- sizes --- */

static struct cluster_keyspace keyspace_zero(void)
{
    return *cluster_state_place(view()->state, 0);
}

static struct cluster_usage usage_of(struct cluster_keyspace k)
{
    const struct cluster_facts f = {.view = view(), .node = node->node, .now_us = 2};
    return cluster_usage(&f, &k);
}

static bool owns(unsigned member, unsigned partition)
{
    return ring_set_has_node(&cluster_view_row(view(), partition)->owners, fake_member(member));
}

/* Delivers a member's usage report through the encoder and decoder. */
static void report(unsigned member, uint64_t keys)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct node_load sent = {.has_usage = 1}, *load = &node->node->loads[member];
    cluster_usage_store(&sent, 0,
                        (struct node_usage){keyspace_zero().incarnation, keys, 10 * keys, 0});
    cluster_usage_encode(&sent, &bytes);
    for (size_t len = 0; len < bytes.len; len++) {
        load->has_usage = 1;
        cluster_usage_decode(slice_make(bytes.data, len), load);
        assert_false(load->has_usage);
    }
    cluster_usage_decode(buffer_slice(&bytes), load);
    if (member == 0) /* this node's own usage has an incarnation also without keys */
        cluster_usage_store(load, 0, sent.usage[0]);
    cluster_usage_note_local(load, &node->node->loads[0]);
    load->node = fake_member(member);
    load->told_us = 1;
}

/* The first `members` members report `keys` in each partition. */
static void report_evenly(unsigned members, uint64_t keys)
{
    for (unsigned m = 0; m < members; m++) {
        unsigned owned = 0;
        for (unsigned p = 0; p < FAKE_PARTITIONS; p++)
            owned += owns(m, p);
        report(m, owned * keys);
    }
}

static void test_usage(void **state)
{
    assert_false(usage_of(keyspace_zero()).known);
    report(0, 1000);
    report(1, 900); /* staler than this node's own count */
    assert_int_equal(usage_of(keyspace_zero()).keys, 1000);

    fake_add(3);
    finish_moves();
    for (unsigned m = 0; m < 4; m++) { /* partition p has p keys */
        uint64_t keys = 0;
        for (unsigned p = 0; p < FAKE_PARTITIONS; p++)
            keys += owns(m, p) ? p : 0;
        report(m, keys);
    }
    const uint64_t all = FAKE_PARTITIONS * (FAKE_PARTITIONS - 1) / 2;
    struct cluster_usage u = usage_of(keyspace_zero());
    assert_true(u.known && !u.estimated);
    assert_int_equal(u.keys, all);
    assert_int_equal(u.bytes, 10 * all);
    set_reach(3, CLUSTER_DEAD);
    u = usage_of(keyspace_zero());
    assert_true(u.estimated);
    assert_int_equal(u.keys, all);
    node->node->loads[3].told_us = 0; /* it has never reported to this node */
    assert_in_range(usage_of(keyspace_zero()).keys, all * 8 / 10, all * 12 / 10);
    for (unsigned p = 0; p < FAKE_PARTITIONS; p++) { /* a hash tag puts all keys into one */
        for (unsigned m = 0; m < 4; m++)
            report(m, owns(m, p) ? 3200 : 0);
        assert_int_equal(usage_of(keyspace_zero()).keys, 3200);
    }
    for (uint64_t before = 0; before <= 100; before += 100) { /* evenly spread keys come and go */
        report_evenly(4, before);
        for (uint64_t after = 0; after <= 1000; after += 50) {
            report_evenly(3, after);
            assert_int_equal(usage_of(keyspace_zero()).keys, after * FAKE_PARTITIONS);
            assert_int_equal(usage_of(keyspace_zero()).bytes, 10 * after * FAKE_PARTITIONS);
        }
    }

    struct cluster_keyspace k = keyspace_zero();
    unsigned home = 0;
    while (owns(0, home))
        home++;
    k.home = slot_home(home); /* only other nodes own this partition, and one of them is dead */
    report(1, 55);
    report(2, 55);
    u = usage_of(k);
    assert_true(u.known && !u.estimated);
    assert_int_equal(u.keys, 55);
    k.incarnation++; /* flushed */
    assert_int_equal(usage_of(k).keys, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        THREE(test_failures),       THREE(test_down_before_the_start),
        THREE(test_join_and_leave), THREE(test_backups),
        THREE(test_usage),          THREE(test_healing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
