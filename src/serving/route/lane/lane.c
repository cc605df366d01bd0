#include "route/lane/lane.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "base/sm.h"
#include "command/atomic/eval.h"
#include "command/atomic/functions.h"
#include "group/group_large.h"
#include "group/group_weight.h"
#include "node/timing.h"
#include "route/lane/lane_batch.h"
#include "route/lane/lane_floats.h"
#include "route/lane/lane_keys.h"
#include "route/lane/lane_strings.h"
#include "route/lane/lane_txn.h"
#include "route/nodes/script_nodes.h"
#include "route/serve/serve_private.h"
#include "route/serve/serve_quorum.h"
#include "route/serve/serve_weight.h"
#include "store/overlay.h"

enum lane_state {
    LANE_RUNS,     /* in go() */
    LANE_RESTS,    /* scripts have had their share of the shard's time, or the log has no room */
    LANE_DRAINS,   /* waits until writes proposed earlier are applied */
    LANE_COMMITS,  /* the batch is proposed */
    LANE_CONFIRMS, /* a read-only batch without a lease waits to confirm leadership */
};

static const struct sm_state LANE[] = {
    [LANE_RUNS] = {"runs", SM_TO(LANE_RESTS) | SM_TO(LANE_DRAINS) | SM_TO(LANE_COMMITS) |
                               SM_TO(LANE_CONFIRMS)},
    [LANE_RESTS] = {"rests", SM_TO(LANE_RUNS)},
    [LANE_DRAINS] = {"drains", SM_TO(LANE_RUNS)},
    [LANE_COMMITS] = {"commits", SM_TO(LANE_RUNS)},
    [LANE_CONFIRMS] = {"confirms", SM_TO(LANE_RUNS)},
};

/* Ending an item calls back into its sender, which may add items to the lane or cancel some. So
 * lists are emptied from their front, and only go() frees a lane. */
struct lane {
    struct front *front;
    uint64_t name; /* its key in reach.lanes */
    uint16_t partition;
    struct sm sm;
    struct list_head queue;   /* ITEM_QUEUED: one item of each connection */
    struct list_head running; /* ITEM_RUNS: the batch's items, in order */
    struct lane_batch batch;
    bool broken;   /* drain before the next batch: after a conflict, or for lane_keys.h */
    bool ticked;   /* the tick of the last drain was applied */
    bool as_entry; /* the batch is one request, which the replicas run */
    bool first;    /* plain writes and LOCKs wait for the next batch */
    bool has_slot; /* the batch has claimed the slot for large entries */
    struct group_proposal proposal;
    struct group_read read;
    struct env_timer timer;
    unsigned rests;   /* since its last batch */
    uint64_t applied; /* the group's applied index when the log last had no room */
};

static const struct machine_txn nobody;

static void go(struct lane *l, bool drained);

static uint64_t name_of(uint16_t partition, uint32_t incarnation)
{
    return (uint64_t)partition << 32 | incarnation;
}

static struct serve_item *item_of(struct list_node *node)
{
    return node != NULL ? list_entry(node, struct serve_item, lane.link) : NULL;
}

static struct reach_part *part_of(const struct lane *l)
{
    return &l->front->reach->parts[l->partition];
}

/* Decodes the request. Returns false if the lane will not run it. */
static bool item_open(struct serve_item *i, struct lane_request *ret_request)
{
    if (!lane_request_open(i->batch->front, i->request.command, ret_request))
        return false;
    i->lane.script = ret_request->scripts;
    return true;
}

/* The connection's next request for the same partition; NULL: there is none. */
static struct serve_item *follower_of(const struct serve_item *i)
{
    struct serve_batch *b = i->batch;
    for (unsigned n = (unsigned)(i - b->items) + 1; n < b->count; n++)
        if (b->items[n].request.partition == i->request.partition)
            return &b->items[n];
    return NULL;
}

/* The items' group, or NULL if the list is empty or this shard does not lead it. */
static struct group *led_group(const struct list_head *items)
{
    const struct serve_item *first = item_of(list_first(items));
    struct group *g = first != NULL ? serve_group(first) : NULL;
    return g != NULL && group_leads(g) ? g : NULL;
}

/* --- priority over plain writes and locks --- */

static void first_begin(struct lane *l)
{
    part_of(l)->lanes_first += !l->first;
    l->first = true;
}

static void first_end(struct lane *l)
{
    if (!l->first)
        return;
    l->first = false;
    part_of(l)->lanes_first--;
    serve_unblock(l->front, l->partition);
}

bool lane_goes_first(const struct serve_item *i)
{
    struct machine_opened o;
    if (!machine_bytes_open(i->request.command, &o))
        return false;
    for (uint64_t dbs = o.dbs; dbs != 0; dbs &= dbs - 1) {
        uint64_t name = name_of(i->request.partition, o.spaces.incarnation[__builtin_ctzll(dbs)]);
        const struct lane *l = map64_get(i->batch->front->reach->lanes, name);
        if (l != NULL && l->first)
            return true;
    }
    return false;
}

/* --- requests that do not run now --- */

/* Serves the item outside the lane, as a plain command or a transaction. A receipt names a single
 * log entry, so it can't use a transaction. Nor can a script that lists keys. */
static void leave(struct lane *l, struct serve_item *i, struct group *g)
{
    bool lists = i->lane.keys != NULL && i->lane.tries >= LANE_TRIES_MAX;
    lane_keys_free(i);
    i->lane.enters = i->lane.needed;
    if (!i->lane.needed)
        serve_plain(i, g);
    else if (i->request.kind != SERVE_RECEIPT && !lists)
        lane_txn_enter(i, l->name);
    else if (i->lane.tries >= LANE_TRIES_MAX)
        serve_busy(i);
    else
        serve_refuse(i, "CROSSPARTITION receipt takes a command whose rows are of one partition, "
                        "and within cluster-command-bytes-max");
}

static void fetch_too(void *ctx, const struct key *key)
{
    struct lane *l = ctx;
    if (key->partition == l->partition)
        cold_keys_add(&l->batch.cold, key);
}

/* The declared keys of the connection's later requests are fetched in the same round. */
static void fetch(struct lane *l, struct serve_item *i)
{
    struct lane_request q;
    for (const struct serve_item *next = i; next != NULL; next = follower_of(next))
        if (lane_request_open(l->front, next->request.command, &q))
            machine_each_need(l->front->reach->machine, NULL, &q.opened, fetch_too, l);
    serve_fetch_keys(i, &l->batch.cold);
}

/* Parks, redirects or fails an item that could not run. The item must be its connection's first
 * unfinished one. */
static void set_aside(struct lane *l, struct serve_item *i, struct group *g,
                      enum lane_outcome outcome)
{
    const struct lane_batch *b = &l->batch;
    switch (outcome) {
    case LANE_LOCKED:
        i->lane.met_lock = true;
        i->lane.went_first &= machine_txn_same(&b->holder, &i->holder);
        serve_block(i, &b->holder);
        break;
    case LANE_COLD:
        if (b->cold.advanced)
            i->lane.rows = 0;
        else if (b->reached > i->lane.rows)
            i->lane.rows = b->reached;
        else
            i->lane.tries++; /* its rows may be pushing one another out of memory */
        fetch(l, i);
        break;
    case LANE_LATE:
        i->lane.tries++;
        serve_move_time(i, g);
        break;
    case LANE_NEW:
        serve_close_older(i, g);
        break;
    case LANE_STALE:
        serve_answer(i, MACHINE_STALE, slice_make(NULL, 0));
        break;
    case LANE_LISTS:
        if (!lane_keys_wait(i, g))
            serve_block(i, &nobody); /* it lacked only the drain */
        break;
    case LANE_NO_ROOM:
        serve_failed(i, ST_NOSPACE);
        break;
    case LANE_AS_ENTRY:
    case LANE_LEAVES:
        leave(l, i, g);
        break;
    case LANE_RAN:
    case LANE_REFUSED:
        CHECK(false);
    }
}

/* Whether the item waits for a script's text. If no node has that, it runs and gets NOSCRIPT. */
static bool awaits_text(struct serve_item *i, const struct lane_request *q)
{
    struct front *f = i->batch->front;
    struct reader r = lane_request_commands(q);
    struct machine_item item;
    bool sought = i->lane.sought, awaits = false;
    while (q->scripts && lane_request_next(f, q, &r, &item)) {
        const struct call call = {
            .command = item.command, .argv = item.argv, .front = f, .shard = f->shard};
        if (!(item.command->flags & CMD_SCRIPT) || eval_text(&call).data != NULL)
            continue;
        if (!sought)
            script_nodes_seek(f, item.argv[1]);
        i->lane.sought = true;
        awaits |= script_nodes_seeks(f, item.argv[1]);
    }
    return awaits;
}

/* --- a batch --- */

static enum lane_outcome run_item(struct lane *l, struct serve_item *i,
                                  const struct lane_request *q)
{
    struct buffer *results = &i->batch->results;
    if (i->lane.tries >= LANE_TRIES_MAX)
        return LANE_LEAVES;
    i->request.result_at = results->len;
    l->batch.item = i;
    enum lane_outcome outcome =
        lane_batch_run(&l->batch, q, i->lane.random, &i->lane.reruns, results);
    i->request.result_len = results->len - i->request.result_at;
    if (outcome == LANE_RAN) {
        i->state = ITEM_RUNS;
        l->batch.logged |= i->request.kind == SERVE_RECEIPT;
        list_push_back(&l->running, &i->lane.link);
    }
    return outcome;
}

/* A heavy patch ends its batch, so that its own request is the one that waits for the slot. */
static bool batch_closed(const struct lane *l, const struct serve_item *i)
{
    return lane_batch_closed(&l->batch) || serve_is_heavy(i, 2 * l->batch.patches.copied_bytes);
}

/* Adds the connection's next requests, up to one that cannot run. That one enters the lane by
 * itself when the batch is over. */
static void run_followers(struct lane *l, struct serve_item *i)
{
    struct lane_request q;
    while (!batch_closed(l, i) && (i = lane_follower(i, &q)) != NULL) {
        if (q.opened.spread || name_of(i->request.partition, q.incarnation) != l->name ||
            i->lane.needs_slot)
            return;
        if (run_item(l, i, &q) != LANE_RAN && !PLANTED(script_overtaken))
            return;
    }
}

static bool claim_slot(struct lane *l, const struct serve_item *i, struct group *g)
{
    l->has_slot = l->has_slot || group_claim_large(g, i->batch->due_us);
    return l->has_slot;
}

/* Runs the item and its connection's next requests. Returns false if the item needs a batch of its
 * own: see batch_as_entry(). */
static bool run_connection(struct lane *l, struct serve_item *i, struct group *g)
{
    struct lane_request q;
    enum lane_outcome outcome;
    CHECK(lane_request_open(l->front, i->request.command, &q)); /* checked by lane_enter() */
    if (!lane_may_run(i, &q))
        serve_busy(i);
    else if (awaits_text(i, &q) || (i->lane.needs_slot && !claim_slot(l, i, g)))
        serve_block(i, &nobody); /* the next tick checks again */
    else if ((outcome = run_item(l, i, &q)) == LANE_RAN)
        run_followers(l, i);
    else if (outcome == LANE_AS_ENTRY && i->lane.needed)
        return false;
    else
        set_aside(l, i, g, outcome);
    return true;
}

/* Ends the items with the proposal's status `st`. A connection continues once all its items in the
 * list have ended. */
static void end_all(struct list_head *items, int st, const struct group_proposal *p)
{
    for (struct serve_item *i; (i = item_of(list_pop_front(items))) != NULL;) {
        const struct serve_item *next = item_of(list_first(items));
        if (st == 0)
            serve_applied(i, p);
        else
            serve_failed(i, st);
        if (next == NULL || next->batch != i->batch)
            serve_advance(i->batch);
    }
}

static void batch_end(struct lane *l, int st)
{
    if (st == 0) {
        part_of(l)->lane_moved_us = front_now_us(l->front);
        notices_send(l->front, &l->batch.notices, 0);
    }
    end_all(&l->running, st, &l->proposal);
}

/* Nothing of the batch was applied. Its connections return to the front of the queue. */
static void batch_requeue(struct lane *l, unsigned tries)
{
    struct shard *s = l->front->shard;
    metrics_add(&s->node->metrics[s->id].script_reruns, 1);
    for (struct serve_item *i; (i = item_of(list_last(&l->running))) != NULL;) {
        list_remove(&i->lane.link);
        const struct serve_item *before = item_of(list_last(&l->running));
        bool follows = before != NULL && before->batch == i->batch;
        i->state = follows ? ITEM_WAITS : ITEM_QUEUED;
        if (follows)
            continue;
        i->lane.tries += tries;
        list_push_front(&l->queue, &i->lane.link);
    }
}

static void batch_broken(struct lane *l)
{
    l->broken = true;
    batch_requeue(l, 1);
}

static void on_applied(struct group_proposal *p, int st, struct slice result)
{
    struct lane *l = container_of(p, struct lane, proposal);
    sm_move(&l->sm, LANE_RUNS);
    struct serve_item *i = item_of(list_last(&l->running));
    if (st == 0 && l->as_entry && i != NULL) {
        struct buffer *results = &i->batch->results;
        i->request.result_at = results->len;
        if (l->batch.sums.len > 0 && result.data[0] == MACHINE_DONE)
            lane_floats_result(buffer_slice(&l->batch.sums), result, results);
        else
            buffer_append_slice(results, result);
        i->request.result_len = results->len - i->request.result_at;
    }
    if (st == 0 && result.data[0] != MACHINE_DONE)
        batch_broken(l);
    else
        batch_end(l, st);
    go(l, false);
}

static void on_confirmed(struct group_read *r, int st)
{
    struct lane *l = container_of(r, struct lane, read);
    sm_move(&l->sm, LANE_RUNS);
    batch_end(l, st == 0 ? 0 : ST_CLOSED);
    go(l, false);
}

/* A batch merges its requests' writes, so NOLOOP may hide them only if all are from one client. */
static bool is_only_writer(struct lane *l, uint64_t writer)
{
    list_foreach (node, &l->running)
        if (writer == 0 || item_of(node)->batch->writer != writer)
            return false;
    return true;
}

static int rows_propose(struct lane *l, struct group *g, struct slice command)
{
    struct record record;
    struct key key;
    int st = group_propose_weighed(g, &l->proposal, command, 2 * l->batch.patches.whole_bytes, 0);
    for (size_t at = 0; st == 0 && overlay_next(l->batch.writes, &at, &key, &record);)
        if (record.value.len >= MACHINE_WEIGHED_FROM_BYTES && key.keyspace == l->batch.incarnation)
            group_note_growth(g, key.hash, record.value.len, 0);
    return st;
}

/* `weight` is NULL if the command has the batch's rows. */
static void batch_propose(struct lane *l, struct group *g, struct slice command,
                          const struct machine_weight *weight)
{
    struct serve_item *last = item_of(list_last(&l->running)); /* a large item closes its batch */
    bool large = command.len > l->front->node->large.above_bytes ||
                 serve_is_heavy(last, weight != NULL ? machine_weight_added(weight)
                                                     : 2 * l->batch.patches.copied_bytes);
    if (large && !claim_slot(l, last, g)) {
        last->lane.needs_slot = true;
        batch_requeue(l, 0);
        lane_batch_free(&l->batch); /* many lanes may have such a batch */
        l->batch = (struct lane_batch){0};
        return;
    }
    int st = serve_may_write(l->front, command.len);
    if (st == 0 && !serve_may_grow(l->front, g, l->batch.need, command.len))
        st = ST_NOSPACE;
    if (st == ST_NOSPACE && l->batch.need != RESERVE_ADDS)
        node_ask_reserve(l->front->node);
    l->proposal.done = on_applied;
    l->proposal.writer = is_only_writer(l, last->batch->writer) ? last->batch->writer : 0;
    if (st == 0)
        st = weight != NULL ? machine_propose(weight, &l->proposal, command)
                            : rows_propose(l, g, command);
    if (st == 0) {
        sm_move(&l->sm, LANE_COMMITS);
        part_of(l)->lane_moved_us = front_now_us(l->front);
    }
    if (st != 0 || PLANTED(script_answered_early))
        batch_end(l, st);
}

/* Ends a read-only batch. It saw every acknowledged write, and none of its keys was locked. So its
 * replies are correct if no other leader existed when it ran. */
static void batch_confirm(struct lane *l, struct group *g)
{
    l->read.done = on_confirmed;
    if (group_read_now(g, front_now_us(l->front)))
        batch_end(l, 0);
    else if (group_read(g, &l->read) == 0)
        sm_move(&l->sm, LANE_CONFIRMS);
    else
        batch_end(l, ST_AGAIN);
}

/* Proposes the commands of the batch's last item, whose result is then the entry's. */
static void entry_propose(struct lane *l, struct group *g, struct slice entry, bool safe)
{
    uint64_t most = weight_bytes_max(l->front->node);
    struct machine_weight weight;
    l->as_entry = true;
    machine_weigh(l->front->reach->machine, g, entry, most, true, &weight);
    if (safe && weight_bytes(&weight.weight) <= most)
        batch_propose(l, g, entry, &weight);
    else
        batch_broken(l); /* it runs again when the lane is drained */
    weight_free(&weight.weight);
}

/* Proposes the commands of an item that has just run in the empty batch. drained: no other write is
 * in flight. */
static void batch_as_entry(struct lane *l, struct serve_item *i, struct group *g, bool drained)
{
    BUFFER_AUTO struct buffer entry = {0};
    struct lane_request q;
    CHECK(lane_request_open(l->front, i->request.command, &q));
    i->state = ITEM_RUNS;
    list_push_back(&l->running, &i->lane.link);
    bool safe = lane_batch_entry(&l->batch, &q, &entry) || drained;
    entry_propose(l, g, buffer_slice(&entry), safe);
}

static bool lacks_room(const struct serve_item *i, const struct group *g)
{
    return i->request.write && !group_has_room(g);
}

static bool batch_takes_next(const struct lane *l, const struct group *g)
{
    const struct serve_item *i = item_of(list_first(&l->queue));
    return i != NULL && !batch_closed(l, i) && !lacks_room(i, g) &&
           (!i->lane.needs_slot || list_empty(&l->running));
}

static void batch_run(struct lane *l, struct group *g, bool drained)
{
    BUFFER_AUTO struct buffer command = {0};
    CHECK(list_empty(&l->running));
    enum reserve_need allowed = RESERVE_ADDS;
    while (!serve_may_grow(l->front, g, allowed, 0))
        allowed--;
    lane_batch_begin(&l->batch, l->front, g, allowed);
    l->batch.drained = drained && l->ticked;
    l->broken = l->as_entry = l->has_slot = false;
    l->rests = 0;
    do {
        struct serve_item *i = item_of(list_pop_front(&l->queue));
        struct serve_batch *b = i->batch;
        if (!run_connection(l, i, g)) {
            if (list_empty(&l->running)) {
                batch_as_entry(l, i, g, drained);
                return;
            }
            list_push_front(&l->queue, &i->lane.link);
            break;
        }
        if (i->state == ITEM_ENDED)
            serve_advance(b);
    } while (batch_takes_next(l, g));
    if (list_empty(&l->running))
        return;
    if (unlikely(l->batch.entry.len > 0)) {
        command = l->batch.entry; /* the batch may be freed while it is proposed */
        l->batch.entry = (struct buffer){0};
        entry_propose(l, g, buffer_slice(&command), true);
        return;
    }
    if (!lane_batch_needs_entry(&l->batch)) {
        batch_confirm(l, g);
        return;
    }
    lane_batch_command(&l->batch, &command);
    batch_propose(l, g, buffer_slice(&command), NULL);
}

/* --- the lane --- */

static void on_drained(struct group_proposal *p, int st, struct slice result)
{
    struct lane *l = container_of(p, struct lane, proposal);
    sm_move(&l->sm, LANE_RUNS);
    l->ticked = st == 0;
    go(l, true);
}

/* Holds back new writes and proposes a tick. Once that is applied, so are all earlier writes. */
static bool drain(struct lane *l, struct group *g)
{
    l->proposal.done = on_drained;
    if (group_propose(g, &l->proposal, serve_tick_command()) != 0)
        return false;
    sm_move(&l->sm, LANE_DRAINS);
    first_begin(l);
    return true;
}

static void on_timer(struct env_timer *timer)
{
    struct lane *l = container_of(timer, struct lane, timer);
    sm_move(&l->sm, LANE_RUNS);
    go(l, false);
}

/* Holds back new writes, which would take the room between two polls. */
static void await_room(struct lane *l, const struct group *g)
{
    struct env *env = l->front->shard->env;
    uint64_t now_us = front_now_us(l->front);
    if (l->applied != 0 && l->applied != group_applied(g))
        part_of(l)->lane_moved_us = now_us;
    l->applied = group_applied(g);
    sm_move(&l->sm, LANE_RESTS);
    first_begin(l);
    env->ops->timer(env, &l->timer, now_us + LARGE_POLL_US);
}

static void lane_free(struct lane *l)
{
    struct env *env = l->front->shard->env;
    if (l->timer.armed)
        env->ops->timer_cancel(env, &l->timer);
    group_cancel(&l->proposal);
    group_read_cancel(&l->read);
    lane_batch_free(&l->batch);
    free(l);
}

/* Runs batches until the lane has to wait. Frees it when nothing is left. */
static void go(struct lane *l, bool drained)
{
    struct env *env = l->front->shard->env;
    for (; sm_state(&l->sm) == LANE_RUNS; drained = false) {
        struct group *g = led_group(&l->queue);
        if (list_empty(&l->queue) && !l->first) {
            map64_remove(l->front->reach->lanes, l->name);
            lane_free(l);
            return;
        }
        if (g == NULL) {
            end_all(&l->queue, ST_CLOSED, NULL);
        } else if (eval_rests(l->front)) {
            sm_move(&l->sm, LANE_RESTS);
            part_of(l)->lane_moved_us = front_now_us(l->front); /* other lanes make progress */
            env->ops->timer(env, &l->timer, eval_wake_us(l->front, l->rests++));
        } else if (l->broken && !drained && drain(l, g)) {
            return;
        } else if (lacks_room(item_of(list_first(&l->queue)), g)) {
            await_room(l, g);
            return;
        } else {
            batch_run(l, g, drained);
        }
        first_end(l);
    }
}

static struct lane *lane_create(struct front *f, uint16_t partition, uint64_t name)
{
    struct lane *l = mem_zalloc(sizeof(*l));
    l->front = f;
    l->name = name;
    l->partition = partition;
    l->sm = sm_make("lane", LANE, ARRAY_SIZE(LANE), LANE_RUNS);
    l->timer.fire = on_timer;
    list_init(&l->queue);
    list_init(&l->running);
    list_node_init(&l->proposal.link);
    list_node_init(&l->read.link);
    map64_put(f->reach->lanes, name, l);
    return l;
}

/* --- public functions --- */

void lane_mark_item(struct serve_item *i)
{
    i->lane.enters = i->lane.needed || i->request.kind == SERVE_PLAIN;
    if (i->lane.enters)
        i->lane.random = prng_split(&i->batch->front->shard->prng);
}

void lane_mark(struct serve_batch *b)
{
    bool skips = true;
    if (front_now_us(b->front) >= b->due_us)
        b->last_us = b->due_us; /* a late batch gets no extra time */
    for (struct serve_item *i = b->items; i < b->items + b->count; i++) {
        i->lane = (struct lane_item){.needed = lane_request_needed(i->request.command)};
        list_node_init(&i->lane.link);
        skips = skips && (!i->lane.needed || lane_strings_may_skip(i->request.command));
    }
    if (skips)
        return;
    uint64_t marked[(UINT16_MAX + 1) / 64] = {0}; /* partitions, a bit each */
    for (const struct serve_item *i = b->items; i < b->items + b->count; i++)
        marked[i->request.partition / 64] |= (uint64_t)i->lane.needed << i->request.partition % 64;
    for (struct serve_item *i = b->items; i < b->items + b->count; i++)
        if (marked[i->request.partition / 64] >> i->request.partition % 64 & 1)
            lane_mark_item(i);
}

bool lane_writes_collection(const struct reach *r, const struct key *key)
{
    const struct lane *l = map64_get(r->lanes, name_of(key->partition, key->keyspace));
    struct record record;
    return l != NULL && l->batch.writes != NULL && overlay_get(l->batch.writes, key, &record) &&
           record_typed(&record);
}

uint64_t lane_due_us(const struct serve_item *i)
{
    return i->request.write && !i->lane.script ? i->batch->due_us : i->batch->last_us;
}

bool lane_may_run(const struct serve_item *i, const struct lane_request *q)
{
    const struct serve_batch *b = i->batch;
    const struct front *f = b->front;
    return front_now_us(f) < lane_due_us(i) && !serve_has_share(b) &&
           f->reach->spaces.keyspace[q->db] == q->keyspace && f->users_epoch >= q->users_epoch &&
           (q->libraries_epoch == 0 || functions_epoch(f) >= q->libraries_epoch);
}

struct serve_item *lane_follower(const struct serve_item *i, struct lane_request *ret_request)
{
    struct serve_item *next = follower_of(i);
    bool may = next != NULL && next->state == ITEM_WAITS && next->lane.enters &&
               item_open(next, ret_request) && lane_may_run(next, ret_request) &&
               !awaits_text(next, ret_request);
    return may ? next : NULL;
}

void lane_enter(struct serve_item *i)
{
    struct front *f = i->batch->front;
    struct group *g = serve_group(i);
    struct lane_request q;
    int holder = i->lane.met_lock ? machine_txn_look(g, &i->holder) : ST_NOTFOUND;
    if (holder == 0) {
        i->lane.went_first = false;
        serve_block(i, &i->holder);
        return;
    }
    if (!item_open(i, &q)) {
        i->lane.enters = false;
        if (i->lane.needed)
            serve_answer(i, MACHINE_BAD, slice_str("-ERR the request is malformed\r\n"));
        else
            serve_plain(i, g);
        return;
    }
    uint64_t name = name_of(i->request.partition, q.incarnation);
    if (q.opened.spread) {
        if (awaits_text(i, &q))
            serve_block(i, &nobody); /* the next tick checks again */
        else
            lane_txn_enter(i, name);
        return;
    }
    if (unlikely(i->lane.keys != NULL) && lane_keys_wait(i, g))
        return;
    struct lane *busy = map64_get(f->reach->lanes, name);
    struct lane *l = busy != NULL ? busy : lane_create(f, i->request.partition, name);
    /* Take priority only if the lock is known to be released, and only once. Otherwise first_end()
     * would bring the item back in an endless loop. A draining gate names no holder, so it always
     * appears released. */
    if (busy != NULL && i->lane.met_lock && holder == ST_NOTFOUND && !i->lane.went_first &&
        sm_state(&l->sm) != LANE_RESTS) {
        i->lane.went_first = true;
        first_begin(l);
    }
    i->lane.met_lock = false;
    i->state = ITEM_QUEUED;
    if (unlikely(i->lane.keys != NULL) && !PLANTED(home_list_undrained)) {
        l->broken = true;
        list_push_front(&l->queue, &i->lane.link); /* the drain serves only one batch */
    } else {
        list_push_back(&l->queue, &i->lane.link);
    }
    if (busy == NULL)
        go(l, false);
}

bool lane_keeps(const struct serve_batch *b, uint64_t now_us)
{
    uint64_t seen[(UINT16_MAX + 1) / 64] = {0}; /* partitions, a bit each */
    for (const struct serve_item *i = b->items; i < b->items + b->count; i++) {
        uint16_t partition = i->request.partition;
        if (i->state == ITEM_ENDED || (seen[partition / 64] >> partition % 64 & 1))
            continue;
        seen[partition / 64] |= UINT64_C(1) << partition % 64;
        bool moves = now_us < serve_part(i)->lane_moved_us + timing_command_us(b->front->node);
        if (i->lane.enters && (moves || i->state == ITEM_SHARES))
            return now_us < b->last_us;
    }
    return false;
}

/* A former leader may not learn the outcome of its batch in flight for a long time. That batch may
 * still commit, so its requests have to wait. */
void lane_tick(struct reach *r)
{
    struct list_head moved;
    size_t at = 0;
    uint64_t name;
    void *value;
    list_init(&moved);
    while (map64_next(r->lanes, &at, &name, &value)) {
        struct lane *l = value;
        if (PLANTED(script_uncertain_again) && led_group(&l->running) == NULL)
            list_splice_back(&moved, &l->running);
        if (led_group(&l->queue) == NULL)
            list_splice_back(&moved, &l->queue);
    }
    end_all(&moved, ST_CLOSED, NULL);
}

void lane_free_all(struct reach *r)
{
    size_t at = 0;
    uint64_t name;
    void *value;
    while (map64_next(r->lanes, &at, &name, &value))
        lane_free(value);
    map64_free(r->lanes);
}
