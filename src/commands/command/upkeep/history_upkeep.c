/* A timer drives the passes over the partitions. A partition that needs a fetch, scan or proposal
 * keeps its job until that completes. Completion only arms the timer, and the next tick checks the
 * partition again.
 *
 * In a cluster without histories a pass only looks for a gate that has missed the end of one. Such
 * passes are rare, unless a history was seen lately. */
#include "command/upkeep/history_upkeep.h"

#include <stdlib.h>

#include "base/codec.h"
#include "base/mem.h"
#include "cluster/view/cluster_view.h"
#include "command/front_state.h"
#include "command/upkeep/history_recent.h"
#include "group/group_barrier.h"
#include "group/groups.h"
#include "machine/machine_history.h"
#include "store/cold_rows.h"

#define JOBS           16
#define PASS_EVERY_US  200000
#define IDLE_EVERY_US  5000000
#define IDLE_AFTER_US  60000000 /* since a history was last seen */
#define TICK_PLACES    512
#define JOB_WAITS_MAX  16 /* after this many waits, the partition is left to the next pass */
#define DUE_ROWS_FIRST 16 /* size of the first scan; most need only the row that is due next */
#define DUE_ROWS_MAX   512
#define DUE_BYTES_MAX  (1u << 20)

struct step { /* a proposal or barrier that a job waits for */
    struct group_proposal proposal;
    struct job *job; /* NULL unless the step is in flight */
};

enum { STEP_COMMAND, STEP_STALE, STEP_BARRIER, STEPS };

struct job {
    struct history_upkeep *of;
    bool used, waits, measured;
    uint16_t place;
    unsigned rounds;
    struct cold_rows rows;
    struct engine_scan scan;
    struct step steps[STEPS];
    struct history_recent recent;
    /* Expiry, for one database after the other: */
    uint64_t dbs;     /* bitmask of the remaining databases */
    uint64_t from_ms; /* lower bound on the due times when the job began */
    uint64_t at_ms;   /* where the scan of the first database in `dbs` continues */
    uint32_t id;      /* id of the history that was scanned */
    bool scanned, more;
    int st;
};

struct history_upkeep {
    struct front *front;
    struct shard *shard;
    struct env_timer timer;
    struct job jobs[JOBS];
    bool passing, behind; /* behind: the next pass follows at once */
    unsigned place;       /* the next place to visit in this pass */
    uint64_t pass_us;     /* when the next pass begins */
    bool idle;            /* the last pass ended after idle_from_us */
    uint64_t idle_from_us;
    uint64_t idle_epoch; /* of the last state that follow_view() checked */
    uint64_t on;         /* bitmask of the databases with a history */
    uint64_t bytes[NODE_SPACES], counting[NODE_SPACES];
};

static bool clustered(const struct history_upkeep *x)
{
    return cluster_view_clustered(x->shard->view);
}

static struct group *group_of(const struct history_upkeep *x, unsigned place)
{
    return place != x->shard->node->partitions ? groups_find_on(x->shard, place) : NULL;
}

static void tick_at(struct history_upkeep *x, uint64_t due_us)
{
    if (!x->timer.armed || due_us < x->timer.due_us)
        x->shard->env->ops->timer(x->shard->env, &x->timer, due_us);
}

/* Whether a job of an earlier pass is still at work in the same partition. */
static bool has_other_job(const struct job *j)
{
    for (const struct job *other = j->of->jobs; other < j->of->jobs + JOBS; other++)
        if (other != j && other->used && other->measured && other->place == j->place)
            return true;
    return false;
}

/* --- asynchronous steps of a job --- */

static void job_wake(struct job *j, int st)
{
    j->waits = false;
    j->st = st;
    tick_at(j->of, front_now_us(j->of->front));
}

static void on_fetched(struct cold_rows *rows, int st)
{
    job_wake(container_of(rows, struct job, rows), st);
}

static void on_scanned(struct engine_scan *scan, int st)
{
    struct job *j = container_of(scan, struct job, scan);
    j->scanned = true;
    scan->more |= st == ST_LIMIT;
    job_wake(j, st == ST_LIMIT ? 0 : st);
}

static void on_recent(struct history_recent *recent, int st)
{
    job_wake(container_of(recent, struct job, recent), st);
}

/* The job wakes after its last step, with the first error. */
static void on_step_done(struct group_proposal *p, int st, struct slice result)
{
    struct step *step = container_of(p, struct step, proposal);
    struct job *j = step->job;
    step->job = NULL;
    j->st = j->st != 0 ? j->st : st;
    for (unsigned i = 0; i < STEPS; i++)
        if (j->steps[i].job != NULL)
            return;
    job_wake(j, j->st);
}

static void step_begun(struct job *j, struct step *step, int st)
{
    j->st = st;
    j->waits |= st == 0;
    step->job = st == 0 ? j : NULL;
}

static void job_fetch(struct job *j, const struct key *key)
{
    j->waits |= cold_rows_ask(&j->rows, j->of->shard->engine, key);
}

/* The row's value, empty if there is none. If it is cold, the job waits. */
static struct slice job_look(struct job *j, const struct key *key)
{
    struct record row;
    job_fetch(j, key);
    return engine_peek(j->of->shard->engine, key, &row) == 0 ? row.value : slice_make(NULL, 0);
}

static void job_propose(struct job *j, unsigned which, enum machine_op op, unsigned db,
                        struct slice body)
{
    struct step *step = &j->steps[which];
    BUFFER_AUTO struct buffer bytes = {0};
    const struct cluster_keyspace *k = cluster_view_db(j->of->shard->view, db);
    struct machine_spaces spaces = {0};
    spaces.keyspace[db] = k != NULL ? k->id : 0;
    spaces.incarnation[db] = k != NULL ? k->incarnation : 0;
    if (which == STEP_STALE)
        spaces.incarnation[db] = MACHINE_EXPIRED_SILENT;
    machine_write_head(&bytes, &(struct machine_head){.op = op,
                                                      .version = 2,
                                                      .value_bytes_max = MACHINE_VALUE_BYTES,
                                                      .bulk_bytes_max = MACHINE_BULK_BYTES,
                                                      .dbs = UINT64_C(1) << db,
                                                      .spaces = &spaces});
    buffer_append_slice(&bytes, body);
    step->proposal.done = on_step_done;
    step_begun(j, step,
               group_propose(group_of(j->of, j->place), &step->proposal, buffer_slice(&bytes)));
}

/* --- measuring histories, and switching them on or off --- */

/* The databases that have a history in the job's partition, by the view. */
static uint64_t dbs_of(const struct job *j)
{
    const struct shard *s = j->of->shard;
    uint64_t dbs = j->of->on;
    for (uint64_t left = dbs; left != 0; left &= left - 1) {
        unsigned db = (unsigned)__builtin_ctzll(left);
        if (history_of(s, db).id == 0 ||
            (clustered(j->of) && cluster_view_db(s->view, db)->layer !=
                                     slot_place_layer(j->place, s->node->partitions)))
            dbs &= ~(UINT64_C(1) << db);
    }
    return dbs;
}

struct heads { /* bitmasks of databases */
    uint64_t missing, with_due;
};

static struct heads heads_look(struct job *j, uint64_t dbs, bool counts)
{
    struct history_upkeep *x = j->of;
    struct heads found = {0};
    for (; dbs != 0; dbs &= dbs - 1) {
        unsigned db = (unsigned)__builtin_ctzll(dbs);
        uint8_t name[HISTORY_NAME_BYTES];
        const struct history h = history_of(x->shard, db);
        const struct key key = history_head_key(x->shard, h.id, j->place, name);
        struct history_head head = {0};
        if (!history_head_decode(job_look(j, &key), &head))
            found.missing |= UINT64_C(1) << db;
        else if (counts)
            x->counting[db] += history_bytes(&h, &head, x->shard->now_ms);
        found.with_due |= (uint64_t)head.has_due << db;
    }
    return found;
}

/* Returns a database whose gate entry differs from the view and is older, or -1. */
static int differing_db(const struct job *j, const struct machine_gate *gate, uint64_t dbs)
{
    const struct shard *s = j->of->shard;
    for (uint64_t left = dbs | machine_history_dbs(gate); left != 0; left &= left - 1) {
        unsigned db = (unsigned)__builtin_ctzll(left);
        uint64_t epoch;
        const struct history has = machine_history_of_db(gate, db, &epoch);
        const struct history wanted = dbs >> db & 1 ? history_of(s, db) : (struct history){0};
        if ((has.id != wanted.id || has.seconds != wanted.seconds) &&
            (!clustered(j->of) || epoch < cluster_state_epoch(s->view->state)))
            return (int)db;
    }
    return -1;
}

static bool may_write_alone(struct job *j, uint64_t bytes)
{
    j->st = shard_may_write(j->of->shard, bytes);
    return j->st == 0;
}

static void switch_alone(struct job *j, uint64_t headless)
{
    struct shard *s = j->of->shard;
    struct history_writer w = history_writer(s, NULL);
    if (!may_write_alone(j, SHARD_SMALL_BYTES))
        return;
    shard_atomic_begin(s);
    machine_history_gate_alone(s, j->place, 0);
    for (; headless != 0; headless &= headless - 1) {
        unsigned db = (unsigned)__builtin_ctzll(headless);
        const struct history h = history_of(s, db);
        history_start(&w, &h, j->place, node_keyspace(s->node, db));
    }
    shard_atomic_end(s);
}

static void job_switch(struct job *j, uint64_t dbs, uint64_t headless)
{
    BUFFER_AUTO struct buffer body = {0};
    const struct shard *s = j->of->shard;
    uint8_t name[2];
    const struct key key = machine_gate_key_of(s, j->place, name);
    struct machine_gate gate;
    machine_gate_decode(job_look(j, &key), &gate);
    int db = differing_db(j, &gate, dbs);
    if (gate.histories.len > 0)
        j->of->idle_from_us = front_now_us(j->of->front) + IDLE_AFTER_US;
    if (j->waits)
        return;
    if (!clustered(j->of) && (db >= 0 || headless != 0)) {
        switch_alone(j, headless);
    } else if (db >= 0) {
        const struct history h = dbs >> db & 1 ? history_of(s, (unsigned)db) : (struct history){0};
        machine_history_write_switch(&body, &h, cluster_state_epoch(s->view->state));
        job_propose(j, STEP_COMMAND, MACHINE_HISTORY, (unsigned)db, buffer_slice(&body));
    }
}

/* --- expiry --- */

/* node_part.due_ms is a lower bound, which each new due row lowers. */
static void due_lower(const struct job *j, uint64_t ms)
{
    struct node_part *part = &j->of->shard->node->parts[j->place];
    part->due_ms = ms < part->due_ms ? ms : part->due_ms;
}

static void due_scan(struct job *j, uint32_t id)
{
    uint8_t start[HISTORY_NAME_BYTES], end[HISTORY_NAME_BYTES];
    j->id = id;
    j->scan = (struct engine_scan){
        .keyspace = id + ROW_KEYSPACE_NODES,
        .partition = j->place,
        .start = history_due_from(j->place, j->at_ms, start), /* skips the deleted rows */
        .end = history_due_from(j->place, UINT64_MAX, end),
        .has_start = true,
        .has_end = true,
        .upkeep = true,
        .limit_rows = j->more ? DUE_ROWS_MAX : DUE_ROWS_FIRST,
        .limit_bytes = DUE_BYTES_MAX,
        .now_ms = j->of->shard->now_ms,
        .done = on_scanned,
    };
    j->waits = true;
    engine_scan(j->of->shard->engine, &j->scan);
}

static struct history_due due_at(const struct job *j, uint64_t i)
{
    struct history_due due = {.expire_ms = UINT64_MAX}; /* a malformed row is never due */
    history_due_decode(j->of->shard, j->place, j->scan.rows[i].key, j->scan.rows[i].value, &due);
    return due;
}

static void expire_alone(struct job *j, unsigned db, uint64_t count)
{
    struct shard *s = j->of->shard;
    struct history_writer w = history_writer(s, NULL);
    const struct history h = history_of(s, db);
    uint8_t name[HISTORY_NAME_BYTES];
    uint64_t bytes = 0;
    for (uint64_t i = 0; i < count; i++) {
        const struct history_due due = due_at(j, i);
        const struct key row = history_due_key(s, h.id, &due.key, due.expire_ms, name);
        job_fetch(j, &row);
        job_fetch(j, &due.key);
        bytes += due.key.bytes.len + SHARD_WRITE_BYTES;
    }
    if (j->waits || !may_write_alone(j, bytes))
        return;
    shard_atomic_begin(s);
    for (uint64_t i = 0; i < count; i++) {
        const struct history_due due = due_at(j, i);
        history_expire(&w, &h, &due,
                       due.key.keyspace != node_keyspace(s->node, db) ||
                           history_recent_is_stale(&j->recent, &due));
    }
    shard_atomic_end(s);
}

/* Proposes either the stale rows or the others. */
static void due_propose(struct job *j, unsigned which, unsigned db, uint64_t count)
{
    BUFFER_AUTO struct buffer body = {0};
    buffer_append_u32(&body, j->id);
    for (uint64_t i = 0; i < count; i++) {
        const struct history_due due = due_at(j, i);
        if (history_recent_is_stale(&j->recent, &due) != (which == STEP_STALE))
            continue;
        buffer_append_sized(&body, j->scan.rows[i].key);
        buffer_append_sized(&body, j->scan.rows[i].value);
    }
    if (body.len > sizeof(j->id) && j->st == 0)
        job_propose(j, which, MACHINE_EXPIRED, db, buffer_slice(&body));
}

static void expire_in_group(struct job *j, unsigned db, uint64_t count)
{
    due_propose(j, STEP_STALE, db, count);
    due_propose(j, STEP_COMMAND, db, count);
}

/* Expires the due rows of the job's first database. That database must have been scanned and, if a
 * row is due, its recent events read. */
static void due_take(struct job *j, uint64_t now_ms)
{
    unsigned db = (unsigned)__builtin_ctzll(j->dbs);
    uint64_t count = 0;
    while (count < j->scan.row_count && due_at(j, count).expire_ms <= now_ms)
        count++;
    if (count > 0)
        (clustered(j->of) ? expire_in_group : expire_alone)(j, db, count);
    if (j->st != 0 || j->rows.left > 0)
        return;
    j->more = count == j->scan.row_count && j->scan.more;
    if (count < j->scan.row_count)
        due_lower(j, due_at(j, count).expire_ms);
    j->at_ms = j->more ? due_at(j, count - 1).expire_ms : j->from_ms;
    j->dbs &= j->more ? j->dbs : j->dbs - 1;
    j->scanned = false;
    engine_scan_free(&j->scan);
}

/* The barrier ensures that no write comes between the check for stale rows and the proposals. */
static void on_barrier(struct group_proposal *p, int st, struct slice result)
{
    struct job *j = container_of(p, struct step, proposal)->job;
    if (st == 0 && history_recent_read(&j->recent, j->id, due_at(j, 0).expire_ms) == 0)
        due_take(j, group_now_ms(group_of(j->of, j->place)));
    on_step_done(p, st, result);
}

/* Reads the events since the first scanned row fell due. Returns false if the job must wait. */
static bool recent_read(struct job *j)
{
    uint64_t from_ms = due_at(j, 0).expire_ms;
    int st = history_recent_read(&j->recent, j->id, from_ms);
    if (st == 0)
        return true;
    j->rounds--; /* this wait does not count: a new job would read all events again */
    j->waits = true;
    if (st == ST_COLD)
        history_recent_fetch(&j->recent, from_ms);
    else
        job_wake(j, 0);
    return false;
}

static void job_expire(struct job *j, struct group *g, uint64_t dbs)
{
    struct shard *s = j->of->shard;
    struct node_part *part = &s->node->parts[j->place];
    uint64_t now_ms = g != NULL ? group_now_ms(g) : s->now_ms;
    uint64_t term = g != NULL ? raft_term(group_raft(g)) : 0;
    if (part->due_term != term) /* a snapshot may have added due rows since that term */
        part->due_ms = 0;
    part->due_term = term;
    if (j->from_ms == UINT64_MAX && part->due_ms <= now_ms) {
        j->dbs = dbs;
        j->from_ms = j->at_ms = part->due_ms;
        part->due_ms = UINT64_MAX;
    }
    while (j->dbs != 0 && !j->waits && j->st == 0) {
        unsigned db = (unsigned)__builtin_ctzll(j->dbs);
        uint32_t id = history_of(s, db).id;
        if (id == 0 || (j->scanned && id != j->id)) {
            j->st = ST_AGAIN;
            return;
        }
        if (!j->scanned) {
            due_scan(j, id);
            return;
        }
        bool any_due = j->scan.row_count > 0 && due_at(j, 0).expire_ms <= now_ms;
        if (any_due && !recent_read(j))
            return;
        struct step *barrier = &j->steps[STEP_BARRIER];
        if (any_due && g != NULL)
            step_begun(j, barrier, group_barrier(g, &barrier->proposal));
        else
            due_take(j, now_ms);
    }
}

/* --- passes --- */

static void job_end(struct job *j, bool complete)
{
    if (!complete)
        due_lower(j, j->from_ms);
    engine_scan_free(&j->scan);
    history_recent_free(&j->recent);
    j->used = false;
}

/* A job may take about as many due rows as it has read old events. Otherwise a backlog would cost
 * quadratic time, since each job reads back to the oldest row. */
static uint64_t rounds_max(const struct job *j)
{
    return JOB_WAITS_MAX + j->recent.read_back / (DUE_ROWS_MAX / 2);
}

/* Whether the job may act as the leader. A read of an expired key makes group_settled() false for
 * one commit. That must not end a job, or under such reads no job would finish a backlog. */
static bool job_leads(const struct job *j, const struct group *g)
{
    if (g == NULL || group_settled(g))
        return true;
    uint64_t term = j->of->shard->node->parts[j->place].due_term;
    return j->dbs != 0 && group_leads(g) && raft_term(group_raft(g)) == term;
}

static void job_move(struct job *j)
{
    struct history_upkeep *x = j->of;
    struct group *g = group_of(x, j->place);
    bool here = clustered(x) ? g != NULL && group_raft(g) != NULL
                             : g == NULL && j->place < x->shard->node->partitions;
    if (!here || j->st != 0 || ++j->rounds > rounds_max(j)) {
        x->behind |= here && j->st == 0;
        job_end(j, false);
        return;
    }
    uint64_t dbs = dbs_of(j);
    const struct heads heads = heads_look(j, dbs, false);
    if (j->waits)
        return;
    heads_look(j, j->measured ? 0 : dbs, true);
    j->measured = true;
    bool leads = job_leads(j, g) && !has_other_job(j);
    if (leads)
        job_switch(j, dbs, heads.missing);
    /* Skip histories without due rows: a scan makes puts maintain an ordered index for a while. */
    if (leads && !j->waits && j->st == 0)
        job_expire(j, g, heads.with_due);
    /* Keep the job if its scan has completed synchronously. */
    if (!j->waits && (j->dbs == 0 || j->st != 0 || !leads))
        job_end(j, leads && j->st == 0);
}

static uint64_t dbs_with_history(const struct shard *s)
{
    uint64_t dbs = 0;
    for (unsigned db = 0; db < NODE_SPACES; db++)
        dbs |= (uint64_t)(history_of(s, db).id != 0) << db;
    return dbs;
}

static void pass_begin(struct history_upkeep *x)
{
    x->passing = true;
    x->behind = false;
    x->place = x->shard->id;
    x->pass_us = front_now_us(x->front) + PASS_EVERY_US;
    x->on = dbs_with_history(x->shard);
    if (x->on != 0)
        x->idle_from_us = front_now_us(x->front) + IDLE_AFTER_US;
}

static void pass_end(struct history_upkeep *x)
{
    uint64_t sum = 0;
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        sum += x->bytes[db] = x->counting[db];
        x->counting[db] = 0;
    }
    __atomic_store_n(&x->shard->node->metrics[x->shard->id].history_bytes, sum, __ATOMIC_RELAXED);
    x->passing = false;
    x->idle = clustered(x) && front_now_us(x->front) >= x->idle_from_us;
    if (x->idle)
        x->pass_us = front_now_us(x->front) + IDLE_EVERY_US;
    tick_at(x, x->behind ? front_now_us(x->front) : x->pass_us);
}

static void on_tick(struct env_timer *timer)
{
    struct history_upkeep *x = container_of(timer, struct history_upkeep, timer);
    const struct cluster_view *view = x->shard->view;
    unsigned budget = TICK_PLACES, unused = 0, unmeasured = 0, places = x->shard->node->partitions;
    if (clustered(x))
        places = view->state != NULL ? cluster_view_places(view) : 0;
    if (x->front->draining)
        return;
    if (!x->passing && (x->behind || front_now_us(x->front) >= x->pass_us))
        pass_begin(x);
    for (struct job *j = x->jobs; j < x->jobs + JOBS; j++) {
        if (j->used && !j->waits && places == 0) /* the node is bootstrapping a cluster */
            job_end(j, false);
        if (j->used && !j->waits)
            job_move(j);
        for (; !j->used && x->passing && x->place < places && budget > 0; budget--) {
            *j = (struct job){
                .of = x,
                .used = true,
                .place = (uint16_t)x->place,
                .from_ms = UINT64_MAX,
                .rows.done = on_fetched,
                .recent = {.shard = x->shard, .place = (uint16_t)x->place, .fetched = on_recent},
                .steps[STEP_BARRIER].proposal.done = on_barrier};
            x->place += x->shard->node->shards;
            job_move(j);
        }
        unused += !j->used;
        unmeasured += j->used && !j->measured;
    }
    if (x->passing && x->place < places && unused > 0)
        tick_at(x, front_now_us(x->front));
    else if (x->passing && x->place >= places && unmeasured == 0)
        pass_end(x); /* jobs that wait for a majority hold up no other partition */
    else if (!x->passing)
        tick_at(x, x->behind ? front_now_us(x->front) : x->pass_us);
}

/* Ends the idle time as soon as the view has a history. */
static void follow_view(struct history_upkeep *x)
{
    const struct cluster_state *state = x->shard->view->state;
    if (likely(state == NULL || cluster_state_epoch(state) == x->idle_epoch))
        return;
    x->idle_epoch = cluster_state_epoch(state);
    if (dbs_with_history(x->shard) == 0)
        return;
    x->idle = false;
    x->idle_from_us = front_now_us(x->front) + IDLE_AFTER_US;
    x->pass_us = front_now_us(x->front);
    tick_at(x, x->pass_us);
}

void history_upkeep_turn_end(struct front *f)
{
    const struct cluster_view *view = f->shard->view;
    if (f->history != NULL) {
        if (f->history->idle)
            follow_view(f->history);
        return;
    }
    if (cluster_view_clustered(view) ? view->state == NULL : f->node->keyspaces.histories == 0)
        return;
    struct history_upkeep *x = f->history = mem_zalloc(sizeof(*x));
    x->front = f;
    x->shard = f->shard;
    x->timer.fire = on_tick;
    tick_at(x, front_now_us(f));
}

void history_upkeep_free(struct front *f)
{
    struct history_upkeep *x = f->history;
    if (x == NULL)
        return;
    if (x->timer.armed)
        f->shard->env->ops->timer_cancel(f->shard->env, &x->timer);
    for (struct job *j = x->jobs; j < x->jobs + JOBS; j++) {
        for (unsigned i = 0; i < STEPS; i++)
            if (j->steps[i].job != NULL)
                group_cancel(&j->steps[i].proposal);
        history_recent_free(&j->recent);
        cold_rows_cancel(&j->rows, f->shard->engine);
        engine_scan_free(&j->scan);
    }
    free(x);
    f->history = NULL;
}

uint64_t history_upkeep_bytes(const struct front *f, unsigned db)
{
    return f->history != NULL ? f->history->bytes[db] : 0;
}
