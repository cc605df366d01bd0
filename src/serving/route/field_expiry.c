/* A timer drives the jobs. A completed scan, fetch or batch only records its result, and the end of
 * that turn arms the timer. */
#include "route/field_expiry.h"

#include <stdlib.h>

#include "base/map.h"
#include "base/mem.h"
#include "base/number.h"
#include "call/call_collection.h"
#include "call/field_due.h"
#include "call/history_notes.h"
#include "command/front_state.h"
#include "command/tracking/tracking.h"
#include "group/groups.h"
#include "route/reach.h"
#include "route/serve/serve.h"
#include "store/cold_keys.h"

#define JOBS         8 /* spaces served concurrently, since in a cluster each waits for commits */
#define PAGE_ROWS    64
#define POLL_US      100000 /* for new leaderships and keyspaces */
#define PLAN_US      5000   /* the shortest time between two searches for due spaces */
#define TICK_US      1000
#define TICK_MOVES   256
#define RETRY_MS     1000
#define CHECK_ALL_US 60000000 /* the shortest time between two checks of all rows of a space */
#define BATCH_US     2000000
#define FETCHES_MAX  32 /* for one command */
#define ORPHAN_BYTES_MAX                                                    \
    ((size_t)2 << 20) /* beyond this, all due rows of the space are checked \
                       */
#define PURGE_BYTES ((uint64_t)64 << 10)
#define PURGE_ARGS  3
#define NEVER       UINT64_MAX

/* A list of due rows is a buffer of: u64 due_ms | varint length | key. */
struct due {
    uint64_t ms;
    struct slice key;
};

struct space { /* the due rows of one keyspace in one partition */
    uint32_t incarnation;
    uint16_t place;
    uint64_t due_ms;       /* when to scan */
    uint64_t from_ms;      /* where to start: all earlier rows are deleted */
    struct buffer orphans; /* a list of rows that may be orphans */
    bool overflowed;       /* some did not fit in that list */
    uint64_t check_all_us; /* the earliest time to act on that */
    bool busy;             /* it is ready, or has a job */
    struct list_node link; /* in field_expiry.ready */
};

struct job {
    struct field_expiry *of;
    struct space *space; /* NULL: the job is idle */
    bool waits;          /* for `scan`, `cold` or `batch` */
    uint64_t until_ms;   /* rows up to this time are still to be scanned; 0: none */
    uint8_t after[FIELD_DUE_NAME_BYTES];
    struct engine_scan scan;
    struct buffer list;
    struct slice rest; /* the part of `list` that is not served yet */
    struct cold_rows cold;
    unsigned fetches;
    struct serve_batch batch;
    struct buffer requests;
};

struct field_expiry {
    struct front *front;
    struct shard *shard;
    struct shard_watcher watcher;
    struct env_timer timer;
    struct map64 *spaces;
    struct list_head ready;
    uint64_t first_ms; /* when to plan next, by this node's clock */
    size_t orphan_bytes;
    uint64_t poll_us, plan_us, rest_until_us;
    struct job jobs[JOBS];
    unsigned job_next;
    uint32_t incarnations[NODE_SPACES]; /* this and `terms`: as of the last poll */
    uint64_t terms[];                   /* term_of() each place */
};

static uint64_t min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static void due_append(struct buffer *list, struct due due)
{
    buffer_append_u64(list, due.ms);
    leaf_append_word(list, due.key);
}

static bool due_take(struct slice *list, struct due *ret_due)
{
    return take_u64(list, &ret_due->ms) && leaf_take_word(list, &ret_due->key);
}

/* --- spaces --- */

/* A number that changes with each leadership of this shard; 0: it does not lead the place. */
static uint64_t term_of(const struct field_expiry *x, unsigned place)
{
    struct group *g = groups_find_on(x->shard, place);
    struct group_status status;
    if (!sweep_leads(x->front, place))
        return 0;
    if (g == NULL)
        return 1;
    group_status(g, &status);
    return 2 + status.raft.term;
}

/* Returns NODE_SPACES if the space is not this shard's to serve. */
static unsigned db_of(const struct field_expiry *x, const struct space *s)
{
    unsigned db = sweep_leads(x->front, s->place) ? 0 : NODE_SPACES;
    while (db < NODE_SPACES && node_keyspace(x->shard->node, db) != s->incarnation)
        db++;
    return db;
}

/* A group's time may differ from this node's clock. */
static uint64_t now_ms_at(const struct field_expiry *x, unsigned place)
{
    const struct group *g = groups_find_on(x->shard, place);
    return g != NULL ? group_now_ms(g) : x->shard->now_ms;
}

static struct space *space_get(struct field_expiry *x, uint32_t incarnation, uint16_t place)
{
    uint64_t id = (uint64_t)incarnation << 16 | place;
    struct space *s = map64_get(x->spaces, id);
    if (s == NULL) {
        s = mem_alloc(sizeof(*s));
        *s = (struct space){
            .incarnation = incarnation, .place = place, .due_ms = NEVER, .from_ms = NEVER};
        map64_put(x->spaces, id, s);
    }
    return s;
}

static void space_due_by(struct field_expiry *x, struct space *s, uint64_t ms)
{
    s->due_ms = min(s->due_ms, ms);
    s->from_ms = min(s->from_ms, ms);
    x->first_ms = min(x->first_ms, ms);
}

/* This and on_replaced() may run on the thread of a shard that holds this one, so they arm no
 * timer. */
static void on_put(struct shard_watcher *w, const struct key *key)
{
    struct field_expiry *x = container_of(w, struct field_expiry, watcher);
    uint64_t ms = row_keyspace_is_nodes(key->keyspace) ? field_due_ms(key->bytes) : 0;
    if (unlikely(ms != 0) && sweep_leads(x->front, key->partition))
        space_due_by(x, space_get(x, key->keyspace - ROW_KEYSPACE_NODES, key->partition), ms);
}

static void on_replaced(struct field_expiry *x, const struct key *key, struct slice head,
                        const struct record *next)
{
    const struct due due = {head_due_ms(head), key->bytes};
    if (due.ms <= x->shard->now_ms + RETRY_MS || !sweep_leads(x->front, key->partition) ||
        (next != NULL && record_fields_due_ms(next) == due.ms))
        return;
    struct space *s = space_get(x, key->keyspace, key->partition);
    size_t len = s->orphans.len;
    if (x->orphan_bytes < ORPHAN_BYTES_MAX)
        due_append(&s->orphans, due);
    else if (next == NULL || record_fields_due_ms(next) == 0) /* else it is rarely an orphan */
        s->overflowed = true;
    x->orphan_bytes += s->orphans.len - len;
    x->first_ms = 0;
}

static void poll_places(struct field_expiry *x)
{
    const struct node *node = x->shard->node;
    uint64_t existing = 0, fresh = 0; /* databases, a bit each */
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        uint32_t incarnation = node_keyspace(node, db);
        existing |= (uint64_t)(incarnation < ROW_KEYSPACE_IDS) << db;
        fresh |= (uint64_t)(incarnation != x->incarnations[db]) << db;
        x->incarnations[db] = incarnation;
    }
    for (unsigned place = x->shard->id; place < node->places; place += node->shards) {
        uint64_t term = term_of(x, place);
        uint64_t dbs = term == 0 ? 0 : term != x->terms[place] ? existing : existing & fresh;
        x->terms[place] = term;
        for (; dbs != 0; dbs &= dbs - 1)
            space_due_by(x, space_get(x, x->incarnations[__builtin_ctzll(dbs)], (uint16_t)place),
                         0);
    }
    x->first_ms = 0;
}

static void space_free(struct field_expiry *x, struct space *s)
{
    x->orphan_bytes -= s->orphans.len;
    buffer_free(&s->orphans);
    free(s);
}

static bool checks_all(const struct field_expiry *x, const struct space *s)
{
    return s->overflowed && s->check_all_us <= x->shard->now_us;
}

/* Queues the spaces that have work, and forgets those that will have none. */
static void plan(struct field_expiry *x)
{
    uint64_t id;
    void *value;
    x->first_ms = NEVER;
    for (size_t at = 0; map64_next(x->spaces, &at, &id, &value);) {
        struct space *s = value;
        uint64_t ms = s->orphans.len > 0 || checks_all(x, s) ? 0 : s->due_ms;
        uint64_t now_ms = now_ms_at(x, s->place);
        if (s->busy)
            continue;
        if (ms == NEVER || db_of(x, s) == NODE_SPACES) {
            space_free(x, map64_remove(x->spaces, id));
        } else if (ms <= now_ms) {
            s->busy = true;
            list_push_back(&x->ready, &s->link);
        } else {
            x->first_ms = min(x->first_ms, x->shard->now_ms + (ms - now_ms));
        }
    }
}

/* --- running HPURGE --- */

static void purge_args(struct due due, char digits[NUMBER_TEXT_MAX], struct slice argv[PURGE_ARGS])
{
    argv[0] = slice_str("HPURGE");
    argv[1] = due.key;
    argv[2] = slice_make(digits, number_format_u64(digits, due.ms));
}

static void count_reply(const struct field_expiry *x, struct slice reply)
{
    uint64_t fields;
    if (reply.len > 3 && reply.data[0] == ':' &&
        number_parse_u64(slice_make(reply.data + 1, reply.len - 3), &fields) == 0)
        metrics_add(&x->shard->node->metrics[x->shard->id].expired_subkeys, fields);
}

/* As dispatch_call(), but unseen by MONITOR and the statistics of commands. */
static void run_call(struct call *c)
{
    if (c->node->keyspaces.histories != 0 && !history_resident(c, &c->keys[0].key))
        return;
    if (c->notices != NULL)
        notices_run(c, c->command->handler);
    else
        c->command->handler(c);
}

/* Returns false if the job now waits for cold rows. */
static bool purge_alone(struct job *j, unsigned db, struct due due)
{
    struct front *f = j->of->front;
    char digits[NUMBER_TEXT_MAX];
    struct slice argv[PURGE_ARGS];
    struct call_key key = {.key = node_key(f->node, db, due.key), .arg = 1};
    struct call_script script = {0};
    struct cold_keys cold = {0};
    struct reply reply;
    struct iovec said;
    /* Full memory must not block it, since without persistence it frees memory. */
    int st = shard_may_write(f->shard, PURGE_BYTES);
    if ((st != 0 && st != ST_NOMEM && f->node->durable) || f->pause_until_us != 0 ||
        key.key.partition != j->space->place) {
        if (f->tracks) /* reads hide the fields already */
            tracking_key_expired(f, &key.key);
        return true;
    }
    purge_args(due, digits, argv);
    reply_init(&reply);
    struct call c = {.command = command_find(argv[0]),
                     .argv = argv,
                     .argc = PURGE_ARGS,
                     .db = db,
                     .now_ms = f->shard->now_ms,
                     .node = f->node,
                     .shard = f->shard,
                     .front = f,
                     .reply = &reply,
                     .keys = &key,
                     .key_count = 1,
                     .script = &script,
                     .notices = f->shard->notices,
                     .cold = &cold};
    run_call(&c);
    if (reply_iovec(&reply, reply.written, &said, 1) > 0)
        count_reply(j->of, slice_make(said.iov_base, said.iov_len));
    bool again = cold.count > 0 && ++j->fetches <= FETCHES_MAX;
    for (size_t at = 0; again && cold_keys_next(&cold, &at, &key.key);)
        j->waits |= cold_rows_ask(&j->cold, f->shard->engine, &key.key);
    cold_keys_clear(&cold);
    call_script_end(&script);
    reply_free(&reply);
    return !again;
}

static void on_fetched(struct cold_rows *rows, int st)
{
    struct job *j = container_of(rows, struct job, cold);
    j->waits = false;
    if (st != 0)
        j->fetches = FETCHES_MAX; /* the cold tier has reported the error */
}

static void batch_free(struct job *j)
{
    free(j->batch.items);
    buffer_free(&j->batch.results);
    buffer_free(&j->requests);
    j->batch = (struct serve_batch){0};
}

static void on_served(struct serve_batch *b)
{
    struct job *j = container_of(b, struct job, batch);
    for (unsigned i = 0; i < b->count; i++) {
        const struct route_request *q = &b->items[i].request;
        if (q->outcome == SERVE_DONE && q->result_len > 0)
            count_reply(j->of, slice_make(b->results.data + q->result_at + 1, q->result_len - 1));
    }
    j->waits = false;
}

/* Sends the next page of the job's list to the lane. */
static void purge_in_lane(struct job *j, unsigned db)
{
    struct front *f = j->of->front;
    struct serve_batch *b = &j->batch;
    CHECK(reach_look(f)); /* may create f->reach */
    const struct machine_head head = {.op = MACHINE_RUN,
                                      .version = 2,
                                      .value_bytes_max = MACHINE_VALUE_BYTES,
                                      .bulk_bytes_max = MACHINE_BULK_BYTES,
                                      .dbs = UINT64_C(1) << db,
                                      .spaces = &f->reach->spaces,
                                      .lane = true,
                                      .commands = 1};
    size_t ends[PAGE_ROWS + 1] = {0};
    batch_free(j);
    for (struct due due; b->count < PAGE_ROWS && due_take(&j->rest, &due);) {
        char digits[NUMBER_TEXT_MAX];
        struct slice argv[PURGE_ARGS];
        purge_args(due, digits, argv);
        machine_write_head(&j->requests, &head);
        machine_write_command(&j->requests, db, argv, PURGE_ARGS);
        ends[++b->count] = j->requests.len;
    }
    b->items = mem_zalloc(b->count * sizeof(*b->items));
    for (unsigned i = 0; i < b->count; i++)
        b->items[i].request = (struct route_request){
            .command = slice_make(j->requests.data + ends[i], ends[i + 1] - ends[i]),
            .partition = j->space->place,
            .write = true};
    b->shard = f->shard->id;
    b->due_us = b->last_us = front_now_us(f) + BATCH_US;
    b->done = on_served;
    j->waits = true;
    if (serve_send(b, f))
        on_served(b);
}

/* --- a job: one round over a space --- */

static void on_scanned(struct engine_scan *scan, int st)
{
    struct job *j = container_of(scan, struct job, scan);
    bool more = st == 0 && scan->more;
    buffer_clear(&j->list);
    for (uint64_t i = 0; st == 0 && i < scan->row_count; i++) {
        const struct due due = {field_due_ms(scan->rows[i].key), scan->rows[i].value};
        if (due.ms > j->until_ms) {
            space_due_by(j->of, j->space, due.ms);
            more = false;
        } else if (due.ms != 0 && due.key.len <= KEY_BYTES_MAX) {
            due_append(&j->list, due);
            j->space->from_ms = min(j->space->from_ms, due.ms); /* its purge may fail */
            memcpy(j->after, scan->rows[i].key.data, sizeof(j->after));
        }
    }
    if (st != 0)
        j->space->from_ms = 0;
    if (st != 0 || j->list.len > 0)
        space_due_by(j->of, j->space, now_ms_at(j->of, j->space->place) + RETRY_MS);
    j->until_ms = more && j->list.len > 0 ? j->until_ms : 0;
    j->rest = buffer_slice(&j->list);
    j->waits = false;
    engine_scan_free(scan);
}

static void job_scan(struct job *j)
{
    static const uint8_t end = FIELD_DUE_TAG + 1;
    j->scan = (struct engine_scan){
        .keyspace = j->space->incarnation + ROW_KEYSPACE_NODES,
        .partition = j->space->place,
        .start = slice_make(j->after, sizeof(j->after)),
        .end = slice_make(&end, 1),
        .has_start = true,
        .has_end = true,
        .start_exclusive = true,
        .upkeep = true,
        .limit_rows = PAGE_ROWS,
        .limit_bytes = UINT64_MAX,
        .now_ms = j->of->shard->now_ms,
        .done = on_scanned,
    };
    j->waits = true;
    engine_scan(j->of->shard->engine, &j->scan);
}

/* A hash command deletes the old row itself, so most suspected orphans are gone. */
static bool is_gone(const struct field_expiry *x, const struct space *s, struct due due)
{
    uint8_t name[FIELD_DUE_NAME_BYTES];
    struct key row = {.bytes = field_due_name(name, due.key, due.ms),
                      .keyspace = s->incarnation + ROW_KEYSPACE_NODES,
                      .partition = s->place};
    struct record record;
    row.hash = key_hash(x->shard->node->hash_seed, row.keyspace, row.bytes);
    int st = engine_look(x->shard->engine, &row, &record);
    return st == ST_NOTFOUND || (st == 0 && (record.flags & RECORD_TOMBSTONE));
}

static void job_begin(struct job *j)
{
    struct field_expiry *x = j->of;
    struct list_node *first = list_pop_front(&x->ready);
    CHECK(first != NULL);
    struct space *s = j->space = list_entry(first, struct space, link);
    BUFFER_AUTO struct buffer orphans = s->orphans;
    struct due due;
    s->orphans = (struct buffer){0};
    x->orphan_bytes -= orphans.len;
    for (struct slice rest = buffer_slice(&orphans); due_take(&rest, &due);)
        if (!is_gone(x, s, due))
            due_append(&j->list, due);
    j->rest = buffer_slice(&j->list);
    uint64_t now_ms = now_ms_at(x, s->place);
    j->until_ms = checks_all(x, s) ? NEVER : s->due_ms <= now_ms ? now_ms : 0;
    s->due_ms = j->until_ms != 0 ? NEVER : s->due_ms;
    if (j->until_ms == NEVER) {
        s->overflowed = false;
        s->check_all_us = x->shard->now_us + CHECK_ALL_US;
    }
    memset(j->after, 0, sizeof(j->after));
    j->after[0] = FIELD_DUE_TAG;
    bytes_put_be64(j->after + 1, j->until_ms == NEVER ? 0 : s->from_ms);
    s->from_ms = j->until_ms != 0 ? NEVER : s->from_ms;
}

static void job_end(struct job *j)
{
    buffer_free(&j->list);
    batch_free(j);
    j->space->busy = false;
    j->space = NULL;
    j->of->first_ms = 0;
}

static bool job_can_move(const struct job *j)
{
    return j->space != NULL ? !j->waits : !list_empty(&j->of->ready);
}

static void job_move(struct job *j)
{
    if (j->space == NULL)
        job_begin(j);
    unsigned db = db_of(j->of, j->space);
    struct slice rest = j->rest;
    struct due due;
    if (db == NODE_SPACES || (rest.len == 0 && j->until_ms == 0)) {
        job_end(j);
    } else if (!due_take(&rest, &due)) {
        job_scan(j);
    } else if (groups_find_on(j->of->shard, j->space->place) != NULL) {
        purge_in_lane(j, db);
    } else if (purge_alone(j, db, due)) {
        j->rest = rest;
        j->fetches = 0;
    }
}

/* --- ticks --- */

static void on_tick(struct env_timer *timer)
{
    struct field_expiry *x = container_of(timer, struct field_expiry, timer);
    uint64_t begin_us = front_now_us(x->front), took_us = 0;
    if (x->front->draining)
        return;
    if (node_loading(x->shard->node)) { /* groups may lead already, but there is no lane yet */
        x->rest_until_us = begin_us + PLAN_US;
        return;
    }
    if (x->poll_us <= begin_us) {
        x->poll_us = begin_us + POLL_US;
        poll_places(x);
    }
    if (x->plan_us <= begin_us && x->first_ms <= x->shard->now_ms) {
        x->plan_us = begin_us + PLAN_US;
        plan(x);
    }
    for (unsigned n = 0; n < TICK_MOVES * JOBS && took_us < TICK_US; n++) {
        struct job *j = &x->jobs[x->job_next++ % JOBS];
        if (!job_can_move(j))
            continue;
        job_move(j);
        took_us = front_now_us(x->front) - begin_us;
    }
    x->rest_until_us = begin_us + 2 * took_us;
}

static void turn_end(struct field_expiry *x)
{
    const struct shard *s = x->shard;
    uint64_t wait_ms = x->first_ms > s->now_ms ? min(x->first_ms - s->now_ms, RETRY_MS) : 0;
    uint64_t due_us = s->now_us + wait_ms * 1000;
    due_us = min(x->poll_us, due_us > x->plan_us ? due_us : x->plan_us);
    for (unsigned i = 0; i < JOBS; i++)
        due_us = job_can_move(&x->jobs[i]) ? 0 : due_us;
    due_us = due_us > x->rest_until_us ? due_us : x->rest_until_us;
    if (!x->timer.armed || due_us < x->timer.due_us)
        s->env->ops->timer(s->env, &x->timer, due_us);
}

static struct field_expiry *create(struct front *f)
{
    struct field_expiry *x = mem_zalloc(sizeof(*x) + f->node->places * sizeof(x->terms[0]));
    x->front = f;
    x->shard = f->shard;
    x->spaces = map64_create(0);
    x->timer.fire = on_tick;
    x->watcher.put = on_put;
    x->watcher.polls = true;
    list_init(&x->ready);
    for (unsigned i = 0; i < JOBS; i++) {
        x->jobs[i].of = x;
        x->jobs[i].cold.done = on_fetched;
    }
    shard_watch(f->shard, &x->watcher);
    return x;
}

static void destroy(struct field_expiry *x)
{
    uint64_t id;
    void *space;
    shard_unwatch(x->shard, &x->watcher);
    if (x->timer.armed)
        x->shard->env->ops->timer_cancel(x->shard->env, &x->timer);
    for (struct job *j = x->jobs; j < x->jobs + JOBS; j++) {
        if (j->batch.count > 0)
            serve_cancel(&j->batch);
        cold_rows_cancel(&j->cold, x->shard->engine);
        engine_scan_free(&j->scan);
        if (j->space != NULL)
            job_end(j);
    }
    for (size_t at = 0; map64_next(x->spaces, &at, &id, &space);)
        space_free(x, space);
    map64_free(x->spaces);
    free(x);
}

void field_expiry_install(struct front_group *group)
{
    static const struct field_expiry_ops ops = {
        .create = create, .turn_end = turn_end, .replaced = on_replaced, .free = destroy};
    group->field_expiry = &ops;
}
