/* Commands on borrowed shards (node/shard_loan.h). The client is at shard 1. */
#include "handlers/fake_fixture.h"

#define SHARDS 3

static struct env_ops ops;
static uint64_t busy, lent, woken; /* a bit for each shard */
static unsigned refusals;          /* how many of the next loan attempts fail */
static char letters[SHARDS];       /* a key of each shard */

static bool latch(struct env *env, unsigned shard, uint64_t until_us)
{
    if (shard == fake_of(env)->shard->id)
        return true;
    assert_false(lent >> shard & 1);
    if (refusals > 0) {
        refusals--;
        return false;
    }
    if ((busy >> shard & 1) || shard_held(node->shards[shard].shard))
        return false;
    lent |= UINT64_C(1) << shard;
    return true;
}

static void unlatch(struct env *env, unsigned shard, bool wake)
{
    lent &= ~(UINT64_C(1) << shard);
    woken |= (uint64_t)wake << shard;
}

static bool wanted(struct env *env, uint64_t shards)
{
    return false;
}

static int setup_loans(void **state)
{
    setup_sharded(state);
    ops = fake_env_ops;
    ops.latch = latch;
    ops.unlatch = unlatch;
    ops.wanted = wanted;
    busy = lent = woken = refusals = 0;
    for (unsigned i = 0; i < SHARDS; i++)
        node->shards[i].env.ops = &ops;
    for (const char *letter = "abcdefghij"; *letter != 0; letter++)
        letters[node_key(node->node, 0, slice_make(letter, 1)).partition % SHARDS] = *letter;
    fake_settle(client);
    return 0;
}

/* Sends commands in which @0, @1 and @2 are keys of these shards. Only the client's shard turns. */
static void send_at_home(struct fake_client *c, const char *text)
{
    void *space;
    size_t room, len = 0;
    session_space(c->session, &space, &room);
    for (char *to = space; *text != 0; text++, len++) {
        assert_true(len < room);
        to[len] = *text;
        if (*text == '@')
            to[len] = letters[*++text - '0'];
    }
    session_received(c->session, len);
    c->runnable = true;
    fake_turn(c->home, c);
    assert_int_equal(lent, 0);
}

static void expect(struct fake_client *c, const char *replies)
{
    fake_collect(c);
    buffer_append_u8(&c->out, 0);
    assert_string_equal((const char *)c->out.data, replies);
    buffer_clear(&c->out);
}

static void expect_in_the_end(struct fake_client *c, const char *replies)
{
    fake_settle(c);
    expect(c, replies);
}

static void test_other_threads_take_no_part(void **state)
{
    send_at_home(
        client,
        "MSET @0 1 @1 2 @2 3\r\nINCR @0\r\nMGET @0 @2\r\nMULTI\r\nINCR @0\r\nINCR @2\r\nEXEC\r\n");
    expect(
        client,
        "+OK\r\n:2\r\n*2\r\n$1\r\n2\r\n$1\r\n3\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:3\r\n:4\r\n");
    assert_int_equal(node->node->metrics[1].shard_loans, 2);
    assert_int_equal(woken, 0);
}

static void test_a_loan_does_not_overtake_what_was_sent(void **state)
{
    refusals = 3; /* two prefetches, and the SET */
    send_at_home(client, "SET @0 5\r\nINCR @0\r\n");
    expect(client, "");
    expect_in_the_end(client, "+OK\r\n:6\r\n");
}

static void test_a_busy_shard_stops_no_other(void **state)
{
    struct fake_client *other = fake_connect(node, 0);
    busy = 1 << 2;
    send_at_home(client, "MSET @0 1 @1 1 @2 1\r\n");
    for (int i = 0; i < 20; i++) {
        send_at_home(other, "EXISTS @0 @1\r\n");
        expect(other, ":0\r\n");
        fake_turn(client->home, client);
    }
    busy = 0;
    expect_in_the_end(client, "+OK\r\n");
    assert_int_equal(node->node->metrics[1].shard_holds, 0);
    fake_disconnect(other);
}

static void test_shards_that_never_lend_are_held(void **state)
{
    busy = 1 << 0 | 1 << 2;
    send_at_home(client, "MSET @0 1 @1 1 @2 1\r\nEXISTS @0 @1 @2\r\n");
    expect_in_the_end(client, "+OK\r\n:3\r\n");
}

static void test_a_client_leaves_while_it_waits(void **state)
{
    struct fake_client *other = fake_connect(node, 0);
    busy = 1 << 2;
    send_at_home(other, "MSET @1 1 @2 1\r\n");
    fake_disconnect(other);
    send_at_home(client, "EXISTS @1 @2\r\n");
    expect_in_the_end(client, ":0\r\n");
    assert_int_equal(shard_claims(node->shards[0].shard), 0);
}

static void test_no_shard_shows_a_write_before_its_sync(void **state)
{
    struct fake_client *readers[] = {fake_connect(node, 2), fake_connect(node, 0)};
    node->node->commit_on_sync = true;
    send_at_home(client, "SET @0 1\r\n");
    for (size_t i = 0; i < ARRAY_SIZE(readers); i++) {
        send_at_home(readers[i], "EXISTS @0\r\n");
        expect_in_the_end(readers[i], "");
    }
    expect_in_the_end(client, "");
    node->synced_lsn = node->lsn;
    expect_in_the_end(client, "+OK\r\n");
    for (size_t i = 0; i < ARRAY_SIZE(readers); i++) {
        expect_in_the_end(readers[i], ":1\r\n");
        fake_disconnect(readers[i]);
    }
}

static void test_a_borrowed_write_delays_no_earlier_reply(void **state)
{
    struct fake_client *earlier = fake_connect(node, 0);
    node->node->commit_on_sync = true;
    send_at_home(earlier, "SET @0 1\r\n");
    uint64_t lsn = node->lsn;
    send_at_home(client, "SET @0 2\r\n");
    node->synced_lsn = lsn;
    expect_in_the_end(earlier, "+OK\r\n");
    expect_in_the_end(client, "");
    fake_disconnect(earlier);
}

static void test_long_commands_run_at_their_shard(void **state)
{
    send_at_home(client, "LREM @0 0 x\r\n");
    expect_in_the_end(client, ":0\r\n");
    assert_int_equal(node->node->metrics[1].shard_loans, 0);
}

static void test_a_script_that_reads_sessions_holds_all(void **state)
{
    send_at_home(client, "EVAL \"redis.call('info', 'clients') return 1\" 3 @0 @1 @2\r\n");
    expect_in_the_end(client, ":1\r\n");
    assert_int_equal(node->node->metrics[1].shard_holds, 1);
}

#define SCRIPT "EVAL \"return redis.call(unpack(ARGV))\" 1 "

static void test_scripts_keep_their_place(void **state)
{
    for (busy = 0; busy < 1 << SHARDS; busy++) {
        send_at_home(client, "SET @2 0\r\n" SCRIPT "@0 INCR @2\r\nINCR @2\r\nSTRLEN @2\r\n");
        expect_in_the_end(client, "+OK\r\n:1\r\n:2\r\n:1\r\n");
        send_at_home(client, SCRIPT "@2 INCR @2\r\n" SCRIPT "@0 INCR @2\r\n");
        expect_in_the_end(client, ":3\r\n:4\r\n");
        send_at_home(client, SCRIPT "@0 SET @1 5\r\nINCR @1\r\n");
        expect_in_the_end(client, "+OK\r\n:6\r\n");
    }
}

static void test_scripts_of_one_shard_travel_together(void **state)
{
    send_at_home(client, SCRIPT "@0 INCR @0\r\nINCR @0\r\n" SCRIPT "@0 INCR @0\r\n");
    assert_int_equal(node->node->metrics[1].commands_forwarded, 3);
    assert_int_equal(node->shards[0].task_count, 1);
    expect_in_the_end(client, ":1\r\n:2\r\n:3\r\n");
}

static void test_scripts_of_several_shards_borrow(void **state)
{
    send_at_home(client, SCRIPT "@0 INCR @0\r\n" SCRIPT "@2 INCR @2\r\n");
    expect(client, ":1\r\n:1\r\n");
}

static void test_only_replies_of_scripts_wait_for_the_sync(void **state)
{
    node->node->commit_on_sync = true;
    busy = 1 << 0 | 1 << 2;
    send_at_home(client, "INCR @2\r\n" SCRIPT "@0 INCR @0\r\n" SCRIPT "@2 INCR @2\r\nINCR @1\r\n");
    expect_in_the_end(client, "");
    assert_int_equal(client->state, SESSION_IDLE);
    node->synced_lsn = node->lsn;
    expect_in_the_end(client, ":1\r\n:1\r\n:2\r\n:1\r\n");
}

static void test_clocks_go_with_the_latch(void **state)
{
    struct shard *lender = node->shards[0].shard;
    uint64_t stamp = lender->hlc.last = hlc_stamp(node->wall_ms + 1000, 0);
    node->wall_ms += 5;
    send_at_home(client, "SET @0 1\r\n");
    assert_true(lender->hlc.last > stamp);
    assert_int_equal(lender->now_ms, node->wall_ms);
}

static void test_the_lender_is_woken_for_its_work(void **state)
{
    struct fake_client *blocked = fake_connect(node, 0);
    send_at_home(blocked, "BLPOP @0 0\r\n");
    send_at_home(client, "SET @2 1\r\nLPUSH @0 x\r\n");
    assert_int_equal(woken, 1 << 0);
    fake_disconnect(blocked);
    for (int i = 0; i < 5000; i++)
        send_at_home(client, "SET @2 1\r\n");
    assert_int_equal(woken, 1 << 0 | 1 << 2);
}

static void test_writes_wait_for_the_lenders_flush(void **state)
{
    node->shards[0].engine->pressure = 1000;
    send_at_home(client, "SET @2 1\r\nSET @0 1\r\n");
    expect_in_the_end(client, "+OK\r\n");
    node->shards[0].engine->pressure = 0;
    fake_sleep(client, 50000);
    expect(client, "+OK\r\n");
    node->shards[1].engine->pressure = 1000; /* pressure on the client's own shard delays nothing */
    send_at_home(client, "SET @0 1\r\n");
    expect_in_the_end(client, "+OK\r\n");
}

static void test_cold_keys_are_read_side_by_side(void **state)
{
    send_at_home(client, "MSET @0 1 @2 2\r\n");
    fake_engine_chill(node->shards[0].engine);
    fake_engine_chill(node->shards[2].engine);
    send_at_home(client, "INCR @0\r\nINCR @2\r\n");
    expect_in_the_end(client, "+OK\r\n");
    fake_engine_work(node->shards[0].engine);
    fake_engine_work(node->shards[2].engine);
    expect_in_the_end(client, ":2\r\n:3\r\n");
    send_at_home(client, "INCR @0\r\n");
    expect(client, ":3\r\n");
}

static void test_answered_messages_are_not_overtaken(void **state)
{
    struct fake_client *subscriber = fake_connect(node, 0), *later = fake_connect(node, 0);
    ask(subscriber, "SUBSCRIBE c");
    buffer_clear(&subscriber->out);
    send_at_home(client, "PUBLISH c 1\r\n");
    send_at_home(client, "PUBLISH c 2\r\n");
    expect(client, ":1\r\n:1\r\n");
    send_at_home(later, "PUBLISH c 3\r\n");
#define MESSAGE(text) "*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\n" text "\r\n"
    expect_in_the_end(subscriber, MESSAGE("1") MESSAGE("2") MESSAGE("3"));
    fake_disconnect(later);
    fake_disconnect(subscriber);
}

static void test_messages_of_scripts_are_not_overtaken(void **state)
{
    struct fake_client *subscriber = fake_connect(node, 0);
    ask(subscriber, "SUBSCRIBE c");
    buffer_clear(&subscriber->out);
    node->node->commit_on_sync = true;
    send_at_home(client, "INCR @2\r\n" SCRIPT "@2 PUBLISH c 1\r\nPUBLISH c 2\r\n");
    expect_in_the_end(client, "");
    node->synced_lsn = node->lsn;
    expect_in_the_end(client, ":1\r\n:1\r\n:1\r\n");
    expect_in_the_end(subscriber, MESSAGE("1") MESSAGE("2"));
    fake_disconnect(subscriber);
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup_loans, teardown)
    const struct CMUnitTest tests[] = {
        T(test_other_threads_take_no_part),
        T(test_a_loan_does_not_overtake_what_was_sent),
        T(test_a_busy_shard_stops_no_other),
        T(test_shards_that_never_lend_are_held),
        T(test_a_client_leaves_while_it_waits),
        T(test_no_shard_shows_a_write_before_its_sync),
        T(test_a_borrowed_write_delays_no_earlier_reply),
        T(test_long_commands_run_at_their_shard),
        T(test_a_script_that_reads_sessions_holds_all),
        T(test_scripts_keep_their_place),
        T(test_scripts_of_one_shard_travel_together),
        T(test_scripts_of_several_shards_borrow),
        T(test_only_replies_of_scripts_wait_for_the_sync),
        T(test_messages_of_scripts_are_not_overtaken),
        T(test_clocks_go_with_the_latch),
        T(test_the_lender_is_woken_for_its_work),
        T(test_writes_wait_for_the_lenders_flush),
        T(test_cold_keys_are_read_side_by_side),
        T(test_answered_messages_are_not_overtaken),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
