/* Malformed commands of groups: as entries of a log, and as requests of other nodes.
 * test_lane_types.c has the entries of MACHINE_ROWS. */
#include "base/prng.h"
#include "machine/machine_private.h"
#include "machine/machine_txn.h"
#include "machine/machine_writes.h"
#include "machine/sweep_step.h"
#include "reach_rig.h"
#include "ring/slot.h"
#include "route/reach.h"
#include "route/serve/serve.h"
#include "route/wait_bytes.h"

#define OPS (MACHINE_SWEEP + 1)

static struct prng prng;

static unsigned below(unsigned end)
{
    return (unsigned)prng_below(&prng, end);
}

static unsigned partition(void)
{
    return key_make(slice_str("a"), 0, PARTITIONS, 0).partition;
}

static struct machine_head head_of(enum machine_op op)
{
    return (struct machine_head){.op = op,
                                 .version = 2,
                                 .value_bytes_max = MACHINE_VALUE_BYTES,
                                 .bulk_bytes_max = MACHINE_BULK_BYTES,
                                 .dbs = 1,
                                 .spaces = &host_of(&rig, 1)->front->reach->spaces};
}

/* --- random commands --- */

static void write_any_item(struct buffer *out)
{
    static const char *const lines[] = {
        "COPY {a}a {a}b",
        "COPY {a}a b DB 1",
        "INCR {a}n",
        "GET {a}n",
        "RPUSH {a}a x",
        "LMOVE {a}a b LEFT LEFT",
        "BLMPOP 0 1 {a}a LEFT",
        "SORT {a}a BY {a}* GET #",
        "ZUNIONSTORE {a}z 1 {a}z",
        "XREAD BLOCK 0 STREAMS {a}s $",
        "EVAL return(1) 0",
        "EVAL return(redis.call('LPOP',KEYS[1])) 1 {a}a",
    };
    struct slice argv[8], rest = slice_str(lines[below(ARRAY_SIZE(lines))]);
    int argc = 0;
    for (struct slice word; (word = slice_word(&rest)).len > 0;)
        argv[argc++] = word;
    machine_write_command(out, 0, argv, argc);
}

static void write_any_key(struct buffer *out)
{
    machine_write_txn_key(out, &(struct machine_txn_key){0, (uint8_t)below(2 * MACHINE_KEY_BARE),
                                                         slice_str("{a}b"), slice_str("v"), 0});
}

/* Encodes a command with random flags and counts, which need not fit the operation. */
static void write_any_head(struct buffer *out, enum machine_op op)
{
    static const uint8_t caller[8 + 4 + 4] = {1};
    struct machine_head head = head_of(op);
    bool step = machine_lock_is(op) || op == MACHINE_NODES || op == MACHINE_PEEK;
    head.lane = below(3) > 0;
    head.spread = below(3) == 0;
    head.large = below(4) == 0;
    head.conditions = below(3) == 0;
    head.commands = below(2) == 0 ? 1 : below(3);
    if (below(4) == 0)
        head.request = (struct machine_request){
            .born_ms = host_of(&rig, 1)->on.shard->now_ms, .salt = below(4), .number = below(99)};
    if (below(16) == 0)
        head.caller = slice_make(caller, below(sizeof(caller) + 1));
    machine_write_head(out, &head);
    if (step) {
        struct machine_txn txn = {1, below(4) << 16, 0, 0};
        machine_write_txn(out, &txn, (uint8_t)below(4), 1, &txn.home, 1);
    }
    if (head.conditions > 0)
        machine_write_condition(out, &(struct machine_condition){.key = slice_str("{a}none")});
    for (unsigned n = 0; n < head.commands; n++)
        (step ? write_any_key : write_any_item)(out);
}

static void write_any_wait(struct buffer *out)
{
    const struct wait_row row = {.key.bytes = slice_str("{a}a")};
    MEM_AUTO struct wait *w =
        wait_create(WAIT_FOR_LIST + below(4), slice_str("g"), below(9), &row, 1);
    wait_bytes_write(out, head_of(0).spaces, 0, w, (struct wait_terms){.client = below(2)});
}

static void write_any_sweep(struct buffer *out)
{
    sweep_step_encode(out, &(struct sweep_step){.kind = SWEEP_MARK + below(4),
                                                .object.incarnation = 1,
                                                .argument = slice_str("{a}eight")});
}

static void write_any(struct buffer *out, enum machine_op op)
{
    if (op == MACHINE_WAIT && below(4) > 0)
        write_any_wait(out);
    else if (op == MACHINE_SWEEP && below(4) > 0)
        write_any_sweep(out);
    else
        write_any_head(out, op);
    for (unsigned flips = below(2) * below(4); flips > 0; flips--)
        out->data[below((unsigned)out->len)] = (uint8_t)prng_u64(&prng);
    out->len -= below(8) == 0 ? below((unsigned)out->len) : 0;
}

/* Returns whether the command would flush database 0, making all later commands stale. */
static bool flushes(const struct buffer *bytes)
{
    struct machine_opened o;
    if (!machine_bytes_open(buffer_slice(bytes), &o))
        return false;
    for (unsigned db = 0; db < NODE_SPACES; db++)
        if (o.spaces.keyspace[db] == head_of(0).spaces->keyspace[0] &&
            o.spaces.incarnation[db] > head_of(0).spaces->incarnation[0])
            return true;
    return false;
}

static void write_any_but_flush(struct buffer *out, enum machine_op op)
{
    do {
        buffer_clear(out);
        write_any(out, op);
    } while (flushes(out));
}

static void start(uint64_t seed)
{
    prng = prng_make(seed);
    rig_start(&rig, seed, 1, 1);
    rig_views(&rig);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 1);
    client_expect(c, "SET {a}n 0", "+OK\r\n");
    client_free(c);
}

/* --- entries --- */

/* Applying arbitrary bytes as a command must give a result, the same on all replicas, and no
 * crash. */
static void test_any_bytes(void **state)
{
    start(9);
    struct host *h = host_of(&rig, 1);
    unsigned applied[OPS] = {0};
    for (unsigned n = 0; n < 40000; n++) {
        BUFFER_AUTO struct buffer bytes = {0}, result = {0};
        enum machine_op op = below(OPS);
        write_any_but_flush(&bytes, op);
        struct group_machine *m = machine_group(h->machine);
        struct group_apply apply = {.group = groups_find(h->on.groups, partition()), .stamp = 1};
        m->prepare(m, &apply, buffer_slice(&bytes));
        if (apply.missing > 0) { /* let the cold rows load */
            rig_run(&rig, 10000);
            continue;
        }
        m->apply(m, &apply, buffer_slice(&bytes), &result);
        assert_true(result.len > 0);
        applied[op] += result.data[0] == MACHINE_DONE;
        buffer_clear(&result);
        machine_read(h->machine, apply.group, buffer_slice(&bytes), n % 2 == 0, n, &result);
        assert_true(result.len > 0);
    }
    assert_true(applied[MACHINE_RUN] > 0 && applied[MACHINE_EXEC] > 0);
    assert_true(applied[MACHINE_LOCK] > 0 && applied[MACHINE_SWEEP] > 0);
    rig_end(&rig);
}

/* --- requests --- */

struct asked {
    struct serve_batch batch;
    struct env_timer timer;
    bool done;
};

static void on_done(struct serve_batch *b)
{
    container_of(b, struct asked, batch)->done = true;
}

static void on_turn(struct env_timer *timer)
{
    struct asked *a = container_of(timer, struct asked, timer);
    struct front *f = host_of(&rig, 1)->front;
    a->batch.due_us = a->batch.last_us = front_now_us(f) + 50000;
    a->done = serve_send(&a->batch, f);
}

/* Serves the items as one message from a peer. Returns the first item's outcome, or MACHINE_BAD if
 * it was not served. */
static enum machine_outcome serve(struct serve_item *items, unsigned count)
{
    struct env *env = process_env(rig.p[1]);
    struct asked a = {.batch = {.items = items, .count = count, .done = on_done},
                      .timer.fire = on_turn};
    env->ops->timer(env, &a.timer, 0);
    for (unsigned n = 0; n < 5000 && !a.done; n++)
        rig_run(&rig, 1000);
    assert_true(a.done);
    const struct route_request *q = &items[0].request;
    enum machine_outcome outcome =
        q->outcome == SERVE_DONE ? a.batch.results.data[q->result_at] : MACHINE_BAD;
    buffer_free(&a.batch.results);
    return outcome;
}

static struct serve_item item_of(const struct buffer *bytes)
{
    return (struct serve_item){.request = {.command = buffer_slice(bytes),
                                           .partition = (uint16_t)partition(),
                                           .write = true}};
}

static void end_well(void)
{
    struct client *c = client_connect(&rig, 1);
    client_expect(c, "RPUSH {a}last x", ":1\r\n");
    client_free(c);
    rig_end(&rig);
}

static enum machine_outcome serve_exec(unsigned conditions)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct machine_head head = head_of(MACHINE_EXEC);
    head.lane = head.spread = true;
    head.conditions = conditions;
    machine_write_head(&bytes, &head);
    while (conditions-- > 0)
        machine_write_condition(&bytes, &(struct machine_condition){.key = slice_str("none")});
    struct serve_item item = item_of(&bytes);
    return serve(&item, 1);
}

/* An EXEC without commands is valid if it watches a key, since a client can send that. */
static void test_empty_exec(void **state)
{
    start(10);
    assert_int_equal(serve_exec(1), MACHINE_DONE);
    assert_int_equal(serve_exec(0), MACHINE_BAD);
    end_well();
}

/* MACHINE_ROWS is refused as a request. As a log entry, this splice without a base would stop all
 * replicas. */
static void test_rows_are_no_request(void **state)
{
    BUFFER_AUTO struct buffer bytes = {0}, rows = {0};
    const struct record node = {.value = slice_make((uint8_t[256]){1}, 256)},
                        base = {.value = slice_make((uint8_t[256]){0}, 256), .stamp = 1};
    start(11);
    const struct machine_head head = head_of(MACHINE_ROWS);
    assert_true(machine_write_row(&rows, slice_str("Nnode"), true, &node, &base));
    machine_write_head(&bytes, &head);
    buffer_append_u32(&bytes, (uint32_t)rows.len);
    buffer_append_slice(&bytes, buffer_slice(&rows));
    buffer_append_u32(&bytes, 0);
    struct serve_item item = item_of(&bytes);
    assert_int_equal(serve(&item, 1), MACHINE_BAD);
    end_well();
}

static void test_any_requests(void **state)
{
    static const enum machine_op ops[] = {
        MACHINE_RUN,   MACHINE_RUN,  MACHINE_EXEC,  MACHINE_EXEC,      MACHINE_FIRST_TRY,
        MACHINE_NODES, MACHINE_WAIT, MACHINE_SWEEP, MACHINE_LOCK_MORE, MACHINE_PEEK};
    unsigned served[OPS] = {0};
    start(12);
    for (unsigned n = 0; n < 4000; n++) {
        struct buffer bytes[3] = {0};
        struct serve_item items[ARRAY_SIZE(bytes)] = {0};
        unsigned count = 1 + below(2) * below(ARRAY_SIZE(bytes));
        enum machine_op op = 0;
        for (unsigned i = count; i-- > 0;) {
            op = ops[below(ARRAY_SIZE(ops))];
            write_any_but_flush(&bytes[i], op);
            items[i] = item_of(&bytes[i]);
            items[i].request.write = below(2);
            items[i].request.kind = below(4) == 0 ? below(SERVE_COORDINATES + 1) : SERVE_PLAIN;
            items[i].request.partition += below(16) == 0 ? below(UINT16_MAX) : 0;
        }
        bool plain = items[0].request.kind == SERVE_PLAIN;
        served[op] += serve(items, count) == MACHINE_DONE && plain;
        for (unsigned i = 0; i < count; i++)
            buffer_free(&bytes[i]);
    }
    assert_true(served[MACHINE_RUN] > 50 && served[MACHINE_EXEC] > 50);
    assert_true(served[MACHINE_FIRST_TRY] > 10);
    assert_true(served[MACHINE_WAIT] > 10);
    assert_true(host_of(&rig, 1)->on.node->metrics[0].lane_transactions > 50);
    end_well();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_any_bytes),
        cmocka_unit_test(test_empty_exec),
        cmocka_unit_test(test_rows_are_no_request),
        cmocka_unit_test(test_any_requests),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
