/* SCAN, KEYS and LIST: keys of the current database, gathered in batches over call_scan().
 *
 * SCAN walks partition by partition, so that one call looks at few rows of one place; its cursor
 * says where it has got to. Where a partition has few keys, several are asked at once. In a cluster
 * KEYS and LIST walk in the same way, and order the matches at the end: merging on the way would
 * read all other partitions again and again while one has the next keys. They walk a standalone
 * node's shards in the order of keys, and so do all three in a cluster's keyspace with a home.
 *
 * KEYS and LIST see every key that is there all the time exactly once, SCAN at least once
 * (scan_cursors.h says when twice); keys that come or go meanwhile, perhaps. For scripts see
 * eval_keys.c.
 *
 * A SCAN also ends after a number of deleted or expired rows, with its cursor at the last of them.
 * No node could find that row by the cursor's hash, so this needs a node that keeps the key and
 * sees the next call: a standalone node, or a home's leader. Elsewhere the call goes on to a live
 * key or to the end of the partition.
 *
 * KEYS and LIST first try to do with a small part of the node's memory. If that is too little, they
 * measure the reply without keeping it, and gather it again only if it is within the limit.
 *
 * SCAN ... VALUES bytes spares an export a disk read for each key: a string may come as an array of
 * key, value and expiry time. It is a hint, and the client reads what came as a bare key. */
#include <stdlib.h>

#include "admin/range_args.h"
#include "base/glob.h"
#include "base/mem.h"
#include "base/number.h"
#include "base/planted.h"
#include "call/args.h"
#include "call/handlers.h"
#include "call/refusal.h"
#include "command/admin.h"
#include "command/atomic/eval.h"
#include "command/front_state.h"
#include "command/pending.h"
#include "command/scan/scan_cursors.h"
#include "command/session_state.h"
#include "node/shares.h"
#include "ring/slot.h"
#include "route/reach.h"
#include "store/engine_merge.h"
#include "store/engine_page.h"
#include "types/head.h"

#define KEYS_BATCH_ROWS     4096
#define KEYS_MEMORY_PART    16 /* of the node's memory, for a reply that was not measured */
#define TRY_BATCH_PART      4  /* of that, for a batch: collecting and merging copy its rows */
#define MEASURE_BATCH_BYTES (UINT64_C(4) << 20)
#define SCAN_ROWS_DEFAULT   10
#define SCAN_ROWS_MAX       65536 /* of one call, whatever COUNT says */
#define SCAN_DEAD_ROWS_MAX  4096  /* of one batch, unless COUNT is higher */
#define PART_DEAD_ROWS_MIN  64    /* ... but each of its partitions may pass so many */
#define SPAN_GROWTH         16    /* at most, a batch: the next partitions may be fuller */
#define VALUES_SPAN_MAX     4 /* partitions at once: each gives its first value, however large */
#define BATCH_BYTES_MAX     (UINT64_C(64) << 20)
#define BULK_HEADER_MAX     32  /* $, a length and two line ends */
#define PREFIX_BYTES_MAX    256 /* of a pattern, as the bounds of each partition's scan */
#define ANY_TYPE            (-1)
#define UNKNOWN_TYPE        256 /* no key has it */

enum pass { PASS_GATHER, PASS_TRY, PASS_MEASURE };

/* What a call has gathered so far: its c->state, one block that grows. `bytes` holds the keys as
 * they are replied, and behind them the key where the next batch goes on. */
struct gather {
    struct slice pattern;
    int type;     /* record_type() of the keys that are wanted, or ANY_TYPE */
    bool match;   /* against the pattern */
    bool driving; /* drive() is at it: it goes on, not the callback */
    bool arrived, finished;

    enum pass pass;
    uint64_t try_bytes, measured_bytes;
    bool unmerged; /* KEYS walks partition by partition */

    bool scan;          /* SCAN's, else that of KEYS or LIST */
    uint64_t rows_left; /* to look at */
    uint64_t batch_rows;
    bool met_dead;         /* a batch has ended at its limit of dead rows */
    uint64_t values_bytes; /* left for values in the reply; 0: the batch has only keys */
    uint64_t seek;   /* rows up to the key with this hash were seen in an earlier call; 0: none */
    bool home;       /* SCAN with the cursors of a home */
    uint64_t cursor; /* the next batch asks the home's leader for its key; 0: none */
    unsigned partition;
    unsigned span; /* partitions asked at once */
    bool has_key;  /* go on behind the key at bytes[len] */
    bool at_dead;  /* its row is deleted or expired */
    size_t key_len;

    uint64_t count;
    size_t len, cap;
    uint8_t bytes[];
};

static struct gather *gather_of(struct call *c)
{
    return c->state;
}

static struct gather *gather_begin(struct call *c)
{
    struct gather *g = mem_zalloc(sizeof(*g));
    g->type = ANY_TYPE;
    g->rows_left = UINT64_MAX;
    g->batch_rows = KEYS_BATCH_ROWS;
    free(c->state);
    c->state = g;
    return g;
}

/* Room for `bytes` behind what is gathered; the block may move. */
static struct gather *gather_reserve(struct call *c, size_t bytes)
{
    struct gather *g = gather_of(c);
    return call_state_reserve(c, sizeof(*g), &g->cap, g->len + bytes);
}

static void gather_text(struct call *c, struct slice text)
{
    struct gather *g = gather_reserve(c, text.len);
    memcpy(g->bytes + g->len, text.data, text.len);
    g->len += text.len;
}

static void gather_bulk(struct call *c, struct slice bulk)
{
    struct gather *g = gather_reserve(c, bulk.len + BULK_HEADER_MAX);
    uint8_t *to = g->bytes + g->len;
    *to++ = '$';
    to += number_format_u64((char *)to, bulk.len);
    *to++ = '\r';
    *to++ = '\n';
    if (bulk.len > 0)
        memcpy(to, bulk.data, bulk.len);
    to += bulk.len;
    *to++ = '\r';
    *to++ = '\n';
    g->len = (size_t)(to - g->bytes);
}

static void gather_add(struct call *c, const struct engine_row *row)
{
    struct gather *g = gather_of(c);
    g->count++;
    if (row->type != 0 || row->value.len >= g->values_bytes) {
        gather_bulk(c, row->key);
        return;
    }
    char number[NUMBER_TEXT_MAX];
    int64_t expiry = row->expire_ms != 0 ? (int64_t)row->expire_ms : -1;
    g->values_bytes -= row->value.len;
    gather_text(c, slice_str("*3\r\n"));
    gather_bulk(c, row->key);
    gather_bulk(c, row->value);
    gather_text(c, slice_str(":"));
    gather_text(c, slice_make(number, number_format_i64(number, expiry)));
    gather_text(c, slice_str("\r\n"));
}

static void gather_go_on_behind(struct call *c, struct slice key)
{
    struct gather *g = gather_reserve(c, key.len);
    if (key.len > 0)
        memcpy(g->bytes + g->len, key.data, key.len);
    g->key_len = key.len;
    g->has_key = true;
}

struct run { /* of gathered keys in ascending order */
    struct merge_source source;
    const uint8_t *at, *end;
};

/* The key of what gather_bulk() has written at `at`. */
static struct slice bulk_key(const uint8_t *at)
{
    size_t len = 0;
    for (at++; *at != '\r'; at++)
        len = len * 10 + (size_t)(*at - '0');
    return slice_make(at + 2, len);
}

static const uint8_t *bulk_end(struct slice key)
{
    return key.data + key.len + 2;
}

/* Each partition's keys are in order, so there are no more runs than partitions. */
static void reply_merged(struct call *c)
{
    const struct gather *g = gather_of(c);
    MEM_AUTO struct run *runs = mem_alloc(c->node->partitions * sizeof(*runs));
    struct merge merge = {0};
    struct slice last = {0};
    for (const uint8_t *at = g->bytes; at < g->bytes + g->len;) {
        struct slice key = bulk_key(at);
        if (merge.count == 0 ||
            (slice_compare(key, last) < 0 && merge.count < c->node->partitions)) {
            runs[merge.count] = (struct run){.source.key = key, .at = at};
            merge_push(&merge, &runs[merge.count].source);
        }
        runs[merge.count - 1].end = at = bulk_end(key);
        last = key;
    }
    for (struct merge_source *top; (top = merge_top(&merge)) != NULL;) {
        struct run *run = container_of(top, struct run, source);
        const uint8_t *next = bulk_end(top->key);
        reply_raw(c->reply, run->at, (size_t)(next - run->at));
        run->at = next;
        if (next == run->end) {
            merge_drop_top(&merge);
        } else {
            top->key = bulk_key(next);
            merge_sift(&merge);
        }
    }
    merge_done(&merge);
}

static void gather_reply(struct call *c)
{
    const struct gather *g = gather_of(c);
    reply_array(c, g->count);
    if (g->unmerged)
        reply_merged(c);
    else
        reply_raw(c->reply, g->bytes, g->len);
}

/* --- batches --- */

static void on_rows(struct call *c, int st, const struct call_rows *rows);
static void scan_reply(struct call *c);

static bool has_home(const struct call *c)
{
    return c->front->clustered && c->front->homes[c->db] != SLOT_NO_HOME;
}

static struct call_scan next_batch(const struct call *c, const struct gather *g)
{
    unsigned partitions = c->node->partitions;
    uint64_t rows = g->seek == 0     ? g->rows_left
                    : g->cursor != 0 ? g->rows_left + 1
                                     : KEYS_BATCH_ROWS;
    struct call_scan scan = {
        .start = slice_make(g->bytes + g->len, g->has_key ? g->key_len : 0),
        .has_start = g->has_key,
        .start_exclusive = g->has_key,
        .keys_only = g->values_bytes == 0,
        .limit_rows = g->batch_rows < rows ? g->batch_rows : rows,
        .limit_bytes = g->values_bytes != 0 ? g->values_bytes : BATCH_BYTES_MAX,
        .held_bytes = g->len,
        .partition = -1,
        .has_cursor = g->home,
        .cursor = g->cursor,
    };
    if (g->pass == PASS_TRY)
        scan.limit_bytes = g->try_bytes / TRY_BATCH_PART / c->node->shards;
    else if (g->pass == PASS_MEASURE)
        scan.limit_bytes = MEASURE_BATCH_BYTES;
    if (g->unmerged || (g->scan && !g->home)) {
        scan.partition = (int)g->partition;
        scan.partitions = g->span < partitions - g->partition ? g->span : partitions - g->partition;
        scan.limit_bytes /= scan.partitions;
    }
    if (g->scan && !g->met_dead && (g->seek == 0 || g->cursor != 0)) {
        uint64_t dead = g->rows_left > SCAN_DEAD_ROWS_MAX ? g->rows_left : SCAN_DEAD_ROWS_MAX;
        dead /= scan.partitions > 1 ? scan.partitions : 1;
        scan.dead_max = dead > PART_DEAD_ROWS_MIN ? (uint32_t)dead : PART_DEAD_ROWS_MIN;
    }
    return scan;
}

/* KEYS reads only the keys that begin as its pattern does. The scan borrows *end. */
static void bound_by_prefix(struct call_scan *scan, struct slice pattern, struct buffer *end)
{
    pattern.len = pattern.len < PREFIX_BYTES_MAX ? pattern.len : PREFIX_BYTES_MAX;
    struct slice prefix = glob_prefix(pattern);
    if (!scan->has_start) {
        scan->start = prefix;
        scan->has_start = prefix.len > 0;
    }
    scan->has_end = prefix_end(prefix, end);
    scan->end = buffer_slice(end);
}

/* Scans batch after batch. Where call_scan() answers at once, this loop goes on with the next one,
 * not the callback inside it, so the stack stays flat. */
static void drive(struct call *c)
{
    BUFFER_AUTO struct buffer end = {0};
    gather_of(c)->driving = true;
    do {
        struct gather *g = gather_of(c);
        g->arrived = false;
        if (c->front->clustered) /* rows that other nodes send lack the expiry time */
            g->values_bytes = 0;
        struct call_scan scan = next_batch(c, g);
        if (!g->scan)
            bound_by_prefix(&scan, g->pattern, &end);
        call_scan(c, &scan, on_rows);
    } while (gather_of(c)->arrived && !gather_of(c)->finished);
    gather_of(c)->driving = false;
}

/* KEYS starts at the first key. Frees what was gathered, so the block may move. */
static void begin_pass(struct call *c, enum pass pass)
{
    struct gather *g = mem_dup(c->state, sizeof(*g));
    free(c->state);
    c->state = g;
    g->cap = g->key_len = 0;
    g->pass = pass;
    g->unmerged = c->front->clustered ? !has_home(c) : pass == PASS_MEASURE;
    g->has_key = false;
    g->measured_bytes = g->count = g->len = g->partition = 0;
    g->span = 1;
    g->batch_rows = KEYS_BATCH_ROWS;
}

/* Everything was gathered, or enough. */
static void finish(struct call *c)
{
    if (gather_of(c)->pass == PASS_MEASURE) {
        begin_pass(c, PASS_GATHER);
        return;
    }
    gather_of(c)->finished = true;
    gather_of(c)->scan ? scan_reply(c) : gather_reply(c);
}

/* As many partitions as are likely to have the rows that are left to look at. */
static unsigned next_span(const struct gather *g, uint64_t found)
{
    uint64_t rows = g->scan ? g->rows_left : g->batch_rows / 2; /* what exceeds a batch is lost */
    uint64_t span = found == 0 ? UINT16_MAX : 1 + rows * g->span / found;
    unsigned most = g->values_bytes != 0 ? VALUES_SPAN_MAX : g->span * SPAN_GROWTH;
    return span < most ? (unsigned)span : most;
}

/* Where the next batch begins; false: nowhere. */
static bool advance(struct call *c, const struct call_rows *rows)
{
    struct gather *g = gather_of(c);
    if (rows->more) {
        g->partition = g->home ? 0 : rows->partition;
        g->span = 1;
        g->at_dead = rows->rows[rows->count - 1].type == ENGINE_ROW_DEAD;
        gather_go_on_behind(c, rows->rows[rows->count - 1].key);
        return true;
    }
    bool rest = g->has_key; /* of a partition: it says nothing about the size of the next ones */
    g->has_key = false;
    if (g->scan && g->seek != 0) { /* the key is gone: the partition once more */
        g->seek = 0;
        return true;
    }
    g->partition = g->home ? c->node->partitions : rows->partition + 1;
    g->span = rest || g->pass == PASS_MEASURE ? 1 : next_span(g, rows->count);
    return (g->scan || g->unmerged) && g->partition < c->node->partitions;
}

/* How many of the rows, from the first on, an earlier call has seen. */
static uint64_t skip_seen(struct call *c, const struct call_rows *rows)
{
    struct gather *g = gather_of(c);
    uint64_t i = 0;
    while (g->seek != 0 && i < rows->count)
        if (scan_key_hash(g->home ? 1 : c->node->partitions, rows->rows[i++].key) == g->seek)
            g->seek = 0;
    if (g->cursor != 0 && (g->seek != 0 || i > 1))
        metrics_add(&c->node->metrics[c->shard->id].scan_cursors_evicted, 1);
    g->cursor = 0;
    return i;
}

/* Takes no more than are left to look at; *rows ends there. */
static void take_rows(struct call *c, struct call_rows *rows)
{
    struct slice pattern = gather_of(c)->pattern;
    bool match = gather_of(c)->match;
    int type = gather_of(c)->type;
    uint64_t i = skip_seen(c, rows);
    /* A home's leader keeps the last key of a batch, so the call must end with a whole one. */
    bool takes = !gather_of(c)->home || rows->count - i <= gather_of(c)->rows_left;
    for (; takes && i < rows->count && gather_of(c)->rows_left > 0; i++) {
        const struct engine_row *row = &rows->rows[i];
        if (row->type == ENGINE_ROW_DEAD) {
            gather_of(c)->met_dead = true;
            continue;
        }
        if ((type == ANY_TYPE || type == row->type) &&
            (!match || glob_match(pattern, row->key, false)))
            gather_add(c, row);
        gather_of(c)->rows_left--;
    }
    rows->more |= i < rows->count;
    rows->count = i;
}

/* Whether the call has looked at enough rows, and a cursor can name the place behind them. */
static bool has_enough(struct call *c)
{
    const struct gather *g = gather_of(c);
    if (!g->met_dead || g->rows_left == 0)
        return g->rows_left == 0;
    if (!g->has_key || !g->at_dead)
        return true;
    return (g->home || !c->front->clustered) && g->key_len <= SCAN_CURSORS_KEY_BYTES;
}

static void on_rows(struct call *c, int st, const struct call_rows *rows)
{
    struct gather *g = gather_of(c);
    g->arrived = true;
    if (g->scan && g->home != has_home(c)) { /* the layout has changed: start again */
        g->home = !g->home;
        g->has_key = g->met_dead = false;
        g->seek = g->cursor = g->partition = 0;
    } else if (st == 0 && g->unmerged && has_home(c)) { /* likewise */
        begin_pass(c, g->pass);
    } else if (st == ST_LIMIT && g->span > 1) {
        g->span = 1;
    } else if (st == ST_LIMIT && g->pass == PASS_TRY) {
        begin_pass(c, PASS_MEASURE);
    } else if (st == ST_LIMIT && g->values_bytes != 0) {
        g->values_bytes = 0;
    } else if (st == ST_LIMIT && g->batch_rows > 1) {
        g->batch_rows /= 2; /* long keys: fewer at a time */
    } else if (st < 0) {
        g->finished = true;
        reply_scan_error(c, st);
    } else {
        struct call_rows taken = *rows;
        take_rows(c, &taken);
        g = gather_of(c);
        if (g->pass == PASS_MEASURE) {
            g->measured_bytes += g->len;
            g->len = 0;
        }
        if (!g->scan && g->measured_bytes + g->len > shares_limit(c->node, SHARE_KEYS_REPLY)) {
            g->finished = true;
            reply_scan_error(c, ST_LIMIT);
        } else if (!advance(c, &taken) || has_enough(c)) {
            finish(c);
        } else if (gather_of(c)->pass == PASS_TRY && gather_of(c)->len > gather_of(c)->try_bytes) {
            begin_pass(c, PASS_MEASURE);
        }
    }
    if (!gather_of(c)->driving && !gather_of(c)->finished)
        drive(c);
}

/* --- KEYS, LIST --- */

static void keys_by_pattern(struct call *c, struct slice pattern)
{
    struct gather *g = gather_begin(c);
    g->pattern = pattern;
    g->match = !glob_is_all(pattern);
    uint64_t bytes =
        __atomic_load_n(&c->node->large.memory_bytes, __ATOMIC_RELAXED) / KEYS_MEMORY_PART;
    uint64_t bytes_max = shares_limit(c->node, SHARE_KEYS_REPLY);
    g->try_bytes = bytes < bytes_max ? bytes : bytes_max;
    begin_pass(c, bytes != 0 ? PASS_TRY : PASS_GATHER);
    drive(c);
}

void cmd_keys(struct call *c)
{
    if (c->in_script)
        eval_keys(c, call_arg(c, 1));
    else
        keys_by_pattern(c, call_arg(c, 1));
}

void cmd_list(struct call *c)
{
    if (c->argc > 2)
        reply_arity_error(c);
    else
        keys_by_pattern(c, c->argc == 2 ? call_arg(c, 1) : slice_str("*"));
}

/* --- SCAN --- */

static void scan_reply(struct call *c)
{
    const struct gather *g = gather_of(c);
    uint64_t next = 0;
    if (g->partition < c->node->partitions) {
        struct slice key = slice_make(g->bytes + g->len, g->key_len);
        struct scan_position position = {.db = c->db, .partition = g->partition};
        if (g->has_key)
            position.key_hash = scan_key_hash(c->node->partitions, key);
        next = g->home ? scan_cursor_of_home(c->db, key)
                       : scan_cursor_write(c->node->partitions, &position);
        if (g->has_key && g->at_dead)
            scan_cursors_keep_dead(scan_cursors_of(c->front), next, key);
        else if (g->has_key)
            scan_cursors_keep(scan_cursors_of(c->front), next, key);
    }
    reply_cursor(c, next);
    gather_reply(c);
}

struct scan_options {
    uint64_t rows, values_bytes;
    struct slice pattern;
    bool match;
    int type;
};

static int type_named(struct slice name)
{
    for (int type = 0; type <= TYPE_ETCD; type++)
        if (slice_is_word(name, head_type_name(type)))
            return type;
    return UNKNOWN_TYPE;
}

static bool parse_scan_options(struct call *c, struct scan_options *o)
{
    for (int i = 2; i < c->argc; i += 2) {
        bool value = i + 1 < c->argc;
        int64_t count;
        if (value && call_arg_is(c, i, "count")) {
            if (!call_arg_i64(c, i + 1, &count))
                return false;
            if (count < 1) {
                reply_syntax_error(c);
                return false;
            }
            o->rows = count < SCAN_ROWS_MAX || c->in_script ? (uint64_t)count : SCAN_ROWS_MAX;
        } else if (value && call_arg_is(c, i, "match")) {
            o->pattern = call_arg(c, i + 1);
            o->match = !glob_is_all(o->pattern);
        } else if (value && call_arg_is(c, i, "values")) {
            if (!call_arg_range(c, i + 1, 0, BATCH_BYTES_MAX,
                                "ERR VALUES takes a number of bytes, up to 64 MiB", &count))
                return false;
            o->values_bytes = (uint64_t)count;
        } else if (value && call_arg_is(c, i, "type")) {
            o->type = type_named(call_arg(c, i + 1));
        } else {
            reply_syntax_error(c);
            return false;
        }
    }
    return true;
}

void cmd_scan(struct call *c)
{
    uint64_t cursor;
    struct scan_options options = {.rows = SCAN_ROWS_DEFAULT, .type = ANY_TYPE};
    if (!call_arg_cursor(c, 1, &cursor) || !parse_scan_options(c, &options))
        return;
    struct scan_position position = {0};
    if (cursor != 0 && c->in_script && c->script != NULL) {
        call_refuse(c, REFUSAL_UNAVAILABLE,
                    "ERR SCAN in a script begins at 0, and answers all keys at once");
        return;
    }
    bool continues = cursor != 0 && !c->in_script;
    if (continues && scan_cursor_read(c->node->partitions, cursor, &position) < 0) {
        reply_error(c,
                    "ERR cursor %llu is unknown or was dropped for newer ones; start again from 0",
                    (unsigned long long)cursor);
        return;
    }
    if (continues && position.db != c->db) {
        reply_error(c, "ERR cursor %llu belongs to a scan of another database; start again from 0",
                    (unsigned long long)cursor);
        return;
    }
    if (options.type == UNKNOWN_TYPE) {
        reply_cursor(c, 0);
        reply_array(c, 0);
        return;
    }
    if (c->in_script) {
        eval_scan(c, options.match ? options.pattern : slice_str("*"), options.type, cursor,
                  options.rows);
        return;
    }
    struct gather *g = gather_begin(c);
    g->scan = true;
    g->span = 1;
    g->pattern = options.pattern;
    g->match = options.match;
    g->type = options.type;
    g->rows_left = options.rows;
    if (c->session->unrestricted) /* else each read is checked, or goes to the audit log */
        g->values_bytes = options.values_bytes;
    g->home = has_home(c);
    if (PLANTED(reroute_cursor_survives) && position.home && !g->home)
        position.partition =
            position.key_hash % c->node->partitions; /* as a spread cursor has it */
    else if (position.home != g->home)
        position = (struct scan_position){0};
    g->partition = position.partition;
    g->seek = position.key_hash;
    struct buffer *key = call_scratch(c);
    if (position.key_hash != 0 && scan_cursors_find(scan_cursors_of(c->front), cursor, key)) {
        g->seek = 0;
        gather_go_on_behind(c, buffer_slice(key));
    } else if (position.home) {
        g->cursor = cursor;
    } else if (position.key_hash != 0) {
        metrics_add(&c->node->metrics[c->shard->id].scan_cursors_evicted, 1);
    }
    drive(c);
}
