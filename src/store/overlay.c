#include "store/overlay.h"

#include <stdlib.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/mem.h"

#define FEW       8 /* up to this many rows are searched linearly, without an index */
#define KEEP_ROWS 1024

struct row {
    struct key key; /* key.bytes is an owned copy */
    struct record record;
    uint8_t *value; /* owned copy; NULL if empty */
    uint64_t save;  /* value of overlay.save at the row's last write */
    bool written;   /* false: the write was undone */
};

struct before { /* a row as it was at the savepoint */
    uint32_t row;
    bool written;
    struct record record;
    uint8_t *value;
    uint64_t save;
};

struct savepoint {
    uint64_t number; /* each is higher than all before it */
    size_t undo_count;
};

struct overlay {
    struct row *rows;
    uint32_t count, cap;
    uint32_t *index; /* hash table of row index + 1, or 0 if free; NULL up to FEW rows */
    uint32_t index_mask;
    struct buffer undo; /* undo log: an array of struct before */
    struct savepoint savepoints[OVERLAY_SAVEPOINTS_MAX];
    unsigned depth;
    uint64_t save; /* the highest number of a savepoint so far */
    uint64_t bytes, put_bytes, puts;
};

struct overlay *overlay_create(void)
{
    return mem_zalloc(sizeof(struct overlay));
}

static void undo_forget(struct overlay *o)
{
    const struct before *undo = (const struct before *)(const void *)o->undo.data;
    for (size_t i = 0; i < o->undo.len / sizeof(*undo); i++)
        free(undo[i].value);
    buffer_clear(&o->undo);
    o->depth = 0;
}

void overlay_clear(struct overlay *o)
{
    undo_forget(o);
    for (uint32_t i = 0; i < o->count; i++) {
        free((void *)o->rows[i].key.bytes.data);
        free(o->rows[i].value);
    }
    o->count = 0;
    free(o->index);
    o->index = NULL;
    o->save = o->bytes = o->put_bytes = o->puts = 0;
    if (o->cap <= KEEP_ROWS)
        return;
    free(o->rows);
    o->rows = NULL;
    o->cap = 0;
}

void overlay_free(struct overlay *o)
{
    if (o == NULL)
        return;
    overlay_clear(o);
    free(o->rows);
    buffer_free(&o->undo);
    free(o);
}

static bool is_of(const struct row *row, const struct key *key)
{
    return row->key.hash == key->hash && row->key.keyspace == key->keyspace &&
           slice_equal(row->key.bytes, key->bytes);
}

static struct row *row_find(const struct overlay *o, const struct key *key)
{
    if (o->index == NULL) {
        for (uint32_t i = 0; i < o->count; i++)
            if (is_of(&o->rows[i], key))
                return &o->rows[i];
        return NULL;
    }
    for (uint64_t at = key->hash;; at++) {
        uint32_t n = o->index[at & o->index_mask];
        if (n == 0)
            return NULL;
        if (is_of(&o->rows[n - 1], key))
            return &o->rows[n - 1];
    }
}

static void index_add(struct overlay *o, uint32_t row)
{
    uint64_t at = o->rows[row].key.hash;
    while (o->index[at & o->index_mask] != 0)
        at++;
    o->index[at & o->index_mask] = row + 1;
}

static struct row *row_add(struct overlay *o, const struct key *key)
{
    if (o->count == o->cap) {
        CHECK(o->cap < UINT32_MAX / 4);
        o->cap = o->cap == 0 ? FEW : o->cap * 2;
        o->rows = mem_realloc(o->rows, o->cap * sizeof(*o->rows));
    }
    struct row *row = &o->rows[o->count++];
    *row = (struct row){.key = *key};
    row->key.header_only = false;
    row->key.bytes.data = mem_dup(key->bytes.data, key->bytes.len);
    if (o->index != NULL && o->count <= (o->index_mask + 1) / 2) {
        index_add(o, o->count - 1);
    } else if (o->count > FEW) {
        free(o->index);
        o->index_mask = o->cap * 4 - 1;
        o->index = mem_zalloc((o->index_mask + 1ull) * sizeof(*o->index));
        for (uint32_t i = 0; i < o->count; i++)
            index_add(o, i);
    }
    return row;
}

static uint64_t row_bytes(const struct row *row)
{
    return row->written ? row->key.bytes.len + row->record.value.len : 0;
}

bool overlay_get(const struct overlay *o, const struct key *key, struct record *ret_record)
{
    const struct row *row = row_find(o, key);
    if (row == NULL || !row->written)
        return false;
    *ret_record = row->record;
    return true;
}

void overlay_put(struct overlay *o, const struct key *key, const struct record *record)
{
    struct row *row = row_find(o, key);
    uint8_t *value = record->value.len > 0 ? mem_dup(record->value.data, record->value.len) : NULL;
    if (row == NULL)
        row = row_add(o, key);
    if (o->depth > 0 && row->save < o->savepoints[o->depth - 1].number) {
        struct before before = {(uint32_t)(row - o->rows), row->written, row->record, row->value,
                                row->save};
        buffer_append(&o->undo, &before, sizeof(before));
    } else {
        free(row->value);
    }
    o->bytes -= row_bytes(row);
    row->value = value;
    row->record = *record;
    row->record.value = slice_make(value, record->value.len);
    row->save = o->save;
    row->written = true;
    o->bytes += row_bytes(row);
    o->put_bytes += row_bytes(row);
    o->puts++;
}

void overlay_save(struct overlay *o)
{
    undo_forget(o);
    overlay_push(o);
}

void overlay_push(struct overlay *o)
{
    CHECK(o->depth < OVERLAY_SAVEPOINTS_MAX);
    o->savepoints[o->depth++] = (struct savepoint){++o->save, o->undo.len / sizeof(struct before)};
}

void overlay_undo(struct overlay *o)
{
    CHECK(o->depth > 0);
    const struct before *undo = (const struct before *)(const void *)o->undo.data;
    size_t kept = o->savepoints[o->depth - 1].undo_count;
    for (size_t i = kept; i < o->undo.len / sizeof(*undo); i++) { /* at most one entry per row */
        struct row *row = &o->rows[undo[i].row];
        o->bytes -= row_bytes(row);
        free(row->value);
        row->value = undo[i].value;
        row->record = undo[i].record;
        row->written = undo[i].written;
        row->save = undo[i].save;
        o->bytes += row_bytes(row);
    }
    o->undo.len = kept * sizeof(*undo);
}

void overlay_pop(struct overlay *o)
{
    CHECK(o->depth > 0);
    struct before *undo = (struct before *)(void *)o->undo.data;
    size_t kept = o->savepoints[--o->depth].undo_count;
    uint64_t outer = o->depth > 0 ? o->savepoints[o->depth - 1].number : 0;
    for (size_t i = kept; i < o->undo.len / sizeof(*undo); i++) {
        if (undo[i].save < outer)
            undo[kept++] = undo[i];
        else /* the outer savepoint already has an older state of the row, or does not exist */
            free(undo[i].value);
    }
    o->undo.len = kept * sizeof(*undo);
}

bool overlay_next(const struct overlay *o, size_t *at, struct key *ret_key,
                  struct record *ret_record)
{
    while (*at < o->count) {
        const struct row *row = &o->rows[(*at)++];
        if (!row->written)
            continue;
        *ret_key = row->key;
        *ret_record = row->record;
        return true;
    }
    return false;
}

bool overlay_next_saved(const struct overlay *o, size_t *at, struct key *ret_key,
                        struct record *ret_record, const struct record **ret_before)
{
    CHECK(o->depth == 1);
    if (*at >= o->undo.len / sizeof(struct before))
        return false;
    const struct before *before = (const struct before *)(const void *)o->undo.data + (*at)++;
    *ret_key = o->rows[before->row].key;
    *ret_record = o->rows[before->row].record;
    *ret_before = before->written ? &before->record : NULL;
    return true;
}

uint64_t overlay_bytes(const struct overlay *o)
{
    return o->bytes;
}

uint64_t overlay_put_bytes(const struct overlay *o)
{
    return o->put_bytes;
}

uint64_t overlay_puts(const struct overlay *o)
{
    return o->puts;
}
