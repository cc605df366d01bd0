/* The worker's part of engine_scan_page(). It merges the table's rows with one partition of the
 * tier, row by row: reading ahead for live rows could run through any number of dead ones. */
#include "store/engine_page.h"

#include "base/status.h"
#include "store/engine_scan.h"

#define WEIGHED_READ_BYTES_MAX (4u << 20)
#define WEIGHED_ROWS_BYTES_MAX (512u << 10)

struct page {
    struct scan_impl *s;
    struct tier_iter *it; /* NULL: the tier has no rows of the partition */
    struct buffer start, end;
    struct scan_hot cold; /* the iterator's row */
    bool has_cold;
    uint64_t dead, cold_dead, cold_bytes;
};

static int cold_next(struct page *p)
{
    struct slice row, value;
    struct record r;
    int st = p->s->e->tier->ops->iter_next(p->it, &row, &value);
    p->has_cold = st == 0;
    if (st != 0)
        return st == ST_NOTFOUND ? 0 : st;
    if ((st = record_decode(value, &r)) != 0)
        return st;
    struct slice key = slice_make(row.data + ROW_KEY_PREFIX_BYTES, row.len - ROW_KEY_PREFIX_BYTES);
    p->cold = (struct scan_hot){.row = {key, r.value, record_expiry(&r), record_type(&r)},
                                .stamp = r.stamp,
                                .live = record_live(&r, p->s->ask.now_ms)};
    p->cold_bytes += value.len;
    p->cold_dead += !p->cold.live;
    return 0;
}

static int cold_open(struct page *p)
{
    const struct scan_impl *s = p->s;
    const struct scan_part *part = s->parts;
    const struct slice none = slice_make(NULL, 0);
    row_key_encode(&p->start, part->partition, part->generation, s->ask.keyspace,
                   s->ask.has_start ? s->ask.start : none);
    if (s->ask.has_start && s->ask.start_exclusive)
        buffer_append_u8(&p->start, 0);
    row_key_encode(&p->end, part->partition, part->generation, s->ask.keyspace + 1, none);
    int st = s->e->tier->ops->iter(s->e->tier, s->snapshot, buffer_slice(&p->start),
                                   buffer_slice(&p->end),
                                   s->ask.limit_rows > SCAN_ONCE_ROWS ? TIER_ITER_ONCE : 0, &p->it);
    return st != 0 ? st : cold_next(p);
}

static int take_weighed(struct page *p, const struct scan_hot *next)
{
    struct scan_impl *s = p->s;
    struct engine_row row = next->row;
    const struct engine_row_weight w = {next->stamp,
                                        row.type != 0 ? s->ask.weigh_head(row.key, row.value)
                                                      : engine_key_weight(row.key, row.value.len)};
    row.value = slice_make(&w, sizeof(w));
    int st = scan_add(s, &row);
    s->more |= p->cold_bytes > WEIGHED_READ_BYTES_MAX || s->bytes > WEIGHED_ROWS_BYTES_MAX;
    return st == 0 && s->more ? ST_NOTFOUND : st;
}

/* ST_NOTFOUND: the page is complete. */
static int take(struct page *p, const struct scan_hot *next)
{
    if (next->live)
        return p->s->ask.weigh_head != NULL ? take_weighed(p, next) : scan_add(p->s, &next->row);
    if (++p->dead < p->s->dead_max)
        return 0;
    int st = scan_add(p->s, &(struct engine_row){.key = next->row.key, .type = ENGINE_ROW_DEAD});
    p->s->more = true;
    return st != 0 ? st : ST_NOTFOUND;
}

/* Requests a compaction behind a run of dead rows, as scan_cold() does. A page sees only the
 * start of the run, so it is compared with one partition's share of the tier. */
static void tidy(struct page *p)
{
    const struct scan_impl *s = p->s;
    struct tier *tier = s->e->tier;
    if (s->parts->keeps || !scan_tidy_due(s, p->cold_dead, s->e->options.partitions))
        return;
    struct slice first = slice_make(p->start.data, ROW_KEY_PREFIX_BYTES);
    tier->ops->tidy(tier, &(struct tier_range){first, buffer_slice(&p->end)});
}

int scan_page(struct scan_impl *s)
{
    struct page p = {.s = s};
    int st = s->parts_count > 0 ? cold_open(&p) : 0;
    for (size_t at = 0; st == 0 && (at < s->hot_count || p.has_cold);) {
        int order = at == s->hot_count ? 1
                    : p.has_cold       ? slice_compare(s->hot[at].row.key, p.cold.row.key)
                                       : -1;
        st = take(&p, order <= 0 ? &s->hot[at++] : &p.cold);
        if (st == 0 && order >= 0)
            st = cold_next(&p);
    }
    if (p.it != NULL) {
        s->e->tier->ops->iter_close(p.it);
        tidy(&p);
    }
    s->dead = p.dead;
    s->cold_dead = p.cold_dead < p.dead ? p.cold_dead : p.dead;
    buffer_free(&p.start);
    buffer_free(&p.end);
    return st == ST_NOTFOUND ? 0 : st;
}
