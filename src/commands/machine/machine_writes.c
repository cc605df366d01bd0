#include "machine/machine_writes.h"

#include "base/codec.h"
#include "base/planted.h"
#include "base/splice.h"
#include "cluster/view/cluster_view.h"
#include "machine/machine_history.h"
#include "machine/machine_private.h"

#define FLAGS_KNOWN (2 * MACHINE_WRITE_SPLICE - 1)

struct writes { /* a decoded MACHINE_ROWS command */
    struct machine *machine;
    struct group_apply *apply;
    struct machine_opened opened; /* opened.rest holds the conditions */
    unsigned db;
    struct slice rows, requests, changes;
    bool has_changes;
};

struct write {
    uint8_t flags;
    struct key key;
    uint64_t expire_ms;
    struct slice value;
    struct splice splice;
};

/* --- encoding --- */

static uint64_t id_of(const struct record *base)
{
    return splice_base_id(base->actor, base->counter, base->stamp);
}

static bool may_splice(bool node, const struct record *record, const struct record *base)
{
    return base != NULL && (node || (record_typed(record) && record_typed(base))) &&
           record_expiry(base) == record_expiry(record);
}

/* `splice`, unless it is NULL, stands for the record's value. */
static void row_encode(struct buffer *out, struct slice key, bool node, const struct record *record,
                       const struct splice *splice)
{
    bool deletes = record->flags & RECORD_TOMBSTONE, spliced = splice != NULL;
    buffer_append_u8(out, (deletes ? MACHINE_WRITE_DELETES : 0) |
                              (record_expiry(record) != 0 ? MACHINE_WRITE_EXPIRES : 0) |
                              (record_typed(record) ? MACHINE_WRITE_TYPED : 0) |
                              (node ? MACHINE_WRITE_NODE : 0) |
                              (spliced ? MACHINE_WRITE_SPLICE : 0));
    buffer_append_u32(out, (uint32_t)key.len);
    buffer_append_slice(out, key);
    if (deletes)
        return;
    if (record_expiry(record) != 0)
        buffer_append_u64(out, record->expire_ms);
    size_t at = out->len;
    buffer_append_u32(out, 0);
    if (spliced)
        splice_encode(out, splice);
    else
        buffer_append_slice(out, record->value);
    bytes_put_u32(out->data + at, (uint32_t)(out->len - at - 4));
}

bool machine_write_row(struct buffer *out, struct slice key, bool node, const struct record *record,
                       const struct record *base)
{
    struct splice splice;
    bool spliced = !(record->flags & RECORD_TOMBSTONE) && may_splice(node, record, base) &&
                   splice_compute(id_of(base), base->value, record->value, &splice);
    row_encode(out, key, node, record, spliced ? &splice : NULL);
    return spliced;
}

void machine_write_edited_row(struct buffer *out, struct slice key, const struct record *base,
                              const struct edit_run *run)
{
    CHECK(run->offset <= base->value.len);
    const struct splice splice = splice_of_run(id_of(base), base->value.len, run);
    row_encode(out, key, false, base, &splice);
}

void machine_write_change(struct buffer *out, const struct history_change *change, bool first)
{
    const struct record *record = &change->record;
    bool typed = record_typed(record);
    buffer_append_u8(out, (record->flags & RECORD_TOMBSTONE ? MACHINE_WRITE_DELETES : 0) |
                              (typed ? MACHINE_WRITE_TYPED : 0) |
                              (change->existed ? MACHINE_WRITE_EXISTED : 0) |
                              (first ? MACHINE_WRITE_FIRST : 0));
    buffer_append_u64(out, change->old_expire_ms);
    buffer_append_u64(out, record_expiry(record));
    buffer_append_sized(out, change->key.bytes);
    buffer_append_sized(out, typed ? slice_make(NULL, 0) : record->value);
}

void machine_write_changes(struct buffer *out, struct slice changes)
{
    buffer_append_u8(out, MACHINE_WRITE_CHANGES);
    buffer_append_u32(out, 0);
    buffer_append_sized(out, changes);
}

void machine_write_request(struct buffer *out, const struct machine_request *request)
{
    size_t len = request->result.len <= MACHINE_REQUEST_KEPT_BYTES ? request->result.len : 0;
    buffer_append_u64(out, request->born_ms);
    buffer_append_u64(out, request->salt);
    buffer_append_u64(out, request->number);
    buffer_append_u64(out, request->hash);
    buffer_append_u32(out, (uint32_t)len);
    buffer_append(out, request->result.data, len);
}

/* Returns false at the end, or on malformed input (r->failed). */
static bool next_write(const struct writes *all, struct reader *r, struct write *ret_write)
{
    const struct group *g = all->apply->group;
    if (r->failed || r->left.len == 0)
        return false;
    struct write w = {.flags = reader_u8(r)};
    struct slice key = reader_bytes(r);
    if (!(w.flags & MACHINE_WRITE_DELETES)) {
        w.expire_ms = w.flags & MACHINE_WRITE_EXPIRES ? reader_u64(r) : 0;
        w.value = reader_bytes(r);
    }
    if (w.flags & MACHINE_WRITE_NODE)
        w.key = group_key(g, all->opened.spaces.incarnation[all->db] + ROW_KEYSPACE_NODES, key);
    else
        r->failed |= !machine_key_in(all->machine, g, &all->opened, all->db, key, &w.key);
    r->failed |= w.flags > FLAGS_KNOWN || key.len > KEY_BYTES_MAX ||
                 w.value.len > VALUE_BYTES_MAX ||
                 ((w.flags & MACHINE_WRITE_SPLICE) && splice_decode(w.value, &w.splice) != 0);
    *ret_write = w;
    return !r->failed;
}

static bool next_change(const struct writes *all, struct reader *r, struct history_change *c,
                        bool *ret_first)
{
    if (r->failed || r->left.len == 0)
        return false;
    uint8_t flags = reader_u8(r);
    c->old_expire_ms = reader_u64(r);
    uint64_t expire_ms = reader_u64(r);
    struct slice key = reader_bytes(r);
    c->record = record_make(reader_bytes(r), expire_ms, (flags & MACHINE_WRITE_TYPED) != 0);
    c->record.flags |= flags & MACHINE_WRITE_DELETES ? RECORD_TOMBSTONE : 0;
    c->existed = (flags & MACHINE_WRITE_EXISTED) != 0;
    *ret_first = (flags & MACHINE_WRITE_FIRST) != 0;
    r->failed |=
        !machine_key_in(all->machine, all->apply->group, &all->opened, all->db, key, &c->key);
    return !r->failed;
}

/* Splits the CHANGES row, if any, off all->rows. Returns false if that row is malformed. */
static bool changes_open(struct writes *all)
{
    struct reader rows = {.left = all->rows};
    struct history_change c;
    bool first;
    all->has_changes = reader_u8(&rows) == MACHINE_WRITE_CHANGES;
    if (!all->has_changes)
        return true;
    reader_bytes(&rows);
    all->changes = reader_bytes(&rows);
    all->rows = rows.left;
    struct reader changes = {.left = all->changes};
    while (next_change(all, &changes, &c, &first))
        continue;
    return !rows.failed && !changes.failed;
}

static bool next_request(struct reader *r, struct machine_request *ret_request)
{
    if (r->failed || r->left.len == 0)
        return false;
    struct machine_request q = {.born_ms = reader_u64(r)};
    q.salt = reader_u64(r);
    q.number = reader_u64(r);
    q.hash = reader_u64(r);
    q.result = reader_bytes(r);
    q.result_long = q.result.len == 0;
    r->failed |= q.number == 0 || q.number > MACHINE_REQUEST_NUMBER_MAX;
    *ret_request = q;
    return !r->failed;
}

/* Returns false if the command is malformed. */
static bool writes_open(struct machine *m, struct group_apply *apply,
                        const struct machine_opened *o, struct writes *all)
{
    struct machine_request q;
    struct write w;
    *all = (struct writes){.machine = m, .apply = apply, .opened = *o};
    if (__builtin_popcountll(o->dbs) != 1 || o->commands != 0 || o->request.number != 0)
        return false;
    all->db = (unsigned)__builtin_ctzll(o->dbs);
    all->rows = reader_bytes(&all->opened.rest);
    all->requests = reader_bytes(&all->opened.rest);
    if (!changes_open(all))
        return false;
    struct reader rows = {.left = all->rows}, requests = {.left = all->requests};
    while (next_write(all, &rows, &w))
        continue;
    while (next_request(&requests, &q))
        continue;
    return !rows.failed && !requests.failed &&
           o->spaces.incarnation[all->db] < CLUSTER_TYPES_ID_END &&
           machine_is_sound(m, apply->group, &all->opened);
}

/* --- applying --- */

void machine_writes_prepare(struct machine *m, struct group_apply *apply,
                            const struct machine_opened *o)
{
    struct machine_request q;
    struct writes all;
    struct write w;
    if (!writes_open(m, apply, o, &all))
        return;
    machine_need_keys(m, apply, &all.opened);
    for (struct reader r = {.left = all.rows}; next_write(&all, &r, &w);)
        if (w.flags & MACHINE_WRITE_SPLICE)
            group_need(apply, &w.key);
    for (struct reader r = {.left = all.requests}; next_request(&r, &q);)
        machine_request_prepare(apply, &q);
}

static bool requests_fresh(const struct writes *all)
{
    BUFFER_AUTO struct buffer said = {0};
    struct machine_request q;
    for (struct reader r = {.left = all->requests}; next_request(&r, &q);)
        if (machine_request_judge(all->apply, &q, q.hash, &said) != MACHINE_FRESH)
            return PLANTED(lane_request_repeated);
    return true;
}

static bool base_get(const struct writes *all, const struct write *w, struct record *ret_base)
{
    const struct splice *s = &w->splice;
    return group_get(all->apply, &w->key, ret_base) == 0 &&
           (id_of(ret_base) == s->base_id || PLANTED(lane_base_unchecked)) &&
           s->offset <= ret_base->value.len && s->removed <= ret_base->value.len - s->offset;
}

static bool bases_match(const struct writes *all)
{
    struct record base;
    struct write w;
    for (struct reader r = {.left = all->rows}; next_write(all, &r, &w);)
        if ((w.flags & MACHINE_WRITE_SPLICE) && !base_get(all, &w, &base))
            return false;
    return true;
}

/* Each replica removes the rows of a dropped keyspace at its own time (machine.h). */
static bool is_dropped(const struct writes *all)
{
    const struct cluster_view *view = all->machine->shard->view;
    return view != NULL &&
           cluster_state_dropped(view->state, all->opened.spaces.incarnation[all->db]);
}

/* Whether the keyspace was dropped, not just flushed. After a flush, rows stay until the gate
 * refuses commands for them. */
static bool keyspace_is_gone(const struct writes *all)
{
    unsigned count;
    if (!is_dropped(all))
        return false;
    const struct cluster_keyspace *k =
        cluster_state_keyspaces(all->machine->shard->view->state, &count);
    while (count > 0 && k[count - 1].id != all->opened.spaces.keyspace[all->db])
        count--;
    return count == 0;
}

/* Returns false if the splice is no edit of a string. */
static bool edit_string(const struct writes *all, const struct write *w, const struct record *base)
{
    if ((w->flags & ~MACHINE_WRITE_EXPIRES) != MACHINE_WRITE_SPLICE || record_typed(base) ||
        w->expire_ms != record_expiry(base) || !splice_is_run(&w->splice, base->value.len))
        return false;
    const struct record record = record_make(base->value, w->expire_ms, false);
    const struct edit_run run = {w->splice.offset, w->splice.added};
    group_edit(all->apply, &w->key, &record, &(struct edit){&run, 1});
    return true;
}

static void put(const struct writes *all, struct write *w, struct buffer *scratch)
{
    struct record base;
    if (w->flags & MACHINE_WRITE_SPLICE) {
        if (!base_get(all, w, &base))
            return; /* only if the command names the row twice, which no lane does */
        if (edit_string(all, w, &base))
            return;
        buffer_clear(scratch);
        CHECK(splice_apply(scratch, base.value, &w->splice) == 0);
        w->value = buffer_slice(scratch);
    }
    const struct record record =
        record_make(w->value, w->expire_ms, w->flags & MACHINE_WRITE_TYPED);
    if ((w->flags & MACHINE_WRITE_DELETES) || !record_live(&record, all->apply->now_ms))
        group_delete(all->apply, &w->key);
    else
        group_write(all->apply, &w->key, &record);
}

static void requests_keep_all(const struct writes *all)
{
    struct machine_request q;
    for (struct reader r = {.left = all->requests}; next_request(&r, &q);)
        machine_request_keep(all->apply, &q, q.hash, q.result, q.result_long);
}

static void put_all(const struct writes *all)
{
    BUFFER_AUTO struct buffer scratch = {0};
    struct write w;
    for (struct reader r = {.left = all->rows}; next_write(all, &r, &w);)
        put(all, &w, &scratch);
    requests_keep_all(all);
}

static void append_events(const struct writes *all, const struct history *history)
{
    struct history_writer w = history_writer(all->machine->shard, all->apply);
    struct history_change c;
    bool first;
    for (struct reader r = {.left = all->changes}; next_change(all, &r, &c, &first);) {
        if (first)
            history_writer_end(&w);
        history_change_add(&w, history, &c);
    }
    history_writer_end(&w);
}

void machine_writes_apply(struct machine *m, struct group_apply *apply,
                          const struct machine_opened *o, struct buffer *out)
{
    struct machine_gate gate;
    struct writes all;
    if (!writes_open(m, apply, o, &all)) {
        machine_result_bad(out);
        return;
    }
    struct reader conditions = all.opened.rest;
    machine_gate_get(apply, &gate);
    if (!machine_admitted(m, apply, &all.opened, &gate, out))
        return;
    const struct history history = machine_history_find(&gate, o->spaces.keyspace[all.db]);
    bool fresh = requests_fresh(&all);
    bool hold = fresh && (history.id == 0 || all.has_changes) &&
                machine_conditions_hold(m, apply, &all.opened, &conditions);
    if (hold && bases_match(&all)) {
        if (!(PLANTED(script_half_applied) && machine_each_nth(apply->group, 2)))
            put_all(&all);
        if (history.id != 0)
            append_events(&all, &history);
        buffer_append_u8(out, MACHINE_DONE);
        return;
    }
    if (fresh && keyspace_is_gone(&all))
        requests_keep_all(&all);
    apply->damaged = hold && !is_dropped(&all);
    buffer_append_u8(out, hold ? MACHINE_STALE : MACHINE_BROKEN);
}
