/* RANDOMKEY: from the table if it knows, else by a random binary search in one partition.
 *
 * Rows have no ranks, and keys are not spread evenly over their bytes. So each step splits the
 * range between its lowest and its highest key, and scans a few rows of one half from the split on.
 * That gives the half's other bound, or all its keys, of which one is drawn. Any key can come, but
 * not with the same probability. N keys take at most about log2(N) steps on average. */
#include <stdlib.h>

#include "base/mem.h"
#include "call/handlers.h"
#include "command/admin.h"
#include "command/front_state.h"
#include "command/pending.h"
#include "node/shard_loan.h"
#include "ring/slot.h"
#include "store/engine.h"

#define STEP_ROWS      64
#define STEP_BYTES_MAX (UINT64_C(64) << 20)
#define STEPS_MAX      64 /* then a key of the last scan is taken */

struct search {    /* the call's c->state */
    int partition; /* -1: all, or the home */
    unsigned steps;
    bool lower;  /* the lower half is being scanned, backwards */
    bool second; /* the other half was passed over */
    struct slice low, high;
    uint8_t bytes[]; /* low, high, a zero */
};

static uint64_t random_below(struct call *c, uint64_t bound)
{
    return c->shard->env->ops->random(c->shard->env) % bound;
}

static bool has_home(const struct call *c)
{
    return call_clustered(c) && c->front->homes[c->db] != SLOT_NO_HOME;
}

/* The keys may point into the former state. */
static struct search *search_set(struct call *c, int partition, unsigned steps, struct slice low,
                                 struct slice high)
{
    struct search *s = mem_zalloc(sizeof(*s) + low.len + high.len + 1);
    s->partition = partition;
    s->steps = steps;
    s->low = slice_make(s->bytes, low.len);
    s->high = slice_make(s->bytes + low.len, high.len);
    if (low.len > 0)
        memcpy(s->bytes, low.data, low.len);
    if (high.len > 0)
        memcpy(s->bytes + low.len, high.data, high.len);
    free(c->state);
    c->state = s;
    return s;
}

static void scan(struct call *c, struct call_scan range, call_scan_fn *then)
{
    const struct search *s = c->state;
    range.keys_only = true;
    range.limit_rows = STEP_ROWS;
    range.limit_bytes = STEP_BYTES_MAX;
    range.partition = s->partition;
    call_scan(c, &range, then);
}

static struct slice any_key(struct call *c, const struct call_rows *rows)
{
    return rows->rows[random_below(c, rows->count)].key;
}

/* Returns a split with low < split <= high, halfway at the first byte in which they differ. */
static struct slice split_of(struct slice low, struct slice high, struct buffer *out)
{
    size_t same = 0;
    while (same < low.len && low.data[same] == high.data[same])
        same++;
    int below = same < low.len ? low.data[same] : -1;
    buffer_clear(out);
    buffer_append_slice(out, slice_make(high.data, same));
    buffer_append_u8(out, (uint8_t)((below + high.data[same] + 2) / 2));
    return buffer_slice(out);
}

static void on_half(struct call *c, int st, const struct call_rows *rows);

static void scan_half(struct call *c, bool lower)
{
    struct search *s = c->state;
    struct slice split = split_of(s->low, s->high, call_scratch(c));
    struct call_scan half = {
        .start = lower ? s->low : split,
        .end = lower ? split : slice_make(s->high.data, s->high.len + 1),
        .has_start = true,
        .has_end = true,
        .reverse = lower,
    };
    s->lower = lower;
    scan(c, half, on_half);
}

static void on_half(struct call *c, int st, const struct call_rows *rows)
{
    struct search *s = c->state;
    if (st < 0) {
        reply_scan_error(c, st);
    } else if (!rows->more && !s->second && random_below(c, STEP_ROWS) >= rows->count) {
        s->second = true; /* else a single key would weigh as much as all of the other half */
        scan_half(c, !s->lower);
    } else if (rows->count == 0) {
        reply_bulk(c, s->low); /* it existed during this command */
    } else if (!rows->more || s->steps == STEPS_MAX) {
        reply_bulk(c, any_key(c, rows));
    } else {
        struct slice bound = rows->rows[0].key;
        search_set(c, s->partition, s->steps + 1, s->lower ? s->low : bound,
                   s->lower ? bound : s->high);
        scan_half(c, random_below(c, 2));
    }
}

static void on_highest(struct call *c, int st, const struct call_rows *rows)
{
    struct search *s = c->state;
    if (st < 0) {
        reply_scan_error(c, st);
    } else if (!rows->more || slice_compare(s->low, rows->rows[0].key) >= 0) {
        reply_bulk(c, rows->count > 0 ? any_key(c, rows) : s->low);
    } else {
        search_set(c, s->partition, 0, s->low, rows->rows[0].key);
        scan_half(c, random_below(c, 2));
    }
}

static void on_lowest(struct call *c, int st, const struct call_rows *rows)
{
    struct search *s = c->state;
    if (st < 0) {
        reply_scan_error(c, st);
    } else if (rows->count == 0 && s->partition >= 0) {
        s->partition = -1;
        scan(c, (struct call_scan){0}, on_lowest);
    } else if (rows->count == 0) {
        reply_null(c);
    } else if (!rows->more) {
        reply_bulk(c, any_key(c, rows));
    } else {
        int partition = s->partition;
        struct slice low = rows->rows[0].key;
        if (partition < 0 && !has_home(c)) { /* go on in one partition that has keys */
            low = any_key(c, rows);
            partition = slot_partition(slot_of(low), c->node->partitions);
            for (uint64_t i = rows->count; i-- > 0;)
                if (slot_partition(slot_of(rows->rows[i].key), c->node->partitions) == partition)
                    low = rows->rows[i].key;
        }
        search_set(c, partition, 0, low, low);
        scan(c, (struct call_scan){.reverse = true}, on_highest);
    }
}

/* Returns false if the shard is busy, or its table can't tell. The command has read nothing yet, so
 * it may still borrow. */
static bool reply_from_table(struct call *c, unsigned shard)
{
    if (shard != c->shard->id && !shard_borrow(c->shard, shard))
        return false;
    struct buffer *out = call_scratch(c);
    if (engine_random(node_shard(c->node, shard)->engine, node_keyspace(c->node, c->db),
                      random_below(c, UINT64_MAX), c->shard->now_ms, out) != 0)
        return false;
    c->gate = shard_gate(c->shard, node_key(c->node, c->db, buffer_slice(out)).partition);
    reply_bulk(c, buffer_slice(out));
    return true;
}

void cmd_randomkey(struct call *c)
{
    unsigned partition = (unsigned)random_below(c, c->node->partitions);
    if (!call_clustered(c) && reply_from_table(c, node_shard_index(c->node, (uint16_t)partition)))
        return;
    const struct slice none = slice_make(NULL, 0);
    search_set(c, has_home(c) ? -1 : (int)partition, 0, none, none);
    scan(c, (struct call_scan){0}, on_lowest);
}
