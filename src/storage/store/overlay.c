#include "store/overlay.h"

#include <stdlib.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/mem.h"
#include "base/planted.h"

#define FEW       8 /* up to this many rows are searched linearly, without an index */
#define KEEP_ROWS 1024

struct patch {
    struct overlay_patch size; /* no pieces: the row is no patch */
    uint32_t newest;           /* the number of the piece that was added last */
};

struct row {
    struct key key; /* key.bytes is an owned copy */
    struct record record;
    struct patch patch;
    uint8_t *value; /* owned copy; NULL if empty, or a patch that was not read whole */
    uint64_t save;  /* value of overlay.save at the row's last write */
    bool written;   /* false: the write was undone */
};

struct before { /* a row as it was at the savepoint */
    uint32_t row;
    bool written;
    struct record record;
    struct patch patch;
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
    struct overlay *pieces; /* of all patches, with the same savepoints; NULL: none yet */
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

static void rows_clear(struct overlay *o)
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

static void cleared_free(struct overlay *o)
{
    free(o->rows);
    buffer_free(&o->undo);
    free(o);
}

void overlay_clear(struct overlay *o)
{
    rows_clear(o);
    if (likely(o->pieces == NULL))
        return;
    rows_clear(o->pieces);
    cleared_free(o->pieces);
    o->pieces = NULL;
}

void overlay_free(struct overlay *o)
{
    if (o == NULL)
        return;
    overlay_clear(o);
    cleared_free(o);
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

/* Whether the innermost savepoint needs the row as it is now. */
static bool row_is_saved(const struct overlay *o, const struct row *row)
{
    return o->depth > 0 && row->save < o->savepoints[o->depth - 1].number;
}

/* The row takes over `value`, which has the record's length. */
static inline void row_set(struct overlay *o, struct row *row, const struct record *record,
                           uint8_t *value)
{
    if (row_is_saved(o, row)) {
        struct before before = {(uint32_t)(row - o->rows),
                                row->written,
                                row->record,
                                row->patch,
                                row->value,
                                row->save};
        buffer_append(&o->undo, &before, sizeof(before));
    } else {
        free(row->value);
    }
    o->bytes -= row_bytes(row);
    row->value = value;
    row->record = *record;
    row->record.value.data = value;
    row->patch.size.pieces = 0;
    row->save = o->save;
    row->written = true;
    o->bytes += row_bytes(row);
    o->puts++;
}

void overlay_put(struct overlay *o, const struct key *key, const struct record *record)
{
    struct row *row = row_find(o, key);
    uint8_t *value = record->value.len > 0 ? mem_dup(record->value.data, record->value.len) : NULL;
    if (row == NULL)
        row = row_add(o, key);
    row_set(o, row, record, value);
    o->put_bytes += row_bytes(row);
}

/* Takes the row's value away from it, and edits it. */
static uint8_t *value_take_edited(struct row *row, const struct edit *edit)
{
    size_t before = row->record.value.len, len = edit_length(edit, before);
    uint8_t *value = len > before ? mem_realloc(row->value, len) : row->value;
    row->value = NULL;
    if (!(PLANTED(edits_whole_outdated) && row->patch.size.pieces > 0 && len == before))
        edit_apply(value, slice_make(value, before), edit);
    return value;
}

void overlay_edit(struct overlay *o, const struct key *key, const struct record *record,
                  const struct edit *edit)
{
    struct row *row = row_find(o, key);
    struct record edited = *record;
    uint8_t *value;
    CHECK(record->value.data != NULL);
    edited.value.len = edit_length(edit, record->value.len);
    if (row == NULL)
        row = row_add(o, key);
    if (row->value != NULL && (!row_is_saved(o, row) || row->patch.size.pieces > 0)) {
        value = value_take_edited(row, edit);
    } else {
        value = mem_alloc(edited.value.len);
        edit_apply(value, record->value, edit);
    }
    row_set(o, row, &edited, value);
    o->put_bytes += row_bytes(row);
}

static void push(struct overlay *o)
{
    CHECK(o->depth < OVERLAY_SAVEPOINTS_MAX);
    o->savepoints[o->depth++] = (struct savepoint){++o->save, o->undo.len / sizeof(struct before)};
}

static void roll_back(struct overlay *o)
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
        row->patch = undo[i].patch;
        row->written = undo[i].written;
        row->save = undo[i].save;
        o->bytes += row_bytes(row);
    }
    o->undo.len = kept * sizeof(*undo);
}

static void pop(struct overlay *o)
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

void overlay_save(struct overlay *o)
{
    for (; o != NULL; o = o->pieces) {
        undo_forget(o);
        push(o);
    }
}

void overlay_push(struct overlay *o)
{
    for (; o != NULL; o = o->pieces)
        push(o);
}

void overlay_undo(struct overlay *o)
{
    for (; o != NULL; o = PLANTED(edits_undo_keeps_pieces) ? NULL : o->pieces)
        roll_back(o);
}

void overlay_pop(struct overlay *o)
{
    for (; o != NULL; o = o->pieces)
        pop(o);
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

/* --- patches ---
 *
 * Piece n has the bytes from n * PIECE on, with zeros past the string's end. It is a row of
 * o->pieces. Its record's counter is the number of the piece that its patch got before it. A key
 * that was put gets no patch again unless the put is undone, so no patch meets outdated pieces. */

#define PIECE ((uint64_t)OVERLAY_PIECE_BYTES)

static struct key piece_key(const struct overlay *o, const struct row *row, const uint32_t *number)
{
    const struct slice bytes = slice_make(number, sizeof(*number));
    return (struct key){.bytes = bytes,
                        .hash = key_hash(row->key.hash, 0, bytes),
                        .keyspace = (uint32_t)(row - o->rows)};
}

static bool piece_get(const struct overlay *o, const struct row *row, uint32_t number,
                      struct record *ret_piece)
{
    const struct key key = piece_key(o, row, &number);
    return overlay_get(o->pieces, &key, ret_piece);
}

/* Copies what two ranges of a string have in common. */
static void copy_overlap(uint8_t *to, uint64_t offset, size_t len, const struct edit_run *from)
{
    uint64_t begin = offset > from->offset ? offset : from->offset;
    uint64_t end = offset + len < edit_run_end(from) ? offset + len : edit_run_end(from);
    if (begin < end)
        memcpy(to + (begin - offset), from->bytes.data + (begin - from->offset), end - begin);
}

/* An empty run rewrites the byte before it, so that no patch is empty. */
static void patch_add(struct overlay *o, struct row *row, struct slice base,
                      const struct edit_run *run)
{
    struct patch *patch = &row->patch;
    uint32_t end = (uint32_t)edit_run_end(run);
    CHECK(end > 0);
    uint32_t begin = run->bytes.len > 0 ? (uint32_t)run->offset : end - 1;
    patch->size.begin = begin < patch->size.begin ? begin : patch->size.begin;
    patch->size.end = end > patch->size.end ? end : patch->size.end;
    for (uint32_t n = begin / PIECE; n * PIECE < end; n++) {
        const struct key key = piece_key(o, row, &n);
        struct record piece = {.counter = patch->newest};
        uint8_t bytes[PIECE];
        if (overlay_get(o->pieces, &key, &piece)) {
            memcpy(bytes, piece.value.data, PIECE);
        } else {
            edit_read(bytes, base, n * PIECE, PIECE);
            patch->newest = n;
            patch->size.pieces++;
        }
        copy_overlap(bytes, n * PIECE, PIECE, run);
        piece.value = slice_make(bytes, PIECE);
        overlay_put(o->pieces, &key, &piece);
    }
}

static bool pieces_make_room(struct overlay *o, const struct edit *edit)
{
    uint64_t pieces = o->pieces != NULL ? o->pieces->count : 0;
    for (size_t i = 0; i < edit->count; i++)
        pieces += edit->runs[i].bytes.len / PIECE + 2;
    if (pieces > OVERLAY_PIECES_MAX)
        return false;
    if (o->pieces == NULL)
        o->pieces = overlay_create();
    while (o->pieces->depth < o->depth)
        push(o->pieces);
    return true;
}

bool overlay_patch(struct overlay *o, const struct key *key, const struct record *base,
                   const struct edit *edit)
{
    struct row *row = row_find(o, key);
    bool written = row != NULL && row->written;
    if ((written && row->patch.size.pieces == 0) || !pieces_make_room(o, edit))
        return false;
    if (row == NULL)
        row = row_add(o, key);
    struct record header = written ? row->record : *base;
    const struct patch patch =
        written ? row->patch : (struct patch){.size.begin = (uint32_t)base->value.len};
    uint8_t *whole = row->value != NULL ? value_take_edited(row, edit) : NULL;
    header.value.len = edit_length(edit, header.value.len);
    row_set(o, row, &header, NULL);
    row->value = whole;
    row->patch = patch;
    for (size_t i = 0; i < edit->count; i++)
        patch_add(o, row, base->value, &edit->runs[i]);
    return true;
}

bool overlay_has_patched(const struct overlay *o)
{
    return o->pieces != NULL;
}

static struct row *patched_row(const struct overlay *o, const struct key *key)
{
    struct row *row = row_find(o, key);
    CHECK(row != NULL && row->patch.size.pieces > 0);
    return row;
}

struct overlay_patch overlay_patch_of(const struct overlay *o, const struct key *key)
{
    return patched_row(o, key)->patch.size;
}

/* Looks up either the range's pieces or the patch's, whichever are fewer. */
void overlay_patch_read(const struct overlay *o, const struct key *key, struct slice base,
                        uint64_t offset, size_t len, uint8_t *to)
{
    const struct row *row = patched_row(o, key);
    const struct patch *patch = &row->patch;
    struct record piece;
    edit_read(to, base, offset, len);
    if (len / PIECE < patch->size.pieces) {
        for (uint64_t n = offset / PIECE; n * PIECE < offset + len && n * PIECE < patch->size.end;
             n++)
            if (piece_get(o, row, (uint32_t)n, &piece))
                copy_overlap(to, offset, len, &(struct edit_run){n * PIECE, piece.value});
        return;
    }
    for (uint32_t i = 0, n = patch->newest; i < patch->size.pieces;
         i++, n = (uint32_t)piece.counter) {
        CHECK(piece_get(o, row, n, &piece));
        copy_overlap(to, offset, len, &(struct edit_run){n * PIECE, piece.value});
    }
}

struct slice overlay_patch_whole(struct overlay *o, const struct key *key, struct slice base)
{
    struct row *row = patched_row(o, key);
    size_t len = row->record.value.len;
    if (row->value == NULL) {
        row->value = mem_alloc(len);
        overlay_patch_read(o, key, base, 0, len, row->value);
    }
    return slice_make(row->value, len);
}

static int by_offset(const void *a, const void *b)
{
    const struct edit_run *x = a, *y = b;
    return (x->offset > y->offset) - (x->offset < y->offset);
}

struct edit overlay_patch_edit(const struct overlay *o, const struct key *key,
                               struct buffer *memory)
{
    const struct row *row = patched_row(o, key);
    size_t pieces = row->patch.size.pieces, count = 0;
    CHECK(memory->len == 0);
    struct edit_run *runs = (void *)buffer_reserve(memory, pieces * (sizeof(*runs) + PIECE));
    uint8_t *bytes = (uint8_t *)(runs + pieces);
    struct record piece;
    for (uint32_t i = 0, n = row->patch.newest; i < pieces; i++, n = (uint32_t)piece.counter) {
        CHECK(piece_get(o, row, n, &piece));
        runs[i] = (struct edit_run){n * PIECE, piece.value};
    }
    qsort(runs, pieces, sizeof(*runs), by_offset);
    for (size_t i = 0; i < pieces; i++, bytes += PIECE) { /* neighbours become one run */
        memcpy(bytes, runs[i].bytes.data, PIECE);
        if (count > 0 && edit_run_end(&runs[count - 1]) == runs[i].offset)
            runs[count - 1].bytes.len += PIECE;
        else
            runs[count++] = (struct edit_run){runs[i].offset, slice_make(bytes, PIECE)};
    }
    runs[count - 1].bytes.len = row->patch.size.end - runs[count - 1].offset;
    return (struct edit){runs, count};
}
