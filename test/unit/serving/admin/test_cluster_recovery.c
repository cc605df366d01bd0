/* How status shows the members' reports of copies, healing and stalled writes. */
#include "handlers/fake_cluster.h"
#include "node/recovery_notes.h"

#define HEALTH_OK              "$6\r\nhealth\r\n$2\r\nok\r\n"
#define N1                     fake_member(0)
#define N2                     fake_member(1)
#define N3                     fake_member(2)
#define TELL(from, shard, ...) tell(from, shard, (struct recovery_note){__VA_ARGS__})

static void hear(uint64_t from, struct slice report)
{
    recovery_notes_decode(node->node->recovery_notes, from, node->mono_us, report);
}

/* A note of no partitions stands for an empty report. */
static void tell(uint64_t from, unsigned shard, struct recovery_note note)
{
    BUFFER_AUTO struct buffer report = {0};
    recovery_list_encode(&(struct recovery_list){&note, note.partitions > 0}, shard, &report);
    hear(from, buffer_slice(&report));
}

static void expect_not(const char *text)
{
    assert_null(strstr(ask_text("CLUSTER STATUS"), text));
}

static unsigned notes_at(uint64_t now_us)
{
    RECOVERY_LIST_AUTO struct recovery_list list =
        recovery_notes_list(node->node->recovery_notes, now_us);
    return list.count;
}

static void test_copies_are_summed(void **state)
{
    TELL(N1, 0, RECOVERY_SNAPSHOT, N3, .partitions = 1, .first = 7, .sent = 1 << 20,
         .total = 4 << 20, .attempt = 3);
    TELL(N2, 0, RECOVERY_SNAPSHOT, N3, .partitions = 99, .total = 2 << 20, .attempt = 1,
         .still = 2);
    TELL(N2, 1, RECOVERY_LOG, N3, .partitions = 1, .first = FAKE_PARTITIONS, .behind = 500);
    expect_in("CLUSTER STATUS", "$8\r\nrecovery\r\n*2\r\n");
    expect_in("CLUSTER STATUS",
              "node n3 gets a snapshot of 100 partitions: 1.0 MiB of about 6.0 MiB, attempt 3; no "
              "progress in 2 partitions\r\n");
    expect_in("CLUSTER STATUS", "node n3 catches up with the cluster log: 500 entries behind\r\n");
    expect_in("CLUSTER STATUS", HEALTH_OK);
    TELL(N2, 0, .partitions = 0);
    expect_in("CLUSTER STATUS", "node n3 gets a snapshot of partition 7: 1.0 MiB of about 4.0 MiB");
    assert_int_equal(notes_at(node->mono_us + RECOVERY_VALID_US - 1), 2);
    assert_int_equal(notes_at(node->mono_us + RECOVERY_VALID_US), 0);
}

static void test_outpaced_node_has_rates_and_remedy(void **state)
{
    TELL(N1, 0, RECOVERY_OUTPACED, N3, .partitions = 1, .sent = 1 << 20, .total = 4 << 20);
    TELL(N2, 1, RECOVERY_OUTPACED, N3, .partitions = 2, .sent = 1 << 20, .total = 2 << 20);
    expect_in("CLUSTER STATUS", "node n3 falls behind in 3 partitions: it copies 2.0 MiB/s, and "
                                "clients write 6.0 MiB/s\r\n");
    expect_in("CLUSTER STATUS", "bytes_total\r\n:0\r\n");
    expect_in("CLUSTER STATUS", "bytes_written_per_s\r\n:6291456\r\n");
    expect_in("CLUSTER STATUS", "node n3 copies more slowly than clients write: check its link");
    node->node->moves_given = true;
    pace_set(&node->node->moves, 1 << 20, node->mono_us);
    expect_in("CLUSTER STATUS", "than clients write: raise move-rate-bytes, check its link");
}

static void test_bad_reports(void **state)
{
    BUFFER_AUTO struct buffer report = {0};
    RECOVERY_LIST_AUTO struct recovery_list list = {0};
    recovery_list_add(&list, &(struct recovery_note){RECOVERY_LAST_COPY, 5, 6, .partitions = -1});
    recovery_list_encode(&list, 0, &report);
    for (size_t len = 0; len < report.len; len++)
        hear(N2, slice_make(report.data, len));
    report.data[0]++; /* another format */
    hear(N2, buffer_slice(&report));
    TELL(N3, 0, RECOVERY_KINDS, N3, .partitions = 1);
    TELL(N3, 1, RECOVERY_UNUSED, N3, .partitions = 1);
    expect_not("recovery");
    report.data[0]--;
    hear(N2, buffer_slice(&report));
    expect_in("CLUSTER STATUS", "node ? can't heal 18446744073709551615 partitions without");
    for (unsigned i = 0; i < RECOVERY_NOTES_MAX + 9; i++)
        TELL(N3, i, RECOVERY_HEALS, i, .partitions = 1);
    assert_int_equal(notes_at(node->mono_us), RECOVERY_NOTES_MAX);
}

static void test_divergence_is_no_catching_up(void **state)
{
    TELL(N2, 0, RECOVERY_LOG, N3, .partitions = 2, .behind = 7);
    expect_in("CLUSTER STATUS", "node n3 catches up with 2 partitions");
    TELL(N3, 0, RECOVERY_DIVERGED, N3, .partitions = 2);
    expect_in("STATUS", "degraded: node n3 has diverged in 2 partitions: it has acknowledged");
    expect_in("CLUSTER STATUS", "export the data of node n3");
    assert_null(strstr(ask_text("CLUSTER STATUS"), "catches up"));
}

static void test_only_failing_writes_degrade_others(void **state)
{
    for (unsigned kind = RECOVERY_NO_COPY; kind < RECOVERY_DIVERGED; kind++) {
        TELL(N2, 0, kind, N2, .partitions = 1);
        expect_in("CLUSTER STATUS", HEALTH_OK);
    }
    TELL(N2, 0, RECOVERY_BLOCKED, N2, .partitions = 2, .first = 9);
    TELL(N3, 0, RECOVERY_STALLED, N3, .partitions = 1, .first = 4);
    expect_in("STATUS", "health      down: writes fail in 3 partitions (first: partition 4)\n");
    TELL(N2, 0, .partitions = 0);
    TELL(N3, 0, RECOVERY_LOG_STALLED, N3, .partitions = 1);
    expect_in("STATUS", "health      degraded: the cluster log is stalled");
    TELL(N3, 0, .partitions = 0);
    expect_in("CLUSTER STATUS", HEALTH_OK);
}

static void test_remedies(void **state)
{
    TELL(N2, 0, RECOVERY_NO_COPY, N2, .partitions = 1);
    TELL(N3, 0, RECOVERY_NO_COPY, N3, .partitions = 1);
    assert_int_equal(count_of(ask_text("CLUSTER STATUS"), "restore a backup"), 1);
    TELL(N2, 0, RECOVERY_NO_ROOM, N2, .partitions = 1);
    expect_in("CLUSTER STATUS", "on node n2 for a second copy of a partition, or replace the node");
    fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    expect_in("CLUSTER STATUS", "on node n2 for a second copy of a partition: ");
    expect_in("CLUSTER STATUS", "CLUSTER REMOVE n3");
    TELL(N2, 0, RECOVERY_LAST_COPY, N2, N3, .partitions = 1);
    expect_in("CLUSTER STATUS", "start node n3 again: it has the only whole copy");
    expect_not("CLUSTER REMOVE");
    fake_reach[2] = CLUSTER_ALIVE;
    fake_publish();
    for (unsigned i = 0; i < node->count; i++)
        node->shards[i].shard->view->peers[1].disk_hung =
            node->shards[i].shard->view->peers[1].unwritable = true;
    expect_in("CLUSTER STATUS", "keep the data directory of node n3, which may have the only copy");
    expect_not("CLUSTER REMOVE");
}

static void test_damaged_node_is_kept(void **state)
{
    node->node->damaged_files = 1;
    TELL(N2, 0, RECOVERY_HEALS, N2, .partitions = 1);
    expect_in("CLUSTER STATUS", "remove it from the cluster");
    TELL(N1, 0, RECOVERY_HEALS, N1, .partitions = 1);
    expect_not("remove it from the cluster");
    TELL(N1, 0, .partitions = 0);
    fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    expect_not("remove it from the cluster");
    expect_in("CLUSTER STATUS", "check this node's disk, and keep its data directory");
}

static void test_last_whole_copy_stays(void **state)
{
    static const char up[] = "node n3 has the only whole copy of rows that are damaged on node n2: "
                             "wait until they have healed";
    expect_in("CLUSTER SAFE-TO-STOP n3", "+OK");
    TELL(N2, 0, RECOVERY_ONE_COPY, N2, N3, .partitions = 1);
    expect_in("CLUSTER SAFE-TO-STOP n3", up);
    expect_in("CLUSTER SAFE-TO-STOP n2", "+OK");
    expect_in("CLUSTER REMOVE n3", up);
    expect_in("CLUSTER REMOVE n3 FORCE", up);
    fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    TELL(N2, 0, RECOVERY_LAST_COPY, N2, N3, .partitions = 1);
    expect_in("CLUSTER SAFE-TO-STOP n3", "+OK");
    expect_in("CLUSTER REMOVE n3", "start it again. If it is gone for good, FORCE removes it");
    expect_in("CLUSTER REMOVE n3 FORCE", "+OK");
}

static void test_last_copy_is_not_replaced(void **state)
{
    node->node->damaged_files = 1;
    TELL(N2, 0, RECOVERY_ONE_COPY, N2, N1, .partitions = 1);
    expect_not("remove it from the cluster");
    TELL(N1, 0, RECOVERY_NO_ROOM, N1, .partitions = 1);
    expect_not("replace the node");
    TELL(N2, 0, .partitions = 0);
    expect_in("CLUSTER STATUS", "replace the node");
    TELL(N1, 1, RECOVERY_NO_COPY, N1, .partitions = 1);
    expect_not("replace the node");
}

static void test_move_waits(void **state)
{
    TELL(N2, 0, RECOVERY_MOVE_WAITS, N3, .partitions = 1, .first = 7);
    expect_in("CLUSTER STATUS", "node n3 keeps partition 7 until another copy is whole");
    expect_in("CLUSTER STATUS", "keep node n3: its moves wait until damaged rows have healed");
}

static void test_survivor(void **state)
{
    fake_reach[1] = CLUSTER_DEAD;
    fake_reach[2] = CLUSTER_SUSPECT;
    fake_publish();
    expect_not("found-anew");
    fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    expect_in("CLUSTER STATUS", "keep all data directories: found-anew starts a new cluster");
}

static void test_removed_with_replicas(void **state)
{
    for (unsigned i = 0; i < node->count; i++)
        node->shards[i].shard->view->removed = true;
    expect_in("CLUSTER STATUS", "copy its data directory before you empty it");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        THREE(test_copies_are_summed),
        THREE(test_outpaced_node_has_rates_and_remedy),
        THREE(test_divergence_is_no_catching_up),
        THREE(test_bad_reports),
        THREE(test_only_failing_writes_degrade_others),
        THREE(test_remedies),
        THREE(test_damaged_node_is_kept),
        THREE(test_last_whole_copy_stays),
        THREE(test_last_copy_is_not_replaced),
        THREE(test_move_waits),
        THREE(test_survivor),
        THREE(test_removed_with_replicas),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
