#include "route/backup/backup_rows.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/status.h"
#include "call/field_due.h"
#include "call/history.h"
#include "machine/machine_txn.h"
#include "replica/siblings.h"
#include "types/nodes.h"
#include "wire/backup_row.h"

struct backup_rows {
    uint64_t made_ms;
    enum backup_part part;
    bool changed, trees;
    struct buffer key; /* scratch for a write: the transaction's name, then the key */
};

struct backup_rows *backup_rows_create(uint64_t made_ms, bool trees)
{
    struct backup_rows *r = mem_zalloc(sizeof(*r));
    r->made_ms = made_ms;
    r->trees = trees;
    return r;
}

void backup_rows_free(void *rows)
{
    struct backup_rows *r = rows;
    buffer_free(&r->key);
    free(r);
}

void backup_rows_choose(struct backup_rows *r, enum backup_part part, bool changed)
{
    r->part = part;
    r->changed = changed;
}

enum backup_part backup_rows_part(const struct backup_rows *r)
{
    return r->part;
}

static enum backup_form form_of(bool node, bool typed)
{
    return node ? BACKUP_NODE : typed ? BACKUP_HEAD : BACKUP_STRING;
}

/* Owner rows and due rows, which a restore writes by itself. */
static bool names_owner(bool node, struct slice key)
{
    return node && (key.len == NODES_OWNER_KEY_BYTES || field_due_ms(key) != 0);
}

struct txn_rows {
    struct buffer *out, *key;
    struct slice name;
};

static void put_write(void *ctx, const struct machine_row_write *w)
{
    struct txn_rows *t = ctx;
    if (names_owner(w->node, w->key))
        return;
    buffer_clear(t->key);
    buffer_append_slice(t->key, t->name);
    buffer_append_slice(t->key, w->key);
    const struct backup_row row = {
        .kind = w->deletes ? BACKUP_DELETE : BACKUP_PUT,
        .form = form_of(w->node, w->typed),
        .space = w->incarnation,
        .expire_ms = w->expire_ms,
        .key = buffer_slice(t->key),
        .value = w->value,
        .field_ttls = w->typed && head_due_ms(w->value) != 0,
    };
    backup_row_put(t->out, &row);
}

/* A transaction row's key is be16 partition | kind | name. Lock rows add no information, and are
 * skipped. */
static int put_txn(struct backup_rows *r, struct buffer *out, const struct record_op *op)
{
    const size_t head = 3;
    struct slice key = op->key.bytes, partitions;
    uint64_t time;
    if (key.len != head + BACKUP_TXN_BYTES || key.data[2] == MACHINE_ROW_LOCK)
        return 0;
    struct txn_rows t = {
        .out = out, .key = &r->key, .name = slice_make(key.data + head, BACKUP_TXN_BYTES)};
    if (key.data[2] == MACHINE_ROW_TXN)
        return machine_row_writes(op->record.value, put_write, &t) ? 0 : ST_CORRUPT;
    const struct backup_row row = {.kind = BACKUP_DECISION, .key = t.name};
    if (key.data[2] == MACHINE_ROW_DECISION &&
        machine_row_decision(op->record.value, &time, &partitions))
        backup_row_put(out, &row);
    return 0;
}

/* Appends the row with only its live siblings. A restore needs no versions. */
static int put_siblings(const struct backup_rows *r, struct buffer *out, struct backup_row row)
{
    BUFFER_AUTO struct buffer live = {0}, values = {0};
    int count = siblings_live(row.value, r->made_ms, &live);
    if (count < 0)
        return count;
    for (int i = 0; i < count; i++) {
        const struct sibling *s = (const struct sibling *)(void *)live.data + i;
        backup_sibling_put(&values, s->value, s->expire_ms);
    }
    row.form = BACKUP_SIBLINGS;
    row.value = buffer_slice(&values);
    backup_row_put(out, &row);
    return 0;
}

int backup_rows_put(void *rows, struct buffer *out, const struct record_op *op)
{
    struct backup_rows *r = rows;
    if (r->part == BACKUP_PART_LOCKS)
        return record_live(&op->record, 0) ? put_txn(r, out, op) : 0;
    bool live = record_live(&op->record, r->made_ms);
    bool node = r->trees && row_keyspace_is_nodes(op->key.keyspace);
    if ((!live && !r->changed) || op->key.keyspace >= ROW_KEYSPACE_OWN_FIRST ||
        names_owner(node, op->key.bytes) || (node && history_owns_name(op->key.bytes)))
        return 0;
    const struct backup_row row = {
        .kind = live ? BACKUP_ROW : BACKUP_GONE,
        .form = form_of(node, live && record_typed(&op->record)),
        .space = op->key.keyspace - (node ? ROW_KEYSPACE_NODES : 0),
        .expire_ms = live ? record_expiry(&op->record) : 0,
        .key = op->key.bytes,
        .value = live ? op->record.value : slice_make(NULL, 0),
        .field_ttls = live && record_typed(&op->record) && head_due_ms(op->record.value) != 0,
    };
    if (live && siblings_record(&op->record))
        return put_siblings(r, out, row);
    backup_row_put(out, &row);
    return 0;
}
