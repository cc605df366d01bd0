#include "route/serve/serve.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/planted.h"
#include "call/read_ahead.h"
#include "cluster/view/cluster_outdated.h"
#include "command/admit.h"
#include "command/atomic/eval.h"
#include "command/fetch.h"
#include "group/group_heal.h"
#include "group/group_large.h"
#include "group/groups.h"
#include "machine/machine_bytes.h"
#include "machine/machine_item.h"
#include "machine/machine_reshard.h"
#include "route/backup/serve_backup.h"
#include "route/excuse.h"
#include "route/lane/lane_keys.h"
#include "route/lane/lane_request.h"
#include "route/lane/lane_strings.h"
#include "route/reshard/reshard.h"
#include "route/serve/long_replies.h"
#include "route/serve/serve_private.h"
#include "route/serve/serve_quorum.h"
#include "route/serve/serve_wait.h"
#include "route/serve/serve_weight.h"
#include "route/txn/txn.h"
#include "route/wait_bytes.h"
#include "store/engine_limit.h"

static const struct machine_txn nobody;

void serve_end(struct serve_item *i, enum serve_outcome outcome)
{
    if (serve_in_lane(i) && unlikely(i->lane.keys != NULL))
        lane_keys_free(i);
    if (serve_in_lane(i) && i->request.write && outcome == SERVE_DONE)
        long_replies_settle(i->batch->front->reach->long_replies, i);
    if (unlikely(i->scans))
        serve_part(i)->scans--;
    if (i->quorum != NULL)
        serve_quorum_free(i);
    if (i->heard != NULL)
        serve_heard_free(i);
    i->scans = false;
    i->state = ITEM_ENDED;
    i->request.outcome = (uint8_t)outcome;
    i->batch->left--;
    if (i->batch->counts)
        budget_count(&i->batch->front->node->large.budget, BUDGET_SERVED, &i->batch->counted_bytes,
                     i->batch->results.len);
}

void serve_answer(struct serve_item *i, enum machine_outcome outcome, struct slice rest)
{
    struct buffer *out = &i->batch->results;
    i->request.result_at = out->len;
    buffer_append_u8(out, (uint8_t)outcome);
    buffer_append_slice(out, rest);
    i->request.result_len = out->len - i->request.result_at;
    serve_end(i, SERVE_DONE);
}

void serve_refuse_with(struct serve_item *i, struct slice reply)
{
    i->request.result_at = i->batch->results.len;
    i->request.result_len = reply.len;
    buffer_append_slice(&i->batch->results, reply);
    serve_end(i, SERVE_REFUSED);
}

void serve_busy(struct serve_item *i)
{
    i->request.leader = i->batch->front->reach->self;
    if (i->lacks != SERVE_LACKS_NOTHING) {
        i->request.result_at = i->batch->results.len;
        i->request.result_len = 1;
        buffer_append_u8(&i->batch->results, i->lacks);
    }
    serve_end(i, SERVE_BUSY);
}

struct group *serve_group(const struct serve_item *i)
{
    const struct shard *s = i->batch->front->shard;
    struct groups *gs = s->node->groups[s->id];
    bool here = gs != NULL && node_shard_index(s->node, i->request.partition) == s->id &&
                i->request.partition != s->node->partitions;
    return here ? groups_find(gs, i->request.partition) : NULL;
}

void serve_moved(struct serve_item *i, const struct group *g)
{
    struct front *f = i->batch->front;
    i->request.leader = g != NULL ? group_leader_node(g) : 0;
    if (i->request.leader != 0)
        reach_learn(f, i->request.partition, i->request.leader);
    serve_end(i, SERVE_MOVED);
}

void serve_failed(struct serve_item *i, int st)
{
    if (st == ST_CLOSED)
        serve_moved(i, serve_group(i));
    else if (st == ST_NOSPACE)
        serve_refuse(i, DISKFULL_TEXT);
    else if (st == ST_IO)
        serve_refuse(i, node_deleted(i->batch->front->node) ? DELETED_TEXT : MISCONF_TEXT);
    else
        serve_end(i, st == ST_UNCERTAIN && !PLANTED(serve_uncertain_as_busy) ? SERVE_UNCERTAIN
                                                                             : SERVE_BUSY);
}

/* --- locks --- */

#define OVERFLOW_ROWS 1024
#define PUSH_US       1000000 /* a holder is asked after when one has waited so long for it */
#define LOCKING_US    20000   /* waited at most for LOCKs that are on their way */
#define SCANS_US      50000   /* scans that waited so long go before new LOCKs */

void serve_block(struct serve_item *i, const struct machine_txn *holder)
{
    struct front *f = i->batch->front;
    if (i->blocked_us == 0 || !machine_txn_same(holder, &i->holder))
        i->blocked_us = front_now_us(f);
    i->holder = *holder;
    if (holder->stamp != 0) /* only a conflict replaces the reason of an earlier wait */
        i->lacks = SERVE_LACKS_NOTHING;
    i->state = ITEM_BLOCKED;
    list_push_back(&f->reach->blocked, &i->blocked);
    reach_busy(f->reach);
}

bool serve_awaits_replica(struct serve_item *i, uint64_t limit_us)
{
    struct front *f = i->batch->front;
    const struct ring_row *row = cluster_view_row(f->reach->view, i->request.partition);
    if (row == NULL || !ring_set_has_node(&row->owners, f->reach->self))
        return false;
    if (node_disk_failed(f->node) || !shard_has_room(f->shard, SHARD_WRITE_BYTES))
        return false;
    if (i->blocked_us != 0 && front_now_us(f) - i->blocked_us >= limit_us)
        return false;
    serve_block(i, &nobody); /* the next tick checks again */
    return true;
}

/* Whether it waits: for who has locked its keys, or for who may be about to. It does not become an
 * entry before, lest it has no effect where one behind it in the batch has. */
static bool item_waits(struct serve_item *i, struct group *g)
{
    struct reach *r = i->batch->front->reach;
    struct machine_txn holder;
    if (likely(serve_part(i)->clean))
        return false; /* and if another leader locked since, apply() says so */
    if (serve_part(i)->locking > 0 &&
        (i->blocked_us == 0 || front_now_us(r->front) - i->blocked_us < LOCKING_US)) {
        serve_block(i, &nobody);
        return true;
    }
    if (likely(machine_holder(r->machine, g, i->request.command, &holder) != MACHINE_LOCKED))
        return false;
    serve_block(i, &holder);
    return true;
}

void serve_unblock(struct front *f, int partition)
{
    struct list_head some, others;
    list_init(&some);
    list_init(&others);
    list_foreach_safe (node, spare, &f->reach->blocked) {
        struct serve_item *i = list_entry(node, struct serve_item, blocked);
        if (partition >= 0 && i->request.partition != partition)
            continue;
        list_remove(&i->blocked);
        list_push_back(serve_in_lane(i) ? &some : &others, &i->blocked);
    }
    list_splice_back(&some, &others); /* lanes go before new locks */
    for (struct list_node *node; (node = list_pop_front(&some)) != NULL;) {
        struct serve_item *i = list_entry(node, struct serve_item, blocked);
        i->state = ITEM_WAITS;
        serve_advance(i->batch);
    }
}

void serve_tick(struct front *f, uint64_t now_us)
{
    struct reach *r = f->reach;
    if (likely(list_empty(&r->blocked)))
        return;
    list_foreach (node, &r->blocked) {
        struct serve_item *i = list_entry(node, struct serve_item, blocked);
        if (now_us - i->blocked_us < PUSH_US || i->holder.stamp == 0)
            continue;
        i->blocked_us = now_us;
        txn_push(f, &i->holder, i->request.partition);
    }
    serve_unblock(f, -1);
}

/* Whether the LOCK has to stand back, lest scans never find a moment without locks. Who locks in
 * ascending order of partitions waits; who tries all at once is told that he can't, as he may hold
 * what a scan waits for. */
static bool lock_stands_back(struct serve_item *i, bool waits)
{
    static const uint8_t no_holder[MACHINE_TXN_NAME_BYTES + 2];
    const struct reach_part *part = serve_part(i);
    if (likely(part->scans == 0) || front_now_us(i->batch->front) - part->scans_us < SCANS_US)
        return false;
    if (waits)
        serve_block(i, &nobody);
    else
        serve_answer(i, MACHINE_LOCKED, slice_make(no_holder, sizeof(no_holder)));
    return true;
}

/* A coordinator may send its next LOCK right behind the step that releases the last one. That LOCK
 * waits until the step is applied, so that those who waited for the keys get their turn. */
static bool lock_lets_others_go(const struct serve_item *i)
{
    if (serve_part(i)->unlocking == 0 || i->blocked_us != 0 || PLANTED(txn_lock_overtakes))
        return false;
    list_foreach (node, &i->batch->front->reach->blocked)
        if (list_entry(node, struct serve_item, blocked)->request.partition == i->request.partition)
            return true;
    return false;
}

/* A write that found its keys locked when it was applied: it has had no effect. */
static void item_met(struct serve_item *i, struct slice result)
{
    struct serve_batch *b = i->batch;
    struct machine_txn holder;
    unsigned at = (unsigned)(i - b->items);
    bool passed = !machine_txn_holder(slice_make(result.data + 1, result.len - 1), &holder);
    for (unsigned n = at + 1; n < b->count && !b->apart; n++)
        passed |= b->items[n].request.partition == i->request.partition &&
                  b->items[n].state != ITEM_WAITS;
    if (passed)
        serve_end(i, SERVE_BUSY);
    else
        serve_block(i, &holder);
}

/* --- writes --- */

#define FILL_AHEAD_MS 500 /* as far as group_reach_time() goes */

/* In a lane the results of other items may follow the item's, so that is moved to the end. */
static void receipt_add(struct serve_item *i, const struct group_proposal *entry)
{
    struct buffer *out = &i->batch->results;
    const struct group *g = serve_group(i);
    size_t at = i->request.result_at, len = i->request.result_len;
    unsigned holders = 0, members = 0;
    if (g != NULL)
        group_holders(g, entry->index, &holders, &members);
    if (at + len != out->len) {
        i->request.result_at = out->len;
        buffer_reserve(out, len);
        buffer_append(out, out->data + at, len);
    }
    buffer_append_u64(out, entry->index);
    buffer_append_u64(out, entry->stamp);
    buffer_append_u16(out, (uint16_t)holders);
    buffer_append_u16(out, (uint16_t)members);
    i->request.result_len = out->len - i->request.result_at;
}

void serve_applied(struct serve_item *i, const struct group_proposal *entry)
{
    if (i->request.kind == SERVE_RECEIPT)
        receipt_add(i, entry);
    serve_end(i, SERVE_DONE);
}

static void on_applied(struct group_proposal *p, int st, struct slice result)
{
    struct serve_item *i = container_of(p, struct serve_item, proposal);
    struct serve_batch *b = i->batch;
    struct front *f = b->front;
    int partition = i->request.partition;
    bool unblocks = i->locks || i->frees, frees = i->frees;
    if (i->locks)
        serve_part(i)->locking--;
    if (unblocks && st == 0)
        txn_sweep_note(f, i->request.partition, i->request.command, result);
    i->locks = i->frees = false;
    if (st == 0 && result.len > 0 && result.data[0] == MACHINE_LOCKED && !i->tries_locks) {
        item_met(i, result);
    } else if (st == 0 && i->tells && result.len > txn_part_bytes_max(f)) {
        char text[160];
        snprintf(text, sizeof(text),
                 "ERR what the transaction reads in one partition is longer than %s",
                 txn_part_limit_name(f));
        serve_refuse(i, text);
    } else if (i->state == ITEM_TICKS && st == 0) {
        i->state = ITEM_WAITS;
    } else if (st != 0) {
        serve_failed(i, i->state == ITEM_TICKS && st == ST_UNCERTAIN ? ST_AGAIN : st);
    } else {
        i->request.result_at = b->results.len;
        buffer_append_slice(&b->results, result);
        i->request.result_len = result.len;
        serve_applied(i, p);
    }
    serve_advance(b);
    f->reach->parts[partition].unlocking -= frees; /* not before: `b` may be followed by a LOCK */
    if (unblocks)
        serve_unblock(f, partition);
}

/* `weight` is NULL if the command has none. */
static void item_propose(struct serve_item *i, struct group *g, struct slice command,
                         const struct machine_weight *weight, enum item_state state)
{
    i->proposal.done = on_applied;
    i->proposal.writer = i->batch->writer;
    int st = weight == NULL ? group_propose(g, &i->proposal, command)
                            : machine_propose(weight, &i->proposal, command);
    if (st == 0 && weight != NULL)
        i->batch->promised_bytes += weight->weight.reply_bytes;
    if (st == 0)
        i->state = (uint8_t)state;
    else if (st == ST_LIMIT)
        serve_refuse(i, "ERR the command is longer than a group's log takes");
    else
        serve_failed(i, st);
}

int serve_may_write(struct front *f, uint64_t bytes)
{
    int st = shard_may_write(f->shard, bytes + SHARD_WRITE_BYTES);
    if (unlikely(st == ST_TIMEOUT))
        return ST_AGAIN;
    return st == 0 || st == ST_NOSPACE || st == ST_AGAIN ? st : ST_IO;
}

bool serve_may_grow(struct front *f, struct group *g, enum reserve_need need, uint64_t bytes)
{
    if (need == RESERVE_DELETES)
        return true;
    bool moves = need == RESERVE_MOVES;
    bool own_short = !(moves && node_has_reserve(f->node)) &&
                     shard_may_grow(f->shard, bytes + SHARD_WRITE_BYTES) == ST_NOSPACE;
    return cluster_view_grows(f->shard->view, group_config(g), own_short, moves);
}

/* What is kept of a short disk is for deletes, and what is locked is to be let go in any case. */
static int item_room(struct serve_item *i, struct group *g, enum machine_op op, uint8_t flags)
{
    struct front *f = i->batch->front;
    int st = serve_may_write(f, i->request.command.len);
    if (op != 0 && !machine_op_locks(op))
        return st == ST_NOSPACE ? 0 : st;
    enum reserve_need need = flags & MACHINE_TXN_MOVES ? RESERVE_MOVES : RESERVE_ADDS;
    if (st == 0 ? likely(serve_may_grow(f, g, need, i->request.command.len)) : st != ST_NOSPACE)
        return st;
    bool frees = machine_op_locks(op) ? (flags & MACHINE_TXN_FREES) != 0
                                      : machine_frees(f->reach->machine, g, i->request.command);
    if (frees || need == RESERVE_MOVES)
        node_ask_reserve(f->node);
    return frees ? st : ST_NOSPACE;
}

/* Only the leader makes these, from its own rows. A wrong one could stop all replicas. */
static bool is_leaders_own(struct slice command)
{
    return command.len > 1 &&
           (command.data[1] == MACHINE_ROWS || command.data[1] == MACHINE_SWEEP ||
            command.data[1] == MACHINE_EXPIRED || command.data[1] == MACHINE_SEAL ||
            command.data[1] == MACHINE_UNSEAL);
}

/* A write that has waited could follow UNSEAL in the log, while the one before it in its batch
 * precedes that. So it is not proposed under a seal. */
static bool meets_seal(const struct serve_item *i, struct group *g)
{
    struct machine_opened o;
    if (!machine_bytes_open(i->request.command, &o) ||
        (o.op != MACHINE_RUN && o.op != MACHINE_EXEC) || o.dbs == 0)
        return false;
    unsigned db = (unsigned)__builtin_ctzll(o.dbs);
    return machine_open(g, o.spaces.keyspace[db], o.spaces.incarnation[db]) == MACHINE_STALE;
}

/* A page applies only after its time. If that is too far ahead to reach, it waits for the clock. */
static bool fill_waits(struct serve_item *i, struct group *g)
{
    uint64_t stamp = machine_fill_stamp_min(i->request.command);
    bool waits = hlc_wall_ms(stamp) > group_now_ms(g) + FILL_AHEAD_MS;
    if (waits)
        serve_block(i, &nobody); /* the next tick checks again */
    else
        group_reach_time(g, stamp);
    return waits;
}

/* Proposes a write that waits for nobody else. op: 0 unless it is a step of a transaction. */
static inline void item_submit(struct serve_item *i, struct group *g,
                               const struct machine_weight *weight, enum machine_op op,
                               uint8_t flags, uint64_t time)
{
    bool large = unlikely(i->request.command.len > i->batch->front->node->large.above_bytes) ||
                 (weight != NULL && serve_is_heavy(i, machine_weight_added(weight)));
    int st =
        large && !group_claim_large(g, i->batch->due_us) ? ST_AGAIN : item_room(i, g, op, flags);
    if (large && st == ST_AGAIN) {
        serve_block(i, &nobody); /* it waits here, or its sender would resend all of it */
        bool tables_full = shard_pressure_status(i->batch->front->shard) == ST_AGAIN;
        i->lacks = tables_full ? SERVE_LACKS_MEMORY : SERVE_LACKS_NOTHING;
        return;
    }
    if (st != 0) {
        serve_failed(i, st);
        return;
    }
    if (op != 0) {
        group_reach_time(g, time);
        serve_part(i)->steps++;
        serve_part(i)->clean = false;
    }
    item_propose(i, g, i->request.command, weight, ITEM_PROPOSED);
    if (i->state == ITEM_PROPOSED) {
        i->locks = machine_op_locks(op);
        i->tells = i->locks && !(flags & MACHINE_TXN_LONG);
        i->frees = op != 0 && !i->locks;
        serve_part(i)->unlocking += i->frees;
        serve_part(i)->locking += i->locks;
    }
}

static void item_write(struct serve_item *i, struct group *g)
{
    if (unlikely(is_leaders_own(i->request.command))) {
        serve_refuse(i, "ERR the request is malformed");
        return;
    }
    if (unlikely(front_now_us(i->batch->front) >= i->batch->due_us)) {
        const struct reach *r = i->batch->front->reach;
        if (excuse_shard(r, r->self, i->request.partition, i->batch->due_us, EXCUSE_COMMIT_US))
            serve_busy(i); /* it has waited behind a long command */
        else
            serve_end(i, SERVE_BUSY);
        return;
    }
    if (unlikely((i->blocked_us | i->rounds) != 0) && meets_seal(i, g)) {
        serve_answer(i, MACHINE_STALE, slice_make(NULL, 0));
        return;
    }
    enum machine_op op = 0;
    struct machine_txn txn;
    uint8_t flags = 0;
    uint64_t time = 0;
    bool step = machine_txn_open(i->request.command, &op, &txn, &flags, &time);
    i->tries_locks = step && !(flags & MACHINE_TXN_WAITS);
    if (op == MACHINE_LOCK && lock_stands_back(i, !i->tries_locks))
        return;
    if (!i->tries_locks && (!step || op == MACHINE_LOCK) && item_waits(i, g))
        return;
    if ((op == MACHINE_LOCK && lock_lets_others_go(i)) ||
        (unlikely(serve_part(i)->lanes_first > 0) && op <= MACHINE_LOCK && lane_goes_first(i))) {
        serve_block(i, &nobody);
        return;
    }
    if (unlikely(i->request.command.len > 1 && i->request.command.data[1] == MACHINE_FILL) &&
        fill_waits(i, g))
        return;
    struct machine_weight weight;
    if (machine_is_short_set(i->request.command) || (step && !machine_op_locks(op))) {
        item_submit(i, g, NULL, op, flags, time);
    } else if (serve_weigh(i, g, &weight)) {
        item_submit(i, g, &weight, op, flags, time);
        weight_free(&weight.weight);
    }
}

/* --- reads --- */

#define DAMAGED_ROUNDS 4 /* until then the damaged row may be one that was only read ahead */

static void on_rows(struct cold_rows *rows, int st)
{
    struct serve_item *i = container_of(rows, struct serve_item, rows);
    struct group *g = serve_group(i);
    bool heals = g != NULL && group_heals(g, st);
    if (st == ST_CORRUPT && g != NULL && !heals)
        group_damaged(g, st);
    i->rounds += st < 0;
    i->state = ITEM_WAITS; /* tried anew, or elsewhere */
    if (heals && i->rounds > DAMAGED_ROUNDS && raft_config_voters(group_config(g)) > 1)
        serve_end(i, SERVE_BUSY); /* another replica is about to take over */
    else if (heals && i->rounds > DAMAGED_ROUNDS)
        serve_refuse(i, "ERR the key's only replica is in a damaged file: see torc status");
    serve_advance(i->batch);
}

static void ask_row(void *ctx, const struct key *key)
{
    struct serve_item *i = ctx;
    cold_rows_ask(&i->rows, i->batch->front->shard->engine, key);
}

struct slice serve_tick_command(void)
{
    static const uint8_t nothing[] = {1, MACHINE_TICK, 2, 0, 0, 0, 0, 0, 0, 0, 0};
    return slice_make(nothing, sizeof(nothing));
}

void serve_move_time(struct serve_item *i, struct group *g)
{
    item_propose(i, g, serve_tick_command(), NULL, ITEM_TICKS);
}

void serve_close_older(struct serve_item *i, struct group *g)
{
    BUFFER_AUTO struct buffer close = {0};
    machine_write_close(&close, i->request.command);
    item_propose(i, g, buffer_slice(&close), NULL, ITEM_TICKS);
}

/* The batch's later requests for the same partition wait for this one. The others have begun. */
static void fetch_ahead(struct serve_item *i)
{
    const struct serve_batch *b = i->batch;
    const struct buffer *keys = &b->front->reach->machine->keys;
    struct read_ahead ahead = {.shard = b->front->shard, .rows = &i->rows};
    struct lane_request q;
    for (const struct serve_item *later = i + 1; later < b->items + b->count && !b->apart;
         later++) {
        if (later->request.partition != i->request.partition ||
            !lane_request_open(b->front, later->request.command, &q) || q.opened.op != MACHINE_RUN)
            continue;
        const struct call next = {.command = q.item.command,
                                  .argv = q.item.argv,
                                  .argc = q.item.argc,
                                  .db = q.db,
                                  .keys = (struct call_key *)keys->data,
                                  .key_count = (int)(keys->len / sizeof(struct call_key))};
        if (next.key_count > 0 && next.keys[0].key.partition == i->request.partition &&
            !read_ahead(&ahead, &next))
            return;
    }
}

void serve_fetch_keys(struct serve_item *i, const struct cold_keys *keys)
{
    struct front *f = i->batch->front;
    struct key key;
    metrics_add(&f->node->metrics[f->shard->id].cold_waits, 1);
    i->state = ITEM_FETCHES;
    i->rows.done = on_rows;
    for (size_t at = 0; cold_keys_next(keys, &at, &key);)
        ask_row(i, &key);
    if (i->rows.left == 0)
        serve_block(i, &nobody); /* they are here now: the next tick tries again */
    else
        fetch_ahead(i);
}

void serve_fetch(struct serve_item *i, struct group *g)
{
    struct front *f = i->batch->front;
    metrics_add(&f->node->metrics[f->shard->id].cold_waits, 1);
    if (f->reach->machine->cold.advanced)
        i->rounds = 0;
    engine_cache_recall(f->shard->engine, i->rounds);
    /* A read that still misses so many rows is most likely evicting its own. */
    bool overflows =
        i->rounds >= FETCH_OVERFLOW_ROUNDS && f->reach->machine->cold.count > OVERFLOW_ROWS;
    struct engine_stats stats;
    engine_stats(f->shard->engine, &stats);
    if (i->rounds == 0 || i->evictions != (uint32_t)stats.evictions) /* else it has lost no row */
        i->rounds += overflows ? FETCH_OVERFLOW_ROUNDS : 1;
    i->evictions = (uint32_t)stats.evictions;
    if (i->rounds > FETCH_ROUNDS_MAX) {
        serve_refuse(i, FETCH_ROUNDS_TEXT);
        return;
    }
    i->state = ITEM_FETCHES;
    i->rows.done = on_rows;
    machine_each_row(f->reach->machine, g, i->request.command, ask_row, i);
    if (i->rows.left == 0)
        serve_block(i, &nobody); /* they are here now. SERVE_BUSY would forget the rounds */
    else
        fetch_ahead(i);
}

/* After long runs the shard serves other work, else a pipeline of them would cost it its
 * leaderships. true: the item waits for that. */
bool serve_rests(struct serve_item *i, const struct group *g)
{
    struct front *f = i->batch->front;
    if (likely(!eval_read_waits(f)) ||
        !machine_reads_nodes(f->reach->machine, g, i->request.command))
        return false;
    serve_block(i, &nobody); /* the next tick checks again */
    return true;
}

enum machine_outcome serve_run_read(struct serve_item *i, struct group *g, bool local)
{
    struct front *f = i->batch->front;
    if (i->seed == 0)
        i->seed = prng_u64(&f->shard->prng);
    struct machine *m = f->reach->machine;
    m->read_ns = 0;
    m->asked_ms = i->scan_ms;
    m->no_touch = i->batch->no_touch;
    enum machine_outcome outcome =
        machine_read(m, g, i->request.command, local, i->seed, &i->batch->results);
    if (unlikely(m->read_ns != 0))
        eval_count_read_ns(f, m->read_ns);
    return outcome;
}

/* The rows may be looked at in this turn. */
static void item_look(struct serve_item *i, struct group *g)
{
    if (serve_lacks_room(i) || serve_scan(i, g) || serve_rests(i, g))
        return;
    struct serve_batch *b = i->batch;
    struct shard *shard = b->front->shard;
    struct shard_metrics *m = &shard->node->metrics[shard->id];
    struct call_counts counts = {m->keyspace_hits, m->keyspace_misses};
    size_t at = b->results.len, noted = notices_mark(shard->notices);
    enum machine_outcome outcome = serve_run_read(i, g, false);
    if (outcome == MACHINE_LOCKED) {
        struct machine_txn holder;
        if (machine_txn_holder(slice_make(b->results.data + at + 1, b->results.len - at - 1),
                               &holder))
            serve_block(i, &holder);
        else
            serve_end(i, SERVE_BUSY);
        b->results.len = at;
        return;
    }
    if (outcome == MACHINE_LATE) {
        i->scan_ms = i->scan_ms != 0 ? i->scan_ms : group_now_ms(g);
        b->results.len = at;
        serve_move_time(i, g);
        return;
    }
    if (outcome == MACHINE_NEW) {
        b->results.len = at;
        serve_close_older(i, g);
        return;
    }
    if (unlikely(wait_bytes_is(i->request.command)) && outcome == MACHINE_DONE) {
        b->results.len = at;
        serve_wait(i, g);
        return;
    }
    if (outcome == MACHINE_DONE && unlikely(i->request.command.data[1] == MACHINE_CHANGES)) {
        b->results.len = at;
        serve_changes(i, g);
        return;
    }
    if (outcome != MACHINE_COLD) {
        if (serve_drops_result(i, at)) {
            notices_cut(shard->notices, noted);
            call_counts_undo(&(struct call){.node = shard->node, .shard = shard}, counts);
            return;
        }
        i->request.result_at = at;
        i->request.result_len = b->results.len - at;
        serve_end(i, SERVE_DONE);
        return;
    }
    b->results.len = at;
    serve_fetch(i, g);
}

static void on_confirmed(struct group_read *r, int st)
{
    struct serve_item *i = container_of(r, struct serve_item, read);
    struct serve_batch *b = i->batch;
    struct group *g = serve_group(i);
    i->state = ITEM_WAITS;
    if (st != 0 || g == NULL)
        serve_moved(i, g);
    else
        item_look(i, g);
    serve_advance(b);
}

static void item_read(struct serve_item *i, struct group *g)
{
    struct front *f = i->batch->front;
    if (group_read_now(g, front_now_us(f)) || PLANTED(serve_read_unconfirmed)) {
        item_look(i, g);
        return;
    }
    i->read.done = on_confirmed;
    int st = group_read(g, &i->read);
    if (st == 0)
        i->state = ITEM_READS;
    else
        serve_failed(i, st);
}

static void item_coordinates(struct serve_item *i)
{
    struct serve_batch *b = i->batch;
    enum machine_op op;
    struct machine_txn txn;
    uint8_t flags;
    uint64_t time;
    bool step = machine_txn_open(i->request.command, &op, &txn, &flags, &time);
    i->request.result_at = b->results.len;
    buffer_append_u8(&b->results, step && txn_coordinated(b->front->reach, &txn));
    i->request.result_len = 1;
    serve_end(i, SERVE_DONE);
}

/* Whether this node knows enough to let the group serve the command: of the keyspaces it names it
 * has heard, and the group is theirs. */
static bool may_serve(const struct serve_item *i, const struct group *g)
{
    const struct reach *r = i->batch->front->reach;
    struct machine_opened o;
    if (unlikely(cluster_outdated_replica(r->view, g)))
        return false;
    if (likely(i->request.partition < r->front->node->partitions))
        return true;
    uint32_t last = cluster_state_keyspace_last(r->view->state);
    if (!machine_bytes_open(i->request.command, &o))
        return true; /* the group says what is wrong */
    for (uint64_t dbs = o.dbs; dbs != 0; dbs &= dbs - 1)
        if (o.spaces.keyspace[__builtin_ctzll(dbs)] > last)
            return false;
    return reach_group_stands(r, g);
}

void serve_plain(struct serve_item *i, struct group *g)
{
    if (i->request.write)
        item_write(i, g);
    else
        item_read(i, g);
}

/* Whether a write waits for the copy of its home into the spread keyspace. */
static bool write_waits(const struct serve_item *i)
{
    const struct reach *r = i->batch->front->reach;
    return unlikely(r->reshard_step != RESHARD_IDLE) && reshard_delays(r, &i->request);
}

void serve_begin(struct serve_item *i)
{
    struct group *g = serve_group(i);
    if (i->request.kind == SERVE_COORDINATES) {
        item_coordinates(i);
        return;
    }
    if (unlikely(serve_backup(i)))
        return;
    if (serve_is_quorum(i)) {
        bool takes_room = !i->request.write || i->is_long;
        if (!serve_backup_parks(i) && !serve_whole(i) && !(takes_room && serve_lacks_room(i)))
            serve_quorum(i);
        return;
    }
    bool stands = g == NULL || may_serve(i, g);
    if (i->request.kind == SERVE_LOCAL) {
        serve_local(i, stands ? g : NULL);
    } else if (unlikely(!stands)) {
        i->request.leader = 0; /* to whom it has gone is not known here */
        serve_end(i, SERVE_MOVED);
    } else if (g == NULL || !group_leads(g)) {
        serve_moved(i, g);
    } else if (write_waits(i)) {
        serve_block(i, &nobody); /* the next tick checks again */
    } else if (serve_in_lane(i)) {
        lane_enter(i);
    } else if (unlikely(i->batch->lanes) && i->lane.needed) {
        lane_strings_serve(i, g);
    } else {
        serve_plain(i, g);
    }
}

void serve_stop(struct serve_item *i)
{
    if (i->locks)
        serve_part(i)->locking--;
    if (i->frees)
        serve_part(i)->unlocking--;
    i->locks = i->frees = false;
    list_remove(&i->blocked);
    group_cancel(&i->proposal);
    group_read_cancel(&i->read);
    cold_rows_cancel(&i->rows, i->batch->front->shard->engine);
    serve_scan_free(i);
    serve_changes_free(i);
    serve_wait_stop(i);
    bool waits = i->state == ITEM_BLOCKED || (!i->request.write && i->lacks != SERVE_LACKS_NOTHING);
    bool weighs = i->request.write && (i->state == ITEM_FETCHES || i->state == ITEM_TICKS) &&
                  i->quorum == NULL;
    if (serve_in_lane(i)) {
        waits = i->state != ITEM_RUNS && i->state != ITEM_SHARES;
        list_remove(&i->lane.link);
    }
    serve_backup_stop(i);
    if (waits)
        serve_busy(i);
    else
        serve_end(i, i->state == ITEM_WAITS || weighs ? SERVE_BUSY : SERVE_UNCERTAIN);
}
