/* The node's budget for requests and replies in flight (node/budget.h). */
#include "command/atomic/eval.h"
#include "command/front_state.h"
#include "reach_rig.h"
#include "route/reach.h"

#define VALUE_BYTES 100000
#define REPLY_BYTES (VALUE_BYTES + sizeof("$100000\r\n\r\n") - 1)
#define LIMIT_BYTES (UINT64_C(1) << 20)

static struct large *large_of(unsigned node)
{
    return &host_of(&rig, node)->on.node->large;
}

/* The fourth node leads nothing. */
static void start(uint64_t seed)
{
    rig_start(&rig, seed, 4, 3);
    rig_leaders(&rig);
    for (unsigned i = 1; i <= 4; i++)
        budget_resize(&large_of(i)->budget, 4 * LIMIT_BYTES);
    struct client *c = client_connect(&rig, 4);
    client_expect(c, "SETRANGE {t}long 99999 x\r\nSET {t}short s", ":100000\r\n+OK\r\n");
    client_free(c);
}

static void end(void)
{
    rig_run(&rig, 100000);
    for (unsigned i = 1; i <= 4; i++) {
        assert_int_equal(large_of(i)->budget.sum_bytes, 0);
        assert_false(large_of(i)->overdraft.taken);
    }
    rig_end(&rig);
}

static void send_text(struct client *c, const char *text)
{
    buffer_clear(&c->out);
    client_send(c, text, strlen(text));
}

static void fill(unsigned node)
{
    budget_add(&large_of(node)->budget, BUDGET_HELD, 2 * LIMIT_BYTES);
    assert_true(large_slot_take(&large_of(node)->overdraft, 0, 0));
}

static void unfill(unsigned node)
{
    budget_add(&large_of(node)->budget, BUDGET_HELD, -(int64_t)(2 * LIMIT_BYTES));
    large_slot_give(&large_of(node)->overdraft);
}

/* The wait is longer than cluster-timeout, and fails nothing. */
static void test_only_long_replies_wait(void **state)
{
    start(31);
    for (unsigned node = 1; node <= 4; node++) {
        struct client *reader = client_connect(&rig, node), *other = client_connect(&rig, node);
        client_expect(reader, "GET {t}short", "$1\r\ns\r\n");
        client_expect(other, "SET {t}short s\r\nGET {t}short", "+OK\r\n$1\r\ns\r\n");
        fill(node);
        send_text(reader, "GET {t}short\r\nGET {t}long\r\nGET {t}short\r\n");
        rig_run(&rig, 20000000);
        assert_true(slice_equal(buffer_slice(&reader->out), slice_str("$1\r\ns\r\n")));
        client_expect(other, "SET {t}short s\r\nGET {t}short", "+OK\r\n$1\r\ns\r\n");
        unfill(node);
        rig_run(&rig, 100000);
        assert_int_equal(reader->out.len, REPLY_BYTES + 2 * strlen("$1\r\ns\r\n"));
        client_free(reader);
        client_free(other);
    }
    end();
}

static void test_pipelines_stay_within(void **state)
{
    enum { CLIENTS = 30, DEPTH = 40 };
    struct client *c[CLIENTS];
    BUFFER_AUTO struct buffer lines = {0};
    uint64_t most = 0, received = 0;
    start(32);
    for (unsigned n = 0; n < DEPTH; n++)
        buffer_append_str(&lines, "GET {t}long\r\n");
    for (unsigned i = 0; i < CLIENTS; i++) {
        c[i] = client_connect(&rig, 4);
        client_send(c[i], (const char *)lines.data, lines.len);
    }
    for (unsigned n = 0; n < 200000 && received < REPLY_BYTES * CLIENTS * DEPTH; n++) {
        rig_run(&rig, 100);
        for (unsigned i = 0; i < CLIENTS; i++) {
            assert_true(c[i]->out.len <= LIMIT_BYTES);
            received += c[i]->out.len;
            buffer_clear(&c[i]->out);
        }
        for (unsigned i = 1; i <= 4; i++) {
            uint64_t used = budget_used(&large_of(i)->budget);
            most = used > most ? used : most;
        }
    }
    assert_int_equal(received, REPLY_BYTES * CLIENTS * DEPTH);
    assert_true(most <= LIMIT_BYTES + 4 * REPLY_BYTES);
    for (unsigned i = 0; i < CLIENTS; i++)
        client_free(c[i]);
    end();
}

static void test_reply_beyond_the_budget(void **state)
{
    start(36);
    for (unsigned node = 1; node <= 4; node++) {
        struct client *c = client_connect(&rig, node);
        client_expect(c, "SETRANGE {t}huge 1999999 x", ":2000000\r\n");
        size_t bytes = strlen(":2000000\r\n$2000000\r\n\r\n") + 2000000;
        /* Behind a write, the read takes a route also at its leader. */
        assert_int_equal(client_ask(c, "SETRANGE {t}huge 0 x\r\nGET {t}huge", bytes).len, bytes);
        client_free(c);
    }
    end();
}

/* Its result can't be dropped, since it would see the write when it is sent again. */
static void test_read_stays_before_write(void **state)
{
    start(33);
    struct client *c = client_connect(&rig, 4);
    client_expect(c, "GET {t}short", "$1\r\ns\r\n");
    fill(4);
    struct slice got = client_ask(c, "GET {t}long\r\nSET {t}long new", REPLY_BYTES + 5);
    assert_int_equal(got.len, REPLY_BYTES + 5);
    unfill(4);
    client_free(c);
    end();
}

/* The copies of each would exceed the budget. They are read one after the other. */
static void test_long_requests_take_turns(void **state)
{
    static const char head[] = "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$300000\r\n";
    static char value[300001];
    struct client *c[4];
    memset(value, 'v', 300000);
    start(34);
    for (unsigned i = 0; i < 4; i++) {
        c[i] = client_connect(&rig, 1);
        send_text(c[i], head);
        rig_run(&rig, 10000);
        assert_int_equal(session_state(c[i]->session), i == 0 ? SESSION_IDLE : SESSION_BLOCKED);
    }
    client_free(c[2]); /* a waiter leaves */
    for (unsigned i = 0; i < 4; i++) {
        if (i == 2)
            continue;
        assert_int_equal(session_state(c[i]->session), SESSION_IDLE);
        assert_int_equal(budget_used(&large_of(1)->budget), 0); /* an overdraft takes no room */
        client_expect(c[i], value, "+OK\r\n");
        rig_run(&rig, 300000);
    }
    client_free(c[0]);
    client_free(c[1]);
    client_free(c[3]);
    end();
}

static void test_what_never_fits_is_refused(void **state)
{
    BUFFER_AUTO struct buffer line = {0};
    start(35);
    struct client *c = client_connect(&rig, 4);
    buffer_append_str(&line, "MGET");
    for (unsigned n = 0; n < 100; n++)
        buffer_append_str(&line, " {t}long");
    buffer_append_u8(&line, 0);
    size_t whole = 100 * REPLY_BYTES + strlen("*100\r\n");
    assert_int_equal(client_ask(c, (const char *)line.data, whole).len, whole);
    for (unsigned i = 1; i <= 4; i++)
        large_of(i)->machine_bytes = 64 << 20;
    client_expect(c, (const char *)line.data,
                  "-ERR The reply would be longer than 9 MiB, which is all that fits in this "
                  "node's memory. Ask for less at a time, or raise the memory limit of the node's "
                  "container\r\n");
    send_text(c, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$20000000\r\n");
    rig_run(&rig, 10000);
    assert_true(reply_begins(buffer_slice(&c->out), "-ERR a request of more than 16 MiB "));
    assert_int_equal(session_state(c->session), SESSION_CLOSING);
    client_free(c);
    c = client_connect(&rig, 4);
    client_expect(c, "CONFIG SET query-buffer-bytes 100mb", "+OK\r\n");
    send_text(c, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$20000000\r\n");
    rig_run(&rig, 10000);
    assert_int_equal(session_state(c->session), SESSION_IDLE);
    client_free(c);
    end();
}

static void test_settings_only_raise_the_longest_request(void **state)
{
    static const char *const cases[][2] = {
        {"CONFIG SET value-bytes-max 1mb", "-ERR a request of more than 16 MiB "},
        {"CONFIG SET query-buffer-bytes 1gb", "-ERR a request of more than 32 MiB "},
    };
    start(42);
    large_of(4)->machine_bytes = 64 << 20;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct client *c = client_connect(&rig, 4);
        client_expect(c, cases[i][0], "+OK\r\n");
        send_text(c, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$40000000\r\n");
        rig_run(&rig, 10000);
        assert_true(reply_begins(buffer_slice(&c->out), cases[i][1]));
        client_free(c);
    }
    end();
}

static bool has_said(const struct client *c, const char *text)
{
    return c->out.len > 0 && memmem(c->out.data, c->out.len, text, strlen(text)) != NULL;
}

static void trickle(struct client *c, unsigned seconds)
{
    for (unsigned n = 0; n < 2 * seconds && session_state(c->session) == SESSION_IDLE; n++) {
        client_send(c, "v", 1);
        rig_run(&rig, 500000);
        assert_true(session_tick(c->session));
    }
}

static void test_slow_sender_is_closed_only_in_the_way(void **state)
{
    static const char head[] = "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$900000\r\n";
    start(43);
    large_of(4)->machine_bytes = 4 * LIMIT_BYTES;
    struct client *slow = client_connect(&rig, 4), *next = client_connect(&rig, 4),
                  *other = client_connect(&rig, 4);
    send_text(slow, head);
    rig_run(&rig, 10000);
    trickle(slow, 20);
    send_text(next, head);
    trickle(slow, 4);
    assert_int_equal(session_state(slow->session), SESSION_IDLE);
    assert_int_equal(client_ask(other, "GET {t}long", REPLY_BYTES).len, REPLY_BYTES);
    assert_true(session_tick(next->session));
    assert_int_equal(large_of(4)->budget.long_wait_us, 0);
    trickle(slow, 2);
    rig_run(&rig, 10000);
    assert_true(has_said(slow, "-ERR a large request arrived at less than 1 MiB/s"));
    assert_true(session_tick(next->session));
    client_ask(other, "STATUS", 1);
    assert_true(has_said(other, "\ndelayed     a request had waited 5 s"));
    client_free(slow);
    rig_run(&rig, 10000);
    assert_int_equal(session_state(next->session), SESSION_IDLE);
    client_free(next);
    client_free(other);
    end();
}

static void test_timeout_counts_only_the_clients_silence(void **state)
{
    start(44);
    struct client *c = client_connect(&rig, 4);
    client_expect(c, "CONFIG SET timeout 2", "+OK\r\n");
    fill(4);
    send_text(c, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$100000\r\n");
    rig_run(&rig, 3000000);
    assert_true(session_tick(c->session));
    unfill(4);
    rig_run(&rig, 1000000);
    assert_true(session_tick(c->session));
    trickle(c, 3);
    rig_run(&rig, 2000000);
    assert_false(session_tick(c->session));
    client_free(c);
    end();
}

static bool links_are_full;

static struct env_backlog backlog(struct env *env, uint64_t node)
{
    return (struct env_backlog){.bytes = links_are_full && node == 4 ? LIMIT_BYTES : 0};
}

static void set_links_full(bool full)
{
    static struct env_ops ops;
    links_are_full = full;
    for (unsigned i = 1; i <= 3; i++) {
        struct front *f = host_of(&rig, i)->front;
        ops = *f->shard->env->ops;
        ops.backlog = backlog;
        f->shard->env->ops = &ops;
        f->reach->answered_long = true;
    }
}

static void set_leaders_full(bool full)
{
    for (unsigned i = 1; i <= 3; i++)
        budget_add(&large_of(i)->budget, BUDGET_LOADED, (full ? 1 : -1) * (int64_t)LIMIT_BYTES);
}

/* The leaders have memory again before the deadline, but rest after long reads. */
static void check_wait_then_rest(void)
{
    struct client *c = client_connect(&rig, 4);
    set_leaders_full(true);
    send_text(c, "XRANGE {t}news - +\r\n");
    rig_run(&rig, 100000);
    set_leaders_full(false);
    for (unsigned n = 0; n < 16000 && c->out.len == 0; n++) {
        for (unsigned i = 1; i <= 3; i++)
            eval_count_read_ns(host_of(&rig, i)->front, 1000000000);
        rig_run(&rig, 1000);
    }
    assert_true(has_said(c, "-TRYAGAIN the command waited for memory"));
    client_free(c);
}

static void check_wait(unsigned node, void (*set_full)(bool full), const char *error)
{
    struct client *endless = client_connect(&rig, node), *timed = client_connect(&rig, node),
                  *plain = client_connect(&rig, node);
    set_full(true);
    send_text(endless, "XREAD BLOCK 0 STREAMS {t}news 0\r\n");
    send_text(timed, "XREAD BLOCK 1000 STREAMS {t}news 0\r\n");
    send_text(plain, "GET {t}long\r\nGET {t}long\r\n");
    rig_run(&rig, 16000000);
    assert_int_equal(endless->out.len, 0);
    assert_true(has_said(timed, error));
    assert_true(has_said(plain, error));
    assert_false(has_said(plain, "others used"));
    set_full(false);
    rig_run(&rig, 500000);
    assert_true(has_said(endless, "headline"));
    client_free(endless);
    client_free(timed);
    client_free(plain);
}

static void test_wait_is_no_conflict(void **state)
{
    start(45);
    rig_views(&rig);
    struct client *c = client_connect(&rig, 4);
    client_expect(c, "XADD {t}news 1-1 text headline", "$3\r\n1-1\r\n");
    client_free(c);
    for (unsigned node = 1; node <= 4; node++)
        check_wait(node, set_leaders_full, "-TRYAGAIN the command waited for memory in partition ");
    check_wait(4, set_links_full, "-TRYAGAIN the command waited for the link from partition ");
    check_wait_then_rest();
    end();
}

static void test_turn_of_large_writes_is_no_lack_of_memory(void **state)
{
    char line[2048];
    snprintf(line, sizeof(line), "SET {t}short %02000d\r\n", 0);
    start(46);
    struct client *c = client_connect(&rig, 4);
    for (unsigned i = 1; i <= 3; i++) {
        large_of(i)->above_bytes = 1000;
        assert_true(large_slot_take(&large_of(i)->entry, 0, 0));
    }
    send_text(c, line);
    rig_run(&rig, 16000000);
    assert_true(has_said(c, "-TRYAGAIN others used the keys"));
    for (unsigned i = 1; i <= 3; i++)
        large_slot_give(&large_of(i)->entry);
    client_free(c);
    end();
}

static void test_guess_waits_for_a_part(void **state)
{
    start(47);
    struct client *c = client_connect(&rig, 4);
    client_expect(c, "MSET a 1 b 1 c 1", "+OK\r\n");
    rig_run(&rig, 500000);
    host_of(&rig, 4)->front->reach->txn_bytes = LIMIT_BYTES / 2;
    fill(4);
    send_text(c, "MSET a 2 b 2 c 2\r\n");
    rig_run(&rig, 500000);
    assert_int_equal(c->out.len, 0);
    int64_t freed = LIMIT_BYTES + LIMIT_BYTES / 4;
    budget_add(&large_of(4)->budget, BUDGET_HELD, -freed);
    rig_run(&rig, 500000);
    assert_true(has_said(c, "+OK"));
    budget_add(&large_of(4)->budget, BUDGET_HELD, freed);
    unfill(4);
    client_free(c);
    end();
}

static void test_crowded_leader_cuts_no_short_batch(void **state)
{
    const size_t bytes = 3 * (3000 + strlen("$3000\r\n\r\n"));
    start(48);
    struct client *c = client_connect(&rig, 4);
    client_expect(c, "SETRANGE {t}page 2999 x\r\nGET {t}short", ":3000\r\n$1\r\ns\r\n");
    for (unsigned i = 1; i <= 3; i++) {
        budget_fit_clients(&large_of(i)->budget, 5000);
        fill(i);
    }
    uint64_t asks = host_of(&rig, 4)->front->reach->rpc_last;
    assert_int_equal(client_ask(c, "GET {t}page\r\nGET {t}page\r\nGET {t}page", bytes).len, bytes);
    assert_int_equal(host_of(&rig, 4)->front->reach->rpc_last, asks + 1);
    for (unsigned i = 1; i <= 3; i++)
        unfill(i);
    client_free(c);
    end();
}

/* The results that wait behind a command's don't count as its reply. */
static void test_others_results_refuse_nothing(void **state)
{
    BUFFER_AUTO struct buffer lines = {0};
    rig_start(&rig, 37, 4, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 4);
    for (int key = 'a'; key <= 'h'; key++) {
        char line[32];
        snprintf(line, sizeof(line), "SETRANGE %c 6999999 x", key);
        client_expect(c, line, ":7000000\r\n");
        buffer_printf(&lines, "%sGET %c\r\nGET %c", key == 'a' ? "" : "\r\n", key, key);
    }
    buffer_append_u8(&lines, 0);
    for (unsigned i = 1; i <= 3; i++)
        budget_resize(&large_of(i)->budget, 256 << 20);
    large_of(4)->machine_bytes = 64 << 20;
    size_t bytes = 16 * (7000000 + strlen("$7000000\r\n\r\n"));
    assert_int_equal(client_ask(c, (const char *)lines.data, bytes).len, bytes);
    client_free(c);
    end();
}

/* The leader drops the result, and reads again. */
static void test_dropped_read_counts_once(void **state)
{
    start(39);
    struct client *listener = client_connect(&rig, 1);
    rig_obey(&rig, &(struct cluster_command){.code = CLUSTER_SET,
                                             .set = {.name = slice_str("notify-keyspace-events"),
                                                     .present = true,
                                                     .value = slice_str("Em")}});
    rig_views(&rig);
    client_ask(listener, "PSUBSCRIBE *", 1);
    rig_run(&rig, 1000000);
    for (unsigned node = 1; node <= 4; node++) {
        struct client *c = client_connect(&rig, node);
        buffer_clear(&listener->out);
        client_expect(c, "MGET {t}x {t}short", "*2\r\n$-1\r\n$1\r\ns\r\n");
        rig_run(&rig, 100000);
        size_t event_bytes = listener->out.len;
        assert_true(event_bytes > 0);
        buffer_clear(&listener->out);
        for (unsigned i = 1; i <= 3; i++) {
            fill(i);
            budget_add(&large_of(i)->budget, BUDGET_SERVED, LIMIT_BYTES);
        }
        send_text(c, "MGET {t}x {t}long\r\n");
        rig_run(&rig, 100000);
        assert_int_equal(c->out.len, 0);
        for (unsigned i = 1; i <= 3; i++) {
            unfill(i);
            budget_add(&large_of(i)->budget, BUDGET_SERVED, -(int64_t)LIMIT_BYTES);
        }
        rig_run(&rig, 100000);
        assert_int_equal(c->out.len, REPLY_BYTES + strlen("*2\r\n$-1\r\n"));
        assert_int_equal(listener->out.len, event_bytes);
        client_free(c);
    }
    client_free(listener);
    end();
}

static void test_paused_write_holds_only_itself(void **state)
{
    static char value[300001];
    memset(value, 'v', 300000);
    start(40);
    struct client *c = client_connect(&rig, 1), *other = client_connect(&rig, 1);
    client_expect(other, "CLIENT PAUSE 60000 WRITE", "+OK\r\n");
    fill(1);
    send_text(c, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$300000\r\n");
    rig_run(&rig, 10000);
    large_slot_give(&large_of(1)->overdraft);
    rig_run(&rig, 10000);
    assert_true(large_of(1)->overdraft.taken);
    budget_add(&large_of(1)->budget, BUDGET_HELD, -(int64_t)(2 * LIMIT_BYTES));
    send_text(c, value);
    send_text(c, "\r\n");
    rig_run(&rig, 10000);
    assert_false(large_of(1)->overdraft.taken);
    assert_in_range(budget_memory(&large_of(1)->budget), 300000, 301000);
    client_expect(other, "CLIENT UNPAUSE", "+OK\r\n");
    rig_run(&rig, 500000);
    assert_true(reply_begins(buffer_slice(&c->out), "+OK"));
    client_free(c);
    client_free(other);
    end();
}

/* Each one's rows pass the ceiling, so all but the oldest release their locks and try again. */
static void test_transactions_give_way(void **state)
{
    struct client *c[6];
    char line[64];
    start(41);
    budget_resize(&large_of(4)->budget, 256 << 20); /* sessions don't wait */
    large_of(4)->machine_bytes = 1 << 20;
    for (unsigned i = 0; i < ARRAY_SIZE(c); i++) {
        c[i] = client_connect(&rig, 4);
        snprintf(line, sizeof(line), "SETRANGE {a}%u 99999 %u", i, i);
        client_expect(c[i], line, ":100000\r\n");
    }
    for (unsigned i = 0; i < ARRAY_SIZE(c); i++) {
        snprintf(line, sizeof(line), "RENAME {a}%u {b}%u\r\n", i, i);
        send_text(c[i], line);
    }
    rig_run(&rig, 2000000);
    assert_true(host_of(&rig, 4)->on.node->metrics[0].request_memory_waits >= ARRAY_SIZE(c) / 2);
    for (unsigned i = 0; i < ARRAY_SIZE(c); i++) {
        char reply[32];
        assert_true(slice_equal(buffer_slice(&c[i]->out), slice_str("+OK\r\n")));
        snprintf(line, sizeof(line), "EXISTS {a}%u\r\nGETRANGE {b}%u -1 -1", i, i);
        snprintf(reply, sizeof(reply), ":0\r\n$1\r\n%u\r\n", i);
        client_expect(c[i], line, reply);
        client_free(c[i]);
    }
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_long_replies_wait),
        cmocka_unit_test(test_pipelines_stay_within),
        cmocka_unit_test(test_reply_beyond_the_budget),
        cmocka_unit_test(test_read_stays_before_write),
        cmocka_unit_test(test_long_requests_take_turns),
        cmocka_unit_test(test_what_never_fits_is_refused),
        cmocka_unit_test(test_settings_only_raise_the_longest_request),
        cmocka_unit_test(test_slow_sender_is_closed_only_in_the_way),
        cmocka_unit_test(test_timeout_counts_only_the_clients_silence),
        cmocka_unit_test(test_wait_is_no_conflict),
        cmocka_unit_test(test_turn_of_large_writes_is_no_lack_of_memory),
        cmocka_unit_test(test_guess_waits_for_a_part),
        cmocka_unit_test(test_crowded_leader_cuts_no_short_batch),
        cmocka_unit_test(test_others_results_refuse_nothing),
        cmocka_unit_test(test_dropped_read_counts_once),
        cmocka_unit_test(test_paused_write_holds_only_itself),
        cmocka_unit_test(test_transactions_give_way),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
