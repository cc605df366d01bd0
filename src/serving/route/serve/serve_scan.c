/* Items that look at many rows: scans and counts, by the engine's scans. Nothing of the partition
 * may be locked when one begins. A Raft group keeps its count as a tally, which answers later ones.
 * A quorum replica does not: healing may drop its rows without a put. */
#include <stdlib.h>

#include "base/bytes.h"
#include "base/codec.h"
#include "base/hlc.h"
#include "base/mem.h"
#include "command/front_state.h"
#include "command/scan/scan_cursors.h"
#include "command/scan/scatter.h"
#include "group/quorums.h"
#include "route/serve/serve_private.h"
#include "store/engine_page.h"
#include "store/engine_tally.h"

#define COUNT_ROWS 65536 /* looked at together */

struct item_scan {
    struct engine_scan scan;
    struct serve_item *item;
    struct buffer start;      /* of what is left to count, or the cursor's key */
    bool has_cursor, resumed; /* resumed: the result begins with `start` */
    unsigned db;
    uint64_t counted;
    bool counts;
    bool grouped;        /* a Raft replica was here at the start, */
    uint32_t generation; /* and its rows were of this generation */
    int st;
    struct replica_read shown; /* of a quorum keyspace: until what was seen may be shown */
};

void serve_scan_free(struct serve_item *i)
{
    if (i->scan == NULL)
        return;
    if (i->scan->counts)
        engine_tally_release(i->batch->front->shard->engine, &i->scan->scan);
    engine_scan_free(&i->scan->scan);
    replica_read_cancel(NULL, &i->scan->shown);
    buffer_free(&i->scan->start);
    free(i->scan);
    i->scan = NULL;
}

/* Rows live by the group's time, as they do for reads of single keys: what one leader showed as
 * over is not there again at the next one, whatever the clocks say. */
static uint64_t group_time_ms(const struct group *g)
{
    struct group_status status;
    group_status(g, &status);
    return hlc_wall_ms(status.applied_stamp);
}

static uint64_t scan_judge(struct engine_scan *scan)
{
    struct item_scan *x = container_of(scan, struct item_scan, scan);
    const struct group *g = serve_group(x->item);
    struct engine *e = x->item->batch->front->shard->engine;
    if (g == NULL) {
        if (x->counts) /* the group may have gone between two pages */
            engine_tally_release(e, scan);
        return scan->now_ms;
    }
    if (x->counts)
        engine_tally_page_begin(e, scan, group_time_ms(g));
    return group_time_ms(g);
}

/* Whether there are rows whose time was over by the clock already when the scan was begun: the
 * group's time has to get there first. Once is enough. */
static bool scan_late(const struct serve_item *i)
{
    const struct engine_scan *scan = &i->scan->scan;
    for (uint64_t n = 0; n < scan->row_count; n++)
        if (unlikely(scan->rows[n].expire_ms != 0) && scan->rows[n].expire_ms <= i->scan_ms)
            return true;
    return false;
}

static void cursor_keep(const struct serve_item *i, const struct engine_row *row)
{
    struct scan_cursors *kept = scan_cursors_of(i->batch->front);
    uint64_t cursor = scan_cursor_of_home(i->scan->db, row->key);
    if (row->type == ENGINE_ROW_DEAD)
        scan_cursors_keep_dead(kept, cursor, row->key);
    else
        scan_cursors_keep(kept, cursor, row->key);
}

static void cursor_resume(struct item_scan *x, uint64_t cursor)
{
    x->resumed = scan_cursors_find(scan_cursors_of(x->item->batch->front), cursor, &x->start);
    if (!x->resumed)
        return;
    x->scan.start = buffer_slice(&x->start);
    x->scan.has_start = x->scan.start_exclusive = true;
    x->scan.limit_rows -= x->scan.limit_rows > 1;
}

static void scan_result(struct serve_item *i, int st)
{
    struct buffer *out = &i->batch->results;
    const struct engine_scan *scan = &i->scan->scan;
    i->request.result_at = out->len;
    buffer_append_u8(out, MACHINE_DONE);
    if (i->scan->counts) {
        buffer_append_u64(out, i->scan->counted);
    } else {
        uint64_t count = st == 0 ? scan->row_count : 0;
        bool resumed = st == 0 && i->scan->resumed;
        buffer_append_u8(out, st == ST_LIMIT ? MACHINE_LIMIT
                              : scan->more   ? MACHINE_MORE
                                             : MACHINE_ALL);
        buffer_append_u32(out, (uint32_t)count + resumed);
        if (resumed) {
            buffer_append_sized(out, buffer_slice(&i->scan->start));
            buffer_append_u32(out, 0);
        }
        if (i->scan->has_cursor && count > 0 && scan->more)
            cursor_keep(i, &scan->rows[count - 1]);
        for (uint64_t n = 0; n < count; n++) {
            const struct engine_row *row = &scan->rows[n];
            struct slice type = slice_make(&row->type, row->type != 0);
            buffer_append_sized(out, row->key);
            buffer_append_sized(out, scan->keys_only ? type : row->value);
        }
    }
    i->request.result_len = out->len - i->request.result_at;
    serve_end(i, SERVE_DONE);
}

/* Whether the incarnation was closed during the scan, which may then lack dropped rows. */
static bool scan_stale(const struct serve_item *i)
{
    struct group *g = serve_group(i);
    struct machine_scan scan;
    enum machine_op op;
    uint32_t keyspace, incarnation;
    if (g == NULL || !machine_scan_open(i->request.command, &scan, &op, &keyspace, &incarnation))
        return false;
    enum machine_outcome open = machine_open(g, keyspace, incarnation);
    return open == MACHINE_STALE ||
           (open == MACHINE_COLD &&
            cluster_state_dropped(i->batch->front->reach->view->state, incarnation));
}

static uint32_t generation_of(const struct serve_item *i)
{
    return engine_partition(i->batch->front->shard->engine, i->request.partition)->generation;
}

/* Whether the rows may have been cleared before the scan, or one of its pages, got to them. */
static bool scan_outlived_rows(const struct serve_item *i)
{
    return (i->scan->grouped && serve_group(i) == NULL) || generation_of(i) != i->scan->generation;
}

static void scan_end(struct serve_item *i, int st)
{
    if ((st != 0 && st != ST_LIMIT) || scan_outlived_rows(i))
        serve_end(i, SERVE_BUSY); /* here or elsewhere, once more */
    else if (scan_stale(i))
        serve_answer(i, MACHINE_STALE, slice_make(NULL, 0));
    else
        scan_result(i, st);
    serve_scan_free(i);
    serve_advance(i->batch);
}

static void on_shown(struct replica_read *read, int st, const struct record *record)
{
    struct item_scan *x = container_of(read, struct item_scan, shown);
    scan_end(x->item, st != 0 ? st : x->st);
}

/* The replica of a quorum keyspace has writes that are not as durable yet as an answer has to be.
 */
static bool scan_waits(struct item_scan *x)
{
    const struct shard *s = x->item->batch->front->shard;
    struct groups *gs = s->node->groups[s->id];
    struct quorum *q = gs != NULL ? quorums_find(gs, x->item->request.partition) : NULL;
    struct replica *r = q != NULL ? quorum_replica(q) : NULL;
    if (r == NULL || replica_settled(r))
        return false;
    x->shown = (struct replica_read){.done = on_shown};
    if (replica_read(r, &x->shown) != 0) {
        x->st = ST_AGAIN;
        return false;
    }
    quorum_busy(q);
    return true;
}

static void on_scanned(struct engine_scan *scan, int st)
{
    struct item_scan *x = container_of(scan, struct item_scan, scan);
    struct serve_item *i = x->item;
    struct serve_batch *b = i->batch;
    if ((st == 0 || st == ST_LIMIT) && scan_late(i)) {
        struct group *g = serve_group(i);
        serve_scan_free(i);
        if (g != NULL)
            serve_move_time(i, g);
        else
            serve_moved(i, g);
        serve_advance(b);
        return;
    }
    if (st == 0 && x->counts)
        engine_tally_page_end(b->front->shard->engine, scan);
    if (st == 0 && x->counts && scan->more) {
        struct slice last = scan->rows[scan->row_count - 1].key;
        x->counted += scan->row_count;
        buffer_clear(&x->start);
        buffer_append_slice(&x->start, last);
        struct engine_scan next = {
            .keyspace = scan->keyspace,
            .partition = scan->partition,
            .start = buffer_slice(&x->start),
            .has_start = true,
            .start_exclusive = true,
            .keys_only = true,
            .limit_rows = COUNT_ROWS,
            .limit_bytes = UINT64_MAX,
            .now_ms = scan->now_ms,
            .judge_ms = scan_judge,
            .done = on_scanned,
        };
        engine_scan_free(scan);
        *scan = next;
        engine_scan(b->front->shard->engine, scan);
        return;
    }
    if (st == 0 && x->counts)
        x->counted += scan->row_count;
    /* An odd limit is strict (command/scan/scatter.h). */
    x->st = st == 0 && (scan->limit_bytes & 1) && scatter_exceeds(scan) ? ST_LIMIT : st;
    if (!scan_waits(x))
        scan_end(i, x->st);
}

void serve_scan_block(struct serve_item *i)
{
    static const struct machine_txn nobody;
    struct reach_part *part = serve_part(i);
    if (!i->scans && part->scans++ == 0)
        part->scans_us = front_now_us(i->batch->front);
    i->scans = true;
    serve_block(i, &nobody);
}

/* Returns false if the keys must be counted. */
static bool answer_from_tally(struct serve_item *i, const struct group *g, uint32_t incarnation)
{
    uint64_t keys, log_ms = group_time_ms(g), now_ms = log_ms > i->scan_ms ? log_ms : i->scan_ms;
    uint8_t bytes[8];
    if (engine_tally_keys(i->batch->front->shard->engine, incarnation, i->request.partition, now_ms,
                          &keys) != 0)
        return false;
    bytes_put_u64(bytes, keys);
    serve_answer(i, MACHINE_DONE, slice_make(bytes, sizeof(bytes)));
    return true;
}

bool serve_scan(struct serve_item *i, struct group *g)
{
    struct machine_scan scan;
    enum machine_op op;
    uint32_t keyspace, incarnation;
    if (!machine_scan_open(i->request.command, &scan, &op, &keyspace, &incarnation) || scan.lost)
        return false;
    enum machine_outcome open = machine_open(g, keyspace, incarnation);
    if (open == MACHINE_LOCKED) { /* any row may be about to change */
        serve_scan_block(i);
        return true;
    }
    if (open == MACHINE_COLD) { /* machine_read() might find the gate now, and runs no scan */
        serve_fetch(i, g);
        return true;
    }
    if (open != MACHINE_DONE)
        return false; /* machine_read() says why */
    if (i->scan_ms == 0)
        i->scan_ms = group_now_ms(g);
    if (op != MACHINE_COUNT || !answer_from_tally(i, g, incarnation))
        serve_scan_begin(i, &scan, op, incarnation, group_time_ms(g));
    return true;
}

/* A request without an end may have its limit of dead rows in that field. The reply marks a dead
 * row by its type, which only replies without values have. */
static uint32_t dead_max_of(const struct machine_scan *ask)
{
    return !ask->has_end && ask->keys_only && ask->end.len == 4 ? bytes_get_u32(ask->end.data) : 0;
}

void serve_scan_begin(struct serve_item *i, const struct machine_scan *ask, enum machine_op op,
                      uint32_t incarnation, uint64_t now_ms)
{
    struct serve_batch *b = i->batch;
    struct item_scan *x = i->scan = mem_zalloc(sizeof(*x));
    x->item = i;
    x->counts = op == MACHINE_COUNT;
    x->grouped = serve_group(i) != NULL;
    x->generation = generation_of(i);
    x->scan = (struct engine_scan){
        .keyspace = incarnation,
        .partition = i->request.partition,
        .start = ask->start,
        .end = ask->end,
        .has_start = ask->has_start,
        .has_end = ask->has_end,
        .start_exclusive = ask->start_exclusive,
        .reverse = ask->reverse,
        .keys_only = ask->keys_only || x->counts,
        .strings_only = ask->strings_only,
        .limit_rows = x->counts ? COUNT_ROWS : ask->limit_rows,
        .limit_bytes = x->counts ? UINT64_MAX : ask->limit_bytes,
        .now_ms = now_ms,
        .judge_ms = scan_judge,
        .done = on_scanned,
    };
    x->has_cursor = ask->has_cursor;
    x->db = ask->db;
    if (ask->cursor != 0 && !ask->has_start)
        cursor_resume(x, ask->cursor);
    i->state = ITEM_SCANS;
    bool running = b->running;
    b->running = true; /* it may be done before engine_scan() returns: who called goes on */
    engine_scan_page(b->front->shard->engine, &x->scan, dead_max_of(ask));
    b->running = running;
}
