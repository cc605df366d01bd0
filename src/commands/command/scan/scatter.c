#include "command/scan/scatter.h"

#include <stdlib.h>

#include "base/mem.h"
#include "command/atomic/watch.h"
#include "command/dispatch.h"
#include "command/pending.h"
#include "command/relay_ops.h"
#include "command/stats/timing.h"
#include "ring/slot.h"
#include "store/engine_page.h"

#define ROUND_ROWS_SPARE 8          /* asked for beside a part's share of the limit */
#define HOME_ROUND_ROWS  4096       /* a home is the only part */
#define HOME_SMALL_BYTES (1u << 20) /* after a round with less, a home is asked for more rows */
#define HOME_ROUND_BYTES (4u << 20) /* a round's rows come in one message */
#define GUESS_ROW_BYTES  256
#define GUESS_ROWS_MAX   4096
#define ROOM_GROWTH      16
#define FREE_PART        4  /* of the free budget: so many rows fit with their copies */
#define STEP_KEYS        16 /* after the values of all next keys were too long */
#define RESTARTS_MAX     4

struct scatter_kept {
    struct scatter_kept *next;
    uint8_t bytes[];
};

void scatter_free(struct scatter *s)
{
    for (struct scatter_kept *k; (k = s->kept) != NULL;) {
        s->kept = k->next;
        free(k);
    }
    free(s->rows);
    buffer_free(&s->next_end);
    free((void *)s->start.data);
    free((void *)s->end.data);
    free(s);
}

/* --- room --- */

static uint64_t lower(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static bool has_home(const struct call *c)
{
    return c->front->homes[c->db] != SLOT_NO_HOME;
}

static unsigned parts_asked(const struct scatter *s)
{
    if (s->rest.partition >= 0)
        return s->rest.partitions > 1 ? s->rest.partitions : 1;
    if (!s->ops->rounds)
        return s->call->node->shards;
    return has_home(s->call) ? 1 : s->call->node->partitions;
}

static uint64_t reply_bytes_max(const struct scatter *s)
{
    return large_reply_bytes_max(s->call->node, s->ops->rounds);
}

static uint64_t room_bytes_max(const struct scatter *s)
{
    uint64_t bytes = s->rest.limit_bytes;
    if (!s->ops->rounds || s->rest.partition >= 0)
        bytes *= parts_asked(s);
    else if (has_home(s->call))
        bytes = lower(bytes, HOME_ROUND_BYTES);
    return lower(bytes, reply_bytes_max(s));
}

static uint64_t kept_bytes(const struct scatter *s)
{
    return s->row_bytes + s->row_count * sizeof(*s->rows);
}

static struct command_stats *stats_of(const struct scatter *s)
{
    return &s->call->front->stats[s->call->command->id];
}

static uint64_t round_bytes(const struct scatter *s)
{
    uint64_t bytes = 0;
    for (const struct scatter_part *p = s->parts; p < s->parts + s->part_count; p++)
        for (uint64_t i = 0; i < p->row_count; i++)
            bytes += sizeof(*p->rows) + p->rows[i].key.len + p->rows[i].value.len;
    return bytes;
}

static uint64_t room_guess(const struct scatter *s, uint64_t recent_bytes)
{
    uint64_t rows = lower(lower(s->round_rows, s->rest.limit_rows), GUESS_ROWS_MAX);
    uint64_t bytes = lower(rows * parts_asked(s), GUESS_ROWS_MAX) * GUESS_ROW_BYTES;
    return lower(bytes + recent_bytes * 3 / 2, room_bytes_max(s));
}

/* This scan may be shorter than the recent ones. It tries that before it waits for their size. */
static uint64_t room_first(const struct scatter *s)
{
    const struct budget *b = &s->call->node->large.budget;
    uint64_t recent = stats_of(s)->reply_bytes, guess = room_guess(s, recent);
    if (!budget_is_tight(b) ||
        guess <= budget_free(b, metrics_read(&b->bytes[BUDGET_RESERVED])) / FREE_PART)
        return guess;
    return room_guess(s, lower(recent, budget_share(b)));
}

static void room_grow(struct scatter *s)
{
    uint64_t guess = room_guess(s, stats_of(s)->reply_bytes);
    s->room_bytes =
        guess > 2 * s->room_bytes ? guess : lower(s->room_bytes * ROOM_GROWTH, room_bytes_max(s));
    if (s->rest.held_bytes + kept_bytes(s) == 0) /* unused room would only keep others out */
        session_budget_reserve(s->call->session, round_bytes(s));
}

/* Whether the scan can find its next keys before it reads their values. */
static bool may_alternate(const struct scatter *s)
{
    return s->rest.partition < 0 && !s->ask.keys_only && !s->rest.lost && parts_asked(s) > 1 &&
           s->ask.limit_bytes < s->rest.limit_bytes;
}

/* Divides the room that the other parts have left among those that exceeded their share. Returns
 * false if that gains too little. */
static bool widen_share(struct scatter *s)
{
    unsigned count = 0;
    for (unsigned i = 0; i < s->part_count; i++)
        count += s->parts[i].exceeds;
    if (count == 0 || (s->wide_bytes != 0 && count >= s->wide_parts))
        return false;
    uint64_t left = s->room_bytes - lower(round_bytes(s), s->room_bytes);
    s->wide_parts = count;
    s->wide_bytes = lower(left / count, s->rest.limit_bytes);
    return s->wide_bytes > s->ask.limit_bytes * (s->room_bytes < room_bytes_max(s) ? 2 : 1);
}

/* A part's rows have exceeded their share. Returns false if no other round can help. */
static bool plan_retry(struct scatter *s)
{
    if (widen_share(s))
        return true;
    s->wide_bytes = 0;
    if (s->room_bytes < room_bytes_max(s)) {
        room_grow(s);
    } else if (s->step == SCATTER_THEIR_VALUES) {
        s->step = SCATTER_NEXT_KEYS;
        s->next_keys = lower(s->next_keys / 2, STEP_KEYS);
        return s->next_keys > 0;
    } else if (may_alternate(s)) {
        s->step = SCATTER_NEXT_KEYS;
        s->next_keys = s->rest.limit_rows - s->row_count;
    } else {
        bool is_final =
            !s->ops->rounds && (parts_asked(s) == 1 || s->ask.limit_bytes == s->rest.limit_bytes);
        s->round_rows = lower(s->ask.limit_rows, s->ask.limit_bytes / sizeof(*s->rows) + 2) / 2;
        return !is_final && s->rest.partitions <= 1 && s->round_rows > 0;
    }
    return true;
}

static void plan_round(struct scatter *s)
{
    struct call_scan *ask = &s->ask;
    *ask = s->rest;
    ask->limit_rows = lower(s->round_rows, s->rest.limit_rows - s->row_count);
    unsigned parts = s->step == SCATTER_THEIR_VALUES ? s->next_parts : parts_asked(s);
    CHECK(parts > 0);
    ask->limit_bytes = s->wide_bytes != 0 ? s->wide_bytes : s->room_bytes / parts;
    if (s->step != SCATTER_ROWS)
        ask->limit_rows = lower(ask->limit_rows, s->next_keys);
    ask->keys_only |= s->step == SCATTER_NEXT_KEYS;
    s->keyspace = node_keyspace(s->call->node, s->call->db);
    s->strict = s->room_bytes < room_bytes_max(s) || may_alternate(s);
    if (s->step != SCATTER_THEIR_VALUES)
        return;
    s->strict = s->next_keys > 1;
    if (ask->reverse) {
        ask->start = buffer_slice(&s->next_end);
        ask->has_start = true;
        ask->start_exclusive = false;
    } else {
        ask->end = buffer_slice(&s->next_end);
        ask->has_end = true;
    }
}

/* --- rows of a round --- */

static void take_row(struct scatter *s, struct scatter_part *p)
{
    const struct engine_row *row = &p->rows[p->next++];
    s->rows[s->row_count++] = *row;
    s->row_bytes += row->key.len + row->value.len;
}

static bool part_before(const struct scatter *s, const struct scatter_part *a,
                        const struct scatter_part *b)
{
    int order = slice_compare(a->rows[a->next].key, b->rows[b->next].key);
    return s->ask.reverse ? order > 0 : order < 0;
}

/* Puts the part at `i` of a heap of parts, by their next rows, where it belongs. */
static void sift_down(const struct scatter *s, struct scatter_part **heap, unsigned count,
                      unsigned i)
{
    struct scatter_part *p = heap[i];
    for (unsigned child; (child = 2 * i + 1) < count; i = child) {
        if (child + 1 < count && part_before(s, heap[child + 1], heap[child]))
            child++;
        if (!part_before(s, heap[child], p))
            break;
        heap[i] = heap[child];
    }
    heap[i] = p;
}

/* The parts' rows in the order of their keys, until one part has no more here, but has more there:
 * rows of others may lie behind those. false: so there has to be another round. */
static bool merge(struct scatter *s, uint64_t limit_rows)
{
    MEM_AUTO struct scatter_part **heap = mem_alloc(s->part_count * sizeof(struct scatter_part *));
    unsigned count = 0;
    for (unsigned i = 0; i < s->part_count; i++)
        if (s->parts[i].row_count > 0)
            heap[count++] = &s->parts[i];
    for (unsigned i = count / 2; i-- > 0;)
        sift_down(s, heap, count, i);
    while (count > 0 && s->row_count < limit_rows) {
        struct scatter_part *p = heap[0];
        take_row(s, p);
        if (p->next == p->row_count && p->more)
            break;
        if (p->next == p->row_count)
            heap[0] = heap[--count];
        if (count > 0)
            sift_down(s, heap, count, 0);
    }
    s->more = count > 0;
    return count == 0 || s->row_count == limit_rows ||
           s->rows[s->row_count - 1].type == ENGINE_ROW_DEAD;
}

/* Of parts that are partitions, one behind the other. */
static bool take_in_order(struct scatter *s)
{
    for (unsigned i = 0; i < s->part_count && s->row_count < s->rest.limit_rows && !s->more; i++) {
        struct scatter_part *p = &s->parts[i];
        while (p->next < p->row_count && s->row_count < s->rest.limit_rows)
            take_row(s, p);
        s->more = p->more || p->next < p->row_count;
        s->partition = (unsigned)s->ask.partition + i;
    }
    return true;
}

static void rows_reserve(struct scatter *s)
{
    uint64_t found = 0, left = s->rest.limit_rows - s->row_count;
    for (unsigned i = 0; i < s->part_count; i++)
        found += s->parts[i].row_count;
    uint64_t rows = s->row_count + (found < left ? found : left);
    s->rows = mem_realloc(s->rows, (rows + 1) * sizeof(*s->rows));
}

/* The rows from `first` on get bytes of their own: the next round ends their part's. */
static void rows_keep(struct scatter *s, uint64_t first, uint64_t bytes)
{
    struct scatter_kept *k = mem_alloc(sizeof(*k) + bytes);
    uint8_t *to = k->bytes;
    for (struct engine_row *row = s->rows + first; row < s->rows + s->row_count; row++) {
        struct slice *both[] = {&row->key, &row->value};
        for (unsigned i = 0; i < 2; i++) {
            if (both[i]->len > 0)
                memcpy(to, both[i]->data, both[i]->len);
            both[i]->data = to;
            to += both[i]->len;
        }
    }
    k->next = s->kept;
    s->kept = k;
}

/* The next round begins behind the last row. */
static void go_on_behind(struct scatter *s)
{
    struct slice last = s->rows[s->row_count - 1].key;
    if (s->ask.reverse) {
        s->rest.end = last; /* excluded, as ends are */
        s->rest.has_end = true;
    } else {
        s->rest.start = last;
        s->rest.has_start = s->rest.start_exclusive = true;
    }
}

/* --- the end --- */

static void reply_count(struct scatter *s, struct call *c)
{
    uint64_t keys = 0, expiring = 0;
    for (unsigned i = 0; i < s->part_count && s->st == 0; i++) {
        keys += s->parts[i].keys;
        expiring += s->parts[i].keys_expiring;
    }
    s->then_count(c, s->st, keys, expiring);
}

static void reply_rows(struct scatter *s, struct call *c, const struct call_rows *rows)
{
    for (uint64_t i = 0; unlikely(c->session->versions_absent > 0) && i < rows->count; i++)
        if (rows->rows[i].type != ENGINE_ROW_DEAD)
            watch_seen(c->session, c->db, rows->rows[i].key);
    s->then_scan(c, s->st, rows);
}

static void end(struct scatter *s, const struct call_rows *rows)
{
    struct call *c = s->call;
    bool resumes = c->suspended;
    c->suspended = false;
    c->pending->cancel = NULL;
    c->pending->impl = NULL;
    if (s->counts && !s->replied)
        reply_count(s, c);
    else if (!s->replied)
        reply_rows(s, c, rows); /* it may begin another one */
    s->call = NULL;
    s->ops->release(s);
    if (resumes && !c->suspended)
        dispatch_resumed(c->session);
}

/* Bounds the next round by the keys that this one has found. Returns false if there are none. */
static bool take_next_keys(struct scatter *s)
{
    uint64_t rows = s->row_count, bytes = s->row_bytes;
    merge(s, lower(rows + s->next_keys, s->rest.limit_rows));
    if (s->row_count == rows)
        return false;
    buffer_clear(&s->next_end);
    buffer_append_slice(&s->next_end, s->rows[s->row_count - 1].key);
    if (!s->ask.reverse)
        buffer_append_u8(&s->next_end, 0);
    s->next_keys = s->row_count - rows;
    s->next_parts = 0;
    for (unsigned i = 0; i < s->part_count; i++)
        s->next_parts += s->parts[i].next > 0;
    s->row_count = rows;
    s->row_bytes = bytes;
    s->step = SCATTER_THEIR_VALUES;
    return true;
}

/* Adds what a round has found to the rows. false: there has to be another one. */
static bool take_rows(struct scatter *s)
{
    bool in_order = s->ask.partitions > 1, again = s->ops->rounds && !in_order;
    if (s->st < 0)
        return s->st != ST_LIMIT || !plan_retry(s);
    uint64_t rows = s->row_count, bytes = s->row_bytes;
    s->wide_bytes = 0;
    rows_reserve(s);
    if (s->step == SCATTER_NEXT_KEYS)
        return !take_next_keys(s);
    bool over = in_order ? take_in_order(s) : merge(s, s->rest.limit_rows);
    if ((again && s->row_bytes > s->rest.limit_bytes) ||
        (s->row_count > 1 && kept_bytes(s) > reply_bytes_max(s))) {
        s->st = ST_LIMIT;
        return true;
    }
    if (s->step == SCATTER_THEIR_VALUES) {
        s->step = SCATTER_NEXT_KEYS;
        if (s->next_keys == s->rest.limit_rows && rows == 0 && s->row_count < s->next_keys &&
            s->restarts++ < RESTARTS_MAX) { /* keys have gone: the bound was too near */
            s->row_count = s->row_bytes = 0;
            return false;
        }
        s->next_keys *= s->row_bytes - bytes < s->room_bytes / 8 ? 2 : 1;
        s->more = over = s->row_count == s->rest.limit_rows;
    }
    if (!over && s->row_count > rows) {
        rows_keep(s, rows, s->row_bytes - bytes);
        go_on_behind(s);
        if (has_home(s->call) && s->row_bytes - bytes < HOME_SMALL_BYTES &&
            s->round_rows * 2 <= HOME_ROUND_ROWS)
            s->round_rows *= 2;
    }
    return over;
}

/* The round is answered. false: there has to be another one. */
static bool take(struct scatter *s)
{
    struct call_rows rows = {0};
    const struct scatter_part *only = s->parts;
    if (s->counts || s->replied) {
        end(s, &rows);
        return true;
    }
    if (s->st == 0) /* for room_guess() */
        command_stats_replied(stats_of(s), lower(round_bytes(s), s->room_bytes));
    if (s->st == 0 && s->part_count == 1 && !s->ops->rounds) { /* it has all: no copy */
        rows = (struct call_rows){only->rows, only->row_count, only->more, s->partition};
    } else {
        if (!take_rows(s))
            return false;
        if (s->st == 0)
            rows = (struct call_rows){s->rows, s->row_count, s->more, s->partition};
    }
    end(s, &rows);
    return true;
}

/* --- rounds --- */

static void on_room(struct call *c);

/* false: it waits for room or an answer; else it is over. */
static bool run(struct scatter *s)
{
    do {
        uint64_t bytes = s->rest.held_bytes + kept_bytes(s) + s->room_bytes;
        if (!session_budget_claim(s->call->session, bytes, on_room))
            return false;
        if (!s->counts)
            plan_round(s);
        s->answered = false;
        s->asking = true;
        s->ops->ask(s);
        s->asking = false;
        if (!s->answered)
            return false;
    } while (!take(s));
    return true;
}

static void on_room(struct call *c)
{
    run(c->pending->impl);
}

static void answered(struct scatter *s)
{
    s->answered = true;
    if (!s->asking && !take(s))
        run(s);
}

void scatter_answered(struct scatter *s, int st)
{
    s->st = st;
    answered(s);
}

void scatter_replied(struct scatter *s)
{
    s->replied = true;
    answered(s);
}

/* --- the beginning --- */

static void on_cancel(struct call *c)
{
    struct scatter *s = c->pending->impl;
    s->call = NULL;
    s->asked != NULL ? s->ops->release(s) : scatter_free(s);
}

static struct scatter *scatter_create(struct call *c)
{
    CHECK(c->pending != NULL);
    struct scatter *s = mem_zalloc(sizeof(*s));
    const struct front_group *group = c->front->group;
    s->call = c;
    s->ops = unlikely(c->front->clustered) ? group->relay->scatter : group->scatter;
    c->pending->impl = s;
    return s;
}

static void start(struct scatter *s, struct call *c)
{
    if (!run(s))
        call_suspend(c, on_cancel);
}

static struct slice copy_of(struct slice bytes)
{
    return slice_make(bytes.len > 0 ? mem_dup(bytes.data, bytes.len) : NULL, bytes.len);
}

void call_scan(struct call *c, const struct call_scan *scan, call_scan_fn *then)
{
    struct scatter *s = scatter_create(c);
    s->then_scan = then;
    s->rest = *scan;
    s->rest.start = s->start = copy_of(scan->start);
    s->rest.end = s->end = copy_of(scan->end);
    s->partition = (unsigned)scan->partition;
    s->round_rows = scan->limit_rows;
    if (s->ops->rounds && scan->partition < 0) {
        uint64_t rows = scan->limit_bytes / sizeof(struct engine_row) + 1; /* no more fit */
        rows = scan->limit_rows < rows ? scan->limit_rows : rows;
        s->round_rows =
            has_home(c) ? HOME_ROUND_ROWS : rows / c->node->partitions * 2 + ROUND_ROWS_SPARE;
    }
    s->room_bytes = room_first(s);
    start(s, c);
}

void call_count(struct call *c, uint32_t keyspace, call_count_fn *then)
{
    struct scatter *s = scatter_create(c);
    s->then_count = then;
    s->counts = true;
    s->keyspace = keyspace;
    start(s, c);
}
