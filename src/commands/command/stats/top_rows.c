#include "command/stats/top_rows.h"

#include <stdlib.h>

#include "base/hash.h"
#include "base/map.h"
#include "base/mem.h"

#define ROW_BYTES_MIN 37

void top_example_append(struct buffer *out, const struct top_example *e)
{
    buffer_append_u64(out, e->key_id);
    buffer_append_u32(out, e->place);
    buffer_append_u8(out, e->db);
    buffer_append_u8(out, e->cut);
    for (unsigned i = 0; i < TOP_TEXTS; i++)
        buffer_append_sized(out, e->text[i]);
}

struct top_example top_example_read(struct slice bytes)
{
    struct top_example e = {0};
    bool ok = take_u64(&bytes, &e.key_id) && take_u32(&bytes, &e.place) && take_u8(&bytes, &e.db) &&
              take_u8(&bytes, &e.cut);
    for (unsigned i = 0; i < TOP_TEXTS; i++) {
        e.text[i] = slice_str("");
        ok = ok && take_sized(&bytes, &e.text[i]);
    }
    return e;
}

void top_row_append(struct buffer *out, const struct top_row *row)
{
    buffer_append_u8(out, row->kind);
    buffer_append_u64(out, row->node);
    buffer_append_u64(out, row->id);
    buffer_append_u64(out, row->amount);
    buffer_append_u64(out, row->detail);
    buffer_append_sized(out, row->example);
}

static int compare_rows(const void *left, const void *right)
{
    const struct top_row *a = left, *b = right;
    if (a->kind != b->kind)
        return a->kind - b->kind;
    if (a->amount != b->amount)
        return a->amount > b->amount ? -1 : 1;
    return (a->example.data > b->example.data) - (a->example.data < b->example.data);
}

struct top_row *top_rows_merge(struct slice bytes, uint64_t hash_seed)
{
    struct top_row r, *rows = mem_alloc((bytes.len / ROW_BYTES_MIN + 1) * sizeof(*rows));
    struct map64 *known = map64_create(hash_seed);
    size_t count = 0;
    while (take_u8(&bytes, &r.kind) && take_u64(&bytes, &r.node) && take_u64(&bytes, &r.id) &&
           take_u64(&bytes, &r.amount) && take_u64(&bytes, &r.detail) &&
           take_sized(&bytes, &r.example)) {
        const uint64_t identity[] = {r.kind, r.id, r.kind >= TOP_CLIENTS ? r.node : 0};
        uint64_t hash = hash_bytes(hash_seed, identity, sizeof(identity));
        struct top_row *sum = map64_get(known, hash);
        if (sum != NULL) {
            sum->amount += r.amount;
            sum->detail += r.detail;
        } else if (r.kind < TOP_KINDS) {
            rows[count] = r;
            map64_put(known, hash, &rows[count++]);
        }
    }
    map64_free(known);
    qsort(rows, count, sizeof(*rows), compare_rows);
    rows[count] = (struct top_row){.kind = TOP_KINDS};
    return rows;
}
