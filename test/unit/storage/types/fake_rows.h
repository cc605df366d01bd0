/* Rows in memory for one key's collection, as strict as tree_rows.h allows: every value that is
 * handed out is a copy of exactly its size, which is overwritten and freed by the next write. */
#pragma once

#include <stdlib.h>

#include "base/check.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/prng.h"
#include "base/status.h"
#include "types/collection.h"

#define FAKE_POOL_BYTES 32768 /* larger trees overflow it, and are also searched linearly */

struct fake_row {
    struct buffer value;
    bool cold, asked;
};

struct fake {
    struct tree_rows rows;
    struct map *nodes;                            /* struct fake_row by key */
    struct buffer head;                           /* empty: the key is absent */
    struct buffer lent;                           /* struct slice for each copy handed out */
    struct prng prng;                             /* for random() */
    uint64_t checks_max;                          /* check() fails after this many calls in a run */
    uint64_t gets, puts, removes, adopts, checks; /* call counts of the current run */
};

static inline struct fake *fake_of(struct tree_rows *rows)
{
    return container_of(rows, struct fake, rows);
}

static inline struct slice fake_lend(struct fake *f, const struct buffer *value)
{
    struct slice copy = slice_make(mem_dup(value->data, value->len), value->len);
    buffer_append(&f->lent, &copy, sizeof(copy));
    return copy;
}

static inline void fake_recall(struct fake *f)
{
    const struct slice *copies = (const void *)f->lent.data;
    for (size_t i = 0; i < f->lent.len / sizeof(*copies); i++) {
        explicit_bzero((void *)copies[i].data, copies[i].len);
        free((void *)copies[i].data);
    }
    buffer_clear(&f->lent);
}

static inline int fake_get(struct tree_rows *rows, const void *owner, struct slice key,
                           struct slice *ret_value)
{
    struct fake *f = fake_of(rows);
    struct fake_row *row = map_get(f->nodes, key);
    f->gets++;
    if (row == NULL)
        return ST_NOTFOUND;
    row->asked = true;
    if (row->cold)
        return ST_COLD;
    *ret_value = fake_lend(f, &row->value);
    return 0;
}

static inline void fake_put(struct tree_rows *rows, const void *owner, struct slice key,
                            struct slice value)
{
    struct fake *f = fake_of(rows);
    struct fake_row *row = map_get(f->nodes, key);
    fake_recall(f);
    if (row == NULL)
        map_put(f->nodes, key, row = mem_zalloc(sizeof(*row)));
    buffer_clear(&row->value);
    buffer_append_slice(&row->value, value);
    row->cold = false;
    f->puts++;
}

static inline void fake_remove(struct tree_rows *rows, const void *owner, struct slice key)
{
    struct fake *f = fake_of(rows);
    struct fake_row *row = map_remove(f->nodes, key);
    fake_recall(f);
    if (row != NULL)
        buffer_free(&row->value);
    free(row);
    f->removes++;
}

static inline void fake_adopt(struct tree_rows *rows, const void *owner, const uint8_t *object)
{
    fake_recall(fake_of(rows));
    fake_of(rows)->adopts++;
}

static inline int fake_check(struct tree_rows *rows)
{
    return ++fake_of(rows)->checks > fake_of(rows)->checks_max ? ST_LIMIT : 0;
}

static inline uint64_t fake_random(struct tree_rows *rows)
{
    return prng_u64(&fake_of(rows)->prng);
}

static inline struct fake fake_make(struct tree_sizes sizes, uint64_t seed)
{
    static const struct tree_rows_ops ops = {.get = fake_get,
                                             .put = fake_put,
                                             .remove = fake_remove,
                                             .adopt = fake_adopt,
                                             .check = fake_check,
                                             .random = fake_random};
    return (struct fake){.rows = {.ops = &ops,
                                  .sizes = sizes,
                                  .seed = seed,
                                  .pool = draft_pool_create(FAKE_POOL_BYTES)},
                         .nodes = map_create(0),
                         .prng = prng_make(seed),
                         .checks_max = UINT64_MAX};
}

/* `size_t at = 0; while ((row = fake_next(f, &at, &key)))` visits the nodes. */
static inline struct fake_row *fake_next(struct fake *f, size_t *at, struct slice *ret_key)
{
    void *row;
    return map_next(f->nodes, at, ret_key, &row) ? row : NULL;
}

/* Deletes the nodes of all objects except `object`, which may be NULL. */
static inline void fake_sweep(struct fake *f, const uint8_t *object)
{
    struct slice key;
    for (size_t at = 0; fake_next(f, &at, &key) != NULL;) {
        uint8_t copy[NODES_KEY_BYTES];
        memcpy(copy, key.data, sizeof(copy));
        if (object == NULL || memcmp(copy + 1, object, HEAD_OBJECT_BYTES) != 0)
            fake_remove(&f->rows, NULL, slice_make(copy, sizeof(copy)));
    }
}

static inline void fake_free(struct fake *f)
{
    fake_sweep(f, NULL);
    fake_recall(f);
    draft_pool_free(f->rows.pool);
    map_free(f->nodes);
    buffer_free(&f->head);
    buffer_free(&f->lent);
}

/* Begins a run. */
static inline int fake_open(struct fake *f, enum head_type type, struct collection *c)
{
    fake_recall(f);
    CHECK(f->rows.unsaved_bytes == 0);
    f->rows = (struct tree_rows){
        .ops = f->rows.ops, .sizes = f->rows.sizes, .seed = f->rows.seed, .pool = f->rows.pool};
    f->gets = f->puts = f->removes = f->adopts = f->checks = 0;
    if (f->head.len == 0)
        return collection_open(c, &f->rows, f, type, NULL);
    struct slice head = fake_lend(f, &f->head);
    return collection_open(c, &f->rows, f, type, &head);
}

/* Ends the run, and returns its status. */
static inline int fake_commit(struct fake *f, struct collection *c)
{
    struct slice head;
    CHECK(f->puts + f->removes + f->adopts == 0);
    fake_recall(f); /* as if another collection had been saved first */
    if (collection_save(c, &head)) {
        CHECK(f->rows.status == 0);
        buffer_clear(&f->head);
        buffer_append_slice(&f->head, head);
    }
    collection_close(c);
    return f->rows.status;
}

/* Makes each node cold with a probability of `percent`. */
static inline void fake_chill(struct fake *f, struct prng *prng, unsigned percent)
{
    struct fake_row *row;
    struct slice key;
    for (size_t at = 0; (row = fake_next(f, &at, &key)) != NULL; row->asked = false)
        row->cold = percent > 0 && prng_below(prng, 100) < percent;
}

/* Loads the cold nodes that were asked for, and returns their number. */
static inline uint64_t fake_fetch(struct fake *f)
{
    struct fake_row *row;
    struct slice key;
    uint64_t fetched = 0;
    for (size_t at = 0; (row = fake_next(f, &at, &key)) != NULL;) {
        fetched += row->cold && row->asked;
        row->cold &= !row->asked;
    }
    return fetched;
}
