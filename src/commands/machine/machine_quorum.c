#include "machine/machine_quorum.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/number.h"
#include "base/status.h"
#include "call/strong.h"
#include "machine/machine_private.h"
#include "replica/siblings.h"
#include "ring/slot.h"

#define KEY_SHOWN_BYTES 64

struct opened {
    struct machine_quorum base;
    struct machine_opened head;
    unsigned db;
    int argc, step;
    struct slice *argv;
    struct call_key keys[];
};

static const struct opened *opened_of(const struct machine_quorum *q)
{
    return container_of(q, const struct opened, base);
}

int machine_quorum_open(struct machine *m, unsigned place, struct slice bytes,
                        struct machine_quorum **ret_opened)
{
    struct machine_opened head;
    struct machine_item item;
    if (!machine_bytes_open(bytes, &head) || head.op != MACHINE_RUN || head.commands != 1 ||
        head.conditions != 0 || __builtin_popcountll(head.dbs) != 1 || head.request.number != 0)
        return ST_INVALID;
    unsigned partitions = m->shard->node->partitions, db = (unsigned)__builtin_ctzll(head.dbs);
    head.spaces.layer[db] = (uint8_t)slot_place_layer(place, partitions);
    struct reader r = head.rest;
    if (!machine_next_item(m, NULL, &head, &r, &item) || r.left.len != 0 || item.db != db ||
        command_needs_strong(item.command, item.argv, item.argc) != NULL)
        return ST_INVALID; /* the client's node refuses these, and suggests an alternative */
    size_t keys = m->keys.len / sizeof(struct call_key);
    struct opened *o = mem_alloc(sizeof(*o) + m->keys.len + (size_t)item.argc * sizeof(*o->argv));
    *o = (struct opened){
        .base = {.keyspace = head.spaces.keyspace[db],
                 .incarnation = head.spaces.incarnation[db],
                 .command = item.command,
                 .key_count = (unsigned)keys,
                 .keys = o->keys,
                 .write = (item.command->flags & CMD_WRITE) != 0},
        .head = head,
        .db = db,
        .argc = item.argc,
        .step = item.command->step > 0 ? item.command->step : 1,
        .argv = (struct slice *)(void *)(o->keys + keys),
    };
    memcpy(o->keys, m->keys.data, m->keys.len);
    memcpy(o->argv, item.argv, (size_t)item.argc * sizeof(*o->argv));
    for (size_t n = 0; n < keys; n++) {
        if (o->keys[n].key.partition == place)
            continue;
        free(o);
        return ST_INVALID;
    }
    *ret_opened = &o->base;
    return 0;
}

void machine_quorum_free(struct machine_quorum *q)
{
    free(container_of(q, struct opened, base));
}

/* --- row access for handlers --- */

struct place {
    struct call_place base;
    struct version_edit *edit; /* set for a write */
    struct machine_rows *rows; /* set for a read */
    enum command_does does;
    struct key cold_key; /* the first cold key */
    struct machine_siblings siblings;
    const struct key *several; /* a key of which GET or MGET found several values */
};

static struct place *place_of(struct call *c)
{
    return container_of(c->place, struct place, base);
}

/* GET and MGET show the value of a record of siblings if it has only one. */
static void unpack(struct call *c, const struct key *key, struct record *inout_record)
{
    struct buffer *live = call_scratch(c);
    int count = siblings_live(inout_record->value, c->now_ms, live);
    CHECK(count > 0); /* the record is live, and has passed version_check() */
    inout_record->value = ((const struct sibling *)(void *)live->data)->value;
    if (count > 1)
        place_of(c)->several = key;
}

static int place_read(struct call *c, const struct key *key, struct record *ret_record)
{
    struct place *p = place_of(c);
    if (p->edit == NULL) {
        struct key whole = *key;
        whole.header_only = false; /* replicas compare and repair whole records */
        int st = p->rows->get(p->rows, &whole, ret_record);
        if (st == ST_COLD && c->status == 0)
            p->cold_key = whole;
        if (st != 0)
            return st;
        bool live = record_live(ret_record, c->now_ms);
        if (unlikely(siblings_record(ret_record))) {
            p->siblings.held = *ret_record;
            if (live && !c->looks && (p->does == DO_get || p->does == DO_mget))
                unpack(c, key, ret_record);
        }
        return live ? 0 : ST_NOTFOUND;
    }
    if (!version_edit_live(p->edit) || !record_live(&p->edit->record, c->now_ms))
        return ST_NOTFOUND;
    *ret_record = p->edit->record;
    return 0;
}

static bool is_sum(enum command_does does)
{
    return does == DO_incr || does == DO_decr || does == DO_incrby || does == DO_decrby;
}

static bool is_expiry(enum command_does does)
{
    return does == DO_expire || does == DO_pexpire || does == DO_expireat || does == DO_pexpireat ||
           does == DO_persist || does == DO_getex;
}

/* Records the difference between the handler's result and the old value as an increment. An
 * existing counter keeps its expiry; only a new one gets expire_ms. */
static int put_sum(struct version_edit *edit, struct slice value, uint64_t expire_ms)
{
    int64_t before = 0, after = 0, total;
    bool live = version_edit_live(edit);
    if (live)
        number_parse_i64(edit->record.value, &before);
    number_parse_i64(value, &after);
    int st = version_edit_add(edit, after - before, &total);
    return st == 0 && !live && expire_ms != 0 ? version_edit_expire_default(edit, expire_ms) : st;
}

/* Returns a value that outlives the handler. Copies it unless it points into the arguments. */
static struct slice lasting(struct call *c, struct version_edit *edit, struct slice value)
{
    for (int i = 1; i < c->argc; i++)
        if (value.data >= c->argv[i].data && value.data < c->argv[i].data + c->argv[i].len)
            return value;
    uint8_t *to = buffer_reserve(edit->scratch, value.len + 1);
    if (value.len > 0)
        memcpy(to, value.data, value.len);
    edit->scratch->len += value.len;
    return slice_make(to, value.len);
}

static void place_put(struct call *c, const struct key *key, const struct record *record)
{
    struct slice value = record->value;
    uint64_t expire_ms = record_expiry(record);
    struct place *p = place_of(c);
    int st = 0;
    if (is_sum(p->does) && version_edit_live(p->edit) && !record_live(&p->edit->record, c->now_ms))
        version_edit_delete(p->edit); /* expired by the clock, but not yet by the write's stamp */
    if (is_sum(p->does))
        st = put_sum(p->edit, value, expire_ms);
    else if (is_expiry(p->does))
        st = version_edit_expire(p->edit, expire_ms);
    else if (expire_ms != 0 && expire_ms <= c->now_ms)
        version_edit_delete(p->edit);
    else
        version_edit_set(p->edit, lasting(c, p->edit, value), expire_ms);
    p->base.odd |= st != 0;
}

static void place_delete(struct call *c, const struct key *key)
{
    version_edit_delete(place_of(c)->edit);
}

static struct key place_key(struct call *c, unsigned db, struct slice bytes)
{
    place_of(c)->base.odd = true; /* commands that build further keys never run here */
    return (struct key){.bytes = bytes};
}

static const struct call_place_ops place_ops = {
    .read = place_read,
    .put = place_put,
    .delete = place_delete,
    .key = place_key,
};

static void run(struct machine *m, const struct opened *o, struct place *p,
                const struct machine_item *item, const struct call_key *keys, unsigned key_count,
                uint64_t now_ms, struct call *ret_call)
{
    p->base = (struct call_place){
        .ops = &place_ops,
        .value_bytes_max = o->head.value_bytes_max,
        .bulk_bytes_max = o->head.bulk_bytes_max,
        .spaces = &o->head.spaces,
        .scratch = &m->scratch,
        .notices = o->base.notices,
        .siblings = &p->siblings,
    };
    p->does = o->base.command->does;
    p->siblings.keyspace = o->base.keyspace;
    p->siblings.edit = p->edit;
    m->reply.version = o->head.version;
    buffer_clear(&m->keys);
    buffer_append(&m->keys, keys, key_count * sizeof(*keys));
    machine_run_item(m, &p->base, item, now_ms, ret_call);
}

/* --- writes --- */

bool machine_quorum_builds(const struct machine_quorum *q)
{
    return is_sum(q->command->does) || is_expiry(q->command->does);
}

bool machine_quorum_looks(const struct machine_quorum *q)
{
    enum command_does does = q->command->does;
    bool tells_new = q->notices != NULL && (q->notices->classes & EVENTS_NEW);
    return machine_quorum_builds(q) || does == DO_del || tells_new ||
           (q->command->flags & CMD_SIBLINGS) != 0;
}

/* Builds the command's arguments for key n only. Returns their count. */
static int argv_of(const struct opened *o, unsigned n, struct slice argv[])
{
    int from = o->keys[n].arg;
    argv[0] = o->argv[0];
    for (int i = 0; i < o->step; i++)
        argv[1 + i] = o->argv[from + i];
    return 1 + o->step;
}

void machine_quorum_write(struct machine *m, const struct machine_quorum *q, unsigned n,
                          struct version_edit *edit, uint64_t now_ms, struct buffer *reply)
{
    const struct opened *o = opened_of(q);
    struct place p = {.edit = edit};
    struct slice few[4];
    struct machine_item item = {
        .command = q->command, .db = o->db, .argv = o->argv, .argc = o->argc};
    struct call_key key = o->keys[n];
    struct call call;
    if (q->key_count > 1) {
        item.argc = argv_of(o, n, few);
        item.argv = few;
        key.arg = 1;
    }
    run(m, o, &p, &item, &key, 1, now_ms > edit->now_ms ? now_ms : edit->now_ms, &call);
    if (q->command->does == DO_del && !edit->changed)
        version_edit_delete(edit); /* another replica may have the key */
    if (p.base.odd) {
        machine_reply_drop(m);
        reply_write_error(&m->reply, slice_str("ERR the counter has too many parts, or the part of "
                                               "one node has left 64 bits: SET it"));
    }
    buffer_clear(reply);
    machine_reply_move(m, reply);
}

void machine_quorum_join(const struct buffer *replies, unsigned count, struct buffer *out)
{
    int64_t sum = 0, one;
    for (unsigned n = 0; n < count; n++) {
        struct slice reply = buffer_slice(&replies[n]);
        if (count == 1 || reply.len < 4 || reply.data[0] != ':' ||
            number_parse_i64(slice_make(reply.data + 1, reply.len - 3), &one) != 0) {
            buffer_append_slice(out, reply); /* pass on OK, an error, or a single key's reply */
            return;
        }
        sum += one;
    }
    buffer_printf(out, ":%lld\r\n", (long long)sum);
}

/* --- reads --- */

int machine_quorum_read(struct machine *m, const struct machine_quorum *q,
                        struct machine_rows *rows, uint64_t now_ms, struct buffer *out,
                        struct key *ret_cold)
{
    const struct opened *o = opened_of(q);
    struct place p = {.rows = rows};
    struct machine_item item = {
        .command = q->command, .db = o->db, .argv = o->argv, .argc = o->argc};
    struct call call;
    struct reply_mark mark = reply_mark(&m->reply);
    size_t noted = notices_mark(q->notices);
    run(m, o, &p, &item, o->keys, q->key_count, now_ms, &call);
    if (call.status != 0) {
        reply_truncate(&m->reply, mark);
        notices_cut(q->notices, noted);
        *ret_cold = p.cold_key;
        return ST_COLD;
    }
    if (unlikely(p.several != NULL)) {
        struct slice key = p.several->bytes;
        reply_truncate(&m->reply, mark);
        reply_error(&call, "SIBLINGS key '%.*s' has several concurrent values: read it with VGET",
                    (int)(key.len < KEY_SHOWN_BYTES ? key.len : KEY_SHOWN_BYTES),
                    (const char *)key.data);
        metrics_add(&call.node->metrics[m->shard->id].siblings_read, 1);
    }
    machine_reply_move(m, out);
    return 0;
}
