/* Sends a partition's rows to another replica: a snapshot that the Raft core asks for, or the copy
 * that a damaged replica asks for (group/group_repair.h).
 *
 * An export is what the cold tier holds at one moment (store/engine_export.h). Rows and applied
 * index are flushed together, so that is the state machine at that index, sessions included.
 *
 * A stream is read once from begin to end. The chunk sent last is kept, to be sent again. A
 * receiver that needs an earlier one gets a new stream.
 *
 * The log has to be kept from an export's index until its receiver has caught up. So a shard runs
 * only a few exports at a time. One that waits for its turn needs no log. A silent receiver's
 * exports yield their turns, but not to snapshots for the same node: behind a saturated link all
 * partitions would open theirs, and each holds a megabyte or more of the tier's read buffers.
 *
 * A snapshot may also have to wait at its receiver (group_snapshot.c). Its first chunk is repeated
 * meanwhile, and is therefore short. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "group/group_pins.h"
#include "group/group_repair.h"

#define SENDING_LEAST_US  1000000  /* a rate over less says nothing */
#define RUNNING_MAX       8        /* exports of a shard whose receivers ask for chunks */
#define RUNNING_US        2000000  /* since the receiver was last heard */
#define POLL_US           20000    /* while an export waits to open */
#define FLUSH_WAIT_US     30000000 /* then a repair is refused, and asks another replica */
#define FIRST_CHUNK_BYTES 4096
#define IDLE_US           60000000

struct group_export {
    struct group *group;
    struct engine_export *stream_rows; /* NULL: it waits to open, or is over */
    uint64_t to, stream;
    uint64_t repair_node; /* of the receiver; 0: it is a snapshot */
    uint64_t floor;       /* its index is at least that */
    uint64_t index, index_term;
    uint32_t generation;
    struct raft_config config; /* at index, once `begun` */
    bool flush_asked;
    bool begun, over;    /* over: to be freed when not busy */
    bool wanted, answer; /* asked for; answer: tell the core or the receiver */
    int st;
    uint64_t wanted_offset, offset; /* of `chunk` */
    struct buffer chunk;
    bool have, last, told; /* told: the core was given a chunk, so it knows the stream */
    uint64_t used_us, began_us;
    /* The chunk has a place in the node's queue (node/pace.h); rate: when it was taken. */
    bool placed;
    uint64_t place_us, rate;
    struct list_node paced_link, open_link; /* in groups.paced, groups.exports */
};

static bool skip_sessions(uint32_t keyspace)
{
    return keyspace == ROW_KEYSPACE_REQUESTS;
}

static void export_begun(struct group_export *x)
{
    struct group *g = x->group;
    x->begun = true;
    x->index = engine_export_index(x->stream_rows);
    if (x->repair_node != 0)
        return;
    if (g->state != GROUP_RUNNING || x->index < g->log.state.base_index || x->index > g->applied) {
        x->st = ST_AGAIN; /* the log went past it meanwhile */
        return;
    }
    x->index_term = group_log_term(&g->log, x->index);
    raft_config_at(g->raft, x->index, &x->config);
}

static void export_read(struct engine_export *rows, int st, struct slice data, bool last)
{
    struct group_export *x = engine_export_ctx(rows);
    x->st = st;
    if (st == 0 && !x->begun)
        export_begun(x);
    /* A healed replica can't read its watermark until the damaged file is gone. A new mark would
     * keep that file, so the repair is only refused. The tier reports new damage itself. */
    bool refuses = x->repair_node != 0 && engine_export_index(rows) == 0;
    if (st == ST_CORRUPT && !refuses && !group_damage_marked(x->group, x->generation))
        group_stop(x->group, st, "a row can't be read for a snapshot");
    if (x->st == 0) {
        x->offset = engine_export_offset(rows) - data.len;
        buffer_clear(&x->chunk);
        buffer_append_slice(&x->chunk, data);
        x->have = true;
        x->last = last;
    }
    x->answer = true;
    groups_busy(x->group->of, x->group);
}

static bool export_busy(const struct group_export *x)
{
    return x->stream_rows != NULL && engine_export_busy(x->stream_rows);
}

/* Ends the export in that slot. Returns false if it still reads, and has to be freed later. */
static bool export_end(struct group_export **slot)
{
    struct group_export *x = *slot;
    x->over = true;
    if (export_busy(x))
        return false;
    list_remove(&x->paced_link);
    list_remove(&x->open_link);
    engine_export_free(x->stream_rows);
    buffer_free(&x->chunk);
    free(x);
    *slot = NULL;
    return true;
}

static struct group_export *export_create(struct group *g, uint64_t to, uint64_t stream,
                                          uint64_t floor)
{
    struct group_export *x = mem_zalloc(sizeof(*x));
    list_node_init(&x->paced_link);
    list_node_init(&x->open_link);
    x->group = g;
    x->to = to;
    x->stream = stream;
    x->floor = floor > 0 ? floor : 1;
    x->began_us = g->shard->now_us;
    return x;
}

/* The core does not ask again while a chunk is queued on the link, so any answer counts. */
static uint64_t export_heard_us(const struct group_export *x)
{
    uint64_t match, heard_us;
    if (x->repair_node != 0 || x->over || x->group->state != GROUP_RUNNING ||
        raft_progress(x->group->raft, x->to, &match, &heard_us) != 0)
        return x->used_us;
    return heard_us > x->used_us ? heard_us : x->used_us;
}

/* Returns the node that a snapshot goes to; 0: it is a repair, or its receiver is no member. */
static uint64_t snapshot_node(const struct group_export *x)
{
    if (x->repair_node != 0 || x->group->state != GROUP_RUNNING)
        return 0;
    const struct raft_member *m = raft_config_find(raft_config(x->group->raft), x->to);
    return m != NULL ? m->node : 0;
}

static bool export_has_turn(const struct group_export *next)
{
    const struct group *g = next->group;
    uint64_t to_node = snapshot_node(next);
    unsigned running = 0;
    list_foreach (node, &g->of->exports) {
        const struct group_export *x = list_entry(node, struct group_export, open_link);
        if (x->over || x->last)
            continue;
        running += x->wanted || g->shard->now_us < export_heard_us(x) + RUNNING_US ||
                   (to_node != 0 && snapshot_node(x) == to_node);
    }
    return running < RUNNING_MAX || g->partition == g->shard->node->partitions;
}

static void export_wait(struct group_export *x, uint64_t until_us)
{
    x->place_us = until_us;
    x->rate = pace_rate(&x->group->shard->node->moves);
    list_push_back(&x->group->of->paced, &x->paced_link);
}

/* Takes the tier's snapshot, once the rows up to `floor` are flushed and it is this export's turn.
 */
static void export_open(struct group *g, struct group_export *x)
{
    const struct engine_partition *p = group_engine_partition(g);
    uint64_t now_us = g->shard->now_us;
    bool unflushed = p->flushed_index < x->floor;
    if (x->repair_node == 0 && engine_flush_error(g->shard->engine) != 0)
        unflushed = p->flushed_index == 0 || p->flushed_index < g->log.state.base_index;
    if (unflushed && g->applied >= x->floor && !x->flush_asked)
        x->flush_asked = g->of->flush_wanted = true;
    list_remove(&x->paced_link);
    if (unflushed && x->repair_node != 0 && now_us >= x->began_us + FLUSH_WAIT_US) {
        x->st = ST_TIMEOUT;
        x->answer = true;
        return;
    }
    if (unflushed || !group_readable(g) || !export_has_turn(x)) {
        export_wait(x, now_us + POLL_US);
        return;
    }
    const struct engine_export_options options = {
        .upgraded = node_upgraded(g->shard->node),
        .partition = g->partition,
        .skip_keyspace = PLANTED(session_not_in_snapshot) ? skip_sessions : NULL,
        .lose_last = PLANTED(snapshot_loses_last),
        .done = export_read,
        .ctx = x,
    };
    x->floor = p->flushed_index;
    x->generation = p->generation;
    x->began_us = now_us;
    x->stream_rows = engine_export_create(g->shard->engine, &options);
    list_push_back(&g->of->exports, &x->open_link);
    g->of->counters.snapshots_sent++;
    if (x->repair_node == 0)
        group_pins_snapshot(g, x->to, x->floor);
}

/* The receiver's slot, or a free one, or NULL. */
static struct group_export **export_slot(struct group *g, uint64_t to)
{
    struct group_export **exports = group_rare(g)->exports, **empty = NULL;
    for (int i = 0; i < GROUP_EXPORTS_MAX; i++) {
        if (exports[i] == NULL)
            empty = &exports[i];
        else if (exports[i]->to == to)
            return &exports[i];
    }
    return empty;
}

static void export_want(struct group_export *x, uint64_t offset)
{
    x->wanted = true;
    x->wanted_offset = offset;
    x->used_us = x->group->shard->now_us;
    groups_busy(x->group->of, x->group);
}

/* A long log is flushed first, or all of it would have to be kept, and sent behind the rows. */
static struct group_export *snapshot_create(struct group *g, uint64_t to)
{
    uint64_t stream = 0, pool = g->of->options.log_pool_bytes;
    bool is_long = pool != 0 && group_pins_log_weight(g) > pool / 4;
    while (stream == 0)
        stream = g->shard->env->ops->random(g->shard->env);
    return export_create(g, to, stream, is_long ? g->applied : g->log.state.base_index);
}

void group_export_snapshot(struct group *g, uint64_t to, uint64_t stream, uint64_t offset)
{
    struct group_export **slot = export_slot(g, to);
    if (slot == NULL)
        return; /* the core asks again later */
    struct group_export *x = *slot;
    bool same = x != NULL && x->repair_node == 0 && !x->over &&
                (stream == x->stream || (stream == 0 && !x->told));
    if (x != NULL && !same && !export_end(slot))
        return;
    if (!same && stream == 0) {
        *slot = snapshot_create(g, to);
        offset = 0;
    } else if (!same) { /* a stream that is not there any more */
        x = *slot = export_create(g, to, stream, 0);
        x->st = ST_NOTFOUND;
        x->over = x->answer = true;
    }
    export_want(*slot, offset);
}

int group_export_repair(struct group *g, uint64_t node, const struct raft_message *m)
{
    const struct message_repair *ask = &m->repair;
    struct group_export **slot = export_slot(g, m->from), *x = slot != NULL ? *slot : NULL;
    bool same = x != NULL && x->repair_node != 0 && x->stream == ask->stream;
    if (ask->step == REPAIR_OVER) {
        if (same)
            export_end(slot);
        return 0;
    }
    if (same && !x->over) {
        bool repeated = x->wanted;
        if (ask->offset >= x->offset) /* else the question was overtaken */
            export_want(x, ask->offset);
        return repeated ? ST_AGAIN : 0;
    }
    if (same || ask->offset != 0 || (x != NULL && x->repair_node == 0 && !x->over))
        return ST_NOTFOUND; /* a snapshot repairs it as well */
    if (slot == NULL || (x != NULL && !export_end(slot)))
        return ST_AGAIN;
    x = *slot = export_create(g, m->from, ask->stream, ask->index);
    x->repair_node = node;
    export_want(x, 0);
    return 0;
}

static void repair_answer(struct group *g, struct group_export *x)
{
    struct message_repair rows = {.step = REPAIR_REFUSED, .stream = x->stream};
    if (x->st == 0 && !x->over) {
        rows.step = x->last ? REPAIR_LAST : REPAIR_ROWS;
        rows.index = x->index;
        rows.offset = x->offset;
        rows.total = engine_export_total(x->stream_rows);
        rows.data = buffer_slice(&x->chunk);
    }
    group_repair_send(g, x->to, x->repair_node, &rows);
}

static void export_answer(struct group *g, struct group_export *x)
{
    struct raft_event event = {.type = RAFT_SNAPSHOT_CHUNK};
    const struct raft_snapshot_chunk chunk = {
        .index = x->index,
        .index_term = x->index_term,
        .stream = x->stream,
        .offset = x->offset,
        .done = x->last,
        .config = x->config,
        .data = buffer_slice(&x->chunk),
    };
    x->wanted = x->answer = false;
    event.chunk.to = x->to;
    event.chunk.st = x->over && x->st == 0 ? ST_AGAIN : x->st; /* another one is wanted by now */
    event.chunk.chunk = &chunk;
    x->over |= x->st != 0;
    x->told = true;
    if (g->state != GROUP_RUNNING || g->doomed)
        return;
    if (x->repair_node != 0)
        repair_answer(g, x);
    else
        group_step(g, &event);
}

/* Whether the chunk may be sent now. Else it waits for its place in the node's queue. */
static bool export_may_go(struct group *g, struct group_export *x)
{
    struct node *node = g->shard->node;
    uint64_t rate = pace_rate(&node->moves), now_us = g->shard->now_us;
    bool lifted = group_pins_hurry(g) && !__atomic_load_n(&node->moves_given, __ATOMIC_RELAXED);
    list_remove(&x->paced_link);
    if (rate == 0 || lifted || x->st != 0 || x->over || g->partition == node->partitions) {
        x->placed = false;
        return true;
    }
    if (!x->placed || x->rate != rate) {
        x->place_us = pace_take(&node->moves, x->chunk.len, now_us);
        x->rate = rate;
        x->placed = true;
    }
    if (now_us < x->place_us) {
        export_wait(x, x->place_us);
        return false;
    }
    x->placed = false;
    return true;
}

void groups_paced(struct groups *gs)
{
    uint64_t rate = pace_rate(&gs->shard->node->moves);
    list_foreach_safe (node, spare, &gs->paced) {
        struct group_export *x = list_entry(node, struct group_export, paced_link);
        if (gs->shard->now_us < x->place_us && x->rate == rate)
            continue;
        list_remove(&x->paced_link);
        groups_busy(gs, x->group);
    }
}

uint64_t groups_paced_us(const struct groups *gs)
{
    uint64_t next_us = UINT64_MAX, rate = pace_rate(&gs->shard->node->moves);
    list_foreach (node, &gs->paced) {
        const struct group_export *x = list_entry(node, struct group_export, paced_link);
        uint64_t due_us = x->rate == rate ? x->place_us : gs->shard->now_us;
        next_us = due_us < next_us ? due_us : next_us;
    }
    return next_us;
}

bool group_sending(const struct group *g, uint64_t to, struct group_sending *ret_sending)
{
    for (unsigned i = 0; g->rare != NULL && i < GROUP_EXPORTS_MAX; i++) {
        const struct group_export *x = g->rare->exports[i];
        if (x == NULL || x->to != to || x->over || !x->begun)
            continue;
        uint64_t took_us = g->shard->now_us - x->began_us;
        took_us = took_us > SENDING_LEAST_US ? took_us : SENDING_LEAST_US;
        *ret_sending = (struct group_sending){
            .sent = x->offset,
            .total = engine_export_total(x->stream_rows),
            .bytes_per_s = (uint64_t)((__uint128_t)x->offset * 1000000 / took_us),
        };
        return true;
    }
    return false;
}

static uint32_t export_chunk_bytes(const struct group_export *x)
{
    uint32_t bytes = x->group->of->options.limits.snapshot_chunk_bytes;
    bool may_wait = x->repair_node == 0 && x->wanted_offset == 0;
    return may_wait && bytes > FIRST_CHUNK_BYTES ? FIRST_CHUNK_BYTES : bytes;
}

static void export_pass(struct group *g, struct group_export *x)
{
    if (export_busy(x))
        return;
    if (x->stream_rows == NULL && !x->over && g->state == GROUP_RUNNING && !g->doomed)
        export_open(g, x);
    if (x->stream_rows != NULL && x->wanted && !x->answer && !x->over) {
        if (x->wanted_offset == engine_export_offset(x->stream_rows) && !x->last) {
            engine_export_read(x->stream_rows, export_chunk_bytes(x));
            return;
        }
        x->st = x->have && x->wanted_offset == x->offset ? 0 : ST_NOTFOUND;
        x->answer = true;
    }
    if (x->answer && export_may_go(g, x))
        export_answer(g, x);
}

void group_exports_pass(struct group *g)
{
    for (unsigned i = 0; i < GROUP_EXPORTS_MAX; i++)
        if (g->rare->exports[i] != NULL)
            export_pass(g, g->rare->exports[i]);
}

/* Nobody will ask for more of it: its follower has it, or went another way, or is gone. */
static bool export_idle(const struct group *g, const struct group_export *x)
{
    uint64_t match, heard_us;
    if (x->over || g->state != GROUP_RUNNING || g->shard->now_us >= export_heard_us(x) + IDLE_US)
        return true;
    return x->repair_node == 0 && (raft_progress(g->raft, x->to, &match, &heard_us) != 0 ||
                                   match >= (x->begun ? x->index : x->floor));
}

void group_exports_sweep(struct group *g, bool all)
{
    for (unsigned i = 0; g->rare != NULL && i < GROUP_EXPORTS_MAX; i++)
        if (g->rare->exports[i] != NULL && (all || export_idle(g, g->rare->exports[i])))
            export_end(&g->rare->exports[i]);
}

bool group_exports_busy(const struct group *g)
{
    for (unsigned i = 0; i < GROUP_EXPORTS_MAX; i++)
        if (g->rare->exports[i] != NULL && export_busy(g->rare->exports[i]))
            return true;
    return false;
}

struct group_exported group_exported(const struct group *g, uint64_t to)
{
    struct group_exported e = {.index = UINT64_MAX};
    for (unsigned i = 0; i < GROUP_EXPORTS_MAX; i++) {
        const struct group_export *x = g->rare->exports[i];
        if (x == NULL || x->to != to || export_idle(g, x))
            continue;
        e.snapshot = x->repair_node == 0;
        if (x->stream_rows == NULL)
            continue;
        e.index = x->begun ? x->index : x->floor;
        e.total = engine_export_total(x->stream_rows);
        e.sent = x->last ? e.total : x->offset;
        e.waits = x->placed || export_busy(x);
    }
    return e;
}
