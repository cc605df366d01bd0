/* KEYSPACE, standalone and in a fake cluster with fake key counts. Also covers quorum keyspaces in
 * the output of CLUSTER commands, and consistency levels. */
#include "handlers/fake_relay.h"

#define NO_READS "$4\r\nhits\r\n:0\r\n$6\r\nmisses\r\n:0\r\n$11\r\nhit_percent\r\n$-1\r\n"

static void test_keyspaces(void **state)
{
    node->group->relay = &part_ops;
    fake_expect(client, "KEYSPACE CREATE 7\r\nKEYSPACE CREATE 7\r\nKEYSPACE LIST\r\n",
                "+OK\r\n-ERR the keyspace exists already\r\n*2\r\n$1\r\n0\r\n$1\r\n7\r\n");
    fake_expect(client,
                "KEYSPACE CREATE 8 TTL 5 ttl 6\r\nKEYSPACE CREATE 8 MODE strong MODE strong\r\n"
                "KEYSPACE CREATE 8 REPLICAS 3 TTL 5 REPLICAS 1\r\n",
                "-ERR TTL is given twice\r\n-ERR MODE is given twice\r\n"
                "-ERR REPLICAS is given twice\r\n");
    fake_expect(client,
                "KEYSPACE CREATE or/ders\r\nKEYSPACE CREATE orders REPLICAS 2\r\n"
                "KEYSPACE CREATE orders MODE quorum\r\nKEYSPACE CREATE orders TTL -5\r\n"
                "KEYSPACE CREATE orders TOGETHER\r\n"
                "KEYSPACE CREATE orders REPLICAS 3 MODE strong TTL 50\r\n",
                "-ERR the name of a keyspace has 1 to 64 letters, digits, . _ : and -\r\n"
                "-ERR node n1 does not know feature 8: upgrade it first\r\n"
                "-ERR node n1 does not know feature 12: upgrade it first\r\n"
                "-ERR TTL is a number of seconds, 0 for none, 1000000000 at most\r\n"
                "-ERR syntax error\r\n+OK\r\n");
    fake_expect(
        client,
        "KEYSPACE ALTER 7 REPLICAS 2\r\nKEYSPACE ALTER 7 REPLICAS 2 TOGETHER\r\n"
        "KEYSPACE ALTER 7 TOGETHER x\r\nKEYSPACE ALTER 9 REPLICAS 2\r\n"
        "KEYSPACE ALTER orders TTL 7\r\n",
        "-ERR keyspace 7 shares its replicas with 2 more: all change with TOGETHER; or create "
        "another one with REPLICAS 2, and copy\r\n+OK\r\n-ERR syntax error\r\n"
        "-ERR there is no keyspace '9': KEYSPACE LIST shows them\r\n+OK\r\n");
    fake_expect(client, "KEYSPACE DROP 7\r\nKEYSPACE DROP 0\r\nKEYSPACE LIST\r\n",
                "-ERR keyspaces 0 to 15 can't be dropped, as SELECT uses them: flush it instead\r\n"
                "-ERR keyspaces 0 to 15 can't be dropped, as SELECT uses them: flush it instead\r\n"
                "*3\r\n$1\r\n0\r\n$1\r\n7\r\n$6\r\norders\r\n");
    fake_expect(
        client, "KEYSPACE INFO orders\r\n",
        "*22\r\n$4\r\nname\r\n$6\r\norders\r\n$2\r\nid\r\n:3\r\n$11\r\nincarnation\r\n:3\r\n"
        "$4\r\nmode\r\n$6\r\nstrong\r\n$15\r\nreplicas_wanted\r\n:2\r\n"
        "$17\r\nreplicas_possible\r\n:2\r\n$3\r\nttl\r\n:7\r\n$4\r\nkeys\r\n:5\r\n" NO_READS);
    fake_expect(client, "KEYSPACE USE orders\r\n", "+OK\r\n");
    expect_in("CLIENT INFO", " db=16 ");
    fake_expect(client, "KEYSPACE DROP orders\r\nPING\r\n", "+OK\r\n+PONG\r\n");
    expect_in("KEYSPACE USE orders", "-ERR there is no keyspace 'orders'");
    expect_in("GET k", "-NOKEYSPACE ");
    fake_expect(client, "KEYSPACE USE 7\r\n", "+OK\r\n");
    expect_in("CLIENT INFO", " db=7 ");
}

static void allow_quorum(void)
{
    node->group->relay = &part_ops;
}

/* A cluster setting forbids new quorum keyspaces. Existing ones stay. */
static void test_quorum_forbidden(void **state)
{
    allow_quorum();
    fake_expect(
        client,
        "KEYSPACE CREATE q MODE quorum\r\nCLUSTER SET quorum-keyspaces no\r\n"
        "KEYSPACE CREATE r MODE quorum\r\nKEYSPACE CREATE s\r\nKEYSPACE LIST\r\n",
        "+OK\r\n+OK\r\n-ERR keyspaces of MODE quorum are forbidden in this cluster: CLUSTER "
        "SET quorum-keyspaces yes allows them\r\n+OK\r\n"
        "*3\r\n$1\r\n0\r\n$1\r\nq\r\n$1\r\ns\r\n");
    fake_expect(client, "CLUSTER SET quorum-keyspaces yes\r\nKEYSPACE CREATE r MODE quorum\r\n",
                "+OK\r\n+OK\r\n");
}

/* KEYSPACE CREATE replies only once the keyspace is usable. */
static void test_quorum_owned(void **state)
{
    allow_quorum();
    fake_log.undriven = true;
    fake_expect(client, "KEYSPACE CREATE q MODE quorum\r\n", "");
    fake_sleep(client, 3000);
    assert_int_equal(client->out.len, 0);
    fake_drive(0);
    fake_publish();
    fake_sleep(client, 3000);
    assert_true(slice_equal(buffer_slice(&client->out), slice_str("+OK\r\n")));
}

static void test_quorum_keyspaces(void **state)
{
    allow_quorum();
    fake_expect(client,
                "KEYSPACE CREATE q MODE quorum READ 4\r\nKEYSPACE CREATE q MODE quorum WRITE 0\r\n"
                "KEYSPACE CREATE q MODE quorum REPLICAS 4\r\nKEYSPACE CREATE q READ 1\r\n"
                "KEYSPACE CREATE q MODE quorum READ 1 READ 1\r\n",
                "-ERR READ 4 is more than the 3 replicas of keyspace q\r\n"
                "-ERR WRITE is a number of replicas, from 1 to REPLICAS\r\n"
                "-ERR 4 replicas are more than the 3 members\r\n"
                "-ERR READ and WRITE are for keyspaces of MODE quorum\r\n"
                "-ERR READ is given twice\r\n");
    fake_expect(client, "KEYSPACE CREATE q MODE quorum TTL 9\r\nKEYSPACE INFO q\r\n",
                "+OK\r\n*28\r\n$4\r\nname\r\n$1\r\nq\r\n$2\r\nid\r\n:2\r\n"
                "$11\r\nincarnation\r\n:2\r\n$4\r\nmode\r\n$6\r\nquorum\r\n"
                "$15\r\nreplicas_wanted\r\n:3\r\n$17\r\nreplicas_possible\r\n:3\r\n"
                "$3\r\nttl\r\n:9\r\n$4\r\nkeys\r\n:5\r\n$4\r\nread\r\n:2\r\n"
                "$5\r\nwrite\r\n:2\r\n$7\r\npromise\r\n$174\r\n"
                "A read shows every write that was acknowledged before it, or a newer one. "
                "Of two writes, one after the other, the later one wins. "
                "Reads wait for 2 of 3 replicas, writes for 2\r\n" NO_READS);
    fake_expect(
        client,
        "KEYSPACE ALTER q READ 1 WRITE 1\r\nKEYSPACE ALTER q MODE strong\r\n"
        "KEYSPACE ALTER 0 READ 1\r\nKEYSPACE ALTER q WRITE 4\r\nKEYSPACE ALTER q READ\r\n",
        "+OK\r\n-ERR the MODE of a keyspace stays as it is: create another one, and copy with "
        "torc export and torc import\r\n"
        "-ERR READ and WRITE are for keyspaces of MODE quorum: 0 is strong\r\n"
        "-ERR WRITE 4 is more than the 3 replicas of keyspace q\r\n"
        "-ERR wrong number of arguments for 'keyspace|alter' command\r\n");
    expect_in("KEYSPACE ALTER q REPLICAS 2", "+OK");
    expect_in("KEYSPACE ALTER q REPLICAS 3", "+OK");
    fake_expect(client, "KEYSPACE ALTER q REPLICAS 3\r\n", "+OK\r\n");
    expect_in("KEYSPACE INFO q", "A read may show an old value, as READ + WRITE is not above");
    expect_in("KEYSPACE INFO q", "the earlier one may win where clocks differ");
    fake_expect(client, "KEYSPACE LIST DETAILS\r\nKEYSPACE LIST\r\nKEYSPACE LIST x\r\n",
                "*2\r\n*12\r\n$4\r\nname\r\n$1\r\n0\r\n$4\r\nmode\r\n$6\r\nstrong\r\n"
                "$8\r\nreplicas\r\n:3\r\n$4\r\nread\r\n$-1\r\n$5\r\nwrite\r\n$-1\r\n"
                "$3\r\nttl\r\n:0\r\n"
                "*12\r\n$4\r\nname\r\n$1\r\nq\r\n$4\r\nmode\r\n$6\r\nquorum\r\n"
                "$8\r\nreplicas\r\n:3\r\n$4\r\nread\r\n:1\r\n$5\r\nwrite\r\n:1\r\n"
                "$3\r\nttl\r\n:9\r\n*2\r\n$1\r\n0\r\n$1\r\nq\r\n-ERR syntax error\r\n");
    fake_expect(client, "KEYSPACE DROP q\r\nKEYSPACE LIST\r\n", "+OK\r\n*1\r\n$1\r\n0\r\n");
}

/* A quorum keyspace's partitions are placed, and are not reported as leaderless. */
static void test_quorum_has_no_leaders(void **state)
{
    allow_quorum();
    fake_expect(client, "KEYSPACE CREATE q MODE quorum REPLICAS 2\r\n", "+OK\r\n");
    fake_drive(0);
    for (unsigned p = 0; p < node->node->places; p++)
        node->node->parts[p].leader_found = p < FAKE_PARTITIONS;
    for (unsigned p = 0; p < FAKE_PARTITIONS; p++)
        node->node->leader_hints[p] = FAKE_SELF;
    fake_publish();
    const struct cluster_view *view = node->shards[0].shard->view;
    assert_false(cluster_view_quorum(view, FAKE_PARTITIONS - 1));
    assert_false(cluster_view_quorum(view, FAKE_PARTITIONS)); /* the cluster log */
    assert_true(cluster_view_quorum(view, FAKE_PARTITIONS + 1));
    assert_true(cluster_view_quorum(view, 2 * FAKE_PARTITIONS));
    assert_false(cluster_view_quorum(view, 2 * FAKE_PARTITIONS + 1)); /* in no layer */
    assert_int_equal(cluster_view_row(view, FAKE_PARTITIONS + 1)->owners.count, 2);
    expect_in("CLUSTER STATUS", "$6\r\nplaced\r\n:512\r\n");
    expect_in("CLUSTER STATUS", "$14\r\nwithout_leader\r\n:0\r\n");
    expect_in("CLUSTER STATUS", "$12\r\nleader_known\r\n:512\r\n");
    expect_in("CLUSTER STATUS", "in_slots\r\n:256\r\n$9\r\nslots_led\r\n:1\r\n");
    expect_in("CLUSTER STATUS", "$6\r\nhealth\r\n$2\r\nok\r\n");
    expect_in("CLUSTER SAFE-TO-STOP n2", "NOTSAFE without node n2, ");
    expect_in("CLUSTER SCRUB", "$10\r\npartitions\r\n:512\r\n");
    fake_expect(client, "CLUSTER SCRUB 257\r\nCLUSTER SCRUB 255\r\nCLUSTER SCRUB all\r\n",
                "+OK\r\n+OK\r\n+OK\r\n");
    expect_in("CLUSTER SCRUB", "$9\r\nasked_for\r\n:512\r\n");
    expect_in("CLUSTER TRANSFER 257 n2", "-ERR partition 257 belongs to a keyspace of MODE quorum");
    expect_in("STATUS", "leads 256 of 256 partitions");
    /* A joining node gets quorum partitions, too. */
    fake_add(3);
    fake_drive(2 * FAKE_PARTITIONS);
    fake_publish();
    view = node->shards[0].shard->view;
    unsigned moving[2] = {0};
    for (unsigned p = 0; p <= 2 * FAKE_PARTITIONS; p++)
        if (p != FAKE_PARTITIONS)
            moving[p > FAKE_PARTITIONS] += cluster_view_row(view, p)->stage != RING_SETTLED;
    assert_true(moving[0] > 0);
    assert_true(moving[1] > 0);
}

/* A quorum replica that lacks writes still accepts new ones, and status shows how many it lacks. A
 * replica that may have lost writes in a power cut waits for complete replicas, and purging deletes
 * waits for all. Status names the nodes that they wait for. */
static void test_quorum_lags(void **state)
{
    allow_quorum();
    fake_expect(client, "KEYSPACE CREATE q MODE quorum\r\n", "+OK\r\n");
    fake_drive(0);
    for (unsigned p = 0; p < node->node->places; p++)
        node->node->parts[p].leader_found = p < FAKE_PARTITIONS;
    fake_publish();
    unsigned place = slot_place(1, 0, FAKE_PARTITIONS);
    const struct ring_row *row = cluster_view_row(node->shards[0].shard->view, place);
    struct node_part *part = &node->node->parts[place];
    unsigned at = 0;
    while (row->owners.list[at].node != fake_member(1))
        at++;
    part->lacks[at] = 1234;
    part->lacks_us[at] = node->mono_us;
    expect_in(
        "CLUSTER STATUS",
        "node n2 lacks about 1234 writes of MODE quorum, in 1 partition: it is catching up\r\n");
    expect_in("CLUSTER STATUS", "lacks_writes\r\n:1234\r\n");
    part->lacks[at] = 0;
    part->kept_for = fake_member(1);
    part->kept_ms = UINT64_C(1767225600000);
    part->kept_us = node->mono_us;
    expect_in("STATUS", "deletes since 2026-01-01 00:00 UTC stay on disk in 1 partition of MODE "
                        "quorum: they wait for node n2");
    part->kept_for = fake_member(9); /* a node that has since been removed */
    expect_in("CLUSTER STATUS", "$6\r\nhealth\r\n$2\r\nok\r\n");
    part->kept_for = fake_member(1);
    part->kept_us = 0; /* the report has expired */
    expect_in("CLUSTER STATUS", "$6\r\nhealth\r\n$2\r\nok\r\n");
    part->lags = UINT64_C(1) << NODE_DOUBT_SHIFT << at;
    expect_in("CLUSTER STATUS", "1 partition of MODE quorum may lack writes since a power cut, as "
                                "on node n2: reads of several replicas wait for the others\r\n");
    expect_in("CLUSTER SAFE-TO-STOP n3",
              "NOTSAFE without node n3, 1 partition has no majority that is known to be complete "
              "since a power cut (first: partition 257");
    fake_expect(client, "CLUSTER SAFE-TO-STOP n2\r\n", "+OK\r\n");
    fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    expect_in("CLUSTER STATUS", "reads of several replicas wait for n3\r\n");
    fake_expect(client, "CLUSTER REMOVE n3\r\n", "+OK\r\n"); /* removal ends the wait */
}

/* A node whose clock is far behind refuses other nodes' quorum writes. Status names that node, and
 * quorum keyspaces then need both other nodes. */
static void test_quorum_clock_behind(void **state)
{
    allow_quorum();
    fake_expect(client, "KEYSPACE CREATE q MODE quorum\r\n", "+OK\r\n");
    fake_drive(0);
    for (unsigned p = 0; p < node->node->places; p++)
        node->node->parts[p].leader_found = p < FAKE_PARTITIONS;
    fake_publish();
    fake_expect(client, "CLUSTER SAFE-TO-STOP n3\r\n", "+OK\r\n");
    for (unsigned i = 0; i < node->count; i++)
        node->shards[i].shard->view->peers[0].clock_ahead_ms = -61500;
    expect_in("CLUSTER STATUS",
              "the clock of node n2 is 61 s behind: the node accepts no writes\r\n");
    expect_in("STATUS", "next        set the clock of node n2\n");
    expect_in("CLUSTER SAFE-TO-STOP n3",
              "NOTSAFE without node n3, 256 partitions have no majority");
    fake_expect(client, "CLUSTER SAFE-TO-STOP n2\r\n", "+OK\r\n");
}

static void test_keyspaces_alone(void **state)
{
    fake_expect(client,
                "KEYSPACE CREATE a:b TTL 100\r\nKEYSPACE CREATE a:b\r\nKEYSPACE USE a:b\r\n",
                "+OK\r\n-ERR the keyspace exists already\r\n+OK\r\n");
    fake_expect(client, "SET k v\r\nTTL k\r\nSET k v EX 7\r\nTTL k\r\nPERSIST k\r\nTTL k\r\n",
                "+OK\r\n:100\r\n+OK\r\n:7\r\n:1\r\n:-1\r\n");
    fake_expect(client,
                "APPEND k w\r\nTTL k\r\nSET k v KEEPTTL\r\nTTL k\r\nSET n 1 KEEPTTL\r\nTTL n\r\n",
                ":2\r\n:-1\r\n+OK\r\n:-1\r\n+OK\r\n:100\r\n");
    fake_expect(client,
                "INCR i\r\nTTL i\r\nMSET x 1 y 2\r\nTTL y\r\nSETBIT z 1 1\r\nTTL z\r\nDBSIZE\r\n",
                ":1\r\n:100\r\n+OK\r\n:100\r\n:0\r\n:100\r\n:6\r\n");
    fake_expect(client, "KEYSPACE ALTER a:b TTL 0\r\nSET x 3\r\nTTL x\r\nTTL y\r\n",
                "+OK\r\n+OK\r\n:-1\r\n:100\r\n");
    fake_expect(client, "CONFIG RESETSTAT\r\n", "+OK\r\n");
    fake_expect(
        client, "KEYSPACE INFO a:b\r\n",
        "*22\r\n$4\r\nname\r\n$3\r\na:b\r\n$2\r\nid\r\n:17\r\n$11\r\nincarnation\r\n:17\r\n"
        "$4\r\nmode\r\n$6\r\nstrong\r\n$15\r\nreplicas_wanted\r\n:1\r\n"
        "$17\r\nreplicas_possible\r\n:1\r\n$3\r\nttl\r\n:0\r\n$4\r\nkeys\r\n:6\r\n" NO_READS);
    expect_in("INFO keyspace", "keyspace_a:b:keys=6,expires=4,avg_ttl=100000\r\n");
    expect_in("CLIENT LIST", " db=16 ");
    expect_in("CLIENT LIST", " keyspace=a:b\n");
    fake_expect(client,
                "MOVE k 0\r\nCOPY x kk DB 3\r\nSELECT 3\r\nGET kk\r\nSELECT 0\r\nDBSIZE\r\n",
                ":1\r\n:1\r\n+OK\r\n$1\r\n3\r\n+OK\r\n:1\r\n");
    fake_expect(
        client,
        "KEYSPACE USE a:b\r\nMULTI\r\nSET t 1\r\nDBSIZE\r\nEXEC\r\nFLUSHDB\r\nDBSIZE\r\nGET y\r\n",
        "+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:6\r\n+OK\r\n:0\r\n$-1\r\n");
    fake_expect(client, "SET k v\r\nFLUSHALL\r\nGET k\r\nSET k v\r\n",
                "+OK\r\n+OK\r\n$-1\r\n+OK\r\n");
    fake_expect(client, "KEYSPACE CREATE c REPLICAS 3\r\nKEYSPACE DROP 3\r\nKEYSPACE DROP nix\r\n",
                "-ERR 3 replicas are more than a standalone node can hold. JOIN host:port (the "
                "port of a node's peers) makes it part of a cluster\r\n"
                "-ERR keyspaces 0 to 15 can't be dropped, as SELECT uses them: flush it instead\r\n"
                "-ERR there is no keyspace 'nix': KEYSPACE LIST shows them\r\n");
    expect_in("KEYSPACE CREATE d MODE quorum", "-ERR keyspaces of MODE quorum are for clusters");
}

/* A standalone node accepts consistency levels, and they don't change a command's result. */
static void test_levels_alone(void **state)
{
    fake_expect(client,
                "CONSISTENCY quorum\r\nAT one SET k 1\r\nAT all INCR k\r\nAT TWO MGET k x\r\n",
                "+OK\r\n+OK\r\n:2\r\n*2\r\n$1\r\n2\r\n$-1\r\n");
    fake_expect(client, "CONSISTENCY\r\nCONSISTENCY 2\r\nAT one nix\r\nAT one GET\r\n",
                "$6\r\nquorum\r\n-ERR a level is one, two, quorum, all or default\r\n"
                "-ERR unknown command 'nix', with args beginning with: \r\n"
                "-ERR wrong number of arguments for 'get' command\r\n");
    fake_expect(client, "AT LOCAL GET k\r\nAT default GET k\r\nMULTI\r\nAT one GET k\r\nEXEC\r\n",
                "$1\r\n2\r\n-ERR AT is followed by LOCAL or a level: one, two, quorum or all\r\n"
                "+OK\r\n+QUEUED\r\n*1\r\n$1\r\n2\r\n");
}

/* A client of a dropped keyspace gets an error, even if another keyspace replaces it. */
static void test_keyspace_dropped(void **state)
{
    static const char gone[] = "-NOKEYSPACE the keyspace that this connection uses was dropped: "
                               "SELECT or KEYSPACE USE another\r\n";
    fake_expect(client, "KEYSPACE CREATE a\r\nKEYSPACE USE a\r\nSET k 1\r\nMULTI\r\nGET k\r\n",
                "+OK\r\n+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n");
    struct fake_client *other = fake_connect(node, 0);
    fake_expect(other,
                "KEYSPACE DROP a\r\nKEYSPACE CREATE b\r\nKEYSPACE USE b\r\nDBSIZE\r\nSET k 2\r\n",
                "+OK\r\n+OK\r\n+OK\r\n:0\r\n+OK\r\n");
    fake_expect(client, "EXEC\r\n", gone);
    fake_expect(client, "GET k\r\n", gone);
    fake_expect(client, "DBSIZE\r\n", gone);
    fake_expect(client, "FLUSHDB\r\n", gone);
    fake_expect(client, "MULTI\r\n", "+OK\r\n");
    fake_expect(client, "SET k 9\r\n", gone);
    expect_in("EXEC", "-NOKEYSPACE");
    fake_expect(client, "PING\r\nKEYSPACE USE b\r\nGET k\r\nSELECT 16\r\nRESET\r\nGET k\r\n",
                "+PONG\r\n+OK\r\n$1\r\n2\r\n-ERR DB index is out of range\r\n+RESET\r\n$-1\r\n");
    fake_disconnect(other);
}

static void test_keyspaces_end(void **state)
{
    char line[64];
    for (unsigned i = NODE_DBS; i < NODE_SPACES; i++) {
        snprintf(line, sizeof(line), "KEYSPACE CREATE n%u\r\n", i);
        fake_expect(client, line, "+OK\r\n");
    }
    fake_expect(client, "KEYSPACE CREATE more\r\nKEYSPACE DROP n40\r\nKEYSPACE CREATE more\r\n",
                "-ERR there are 64 keyspaces already\r\n+OK\r\n+OK\r\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        THREE(test_keyspaces),
        THREE(test_quorum_forbidden),
        THREE(test_quorum_owned),
        THREE(test_quorum_keyspaces),
        THREE(test_quorum_has_no_leaders),
        THREE(test_quorum_lags),
        THREE(test_quorum_clock_behind),
        ALONE(test_keyspaces_alone),
        ALONE(test_keyspace_dropped),
        ALONE(test_levels_alone),
        SHARDED(test_levels_alone),
        ALONE(test_keyspaces_end),
        SHARDED(test_keyspaces_alone),
        SHARDED(test_keyspace_dropped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
