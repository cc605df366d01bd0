/* Limits that follow the node's memory (node/shares.h). Those that refuse ignore maxmemory. */
#include <stdio.h>

#include "command/atomic/eval.h"
#include "command/pubsub/pubsub.h"
#include "command/tracking/tracking.h"
#include "handlers/fake_fixture.h"
#include "node/shares.h"
#include "route/nodes/pubsub_backlog.h"
#include "route/nodes/pubsub_nodes.h"
#include "route/reach.h"

#define MIB        (UINT64_C(1) << 20)
#define NAME_BYTES 1000
#define NAMES      20
#define CLIENTS    400
#define FULL_TEXT  "more than an eighth of this node's memory"

static void set_memory(uint64_t maxmemory, uint64_t machine_bytes)
{
    node->node->large.memory_bytes = maxmemory;
    node->node->large.machine_bytes = machine_bytes;
}

/* Sends NAMES long names that were not used before. */
static struct slice ask_names(struct fake_client *c, const char *head, const char *each,
                              const char *tail)
{
    static unsigned number;
    BUFFER_AUTO struct buffer line = {0};
    buffer_append_str(&line, head);
    for (unsigned i = 0; i < NAMES; i++)
        buffer_printf(&line, "%s %0*u", each, NAME_BYTES, number++);
    buffer_append(&line, tail, strlen(tail) + 1);
    return ask(c, (const char *)line.data);
}

/* Returns how many clients could send the command and stay. Their memory is free afterwards. */
static unsigned admitted(const char *head, const char *each, const char *tail)
{
    struct fake_client *clients[CLIENTS];
    unsigned count = 0;
    for (unsigned i = 0; i < CLIENTS; i++) {
        clients[i] = fake_connect(node, i % node->count);
        struct slice reply = ask_names(clients[i], head, each, tail);
        assert_true(contains(reply, FULL_TEXT) || !contains(reply, "-ERR"));
        count += !contains(reply, FULL_TEXT);
    }
    assert_true(contains(ask(client, "WATCH short"), "+OK"));
    assert_true(contains(ask(client, "UNWATCH"), "+OK"));
    for (unsigned i = 0; i < CLIENTS; i++) {
        fake_disconnect(clients[i]);
        ask(client, "PING");
    }
    assert_int_equal(node->node->kept_bytes, 0);
    return count;
}

static void check_kept(const char *head, const char *each, const char *tail, const char *setting)
{
    set_memory(16 * MIB, 1024 * MIB);
    assert_int_equal(admitted(head, each, tail), CLIENTS);
    set_memory(16 * MIB, 16 * MIB);
    assert_in_range(admitted(head, each, tail), 25, 2 * MIB / (NAMES * NAME_BYTES - 4096));
    if (setting == NULL)
        return;
    assert_true(contains(ask(client, setting), "+OK"));
    assert_int_equal(admitted(head, each, tail), CLIENTS);
}

static void test_subscriptions(void **state)
{
    check_kept("PSUBSCRIBE", "", "", NULL);
    check_kept("SUBSCRIBE", "", "", "CONFIG SET pubsub-subscriptions-max 100000");
}

static void test_watched_keys(void **state)
{
    check_kept("WATCH", "", "", "CONFIG SET multi-bytes-max 1mb");
}

static void test_blocked_clients(void **state)
{
    check_kept("BLPOP", "", " 0", NULL);
}

static void test_prefixes(void **state)
{
    check_kept("CLIENT TRACKING ON BCAST", " PREFIX", "", NULL);
}

/* The setting arrives while the holder has names that count. */
static void check_exempt(const char *head, const char *setting)
{
    set_memory(16 * MIB, 16 * MIB);
    struct fake_client *holders[2] = {fake_connect(node, 0), fake_connect(node, 0)};
    ask_names(holders[0], head, "", "");
    assert_true(contains(ask(client, setting), "+OK"));
    for (unsigned i = 0; i < 3 * MIB / (NAMES * NAME_BYTES); i++)
        assert_false(contains(ask_names(holders[1], head, "", ""), "-ERR"));
    assert_false(contains(ask_names(client, "CLIENT TRACKING ON BCAST", " PREFIX", ""), "-ERR"));
    fake_disconnect(holders[0]);
    fake_disconnect(holders[1]);
    ask(client, "CLIENT TRACKING OFF");
    while (pubsub_subscriptions(client->home->front) > 0)
        ask(client, "PING");
    assert_int_equal(node->node->kept_bytes, 0);
}

static void test_exempt_kinds_refuse_no_others(void **state)
{
    check_exempt("PSUBSCRIBE", "CONFIG SET pubsub-patterns-max 10000");
    check_exempt("SUBSCRIBE", "CONFIG SET pubsub-subscriptions-max 100000");
    check_exempt("WATCH", "CONFIG SET multi-bytes-max 8mb");
}

static void test_shards_do_not_divide_queues(void **state)
{
    set_memory(2048 * MIB, 2048 * MIB);
    assert_int_equal(shares_limit(node->node, SHARE_TRACKING_INBOX), 8 * MIB);
    assert_int_equal(shares_limit(node->node, SHARE_PUBSUB_QUEUE), 16 * MIB);
    assert_int_equal(shares_limit(node->node, SHARE_PUBSUB_EVENTS), 64 * MIB);
    assert_int_equal(shares_limit(node->node, SHARE_PUBSUB_BACKLOG), 128 * MIB);
    assert_int_equal(shares_limit(node->node, SHARE_MONITOR_INBOX), 32 * MIB);
    assert_int_equal(shares_limit(node->node, SHARE_ETCD_REQUESTS), 256 * MIB);
}

/* These two stand in for route/nodes/pubsub_nodes.c, which needs real groups. */
bool pubsub_nodes_next(struct front *f, struct slice *left)
{
    return false;
}

uint64_t pubsub_nodes_count(struct slice messages)
{
    return 1;
}

/* Offers pieces that are each longer than the backlog's share. */
static void check_backlog_takes(unsigned pieces)
{
    static const uint8_t piece[5 * MIB];
    static struct reach reach;
    struct front *f = reach.front = client->home->front;
    f->reach = &reach;
    uint64_t dropped = f->node->metrics[f->shard->id].pubsub_dropped;
    for (unsigned i = 0; i < pieces; i++)
        pubsub_backlog_add(f, slice_make(piece, sizeof(piece)));
    assert_true(pubsub_backlog_any(f));
    assert_int_equal(f->node->metrics[f->shard->id].pubsub_dropped, dropped);
    pubsub_backlog_free(&reach);
    f->reach = NULL;
}

static void test_backlog(void **state)
{
    set_memory(16 * MIB, 16 * MIB);
    check_backlog_takes(1);
    node->node->settings->pubsub_peer_bytes = 8 * MIB;
    node->node->settings->source[CONFIG_INDEX_pubsub_peer_bytes] = FROM_FLAG;
    check_backlog_takes(3);
}

static void test_lcs_fits_the_smallest_member(void **state)
{
    set_memory(1024 * MIB, 1024 * MIB);
    ask(client, "SETRANGE a 1000 x");
    assert_true(contains(ask(client, "LCS a a LEN"), ":1001"));
    node->node->large.smallest_bytes = 16 * MIB;
    assert_true(contains(ask(client, "LCS a a LEN"), "Insufficient memory"));
}

static uint64_t tracked_after_reads(void)
{
    for (unsigned i = 0; i < 8 * MIB / (NAMES * NAME_BYTES); i++)
        ask_names(client, "EXISTS", "", "");
    return tracking_counts(client->home->front).keys * NAME_BYTES;
}

static void test_tracked_keys(void **state)
{
    set_memory(128 * MIB, 8192 * MIB);
    ask(client, "HELLO 3");
    ask(client, "CLIENT TRACKING ON");
    assert_in_range(tracked_after_reads(), 3 * MIB, 4 * MIB);
    assert_true(contains(buffer_slice(&client->out), "invalidate"));
    ask(client, "CONFIG SET tracking-table-max-keys 1000000");
    assert_true(tracked_after_reads() > 10 * MIB);
}

/* Sends 8 MiB of different scripts, and returns the memory that the client's shard keeps. */
static uint64_t kept_after_scripts(const char *head, const char *tail)
{
    for (unsigned i = 0; i < 8 * MIB / (NAMES * NAME_BYTES); i++)
        assert_false(contains(ask_names(client, head, "", tail), "-ERR"));
    return eval_bytes(client->home->front);
}

static void test_script_texts(void **state)
{
    char evalsha[64];
    set_memory(3 * 32 * MIB, 8192 * MIB);
    struct slice sha1 = ask(client, "SCRIPT LOAD \"return 7\"");
    snprintf(evalsha, sizeof(evalsha), "EVALSHA %.40s 0", sha1.data + strlen("$40\r\n"));
    assert_in_range(kept_after_scripts("EVAL \"return #'", "'\" 0"), MIB, 4 * MIB);
    assert_in_range(kept_after_scripts("SCRIPT LOAD \"return #'", "'\""), 8 * MIB, 12 * MIB);
    assert_in_range(kept_after_scripts("EVAL \"return #'", "'\" 0"), 9 * MIB, 12 * MIB);
    assert_true(contains(ask(client, evalsha), ":7"));
    ask(client, "CONFIG SET script-cache-bytes 64mb");
    assert_true(kept_after_scripts("EVAL \"return #'", "'\" 0") > 16 * MIB);
}

static void test_one_command(void **state)
{
    ask(client, "SETRANGE a 1000 x");
    ask(client,
        "EVAL \"for i = 1, 400 do redis.call('rpush', 'l', ('x'):rep(100):byte(1, -1)) end\" 1 l");
    for (unsigned i = 0; i < 150; i++)
        ask_names(client, "MSET", "", "");
    const char *const commands[][2] = {{"LCS a a LEN", "Insufficient memory"},
                                       {"SORT l ALPHA", "would sort more than 1 MiB (more memory"}};
    for (size_t i = 0; i < ARRAY_SIZE(commands); i++) {
        set_memory(16 * MIB, 1024 * MIB);
        assert_false(contains(ask(client, commands[i][0]), "-ERR"));
        set_memory(16 * MIB, 16 * MIB);
        assert_true(contains(ask(client, commands[i][0]), commands[i][1]));
    }
    set_memory(8 * MIB, 1024 * MIB);
    assert_true(contains(ask(client, "KEYS 0*"), "*1500\r\n"));
    set_memory(8 * MIB, 8 * MIB);
    assert_true(contains(ask(client, "KEYS 0*"), "would be too large"));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup_sharded, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_subscriptions),
        TEST(test_watched_keys),
        TEST(test_blocked_clients),
        TEST(test_prefixes),
        TEST(test_tracked_keys),
        TEST(test_script_texts),
        TEST(test_one_command),
        TEST(test_exempt_kinds_refuse_no_others),
        TEST(test_backlog),
        TEST(test_shards_do_not_divide_queues),
        TEST(test_lcs_fits_the_smallest_member),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
