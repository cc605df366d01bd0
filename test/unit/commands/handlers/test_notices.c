/* Keyspace notifications on a standalone node. test/suites/events compares them with Redis, and
 * covers clusters. */
#include <stdio.h>

#include "handlers/fake_fixture.h"

static struct fake_client *subscriber;

/* Runs a command, and serves its disk fetches. */
static void tell(const char *line)
{
    ask(client, line);
    for (unsigned round = 0; round < 20; round++) {
        for (unsigned i = 0; i < node->count; i++)
            fake_engine_work(node->shards[i].engine);
        fake_settle(client);
    }
    assert_int_equal(client->state, SESSION_IDLE);
}

static void listen_for(const char *letters)
{
    char line[64];
    snprintf(line, sizeof(line), "CONFIG SET notify-keyspace-events \"%s\"", letters);
    assert_true(contains(ask(client, line), "+OK"));
    subscriber = fake_connect(node, node->node->shards - 1);
    ask(subscriber, "PSUBSCRIBE *");
    buffer_clear(&subscriber->out);
}

static int leave(void **state)
{
    fake_disconnect(subscriber);
    return teardown(state);
}

/* Checks the __keyevent@0__ events since the last call, written as "set:k del:k ". */
static void heard(const char *wanted)
{
    char got[1024] = "";
    fake_collect(subscriber);
    struct slice left = buffer_slice(&subscriber->out);
    const char *mark = "__keyevent@0__:";
    for (const uint8_t *at; (at = memmem(left.data, left.len, mark, strlen(mark))) != NULL;) {
        unsigned bytes;
        char event[32], key[64];
        const char *text = (const char *)at + strlen(mark);
        assert_int_equal(sscanf(text, "%31[^\r]\r\n$%u\r\n%63[^\r]", event, &bytes, key), 3);
        size_t len = strlen(got);
        snprintf(got + len, sizeof(got) - len, "%s:%s ", event, key);
        left = slice_make(text, left.len - (size_t)((const uint8_t *)text - left.data));
    }
    buffer_clear(&subscriber->out);
    assert_string_equal(got, wanted);
}

static void test_commands(void **state)
{
    listen_for("EAn");
    tell("SET k v");
    tell("MSET k 1 l 2");
    tell("INCR k");
    tell("GET nothing");
    tell("DEL k nothing l");
    heard("new:k set:k set:k new:l set:l incrby:k del:k del:l ");
    tell("CONFIG SET notify-keyspace-events \"\"");
    tell("SET k v");
    heard("");
}

/* A cold key must be fetched to know whether it is new. The command runs twice, but notifies
 * once. */
static void test_cold_keys(void **state)
{
    tell("MSET k 1 l 2");
    listen_for("EAnm");
    fake_engine_all_cold(node->shards[0].engine, node->node->keyspaces.next_id - 1);
    tell("SET k v");
    tell("MSET k 1 n 1 l 1");
    tell("MGET k nothing n");
    heard("set:k set:k new:n set:n set:l keymiss:nothing ");
}

/* Events arrive in order and once, although scripts may rerun. */
static void test_scripts_and_exec(void **state)
{
    tell("SET cold 1");
    listen_for("EA");
    fake_engine_all_cold(node->shards[0].engine, node->node->keyspaces.next_id - 1);
    tell("EVAL \"redis.call('SET', 'a', 1) redis.call('INCR', 'cold') return "
         "redis.call('DEL', 'a')\" 0");
    heard("set:a incrby:cold del:a ");
    tell("EVAL \"redis.call('SET', 'a', 1) error('no')\" 0"); /* the write stays, as in Redis */
    heard("set:a ");
    tell("MULTI");
    tell("SET a 1");
    tell("EVAL \"return redis.call('SET', 'b', 1)\" 0");
    tell("DEL a");
    heard("");
    tell("EXEC");
    heard("set:a set:b del:a ");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_commands, setup, leave),
        cmocka_unit_test_setup_teardown(test_commands, setup_sharded, leave),
        cmocka_unit_test_setup_teardown(test_cold_keys, setup, leave),
        cmocka_unit_test_setup_teardown(test_scripts_and_exec, setup, leave),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
