/* Transactions over several partitions, as clients of any node see them. */
#include "base/planted.h"
#include "command/front_state.h"
#include "route/reach.h"
#include "route/txn/txn_private.h"
#include "sim/world/process_private.h"
#include "support/skip.h"
#include "txn_load.h"

static void test_commands(void **state)
{
    rig_start(&rig, 1, 4, 3);
    rig_leaders(&rig);
    for (unsigned i = 1; i <= 4; i++) {
        struct client *c = client_connect(&rig, i);
        client_expect(c, "MSET a 1 b 2 c 3 d 4 e 5", "+OK\r\n");
        client_expect(c, "MGET e d c b a x",
                      "*6\r\n$1\r\n5\r\n$1\r\n4\r\n$1\r\n3\r\n$1\r\n2\r\n$1\r\n1\r\n$-1\r\n");
        client_expect(c, "MSETNX x 1 a 1\r\nGET x\r\nMSETNX x 7 y 8 z 9\r\nMGET x y z",
                      ":0\r\n$-1\r\n:1\r\n*3\r\n$1\r\n7\r\n$1\r\n8\r\n$1\r\n9\r\n");
        client_expect(c, "RENAME a f\r\nGET a\r\nGET f\r\nRENAME a f\r\nRENAMENX f b",
                      "+OK\r\n$-1\r\n$1\r\n1\r\n-ERR no such key\r\n:0\r\n");
        client_expect(c, "COPY f g\r\nGET g\r\nCOPY f g\r\nCOPY f g REPLACE",
                      ":1\r\n$1\r\n1\r\n:0\r\n:1\r\n");
        client_expect(c, "BITOP OR r b c d\r\nGET r\r\nLCS b c LEN", ":1\r\n$1\r\n7\r\n:0\r\n");
        client_expect(c, "SET b 2 EX 100\r\nRENAME b k\r\nTTL k\r\nPERSIST k",
                      "+OK\r\n+OK\r\n:100\r\n:1\r\n");
        client_expect(c, "DEL a b c d e f g r k x y z", i > 0 ? ":10\r\n" : "");
        client_expect(c, "DBSIZE", ":0\r\n");
        client_free(c);
    }
    assert_true(rig_clean(&rig, false));
    rig_end(&rig);
}

static void test_exec(void **state)
{
    rig_start(&rig, 2, 4, 3);
    rig_leaders(&rig);
    for (unsigned i = 1; i <= 4; i++) {
        struct client *c = client_connect(&rig, i), *other = client_connect(&rig, i % 4 + 1);
        client_expect(c, "MSET a 10 b 20 c 30", "+OK\r\n");
        client_expect(c, "MULTI\r\nDECRBY a 3\r\nINCRBY b 3\r\nGET c\r\nPING\r\nAPPEND c x\r\nEXEC",
                      "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n"
                      "*5\r\n:7\r\n:23\r\n$2\r\n30\r\n+PONG\r\n:3\r\n");
        client_expect(other, "MGET a b c", "*3\r\n$1\r\n7\r\n$2\r\n23\r\n$3\r\n30x\r\n");
        client_expect(c, "MULTI\r\nINCR c\r\nSET a 1\r\nGET a\r\nEXEC\r\nGET a",
                      "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n-ERR value is not an integer "
                      "or out of range\r\n+OK\r\n$1\r\n1\r\n$1\r\n1\r\n");
        client_expect(c, "MULTI\r\nGET a\r\nGET b\r\nGET c\r\nEXEC",
                      "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n"
                      "*3\r\n$1\r\n1\r\n$2\r\n23\r\n$3\r\n30x\r\n");
        client_expect(c, "WATCH a b\r\nMULTI\r\nSET b 5\r\nSET c 6\r\nEXEC\r\nMGET b c",
                      "+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n"
                      "*2\r\n$1\r\n5\r\n$1\r\n6\r\n");
        client_expect(c, "WATCH a b", "+OK\r\n");
        client_expect(other, "MSET a 2 d 3", "+OK\r\n");
        client_expect(c, "MULTI\r\nSET b 7\r\nSET c 8\r\nEXEC\r\nMGET b c",
                      "+OK\r\n+QUEUED\r\n+QUEUED\r\n*-1\r\n*2\r\n$1\r\n5\r\n$1\r\n6\r\n");
        client_expect(c, "MULTI\r\nSET a 1\r\nSELECT 1\r\nSET b 2\r\nGET b\r\nSELECT 0\r\nEXEC",
                      "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n"
                      "*5\r\n+OK\r\n+OK\r\n+OK\r\n$1\r\n2\r\n+OK\r\n");
        client_expect(c, "COPY b b DB 1 REPLACE\r\nSELECT 1\r\nGET b\r\nDEL b\r\nSELECT 0",
                      ":1\r\n+OK\r\n$1\r\n5\r\n:1\r\n+OK\r\n");
        client_expect(c, "DEL a b c d", ":4\r\n");
        client_free(c);
        client_free(other);
    }
    assert_true(rig_clean(&rig, false));
    rig_end(&rig);
}

/* Many at once over few keys, with pipelines of single commands between. */
static void test_together(void **state)
{
    enum { CLIENTS = 12 };
    struct client *c[CLIENTS];
    rig_start(&rig, 3, 4, 3);
    rig_leaders(&rig);
    for (unsigned i = 0; i < CLIENTS; i++)
        c[i] = client_connect(&rig, i % 4 + 1);
    client_expect(c[0], "MSET a 100 b 100 c 100 d 100", "+OK\r\n");
    for (unsigned round = 0; round < 20; round++) {
        for (unsigned i = 0; i < CLIENTS; i++) {
            char line[256];
            char from = (char)('a' + (i + round) % 4), to = (char)('a' + (i * 3 + 1) % 4);
            int len = snprintf(line, sizeof(line),
                               "MULTI\r\nDECR %c\r\nINCR %c\r\nEXEC\r\nINCR n\r\nINCR m\r\n"
                               "MSET x%u 1 y%u 1 z%u 1\r\n",
                               from, to, i, i, i);
            buffer_clear(&c[i]->out);
            client_send(c[i], line, (size_t)len);
        }
        rig_run(&rig, 400000);
        struct client *reader = c[round % CLIENTS];
        for (unsigned n = 0; n < 20; n++)
            rig_run(&rig, 100000);
        struct slice got =
            client_ask(reader, "MULTI\r\nGET a\r\nGET b\r\nGET c\r\nGET d\r\nEXEC", 80);
        unsigned sum = 0;
        for (size_t at = 0; at + 1 < got.len; at++)
            if (got.data[at] == '\n' && got.data[at + 1] >= '0' && got.data[at + 1] <= '9')
                sum += (unsigned)strtoul((const char *)got.data + at + 1, NULL, 10);
        if (sum != 400)
            fail_msg("sum %u: %.*s", sum, (int)got.len, (const char *)got.data);
    }
    client_expect(c[0], "MGET n m", "*2\r\n$3\r\n240\r\n$3\r\n240\r\n");
    assert_true(rig_clean(&rig, false));
    for (unsigned i = 0; i < CLIENTS; i++)
        client_free(c[i]);
    rig_end(&rig);
}

/* What is too large is refused, and leaves nothing locked. */
static void test_large(void **state)
{
    rig_start(&rig, 6, 4, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 2);
    for (unsigned n = 0; n < 5; n++) {
        BUFFER_AUTO struct buffer line = {0};
        char *value = mem_alloc((3u << 20) + 1);
        memset(value, 'v', 3u << 20);
        value[3u << 20] = '\0';
        buffer_printf(&line, "*3\r\n$3\r\nSET\r\n$4\r\n{t}%u\r\n$%u\r\n", n, 3u << 20);
        buffer_append(&line, value, 3u << 20);
        buffer_append_u8(&line, 0);
        client_expect(c, (const char *)line.data, "+OK\r\n");
        free(value);
    }
    client_expect(c, "MULTI\r\nGET {t}0\r\nGET {t}1\r\nGET {t}2\r\nINCR a\r\nINCR b\r\nEXEC",
                  "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n"
                  "-ERR what the transaction reads in one partition is longer than "
                  "cluster-command-bytes-max\r\n");
    client_expect(c, "INCR a\r\nSTRLEN {t}0\r\nSTRLEN {t}2", ":1\r\n:3145728\r\n:3145728\r\n");
    assert_true(rig_clean(&rig, true));
    client_free(c);
    rig_end(&rig);
}

/* Scans and counts, which wait until nothing in a partition is locked, find such a moment. */
static void test_scans(void **state)
{
    enum { CLIENTS = 8 };
    struct client *c[CLIENTS];
    char lines[CLIENTS][64];
    rig_start(&rig, 5, 4, 3);
    rig_leaders(&rig);
    struct client *scanner = client_connect(&rig, 1);
    for (unsigned i = 0; i < CLIENTS; i++) {
        c[i] = client_connect(&rig, i % 4 + 1);
        snprintf(lines[i], sizeof(lines[i]), "MSET a%u 1 b%u 1 c%u 1 d%u 1\r\n", i, i, i, i);
        client_expect(c[i], lines[i], "+OK\r\n");
        buffer_clear(&c[i]->out);
    }
    uint64_t longest_us = 0, begun_us = 0, msets = 0, counts = 0;
    for (unsigned n = 0; n < 4000; n++) {
        for (unsigned i = 0; i < CLIENTS; i++) {
            if ((c[i]->out.len == 0 && n > 0) || c[i]->runnable)
                continue;
            msets += n > 0;
            buffer_clear(&c[i]->out);
            client_send(c[i], lines[i], strlen(lines[i]));
        }
        if (begun_us == 0 && !scanner->runnable) {
            begun_us = world_now_us(rig.world);
            buffer_clear(&scanner->out);
            client_send(scanner, "DBSIZE\r\n", 8);
        } else if (scanner->out.len > 0 && begun_us > 0) {
            assert_true(slice_equal(buffer_slice(&scanner->out), slice_str(":32\r\n")));
            uint64_t took_us = world_now_us(rig.world) - begun_us;
            longest_us = took_us > longest_us ? took_us : longest_us;
            begun_us = 0;
            counts++;
        }
        rig_run(&rig, 1000);
    }
    print_message("%" PRIu64 " transactions, %" PRIu64 " counts, %" PRIu64 " ms at most\n", msets,
                  counts, longest_us / 1000);
    assert_true(counts > 20 && msets > 200 && longest_us < 1000000);
    for (unsigned i = 0; i < CLIENTS; i++)
        client_free(c[i]);
    client_free(scanner);
    rig_end(&rig);
}

/* The coordinator dies in any step: another client's write waits little more than a second, and the
 * transaction is there as a whole, or not at all; once it was answered, it is. */
static void test_coordinator_dies(void **state)
{
    rig_start(&rig, 4, 4, 3); /* the fourth has no groups */
    rig_leaders(&rig);
    uint64_t longest_us = 0;
    unsigned there = 0, answered = 0;
    bool all = false;
    for (unsigned step = 0; step < 60; step++) {
        struct client *dying = client_connect(&rig, 4), *c = client_connect(&rig, step % 3 + 1);
        bool blind = step % 2 == 0;
        client_expect(c, "DEL a b c d e", step == 0 ? ":0\r\n" : all ? ":5\r\n" : ":1\r\n");
        const char *line = blind ? "MSET a 1 b 1 c 1 d 1\r\n"
                                 : "MULTI\r\nINCR a\r\nINCR b\r\nINCR c\r\nINCR d\r\nEXEC\r\n";
        client_send(dying, line, strlen(line));
        for (unsigned n = 0; n < step; n++)
            rig_run(&rig, 500);
        bool ok = dying->out.len > 0 && memmem(dying->out.data, dying->out.len,
                                               blind ? "+OK" : "*4", blind ? 3 : 2) != NULL;
        process_die(rig.p[4], PROCESS_KILL);
        buffer_free(&dying->out);
        free(dying);
        uint64_t begun_us = world_now_us(rig.world);
        struct slice got = client_ask(c, "MGET a b c d\r\nSET e 1", 25);
        uint64_t took_us = world_now_us(rig.world) - begun_us;
        longest_us = took_us > longest_us ? took_us : longest_us;
        all = slice_equal(got,
                          slice_str("*4\r\n$1\r\n1\r\n$1\r\n1\r\n$1\r\n1\r\n$1\r\n1\r\n+OK\r\n"));
        bool none = slice_equal(got, slice_str("*4\r\n$-1\r\n$-1\r\n$-1\r\n$-1\r\n+OK\r\n"));
        if (!all && !none)
            fail_msg("step %u: %.*s", step, (int)got.len, (const char *)got.data);
        assert_true(all || !ok);
        there += all;
        answered += ok;
        assert_int_equal(process_start(rig.p[4]), 0);
        rig_run(&rig, 1000000);
        client_free(c);
    }
    print_message("of 60: %u there, %u answered; others waited %" PRIu64 " ms at most\n", there,
                  answered, longest_us / 1000);
    assert_true(answered > 5 && there < 55 && there >= answered);
    assert_true(longest_us < 2500000);
    assert_true(rig_clean(&rig, false));
    rig_end(&rig);
}

/* A write that has met locks for all its time was never begun, and its client is told so. */
static void test_met_for_long(void **state)
{
    static const char waited[] = "-TRYAGAIN others used the keys in partition ";
    unsigned told = 0;
    rig_start(&rig, 4, 4, 3); /* the fourth has no groups */
    rig_leaders(&rig);
    for (unsigned step = 0; step < 40; step++) {
        struct client *dying = client_connect(&rig, 4), *c = client_connect(&rig, step % 3 + 1);
        client_expect(c, "CONFIG SET cluster-timeout 500", "+OK\r\n"); /* locks are left for 1 s */
        client_send(dying, "MSET a 1 b 1 c 1 d 1\r\n", 22);
        rig_run(&rig, step * 500);
        process_die(rig.p[4], PROCESS_KILL);
        buffer_free(&dying->out);
        free(dying);
        struct slice got = client_ask(c, "SET a 2", 5);
        if (got.len >= sizeof(waited) && memcmp(got.data, waited, sizeof(waited) - 1) == 0)
            told++;
        else if (!slice_equal(got, slice_str("+OK\r\n")))
            fail_msg("step %u: %.*s", step, (int)got.len, (const char *)got.data);
        assert_int_equal(process_start(rig.p[4]), 0);
        rig_run(&rig, 3000000);
        client_free(c);
    }
    print_message("of 40: %u met locks until their time was over\n", told);
    assert_true(told > 3);
    rig_end(&rig);
}

/* While a database is being flushed, replicas drop its rows at different moments: what is made of
 * them in another database is the same everywhere. */
static void test_flush_of_two(void **state)
{
    static const char *const lines[] = {
        "COPY k k DB 1", "MOVE k 1", "MULTI\r\nCOPY k k DB 1\r\nEXEC",
        "MULTI\r\nAPPEND k y\r\nSELECT 1\r\nSET k x\r\nSELECT 0\r\nEXEC"};
    for (unsigned n = 0; n < sizeof(lines) / sizeof(lines[0]); n++) {
        rig_start(&rig, 20 + n, 3, 3);
        rig_leaders(&rig);
        unsigned leader =
            leader_of(&rig, node_key(host_of(&rig, 1)->on.node, 0, slice_str("k")).partition);
        struct client *c[4];
        for (unsigned i = 1; i <= 3; i++)
            c[i] = client_connect(&rig, i);
        client_expect(c[leader], "SET k v", "+OK\r\n");
        if (n == 3)
            client_expect(c[leader], "WATCH k", "+OK\r\n");
        rig_run(&rig, 300000);
        rig_obey(&rig, &(struct cluster_command){.code = CLUSTER_KEYSPACE_FLUSH,
                                                 .keyspace_flush = {.keyspace = 1}});
        uint32_t was = host_of(&rig, 1)->on.node->keyspaces.id[0];
        for (unsigned i = 1; i <= 3; i++)
            if (i != leader) /* they know of the flush already */
                engine_drop_keyspace(host_of(&rig, i)->on.engine, was);
        client_ask(c[leader], lines[n], 200);
        rig_run(&rig, 500000);
        for (unsigned i = 1; i <= 3; i++)
            client_expect(c[i], "SELECT 1\r\nAT LOCAL GET k",
                          n == 3 ? "+OK\r\n$1\r\nx\r\n" : "+OK\r\n$1\r\nv\r\n");
        assert_true(rig_clean(&rig, false));
        for (unsigned i = 1; i <= 3; i++)
            client_free(c[i]);
        rig_end(&rig);
    }
}

/* Replicas that did not do the same to a dropped row go on to see the same versions of others: who
 * watches one is not refused because another leads by now. */
static void test_watch_over_leaders(void **state)
{
    rig_start(&rig, 30, 3, 3);
    rig_leaders(&rig);
    struct key key = node_key(host_of(&rig, 1)->on.node, 0, slice_str("k"));
    unsigned leader = leader_of(&rig, key.partition);
    struct client *c = client_connect(&rig, leader % 3 + 1);
    client_expect(c, "SET k v", "+OK\r\n");
    rig_run(&rig, 300000);
    for (unsigned i = 1; i <= 3; i++)
        if (i != leader)
            engine_drop_keyspace(host_of(&rig, i)->on.engine,
                                 host_of(&rig, i)->on.node->keyspaces.id[0]);
    client_expect(c, "DEL k\r\nSELECT 1\r\nSET {k}w 1\r\nWATCH {k}w",
                  ":1\r\n+OK\r\n+OK\r\n+OK\r\n");
    process_pause(rig.p[leader], 3000000);
    rig_run(&rig, 1500000);
    assert_int_not_equal(leader_of(&rig, key.partition), 0);
    client_expect(c, "MULTI\r\nSET {k}w 2\r\nEXEC", "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
    client_expect(c, "WATCH {k}w\r\nSET {k}w 1\r\nMULTI\r\nSET {k}w 2\r\nEXEC",
                  "+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n*-1\r\n");
    client_free(c);
    rig_end(&rig);
}

/* A round begins with 10 ms for messages. It ends once each node has synced all that it had written
 * by then, which takes the sync that is under way and one more. */
struct rounds {
    unsigned begun, ms;
    uint64_t syncs[NODES_MAX + 1]; /* the counts that end it */
};

static void rounds_run_ms(struct rounds *r)
{
    const unsigned messages_ms = 10;
    bool waits = false;
    r->begun += r->ms++ == messages_ms;
    for (unsigned i = 1; i <= rig.count; i++) {
        const struct process *p = rig.p[i];
        if (r->ms <= messages_ms)
            r->syncs[i] = p->stats.syncs + 2;
        else if (!p->sync_active)
            r->syncs[i] = 0;
        waits |= p->stats.syncs < r->syncs[i];
    }
    r->ms = waits ? r->ms : 0;
    rig_run(&rig, 1000);
}

/* Where a sync takes a second, a transaction holds its locks for longer than they are met
 * without asking whose they are: it is carried out at its first try. Its three steps take a round
 * of syncs each. A simulated sync has no longest time, so there is no bound in seconds. */
static void test_slow_syncs(void **state)
{
    static const char lines[] = "MULTI\r\nINCR a\r\nINCR b\r\nINCR c\r\nINCR d\r\nEXEC\r\n";
    static const char done[] = "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*4\r\n";
    uint64_t longest_us = 0, all_us = 0;
    rig.sync_mean_us = 1000000;
    rig_start(&rig, 1007, 4, 3);
    rig_leaders(&rig);
    rig_run(&rig, 20000000);
    for (unsigned i = 0; i < 8; i++) {
        struct client *c = client_connect(&rig, i % 4 + 1);
        struct client *other = client_connect(&rig, (i + 1) % 4 + 1);
        client_expect(c, "CONFIG SET cluster-timeout 20s", "+OK\r\n");
        client_expect(other, "CONFIG SET cluster-timeout 20s", "+OK\r\n");
        uint64_t begun_us = world_now_us(rig.world);
        struct rounds taken = {0};
        buffer_clear(&c->out);
        client_send(c, lines, sizeof(lines) - 1);
        for (unsigned ms = 0; ms < 20; ms++)
            rounds_run_ms(&taken);
        client_send(other, "INCR d\r\n", 8); /* meets the lock, and waits */
        for (unsigned n = 0; n < 20000 && c->out.len < sizeof(done); n++) {
            list_foreach (node, &host_of(&rig, i % 4 + 1)->front->reach->txns)
                assert_int_equal(list_entry(node, struct txn, link)->tries, 0);
            rounds_run_ms(&taken);
        }
        /* Node 4 has no replica, so its first request guesses the leaders. It repeats a lock that
         * went astray only once the other locks of that message are answered. */
        assert_in_range(taken.begun, 1, i == 3 ? 4 : 3);
        uint64_t took_us = world_now_us(rig.world) - begun_us;
        all_us += took_us;
        longest_us = took_us > longest_us ? took_us : longest_us;
        if (c->out.len < sizeof(done) || memcmp(c->out.data, done, sizeof(done) - 1) != 0)
            fail_msg("%.*s", (int)c->out.len, (const char *)c->out.data);
        rig_run(&rig, 20000000);
        client_free(c);
        client_free(other);
    }
    print_message("%" PRIu64 " ms on average, %" PRIu64 " at most\n", all_us / 8000,
                  longest_us / 1000);
    assert_true(all_us / 8 > 2000000);
    assert_true(rig_clean(&rig, false));
    rig_end(&rig);
}

/* The request of a LOCK has ended and the sweep has found nothing, before the entry is applied. */
static void test_lock_applied_late(void **state)
{
    BUFFER_AUTO struct buffer lock = {0};
    struct group_proposal proposal = {0};
    rig_start(&rig, 8, 3, 3);
    rig_leaders(&rig);
    rig_run(&rig, 3000000);
    struct key key = node_key(host_of(&rig, 1)->on.node, 0, slice_str("k"));
    struct host *h = host_of(&rig, leader_of(&rig, key.partition));
    const struct reach *r = h->front->reach;
    const struct machine_txn txn = {
        .node = r->self, .stamp = hlc_stamp(h->on.shard->now_ms, 0), .home = key.partition};
    const struct machine_head head = {
        .op = MACHINE_LOCK, .version = 2, .dbs = 1, .spaces = &r->spaces, .commands = 1};
    machine_write_head(&lock, &head);
    machine_write_txn(&lock, &txn, 0, 0, NULL, 0);
    machine_write_txn_key(&lock, &(struct machine_txn_key){.key = key.bytes});
    assert_true(r->parts[key.partition].clean);
    struct group *g = groups_find(h->on.groups, key.partition);
    assert_int_equal(group_propose(g, &proposal, buffer_slice(&lock)), 0);
    group_cancel(&proposal);
    rig_run(&rig, 500000);
    assert_false(rig_clean(&rig, false));
    rig_run(&rig, 5000000);
    assert_true(rig_clean(&rig, false));
    rig_end(&rig);
}

/* Transactions in the partitions of a, b, c and d, one after the other. Returns whether a node had
 * an ordered index meanwhile. */
static bool run_msets(struct client *c, uint64_t us)
{
    bool ordered = false;
    for (uint64_t end_us = world_now_us(rig.world) + us; world_now_us(rig.world) < end_us;) {
        client_expect(c, "MSET {a}1 1 {b}1 1 {c}1 1 {d}1 1", "+OK\r\n");
        for (unsigned i = 1; i <= 3; i++) {
            struct engine_stats stats;
            engine_stats(host_of(&rig, i)->on.engine, &stats);
            ordered |= stats.ordered_bytes > 0;
        }
    }
    return ordered;
}

/* Transactions that end by themselves cause no scan, and do not hide one that was left. */
static void test_sweep_under_load(void **state)
{
    rig_start(&rig, 9, 4, 3); /* the fourth has no groups */
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 1), *dying = client_connect(&rig, 4);
    rig_run(&rig, 20000000); /* the index of the scans after a start is dropped */
    assert_false(run_msets(c, 10000000));
    rig_run(&rig, 100000);
    client_send(dying, "MSET a 1 b 1 c 1 d 1\r\n", 22);
    for (unsigned n = 0; n < 10000 && rig_clean(&rig, false); n++)
        rig_run(&rig, 50);
    process_die(rig.p[4], PROCESS_KILL);
    buffer_free(&dying->out);
    free(dying);
    assert_true(run_msets(c, 7000000));
    rig_run(&rig, 100000);
    assert_true(rig_clean(&rig, false));
    client_free(c);
    rig_end(&rig);
}

static unsigned first = 1, seeds = 4, rounds = 8;

static void test_faults(void **state)
{
    for (uint64_t seed = first; seed < first + seeds; seed++) {
        const char *wrong = txn_load_run(seed, rounds);
        if (wrong[0] != '\0')
            fail_msg("seed %" PRIu64 ": %s", seed, wrong);
    }
}

/* No transaction gets the name of one from before an old copy took the place of the disk. */
static void test_restored(void **state)
{
    rig_start(&rig, 2, 3, 3);
    process_die(rig.p[1], PROCESS_STOP);
    struct process_copy *copy = process_copy_take(rig.p[1]);
    assert_int_equal(process_start(rig.p[1]), 0);
    uint64_t before = host_of(&rig, 1)->on.shard->hlc.last;
    process_die(rig.p[1], PROCESS_KILL);
    process_restore(rig.p[1], copy);
    assert_int_equal(process_start(rig.p[1]), 0);
    assert_int_not_equal(host_of(&rig, 1)->on.shard->hlc.last, before);
    process_copy_free(copy);
    rig_end(&rig);
}

/* The load is able to fail. */
static void test_planted(void **state)
{
    static const int bugs[] = {PLANTED_txn_lock_not_taken, PLANTED_txn_answer_before_decision,
                               PLANTED_txn_resolve_forgets, PLANTED_txn_read_ignores_locks,
                               PLANTED_txn_push_aborts};
    for (unsigned i = 0; i < sizeof(bugs) / sizeof(bugs[0]); i++) {
        if (!planted_built(bugs[i]))
            skip_because("this program has no planted bugs");
        uint64_t seed = 0;
        planted_bug = bugs[i];
        const char *wrong = "";
        while (wrong[0] == '\0' && ++seed <= 40)
            wrong = txn_load_run(seed, 8 * rounds);
        planted_bug = PLANTED_none;
        if (wrong[0] == '\0')
            fail_msg("%s was not found", planted_name(bugs[i]));
        print_message("%s: seed %" PRIu64 ": %.200s\n", planted_name(bugs[i]), seed, wrong);
    }
}

/* test_txn [seeds [rounds [first seed]]] */
int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_commands),
        cmocka_unit_test(test_exec),
        cmocka_unit_test(test_together),
        cmocka_unit_test(test_large),
        cmocka_unit_test(test_scans),
        cmocka_unit_test(test_coordinator_dies),
        cmocka_unit_test(test_met_for_long),
        cmocka_unit_test(test_flush_of_two),
        cmocka_unit_test(test_watch_over_leaders),
        cmocka_unit_test(test_slow_syncs),
        cmocka_unit_test(test_faults),
        cmocka_unit_test(test_restored),
        cmocka_unit_test(test_lock_applied_late),
        cmocka_unit_test(test_sweep_under_load),
        cmocka_unit_test(test_planted),
    };
    seeds = argc > 1 ? (unsigned)strtoul(argv[1], NULL, 10) : seeds;
    rounds = argc > 2 ? (unsigned)strtoul(argv[2], NULL, 10) : rounds;
    first = argc > 3 ? (unsigned)strtoul(argv[3], NULL, 10) : first;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
