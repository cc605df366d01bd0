/* WATCH of keys that are not there, in a cluster: EXEC is refused when the client saw one of them
 * meanwhile, though it is gone again, and never because of other keys. */
#include "reach_rig.h"

#define EXEC_ONE     "MULTI\r\nSET {t}k 7\r\nEXEC"
#define EXEC_SEVERAL "MULTI\r\nSET {t}k 7\r\nSET far1 5\r\nEXEC"

struct look {
    const char *line, *there, *absent; /* what is answered where the watched key is 5, and is not */
};

/* {t}k is watched; {t}o, far1 and far2 are 5, {t}n is not there. */
static const struct look looks[] = {
    {"GET {t}k", "$1\r\n5\r\n", "$-1\r\n"},
    {"MGET {t}o {t}k {t}n", "*3\r\n$1\r\n5\r\n$1\r\n5\r\n$-1\r\n",
     "*3\r\n$1\r\n5\r\n$-1\r\n$-1\r\n"},
    {"MGET far1 {t}k far2", "*3\r\n$1\r\n5\r\n$1\r\n5\r\n$1\r\n5\r\n",
     "*3\r\n$1\r\n5\r\n$-1\r\n$1\r\n5\r\n"},
    {"STRLEN {t}k", ":1\r\n", ":0\r\n"},
    {"GETRANGE {t}k 0 -1", "$1\r\n5\r\n", "$0\r\n\r\n"},
    {"TYPE {t}k", "+string\r\n", "+none\r\n"},
    {"TTL {t}k", ":-1\r\n", ":-2\r\n"},
    {"EXISTS {t}k", ":1\r\n", ":0\r\n"},
    {"EXISTS far1 {t}o {t}k far2", ":4\r\n", ":3\r\n"},
    {"LCS {t}k far1 LEN", ":1\r\n", ":0\r\n"},
    {"KEYS {t}k", "*1\r\n$4\r\n{t}k\r\n", "*0\r\n"},
    {"GETDEL {t}k", "$1\r\n5\r\n", "$-1\r\n"},
    {"GETEX {t}k EX 100", "$1\r\n5\r\n", "$-1\r\n"},
    {"EXPIRE {t}k 100", ":1\r\n", ":0\r\n"},
    {"DEL {t}n {t}k", ":1\r\n", ":0\r\n"},
    {"SET {t}k 6 XX", "+OK\r\n", "$-1\r\n"},
    {"COPY {t}k far1", ":0\r\n", ":0\r\n"}, /* tells nothing: far1 is there */
    {"MSETNX {t}o 6 {t}k 6", ":0\r\n", ":0\r\n"},
    {"BITOP NOT {t}n {t}n", ":0\r\n", ":0\r\n"},
    {"BITOP OR far2 {t}k far1", ":1\r\n", ":1\r\n"},
};

static void expect_exec(struct client *c, bool several, bool done)
{
    client_expect(c, several ? EXEC_SEVERAL : EXEC_ONE,
                  !done     ? several ? "+OK\r\n+QUEUED\r\n+QUEUED\r\n*-1\r\n"
                                      : "+OK\r\n+QUEUED\r\n*-1\r\n"
                  : several ? "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n"
                            : "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
}

static void test_seen_and_gone(void **state)
{
    rig_start(&rig, 11, 4, 3);
    rig_leaders(&rig);
    for (unsigned node = 1; node <= 4; node++) {
        struct client *c = client_connect(&rig, node), *other = client_connect(&rig, node % 4 + 1);
        client_expect(other, "MSET {t}o 5 far1 5 far2 5", "+OK\r\n");
        for (size_t i = 0; i < ARRAY_SIZE(looks); i++) {
            const struct look *l = &looks[i];
            bool several = (i + node) % 2 == 0, tells = strcmp(l->there, l->absent) != 0;
            client_expect(c, "WATCH {t}n {t}k", "+OK\r\n");
            client_expect(other, "SET {t}k 5", "+OK\r\n");
            client_expect(c, l->line, l->there);
            client_ask(other, "DEL {t}k", 4);
            client_expect(c, "GET {t}k", "$-1\r\n");
            expect_exec(c, several, !tells);
            client_ask(other, "DEL {t}k", 4);

            client_expect(c, "WATCH {t}n {t}k", "+OK\r\n");
            client_expect(c, l->line, l->absent);
            expect_exec(c, several, true);
            client_expect(other, "DEL {t}k", ":1\r\n");
        }
        client_free(c);
        client_free(other);
    }
    rig_end(&rig);
}

/* What the client itself has written counts as in Redis, also when it is gone again. */
static void test_own_writes(void **state)
{
    static const struct {
        const char *line, *reply;
    } writes[] = {
        {"SET {t}k 1", "+OK\r\n"},
        {"SETNX {t}k 1", ":1\r\n"},
        {"INCR {t}k", ":1\r\n"},
        {"MSET far1 1 {t}k 1", "+OK\r\n"},
        {"MSETNX {t}x 1 {t}k 1", ":1\r\n"},
        {"COPY far2 {t}k", ":1\r\n"},
        {"BITOP OR {t}k far2 far2", ":1\r\n"},
        {"RECEIPT APPEND {t}k 1", NULL},
    };
    rig_start(&rig, 12, 4, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 4);
    client_expect(c, "SET far2 5", "+OK\r\n");
    for (size_t i = 0; i < ARRAY_SIZE(writes); i++) {
        client_expect(c, "WATCH {t}k", "+OK\r\n");
        if (writes[i].reply != NULL)
            client_expect(c, writes[i].line, writes[i].reply);
        else
            client_ask(c, writes[i].line, 80);
        client_expect(c, "DEL {t}k", ":1\r\n");
        expect_exec(c, i % 2 != 0, false);
        client_ask(c, "DEL {t}x", 4);
    }
    client_free(c);
    rig_end(&rig);
}

/* In one pipeline, in other databases, in RESP3, and once the watch is over. */
static void test_which_counts(void **state)
{
    rig_start(&rig, 13, 4, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 4), *other = client_connect(&rig, 1);
    client_expect(c, "WATCH k\r\nSELECT 1\r\nSET k 1\r\nGET k\r\nDEL k\r\nSELECT 0",
                  "+OK\r\n+OK\r\n+OK\r\n$1\r\n1\r\n:1\r\n+OK\r\n");
    client_expect(c, "MULTI\r\nSET k 7\r\nEXEC", "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
    client_expect(c, "DEL k\r\nWATCH k", ":1\r\n+OK\r\n");
    client_expect(other, "SET k 5", "+OK\r\n");
    client_expect(c, "GET k\r\nWATCH k", "$1\r\n5\r\n+OK\r\n"); /* the first WATCH counts */
    client_expect(c, "MULTI\r\nSET k 7\r\nEXEC", "+OK\r\n+QUEUED\r\n*-1\r\n");
    client_expect(c, "WATCH k\r\nGET k\r\nMULTI\r\nSET k 7\r\nEXEC",
                  "+OK\r\n$1\r\n5\r\n+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
    client_expect(c, "DEL k\r\nWATCH k\r\nUNWATCH\r\nSET k 1\r\nGET k\r\nDEL k",
                  ":1\r\n+OK\r\n+OK\r\n+OK\r\n$1\r\n1\r\n:1\r\n");
    client_expect(c, "MULTI\r\nSET k 7\r\nEXEC\r\nDEL k", "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n:1\r\n");
    client_ask(c, "HELLO 3", 100);
    client_expect(c, "WATCH k l\r\nMGET k l\r\nGET k\r\nTTL k\r\nMULTI\r\nSET k 7\r\nEXEC",
                  "+OK\r\n*2\r\n_\r\n_\r\n_\r\n:-2\r\n+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
    client_free(c);
    client_free(other);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_seen_and_gone),
        cmocka_unit_test(test_own_writes),
        cmocka_unit_test(test_which_counts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
