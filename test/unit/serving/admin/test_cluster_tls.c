/* How commands report expiring certificates and links without TLS. */
#include "cluster/status/cluster_tls.h"
#include "handlers/fake_cluster.h"

#define DAY_S 86400

/* Fakes a report from the member that its certificate expires in `left_s` seconds. */
static void set_expiry(unsigned member, int64_t left_s)
{
    struct node_load *load = &node->node->loads[member];
    load->node = member == 0 ? 0 : fake_member(member);
    load->told_us = node->mono_us;
    for (unsigned i = 0; i < NODE_LOAD_COUNT; i++)
        load->values[i] = -1;
    load->values[NODE_LOAD_certificate_expires_s] = (int64_t)(node->wall_ms / 1000) + left_s;
}

static void expect_not_in(const char *line, const char *part)
{
    assert_null(strstr(ask_text(line), part));
}

/* Health stays ok until a certificate has expired, since rolling restarts wait for ok. */
static void test_first_to_expire(void **state)
{
    expect_not_in("STATUS", "certificate");
    expect_in("CLUSTER STATUS",
              "certificate_says\r\n$0\r\n\r\n$21\r\ncertificate_expires_s\r\n$-1");
    set_expiry(0, 100 * DAY_S);
    set_expiry(1, 15 * DAY_S);
    expect_in("STATUS", "\ncertificate that of n2 expires first, in 15 days (2023-11-29)\n");
    expect_not_in("STATUS", "next");
    expect_in("CLUSTER STATUS", "certificate_soon\r\n:0\r\n");
    set_expiry(2, 3 * DAY_S + 60);
    expect_in("STATUS",
              "health      ok\nnext        renew the certificate of node n3: it expires in "
              "3 days\n");
    expect_in("CLUSTER STATUS", "certificate_soon\r\n:1\r\n");
    set_expiry(1, 5 * 3600);
    expect_in("STATUS", "renew the certificate of node n2: it expires in 5 h, and 1 more soon\n");
    set_expiry(1, -600);
    expect_in("STATUS", "health      degraded: clients that verify certificates are refused: the "
                        "certificate of node n2 has expired\n"
                        "next        renew the certificate of node n2: it has expired, and 1 more "
                        "soon\n");
    expect_in("STATUS", "\ncertificate that of n2 EXPIRED 10 min ago (2023-11-14)\n");
    set_expiry(0, 0);
    expect_in("STATUS", "certificate of node n2 has expired, as on 1 more node\n");
    expect_in("STATUS", "n2: it has expired, as has 1 more, and 1 more soon\n");
    set_expiry(2, -60);
    expect_in("STATUS", "n2: it has expired, as have 2 more\n");
    set_expiry(2, 3 * DAY_S + 60);
    fake_reach[2] = CLUSTER_DEAD; /* the first advice addresses the first reason */
    fake_publish();
    expect_in("STATUS", "next        renew the certificate of node n2");
}

static void test_alone(void **state)
{
    expect_not_in("STATUS", "certificate");
    expect_in("INFO", "tls_certificate_expires_s:0\r\n");
    set_expiry(0, 14 * DAY_S - 1);
    expect_in("INFO", "tls_certificate_expires_s:1701209599\r\n");
    expect_in(
        "STATUS",
        "health      ok\nnext        renew the certificate of this node: it expires in 13 days\n");
    expect_in("STATUS", "\ncertificate expires in 13 days (2023-11-28)\n");
    set_expiry(0, 14 * DAY_S);
    expect_not_in("STATUS", "next");
    set_expiry(0, -60);
    expect_in("STATUS",
              "health      degraded: clients that verify certificates are refused: the "
              "certificate of this node has expired\nnext        renew the certificate of "
              "this node: it has expired\n");
}

/* A node without TLS is fine during a migration to TLS, but is cut off where TLS is required. */
static void test_links(void **state)
{
    expect_not_in("STATUS", "plain links");
    node->tls = ENV_TLS_PLAIN;
    expect_in("STATUS", "health      ok\n");
    expect_in("STATUS", "\nplain links between n1 and n2, n3\n");
    expect_in("CLUSTER STATUS", "plain_says\r\n$21\r\nbetween n1 and n2, n3\r\n");
    node->tls = ENV_TLS_CUT;
    expect_not_in("STATUS", "plain links");
    expect_in("STATUS", "health      degraded: node n2 has no TLS, which node n1 requires: they "
                        "exchange no data; node n3 has no TLS");
    expect_in("STATUS",
              "next        set peer-tls on node n2 as on node n1, and restart it\n            set");
    node->tls = ENV_TLS_FAILS;
    expect_in("STATUS", "health      degraded: TLS fails: node n1 refuses the certificate of node "
                        "n2; TLS fails: node n1 refuses the certificate of node n3\n");
    node->tls = ENV_TLS_REFUSED;
    expect_in("STATUS", "health      degraded: TLS fails: node n2 refuses the certificate of node "
                        "n1; TLS fails: node n3 refuses");
    expect_in("STATUS", "next        renew the certificate of node n1, which node n2 refuses: "
                        "peer_tls_failed in the log of node n1 says why\n");
    fake_reach[1] = CLUSTER_DEAD; /* the dead node is reported instead */
    fake_publish();
    expect_not_in("STATUS", "node n2 refuses");
    expect_in("STATUS", "\n            start node n2 again");
}

/* The other nodes carry on without this node, whose replicas find no leader. Status omits the
 * problems of other nodes that merely follow from this isolation. */
static void test_isolated(void **state)
{
    static const char none[] = "health      down: this node can't serve its clients: ";
    node->unlinked = UINT64_MAX;
    expect_in("STATUS", "health      ok\n"); /* links reconnect now and then */
    expect_in("CLUSTER INFO", "cluster_state:ok\r\n");
    node->mono_us += 60000000;
    ask(client, "PING");
    for (unsigned p = 0; p < node->node->places; p++)
        node->node->parts[p].leaderless_us = node->mono_us - NODE_LEADERLESS_US;
    for (unsigned i = 0; i < node->count; i++)
        for (unsigned m = 0; m < 2; m++)
            node->shards[i].shard->view->peers[m].cut = true;
    expect_in("STATUS", none);
    expect_in("STATUS", "serve its clients: node n1 has no link to any other node\n");
    expect_in("CLUSTER STATUS", "$9\r\nunreached\r\n:256\r\n");
    expect_in("CLUSTER STATUS", "$6\r\nparted\r\n:1\r\n");
    expect_in("CLUSTER INFO", "cluster_state:fail\r\n");
    node->tls = ENV_TLS_REFUSED;
    expect_in("STATUS",
              "serve its clients: the certificate of node n1 is refused by node n2 and 1 "
              "more\nnext        renew the certificate of node n1, which node n2 refuses");
    expect_not_in("STATUS", "fix the link");
    node->tls = ENV_TLS_FAILS;
    expect_in("STATUS",
              "serve its clients: node n1 refuses the certificate of node n2 and 1 more\n");
    for (unsigned p = 0; p < 200; p++) /* partitions whose only replica is here */
        node->node->parts[p].leaderless_us = 0;
    expect_in("STATUS", "health      down: clients of this node can't use 56 partitions: ");
    node->unlinked = fake_member(1); /* the third node forwards the requests */
    expect_not_in("STATUS", "clients of this node");
}

static void test_unusable_files(void **state)
{
    set_expiry(1, 100 * DAY_S);
    set_expiry(2, 100 * DAY_S);
    expect_in("STATUS", "health      ok\n");
    node->node->loads[2].values[NODE_LOAD_certificate_unusable] = 1;
    expect_in("STATUS", "degraded: the certificate files of node n3 are unusable: it keeps");
    node->node->loads[1].values[NODE_LOAD_certificate_unusable] = 1;
    expect_in("STATUS", "files of node n2 are unusable, as on 1 more node: ");
    expect_in("STATUS", "correct the certificate files of node n2 before it restarts");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        THREE(test_first_to_expire), ALONE(test_alone),    THREE(test_unusable_files),
        THREE(test_links),           THREE(test_isolated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
