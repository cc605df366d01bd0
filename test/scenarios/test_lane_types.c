/* Collections in one partition of a cluster: the lane (route/lane/lane.h), MACHINE_ROWS
 * (machine/machine_writes.h), and reads. */
#include "base/planted.h"
#include "command/atomic/eval.h"
#include "lane_rig.h"
#include "machine/machine_writes.h"
#include "support/skip.h"
#include "types/dump.h"
#include "types/nodes.h"

#define FILL(key, n) \
    EVAL("for i = 1, " #n " do redis.call('RPUSH', KEYS[1], 1000000 + i) end") "1 " key

static unsigned leader(void)
{
    return leader_of(&rig, partition_of("a"));
}

static struct group *group_at(unsigned node)
{
    return groups_find(host_of(&rig, node)->on.groups, partition_of("a"));
}

static bool said(const struct client *c, const char *reply)
{
    return slice_equal(buffer_slice(&c->out), slice_str(reply));
}

static void expect_on_replicas(const char *read, const char *reply)
{
    char line[128];
    snprintf(line, sizeof(line), "AT LOCAL %s", read);
    rig_run(&rig, 200000);
    for (unsigned i = 1; i <= rig.voters; i++) {
        struct client *c = client_connect(&rig, i);
        client_expect(c, line, reply);
        client_free(c);
    }
}

/* Two connections to the leader, in one session. */
static void connect_twins(struct client *twins[2])
{
    char line[64];
    twins[0] = client_connect(&rig, leader());
    twins[1] = client_connect(&rig, leader());
    struct slice id = client_ask(twins[0], "SESSION NEW", 39);
    snprintf(line, sizeof(line), "SESSION %.32s", (const char *)id.data + 5);
    client_expect(twins[1], line, "+OK\r\n");
}

/* Keeps the lane busy with a write, so that the next requests wait and then share a batch. */
static void occupy_lane(struct client *c)
{
    assert_int_equal(c->node, leader());
    say(c, "LPUSH {a}busy x\r\n");
}

static void test_pipeline_over_partitions(void **state)
{
    BUFFER_AUTO struct buffer lines = {0}, replies = {0};
    struct client *c = start(1);
    for (unsigned i = 1; i <= 10; i++) {
        buffer_printf(
            &lines, "INCR {a}n\r\nHINCRBY a %u %u\r\nINCR b\r\nHINCRBY c f 1\r\nHLEN a\r\n", i, i);
        for (unsigned n = 0; n < 5; n++)
            buffer_printf(&replies, ":%u\r\n", i);
    }
    say(c, text_of(&lines));
    expect_said(c, text_of(&replies));
    expect_cost(0, 1, 0);
    expect_on_replicas("HGET c f", "$2\r\n10\r\n");
    end(c);
}

static void test_splices(void **state)
{
    enum { ROUNDS = 40 };
    struct client *c = start(2);
    struct group_status before, after;
    client_expect(c, FILL("{a}tree", 3000) "\r\n" FILL("{a}inline", 300), "$-1\r\n$-1\r\n");
    client_expect(c, "PEXPIRE {a}inline 9000000", ":1\r\n");
    group_status(group_at(leader()), &before);
    for (unsigned i = 0; i < ROUNDS; i++) {
        client_expect(c, "LSET {a}tree 1500 old\r\nLSET {a}inline 150 old", "+OK\r\n+OK\r\n");
        client_expect(c, "LSET {a}tree 1500 new\r\nLSET {a}inline 150 new", "+OK\r\n+OK\r\n");
    }
    group_status(group_at(leader()), &after);
    assert_in_range((after.log_bytes - before.log_bytes) / (2 * ROUNDS), 100, 500);
    expect_on_replicas("LRANGE {a}tree 1500 1501", "*2\r\n$3\r\nnew\r\n$7\r\n1001502\r\n");
    expect_on_replicas("LINDEX {a}inline 150", "$3\r\nnew\r\n");
    expect_on_replicas("PTTL {a}tree", ":-1\r\n");
    assert_int_equal(client_ask(c, "PERSIST {a}inline", 4).data[1], '1');
    end(c);
}

/* --- log commands, applied directly --- */

static struct key key_at(unsigned node, uint32_t keyspace, struct slice bytes)
{
    return group_key(group_at(node), keyspace, bytes);
}

static struct machine_head head_of(enum machine_op op, unsigned commands)
{
    return (struct machine_head){.op = op,
                                 .version = 2,
                                 .value_bytes_max = MACHINE_VALUE_BYTES,
                                 .bulk_bytes_max = MACHINE_BULK_BYTES,
                                 .dbs = 1,
                                 .spaces = &host_of(&rig, OUTSIDER)->front->reach->spaces,
                                 .commands = commands};
}

/* Applies a log command at the leader only. */
static void apply_into(const struct buffer *command, struct buffer *result, bool *ret_damaged)
{
    struct group_machine *m = machine_group(host_of(&rig, leader())->machine);
    struct group_apply apply = {.group = group_at(leader()), .stamp = 1};
    for (m->prepare(m, &apply, buffer_slice(command)); apply.missing > 0;) {
        rig_run(&rig, 10000);
        apply.missing = 0;
        m->prepare(m, &apply, buffer_slice(command));
    }
    m->apply(m, &apply, buffer_slice(command), result);
    *ret_damaged = apply.damaged;
}

static enum machine_outcome apply_bytes(const struct buffer *command, bool *ret_damaged)
{
    BUFFER_AUTO struct buffer result = {0};
    apply_into(command, &result, ret_damaged);
    return result.data[0];
}

/* Applies an EXEC of two commands: `SET {a}mark 1` and `name key word`. */
static enum machine_outcome apply_exec(const char *name, const char *key, const char *word)
{
    BUFFER_AUTO struct buffer bytes = {0};
    const struct machine_head head = head_of(MACHINE_EXEC, 2);
    bool damaged;
    machine_write_head(&bytes, &head);
    machine_write_command(
        &bytes, 0, (struct slice[]){slice_str("SET"), slice_str("{a}mark"), slice_str("1")}, 3);
    machine_write_command(&bytes, 0,
                          (struct slice[]){slice_str(name), slice_str(key), slice_str(word)}, 3);
    return apply_bytes(&bytes, &damaged);
}

static void test_entries_run_no_collection(void **state)
{
    struct client *c = start(3);
    client_expect(c, "LPUSH {a}list x\r\nSET {a}string x", ":1\r\n+OK\r\n");
    assert_int_equal(apply_exec("LPUSH", "{a}list", "y"), MACHINE_BAD);
    assert_int_equal(apply_exec("HGET", "{a}none", "f"), MACHINE_BAD);
    assert_int_equal(apply_exec("PFADD", "{a}none", "y"), MACHINE_BAD);
    assert_int_equal(apply_exec("RENAME", "{a}list", "{a}new"), MACHINE_TYPED);
    assert_int_equal(apply_exec("COPY", "{a}string", "{a}list"), MACHINE_TYPED);
    client_expect(c, "EXISTS {a}mark {a}new {a}none\r\nLLEN {a}list", ":0\r\n:1\r\n");
    assert_int_equal(apply_exec("RENAME", "{a}string", "{a}new"), MACHINE_DONE);
    client_expect(c, "EXISTS {a}mark {a}new", ":2\r\n");
    end(c);
}

static void expect_restore_entry(struct slice payload, const char *reply)
{
    BUFFER_AUTO struct buffer bytes = {0}, result = {0};
    const struct machine_head head = head_of(MACHINE_RUN, 1);
    const struct slice argv[] = {slice_str("RESTORE"), slice_str("{a}new"), slice_str("0"),
                                 payload};
    bool damaged;
    machine_write_head(&bytes, &head);
    machine_write_command(&bytes, 0, argv, ARRAY_SIZE(argv));
    apply_into(&bytes, &result, &damaged);
    assert_int_equal(result.data[0], MACHINE_DONE);
    buffer_append_u8(&result, 0);
    assert_string_equal((const char *)result.data + 1, reply);
}

/* Each replica stores the reply of a numbered request, so RESTORE in a log entry must reply exactly
 * as the released build does. */
static void test_entries_restore_as_released(void **state)
{
    static const char wrong[] = "-ERR DUMP payload version or checksum are wrong\r\n";
    static const char valkey[] = "\0\1v\x50\0\x5e\x22\x07\x23\x87\x6a\xed\x3a";
    static const char *const bodies[] = {"\2\1\1m" /* a set */, "\7module", "\x70unknown"};
    struct client *c = start(3);
    client_expect(c, "LPUSH {a}list x", ":1\r\n");
    for (size_t i = 0; i < ARRAY_SIZE(bodies); i++) {
        BUFFER_AUTO struct buffer payload = {0};
        buffer_append_str(&payload, bodies[i]);
        dump_seal(&payload, 0);
        expect_restore_entry(buffer_slice(&payload),
                             "-ERR Bad data format: Torc stores strings\r\n");
        payload.data[payload.len - 1]++;
        expect_restore_entry(buffer_slice(&payload), wrong);
    }
    expect_restore_entry(slice_make(valkey, sizeof(valkey) - 1), wrong);
    client_expect(c, "EXISTS {a}new", ":0\r\n");
    end(c);
}

/* --- commands that skip the lane on strings (route/lane/lane_strings.h) --- */

static bool lane_is_busy(void)
{
    return map64_count(host_of(&rig, leader())->front->reach->lanes) > 0;
}

static void test_strings_skip_the_lane(void **state)
{
    static const char replies[] = "+OK\r\n:1\r\n+OK\r\n:0\r\n-ERR no such key\r\n";
    struct client *c = start(4);
    say(c, "RENAME {a}warm {a}s\r\nCOPY {a}s {a}t\r\nSET {a}s 2\r\nRENAMENX {a}s {a}t\r\n"
           "RENAME {a}warm {a}s\r\n");
    for (unsigned n = 0; n < 10000 && c->out.len < strlen(replies); n++) {
        assert_false(lane_is_busy());
        rig_run(&rig, 10);
    }
    expect_said(c, replies);
    expect_on_replicas("MGET {a}s {a}t", "*2\r\n$1\r\n2\r\n$1\r\n1\r\n");
    push_out(c);
    client_expect(c, "RENAME {a}t {a}u\r\nGET {a}u", "+OK\r\n$1\r\n1\r\n");
    end(c);
}

static void test_no_write_overtakes_a_rename(void **state)
{
    struct client *c = start(4);
    client_expect(c, FILL("{a}old", 2000), "$-1\r\n");
    cost();
    client_expect(c, "RENAME {a}old {a}list", "+OK\r\n");
    expect_cost(0, 1, 0);
    client_expect(c,
                  "RENAME {a}warm {a}s\r\nRENAME {a}list {a}new\r\nSET {a}list x\r\n"
                  "RENAME {a}list {a}s\r\nGET {a}s",
                  "+OK\r\n+OK\r\n+OK\r\n+OK\r\n$1\r\nx\r\n");
    push_out(c);
    client_expect(c, "RENAME {a}new {a}newer\r\nSET {a}new x", "+OK\r\n+OK\r\n");
    expect_on_replicas("LINDEX {a}newer 999", "$7\r\n1001000\r\n");
    end(c);
}

/* The key is still absent at the leader when RENAME arrives. */
static void test_rename_behind_the_first_push(void **state)
{
    struct client *c = start(4);
    struct client *pusher = client_connect(&rig, leader()), *mover = client_connect(&rig, leader());
    occupy_lane(pusher);
    say(mover, "RENAME {a}busy {a}list\r\nSET {a}busy s\r\n");
    expect_said(mover, "+OK\r\n+OK\r\n");
    client_expect(c, "LLEN {a}list\r\nGET {a}busy", ":1\r\n$1\r\ns\r\n");
    client_free(pusher);
    client_free(mover);
    end(c);
}

/* --- MACHINE_ROWS --- */

/* Encodes a MACHINE_ROWS command with a splice of a tree node, a new head and a numbered
 * request. */
static void write_rows(struct buffer *out, uint64_t base_stamp)
{
    static const char before[] = "a node that is long enough for a splice to pay, before",
                      after[] = "a node that is long enough for a splice to pay, after!";
    BUFFER_AUTO struct buffer rows = {0}, requests = {0};
    const struct record base = {.value = slice_str(before), .stamp = base_stamp},
                        node = {.value = slice_str(after)},
                        head = record_make(slice_str("head"), UINT64_MAX, true);
    struct machine_head h = head_of(MACHINE_ROWS, 0);
    h.conditions = 1;
    assert_true(machine_write_row(&rows, slice_str("Nnode"), true, &node, &base));
    machine_write_row(&rows, slice_str("{a}head"), false, &head, NULL);
    machine_write_request(&requests, &(struct machine_request){.salt = base_stamp, .number = 1});
    machine_write_head(out, &h);
    buffer_append_u32(out, (uint32_t)rows.len);
    buffer_append_slice(out, buffer_slice(&rows));
    buffer_append_u32(out, (uint32_t)requests.len);
    buffer_append_slice(out, buffer_slice(&requests));
    machine_write_condition(out, &(struct machine_condition){.key = slice_str("{a}none")});
}

static void test_any_rows(void **state)
{
    struct client *c = start(5);
    struct prng prng = prng_make(5);
    const struct key key = key_at(
        leader(), head_of(0, 0).spaces->incarnation[0] + ROW_KEYSPACE_NODES, slice_str("Nnode"));
    unsigned outcomes[MACHINE_TYPED + 1] = {0};
    for (unsigned n = 1; n <= 4000; n++) {
        BUFFER_AUTO struct buffer bytes = {0};
        bool damaged;
        engine_put(host_of(&rig, leader())->on.engine, &key,
                   &(struct record){.value = slice_make((uint8_t[64]){0}, 64), .stamp = n});
        write_rows(&bytes, n);
        /* spare the keyspace's id */
        for (uint64_t flips = prng_below(&prng, 3); flips > 0; flips--)
            bytes.data[14 + prng_below(&prng, bytes.len - 14)] = (uint8_t)prng_u64(&prng);
        bytes.len -= prng_below(&prng, 8) == 0 ? prng_below(&prng, bytes.len) : 0;
        outcomes[apply_bytes(&bytes, &damaged)]++;
    }
    assert_true(outcomes[MACHINE_DONE] > 1000 && outcomes[MACHINE_BAD] > 1000);
    assert_true(outcomes[MACHINE_BROKEN] > 0 && outcomes[MACHINE_STALE] > 0);
    end(c);
}

static void test_missing_base_of_a_dropped_keyspace(void **state)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct client *c = start(6);
    bool damaged = false;
    write_rows(&bytes, 1);
    assert_int_equal(apply_bytes(&bytes, &damaged), MACHINE_STALE);
    assert_true(damaged);
    rig_obey(&rig, &(struct cluster_command){.code = CLUSTER_KEYSPACE_FLUSH});
    host_view(host_of(&rig, leader()));
    assert_int_equal(apply_bytes(&bytes, &damaged), MACHINE_STALE);
    assert_false(damaged);
    end(c);
}

/* Gives all nodes of the key's tree another stamp, or deletes them. */
static void tamper(unsigned node, const char *name, bool deletes)
{
    struct engine *e = host_of(&rig, node)->on.engine;
    uint32_t incarnation = head_of(0, 0).spaces->incarnation[0];
    struct key key = key_at(node, incarnation, slice_str(name));
    uint8_t bytes[NODES_KEY_BYTES];
    struct record record;
    struct head head;
    assert_int_equal(engine_look(e, &key, &record), 0);
    assert_int_equal(head_decode(record.value, &head), 0);
    for (uint64_t n = 1; n < head.next_node; n++) {
        key = key_at(node, incarnation + ROW_KEYSPACE_NODES, nodes_key(bytes, head.object, n));
        if (engine_look(e, &key, &record) != 0)
            continue;
        MEM_AUTO void *copy = mem_dup(record.value.data, record.value.len);
        record.value.data = copy;
        record.stamp++;
        if (deletes)
            record = (struct record){.flags = RECORD_TOMBSTONE, .stamp = record.stamp};
        engine_put(e, &key, &record);
    }
}

static bool wrong_base_stops_replica(void)
{
    struct client *c = start(7);
    unsigned follower = leader() % 3 + 1;
    struct group_status status;
    client_expect(c, FILL("a", 2000), "$-1\r\n");
    rig_run(&rig, 200000);
    tamper(follower, "a", false);
    uint64_t applied = group_applied(group_at(follower));
    client_expect(c, "LSET a 1000 new\r\nLINDEX a 1000", "+OK\r\n$3\r\nnew\r\n");
    rig_run(&rig, 200000);
    group_status(group_at(follower), &status);
    bool stopped = status.state == GROUP_STOPPED && group_applied(group_at(follower)) == applied;
    end(c);
    return stopped;
}

static void test_wrong_base(void **state)
{
    assert_true(wrong_base_stops_replica());
}

/* A read, the lane, a transaction and a blocking command each report missing tree nodes as an
 * error. Only the damaged key is lost. */
static void test_missing_nodes(void **state)
{
    static const char *const lines[] = {
        "LINDEX a 1000",
        "AT LOCAL LINDEX a 1000",
        "RPUSH a x",
        "LMOVE a b LEFT LEFT",
        "BLPOP a 0",
        "BLMOVE a b LEFT LEFT 0",
        "COPY a b",
        "SORT a STORE {a}sorted",
        (EVAL("return redis.call('LPOP', KEYS[1])") "1 a"),
    };
    static const char error[] = "-ERR The collection 'a' is damaged. Restore it from a backup";
    struct client *first = start(21), *c = client_connect(&rig, leader() % 3 + 1);
    struct group_status before, after;
    client_expect(c, FILL("a", 2000) "\r\n" FILL("{a}other", 2000), "$-1\r\n$-1\r\n");
    rig_run(&rig, 200000);
    group_status(group_at(leader()), &before);
    for (unsigned i = 1; i <= rig.voters; i++)
        tamper(i, "a", true);
    for (size_t i = 0; i < ARRAY_SIZE(lines); i++) {
        struct slice got = client_ask(c, lines[i], strlen(error));
        if (!reply_begins(got, error))
            fail_msg("%s: %.*s", lines[i], (int)got.len, (const char *)got.data);
    }
    client_expect(c, "LLEN a\r\nEXISTS b\r\nEXISTS {a}sorted", ":2000\r\n:0\r\n:0\r\n");
    client_expect(c, "DEL a\r\nRPUSH a x", ":1\r\n:1\r\n");
    expect_on_replicas("LINDEX a 0", "$1\r\nx\r\n");
    expect_on_replicas("LINDEX {a}other 999", "$7\r\n1001000\r\n");
    group_status(group_at(leader()), &after);
    assert_int_equal(after.raft.term, before.raft.term);
    client_free(c);
    end(first);
}

/* --- numbered requests and receipts --- */

static void test_numbers_share_a_batch(void **state)
{
    struct client *first = start(8), *busy = client_connect(&rig, leader()), *c[2];
    static const char lines[] = "REQ 1 LPUSH a x\r\nREQ 2 INCR {a}n\r\nREQ 3 " COUNT "{a}n\r\n"
                                "REQ 4 LPOP {a}none\r\n",
                      replies[] = ":1\r\n:1\r\n:2\r\n$-1\r\n";
    connect_twins(c);
    occupy_lane(busy);
    say(c[0], lines);
    say(c[1], lines);
    expect_said(c[0], replies);
    expect_said(c[1], replies);
    expect_cost(1, 2, 0);
    client_expect(first, "LPUSH {a}none x", ":1\r\n");
    cost();
    say(c[0], lines);
    expect_said(c[0], replies);
    expect_cost(0, 0, 0);
    client_expect(c[0], "REQ 1 LPUSH a y",
                  "-ERR the number was used for another command of this session\r\n");
    client_expect(c[0], FILL("{a}long", 1000), "$-1\r\n");
    assert_true(client_ask(c[0], "REQ 5 LPOP {a}long 900", 900 * 13).len > 900 * 13);
    assert_memory_equal(client_ask(c[0], "REQ 5 LPOP {a}long 900", 10).data, "-REPLYGONE", 10);
    expect_on_replicas("LLEN {a}long", ":100\r\n");
    client_free(c[0]);
    client_free(c[1]);
    client_free(busy);
    end(first);
}

/* A plain entry uses the request number after the lane has found it unused. */
static bool number_counts_once(void)
{
    struct client *first = start(9), *c[2];
    connect_twins(c);
    say(c[0], "REQ 1 INCR {a}n\r\n");
    say(c[1], "REQ 1 LPUSH a x\r\n");
    rig_run(&rig, 100000);
    bool once = said(c[0], ":1\r\n") && c[1]->out.data[0] == '-' && cost().reruns == 1;
    client_free(c[0]);
    client_free(c[1]);
    end(first);
    return once;
}

static void test_number_taken_meanwhile(void **state)
{
    assert_true(number_counts_once());
}

/* A push whose outcome is uncertain is sent again. */
static void test_failovers(void **state)
{
    enum { PUSHES = 600 };
    struct client *c = start(10);
    char line[64], reply[32];
    client_ask(c, "SESSION NEW", 39);
    for (unsigned i = 1; i <= PUSHES; i++) {
        snprintf(line, sizeof(line), "REQ %u RPUSH a %020u\r\n", i, i);
        snprintf(reply, sizeof(reply), ":%u\r\n", i);
        unsigned old = leader();
        say(c, line);
        if (i % 50 == 0) {
            rig_run(&rig, i / 50 * 250);
            process_die(rig.p[old], i % 100 == 0 ? PROCESS_KILL : PROCESS_POWERCUT);
        }
        while (c->out.len == 0)
            rig_run(&rig, 1000);
        if (c->out.data[0] == '-')
            say(c, line);
        expect_said(c, reply);
        if (i % 50 == 0) {
            rig_heal(&rig);
            rig_leaders(&rig);
        }
    }
    expect_on_replicas("LLEN a", ":600\r\n");
    expect_on_replicas("LINDEX a 449", "$20\r\n00000000000000000450\r\n");
    end(c);
}

static void expect_receipt(struct client *c, const char *line, const char *reply, const char *next)
{
    char begin[96];
    struct slice got = client_ask(c, line, 100);
    snprintf(begin, sizeof(begin),
             "*2\r\n%s*10\r\n$9\r\npartition\r\n:%u\r\n$5\r\nindex\r\n:%" PRIu64 "\r\n", reply,
             partition_of("a"), group_applied(group_at(leader())));
    assert_memory_equal(got.data, begin, strlen(begin));
    assert_memory_equal(got.data + got.len - strlen(next), next, strlen(next));
    expect_cost(0, 1, 0);
}

static void test_receipts(void **state)
{
    struct client *c = start(11);
    expect_receipt(c, "RECEIPT SADD a x y\r\nSADD a z", ":2\r\n", "replicas\r\n:3\r\n:1\r\n");
    expect_receipt(c, "RECEIPT SREM a none", ":0\r\n", "replicas\r\n:3\r\n");
    end(c);
}

/* --- EXEC --- */

#define QUEUED2 "+OK\r\n+QUEUED\r\n+QUEUED\r\n"

static void test_exec(void **state)
{
    struct client *c = start(12);
    client_expect(c, "MULTI\r\nLPUSH a x\r\n" COUNT "{a}warm\r\nEXEC",
                  QUEUED2 "*2\r\n:1\r\n:2\r\n");
    expect_cost(1, 1, 0);
    client_expect(c, "MULTI\r\nLLEN a\r\nGET {a}warm\r\nEXEC", QUEUED2 "*2\r\n:1\r\n$1\r\n2\r\n");
    expect_cost(0, 0, 0);
    client_expect(c, "MULTI\r\nZUNION 0 a\r\nLPUSH a y\r\nEXEC",
                  QUEUED2
                  "*2\r\n-ERR at least 1 input key is needed for 'zunion' command\r\n:2\r\n");
    /* A script that hits a limit undoes its EXEC. */
    struct slice got =
        client_ask(c,
                   "MULTI\r\nLPUSH a z\r\n" EVAL(
                       "redis.call('DEL', 'a') return string.rep('x', 2^29)") "0\r\nEXEC",
                   40);
    assert_memory_equal(got.data, QUEUED2 "-EXECABORT", strlen(QUEUED2) + 10);
    expect_on_replicas("LLEN a", ":2\r\n");
    end(c);
}

/* An EXEC that leaves the lane for a transaction keeps its watches and its request number. The
 * lane's partition still remembers that number. */
static void test_exec_leaves(void **state)
{
    static const char lines[] = "WATCH {a}warm\r\nMULTI\r\nINCR {a}warm\r\n" //
        EVAL("return redis.call('INCR', 'b')") "0\r\nREQ 1 EXEC";
    struct client *c = start(13);
    client_ask(c, "SESSION NEW", 39);
    client_expect(c, lines, "+OK\r\n" QUEUED2 "*2\r\n:2\r\n:1\r\n");
    rig_run(&rig, 100000);
    assert_true(cost().steps > 0);
    client_expect(c, lines, "+OK\r\n" QUEUED2 "*2\r\n:2\r\n:1\r\n");
    expect_cost(0, 0, 0);
    end(c);
}

static bool watch_sees_its_batch(void)
{
    struct client *first = start(14), *c[3];
    for (unsigned i = 0; i < ARRAY_SIZE(c); i++)
        c[i] = client_connect(&rig, leader());
    client_expect(c[2], "LPUSH a x\r\nWATCH a\r\nMULTI\r\nLPOP a",
                  ":1\r\n+OK\r\n+OK\r\n+QUEUED\r\n");
    cost();
    occupy_lane(c[0]);
    say(c[1], "LPUSH a y\r\n");
    say(c[2], "EXEC\r\n");
    rig_run(&rig, 100000);
    expect_cost(0, 2, 0);
    bool refused = said(c[2], "*-1\r\n");
    for (unsigned i = 0; i < ARRAY_SIZE(c); i++)
        client_free(c[i]);
    end(first);
    return refused;
}

static void test_watch(void **state)
{
    assert_true(watch_sees_its_batch());
    struct client *c = start(15), *other = client_connect(&rig, 1);
    client_expect(
        c, "SADD {a}set x\r\nWATCH a\r\nSUNION a {a}set\r\nHLEN a\r\nMULTI\r\nHSET a f 1\r\nEXEC",
        ":1\r\n+OK\r\n*1\r\n$1\r\nx\r\n:0\r\n+OK\r\n+QUEUED\r\n*1\r\n:1\r\n");
    /* The watched key is created and deleted, and the client reads it in between. */
    client_expect(c, "WATCH {a}new", "+OK\r\n");
    client_expect(other, "HSET {a}new f 1", ":1\r\n");
    client_expect(c, "HLEN {a}new", ":1\r\n");
    client_expect(other, "HDEL {a}new f", ":1\r\n");
    client_expect(c, "MULTI\r\nHSET a f 2\r\nEXEC", "+OK\r\n+QUEUED\r\n*-1\r\n");
    client_free(other);
    end(c);
}

/* --- obstacles --- */

/* A pipeline waits for the head, the root, and then all its leaves. */
static void test_cold_pipelines(void **state)
{
    rig.often_flush = true;
    rig.small_cache = 1;
    struct client *c = start(16);
    client_expect(c, FILL("{a}1", 4000) "\r\n" FILL("{a}2", 4000), "$-1\r\n$-1\r\n");
    push_out(c);
    for (int writes = 0; writes < 2; writes++) {
        BUFFER_AUTO struct buffer lines = {0}, replies = {0};
        for (unsigned i = 0; i < 4000; i += 250) {
            buffer_printf(&lines, writes ? "LSET {a}2 %u new\r\n" : "LINDEX {a}1 %u\r\n", i);
            buffer_printf(&replies, writes ? "+OK\r\n" : "$7\r\n%u\r\n", 1000001 + i);
        }
        uint64_t waits = cold_waits();
        say(c, text_of(&lines));
        expect_said(c, text_of(&replies));
        assert_in_range(cold_waits() - waits, 1, 3);
    }
    end(c);
}

static void test_cold_nodes(void **state)
{
    rig.often_flush = true;
    rig.small_cache = 1;
    struct client *c = start(16);
    client_expect(c, FILL("{a}1", 2000) "\r\n" FILL("{a}2", 2000) "\r\n" FILL("{a}3", 2000),
                  "$-1\r\n$-1\r\n$-1\r\n");
    push_out(c);
    uint64_t waits = cold_waits();
    client_expect(c, "LPOS {a}1 1001999", ":1998\r\n");
    assert_true(cold_waits() > waits);
    waits = cold_waits();
    client_expect(c, "MULTI\r\nLSET {a}2 700 new\r\nLREM {a}2 0 1001999\r\nEXEC",
                  QUEUED2 "*2\r\n+OK\r\n:1\r\n");
    assert_true(cold_waits() > waits);
    assert_int_equal(cost().steps, 0);
    expect_on_replicas("LINDEX {a}2 700", "$3\r\nnew\r\n");
    expect_on_replicas("LINDEX {a}3 700", "$7\r\n1000701\r\n");
    end(c);
}

/* After a long read, reads of collections are delayed, but reads of strings are not. */
static void test_reads_rest(void **state)
{
    static const char *const reads[] = {"LLEN a\r\n", "AT LOCAL LLEN a\r\n"};
    struct client *first = start(20), *c = client_connect(&rig, leader());
    client_expect(c, "LPUSH a x", ":1\r\n");
    for (size_t i = 0; i < ARRAY_SIZE(reads); i++) {
        eval_count_read_ns(host_of(&rig, leader())->front, 400000000);
        say(c, reads[i]);
        client_expect(first, "GET {a}warm", "$1\r\n1\r\n");
        rig_run(&rig, 50000);
        assert_int_equal(c->out.len, 0);
        expect_said(c, ":1\r\n");
    }
    client_free(c);
    end(first);
}

static void test_locked_key(void **state)
{
    struct client *holder = start(17), *c = client_connect(&rig, 1);
    hold_lock(holder, 500000);
    say(c, "LPUSH {a}held x\r\n");
    rig_run(&rig, 200000);
    assert_int_equal(c->out.len, 0);
    expect_said(c, "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n");
    client_free(c);
    end(holder);
}

static void test_full_disk(void **state)
{
    struct client *c = start(18);
    client_expect(c, FILL("a", 2000), "$-1\r\n");
    rig.disk_short = 1u << 1 | 1u << 2 | 1u << 3;
    rig_views(&rig);
    assert_memory_equal(client_ask(c, "LPUSH a x", 9).data, "-DISKFULL", 9);
    client_expect(c, "LPOP a\r\nLTRIM a 0 999\r\n" EVAL("return redis.call('RPOP', 'a')") "1 a",
                  "$7\r\n1000001\r\n+OK\r\n$7\r\n1001001\r\n");
    expect_on_replicas("LLEN a", ":999\r\n");
    end(c);
}

static void test_events_come_once(void **state)
{
    struct client *c = start(19), *listener = client_connect(&rig, 1);
    rig_obey(&rig, &(struct cluster_command){.code = CLUSTER_SET,
                                             .set = {.name = slice_str("notify-keyspace-events"),
                                                     .present = true,
                                                     .value = slice_str("KA")}});
    rig_views(&rig);
    client_ask(listener, "SUBSCRIBE __keyspace@0__:a", 10);
    rig_run(&rig, 500000);
    buffer_clear(&listener->out);
    client_expect(c, "LPUSH a x\r\nRPOP a", ":1\r\n$1\r\nx\r\n");
    rig_run(&rig, 500000);
#define EVENT "*3\r\n$7\r\nmessage\r\n$16\r\n__keyspace@0__:a\r\n"
    expect_said(listener, EVENT "$5\r\nlpush\r\n" EVENT "$4\r\nrpop\r\n" EVENT "$3\r\ndel\r\n");
    client_free(listener);
    end(c);
}

static void test_planted(void **state)
{
    static const struct {
        int bug;
        bool (*holds)(void);
    } bugs[] = {
        {PLANTED_lane_base_unchecked, wrong_base_stops_replica},
        {PLANTED_lane_request_repeated, number_counts_once},
        {PLANTED_lane_watch_overlooked, watch_sees_its_batch},
    };
    if (!planted_built(bugs[0].bug))
        skip_because("this build has no planted bugs");
    for (size_t i = 0; i < ARRAY_SIZE(bugs); i++) {
        planted_bug = bugs[i].bug;
        bool holds = bugs[i].holds();
        planted_bug = PLANTED_none;
        if (holds)
            fail_msg("%s was not found", planted_name(bugs[i].bug));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_pipeline_over_partitions),
        cmocka_unit_test(test_splices),
        cmocka_unit_test(test_entries_run_no_collection),
        cmocka_unit_test(test_entries_restore_as_released),
        cmocka_unit_test(test_strings_skip_the_lane),
        cmocka_unit_test(test_no_write_overtakes_a_rename),
        cmocka_unit_test(test_rename_behind_the_first_push),
        cmocka_unit_test(test_any_rows),
        cmocka_unit_test(test_missing_base_of_a_dropped_keyspace),
        cmocka_unit_test(test_wrong_base),
        cmocka_unit_test(test_missing_nodes),
        cmocka_unit_test(test_numbers_share_a_batch),
        cmocka_unit_test(test_number_taken_meanwhile),
        cmocka_unit_test(test_failovers),
        cmocka_unit_test(test_receipts),
        cmocka_unit_test(test_exec),
        cmocka_unit_test(test_exec_leaves),
        cmocka_unit_test(test_watch),
        cmocka_unit_test(test_cold_pipelines),
        cmocka_unit_test(test_cold_nodes),
        cmocka_unit_test(test_reads_rest),
        cmocka_unit_test(test_locked_key),
        cmocka_unit_test(test_full_disk),
        cmocka_unit_test(test_events_come_once),
        cmocka_unit_test(test_planted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
