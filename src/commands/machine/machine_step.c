#include "machine/machine_step.h"

#include "base/planted.h"
#include "types/head.h"

static struct machine_txn take_txn(struct reader *r)
{
    struct machine_txn t = {.node = reader_u64(r), .stamp = reader_u64(r)};
    t.shard = reader_u16(r);
    t.home = reader_u16(r);
    return t;
}

bool step_open(const struct machine_opened *o, struct step *ret_step)
{
    struct reader r = o->rest;
    struct step s = {.txn = take_txn(&r)};
    s.flags = reader_u8(&r);
    s.time = reader_u64(&r);
    size_t count = reader_u16(&r);
    if (r.failed || r.left.len < 2 * count)
        return false;
    s.partitions = slice_make(r.left.data, 2 * count);
    r.left = slice_make(r.left.data + 2 * count, r.left.len - 2 * count);
    s.rest = r;
    *ret_step = s;
    return true;
}

static bool take_rest(struct reader *r, struct lock_key *k)
{
    k->flags = reader_u8(r);
    k->key = reader_bytes(r);
    if (k->flags & MACHINE_KEY_PUT) {
        k->expire_ms = reader_u64(r);
        k->value = reader_bytes(r);
    }
    return !r->failed && k->key.len <= KEY_BYTES_MAX && k->value.len <= VALUE_BYTES_MAX;
}

bool step_next_key(struct reader *r, const struct machine_opened *o, struct lock_key *ret_key)
{
    struct lock_key k = {.db = reader_u8(r)};
    if (!take_rest(r, &k) || k.db >= NODE_SPACES || !(o->dbs >> k.db & 1))
        return false;
    k.keyspace = o->spaces.keyspace[k.db];
    k.incarnation = o->spaces.incarnation[k.db];
    *ret_key = k;
    return true;
}

bool step_next_row_key(struct reader *r, struct lock_key *ret_key)
{
    struct lock_key k = {.keyspace = reader_u32(r)};
    k.incarnation = reader_u32(r);
    if (!take_rest(r, &k))
        return false;
    *ret_key = k;
    return true;
}

struct key step_data_key(const struct machine *m, const struct group *g, uint32_t incarnation,
                         struct slice bytes)
{
    const struct node *node = m->shard->node;
    return (struct key){
        .bytes = bytes,
        .hash = key_hash(node->hash_seed, incarnation, bytes),
        .keyspace = incarnation,
        .partition = (uint16_t)group_id(g),
    };
}

bool step_is_node(const struct lock_key *k)
{
    return (k->flags & MACHINE_KEY_NODE) != 0;
}

struct key step_row_key(const struct machine *m, const struct group *g, const struct lock_key *k)
{
    bool node = step_is_node(k) && !PLANTED(txn_node_as_key);
    return step_data_key(m, g, k->incarnation + (node ? ROW_KEYSPACE_NODES : 0), k->key);
}

static bool node_sound(const struct lock_key *k)
{
    return k->incarnation < ROW_KEYSPACE_OWN_FIRST - ROW_KEYSPACE_NODES && k->expire_ms == 0 &&
           !(k->flags & (MACHINE_KEY_WANTED | MACHINE_KEY_TYPED));
}

bool step_sound(const struct machine *m, const struct group *g, const struct machine_opened *o,
                const struct step *s)
{
    struct reader r = s->rest;
    struct key key;
    for (unsigned n = 0; n < o->conditions; n++) {
        struct machine_condition c;
        if (!machine_next_condition(&r, &c) || !machine_key_in(m, g, o, c.db, c.key, &key))
            return false;
    }
    for (uint32_t n = 0; n < o->commands; n++) {
        struct lock_key k;
        if (!step_next_key(&r, o, &k) ||
            !(step_is_node(&k) ? node_sound(&k) : machine_key_in(m, g, o, k.db, k.key, &key)))
            return false;
    }
    return !r.failed && r.left.len == 0 && s->rest.left.len <= MACHINE_TXN_BYTES_MAX;
}

void step_skip_conditions(const struct machine_opened *o, struct reader *r)
{
    struct machine_condition c;
    for (unsigned n = 0; n < o->conditions; n++)
        CHECK(machine_next_condition(r, &c)); /* validated by step_sound() */
}

/* A record without its value must still show that a hash goes with its last field. */
static uint64_t bare_expiry(const struct record *record)
{
    uint64_t own_ms = record_expiry(record);
    struct head head;
    bool fields_go_first =
        record_typed(record) && head_has_expired(record->value, own_ms != 0 ? own_ms : UINT64_MAX);
    return fields_go_first && head_decode(record->value, &head) == 0 ? head_last_ms(&head) : own_ms;
}

void step_write_record(struct buffer *out, const struct lock_key *k, const struct record *record)
{
    bool whole = record != NULL && !(k->flags & MACHINE_KEY_BARE);
    bool typed = whole && record_typed(record);
    buffer_append_u8(out, typed ? MACHINE_FOUND_TYPED : record != NULL);
    buffer_append_u64(out, whole            ? record_expiry(record)
                           : record != NULL ? bare_expiry(record)
                                            : 0);
    buffer_append_u32(out, whole ? (uint32_t)record->value.len : 0);
    if (whole)
        buffer_append_slice(out, record->value);
}

bool machine_txn_take_record(struct reader *r, struct record *ret_record)
{
    uint8_t found = reader_u8(r);
    struct record record = {.expire_ms = reader_u64(r)};
    record.value = reader_bytes(r);
    record.flags = (found == MACHINE_ABSENT ? RECORD_TOMBSTONE : 0) |
                   (found == MACHINE_FOUND_TYPED ? RECORD_TYPED : 0) |
                   (record.expire_ms != 0 ? RECORD_EXPIRES : 0);
    if (r->failed || found > MACHINE_FOUND_TYPED)
        return false;
    *ret_record = record;
    return true;
}

void machine_write_txn(struct buffer *out, const struct machine_txn *txn, uint8_t flags,
                       uint64_t time, const uint16_t *partitions, unsigned count)
{
    buffer_append_u64(out, txn->node);
    buffer_append_u64(out, txn->stamp);
    buffer_append_u16(out, txn->shard);
    buffer_append_u16(out, txn->home);
    buffer_append_u8(out, flags);
    buffer_append_u64(out, time);
    buffer_append_u16(out, (uint16_t)count);
    for (unsigned i = 0; i < count; i++)
        buffer_append_u16(out, partitions[i]);
}

void machine_write_txn_key(struct buffer *out, const struct machine_txn_key *key)
{
    buffer_append_u8(out, (uint8_t)key->db);
    buffer_append_u8(out, key->flags);
    buffer_append_u32(out, (uint32_t)key->key.len);
    buffer_append_slice(out, key->key);
    if (!(key->flags & MACHINE_KEY_PUT))
        return;
    buffer_append_u64(out, key->expire_ms);
    buffer_append_u32(out, (uint32_t)key->value.len);
    buffer_append_slice(out, key->value);
}

bool machine_txn_open(struct slice command, enum machine_op *ret_op, struct machine_txn *ret_txn,
                      uint8_t *ret_flags, uint64_t *ret_time)
{
    struct machine_opened o;
    struct step s;
    if (command.len < 2 || !machine_lock_is(command.data[1]) || !machine_bytes_open(command, &o) ||
        !step_open(&o, &s))
        return false;
    *ret_op = o.op;
    *ret_txn = s.txn;
    *ret_flags = s.flags;
    *ret_time = s.time;
    return true;
}

bool machine_txn_holder(struct slice result, struct machine_txn *ret_txn)
{
    struct reader r = {.left = result};
    *ret_txn = take_txn(&r);
    return !r.failed;
}
