/* Transactions whose coordinator may be gone: pushed by who waits for their locks, and found by a
 * sweep of the rows T and D of the partitions that are led here.
 *
 * A push first asks the shard that coordinates the transaction, if its node can be reached: on slow
 * disks a step takes long, and whoever is still at it ends it by himself. Else it decides at the
 * transaction's home that it is aborted, unless it is decided; the outcome is then carried out
 * where the locks were met. Decisions older than a transaction's life are told to all its
 * partitions once more, and forgotten. How old a row is counts from when it was first seen here:
 * stamps may be ahead of the clock, after a restart by the whole reservation.
 *
 * A scan needs the table's ordered index, which every write then pays for. So the leader notes the
 * young transactions of a partition, and scans only if the gate counts more rows than those. */
#include <stdlib.h>

#include "base/bytes.h"
#include "base/mem.h"
#include "base/planted.h"
#include "command/front_state.h"
#include "group/groups.h"
#include "machine/machine_gate.h"
#include "node/timing.h"
#include "route/excuse.h"
#include "route/reach.h"
#include "route/route.h"
#include "route/rpc.h"
#include "route/serve/serve.h"
#include "route/txn/txn.h"
#include "route/txn/txn_tail.h"
#include "store/engine.h"

#define PUSHES_MAX        1024
#define PUSH_ASK_US       1000000 /* a coordinator that answers nothing for so long is gone */
#define SWEEP_ROWS        1024    /* of a kind, looked at together */
#define SWEEP_BYTES       (1u << 20)
#define SWEEP_SEEN_MAX    65536
#define SWEEP_YOUNG_MAX   256 /* in a partition; further ones cause a scan */
#define SWEEP_YOUNG_US    500000
#define SWEEP_AGE_US      1500000
#define SWEEP_AGAIN_US    1000000 /* a row is pushed again no sooner */
#define SWEEP_DECISION_US (2 * MACHINE_TXN_COORDINATED_US)

/* --- pushes --- */

struct txn_push {
    struct list_node link; /* reach.pushes */
    struct front *front;
    struct machine_txn id;
    uint16_t partition;
    struct buffer bytes; /* the step PUSH */
    /* The coordinator is asked: a shard of this node, or by an rpc. */
    struct serve_batch batch;
    struct serve_item item;
    struct rpc *rpc;
    struct rpc_owner owner;
    uint64_t due_us; /* 0: not asked */
    bool coordinated;
    struct route *route; /* its home, then */
};

static void push_free(struct txn_push *p)
{
    struct reach *r = p->front->reach;
    list_remove(&p->link);
    r->pushing--;
    r->push_asks -= p->due_us != 0;
    serve_cancel(&p->batch);
    if (p->rpc != NULL)
        rpc_drop(p->rpc);
    route_free(p->route);
    buffer_free(&p->batch.results);
    buffer_free(&p->bytes);
    free(p);
}

static void push_back(void *owner)
{
    struct txn_push *p = owner;
    enum machine_outcome outcome;
    struct slice result = route_result(p->route, 0);
    if (route_outcome(p->route, 0) == ROUTE_DONE && machine_result(&result, &outcome) == 0 &&
        outcome == MACHINE_DONE && result.len == 1)
        txn_tail(p->front, &p->id, 0, result.data[0] ? TAIL_COMMITS_ONE : TAIL_RELEASES,
                 &p->partition, 1, 0);
    push_free(p);
}

/* Its home decides. */
static void push_go(struct txn_push *p)
{
    struct buffer *out;
    p->route = route_create(p->front);
    route_raw(p->route);
    route_repeats(p->route);
    route_add(p->route, p->id.home, true, &out);
    buffer_append_slice(out, buffer_slice(&p->bytes));
    route_added(p->route);
    if (route_go(p->route, push_back, p))
        push_back(p);
}

static void push_told(struct txn_push *p)
{
    p->front->reach->push_asks--;
    p->due_us = 0;
    if (p->coordinated)
        push_free(p);
    else
        push_go(p);
}

static void on_served(struct serve_batch *b)
{
    struct txn_push *p = container_of(b, struct txn_push, batch);
    const struct route_request *q = &p->item.request;
    p->coordinated = q->outcome == SERVE_DONE && b->results.data[q->result_at] != 0;
    push_told(p);
}

static void on_answered(struct rpc_owner *o, unsigned item, enum serve_outcome outcome,
                        uint64_t leader, struct slice result)
{
    struct txn_push *p = container_of(o, struct txn_push, owner);
    p->coordinated = outcome == SERVE_DONE && result.len == 1 && result.data[0] != 0;
}

static void on_over(struct rpc_owner *o)
{
    struct txn_push *p = container_of(o, struct txn_push, owner);
    p->rpc = NULL;
    push_told(p);
}

static bool is_gone(struct reach *r, uint64_t node)
{
    return reach_silent(r, node) && (!excuse_silence(r, node) || PLANTED(busy_coordinator_pushed));
}

/* false: nobody is there to be asked. */
static bool push_ask(struct txn_push *p)
{
    struct front *f = p->front;
    struct reach *r = f->reach;
    bool here = p->id.node == r->self;
    if (here ? p->id.shard >= f->node->shards : is_gone(r, p->id.node))
        return false;
    p->due_us = front_now_us(f) + timing_wait_us(f->node, PUSH_ASK_US);
    r->push_asks++;
    reach_busy(r);
    p->item.request = (struct route_request){
        .command = buffer_slice(&p->bytes), .partition = p->id.shard, .kind = SERVE_COORDINATES};
    if (here) {
        p->batch.shard = p->id.shard;
        p->batch.due_us = p->due_us;
        p->batch.items = &p->item;
        p->batch.count = 1;
        p->batch.done = on_served;
        if (serve_send(&p->batch, f))
            on_served(&p->batch);
        return true;
    }
    const struct route_request *request = &p->item.request;
    p->owner = (struct rpc_owner){.answered = on_answered, .over = on_over};
    p->rpc = rpc_send(f, p->id.node, &request, 1, &(struct rpc_terms){0}, &p->owner);
    return true;
}

/* A coordinator that is busy may be running this very transaction. */
static bool answer_comes(struct reach *r, const struct txn_push *p, uint64_t now_us)
{
    return !rpc_broken(p->rpc) && !is_gone(r, p->id.node) &&
           (now_us < p->due_us || excuse_shard(r, p->id.node, p->id.shard, p->due_us, PUSH_ASK_US));
}

void txn_push_tick(struct reach *r, uint64_t now_us)
{
    if (likely(r->push_asks == 0))
        return;
    list_foreach_safe (node, spare, &r->pushes) {
        struct txn_push *p = list_entry(node, struct txn_push, link);
        if (p->rpc == NULL || answer_comes(r, p, now_us))
            continue;
        rpc_drop(p->rpc);
        p->rpc = NULL;
        push_told(p);
    }
}

void txn_push(struct front *f, const struct machine_txn *txn, uint16_t partition)
{
    struct reach *r = f->reach;
    list_foreach (node, &r->pushes) {
        const struct txn_push *p = list_entry(node, struct txn_push, link);
        if (machine_txn_same(&p->id, txn) && p->partition == partition)
            return;
    }
    if (r->pushing >= PUSHES_MAX)
        return;
    struct txn_push *p = mem_zalloc(sizeof(*p));
    p->front = f;
    p->id = *txn;
    p->partition = partition;
    list_node_init(&p->link);
    list_node_init(&p->batch.link);
    list_push_back(&r->pushes, &p->link);
    r->pushing++;
    struct machine_head head = {
        .op = MACHINE_PUSH,
        .version = 2,
        .value_bytes_max = MACHINE_VALUE_BYTES,
        .bulk_bytes_max = MACHINE_BULK_BYTES,
        .spaces = &r->spaces,
    };
    machine_write_head(&p->bytes, &head);
    machine_write_txn(&p->bytes, txn, 0, 0, NULL, 0);
    if (!push_ask(p))
        push_go(p);
}

/* --- young transactions --- */

struct young { /* It has one row here: T, which a COMMIT turns into D. */
    struct machine_txn id;
    uint64_t locked_us;
};

/* Forgets those that are no longer young, and `ended`, which may be NULL. Returns how many stay. */
static size_t young_prune(struct reach_part *part, uint64_t now_us, const struct machine_txn *ended)
{
    struct young *list = (struct young *)(void *)part->young.data;
    size_t kept = 0;
    for (size_t i = 0; i < part->young.len / sizeof(*list); i++)
        if (now_us < list[i].locked_us + SWEEP_YOUNG_US &&
            (ended == NULL || !machine_txn_same(&list[i].id, ended)))
            list[kept++] = list[i];
    part->young.len = kept * sizeof(*list);
    if (kept == 0)
        buffer_free(&part->young);
    return kept;
}

void txn_sweep_note(struct front *f, uint16_t partition, struct slice step, struct slice result)
{
    struct reach_part *part = &f->reach->parts[partition];
    struct young young = {.locked_us = f->shard->now_us};
    enum machine_outcome outcome;
    enum machine_op op;
    uint8_t flags;
    uint64_t time;
    if (!machine_txn_open(step, &op, &young.id, &flags, &time) ||
        machine_result(&result, &outcome) != 0)
        return;
    if (op == MACHINE_RESOLVE || op == MACHINE_FORGET || op == MACHINE_PUSH)
        young_prune(part, f->shard->now_us, &young.id);
    else if (op == MACHINE_LOCK && (outcome == MACHINE_DONE || outcome == MACHINE_BROKEN) &&
             part->young.len < SWEEP_YOUNG_MAX * sizeof(young))
        buffer_append(&part->young, &young, sizeof(young));
}

/* --- the sweep --- */

struct sweep {
    struct front *front;
    struct engine_scan scan;
    unsigned partition; /* being looked at; node->partitions, the cluster log's place: none is */
    unsigned next, left;
    uint64_t steps; /* reach_part.steps when it began */
    enum machine_row_kind kind;
    bool clean, starting, done;
    bool idle;        /* in the last round all groups were idle, and no partition was due */
    struct map *seen; /* struct seen, by the row's key */
    uint64_t round_us;
};

struct seen {
    uint64_t first_us, last_us, pushed_us;
};

static void scan_rows(struct sweep *w, enum machine_row_kind kind);
static void sweep_on(struct sweep *w);

/* The row, and since when it is there; NULL: there are too many. */
static struct seen *see(struct sweep *w, struct slice key)
{
    uint64_t now_us = front_now_us(w->front);
    struct seen *s = map_get(w->seen, key);
    if (s == NULL) {
        if (map_count(w->seen) >= SWEEP_SEEN_MAX)
            return NULL;
        s = mem_zalloc(sizeof(*s));
        s->first_us = now_us;
        map_put(w->seen, key, s);
    }
    s->last_us = now_us;
    return s;
}

/* Those that a whole round has not met. */
static void seen_forget(struct sweep *w, uint64_t before_us)
{
    size_t at = 0;
    struct slice key;
    void *value;
    while (map_next(w->seen, &at, &key, &value)) {
        struct seen *s = value;
        if (s->last_us >= before_us)
            continue;
        map_remove(w->seen, key);
        free(s);
    }
}

static void look_at(struct sweep *w, const struct engine_row *row)
{
    struct machine_txn txn;
    struct slice parts;
    uint64_t time;
    if (!machine_row_txn(row->key, row->value, &txn))
        return;
    if (w->kind == MACHINE_ROW_TXN) {
        struct seen *s = see(w, row->key);
        w->clean = false;
        if (s == NULL || s->last_us > s->first_us)
            w->front->reach->parts[w->partition].lingers_until_us =
                front_now_us(w->front) + UINT64_C(2) * REACH_TXN_SWEEP_US;
        if (s == NULL || s->last_us - s->first_us <= SWEEP_AGE_US ||
            s->last_us - s->pushed_us < SWEEP_AGAIN_US)
            return;
        s->pushed_us = s->last_us;
        txn_push(w->front, &txn, (uint16_t)w->partition);
        return;
    }
    if (!machine_row_decision(row->value, &time, &parts))
        return; /* an abort's: it expires */
    w->clean = false;
    const struct seen *s = see(w, row->key);
    if (s == NULL || s->last_us - s->first_us <= SWEEP_DECISION_US)
        return;
    unsigned count = (unsigned)(parts.len / 2);
    MEM_AUTO uint16_t *list = mem_alloc((count + 1) * sizeof(*list));
    for (unsigned i = 0; i < count; i++)
        list[i] = bytes_get_u16(parts.data + 2 * i);
    txn_tail(w->front, &txn, time, TAIL_COMMITS, list, count, 0);
}

static void on_scanned(struct engine_scan *scan, int st)
{
    struct sweep *w = container_of(scan, struct sweep, scan);
    struct front *f = w->front;
    struct reach_part *part = &f->reach->parts[w->partition];
    if (st != 0)
        w->clean = false;
    for (uint64_t n = 0; st == 0 && n < scan->row_count; n++)
        look_at(w, &scan->rows[n]);
    bool both = w->kind == MACHINE_ROW_DECISION;
    engine_scan_free(scan);
    if (!both) {
        scan_rows(w, MACHINE_ROW_DECISION);
        return;
    }
    if (w->clean && part->steps == w->steps)
        part->clean = true;
    w->partition = f->node->partitions;
    if (w->starting)
        w->done = true;
    else
        sweep_on(w);
}

static void scan_rows(struct sweep *w, enum machine_row_kind kind)
{
    uint8_t start[3], end[3];
    machine_row_range((uint16_t)w->partition, kind, start, end);
    w->kind = kind;
    w->scan = (struct engine_scan){
        .keyspace = ROW_KEYSPACE_LOCKS,
        .partition = (int)w->partition,
        .start = slice_make(start, 3),
        .end = slice_make(end, 3),
        .has_start = true,
        .has_end = true,
        .upkeep = true,
        .limit_rows = SWEEP_ROWS,
        .limit_bytes = SWEEP_BYTES,
        .now_ms = w->front->shard->now_ms,
        .done = on_scanned,
    };
    engine_scan(w->front->shard->engine, &w->scan);
}

/* Whether the partition has to be looked at. */
static bool is_due(struct front *f, unsigned partition)
{
    const struct shard *s = f->shard;
    struct reach_part *part = &f->reach->parts[partition];
    struct groups *gs = s->node->groups[s->id];
    const struct group *g = gs != NULL && node_shard_index(s->node, partition) == s->id
                                ? groups_find(gs, partition)
                                : NULL;
    if (g == NULL || !group_settled(g)) { /* earlier its rows would not be all */
        part->clean = false;
        return false;
    }
    uint64_t term = raft_term(group_raft(g));
    /* An entry may bring a lock although no request waits for it any more. */
    if (term != part->term || group_applied(g) != part->swept)
        part->clean = false;
    part->swept = group_applied(g);
    part->term = term;
    return !part->clean;
}

/* How many rows a scan would find, by the gate; UINT64_MAX: that is not in memory. */
static uint64_t rows_there(struct front *f, unsigned partition)
{
    const struct shard *s = f->shard;
    struct machine_gate gate;
    if (machine_gate_look(groups_find(s->node->groups[s->id], partition), &gate) != 0)
        return UINT64_MAX;
    return (uint64_t)gate.txns + gate.decisions;
}

static void sweep_on(struct sweep *w)
{
    struct front *f = w->front;
    unsigned all = f->node->places;
    while (w->left > 0) {
        unsigned p = w->next;
        w->left--;
        w->next = p + 1 < all ? p + 1 : 0;
        if (p == f->node->partitions || !is_due(f, p))
            continue;
        w->idle = false;
        struct reach_part *part = &f->reach->parts[p];
        uint64_t rows = rows_there(f, p);
        if (rows <= young_prune(part, f->shard->now_us, NULL)) {
            part->clean = rows == 0 && part->locking == 0;
            continue;
        }
        w->partition = p;
        w->clean = true;
        w->steps = part->steps;
        w->starting = true;
        w->done = false;
        scan_rows(w, MACHINE_ROW_TXN);
        w->starting = false;
        if (!w->done)
            return;
    }
}

void txn_sweep(struct front *f, uint64_t now_us)
{
    struct reach *r = f->reach;
    struct sweep *w = r->sweep;
    if (w == NULL) {
        w = r->sweep = mem_zalloc(sizeof(*w));
        w->front = f;
        w->partition = f->node->partitions;
        w->seen = map_create(f->node->hash_seed);
    }
    if (w->partition != f->node->partitions)
        return;
    struct groups *gs = f->node->groups[f->shard->id];
    bool idle = gs != NULL && groups_idle(gs);
    if (idle && w->idle && now_us - w->round_us < REACH_IDLE_US)
        return;
    w->idle = idle;
    seen_forget(w, w->round_us);
    w->round_us = now_us;
    w->left = f->node->places;
    sweep_on(w);
}

void txn_push_free_all(struct reach *r)
{
    for (struct list_node *node; (node = list_first(&r->pushes)) != NULL;)
        push_free(list_entry(node, struct txn_push, link));
    for (unsigned p = 0; p < r->front->node->places; p++)
        buffer_free(&r->parts[p].young);
    if (r->sweep == NULL)
        return;
    if (r->sweep->partition != r->front->node->partitions)
        engine_scan_free(&r->sweep->scan);
    seen_forget(r->sweep, UINT64_MAX);
    map_free(r->sweep->seen);
    free(r->sweep);
    r->sweep = NULL;
}
