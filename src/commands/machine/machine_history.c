#include "machine/machine_history.h"

#include "machine/machine_private.h"

#define ENTRY_BYTES (1 + 4 + 4 + 4 + 8)

struct entry {
    unsigned db;
    struct history history;
    uint64_t epoch;
};

/* --- the gate's entries --- */

static bool entry_next(struct slice *left, struct entry *ret_entry)
{
    if (left->len < ENTRY_BYTES)
        return false;
    const uint8_t *at = left->data;
    *ret_entry = (struct entry){
        .db = at[0],
        .history = {bytes_get_u32(at + 1), bytes_get_u32(at + 5), bytes_get_u32(at + 9)},
        .epoch = bytes_get_u64(at + 13)};
    *left = slice_make(at + ENTRY_BYTES, left->len - ENTRY_BYTES);
    return true;
}

void machine_history_write_switch(struct buffer *out, const struct history *h, uint64_t epoch)
{
    buffer_append_u32(out, h->id);
    buffer_append_u32(out, h->seconds);
    buffer_append_u64(out, epoch);
}

static void entry_append(struct buffer *out, const struct entry *e)
{
    buffer_append_u8(out, (uint8_t)e->db);
    buffer_append_u32(out, e->history.keyspace);
    machine_history_write_switch(out, &e->history, e->epoch);
}

struct history machine_history_find(const struct machine_gate *gate, uint32_t keyspace)
{
    struct entry e;
    for (struct slice left = gate->histories; entry_next(&left, &e);)
        if (e.history.keyspace == keyspace)
            return e.history;
    return (struct history){0};
}

struct history machine_history_of_db(const struct machine_gate *gate, unsigned db,
                                     uint64_t *ret_epoch)
{
    struct entry e;
    for (struct slice left = gate->histories; entry_next(&left, &e);) {
        if (e.db != db)
            continue;
        *ret_epoch = e.epoch;
        return e.history;
    }
    *ret_epoch = 0;
    return (struct history){0};
}

uint64_t machine_history_dbs(const struct machine_gate *gate)
{
    uint64_t dbs = 0;
    struct entry e;
    for (struct slice left = gate->histories; entry_next(&left, &e);)
        dbs |= (uint64_t)(e.history.id != 0) << e.db % NODE_SPACES;
    return dbs;
}

/* --- in a group --- */

bool machine_history_need(struct machine *m, struct group_apply *apply)
{
    uint8_t name[HISTORY_NAME_BYTES];
    struct machine_gate gate;
    struct entry e;
    bool any = apply->marked; /* an earlier command of the entry may start a history */
    if (machine_gate_look(apply->group, &gate) != 0) {
        struct key key = machine_gate_key(apply->group, name);
        unsigned missing = apply->missing;
        group_need(apply, &key);
        if (apply->missing > missing)
            return any; /* the entry is prepared again once the gate is loaded */
        machine_gate_get(apply, &gate);
    }
    for (struct slice left = gate.histories; entry_next(&left, &e);) {
        if (e.history.id == 0)
            continue;
        struct key head =
            history_head_key(m->shard, e.history.id, (uint16_t)group_id(apply->group), name);
        group_need(apply, &head);
        any = true;
    }
    return any;
}

/* Returns false at the end, or on malformed input (r->failed). */
static bool due_next(const struct machine *m, const struct group_apply *apply, struct reader *r,
                     struct history_due *ret_due)
{
    if (r->failed || r->left.len == 0)
        return false;
    struct slice name = reader_bytes(r), value = reader_bytes(r);
    r->failed = r->failed || !history_due_decode(m->shard, (uint16_t)group_id(apply->group), name,
                                                 value, ret_due);
    return !r->failed;
}

void machine_history_prepare(struct machine *m, struct group_apply *apply,
                             const struct machine_opened *o)
{
    uint8_t name[HISTORY_NAME_BYTES];
    struct reader r = o->rest;
    struct history_due due;
    uint32_t id = reader_u32(&r);
    apply->marked |= o->op == MACHINE_HISTORY;
    while (o->op == MACHINE_EXPIRED && id < ROW_KEYSPACE_IDS && due_next(m, apply, &r, &due)) {
        struct key row = history_due_key(m->shard, id, &due.key, due.expire_ms, name);
        group_need(apply, &row);
        group_need(apply, &due.key);
    }
}

static void apply_switch(struct history_writer *w, struct machine_gate *gate,
                         const struct entry *fresh, uint32_t incarnation)
{
    BUFFER_AUTO struct buffer entries = {0};
    uint16_t place = (uint16_t)group_id(w->apply->group);
    uint64_t epoch;
    struct entry e;
    const struct history old = machine_history_of_db(gate, fresh->db, &epoch);
    if (fresh->epoch <= epoch)
        return;
    for (struct slice left = gate->histories; entry_next(&left, &e);)
        if (e.db != fresh->db)
            entry_append(&entries, &e);
    entry_append(&entries, fresh);
    gate->histories = buffer_slice(&entries);
    machine_gate_put(w->apply, gate);
    if (fresh->history.id != 0 && fresh->history.id != old.id)
        history_start(w, &fresh->history, place, incarnation);
    else if (fresh->history.id != 0 && fresh->history.seconds > old.seconds)
        history_lengthen(w, &old, place);
}

void machine_history_apply(struct machine *m, struct group_apply *apply,
                           const struct machine_opened *o, struct buffer *out)
{
    struct history_writer w = history_writer(m->shard, apply);
    struct reader r = o->rest;
    struct machine_gate gate;
    struct history_due due;
    uint32_t id = reader_u32(&r);
    if (r.failed || __builtin_popcountll(o->dbs) != 1 || id >= ROW_KEYSPACE_IDS) {
        machine_result_bad(out);
        return;
    }
    unsigned db = (unsigned)__builtin_ctzll(o->dbs);
    uint32_t keyspace = o->spaces.keyspace[db], incarnation = o->spaces.incarnation[db];
    machine_gate_get(apply, &gate);
    if (o->op == MACHINE_HISTORY) {
        struct entry fresh = {.db = db, .history = {keyspace, id, reader_u32(&r)}};
        fresh.epoch = reader_u64(&r); /* 0 if truncated, which makes the switch a no-op */
        apply_switch(&w, &gate, &fresh, incarnation);
    } else {
        const struct history h = machine_history_find(&gate, keyspace);
        while (id != 0 && h.id == id && due_next(m, apply, &r, &due))
            history_expire(&w, &h, &due,
                           due.key.keyspace < incarnation ||
                               !machine_gate_open_one(&gate, keyspace, due.key.keyspace));
    }
    if (r.failed)
        machine_result_bad(out);
    else
        buffer_append_u8(out, MACHINE_DONE);
}

/* --- on a standalone node --- */

void machine_history_gate_alone(struct shard *s, uint16_t place, uint64_t off)
{
    BUFFER_AUTO struct buffer entries = {0}, value = {0};
    uint8_t name[2];
    for (uint64_t left = s->node->keyspaces.histories & ~off; left != 0; left &= left - 1) {
        unsigned db = (unsigned)__builtin_ctzll(left);
        entry_append(&entries, &(struct entry){.db = db, .history = history_of(s, db)});
    }
    struct key key = machine_gate_key_of(s, place, name);
    machine_gate_encode(&value, &(struct machine_gate){.histories = buffer_slice(&entries)});
    if (entries.len > 0)
        shard_put(s, &key, buffer_slice(&value), 0);
    else
        shard_delete(s, &key);
}

/* The keyspace map and the gates are written in separate log records. After a power cut between the
 * two, the map names a history that the gates lack, and history_upkeep.c repairs them. */
void machine_history_switch_alone(struct shard *s, unsigned db, uint32_t seconds)
{
    struct history_writer w = history_writer(s, NULL);
    const struct history old = history_of(s, db);
    if (seconds != 0)
        node_space_history(s->node, s, db, seconds);
    const struct history fresh = history_of(s, db);
    shard_atomic_begin(s);
    for (unsigned place = 0; place < s->node->partitions; place++) {
        machine_history_gate_alone(s, (uint16_t)place, seconds == 0 ? UINT64_C(1) << db : 0);
        if (seconds != 0 && old.id == 0)
            history_start(&w, &fresh, (uint16_t)place, node_keyspace(s->node, db));
        else if (seconds > old.seconds)
            history_lengthen(&w, &old, (uint16_t)place);
    }
    shard_atomic_end(s);
    if (seconds == 0)
        node_space_history(s->node, s, db, 0);
}
