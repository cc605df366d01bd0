/* Scans and counts in a cluster: a read at the leader of each partition, or of the keyspace's home.
 *
 * Each partition's read is linearizable, and shows one point in time. Different partitions and
 * different rounds do not share a snapshot. */
#include "relay/scatter_partitions.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/codec.h"
#include "base/mem.h"
#include "base/planted.h"
#include "command/cluster_call.h"
#include "command/session_state.h"
#include "relay/route_layer.h"
#include "ring/slot.h"
#include "route/reach.h"

#define RESULT_HEAD_BYTES 5 /* enum machine_more and the number of rows */
#define ROW_BYTES_MIN     8 /* lengths of key and value */

struct partitions {
    struct route *route;     /* the current round; its results hold the rows' bytes */
    struct engine_row *rows; /* one array for all parts */
    struct scatter_part *parts;
    uint16_t home; /* the keyspace's, when the round began */
};

static void ask(struct scatter *s);

static uint16_t home_of(const struct call *c)
{
    return c->front->reach->spaces.home[c->db];
}

/* --- results --- */

/* The row count in a result's header, capped at what its length can hold. */
static uint64_t rows_said(struct slice result)
{
    if (result.len < RESULT_HEAD_BYTES)
        return 0;
    uint64_t said = bytes_get_u32(result.data + 1);
    uint64_t most = (result.len - RESULT_HEAD_BYTES) / ROW_BYTES_MIN;
    return said < most ? said : most;
}

/* Decodes one partition's rows into part->rows. Returns 0, ST_LIMIT or ST_PROTOCOL. */
static int part_read(struct slice result, bool keys_only, struct scatter_part *part)
{
    if (result.len < RESULT_HEAD_BYTES)
        return 0;
    if (result.data[0] == MACHINE_LIMIT)
        return ST_LIMIT;
    uint64_t count = rows_said(result);
    if (bytes_get_u32(result.data + 1) != count)
        return ST_PROTOCOL;
    struct slice left = slice_make(result.data + RESULT_HEAD_BYTES, result.len - RESULT_HEAD_BYTES);
    for (; part->row_count < count; part->row_count++) {
        struct engine_row *row = &part->rows[part->row_count];
        if (!take_sized(&left, &row->key) || !take_sized(&left, &row->value))
            return ST_PROTOCOL;
        if (keys_only && row->value.len > 0) {
            row->type = row->value.data[0];
            row->value.len = 0;
        }
    }
    part->more = result.data[0] == MACHINE_MORE;
    return part->more && count == 0 ? ST_PROTOCOL : 0;
}

static int rows_read(struct partitions *x, bool keys_only)
{
    uint64_t total = 0;
    int st = 0;
    for (unsigned i = 0; i < route_count(x->route); i++)
        total += rows_said(route_result(x->route, i));
    x->rows = mem_zalloc((total + 1) * sizeof(*x->rows));
    struct engine_row *at = x->rows;
    for (unsigned i = 0; i < route_count(x->route) && st != ST_PROTOCOL; i++) {
        x->parts[i].rows = at;
        int part_st = part_read(route_result(x->route, i), keys_only, &x->parts[i]);
        x->parts[i].exceeds = part_st == ST_LIMIT;
        st = part_st < 0 ? part_st : st;
        at += x->parts[i].row_count;
    }
    return st;
}

static void on_done(void *owner)
{
    struct scatter *s = owner;
    struct partitions *x = s->asked;
    unsigned count = route_count(x->route);
    int failed = route_layer_failed(x->route), st = 0;
    if (failed >= 0 && !PLANTED(keys_failed_partition_empty)) {
        struct reply_mark mark = reply_mark(s->call->reply);
        route_item_error(x->route, (unsigned)failed, s->call->reply);
        stranded_note_error(s->call->session, s->call->command, errors_said(s->call->reply, mark));
        s->call->errors++;
        scatter_replied(s);
        return;
    }
    if (x->home != SLOT_NO_HOME && x->home != home_of(s->call)) {
        ask(s); /* the route may have renewed the request, for keys that are elsewhere now */
        return;
    }
    s->parts = x->parts = mem_zalloc((count + 1) * sizeof(*x->parts));
    s->part_count = count;
    for (unsigned i = 0; s->counts && i < count; i++) {
        struct slice result = route_result(x->route, i);
        x->parts[i].keys = result.len == 8 ? bytes_get_u64(result.data) : 0;
    }
    if (!s->counts)
        st = rows_read(x, s->ask.keys_only);
    scatter_answered(s, st);
}

/* --- rounds --- */

static void round_free(struct partitions *x)
{
    route_free(x->route);
    free(x->rows);
    free(x->parts);
    *x = (struct partitions){0};
}

/* Only quorum keyspaces have levels. */
static uint8_t level_of(const struct call *c)
{
    return c->front->reach->quorum >> c->db & 1 ? c->level : CLUSTER_LEVEL_DEFAULT;
}

static void add_scan(struct route *r, const struct call *c, const struct call_scan *ask,
                     bool strict)
{
    struct machine_head head = route_layer_head(c->front, MACHINE_SCAN, UINT64_C(1) << c->db);
    struct machine_scan scan = {
        .start = ask->start,
        .end = ask->end,
        .has_start = ask->has_start,
        .has_end = ask->has_end,
        .start_exclusive = ask->start_exclusive,
        .reverse = ask->reverse,
        .keys_only = ask->keys_only,
        .strings_only = ask->strings_only,
        .lost = ask->lost,
        .limit_rows = ask->limit_rows,
        .limit_bytes =
            (ask->limit_bytes & ~UINT64_C(1)) | strict, /* see route/serve/serve_scan.c */
        .has_cursor = ask->has_cursor,
        .cursor = ask->cursor,
    };
    uint8_t dead_max[4]; /* see dead_max_of() in route/serve/serve_scan.c */
    bytes_put_u32(dead_max, ask->dead_max);
    if (ask->dead_max != 0 && !ask->has_end)
        scan.end = slice_make(dead_max, sizeof(dead_max));
    unsigned first = ask->partition < 0 ? 0 : (unsigned)ask->partition;
    unsigned count = ask->partition < 0    ? c->node->partitions
                     : ask->partitions > 1 ? ask->partitions
                                           : 1;
    if (ask->partition < 0 && home_of(c) != SLOT_NO_HOME) {
        first = slot_home_partition(home_of(c));
        count = 1;
    }
    for (unsigned p = first; p < first + count; p++) {
        route_layer_add(r, c->front, p, 1, false, &head, &scan);
        route_last(r)->level = level_of(c);
    }
}

static void add_count(struct route *r, const struct call *c)
{
    struct machine_head head = route_layer_head(c->front, MACHINE_COUNT, UINT64_C(1) << c->db);
    const struct cluster_view *view = c->front->reach->view;
    route_queues(r); /* counting a million keys on disk can outlast cluster-timeout */
    for (unsigned p = 0; p < c->node->partitions; p++)
        if ((home_of(c) == SLOT_NO_HOME || home_of(c) == slot_home(p)) &&
            (!c->session->counts_own || cluster_look_server(c, view, p) == view->self)) {
            route_layer_add(r, c->front, p, 1, false, &head, NULL);
            route_last(r)->level = level_of(c);
        }
}

static void ask(struct scatter *s)
{
    struct call *c = s->call;
    struct partitions *x = s->asked;
    if (x == NULL) {
        x = s->asked = mem_zalloc(sizeof(*x));
        if (!route_layer_known(c)) {
            scatter_replied(s);
            return;
        }
        session_touch_all(c->session, UINT64_C(1) << c->db);
    }
    round_free(x);
    x->home = home_of(c);
    x->route = route_layer_create(c->front);
    if (s->counts)
        add_count(x->route, c);
    else
        add_scan(x->route, c, &s->ask, s->strict);
    if (route_count(x->route) == 0 || route_go(x->route, on_done, s))
        on_done(s);
}

static void release(struct scatter *s)
{
    round_free(s->asked);
    free(s->asked);
    scatter_free(s);
}

const struct scatter_ops scatter_partitions = {.rounds = true, .ask = ask, .release = release};
