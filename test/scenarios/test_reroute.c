/* Commands that are under way while their keyspace gets another layout (route/reshard/reroute.h).
 * The client `late` is at a node that hears of the change only after it has sent them. */
#include "command/session_state.h"
#include "machine/machine_reshard.h"
#include "obedient_log.h"

#define OUTSIDER 4      /* the node without replicas */
#define GO_ON_US 100000 /* from the new view to the last reply */
#define OK       "+OK\r\n"
#define QUEUED   "+QUEUED\r\n"
#define BULK(c)  "$1\r\n" c "\r\n"

static struct client *admin, *late;
static unsigned home;

/* The keys a, b, c and d are in four partitions. */
static void start(const char *partitions)
{
    char line[64];
    deaf = 0;
    rig_start(&rig, 23, OUTSIDER, 3);
    rig_leaders(&rig);
    admin = client_connect(&rig, 1);
    late = client_connect(&rig, OUTSIDER);
    snprintf(line, sizeof(line), "KEYSPACE ALTER 0 PARTITIONS %s FLUSH", partitions);
    client_expect(admin, line, OK);
    home = slot_home_partition(cluster_state_place(rig.state, 0)->home);
}

static void end(void)
{
    client_free(admin);
    client_free(late);
    rig_end(&rig);
}

static void say(struct client *c, const char *lines)
{
    buffer_clear(&c->out);
    client_send(c, lines, strlen(lines));
    client_send(c, "\n", 1);
}

static void expect_soon(const struct client *c, const char *reply)
{
    rig_run(&rig, GO_ON_US);
    if (!slice_equal(buffer_slice(&c->out), slice_str(reply)))
        fail_msg("expected:\n%s\ngot:\n%.*s", reply, (int)c->out.len, (const char *)c->out.data);
}

static void expect_with_view(const char *reply)
{
    rig_run(&rig, 300000);
    assert_true(late->out.len < strlen(reply));
    deaf = 0;
    hear();
    expect_soon(late, reply);
}

static const char *const PIPELINES[][2] = {
    {"INCR a\nINCR b\nGET a\nINCR a\nINCR c", ":1\r\n:1\r\n" BULK("1") ":2\r\n:1\r\n"},
    {"SET c 0\nMSET a 1 b 1 c 1 d 1\nINCR a\nINCR b\nINCR c\nMGET a d\nDEL a b x\nEXISTS a b c",
     OK OK ":2\r\n:2\r\n:2\r\n*2\r\n" BULK("2") BULK("1") ":2\r\n:1\r\n"},
    {"HSET a f 1\nLPUSH b x\nLMOVE b c LEFT LEFT\nLLEN c", ":1\r\n:1\r\n" BULK("x") ":1\r\n"},
    {"EVAL \"return redis.call('INCR', 'b')\" 1 a\nINCR b", ":1\r\n:2\r\n"},
    {"EVAL \"return redis.call('INCR', KEYS[2])\" 2 a b\nINCR b", ":1\r\n:2\r\n"},
    {"EVAL \"return redis.call('INCR', 'c')\" 0\nINCR c", ":1\r\n:2\r\n"},
    {"MULTI\nINCR a\nINCR b\nEXEC", OK QUEUED QUEUED "*2\r\n:1\r\n:1\r\n"},
    {"WATCH a\nMULTI\nINCR a\nEXEC", OK OK QUEUED "*1\r\n:1\r\n"},
    {"SELECT 1\nSET a 1\nMOVE a 0\nSELECT 0\nGET a", OK OK ":1\r\n" OK BULK("1")},
    {"BLPOP a b 0.01", "*-1\r\n"},
};

static void flush_unheard(bool spreads)
{
    start(spreads ? "1" : "ALL");
    deaf = 1 << OUTSIDER;
    client_expect(admin,
                  spreads ? "KEYSPACE ALTER 0 PARTITIONS ALL FLUSH"
                          : "KEYSPACE ALTER 0 PARTITIONS 1 FLUSH",
                  OK);
}

static void test_pipelines_go_on(void **state)
{
    for (unsigned i = 0; i < 2 * ARRAY_SIZE(PIPELINES); i++) {
        flush_unheard(i % 2 == 0);
        say(late, PIPELINES[i / 2][0]);
        expect_with_view(PIPELINES[i / 2][1]);
        end();
    }
}

static void test_keys_that_end_up_apart(void **state)
{
    static const char *const cases[][2] = {
        {"WATCH a b\nMULTI\nINCR a\nEXEC", OK OK QUEUED "*-1\r\n"},
        {"RECEIPT MSET a 1 b 1",
         "-CROSSPARTITION receipt takes keys of one partition and database\r\n"},
        {"CLUSTER COUNTKEYSINSLOT 15495", ":1\r\n"},
        {"CLUSTER COUNTKEYSINSLOT 3300", ":1\r\n"},
    };
    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        flush_unheard(true);
        client_expect(admin, "MSET a 1 b 1", OK);
        say(late, cases[i][0]);
        expect_with_view(cases[i][1]);
        end();
    }
}

static void test_exec_from_a_quorum_keyspace(void **state)
{
    rig.quorum = 3;
    flush_unheard(true);
    say(late, "SELECT 2\nMULTI\nSELECT 0\nINCR a\nINCR b\nEXEC");
    expect_with_view(OK OK QUEUED QUEUED QUEUED "*3\r\n" OK ":1\r\n:1\r\n");
    assert_int_equal(late->session->touched[0], (1u << PARTITIONS) - 1);
    end();
}

static void on_proposed(struct group_proposal *p, int st, struct slice result)
{
    assert_int_equal(st, 0);
}

static void propose_at_home(enum machine_op op)
{
    static struct group_proposal p = {.done = on_proposed};
    BUFFER_AUTO struct buffer bytes = {0};
    const struct cluster_keyspace *k = cluster_state_place(rig.state, 0);
    struct host *h = host_of(&rig, leader_of(&rig, home));
    machine_reshard_write_head(&bytes, op, k->id, k->incarnation + 1);
    list_node_init(&p.link);
    assert_int_equal(group_propose(groups_find(h->on.groups, home), &p, buffer_slice(&bytes)), 0);
    process_ready(h->on.p);
}

/* The seal is lifted at each moment of the pipeline's attempts. */
static void test_order_through_a_cancel(void **state)
{
    start("1");
    for (unsigned us = 0; us < 20000; us += 500) {
        propose_at_home(MACHINE_SEAL);
        rig_run(&rig, 50000);
        say(late, "SET a 1\nGET a\nINCR a\nGET a\nDEL a");
        rig_run(&rig, us);
        assert_int_equal(late->out.len, 0);
        propose_at_home(MACHINE_UNSEAL);
        expect_soon(late, OK BULK("1") ":2\r\n" BULK("2") ":1\r\n");
    }
    end();
}

static void begin_spreading(void)
{
    const struct cluster_keyspace *k = cluster_state_place(rig.state, 0);
    rig_obey(&rig, &(struct cluster_command){.code = CLUSTER_RESHARD_BEGIN,
                                             .reshard_begin = {k->id, k->epoch}});
    hear();
}

static void spread_unheard_by(unsigned node)
{
    begin_spreading();
    deaf = 1u << node;
    for (unsigned ms = 0; ms < 3000 && cluster_state_place(rig.state, 0)->next != 0; ms++)
        rig_run(&rig, 1000);
    assert_int_equal(cluster_state_place(rig.state, 0)->home, SLOT_NO_HOME);
    rig_run(&rig, 2000);
}

/* Gives `to` what `from` is told by SESSION NEW or SESSION TOKEN. */
static void hand_over(struct client *from, const char *ask, struct client *to, const char *tell)
{
    char line[256];
    struct slice bulk = client_ask(from, ask, 8);
    const char *text = (const char *)memchr(bulk.data, '\n', bulk.len) + 1;
    snprintf(line, sizeof(line), "%s %.*s", tell,
             (int)strtol((const char *)bulk.data + 1, NULL, 10), text);
    client_expect(to, line, OK);
}

static void test_numbered_requests_run_once(void **state)
{
    static const char *const cases[][2] = {
        {"GET x\nREQ 1 INCR a\nREQ 2 INCR b\nREQ 3 LPUSH c x", "$-1\r\n:1\r\n:1\r\n:1\r\n"},
        {"REQ 1 MSETNX a 1 d 1\nREQ 2 MSETNX b 1 c 1\nREQ 3 DEL a b", ":1\r\n:1\r\n:2\r\n"},
        {"REQ 1 EVAL \"return redis.call('INCR', 'a')\" 1 c", ":1\r\n"},
        {"MULTI\nINCR a\nINCR d\nREQ 1 EXEC", OK QUEUED QUEUED "*2\r\n:1\r\n:1\r\n"},
        {"REQ 1 SET a 1\nREQ 2 COPY a c DB 1", OK ":1\r\n"},
        {"REQ 1 SET b 1\nREQ 2 COPY b c DB 1", OK ":1\r\n"},
    };
    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        start("1");
        hand_over(admin, "SESSION NEW", late, "SESSION");
        client_expect(admin, cases[i][0], cases[i][1]);
        spread_unheard_by(OUTSIDER);
        client_expect(admin, cases[i][0], cases[i][1]);
        client_expect(admin, "REQ 9 INCR e", ":1\r\n");
        say(late, "REQ 9 INCR e");
        rig_run(&rig, 50000);
        deaf = 0;
        hear();
        expect_soon(late, ":1\r\n");
        client_expect(late, cases[i][0], cases[i][1]);
        end();
    }
}

/* The home's answers are lost, so the node repeats the requests by itself after the switch. */
static void test_uncertain_requests_run_once(void **state)
{
    static const char *const cases[][2] = {
        {"REQ 1 RPUSH a z", ":3\r\n"},
        {"BLPOP a 0", "*2\r\n" BULK("a") BULK("x")},
        {"BLPOP d a 0", "*2\r\n" BULK("a") BULK("x")},
        {"BLMOVE a d LEFT LEFT 0", BULK("x")},
    };
    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        start("1");
        hand_over(admin, "SESSION NEW", late, "SESSION");
        client_expect(late, "RPUSH a x y", ":2\r\n");
        net_block(rig.net, leader_of(&rig, home), OUTSIDER);
        say(late, cases[i][0]);
        rig_run(&rig, 50000);
        const char *length = i == 0 ? ":3\r\n" : ":1\r\n";
        client_expect(admin, "LLEN a", length);
        spread_unheard_by(0);
        assert_int_equal(late->out.len, 0);
        rig_run(&rig, 3000000);
        expect_soon(late, cases[i][1]);
        client_expect(admin, "LLEN a", length);
        end();
    }
}

static void test_blocked_clients_go_on(void **state)
{
    start("1");
    say(late, "BLPOP b a 0");
    rig_run(&rig, 50000);
    spread_unheard_by(OUTSIDER);
    client_expect(admin, "LPUSH a x", ":1\r\n");
    rig_run(&rig, 3000000); /* its wait is renewed, and meets the seal */
    expect_with_view("*2\r\n" BULK("a") BULK("x"));
    end();
}

static void test_token_at_an_old_view(void **state)
{
    start("1");
    unsigned node = leader_of(&rig, home) == 2 ? 3 : 2;
    client_free(late);
    late = client_connect(&rig, node);
    client_expect(late, "MSET a 1 b 1", OK);
    spread_unheard_by(node);
    client_free(admin);
    admin = client_connect(&rig, 1); /* has not used the home */
    client_expect(admin, "INCR a", ":2\r\n");
    hand_over(admin, "SESSION TOKEN", late, "SESSION TOKEN");
    assert_true(late->session->token[home] > 0);
    say(late, "AT LOCAL GET a\nAT LOCAL GET b");
    expect_with_view(BULK("2") BULK("1"));
    end();
}

static void test_events_at_an_old_view(void **state)
{
    start("1");
    unsigned other = 0;
    while (other < PARTITIONS && leader_of(&rig, other) == leader_of(&rig, home))
        other++;
    assert_true(other < PARTITIONS);
    for (unsigned db = 2; db < NODE_DBS; db++) /* the rig leaves a standalone node's ids there */
        host_of(&rig, leader_of(&rig, other))->on.node->keyspaces.id[db] = NODE_SPACE_NONE;
    client_expect(admin, "CONFIG SET notify-keyspace-events E$", OK);
    client_ask(admin, "SUBSCRIBE __keyevent@0__:set", 1);
    spread_unheard_by(leader_of(&rig, other));
    buffer_clear(&admin->out);
    client_expect(late, "SET a 1\nSET b 1\nSET c 1\nSET d 1", OK OK OK OK);
    rig_run(&rig, 500000);
    assert_int_equal(admin->out.len,
                     4 * strlen("*3\r\n$7\r\nmessage\r\n$18\r\n__keyevent@0__:set\r\n" BULK("a")));
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_pipelines_go_on),
        cmocka_unit_test(test_keys_that_end_up_apart),
        cmocka_unit_test(test_exec_from_a_quorum_keyspace),
        cmocka_unit_test(test_order_through_a_cancel),
        cmocka_unit_test(test_numbered_requests_run_once),
        cmocka_unit_test(test_uncertain_requests_run_once),
        cmocka_unit_test(test_blocked_clients_go_on),
        cmocka_unit_test(test_token_at_an_old_view),
        cmocka_unit_test(test_events_at_an_old_view),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
