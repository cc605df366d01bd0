/* A timer drives the sweep. Each tick advances every job as far as it can without waiting. A
 * completed scan, fetch or proposal only records its result, and the end of that turn arms the
 * timer. */
#include "command/upkeep/sweep.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "cluster/view/cluster_view.h"
#include "command/front_state.h"
#include "command/upkeep/history_upkeep.h"
#include "command/upkeep/size_upkeep.h"
#include "group/groups.h"
#include "machine/machine.h"
#include "machine/sweep_step.h"
#include "node/sizes.h"
#include "store/cold_rows.h"

/* objects swept concurrently, since in a cluster each step is a commit */
#define JOBS          16
#define QUEUE_OBJECTS 65536
/* job moves per tick; a tick also ends after SWEEP_STEP_NODES nodes */
#define TICK_MOVES         256
#define REST_TIMES         19       /* the pause after a tick, as a multiple of its duration */
#define BEHIND_US          10000000 /* the sweep pauses less once an object is queued this long */
#define APPLY_NODE_US      1        /* estimated time per tree node when a group applies a step */
#define RETRY_US           100000
#define RETRIES_MAX        600 /* after this many, the object is left to the next pass */
#define PASS_FIRST_US      2000000
#define PASS_EVERY_US      600000000
#define PASS_SHORT_US      10000000 /* pass interval while the disk is short of space */
#define PASS_PAGE_OBJECTS  256
#define NODE_ROW_BYTES     (NODES_KEY_BYTES + 48) /* a tree node's overhead in the table */
#define NODES_PREFIX_BYTES (NODES_KEY_BYTES - SWEEP_NUMBER_BYTES)

struct queued {
    struct sweep_object object;
    uint64_t at_us;
    uint64_t bytes; /* estimated memory of its tree nodes; 0: not known to be garbage */
};

enum job_state {
    JOB_NONE,
    JOB_MARKS,
    JOB_LISTS,   /* the object is dead; scan for its next nodes */
    JOB_DELETES, /* delete the nodes in `numbers` */
};

struct job {
    struct sweep *sweep;
    enum job_state state;
    bool waits; /* waiting for `rows`, `scan` or `proposal` */
    struct cold_rows rows;
    struct engine_scan scan;
    struct group_proposal proposal;
    bool proposed;
    struct sweep_object object;
    uint64_t bytes;        /* copied from struct queued */
    uint64_t next_number;  /* the node number at which the next scan starts */
    struct buffer numbers; /* the nodes to delete, as be64 numbers */
    bool more;             /* more nodes follow those in `numbers` */
    uint64_t retry_us;
    unsigned retries;
};

struct pass {
    bool running, waits;
    uint64_t due_us, ended_us;
    unsigned place, db;                  /* the current position */
    uint32_t incarnation;                /* the incarnation of `db` at the last scan */
    uint8_t last[NODES_OWNER_KEY_BYTES]; /* the last row that the scan found */
    bool has_last;
    struct engine_scan scan;
};

struct sweep {
    struct front *front;
    struct shard *shard;
    struct engine_heads heads;
    struct field_expiry *fields; /* NULL until the node may have field TTLs */
    struct size_upkeep *sizes;   /* NULL until a keyspace is to be measured */
    struct env_timer timer;
    uint64_t rest_until_us;
    struct queued *queue; /* a ring buffer; NULL until first used */
    unsigned first, count;
    bool overflowed; /* the queue has overflowed since the last pass began */
    struct job jobs[JOBS];
    unsigned jobs_used, job_next;
    struct pass pass;
    unsigned tick_nodes; /* tree nodes listed or deleted in this tick */
    uint64_t apply_us;   /* estimated time to apply this tick's proposals */
};

static struct shard_metrics *metrics_of(const struct sweep *x)
{
    return &x->shard->node->metrics[x->shard->id];
}

/* --- what is swept here --- */

static bool sweeps_place(const struct sweep *x, unsigned place)
{
    const struct shard *s = x->shard;
    const struct group *g = groups_find_on(x->shard, place);
    if (!cluster_view_clustered(s->view))
        return g == NULL && place < s->node->partitions && node_has_trees(s->node);
    return g != NULL && place != s->node->partitions && group_leads(g) &&
           cluster_state_has_trees(s->view->state);
}

bool sweep_leads(const struct front *f, unsigned place)
{
    return sweeps_place(f->sweep, place);
}

/* Starts the expiry of fields on first use. Returns NULL if it is not needed. */
static const struct field_expiry_ops *fields_ops(struct sweep *x)
{
    const struct field_expiry_ops *ops = x->front->group->field_expiry;
    if (likely(!node_has_field_ttls(x->shard->node)))
        return NULL;
    if (x->fields == NULL)
        x->fields = ops->create(x->front);
    return ops;
}

/* While a home spreads, the next incarnation has trees whose head is yet to come, and the current
 * one rests under the seal (route/reshard/reshard.h). */
static bool sweeps_incarnation(const struct shard *s, struct group *g, uint32_t incarnation)
{
    unsigned count;
    if (!cluster_view_clustered(s->view))
        return !node_keyspace_dropped(s->node, incarnation);
    const struct cluster_keyspace *all = cluster_state_keyspaces(s->view->state, &count);
    for (unsigned i = 0; i < count; i++)
        if (all[i].incarnation == incarnation)
            return all[i].next == 0 || machine_open(g, all[i].id, incarnation) != MACHINE_STALE;
    return PLANTED(reshard_sweep_enters_next) &&
           !cluster_state_dropped(s->view->state, incarnation);
}

static bool sweeps(const struct sweep *x, const struct sweep_object *o)
{
    return sweeps_place(x, o->partition) &&
           sweeps_incarnation(x->shard, groups_find_on(x->shard, o->partition), o->incarnation);
}

/* --- the queue --- */

static void enqueue(struct sweep *x, uint32_t incarnation, uint16_t partition, const uint8_t *id,
                    uint64_t bytes)
{
    if (x->count == QUEUE_OBJECTS) {
        x->overflowed = true;
        return;
    }
    if (x->queue == NULL)
        x->queue = mem_alloc(QUEUE_OBJECTS * sizeof(*x->queue));
    struct queued *q = &x->queue[(x->first + x->count++) % QUEUE_OBJECTS];
    *q = (struct queued){
        {.incarnation = incarnation, .partition = partition}, x->shard->now_us, bytes};
    x->heads.garbage_bytes += bytes;
    memcpy(q->object.id, id, sizeof(q->object.id));
}

static struct queued dequeue(struct sweep *x)
{
    CHECK(x->count > 0);
    struct queued q = x->queue[x->first];
    /* An empty queue restarts at 0, to touch less memory. */
    x->first = --x->count > 0 ? (x->first + 1) % QUEUE_OBJECTS : 0;
    return q;
}

static bool memory_waits(const struct sweep *x)
{
    return x->heads.memory_short && x->heads.garbage_bytes > 0;
}

static uint64_t tree_bytes(struct slice value)
{
    struct head head;
    return head_decode(value, &head) == 0 ? head_node_bytes(&head) + head.nodes * NODE_ROW_BYTES
                                          : 0;
}

static bool is_behind(const struct sweep *x)
{
    return x->count > QUEUE_OBJECTS / 2 ||
           (x->count > 0 && x->shard->now_us > x->queue[x->first].at_us + BEHIND_US);
}

/* It may run on the thread of a shard that holds this one, so it arms no timer. */
static void on_replaced(struct engine_heads *h, const struct key *key, struct slice head,
                        const struct record *next)
{
    struct sweep *x = container_of(h, struct sweep, heads);
    const uint8_t *id = head_object(head);
    const uint8_t *kept = next != NULL && record_typed(next) ? head_object(next->value) : NULL;
    const struct field_expiry_ops *fields = head_due_ms(head) != 0 ? fields_ops(x) : NULL;
    if (unlikely(fields != NULL))
        fields->replaced(x->fields, key, head, next);
    if (id == NULL || (kept != NULL && memcmp(id, kept, HEAD_OBJECT_BYTES) == 0))
        return;
    if (key->keyspace < ROW_KEYSPACE_IDS && sweeps_place(x, key->partition))
        enqueue(x, key->keyspace, key->partition, id, tree_bytes(head));
}

/* --- a job: one object --- */

static void job_end(struct job *j)
{
    CHECK(j->state != JOB_NONE);
    j->state = JOB_NONE;
    j->sweep->jobs_used--;
    j->sweep->heads.garbage_bytes -= j->bytes;
}

static void job_retry(struct job *j)
{
    j->retry_us = j->sweep->shard->now_us + RETRY_US;
    if (++j->retries > RETRIES_MAX)
        job_end(j);
}

static void job_stepped(struct job *j, enum sweep_outcome outcome)
{
    if (outcome == SWEEP_LOCKED) {
        job_retry(j);
    } else if (outcome != SWEEP_DONE || (j->state == JOB_DELETES && !j->more)) {
        job_end(j);
    } else {
        j->state = JOB_LISTS;
        j->retries = 0;
    }
}

static void on_applied(struct group_proposal *p, int st, struct slice result)
{
    struct job *j = container_of(p, struct job, proposal);
    j->waits = j->proposed = false;
    if (st != 0)
        job_retry(j);
    else
        job_stepped(j, result.len == 2 ? (enum sweep_outcome)result.data[1] : SWEEP_SPARED);
}

static void job_step(struct job *j, enum sweep_kind kind, struct slice argument)
{
    const struct sweep_step step = {.kind = kind, .object = j->object, .argument = argument};
    struct sweep *x = j->sweep;
    struct group *g = groups_find_on(x->shard, j->object.partition);
    unsigned nodes = j->state == JOB_DELETES ? (unsigned)(argument.len / SWEEP_NUMBER_BYTES) : 0;
    x->tick_nodes += nodes;
    if (g != NULL) {
        BUFFER_AUTO struct buffer bytes = {0};
        sweep_step_encode(&bytes, &step);
        j->proposal.done = on_applied;
        j->waits = j->proposed = group_propose(g, &j->proposal, buffer_slice(&bytes)) == 0;
        x->apply_us += (uint64_t)nodes * APPLY_NODE_US;
        if (!j->proposed)
            job_retry(j);
        return;
    }
    /* A mark writes its argument twice. */
    uint64_t bytes = 2 * argument.len + (nodes + UINT64_C(2)) * SHARD_WRITE_BYTES;
    int st = shard_may_write(x->shard, bytes);
    /* Full memory must not block a step, since without persistence the step frees memory. */
    if (st == 0 || st == ST_NOMEM || !x->shard->node->durable)
        job_stepped(j, sweep_step_run(x->shard, &step));
    else
        job_retry(j);
}

static void on_fetched(struct cold_rows *rows, int st)
{
    struct job *j = container_of(rows, struct job, rows);
    j->waits = false;
    if (st != 0)
        job_end(j); /* the cold tier has reported the error */
}

/* As engine_look(). After ST_COLD the job waits for the row. */
static int job_look(struct job *j, const struct key *key, struct record *ret_record)
{
    struct engine *e = j->sweep->shard->engine;
    j->waits = cold_rows_ask(&j->rows, e, key);
    return j->waits ? ST_COLD : engine_look(e, key, ret_record);
}

/* Reads the object's 'O' row. Returns false if the job now waits, or has ended. */
static bool job_owner(struct job *j, struct nodes_owner *ret_owner)
{
    uint8_t bytes[NODES_OWNER_KEY_BYTES];
    const struct key key =
        sweep_node_key(j->sweep->shard, &j->object, nodes_owner_key(bytes, j->object.id));
    struct record row;
    int st = job_look(j, &key, &row);
    if (st == 0 && nodes_owner_decode(row.value, ret_owner) == 0 &&
        ret_owner->key.len <= KEY_BYTES_MAX)
        return true;
    if (st != ST_COLD)
        job_end(j);
    return false;
}

/* Checks for garbage before marking, so that live objects, the majority in a pass, cost no
 * write. */
static void job_mark(struct job *j)
{
    const struct shard *s = j->sweep->shard;
    const struct group *g = groups_find_on(j->sweep->shard, j->object.partition);
    uint64_t now_ms = g != NULL ? group_now_ms(g) : s->now_ms;
    struct nodes_owner owner;
    struct record head;
    if (!job_owner(j, &owner))
        return;
    if (owner.state == NODES_DEAD) {
        job_stepped(j, SWEEP_DONE);
        return;
    }
    const struct key key = sweep_owner_key(s, &j->object, owner.key);
    int st = job_look(j, &key, &head);
    if (st == ST_COLD)
        return;
    bool live = st == 0 && record_live(&head, now_ms);
    if (!sweep_is_garbage(&j->object, &owner, live ? &head : NULL, now_ms))
        job_end(j);
    else if (st == 0 && !live && record_typed(&head))
        job_step(j, SWEEP_MARK_EXPIRED, owner.key);
    else
        job_step(j, SWEEP_MARK, owner.key);
}

static void on_listed(struct engine_scan *scan, int st)
{
    struct job *j = container_of(scan, struct job, scan);
    buffer_clear(&j->numbers);
    for (uint64_t i = 0; st == 0 && i < scan->row_count; i++) {
        struct slice key = scan->rows[i].key;
        if (key.len != NODES_KEY_BYTES) {
            st = ST_CORRUPT;
            break;
        }
        buffer_append(&j->numbers, key.data + NODES_PREFIX_BYTES, SWEEP_NUMBER_BYTES);
        j->next_number = bytes_get_be64(key.data + NODES_PREFIX_BYTES) + 1;
    }
    j->sweep->tick_nodes += (unsigned)scan->row_count;
    j->more = scan->more;
    j->waits = false;
    engine_scan_free(scan);
    if (st == 0)
        j->state = JOB_DELETES;
    else
        job_end(j);
}

static void job_list(struct job *j)
{
    uint8_t start[NODES_KEY_BYTES], end[NODES_KEY_BYTES];
    j->scan = (struct engine_scan){
        .keyspace = j->object.incarnation + ROW_KEYSPACE_NODES,
        .partition = j->object.partition,
        .start = nodes_key(start, j->object.id, j->next_number),
        .end = nodes_key(end, j->object.id, UINT64_MAX),
        .has_start = true,
        .has_end = true,
        .keys_only = true,
        .upkeep = true,
        .limit_rows = SWEEP_STEP_NODES,
        .limit_bytes = UINT64_MAX,
        .now_ms = j->sweep->shard->now_ms,
        .done = on_listed,
    };
    j->waits = true;
    engine_scan(j->sweep->shard->engine, &j->scan);
}

static void job_delete(struct job *j)
{
    struct nodes_owner owner;
    if (job_owner(j, &owner)) /* the step needs the 'O' row in memory */
        job_step(j, j->more ? SWEEP_NODES : SWEEP_LAST_NODES, buffer_slice(&j->numbers));
}

/* When the job can next advance. UINT64_MAX: it waits for a callback or for work. */
static uint64_t job_due_us(const struct job *j)
{
    if (j->state == JOB_NONE)
        return j->sweep->count > 0 ? 0 : UINT64_MAX;
    return j->waits ? UINT64_MAX : j->retry_us;
}

static void job_move(struct job *j)
{
    struct sweep *x = j->sweep;
    if (j->state == JOB_NONE) {
        struct queued q = dequeue(x);
        j->object = q.object;
        j->bytes = q.bytes;
        j->state = JOB_MARKS;
        j->next_number = j->retry_us = j->retries = 0;
        x->jobs_used++;
    }
    if (!sweeps(x, &j->object))
        job_end(j);
    else if (j->state == JOB_MARKS)
        job_mark(j);
    else if (j->state == JOB_LISTS)
        job_list(j);
    else
        job_delete(j);
}

/* --- the pass --- */

static void pass_next_db(struct pass *p, unsigned shards)
{
    p->has_last = false;
    p->db = (p->db + 1) % NODE_SPACES;
    p->place += p->db == 0 ? shards : 0;
}

/* What cannot be read is tried again by the next pass. */
static void on_page(struct engine_scan *scan, int st)
{
    struct sweep *x = container_of(scan, struct sweep, pass.scan);
    struct pass *p = &x->pass;
    p->has_last = false;
    for (uint64_t i = 0; st == 0 && i < scan->row_count; i++) {
        struct slice key = scan->rows[i].key;
        if (key.len != sizeof(p->last))
            continue;
        enqueue(x, p->incarnation, (uint16_t)p->place, key.data + 1, 0);
        memcpy(p->last, key.data, key.len);
        p->has_last = scan->more;
    }
    if (!p->has_last)
        pass_next_db(p, x->shard->node->shards);
    p->waits = false;
    engine_scan_free(scan);
}

static void pass_scan(struct sweep *x, uint32_t incarnation)
{
    struct pass *p = &x->pass;
    bool goes_on = p->has_last && p->incarnation == incarnation;
    if (!goes_on)
        nodes_owner_key(p->last, (const uint8_t[HEAD_OBJECT_BYTES]){0});
    p->incarnation = incarnation;
    p->scan = (struct engine_scan){
        .keyspace = incarnation + ROW_KEYSPACE_NODES,
        .partition = (int)p->place,
        .start = slice_make(p->last, sizeof(p->last)), /* 'O' rows sort last, so no end is needed */
        .has_start = true,
        .start_exclusive = goes_on,
        .keys_only = true,
        .upkeep = true,
        .limit_rows = PASS_PAGE_OBJECTS,
        .limit_bytes = UINT64_MAX,
        .now_ms = x->shard->now_ms,
        .done = on_page,
    };
    p->waits = true;
    engine_scan(x->shard->engine, &p->scan);
}

/* When the pass can next advance. It pauses while the queue is long, to leave space for known
 * garbage. */
static uint64_t pass_due_us(const struct sweep *x)
{
    const struct pass *p = &x->pass;
    if (p->waits || x->count >= PASS_PAGE_OBJECTS || PLANTED(sweep_no_pass))
        return UINT64_MAX;
    if (p->running || x->overflowed)
        return 0;
    return node_disk_short(x->shard->node) ? p->ended_us + PASS_SHORT_US : p->due_us;
}

static void pass_move(struct sweep *x)
{
    struct pass *p = &x->pass;
    const struct node *node = x->shard->node;
    if (!p->running) {
        *p = (struct pass){.running = true, .place = x->shard->id};
        x->overflowed = false;
    }
    while (p->place < node->places) {
        uint32_t incarnation = node_keyspace(node, p->db);
        if (!sweeps_place(x, p->place)) {
            *p = (struct pass){.running = true, .place = p->place + node->shards};
        } else if (incarnation >= ROW_KEYSPACE_IDS) { /* there is no such database */
            pass_next_db(p, node->shards);
        } else {
            pass_scan(x, incarnation);
            return;
        }
    }
    *p = (struct pass){.ended_us = x->shard->now_us, .due_us = x->shard->now_us + PASS_EVERY_US};
    metrics_add(&metrics_of(x)->sweep_passes, 1);
}

/* --- ticks --- */

/* Advances one job, round-robin so that a huge object does not delay the others. Returns false if
 * no job is ready. */
static bool move_one(struct sweep *x, uint64_t now_us)
{
    for (unsigned n = 0; n < JOBS; n++) {
        struct job *j = &x->jobs[x->job_next];
        x->job_next = (x->job_next + 1) % JOBS;
        if (job_due_us(j) > now_us)
            continue;
        job_move(j);
        return true;
    }
    return false;
}

static void on_tick(struct env_timer *timer)
{
    struct sweep *x = container_of(timer, struct sweep, timer);
    uint64_t begin_us = front_now_us(x->front);
    x->tick_nodes = 0;
    x->apply_us = 0;
    if (x->front->draining)
        return;
    for (unsigned n = 0; n < TICK_MOVES && x->tick_nodes < SWEEP_STEP_NODES; n++) {
        bool passes = pass_due_us(x) <= begin_us;
        if (passes)
            pass_move(x);
        if (!move_one(x, begin_us) && !passes)
            break;
    }
    uint64_t end_us = front_now_us(x->front), took_us = end_us - begin_us + x->apply_us;
    x->rest_until_us = end_us + took_us * (is_behind(x) ? 1 : REST_TIMES);
}

static struct sweep *sweep_create(struct front *f)
{
    struct sweep *x = mem_zalloc(sizeof(*x));
    x->front = f;
    x->shard = f->shard;
    x->timer.fire = on_tick;
    x->heads.replaced = on_replaced;
    x->pass.due_us = front_now_us(f) + PASS_FIRST_US;
    for (unsigned i = 0; i < JOBS; i++) {
        x->jobs[i].sweep = x;
        x->jobs[i].rows.done = on_fetched;
    }
    engine_heads_watch(f->shard->engine, &x->heads);
    return x;
}

static void turn_end(struct front *f)
{
    if (unlikely(f->sweep == NULL))
        f->sweep = sweep_create(f);
    struct sweep *x = f->sweep;
    if (unlikely(sizes_needed(f->node, f->shard->now_us)) && x->sizes == NULL)
        x->sizes = size_upkeep_create(f);
    if (unlikely(x->sizes != NULL) && !f->draining)
        size_upkeep_turn_end(x->sizes);
    if (likely(!node_upgraded(f->node)) || f->draining)
        return;
    history_upkeep_turn_end(f);
    const struct field_expiry_ops *fields = fields_ops(x);
    if (unlikely(fields != NULL))
        fields->turn_end(x->fields);
    uint64_t due_us = pass_due_us(x);
    for (unsigned i = 0; i < JOBS && x->count + x->jobs_used > 0; i++) {
        uint64_t job_us = job_due_us(&x->jobs[i]);
        due_us = job_us < due_us ? job_us : due_us;
    }
    __atomic_store_n(&metrics_of(x)->sweep_waiting, x->count + x->jobs_used, __ATOMIC_RELAXED);
    due_us = due_us > x->rest_until_us || memory_waits(x) ? due_us : x->rest_until_us;
    if (due_us != UINT64_MAX && (!x->timer.armed || due_us < x->timer.due_us))
        f->shard->env->ops->timer(f->shard->env, &x->timer, due_us);
}

static void pass_soon(struct front *f)
{
    struct sweep *x = f->sweep;
    x->pass.due_us = front_now_us(f) + PASS_FIRST_US;
    x->overflowed |= x->pass.running; /* another one follows */
}

static void sweep_free(struct front *f)
{
    struct sweep *x = f->sweep;
    if (x == NULL)
        return;
    history_upkeep_free(f);
    size_upkeep_free(x->sizes);
    if (x->fields != NULL)
        f->group->field_expiry->free(x->fields);
    engine_heads_watch(f->shard->engine, NULL);
    if (x->timer.armed)
        f->shard->env->ops->timer_cancel(f->shard->env, &x->timer);
    for (unsigned i = 0; i < JOBS; i++) {
        struct job *j = &x->jobs[i];
        if (j->proposed)
            group_cancel(&j->proposal);
        cold_rows_cancel(&j->rows, f->shard->engine);
        engine_scan_free(&j->scan);
        buffer_free(&j->numbers);
    }
    engine_scan_free(&x->pass.scan);
    free(x->queue);
    free(x);
    f->sweep = NULL;
}

void sweep_install(struct front_group *group)
{
    static const struct sweep_ops ops = {
        .turn_end = turn_end, .pass_soon = pass_soon, .free = sweep_free};
    group->sweep = &ops;
}
