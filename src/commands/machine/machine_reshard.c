#include "machine/machine_reshard.h"

#include "base/codec.h"
#include "base/planted.h"
#include "machine/machine_private.h"

struct attempt {
    uint32_t keyspace, next;
};

struct counter {
    uint32_t next;
    uint64_t sequence;
    bool last;
};

/* --- bytes --- */

void machine_reshard_write_head(struct buffer *out, enum machine_op op, uint32_t keyspace,
                                uint32_t next)
{
    const struct machine_spaces spaces = {.keyspace = {keyspace}, .incarnation = {next}};
    const struct machine_head head = {
        .op = op,
        .version = 2,
        .value_bytes_max = MACHINE_VALUE_BYTES,
        .bulk_bytes_max = MACHINE_BULK_BYTES,
        .dbs = 1,
        .spaces = &spaces,
    };
    machine_write_head(out, &head);
}

void machine_fill_write_page(struct buffer *out, const struct fill_page *page)
{
    buffer_append_u64(out, page->sequence);
    buffer_append_u64(out, page->time);
    buffer_append_u8(out, page->last);
    buffer_append_slice(out, page->rows);
}

void machine_fill_write_row(struct buffer *out, const struct fill_row *row)
{
    buffer_append_u8(out, (uint8_t)row->kind);
    buffer_append_varint(out, row->expire_ms);
    buffer_append_varint(out, row->key.len);
    buffer_append_slice(out, row->key);
    buffer_append_varint(out, row->value.len);
    buffer_append_slice(out, row->value);
}

static bool take_attempt(const struct machine_opened *o, struct attempt *a)
{
    *a = (struct attempt){o->spaces.keyspace[0], o->spaces.incarnation[0]};
    return o->dbs == 1 && a->next > a->keyspace && a->next < ROW_KEYSPACE_IDS;
}

static bool take_page(struct reader r, struct fill_page *page)
{
    page->sequence = reader_u64(&r);
    page->time = reader_u64(&r);
    page->last = reader_u8(&r) != 0;
    page->rows = r.left;
    return !r.failed && page->sequence > 0;
}

static bool take_row(struct slice *in, struct fill_row *row)
{
    uint8_t kind;
    uint64_t len;
    if (!take_u8(in, &kind) || kind < FILL_STRING || kind > FILL_NODE_DELETE)
        return false;
    row->kind = kind;
    return take_varint(in, &row->expire_ms) && take_varint(in, &len) && len <= KEY_BYTES_MAX &&
           take_bytes(in, len, &row->key) && take_varint(in, &len) && len <= VALUE_BYTES_MAX &&
           take_bytes(in, len, &row->value);
}

static bool rows_are_sound(struct slice rows)
{
    for (struct fill_row row; rows.len > 0;)
        if (!take_row(&rows, &row))
            return false;
    return true;
}

uint64_t machine_fill_stamp_min(struct slice command)
{
    struct machine_opened o;
    struct fill_page page;
    bool sound = machine_bytes_open(command, &o) && take_page(o.rest, &page);
    return sound && !PLANTED(reshard_time_not_raised) ? page.time + 1 : 0;
}

/* --- the counter --- */

struct key machine_fill_key(const struct group *g, uint32_t keyspace,
                            uint8_t bytes[MACHINE_FILL_KEY_BYTES])
{
    bytes_put_be16(bytes, (uint16_t)group_id(g));
    bytes_put_be32(bytes + 2, keyspace);
    return group_key(g, ROW_KEYSPACE_CLOSED, slice_make(bytes, MACHINE_FILL_KEY_BYTES));
}

/* An empty value gives zeros. */
static struct counter counter_decode(struct slice value)
{
    struct reader r = {.left = value};
    struct counter counter = {.next = reader_u32(&r)};
    counter.sequence = reader_u64(&r);
    counter.last = reader_u8(&r) != 0;
    return counter;
}

static void counter_put(struct group_apply *apply, const struct key *key, struct counter counter)
{
    BUFFER_AUTO struct buffer value = {0};
    buffer_append_u32(&value, counter.next);
    buffer_append_u64(&value, counter.sequence);
    buffer_append_u8(&value, counter.last);
    group_put(apply, key, buffer_slice(&value), 0);
}

int machine_filled(struct group *g, uint32_t keyspace, uint32_t incarnation)
{
    uint8_t bytes[MACHINE_FILL_KEY_BYTES];
    struct machine_gate gate;
    struct record row = {0};
    if (machine_gate_look(g, &gate) == ST_COLD)
        return ST_COLD;
    if (machine_gate_opened(&gate, keyspace) >= incarnation)
        return 0;
    const struct key key = machine_fill_key(g, keyspace, bytes);
    if (group_look(g, &key, &row) == ST_COLD)
        return ST_COLD;
    const struct counter counter = counter_decode(row.value);
    return counter.next == incarnation && counter.last ? 0 : ST_AGAIN;
}

/* --- requests --- */

static void rows_put(struct group_apply *apply, uint32_t next, struct slice rows)
{
    for (struct fill_row row; take_row(&rows, &row);) {
        uint32_t keyspace = row.kind >= FILL_NODE ? next + ROW_KEYSPACE_NODES : next;
        const struct key key = group_key(apply->group, keyspace, row.key);
        const struct record record = record_make(row.value, row.expire_ms, row.kind == FILL_HEAD);
        if (row.kind == FILL_DELETE || row.kind == FILL_NODE_DELETE)
            group_delete(apply, &key);
        else
            group_write(apply, &key, &record);
    }
}

static enum machine_outcome fill(struct group_apply *apply, const struct attempt *a,
                                 struct reader r)
{
    uint8_t bytes[MACHINE_FILL_KEY_BYTES];
    const struct key key = machine_fill_key(apply->group, a->keyspace, bytes);
    struct record row = {0};
    struct fill_page page;
    if (!take_page(r, &page) || !rows_are_sound(page.rows))
        return MACHINE_BAD;
    group_get(apply, &key, &row);
    const struct counter counter = counter_decode(row.value);
    uint64_t applied = counter.next == a->next ? counter.sequence : 0;
    if (counter.next > a->next || page.sequence > applied + 1)
        return MACHINE_STALE;
    if (page.sequence <= applied) {
        if (PLANTED(reshard_late_page_applies))
            rows_put(apply, a->next, page.rows);
        return MACHINE_DONE;
    }
    if (apply->stamp <= page.time && !PLANTED(reshard_time_not_raised))
        return MACHINE_LATE;
    rows_put(apply, a->next, page.rows);
    counter_put(apply, &key, (struct counter){a->next, page.sequence, page.last});
    return MACHINE_DONE;
}

static enum machine_outcome run(struct group_apply *apply, const struct machine_opened *o)
{
    struct machine_gate gate;
    struct attempt a;
    if (!take_attempt(o, &a) || o->op == MACHINE_FILLED)
        return MACHINE_BAD;
    machine_gate_get(apply, &gate);
    uint32_t sealed = machine_gate_sealed(&gate, a.keyspace);
    if (o->op == MACHINE_UNSEAL) {
        if (sealed == a.next || PLANTED(reshard_unseal_ignores_attempt))
            machine_gate_seal(apply, a.keyspace, 0);
        return MACHINE_DONE;
    }
    if (machine_gate_opened(&gate, a.keyspace) >= a.next || sealed > a.next)
        return MACHINE_STALE;
    if (o->op == MACHINE_FILL)
        return fill(apply, &a, o->rest);
    if (gate.txns > 0 && !PLANTED(reshard_seal_ignores_locks))
        return MACHINE_LOCKED;
    machine_gate_seal(apply, a.keyspace, a.next);
    return MACHINE_DONE;
}

/* The caller has asked for the gate. */
void machine_reshard_prepare(struct group_apply *apply, const struct machine_opened *o)
{
    uint8_t bytes[MACHINE_FILL_KEY_BYTES];
    const struct key key = machine_fill_key(apply->group, o->spaces.keyspace[0], bytes);
    group_need(apply, &key);
}

void machine_reshard_apply(struct group_apply *apply, const struct machine_opened *o,
                           struct buffer *out)
{
    enum machine_outcome outcome = run(apply, o);
    if (outcome == MACHINE_BAD) {
        machine_result_bad(out);
        return;
    }
    buffer_append_u8(out, (uint8_t)outcome);
    if (outcome == MACHINE_DONE)
        buffer_append_u64(out, apply->index);
}

enum machine_outcome machine_reshard_read(struct group *g, const struct machine_opened *o,
                                          struct buffer *out)
{
    struct reader r = o->rest;
    struct machine_gate gate;
    struct attempt a;
    unsigned holders, members;
    uint64_t index = reader_u64(&r);
    if (!take_attempt(o, &a) || r.failed || index > group_applied(g))
        return MACHINE_BAD;
    if (machine_gate_look(g, &gate) == ST_COLD)
        return MACHINE_COLD;
    group_holders(g, index, &holders, &members);
    buffer_append_u8(out, holders == members);
    buffer_append_u8(out, machine_gate_opened(&gate, a.keyspace) == a.next);
    return MACHINE_DONE;
}
