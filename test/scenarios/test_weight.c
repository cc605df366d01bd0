/* Entries are closed by the memory that applying them takes, and what could never fit is refused.
 */
#include "machine/machine_weight.h"
#include "reach_rig.h"

#define LAST            "899999" /* the last offset of a long value */
#define TOO_MUCH        "need more memory at once than the limit of 8 MiB"
#define TOO_MUCH_ACROSS "need more memory at once than the limit of 4 MiB"

static struct client *client;

static unsigned partition(void)
{
    return key_make(slice_str("t"), 0, PARTITIONS, 0).partition;
}

static struct group *led(void)
{
    return groups_find(host_of(&rig, leader_of(&rig, partition()))->on.groups, partition());
}

static void begin(uint64_t seed)
{
    rig_start(&rig, seed, 3, 3);
    rig_leaders(&rig);
    for (unsigned i = 1; i <= 3; i++) {
        struct client *c = client_connect(&rig, i);
        client_expect(c, "CONFIG SET cluster-command-bytes-max 1mb", "+OK\r\n");
        host_of(&rig, i)->on.node->large.machine_bytes = 32 << 20;
        client_free(c);
    }
    client = client_connect(&rig, leader_of(&rig, partition()));
}

/* Then the limit is 8 MiB across partitions. */
static void double_memory(void)
{
    for (unsigned i = 1; i <= 3; i++)
        host_of(&rig, i)->on.node->large.machine_bytes *= 2;
}

static void end(void)
{
    client_free(client);
    rig_end(&rig);
}

/* Sends `before`, `count` lines with their number between `head` and `tail`, and `after`. Returns
 * the number of entries that they make in the partition of {t}. */
static uint64_t run(const char *before, const char *head, const char *tail, unsigned count,
                    const char *after)
{
    BUFFER_AUTO struct buffer lines = {0};
    uint64_t applied = group_applied(led());
    buffer_append_str(&lines, before);
    for (unsigned i = 0; i < count; i++)
        buffer_printf(&lines, "%s%u %s\r\n", head, i, tail);
    buffer_append_str(&lines, after);
    buffer_clear(&client->out);
    client_send(client, (const char *)lines.data, lines.len);
    rig_run(&rig, 500000);
    return group_applied(led()) - applied;
}

static bool said(const char *text)
{
    return memmem(client->out.data, client->out.len, text, strlen(text)) != NULL;
}

/* Two rewrites of a long value fill an entry. */
static void test_entries_close_by_weight(void **state)
{
    begin(1);
    assert_int_equal(run("", "INCR {t}n", "", 12, ""), 1);
    assert_int_equal(run("", "SETRANGE {t}", LAST " x", 12, ""), 3);
    assert_int_equal(run("", "EXPIRE {t}", "999", 12, ""), 6);
    assert_false(said("-"));
    assert_int_equal(run("", "DEL {t}", "", 12, ""), 1);
    end();
}

static void test_cold_values_are_weighed(void **state)
{
    struct record record;
    begin(2);
    for (unsigned i = 1; i <= 3; i++)
        process_tier_cached(rig.p[i], 0);
    run("", "SETRANGE {t}", LAST " x", 60, "");
    rig_run(&rig, 2000000);
    struct host *leader = host_of(&rig, leader_of(&rig, partition()));
    unsigned cold = 0;
    for (char name[] = "{t}0"; name[3] <= '9'; name[3]++) {
        const struct key key = node_key(leader->on.node, 0, slice_str(name));
        cold += engine_peek(leader->on.shard->engine, &key, &record) == ST_COLD;
    }
    assert_in_range(cold, 6, 10);
    run("MULTI\r\n", "EXPIRE {t}", "999", 10, "EXEC\r\n");
    assert_true(said(TOO_MUCH));
    assert_in_range(run("", "PEXPIRE {t}1", "999999", 10, ""), 5, 10);
    assert_false(said("-"));
    end();
}

/* The source is still absent when the copies are proposed. */
static void test_unapplied_growth_counts(void **state)
{
    BUFFER_AUTO struct buffer set = {0};
    begin(3);
    assert_in_range(run("SETRANGE {t}a " LAST " x\r\n", "COPY {t}a {t}a", "", 12, ""), 6, 7);
    buffer_printf(&set, "*3\r\n$3\r\nSET\r\n$4\r\n{t}b\r\n$900000\r\n%0900000d\r\n%c", 0, 0);
    assert_in_range(run((const char *)set.data, "COPY {t}b {t}b", "", 12, ""), 6, 7);
    assert_int_equal(run("", "DEL {t}", "{t}a", 1, ""), 1);
    assert_int_equal(run("", "COPY {t}a {t}c", "", 12, ""), 1); /* the note is gone */
    end();
}

static void test_growth_by_a_script_counts(void **state)
{
    static const char script[] =
        "EVAL \"redis.call('SETRANGE', KEYS[1], " LAST ", 'x')\" 1 {t}a\r\n";
    begin(4);
    struct client *other = client; /* a turn runs it first */
    client = client_connect(&rig, other->node);
    client_expect(other, "EVAL \"redis.call('SET', KEYS[1], 1)\" 1 {t}warm", "$-1\r\n");
    client_send(other, script, strlen(script));
    assert_in_range(run("", "COPY {t}a {t}a", "", 12, ""), 6, 7);
    client_free(other);
    end();
}

static void test_heavy_requests_are_refused_whole(void **state)
{
    static const char *const execs[][2] = {
        {"EXPIRE {t}", "999"},
        {"APPEND {t}", "x"},
        {"SETRANGE {t}new", LAST " x"},
        {"SETRANGE new", LAST " x"},
    };
    begin(5);
    run("", "SETRANGE {t}", LAST " x", 12, "");
    for (size_t i = 0; i < ARRAY_SIZE(execs); i++) {
        run("MULTI\r\nINCR {t}n\r\n", execs[i][0], execs[i][1], 12, "EXEC\r\n");
        if (!said(strstr(execs[i][0], "{t}") != NULL ? TOO_MUCH : TOO_MUCH_ACROSS))
            fail_msg("%s: %.*s", execs[i][0], (int)client->out.len, client->out.data);
        client_expect(client, "EXISTS {t}n {t}new0 new0\r\nTTL {t}0\r\nSTRLEN {t}0",
                      ":0\r\n:-1\r\n:900000\r\n");
    }
    client_ask(client, "BITOP OR {t}n {t}0 {t}1 {t}2 {t}3 {t}4 {t}5 {t}6 {t}7 {t}8 {t}9", 10);
    assert_true(said("-ERR the request is too large") && said(TOO_MUCH));
    run("MULTI\r\n", "SETBIT {t}0 ", "1", 100, "EXEC\r\n"); /* one value, a hundred times */
    assert_true(said("*100\r\n"));
    end();
}

/* Each partition's share is allowed, but the coordinator would hold them all. */
static void test_transaction_is_weighed_as_a_whole(void **state)
{
    BUFFER_AUTO struct buffer fill = {0}, exec = {0};
    begin(7);
    double_memory();
    buffer_append_str(&exec, "MULTI\r\n");
    for (unsigned n = 0, found = 0; found < PARTITIONS; n++) {
        char key[16];
        snprintf(key, sizeof(key), "k%u", n);
        if (key_make(slice_str(key), 0, PARTITIONS, 0).partition != found)
            continue;
        buffer_printf(&fill, "SETRANGE %s " LAST " x\r\n", key);
        buffer_printf(&exec, "EXPIRE %s 999\r\n", key);
        found++;
    }
    buffer_append_u8(&fill, 0);
    buffer_append_u8(&exec, 0);
    run((const char *)fill.data, "", "", 0, "");
    run((const char *)exec.data, "", "", 0, "EXEC\r\n");
    assert_true(said(TOO_MUCH));
    run((const char *)fill.data, "", "", 0, ""); /* its locks are gone */
    assert_true(said(":900000\r\n:900000\r\n:900000\r\n:900000\r\n"));
    end();
}

/* Sets a key of that partition to a long value. */
static void set_long_in(unsigned in, char ret_key[16])
{
    char line[64];
    unsigned n = 0;
    do
        snprintf(ret_key, 16, "k%u", n++);
    while (key_make(slice_str(ret_key), 0, PARTITIONS, 0).partition != in);
    snprintf(line, sizeof(line), "SETRANGE %s " LAST " x", ret_key);
    client_expect(client, line, ":900000\r\n");
}

/* The values exceed what one leader answers at once, and a third of the limit. */
static void test_rename_of_long_values_fits(void **state)
{
    char from[16], to[16], line[64];
    unsigned pairs = 0;
    begin(8);
    for (unsigned a = 0; a < PARTITIONS; a++)
        for (unsigned b = 0; b < a; b++) {
            pairs += leader_of(&rig, a) == leader_of(&rig, b);
            set_long_in(a, from);
            set_long_in(b, to);
            snprintf(line, sizeof(line), "RENAME %s %s", from, to);
            client_expect(client, line, "+OK\r\n");
        }
    assert_true(pairs > 0);
    end();
}

static void test_edits_of_one_string_share_an_entry(void **state)
{
    begin(1);
    client_expect(client, "SETRANGE {t}a " LAST " x", ":900000\r\n");
    assert_int_equal(run("", "SETBIT {t}a ", "1", 30, ""), 1);
    end();
}

/* Another client's writes are always under way, so the notes of the deleted keys linger. */
static void test_deleted_keys_weigh_nothing(void **state)
{
    static const char append[] = "APPEND {t}z x\r\n";
    BUFFER_AUTO struct buffer lines = {0}, exec = {0};
    struct client *others[32];
    begin(9);
    net_set_rates(rig.net, &(struct net_rates){.delay_min_us = 2000, .delay_mean_us = 300});
    for (unsigned i = 0; i < ARRAY_SIZE(others); i++)
        others[i] = client_connect(&rig, client->node);
    for (unsigned i = 0; i < 6; i++)
        buffer_printf(&lines, "SETRANGE {t}%u " LAST " x\r\nDEL {t}%u\r\n", i, i);
    buffer_append_str(&exec, "MULTI\r\n");
    for (unsigned i = 0; i < 6; i++)
        buffer_printf(&exec, "EXPIRE {t}%u 9\r\n", i);
    buffer_append_str(&exec, "EXEC\r\n");
    for (unsigned step = 0; step < 2000; step++) {
        if (step % 200 == 50)
            client_send(others[0], (const char *)lines.data, lines.len);
        if (step % 200 == 53)
            client_send(client, (const char *)exec.data, exec.len);
        client_send(others[1 + step % (ARRAY_SIZE(others) - 1)], append, strlen(append));
        rig_run(&rig, 200);
    }
    rig_run(&rig, 500000);
    assert_true(said("*6\r\n:0\r\n"));
    assert_false(said(TOO_MUCH));
    for (unsigned i = 0; i < ARRAY_SIZE(others); i++)
        client_free(others[i]);
    end();
}

/* The first copy has made the repetition too heavy. */
static void test_numbered_request_is_answered_again(void **state)
{
    char session[64], key[16], head[128];
    begin(6);
    snprintf(session, sizeof(session), "SESSION %.32s",
             (const char *)client_ask(client, "SESSION NEW", 39).data + 5);
    client_expect(client, session, "+OK\r\n");
    for (unsigned i = 0; i < 2; i++) {
        run("MULTI\r\n", "SETRANGE {t}", LAST " x", 6, "REQ 1 EXEC\r\n");
        assert_true(said("*6\r\n:900000\r\n"));
    }
    run("MULTI\r\n", "SETRANGE {t}", LAST " x", 6, "REQ 2 EXEC\r\n");
    assert_true(said(TOO_MUCH));

    double_memory();
    set_long_in((partition() + 1) % PARTITIONS, key); /* across partitions, a LOCK is refused */
    snprintf(head, sizeof(head), "MULTI\r\nEXPIRE %s 999\r\nGETRANGE {t}0 0 0\r\n", key);
    for (unsigned i = 0; i < 2; i++) {
        run(head, "SETRANGE {t}new", LAST " x", 1, "REQ 3 EXEC\r\n");
        assert_true(said("*3\r\n:1\r\n"));
    }
    run(head, "SETRANGE {t}new", LAST " x", 1, "REQ 4 EXEC\r\n");
    assert_true(said("is longer than cluster-command-bytes-max\r\n"));
    client_ask(client, "REQ 5 RECEIPT INCR {t}n", 4); /* so no receipt has to be recalled */
    assert_true(said("-ERR"));
    end();
}

static void test_short_sets_are_known(void **state)
{
    const struct slice commands[][4] = {{slice_str("sEt"), slice_str("k"), slice_str("v")},
                                        {slice_str("GET"), slice_str("k"), slice_str("v")}};
    for (unsigned n = 0; n < 32; n++) {
        BUFFER_AUTO struct buffer bytes = {0};
        struct machine_spaces spaces = {.ttl_ms = {n & 1}, .home = {n >> 1 & 1}};
        const struct machine_head head = {.op = MACHINE_RUN,
                                          .value_bytes_max = MACHINE_VALUE_BYTES - (n & 4),
                                          .bulk_bytes_max = MACHINE_BULK_BYTES,
                                          .dbs = 1,
                                          .spaces = &spaces,
                                          .commands = 1};
        machine_write_head(&bytes, &head);
        machine_write_command(&bytes, 0, commands[n >> 3 & 1], n & 16 ? 4 : 3);
        assert_int_equal(machine_is_short_set(buffer_slice(&bytes)), n < 8);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_entries_close_by_weight),
        cmocka_unit_test(test_cold_values_are_weighed),
        cmocka_unit_test(test_unapplied_growth_counts),
        cmocka_unit_test(test_growth_by_a_script_counts),
        cmocka_unit_test(test_heavy_requests_are_refused_whole),
        cmocka_unit_test(test_transaction_is_weighed_as_a_whole),
        cmocka_unit_test(test_rename_of_long_values_fits),
        cmocka_unit_test(test_edits_of_one_string_share_an_entry),
        cmocka_unit_test(test_deleted_keys_weigh_nothing),
        cmocka_unit_test(test_numbered_request_is_answered_again),
        cmocka_unit_test(test_short_sets_are_known),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
