/* AT, RECEIPT, SESSION and REQ on a node that stands alone: programs that use them need not know.
 *
 * The command inside takes the place of the one around it before its shards are looked for; then it
 * runs with a reply of its own, which is put into the answer. What a numbered one answered is kept
 * in the lowest partition of its keys, in the same log record as its writes: both are there after a
 * crash, or neither. */
#include <stdlib.h>

#include "base/buffer.h"
#include "base/mem.h"
#include "call/handlers.h"
#include "command/admit_size.h"
#include "command/atomic/multi.h"
#include "command/dispatch.h"
#include "command/inner.h"
#include "command/token.h"
#include "machine/requests.h"

/* --- SESSION --- */

/* Whatever one connection has seen every other one sees: the token names nothing. */
static void token_alone(struct call *c)
{
    BUFFER_AUTO struct buffer text = {0};
    unsigned partitions = c->node->partitions;
    MEM_AUTO uint64_t *index = mem_zalloc(partitions * sizeof(*index));
    if (c->argc == 2) {
        token_write(&text, 0, index, partitions, NULL);
        reply_bulk(c, buffer_slice(&text));
        return;
    }
    switch (token_read(c->argv[2], 0, index, partitions, NULL)) {
    case 0:
        reply_ok(c);
        break;
    case ST_INVALID:
        reply_error(c, "ERR the token is from a cluster, and this node is standalone");
        break;
    default:
        reply_error(c, "ERR this is not a token: pass it exactly as SESSION TOKEN returned it");
    }
}

void cmd_session(struct call *c)
{
    if (!inner_session(c->session, c, true, c->session->shard->now_ms))
        token_alone(c);
}

/* --- the command inside --- */

/* As in a cluster, where AT and RECEIPT are about one partition. */
static bool one_partition(struct call *c, const struct call *inner)
{
    bool copy = inner->command->does == DO_copy;
    bool one = !(inner->command->flags & CMD_OTHER_DB) || (copy && inner->argc <= 4);
    one &= !command_asks_for_keys(inner->command, inner->argv, inner->argc);
    for (int i = 1; i < inner->key_count; i++)
        one &= inner->keys[i].key.partition == inner->keys[0].key.partition;
    if (!one || inner->key_count == 0)
        inner_crossing(c);
    return one && inner->key_count > 0;
}

bool alone_open(struct session *s, struct call *c)
{
    enum command_does does = c->command->does;
    struct inner_at at = {.from = 1};
    struct call inner;
    if (does == DO_req) {
        if (!inner_request(s, c, true, &c->request))
            return false;
        c->wrap = c->request != 0 ? WRAP_REQUEST : WRAP_NONE;
        return true;
    }
    if (does != DO_at && does != DO_receipt)
        return true;
    if (does == DO_at && !inner_at_parse(c, &at))
        return false;
    uint64_t flag = does == DO_at ? CMD_READONLY : CMD_WRITE;
    if (!inner_command(s, c, at.from, flag, &inner) || !one_partition(c, &inner))
        return false;
    inner.wrap = does == DO_receipt ? WRAP_RECEIPT : at.says_behind ? WRAP_STALENESS : WRAP_NONE;
    *c = inner;
    return true;
}

/* Runs it, and appends what it replied. */
static void run_into(struct call *c, struct buffer *out)
{
    struct reply own, *theirs = c->reply;
    struct iovec iov;
    reply_init(&own);
    own.version = theirs->version;
    c->reply = &own;
    dispatch_call(c);
    c->reply = theirs;
    while (c->status == 0 && reply_iovec(&own, own.written, &iov, 1) > 0) {
        buffer_append(out, iov.iov_base, iov.iov_len);
        reply_sent(&own, iov.iov_len);
    }
    reply_free(&own);
}

static void run_at(struct call *c)
{
    BUFFER_AUTO struct buffer out = {0};
    run_into(c, &out);
    if (c->status != 0)
        return;
    reply_array(c, 2);
    reply_raw(c->reply, out.data, out.len);
    reply_int(c, 0);
}

static void run_receipt(struct call *c)
{
    static const char *const names[] = {"partition", "index", "stamp", "synced", "replicas"};
    BUFFER_AUTO struct buffer out = {0};
    uint16_t partition = c->keys[0].key.partition;
    struct shard *owner = node_shard(c->node, node_shard_index(c->node, partition));
    run_into(c, &out);
    if (c->status != 0)
        return;
    bool synced = c->node->durable && call_settings(c)->fsync == FSYNC_ALWAYS;
    uint64_t values[] = {partition, engine_partition(owner->engine, partition)->index,
                         c->shard->hlc.last, synced, 1};
    reply_array(c, 2);
    reply_raw(c->reply, out.data, out.len);
    reply_map(c, ARRAY_SIZE(names));
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        reply_text(c, names[i]);
        reply_int(c, (int64_t)values[i]);
    }
}

/* --- numbered requests --- */

static struct key rows_key(const struct request_rows *rows, uint32_t keyspace, struct slice bytes)
{
    const struct call *c = rows->ctx;
    return (struct key){
        .bytes = bytes,
        .hash = key_hash(c->node->hash_seed, keyspace, bytes),
        .keyspace = keyspace,
        .partition = rows->partition,
    };
}

static int rows_get(const struct request_rows *rows, const struct key *key,
                    struct record *ret_record)
{
    return call_read(rows->ctx, key, ret_record);
}

static void rows_put(const struct request_rows *rows, const struct key *key, struct slice value,
                     uint64_t expire_ms)
{
    struct call *c = rows->ctx;
    shard_put(c->shard, key, value, expire_ms);
    c->gate = c->shard->turn;
}

static struct request_rows rows_of(struct call *c)
{
    return (struct request_rows){
        .key = rows_key, .get = rows_get, .put = rows_put, .ctx = c, .now_ms = c->now_ms};
}

/* All shards are held. When rows are on disk only, it runs again once they are fetched. */
void cmd_backup_endsessions(struct call *c)
{
    int64_t before_ms;
    struct request_rows rows = rows_of(c);
    if (!call_arg_range(c, 2, 0, INT64_MAX, NULL, &before_ms))
        return;
    for (unsigned p = 0; p < c->node->partitions; p++) {
        rows.partition = (uint16_t)p;
        requests_end(&rows, (uint64_t)before_ms);
    }
    reply_ok(c);
}

/* The lowest partition of the keys that the commands name; false: there is none. */
static bool home_of(const struct call *c, uint16_t *ret_partition)
{
    bool found = false;
    for (int i = 0; i < c->key_count; i++) {
        uint16_t partition = c->keys[i].key.partition;
        if (c->keys[i].arg < 0) /* watched only: the next time it need not be */
            continue;
        if (!found || partition < *ret_partition)
            *ret_partition = partition;
        found = true;
    }
    return found;
}

static bool is_resident(struct call *c, const struct request_rows *rows,
                        const struct machine_request *q)
{
    struct session *s = c->session;
    if (s->request_needs == NULL) /* the keys' bytes outlive this when they have to be fetched */
        s->request_needs = mem_zalloc(sizeof(*s->request_needs));
    struct request_needs *needs = s->request_needs;
    struct record record;
    requests_need(rows, q, needs);
    for (size_t i = 0; i < ARRAY_SIZE(needs->keys); i++)
        if (call_read(c, &needs->keys[i], &record) == ST_COLD)
            return false;
    return true;
}

/* A transaction that was refused may be sent again; one whose watched keys had changed is over. */
static bool is_refused(bool exec, const struct buffer *out)
{
    return exec && (out->len < 2 || out->data[1] == '-');
}

static void run_request(struct call *c)
{
    struct session *s = c->session;
    const struct machine_request q = {
        .born_ms = s->request_born_ms, .salt = s->request_salt, .number = c->request};
    bool exec = c->command->does == DO_exec;
    struct request_rows rows = rows_of(c);
    BUFFER_AUTO struct buffer out = {0};
    if (!home_of(c, &rows.partition)) {
        dispatch_call(c);
        return;
    }
    if (exec && multi_spaces(s)) {
        multi_discard(s);
        reply_error(c,
                    "EXECABORT Transaction discarded because of: what empties or swaps databases "
                    "can't be in a numbered one");
        return;
    }
    if (!is_resident(c, &rows, &q))
        return;
    uint64_t hash = exec ? multi_hash(s) : hash_words(s->db, c->argv, c->argc);
    if (requests_judge(&rows, &q, hash, &out) != MACHINE_FRESH) {
        if (exec)
            multi_discard(s);
        c->errors += out.len > 1 && out.data[1] == '-';
        reply_raw(c->reply, out.data + 1, out.len - 1);
        return;
    }
    if (!admit_size_numbered(c))
        return;
    buffer_append_u8(&out, MACHINE_DONE);
    shard_atomic_begin(c->shard);
    run_into(c, &out);
    if (c->status == 0 && !is_refused(exec, &out))
        requests_keep(&rows, &q, hash, buffer_slice(&out), false);
    shard_atomic_end(c->shard);
    if (c->status == 0)
        reply_raw(c->reply, out.data + 1, out.len - 1);
}

void alone_run(struct call *c)
{
    if (c->wrap == WRAP_REQUEST)
        run_request(c);
    else if (c->wrap == WRAP_RECEIPT)
        run_receipt(c);
    else
        run_at(c);
}

/* Not reached: alone_open() or the relay took their place. */
void cmd_at(struct call *c)
{
    reply_syntax_error(c);
}

void cmd_receipt(struct call *c)
{
    reply_syntax_error(c);
}

void cmd_req(struct call *c)
{
    reply_syntax_error(c);
}
