/* Commands through the groups of a cluster: what a client of any node sees. */
#include "reach_rig.h"

static void test_one_node(void **state)
{
    rig_start(&rig, 1, 1, 1);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 1);
    client_expect(c, "PING", "+PONG\r\n");
    client_expect(c, "SET a 1", "+OK\r\n");
    client_expect(c, "GET a", "$1\r\n1\r\n");
    client_expect(c, "INCR a\r\nINCR a\r\nGET a\r\nPING\r\nAPPEND a x\r\nINCR a\r\nDEL a\r\nGET a",
                  ":2\r\n:3\r\n$1\r\n3\r\n+PONG\r\n:2\r\n-ERR value is not an integer or out of "
                  "range\r\n:1\r\n$-1\r\n");
    client_expect(c, "SET a", "-ERR wrong number of arguments for 'set' command\r\n");
    client_expect(c, "GET b\r\nSET b 7\r\nGET b\r\nNONSENSE\r\nGET c\r\nSET b 8\r\nTTL b",
                  "$-1\r\n+OK\r\n$1\r\n7\r\n-ERR unknown command 'NONSENSE', with args beginning "
                  "with: \r\n$-1\r\n+OK\r\n:-1\r\n");
    client_free(c);
    rig_end(&rig);
}

static void test_any_node(void **state)
{
    rig_start(&rig, 2, 4, 3); /* the fourth has no groups */
    rig_leaders(&rig);
    struct client *c[4];
    for (unsigned i = 0; i < 4; i++)
        c[i] = client_connect(&rig, i + 1);
    for (unsigned k = 0; k < 40; k++) {
        char set[64], get[64], value[32];
        snprintf(set, sizeof(set), "SET key%u v%u", k, k);
        snprintf(get, sizeof(get), "GET key%u", k);
        snprintf(value, sizeof(value), "$%u\r\nv%u\r\n", k < 10 ? 2 : 3, k);
        client_expect(c[k % 4], set, "+OK\r\n");
        for (unsigned i = 0; i < 4; i++)
            client_expect(c[i], get, value);
    }
    for (unsigned i = 0; i < 4; i++)
        client_free(c[i]);
    rig_end(&rig);
}

static void test_several_keys(void **state)
{
    rig_start(&rig, 3, 4, 3);
    rig_leaders(&rig);
    for (unsigned i = 1; i <= 4; i++) {
        struct client *c = client_connect(&rig, i);
        client_expect(c, "SET a 1\r\nSET b 2\r\nSET c 3\r\nSET d 4\r\nSET e 5",
                      "+OK\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n");
        client_expect(c, "MGET e x a b a",
                      "*5\r\n$1\r\n5\r\n$-1\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n1\r\n");
        client_expect(c, "EXISTS a b c x a", ":4\r\n");
        client_expect(c, "DEL a b x c\r\nEXISTS a b c d e", ":3\r\n:2\r\n");
        client_expect(c, "MSET {t}a 1 {t}b 2\r\nMGET {t}b {t}a",
                      "+OK\r\n*2\r\n$1\r\n2\r\n$1\r\n1\r\n");
        client_expect(c, "RENAME {t}a {t}c\r\nGET {t}c\r\nCOPY {t}c {t}d DB 1\r\nGET {t}d",
                      "+OK\r\n$1\r\n1\r\n:1\r\n$-1\r\n");
        client_expect(
            c, "SELECT 1\r\nGET {t}d\r\nDEL {t}d\r\nMOVE {t}d 0\r\nCOPY {t}d {t}e DB 7",
            "+OK\r\n$1\r\n1\r\n:1\r\n:0\r\n-ERR the database is not one of the entry's\r\n");
        client_expect(c, "MSET a 1 b 2 c 3 d 4\r\nMGET a b c d\r\nDEL a b",
                      "+OK\r\n*4\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n3\r\n$1\r\n4\r\n:2\r\n");
        client_free(c);
    }
    rig_end(&rig);
}

/* A pipeline takes effect in its order, wherever its leaders are. */
static void test_order(void **state)
{
    rig_start(&rig, 4, 4, 3);
    rig_leaders(&rig);
    for (unsigned i = 1; i <= 4; i++) {
        struct client *c = client_connect(&rig, i);
        BUFFER_AUTO struct buffer lines = {0}, want = {0};
        for (unsigned n = 1; n <= 300; n++) {
            buffer_printf(&lines, "INCR n%u-%u\r\nGET n%u-%u\r\n", i, n % 3, i, n % 3);
            unsigned value = (n + 2) / 3;
            char text[16];
            int len = snprintf(text, sizeof(text), "%u", value);
            buffer_printf(&want, ":%u\r\n$%d\r\n%s\r\n", value, len, text);
        }
        buffer_append_u8(&lines, 0);
        buffer_append_u8(&want, 0);
        client_expect(c, (const char *)lines.data, (const char *)want.data);
        client_free(c);
    }
    rig_end(&rig);
}

static void test_transactions(void **state)
{
    rig_start(&rig, 5, 4, 3);
    rig_leaders(&rig);
    for (unsigned i = 1; i <= 4; i++) {
        struct client *c = client_connect(&rig, i), *other = client_connect(&rig, i % 4 + 1);
        client_expect(c,
                      "DEL {t}a {t}b\r\nMULTI\r\nSET {t}a 1\r\nINCR {t}a\r\nPING\r\nGET {t}a\r\n"
                      "EXEC\r\nGET {t}a",
                      i == 1 ? ":0\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n"
                               "*4\r\n+OK\r\n:2\r\n+PONG\r\n$1\r\n2\r\n$1\r\n2\r\n"
                             : ":1\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n"
                               "*4\r\n+OK\r\n:2\r\n+PONG\r\n$1\r\n2\r\n$1\r\n2\r\n");
        client_expect(c, "WATCH {t}a {t}b", "+OK\r\n");
        client_expect(c, "MULTI\r\nINCR {t}a\r\nEXEC", "+OK\r\n+QUEUED\r\n*1\r\n:3\r\n");
        client_expect(c, "WATCH {t}a {t}b\r\nGET {t}a", "+OK\r\n$1\r\n3\r\n");
        client_expect(other, "INCR {t}a", ":4\r\n");
        client_expect(c, "MULTI\r\nINCR {t}a\r\nEXEC\r\nGET {t}a",
                      "+OK\r\n+QUEUED\r\n*-1\r\n$1\r\n4\r\n");
        client_expect(c, "WATCH {t}b\r\nUNWATCH", "+OK\r\n+OK\r\n");
        client_expect(other, "SET {t}b 1\r\nDEL {t}b", "+OK\r\n:1\r\n");
        client_expect(c, "MULTI\r\nSELECT 1\r\nSET {t}c 7\r\nSELECT 0\r\nGET {t}c\r\nEXEC",
                      "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n"
                      "*4\r\n+OK\r\n+OK\r\n+OK\r\n$-1\r\n");
        client_expect(c, "MULTI\r\nSET a 1\r\nSET b 1\r\nSET c 1\r\nEXEC\r\nGET a",
                      "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n"
                      "*3\r\n+OK\r\n+OK\r\n+OK\r\n$1\r\n1\r\n");
        client_expect(
            c, "MULTI\r\nDBSIZE\r\nEXEC",
            "+OK\r\n+QUEUED\r\n-EXECABORT Transaction discarded because of: 'dbsize' can't be "
            "part of a transaction in a cluster\r\n");
        client_expect(
            c, "EXEC\r\nMULTI\r\nGET\r\nEXEC",
            "-ERR EXEC without MULTI\r\n+OK\r\n-ERR wrong number of arguments for 'get' "
            "command\r\n-EXECABORT Transaction discarded because of previous errors.\r\n");
        /* What follows EXEC is not of the transaction, though it came with it. */
        client_expect(
            c,
            "MULTI\r\nSET {t}a 1\r\nEXEC\r\nKEYS nothing\r\nMULTI\r\nGET {t}a\r\nEXEC\r\n"
            "NONSENSE\r\nWATCH {t}a\r\nSET {t}a 1\r\nMULTI\r\nEXEC",
            "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n*0\r\n+OK\r\n+QUEUED\r\n*1\r\n$1\r\n1\r\n"
            "-ERR unknown command 'NONSENSE', with args beginning with: \r\n+OK\r\n+OK\r\n"
            "+OK\r\n*-1\r\n");
        /* Versions whose first byte is that of an error. */
        for (unsigned n = 0; n < 300; n++) {
            char want[64];
            snprintf(want, sizeof(want), ":%u\r\n+OK\r\n+OK\r\n", (i - 1) * 300 + n + 1);
            client_expect(c, "INCR {t}v\r\nWATCH {t}v\r\nUNWATCH", want);
        }
        client_free(c);
        client_free(other);
    }
    rig_end(&rig);
}

static void answer_text(struct client *c, const char *line, char *to, size_t size)
{
    struct slice answer = client_ask(c, line, strlen(line));
    assert_true(answer.len < size);
    memcpy(to, answer.data, answer.len);
    to[answer.len] = '\0';
}

/* The slow log and the statistics know what the cluster carried out. */
static void test_timing(void **state)
{
    rig_start(&rig, 4, 3, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 1);
    client_expect(c, "CONFIG SET slowlog-log-slower-than 1", "+OK\r\n");
    client_expect(c, "SET a 1\r\nSET b 2", "+OK\r\n+OK\r\n");
    static char text[8192];
    answer_text(c, "SLOWLOG GET 10", text, sizeof(text));
    assert_non_null(strstr(text, "$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n"));
    assert_non_null(strstr(text, "$3\r\nSET\r\n$1\r\nb\r\n$1\r\n2\r\n"));
    answer_text(c, "INFO commandstats", text, sizeof(text));
    assert_non_null(strstr(text, "cmdstat_set:calls=2,usec="));
    assert_null(strstr(text, "cmdstat_set:calls=2,usec=0,"));
    client_free(c);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_one_node),     cmocka_unit_test(test_any_node),
        cmocka_unit_test(test_several_keys), cmocka_unit_test(test_order),
        cmocka_unit_test(test_transactions), cmocka_unit_test(test_timing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
