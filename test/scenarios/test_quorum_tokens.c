/* Reads at level ONE in a quorum keyspace. A connection with another connection's token sees all
 * that the other wrote and read, at any node. A connection also sees its own writes, whichever
 * replica answers. */
#include "reach_rig.h"

static char token[1024];

/* Returns the command "SESSION TOKEN text" that passes this connection's token to another. */
static const char *token_of(struct client *c)
{
    struct slice got = client_ask(c, "SESSION TOKEN", 10);
    const uint8_t *text = memchr(got.data, '\n', got.len);
    assert_true(got.len > 10 && got.data[0] == '$' && text != NULL);
    text++;
    snprintf(token, sizeof(token), "SESSION TOKEN %.*s", (int)(got.data + got.len - text - 2),
             (const char *)text);
    return token;
}

static void apart(unsigned node, bool is)
{
    for (unsigned i = 1; i <= rig.count; i++) {
        if (i == node)
            continue;
        (is ? net_block : net_unblock)(rig.net, node, i);
        (is ? net_block : net_unblock)(rig.net, i, node);
    }
}

static bool refused(struct client *c, const char *line, const char *with)
{
    struct slice got = client_ask(c, line, strlen(with));
    return got.len >= strlen(with) && memcmp(got.data, with, strlen(with)) == 0;
}

/* One node lags behind, as it was cut off during the writes. */
static void test_other_node(void **state)
{
    rig_start_quorum(&rig, 71, 4);
    struct client *c = client_at_one(&rig, 1), *d = client_at_one(&rig, 4);
    client_expect(c, "AT all SET a old\r\nAT all SET b old\r\nAT all SET n 1",
                  "+OK\r\n+OK\r\n+OK\r\n");
    apart(3, true);
    client_expect(c, "AT quorum SET a new\r\nAT quorum DEL b\r\nAT quorum INCR n",
                  "+OK\r\n:1\r\n:2\r\n");
    client_expect(d, "AT quorum MGET a b n", "*3\r\n$3\r\nnew\r\n$-1\r\n$1\r\n2\r\n");
    apart(3, false);
    struct client *e = client_at_one(&rig, 3);
    client_expect(e, "MGET a b n", "*3\r\n$3\r\nold\r\n$3\r\nold\r\n$1\r\n1\r\n");
    client_expect(e, token_of(c), "+OK\r\n"); /* the writer's token */
    client_expect(e, "GET a\r\nGET b\r\nGET n", "$3\r\nnew\r\n$-1\r\n$1\r\n2\r\n");
    client_free(e);
    apart(3, true);
    client_expect(c, "AT quorum SET a newer\r\nAT quorum SET b newer", "+OK\r\n+OK\r\n");
    client_expect(d, "AT quorum MGET a b", "*2\r\n$5\r\nnewer\r\n$5\r\nnewer\r\n");
    apart(3, false);
    e = client_at_one(&rig, 3);
    client_expect(e, token_of(d), "+OK\r\n"); /* the reader's token */
    client_expect(e, "MGET a b", "*2\r\n$5\r\nnewer\r\n$5\r\nnewer\r\n");
    client_free(c);
    c = client_at_one(&rig, 4);
    client_expect(c, token_of(e), "+OK\r\n"); /* tokens are transitive */
    client_expect(c, "MGET a b", "*2\r\n$5\r\nnewer\r\n$5\r\nnewer\r\n");
    client_free(c);
    client_free(d);
    client_free(e);
    rig_end(&rig);
}

/* Retries a SET until it succeeds, since it may be routed to the isolated node. */
static void written(struct client *c, const char *line)
{
    for (unsigned n = 0; !refused(c, line, "+OK"); n++)
        assert_true(n < 10);
}

/* The client's node has no replica. The replica that it reads from dies, and the next one has
 * missed the writes. */
static void test_other_replica(void **state)
{
    for (unsigned behind = 1; behind <= 3; behind++) {
        rig_start_quorum(&rig, 72 + behind, 4);
        struct client *c = client_at_one(&rig, 4);
        char line[64];
        for (unsigned k = 0; k < 12; k++) {
            snprintf(line, sizeof(line), "AT all SET key%u old", k);
            client_expect(c, line, "+OK\r\n");
        }
        for (unsigned dies = 1; dies <= 3; dies++) {
            if (dies == behind)
                continue;
            apart(behind, true);
            for (unsigned k = 0; k < 12; k++) {
                snprintf(line, sizeof(line), "AT quorum SET key%u new%u", k, dies);
                written(c, line);
            }
            apart(behind, false);
            process_die(rig.p[dies], PROCESS_KILL);
            for (unsigned k = 0; k < 12; k++) {
                char value[32];
                snprintf(line, sizeof(line), "GET key%u", k);
                snprintf(value, sizeof(value), "$4\r\nnew%u\r\n", dies);
                client_expect(c, line, value);
            }
            assert_int_equal(process_start(rig.p[dies]), 0);
            rig_run(&rig, 5000000);
        }
        client_free(c);
        rig_end(&rig);
    }
}

/* One token covers strong and quorum keyspaces, and AT LOCAL waits for it in both. */
static void test_both_kinds(void **state)
{
    rig_start_quorum(&rig, 76, 3);
    struct client *c = client_at_one(&rig, 1), *d = client_at_one(&rig, 3);
    apart(3, true);
    client_expect(c, "AT quorum SET a 1\r\nSELECT 0\r\nSET b 2", "+OK\r\n+OK\r\n+OK\r\n");
    apart(3, false);
    client_expect(d, token_of(c), "+OK\r\n");
    client_expect(d, "AT LOCAL GET a\r\nSELECT 0\r\nAT LOCAL GET b",
                  "$1\r\n1\r\n+OK\r\n$1\r\n2\r\n");
    client_expect(d, "RESET", "+RESET\r\n");
    client_free(c);
    client_free(d);
    rig_end(&rig);
}

/* The token names a write that only an unreachable node has. A majority of the replicas still
 * answers, without that write. A minority does not. */
static void test_nobody_has_it(void **state)
{
    rig_start_quorum(&rig, 77, 3);
    struct client *c = client_at_one(&rig, 1), *d = client_at_one(&rig, 2),
                  *e = client_at_one(&rig, 2);
    client_expect(c, "AT all SET a old", "+OK\r\n");
    apart(1, true);
    client_expect(c, "SET a new", "+OK\r\n");
    const char *line = token_of(c);
    client_expect(d, line, "+OK\r\n");
    client_expect(d, "GET a", "$3\r\nold\r\n");
    process_die(rig.p[3], PROCESS_KILL);
    rig.dead = 1u << 3 | 1u << 1;
    host_view(host_of(&rig, 2));
    assert_true(refused(d, "GET a", "-BEHIND "));
    client_expect(e, "GET a", "$3\r\nold\r\n");
    rig.dead = 0;
    apart(1, false);
    host_view(host_of(&rig, 2));
    client_expect(d, "GET a", "$3\r\nnew\r\n");
    client_free(c);
    client_free(d);
    client_free(e);
    rig_end(&rig);
}

/* The last reachable replica has missed the writes. It still answers at once. */
static void test_last_replica(void **state)
{
    rig_start_quorum(&rig, 78, 4);
    struct client *c = client_at_one(&rig, 4);
    client_expect(c, "AT all SET a old", "+OK\r\n");
    apart(3, true);
    written(c, "AT quorum SET a new");
    apart(3, false);
    process_die(rig.p[1], PROCESS_KILL);
    process_die(rig.p[2], PROCESS_KILL);
    rig.dead = 3u << 1;
    host_view(host_of(&rig, 3));
    host_view(host_of(&rig, 4));
    client_expect(c, "GET a", "$3\r\nold\r\n");
    uint64_t begin_us = world_now_us(rig.world);
    for (unsigned n = 0; n < 10; n++)
        client_expect(c, "GET a", "$3\r\nold\r\n");
    assert_in_range(world_now_us(rig.world) - begin_us, 0, 10 * 10000);
    client_free(c);
    rig.dead = 0;
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_other_node),   cmocka_unit_test(test_other_replica),
        cmocka_unit_test(test_both_kinds),   cmocka_unit_test(test_nobody_has_it),
        cmocka_unit_test(test_last_replica),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
