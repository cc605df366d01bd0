/* CONFLICTS lists the writes that lost to a concurrent write in a keyspace of MODE QUORUM.
 * CONFLICTS RESTORE writes such a value again. The partitions store these writes as rows
 * (replica/lost.h), which are scanned in batches.
 *
 * A key's conflicts are numbered from 1, the latest. The numbers are stable until another network
 * partition heals. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/plural.h"
#include "base/utc.h"
#include "call/handlers.h"
#include "command/admin.h"
#include "command/cluster_call.h"
#include "command/front_state.h"
#include "command/pending.h"
#include "command/relay_ops.h"
#include "replica/lost.h"
#include "ring/slot.h"
#include "route/reach.h"

#define SHOWN_MAX       1000u /* only the latest conflicts are listed */
#define BATCH_ROWS      256
#define BATCH_BYTES_MAX (UINT64_C(64) << 20)

struct conflict {
    uint64_t stamp, n;
    size_t at, len; /* the range of the row's value in listing.bytes */
};

/* The call's state: a single allocation that grows. */
struct listing {
    struct slice key; /* points into the call's arguments; NULL data means all keys */
    uint64_t restore; /* the number of the conflict to restore; 0 to list them */
    uint8_t last[LOST_KEY_BYTES];
    bool has_last, arrived, over;
    uint64_t n; /* conflicts found so far for the last row's key */
    unsigned count;
    struct conflict list[2 * SHOWN_MAX];
    size_t len, cap;
    uint8_t bytes[];
};

/* --- collecting conflicts --- */

static int latest_first(const void *a, const void *b)
{
    const struct conflict *x = a, *y = b;
    return x->stamp != y->stamp ? (x->stamp > y->stamp ? -1 : 1) : (x->n > y->n) - (x->n < y->n);
}

/* Sorts the conflicts, and drops all but the latest SHOWN_MAX along with their bytes. */
static void keep_latest(struct call *c)
{
    struct listing *l = c->state;
    BUFFER_AUTO struct buffer kept = {0};
    qsort(l->list, l->count, sizeof(l->list[0]), latest_first);
    if (l->count <= SHOWN_MAX)
        return;
    l->count = SHOWN_MAX;
    for (unsigned i = 0; i < l->count; i++) {
        buffer_append(&kept, l->bytes + l->list[i].at, l->list[i].len);
        l->list[i].at = kept.len - l->list[i].len;
    }
    memcpy(l->bytes, kept.data, kept.len);
    l->len = kept.len;
}

static void take_row(struct call *c, const struct engine_row *row)
{
    struct listing *l = c->state;
    struct lost lost;
    if (row->key.len != LOST_KEY_BYTES)
        return;
    if (!l->has_last || memcmp(l->last, row->key.data, LOST_PREFIX_BYTES) != 0)
        l->n = 0;
    memcpy(l->last, row->key.data, LOST_KEY_BYTES);
    l->has_last = true;
    if (lost_read(row->value, &lost) != 0 ||
        (l->key.data != NULL && !slice_equal(l->key, lost.key)))
        return;
    if (l->cap - l->len < row->value.len) {
        size_t cap = 2 * (l->len + row->value.len);
        l = c->state = mem_realloc(l, sizeof(*l) + cap);
        l->cap = cap;
    }
    memcpy(l->bytes + l->len, row->value.data, row->value.len);
    l->list[l->count++] = (struct conflict){
        .stamp = lost.record.stamp, .n = ++l->n, .at = l->len, .len = row->value.len};
    l->len += row->value.len;
    if (l->count == 2 * SHOWN_MAX)
        keep_latest(c);
}

static struct lost conflict_read(const struct listing *l, unsigned i)
{
    struct lost lost = {0};
    lost_read(slice_make(l->bytes + l->list[i].at, l->list[i].len), &lost); /* already validated */
    return lost;
}

/* --- replies --- */

static void reply_conflict(struct call *c, const struct lost *lost, uint64_t n)
{
    const struct record *r = &lost->record;
    char text[UTC_BYTES];
    utc_text(hlc_wall_ms(r->stamp), text);
    reply_map(c, 5);
    reply_text(c, "key");
    reply_bulk(c, lost->key);
    reply_field_int(c, "n", (int64_t)n);
    reply_text(c, "value");
    if (r->flags & RECORD_TOMBSTONE)
        reply_null(c); /* the losing write was a delete */
    else
        reply_bulk(c, r->value);
    reply_field(c, "written", text);
    reply_field(c, "node", cluster_look_name(c->shard->view, lost->node));
}

/* --- rows --- */

static void finish(struct call *c)
{
    struct listing *l = c->state;
    l->over = true;
    keep_latest(c);
    if (l->restore == 0) {
        reply_array(c, l->count);
        for (unsigned i = 0; i < l->count; i++) {
            struct lost lost = conflict_read(l, i);
            reply_conflict(c, &lost, l->list[i].n);
        }
    } else if (l->restore > l->count) {
        reply_error(c, "ERR the key has %u %s: see CONFLICTS key",
                    COUNTED(l->count, "conflict", "conflicts"));
    } else {
        struct lost lost = conflict_read(l, (unsigned)l->restore - 1);
        c->front->group->relay->restore(c, &lost);
    }
}

static void next_rows(struct call *c);

static void on_rows(struct call *c, int st, const struct call_rows *rows)
{
    struct listing *l = c->state;
    if (st < 0) { /* over the byte limit, or a disk error */
        l->over = true;
        reply_scan_error(c, st);
        return;
    }
    for (uint64_t i = 0; i < rows->count; i++)
        take_row(c, &rows->rows[i]);
    l = c->state;
    bool later = l->arrived;
    l->arrived = true;
    if (!rows->more)
        finish(c);
    else if (later)
        next_rows(c);
}

/* Loops over batches that complete synchronously, to avoid recursion. */
static void next_rows(struct call *c)
{
    struct listing *l;
    uint32_t incarnation = c->front->reach->spaces.incarnation[c->db];
    uint8_t start[LOST_PREFIX_BYTES], end[LOST_PREFIX_BYTES];
    do {
        l = c->state;
        struct call_scan scan = {.lost = true,
                                 .has_start = true,
                                 .limit_rows = BATCH_ROWS,
                                 .limit_bytes = BATCH_BYTES_MAX,
                                 .partition = -1};
        lost_prefix(start, incarnation, l->key);
        scan.start = slice_make(start, l->key.data != NULL ? sizeof(start) : LOST_SPACE_BYTES);
        if (l->key.data != NULL) {
            scan.partition = slot_partition(slot_of(l->key), c->node->partitions);
            memcpy(end, start, sizeof(end));
            for (unsigned i = sizeof(end); ++end[--i] == 0;)
                ;
            scan.end = slice_make(end, sizeof(end));
            scan.has_end = true;
        }
        if (l->has_last) {
            scan.start = slice_make(l->last, sizeof(l->last));
            scan.start_exclusive = true;
        }
        l->arrived = false;
        call_scan(c, &scan, on_rows);
        l = c->state;
    } while (l->arrived && !l->over);
    l->arrived = true; /* after an asynchronous batch, on_rows() continues the scan */
}

/* --- the command --- */

static bool has_conflicts(struct call *c)
{
    const struct reach *r = c->front->reach;
    if (cluster_look_clustered(c) && r != NULL && (r->quorum >> c->db & 1) != 0)
        return true;
    reply_error(c, "ERR CONFLICTS is for keyspaces of MODE quorum, where both sides of a split "
                   "network may write the same key: here no acknowledged write is lost like that");
    return false;
}

void cmd_conflicts(struct call *c)
{
    int64_t n = 0;
    bool restores = c->argc == 4 && call_arg_is(c, 1, "restore");
    if (c->argc > 2 && !restores) {
        reply_syntax_error(c);
        return;
    }
    if (!has_conflicts(c) ||
        (restores &&
         !call_arg_range(c, 3, 1, SHOWN_MAX, "ERR conflicts have numbers from 1 on", &n)))
        return;
    struct listing *l = mem_zalloc(sizeof(*l));
    l->restore = (uint64_t)n;
    if (c->argc > 1)
        l->key = call_arg(c, restores ? 2 : 1);
    free(c->state);
    c->state = l;
    next_rows(c);
}
