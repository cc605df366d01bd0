/* Blocking commands and the order of pushes on a standalone node, with the shards' turns in a
 * chosen order. */
#include "command/session_state.h"
#include "handlers/fake_fixture.h"

#define SHARDS 3

/* A key of one letter for each shard. The client's home is shard 1. */
static char keys[SHARDS][2];
static struct fake_client *other;

static int start(void **state)
{
    setup_sharded(state);
    other = fake_connect(node, 2);
    for (char key[2] = "a"; key[0] <= 'z'; key[0]++)
        keys[node_shard_index(node->node, node_key(node->node, 0, slice_str(key)).partition)][0] =
            key[0];
    return 0;
}

static int stop(void **state)
{
    fake_disconnect(other);
    return teardown(state);
}

/* Returns `text` with %0, %1 and %2 replaced by the key of that shard. */
static const char *with_keys(const char *text)
{
    static char out[2][256];
    static unsigned turn;
    char *to = out[++turn % 2];
    for (; *text != '\0'; text++)
        *to++ = *text == '%' ? keys[*++text - '0'][0] : *text;
    *to = '\0';
    return out[turn % 2];
}

static void expect(struct fake_client *c, const char *sent, const char *wanted)
{
    fake_expect(c, with_keys(sent), with_keys(wanted));
}

static void expect_later(struct fake_client *c, const char *wanted)
{
    fake_settle(c);
    buffer_append_u8(&c->out, 0);
    assert_string_equal((const char *)c->out.data, with_keys(wanted));
    buffer_clear(&c->out);
}

/* The client's shard takes one turn, and no other shard does. */
static void begin(const char *lines)
{
    void *to;
    size_t room;
    const char *text = with_keys(lines);
    buffer_clear(&client->out);
    session_space(client->session, &to, &room);
    memcpy(to, text, strlen(text));
    session_received(client->session, strlen(text));
    client->runnable = true;
    fake_turn(client->home, client);
}

static bool exists(unsigned shard)
{
    struct key key = node_key(node->node, 0, slice_str(keys[shard]));
    struct record record;
    return shard_read(node->shards[shard].shard, &key, &record) == 0;
}

static void test_push_waits_for_other_shards(void **state)
{
    begin("HSET %0 f v\r\nRPUSH %1 job\r\n");
    assert_false(exists(1));
    expect_later(client, ":1\r\n:1\r\n");
    begin("DEL %0\r\nEVAL \"return redis.call('DEL', KEYS[1])\" 1 %1\r\n");
    assert_true(exists(1));
    expect_later(client, ":1\r\n:1\r\n");
}

static void test_bulk_load_does_not_wait(void **state)
{
    begin("DEL %0\r\nRPUSH %0 x\r\nEXPIRE %0 100\r\nGET %2\r\nRPUSH %1 x\r\n");
    assert_true(exists(1));
    expect_later(client, ":0\r\n:1\r\n:1\r\n$-1\r\n:1\r\n");
}

static void test_push_between_try_and_wait(void **state)
{
    begin("BLPOP %2 0\r\n");
    expect(other, "RPUSH %2 x\r\n", ":1\r\n"); /* shard 2 runs the pop attempt first */
    expect_later(client, "*2\r\n$1\r\n%2\r\n$1\r\nx\r\n");
}

static void test_try_outlasts_timeout(void **state)
{
    expect(client, "BLPOP %0 1\r\n", "");
    expect(other, "RPUSH %0 x\r\n", ":1\r\n");
    fake_turn(client->home, client); /* sends the pop attempt */
    assert_true(exists(0));
    fake_sleep(client, 2000000);
    expect_later(client, "*2\r\n$1\r\n%0\r\n$1\r\nx\r\n");
}

static void test_client_leaves_when_woken(void **state)
{
    struct fake_client *next = fake_connect(node, 0);
    expect(client, "BLPOP %0 0\r\nSET %1 v\r\n", "");
    fake_sleep(client, 1000);
    expect(next, "BLPOP %0 0\r\n", "");
    expect(other, "RPUSH %0 x\r\n", ":1\r\n");
    client->ended = true;
    expect_later(client, "");
    assert_int_equal(client->state, SESSION_CLOSING);
    assert_false(exists(1));
    expect_later(next, "");
    fake_sleep(next, 10000);
    expect_later(next, "*2\r\n$1\r\n%0\r\n$1\r\nx\r\n");
    fake_disconnect(next);
}

static void test_timeout_during_pause(void **state)
{
    expect(client, "BLPOP %1 1\r\n", "");
    expect(other, "RPUSH %1 x\r\nCLIENT PAUSE 100000 WRITE\r\n", ":1\r\n+OK\r\n");
    expect_later(client, "");
    fake_sleep(client, 1000000);
    expect_later(client, "*-1\r\n");
    assert_true(exists(1));
}

static void test_cold_key_is_fetched(void **state)
{
    struct engine *e = node->shards[2].engine;
    begin("BLPOP %2 0\r\n");
    expect(other, "RPUSH %2 x\r\n", ":1\r\n");
    fake_engine_chill(e);
    expect_later(client, "");
    fake_engine_work(e);
    expect_later(client, "*2\r\n$1\r\n%2\r\n$1\r\nx\r\n");
}

static void test_waiting_is_neither_slow_nor_idle(void **state)
{
    expect(client, "CONFIG SET timeout 1\r\nBLPOP %1 0\r\n", "+OK\r\n");
    buffer_clear(&client->out);
    fake_sleep(client, 60000000);
    assert_true(session_tick(client->session));
    assert_false(session_tick(other->session));
    expect(other, "RPUSH %1 x\r\n", ":1\r\n");
    expect_later(client, "*2\r\n$1\r\n%1\r\n$1\r\nx\r\n");
    expect(client, "SLOWLOG LEN\r\n", ":0\r\n");
    for (unsigned i = 0; i < SHARDS; i++)
        assert_null(node->shards[i].shard->watchers); /* no overhead remains for writes */
}

/* The try runs when the other shards are held, outside session_run(). */
static void test_blocked_client_ends_its_overdraft(void **state)
{
    struct large *large = &node->node->large;
    struct session_budget *budget = &client->session->budget;
    assert_true(large_slot_take(&large->overdraft, 1, 1));
    budget->active = budget->granted = budget->overdraws = budget->beyond = true;
    session_budget_reserve(client->session, 1u << 20);
    begin("BLPOP %0 %2 0\r\n");
    assert_int_equal(client->session->wait, WAIT_HOLD);
    fake_settle(client);
    assert_int_equal(client->session->wait, WAIT_KEYS);
    assert_false(large->overdraft.taken);
    assert_int_equal(large->budget.sum_bytes, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_push_waits_for_other_shards, start, stop),
        cmocka_unit_test_setup_teardown(test_bulk_load_does_not_wait, start, stop),
        cmocka_unit_test_setup_teardown(test_push_between_try_and_wait, start, stop),
        cmocka_unit_test_setup_teardown(test_try_outlasts_timeout, start, stop),
        cmocka_unit_test_setup_teardown(test_client_leaves_when_woken, start, stop),
        cmocka_unit_test_setup_teardown(test_timeout_during_pause, start, stop),
        cmocka_unit_test_setup_teardown(test_cold_key_is_fetched, start, stop),
        cmocka_unit_test_setup_teardown(test_waiting_is_neither_slow_nor_idle, start, stop),
        cmocka_unit_test_setup_teardown(test_blocked_client_ends_its_overdraft, start, stop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
