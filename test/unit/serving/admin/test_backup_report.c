/* BACKUP REPORT: how nodes then show the last backup, standalone and in a cluster. */
#include "cluster/view/cluster_backups.h"
#include "handlers/fake_cluster.h"

#define MOMENT "1699999000000" /* 16 min 40 s before the fake clock starts */

static void make(const char *moment)
{
    char line[100];
    snprintf(line, sizeof(line), "BACKUP REPORT MADE %s 1040 3221225472 4200\r\n", moment);
    fake_expect(client, line, "+OK\r\n");
}

/* The status line for each state: no backup, made, failed, made again, test-restored. */
static void test_says(void **state)
{
    expect_in("STATUS", "\nbackup      none yet\n");
    fake_expect(client, "BACKUP REPORT FAILED\r\n", "+OK\r\n");
    expect_in("STATUS", "\nbackup      FAILED 0 min ago; there is none yet\n");
    node->wall_ms += 1000;
    make(MOMENT);
    expect_in("STATUS", "\nbackup      16 min ago (2023-11-14 21:56 UTC), 1 040 keys, 3.0 GiB; "
                        "writes waited for 4.2 ms; never test-restored\n");
    fake_expect(client, "BACKUP REPORT VERIFIED " MOMENT "\r\n", "+OK\r\n");
    expect_in("STATUS", "; test-restored\n");
    node->wall_ms += 3 * 3600000;
    fake_expect(client, "BACKUP REPORT FAILED\r\n", "+OK\r\n");
    expect_in("STATUS", "\nbackup      FAILED 0 min ago; the last good one: 3 h ago (");
    expect_in("INFO torc", "\r\nbackup_moment_ms:" MOMENT "\r\nbackup_verified_ms:" MOMENT
                           "\r\nbackup_failed:1\r\n");
}

/* A slow verification counts even after newer backups. Another cluster's backup is refused. */
static void test_verified_late(void **state)
{
    make(MOMENT);
    for (unsigned i = 1; i <= 4; i++) {
        char moment[24];
        snprintf(moment, sizeof(moment), "169999900000%u", i);
        make(moment);
    }
    fake_expect(client, "BACKUP REPORT VERIFIED 1699999000002\r\n", "+OK\r\n");
    fake_expect(client, "BACKUP REPORT VERIFIED " MOMENT "\r\n", "+OK\r\n");
    expect_in("INFO torc", "\r\nbackup_verified_ms:1699999000002\r\n"); /* never decreases */
    make("1699999000005");
    static const char unknown[] = "-ERR that backup is not among the last five of these nodes\r\n";
    fake_expect(client, "BACKUP REPORT VERIFIED " MOMENT "\r\n", unknown);
    fake_expect(client, "BACKUP REPORT VERIFIED 7\r\n", unknown);
}

/* The latest verification counts, whether it only read the backup or also restored it. */
static void test_verify_failed(void **state)
{
    make(MOMENT);
    expect_in("INFO torc", "\r\nbackup_verify_failed:0\r\n");
    for (unsigned i = 0; i < 2; i++) {
        node->wall_ms += 1000;
        fake_expect(client, "BACKUP REPORT FAILED VERIFY\r\n", "+OK\r\n");
        expect_in("STATUS", "test-restored; `torc backup verify` FAILED 0 min ago\n");
        expect_in("INFO torc", "\r\nbackup_failed:0\r\nbackup_verify_failed:1\r\n");
        node->wall_ms += 1000;
        fake_expect(client,
                    i == 0 ? "BACKUP REPORT CHECKED " MOMENT "\r\n"
                           : "BACKUP REPORT VERIFIED " MOMENT "\r\n",
                    "+OK\r\n");
        expect_in("STATUS", i == 0 ? "; never test-restored\n" : "; test-restored\n");
        expect_in("INFO torc", "\r\nbackup_verify_failed:0\r\n");
    }
    fake_expect(client, "BACKUP REPORT FAILED VERIFY\r\n", "+OK\r\n");
    fake_expect(client, "BACKUP REPORT CHECKED 7\r\n", /* a foreign backup changes nothing */
                "-ERR that backup is not among the last five of these nodes\r\n");
}

/* An archive is overdue after two intervals plus five minutes, unless it was reported as ended. A
 * manually marked point does not affect that. */
static void test_points(void **state)
{
    fake_expect(client, "BACKUP REPORT ENDED\r\nBACKUP REPORT MARKED " MOMENT "\r\n",
                "+OK\r\n+OK\r\n");
    expect_in("STATUS",
              "\npoints      not archived; the last one 16 min ago (2023-11-14 21:56 UTC)\n");
    expect_in("INFO torc", "\r\nbackup_point_ms:" MOMENT "\r\nbackup_point_due_ms:0\r\n");
    fake_expect(client, "BACKUP REPORT ARCHIVED 1700000000000 60000\r\n", "+OK\r\n");
    expect_in("STATUS", "\npoints      archived until 0 min ago (2023-11-14 22:13 UTC)\n");
    node->wall_ms += 420000;
    expect_in("STATUS", "\npoints      archived until 7 min ago (");
    node->wall_ms++;
    fake_expect(client, "BACKUP REPORT MARKED 1700000300000\r\n", "+OK\r\n");
    expect_in("STATUS", "\npoints      `torc backup archive` STOPPED; the last one 2 min ago (");
    expect_in("INFO torc", "\r\nbackup_point_ms:1700000300000\r\n"
                           "backup_point_due_ms:1700000420000\r\n");
    fake_expect(client, "BACKUP REPORT ENDED\r\n", "+OK\r\n");
    expect_in("STATUS", "\npoints      not archived; the last one 2 min ago (");
}

/* Status shows a restore until that same restore ends or the operator dismisses it. */
static void test_restore(void **state)
{
    static const char *const ends[] = {"BACKUP REPORT RESTORED 7\r\n",
                                       "BACKUP REPORT DISMISSED\r\n"};
    for (size_t i = 0; i < ARRAY_SIZE(ends); i++) {
        fake_expect(client, "BACKUP REPORT RESTORING " MOMENT " 7\r\n", "+OK\r\n");
        fake_expect(client, "BACKUP REPORT RESTORED 8\r\n", "+OK\r\n");
        expect_in(
            "STATUS",
            "degraded: a restore of all keys of 2023-11-14 21:56:40.000 UTC has not finished");
        expect_in("STATUS", "as they are: BACKUP REPORT DISMISSED\n");
        expect_in("INFO torc",
                  "\r\nrestore_unfinished:1\r\nrestore_moment_ms:" MOMENT "\r\nrestore_id:7\r\n");
        fake_expect(client, ends[i], "+OK\r\n");
        expect_in("INFO torc", "\r\nrestore_unfinished:0\r\n");
    }
    fake_expect(client, "BACKUP REPORT RESTORING " MOMENT " 7 SOME\r\n", "+OK\r\n");
    expect_in("STATUS", "a restore of selected keys of ");
}

static void test_archive_failed(void **state)
{
    fake_expect(client, "BACKUP REPORT FAILED ARCHIVE\r\n", "+OK\r\n"); /* no archive was running */
    expect_in("INFO torc", "\r\nbackup_point_due_ms:0\r\n");
    fake_expect(client,
                "BACKUP REPORT ARCHIVED 1700000000000 60000\r\nBACKUP REPORT FAILED ARCHIVE\r\n",
                "+OK\r\n+OK\r\n");
    expect_in("STATUS",
              "\npoints      `torc backup archive` STOPPED with an error; the last one 0 min");
    expect_in("STATUS", "\nbackup      none yet\n");
    expect_in("INFO torc", "\r\nbackup_point_due_ms:1699999999999\r\n");
    fake_expect(client, "BACKUP REPORT ARCHIVED 1700000000000 60000\r\n", "+OK\r\n");
    expect_in("STATUS", "\npoints      archived until 0 min ago");
    fake_expect(client, "BACKUP REPORT FAILED ARCHIVE\r\nBACKUP REPORT ENDED\r\n",
                "+OK\r\n+OK\r\n");
    expect_in("STATUS", "\npoints      not archived; the last one 0 min");
}

static void test_bad_input(void **state)
{
    static const char *const lines[] = {
        "BACKUP REPORT MADE 1 2 3\r\n",  "BACKUP REPORT MADE 1 2 3 4 5\r\n",
        "BACKUP REPORT VERIFIED\r\n",    "BACKUP REPORT FAILED 1\r\n",
        "BACKUP REPORT SOMETHING\r\n",   "BACKUP REPORT CHECKED\r\n",
        "BACKUP REPORT ARCHIVED 1\r\n",  "BACKUP REPORT MARKED 1 2\r\n",
        "BACKUP REPORT ENDED 1\r\n",     "BACKUP REPORT FAILED VERIFY 1\r\n",
        "BACKUP REPORT RESTORING 1\r\n", "BACKUP REPORT RESTORING 1 2 3\r\n",
        "BACKUP REPORT RESTORED\r\n",    "BACKUP REPORT DISMISSED 1\r\n",
    };
    for (size_t i = 0; i < ARRAY_SIZE(lines); i++)
        fake_expect(client, lines[i], "-ERR syntax error\r\n");
    fake_expect(client, "BACKUP REPORT MADE 0 2 3 4\r\nBACKUP REPORT MADE 1 -2 3 4\r\n",
                "-ERR value is out of range, value must between 1 and 9223372036854775807\r\n"
                "-ERR value is out of range, value must between 0 and 9223372036854775807\r\n");
    expect_in("BACKUP REPORT ARCHIVED 1 0", "-ERR value is out of range");
    expect_in("BACKUP REPORT ARCHIVED 1 86400001", "-ERR value is out of range");
    expect_in("STATUS", "\nbackup      none yet\n");
    expect_in("INFO torc", "\r\nbackup_point_ms:0\r\nbackup_point_due_ms:0\r\n");
}

/* Reports go into the cluster log. Until the first one, the node's standalone report applies. */
static void test_cluster(void **state)
{
    cluster_backups_keep(node->node, NODE_BACKUPS_MADE, slice_str("moment=" MOMENT " keys=7"));
    expect_in("CLUSTER STATUS", "16 min ago (2023-11-14 21:56 UTC), 7 keys, ");
    make("1699999999999");
    assert_string_equal(cluster_state_setting(fake_state, "backup.made"),
                        "moment=1699999999999 told=1700000000000 keys=1040 bytes=3221225472 "
                        "still=4200 before=" MOMENT);
    expect_in("CLUSTER STATUS", "$9\r\nmoment_ms\r\n:1699999999999\r\n$4\r\nkeys\r\n:1040\r\n");
    expect_in("STATUS", "\nbackup      0 min ago (");
    fake_expect(client, "BACKUP REPORT VERIFIED " MOMENT "\r\n", "+OK\r\n");
    expect_in("CLUSTER STATUS", "$11\r\nverified_ms\r\n:" MOMENT "\r\n");
    fake_expect(client, "BACKUP REPORT ARCHIVED 1699999940000 60000\r\n", "+OK\r\n");
    assert_string_equal(cluster_state_setting(fake_state, "backup.archived"),
                        "moment=1699999940000 every=60000");
    expect_in("CLUSTER STATUS",
              "points_say\r\n$47\r\narchived until 1 min ago (2023-11-14 22:12 UTC)\r\n");
    fake_log.answer = ST_CLOSED;
    expect_in("BACKUP REPORT FAILED", "-CLUSTERDOWN the cluster log has no leader");
}

/* Parsing tolerates fields of future builds and empty values. */
static void test_texts(void **state)
{
    char text[CLUSTER_BACKUPS_TEXT_BYTES];
    struct node_backups b;
    cluster_backups_keep(node->node, NODE_BACKUPS_MADE,
                         slice_str("colour=red  keys=x moment=12 told= bytes=5"));
    b = cluster_backups(node->node, NULL);
    cluster_backups_format(&b, NODE_BACKUPS_MADE, text);
    assert_string_equal(text, "moment=12 bytes=5");
    for (unsigned i = 0; i < NODE_BACKUPS_VALUES; i++)
        b.values[i] = INT64_MAX;
    cluster_backups_format(&b, NODE_BACKUPS_MADE, text); /* writes as many fields as fit */
    cluster_backups_keep(node->node, NODE_BACKUPS_MADE, slice_str(text));
    assert_int_equal(cluster_backups(node->node, NULL).values[NODE_BACKUPS_STILL_US], INT64_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        ALONE(test_says),           ALONE(test_verified_late), ALONE(test_verify_failed),
        ALONE(test_points),         ALONE(test_bad_input),     THREE(test_cluster),
        ALONE(test_texts),          ALONE(test_restore),       THREE(test_restore),
        ALONE(test_archive_failed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
