#include "route/serve/serve_quorum.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "base/plural.h"
#include "base/status.h"
#include "call/strong.h"
#include "cluster/state/cluster_numbers.h"
#include "command/admit.h"
#include "command/fetch.h"
#include "group/quorums.h"
#include "machine/machine_quorum.h"
#include "node/timing.h"
#include "ring/slot.h"
#include "route/route_shown.h"
#include "store/engine_ahead.h"
#include "store/engine_limit.h"

#define ERROR_BYTES    512
#define DUE_SPARE_PART 10 /* divides cluster-timeout to give a write's safety margin */
#define NEWS_WAIT_US   50000
#define WAVE_PART      16  /* of the budget: the records of one request that are read at a time */
#define WAVE_MIN_PART  256 /* of the machine: a low maxmemory must not cause timeouts */
#define COLD_BYTES     (1u << 20) /* assumed of a row on disk */
#define RECORD_COPIES  3          /* here, and in the messages of two other replicas */
#define UNREAD_ROUNDS  3          /* after so many fetches a request begins with its row cold */

struct part { /* one key */
    struct item_quorum *of;
    struct replica_write write;
    struct replica_read read;
    struct buffer record;   /* the encoded record that a read found, or empty */
    struct notices notices; /* a write's notifications */
};

struct item_quorum {
    struct serve_item *item;
    struct quorum *quorum;
    struct machine_quorum *command;
    struct machine_rows rows; /* a read's source: the records found, or the local replica */
    struct shown shown;       /* the writes that the reply reveals to the client */
    unsigned need, has, left; /* replicas needed; replicas with the write; keys in flight */
    unsigned asks;            /* `need` converted by serve_asks() */
    int st;
    unsigned asked;                      /* keys whose read has begun */
    const struct shown *after;           /* what these reads must include, or NULL */
    uint64_t found_bytes, longest_bytes; /* of the records that a read has got */
    uint64_t counted_bytes;              /* in the node's budget */
    struct buffer *replies;              /* a write's replies, one per key */
    struct part parts[];
};

static struct machine *machine_of(const struct serve_item *i)
{
    return i->batch->front->reach->machine;
}

static void count_memory(struct item_quorum *q, uint64_t bytes)
{
    budget_count(&q->item->batch->front->node->large.budget, BUDGET_SERVED, &q->counted_bytes,
                 bytes);
}

/* Other replicas' records are taken to be as long as this one's. */
static uint64_t record_bytes(const struct serve_item *i, const struct key *key, uint64_t if_cold)
{
    struct record record;
    int st = engine_peek(i->batch->front->shard->engine, key, &record);
    return st == 0 ? record.value.len : st == ST_COLD ? if_cold : 0;
}

static uint64_t wave_bytes(const struct serve_item *i)
{
    const struct large *large = &i->batch->front->node->large;
    uint64_t bytes = 1 + budget_limit(&large->budget) / WAVE_PART;
    uint64_t least = metrics_read(&large->machine_bytes) / WAVE_MIN_PART;
    return bytes > least ? bytes : least;
}

/* --- answers --- */

/* Redirects an item that had no effect here to another owner. */
static void elsewhere(struct serve_item *i)
{
    if (i->request.kind == SERVE_LOCAL) {
        serve_refuse(i,
                     "NOREPLICA this node has no replica of the key's partition that can answer");
        return;
    }
    i->request.leader = 0;
    serve_end(i, SERVE_MOVED);
}

/* Ends the item when this replica can't get the writes that the client has seen. */
static void behind(struct serve_item *i, const char *text)
{
    if (i->request.after->flags & SHOWN_PASS)
        elsewhere(i);
    else
        serve_refuse(i, text);
}

static void failed(struct item_quorum *q)
{
    struct serve_item *i = q->item;
    char text[ERROR_BYTES];
    if (q->st == ST_CLOSED) { /* flushed meanwhile: the route retries with the new incarnation */
        serve_outcome(i, MACHINE_STALE);
        return;
    }
    if (q->st == ST_LIMIT && q->found_bytes != 0) {
        snprintf(text, sizeof(text), LARGE_REPLY_TEXT,
                 (unsigned)(large_reply_bytes_max(i->batch->front->node, true) >> 20));
        serve_refuse(i, text);
        return;
    }
    bool answers =
        q->st == ST_UNCERTAIN || q->st == ST_TIMEOUT || q->st == ST_DENIED || q->st == ST_NOTFOUND;
    if (!answers) { /* the replica refuses requests now, or can't read its disk */
        elsewhere(i);
        return;
    }
    if (q->st == ST_DENIED) {
        struct replica_reach reach;
        replica_hope(quorum_replica(q->quorum), q->asks, &reach);
        serve_in_doubt(i, q->quorum, &reach);
        return;
    }
    if (q->st == ST_NOTFOUND) {
        behind(i, "BEHIND no replica that can be reached has all that the session's token names, "
                  "and they are not a majority");
        return;
    }
    if (q->st == ST_UNCERTAIN && !PLANTED(level_uncertain_as_refused))
        snprintf(text, sizeof(text), "UNCERTAIN %u of %u replicas %s it: it may still take effect",
                 q->has, q->need, PLURAL(q->has, "has", "have"));
    else
        snprintf(text, sizeof(text), "CLUSTERDOWN fewer than %u %s answered in time",
                 COUNTED(q->need, "replica", "replicas"));
    serve_refuse(i, text);
}

/* The counter of the write's dot takes the place of a log index. */
static void receipt_add(const struct item_quorum *q)
{
    const struct serve_item *i = q->item;
    const struct replica_write *w = &q->parts[0].write;
    struct buffer *out = &i->batch->results;
    struct replica_reach reach;
    bool synced = i->batch->front->node->commit_on_sync;
    replica_reach(quorum_replica(q->quorum), q->asks, &reach);
    buffer_append_u64(out, w->version.counter);
    buffer_append_u64(out, w->version.stamp);
    buffer_append_u16(out, (uint16_t)(w->has | (synced ? 0 : SERVE_RECEIPT_UNSYNCED)));
    buffer_append_u16(out, (uint16_t)reach.owners);
}

static void written(struct item_quorum *q)
{
    struct serve_item *i = q->item;
    struct buffer *out = &i->batch->results;
    if (q->st != 0) {
        failed(q);
        return;
    }
    i->request.result_at = out->len;
    buffer_append_u8(out, MACHINE_SHOWN);
    machine_quorum_join(q->replies, q->command->key_count, out);
    if (i->request.kind == SERVE_RECEIPT)
        receipt_add(q);
    for (unsigned n = 0; n < q->command->key_count; n++) {
        const struct version_base *v = &q->parts[n].write.version;
        shown_add(&q->shown, (struct dot){v->actor, v->counter});
        shown_raise(&q->shown, v->stamp);
        if (unlikely(q->parts[n].notices.bytes.len > 0))
            notices_send(i->batch->front, &q->parts[n].notices, 0);
    }
    route_shown_add(out, &q->shown);
    i->request.result_len = out->len - i->request.result_at;
    serve_end(i, SERVE_DONE);
}

/* --- reads --- */

static int get_own(struct machine_rows *rows, const struct key *key, struct record *ret_record)
{
    struct item_quorum *q = container_of(rows, struct item_quorum, rows);
    int st = replica_get(quorum_replica(q->quorum), key, ret_record);
    if (st == 0)
        version_shown(ret_record, &q->shown);
    return st;
}

static int get_found(struct machine_rows *rows, const struct key *key, struct record *ret_record)
{
    struct item_quorum *q = container_of(rows, struct item_quorum, rows);
    for (unsigned n = 0; n < q->command->key_count; n++) {
        if (!slice_equal(q->command->keys[n].key.bytes, key->bytes))
            continue;
        struct slice record = buffer_slice(&q->parts[n].record);
        int st = record.len == 0 ? ST_NOTFOUND : record_decode(record, ret_record);
        if (st == 0)
            version_shown(ret_record, &q->shown);
        return st;
    }
    return ST_NOTFOUND;
}

static void on_rows(struct cold_rows *rows, int st)
{
    struct serve_item *i = container_of(rows, struct serve_item, rows);
    i->rounds += st < 0;
    i->state = ITEM_WAITS; /* the item starts again */
    serve_quorum_free(i);
    if (st == ST_CORRUPT) {
        const struct ring_row *row =
            cluster_view_row(i->batch->front->reach->view, i->request.partition);
        if (i->request.kind != SERVE_LOCAL && row != NULL && row->owners.count > 1)
            elsewhere(i);
        else
            serve_refuse(i, "ERR this replica of the key is in a damaged file: see torc status");
    }
    serve_advance(i->batch);
}

/* The replica's staleness when the read arrived. Time spent waiting for other owners does not
 * count. */
static uint64_t behind_us(const struct serve_item *i, const struct replica *r)
{
    uint64_t behind = PLANTED(level_staleness_hidden) ? 0 : replica_behind_us(r);
    uint64_t waited = i->blocked_us != 0 ? front_now_us(i->batch->front) - i->blocked_us : 0;
    if (behind == UINT64_MAX)
        return behind;
    return behind > waited ? behind - waited : 0;
}

/* Runs the read if all its rows are in memory. Otherwise fetches the first cold one. */
static void look(struct item_quorum *q)
{
    struct serve_item *i = q->item;
    struct front *f = i->batch->front;
    struct buffer *out = &i->batch->results;
    struct key cold;
    size_t at = out->len;
    uint64_t now_ms = groups_now_ms(f->node->groups[f->shard->id]);
    buffer_append_u8(out, MACHINE_SHOWN);
    if (machine_quorum_read(machine_of(i), q->command, &q->rows, now_ms, out, &cold) == 0) {
        if (i->request.kind == SERVE_LOCAL)
            buffer_append_u64(out, behind_us(i, quorum_replica(q->quorum)));
        route_shown_add(out, &q->shown);
        i->request.result_at = at;
        i->request.result_len = out->len - at;
        serve_end(i, SERVE_DONE);
        return;
    }
    out->len = at;
    engine_cache_recall(f->shard->engine, i->rounds);
    if (++i->rounds > FETCH_ROUNDS_MAX) {
        serve_refuse(i, FETCH_ROUNDS_TEXT);
        return;
    }
    metrics_add(&f->node->metrics[f->shard->id].cold_waits, 1);
    i->state = ITEM_FETCHES;
    i->rows.done = on_rows;
    if (!cold_rows_ask(&i->rows, f->shard->engine, &cold))
        serve_end(i, SERVE_BUSY); /* the row is cached again already: retry */
}

/* Restarts a write once the replica has the value that it depends on. The write goes through all
 * checks again, including a backup's hold. */
static void write_after_read(struct serve_item *i)
{
    i->request.after = NULL;
    i->state = ITEM_WAITS;
    serve_quorum_free(i);
}

/* Returns ST_LIMIT if the records of several keys don't fit in memory together. */
static int keep_found(struct part *p, struct record record)
{
    struct item_quorum *q = p->of;
    enum command_does does = q->command->command->does;
    q->longest_bytes = record.value.len > q->longest_bytes ? record.value.len : q->longest_bytes;
    if ((does == DO_exists || does == DO_touch) && version_plain(&record))
        record.value.len = 0;
    q->found_bytes += record.value.len;
    if (q->command->key_count > 1 &&
        q->found_bytes > large_reply_bytes_max(q->item->batch->front->node, true))
        return ST_LIMIT;
    record_encode(&p->record, &record);
    if (q->found_bytes > q->counted_bytes)
        count_memory(q, q->found_bytes);
    return 0;
}

static void on_read(struct replica_read *read, int st, const struct record *record);

/* Begins the reads of the next keys, each of which holds its record. false: none has begun. */
static bool read_wave(struct item_quorum *q)
{
    uint64_t cold_bytes = q->asked == 0 ? COLD_BYTES : BUDGET_SMALL_BYTES + q->longest_bytes;
    for (uint64_t bytes = 0;
         q->st == 0 && q->asked < q->command->key_count && bytes < wave_bytes(q->item);
         q->asked++) {
        struct replica_read *read = &q->parts[q->asked].read;
        *read = (struct replica_read){.key = q->command->keys[q->asked].key,
                                      .need = q->asks,
                                      .after = q->after,
                                      .done = on_read};
        if (q->asked + 1 < q->command->key_count)
            bytes += record_bytes(q->item, &read->key, cold_bytes);
        if (replica_read(quorum_replica(q->quorum), read) == 0)
            q->left++;
        else
            q->st = ST_AGAIN;
    }
    return q->left > 0;
}

static void on_read(struct replica_read *read, int st, const struct record *record)
{
    struct part *p = container_of(read, struct part, read);
    struct item_quorum *q = p->of;
    if (st == 0 && record != NULL)
        st = keep_found(p, *record);
    q->st = st != 0 ? st : q->st;
    if (--q->left > 0 || read_wave(q))
        return;
    struct serve_batch *b = q->item->batch;
    if (q->st != 0)
        failed(q);
    else if (q->command->write)
        write_after_read(q->item);
    else
        look(q);
    serve_advance(b);
}

/* Returns request.after if this replica lacks some of those writes, otherwise NULL. Also records
 * the finding in the answer's flags. */
static const struct shown *lacked(struct item_quorum *q)
{
    const struct replica *r = quorum_replica(q->quorum);
    const struct shown *after = q->item->request.after;
    if (after == NULL)
        return NULL;
    bool has = shown_within(after, replica_seen(r));
    q->shown.flags = has ? SHOWN_HAS : replica_behind_us(r) < SHOWN_KEEP_US ? SHOWN_LEVEL : 0;
    return has ? NULL : after;
}

static void begin_read(struct item_quorum *q, const struct shown *after)
{
    struct replica *r = quorum_replica(q->quorum);
    if (after == NULL && replica_suffices(r, q->asks)) {
        q->rows.get = get_own;
        look(q);
        return;
    }
    q->rows.get = get_found;
    q->item->state = ITEM_READS;
    q->after = after;
    if (!read_wave(q))
        failed(q);
}

/* --- writes --- */

static void run_write(struct replica_write *w, struct version_edit *edit)
{
    struct part *p = container_of(w, struct part, write);
    struct item_quorum *q = p->of;
    unsigned n = (unsigned)(p - q->parts);
    notices_clear(&p->notices);
    if (q->command->notices != NULL)
        q->command->notices = &p->notices;
    const struct front *f = q->item->batch->front;
    uint64_t now_ms = groups_now_ms(f->node->groups[f->shard->id]);
    if (edit->present && !edit->changed) /* the reply may reveal the old record */
        version_shown(&edit->record, &q->shown);
    machine_quorum_write(machine_of(q->item), q->command, n, edit, now_ms, &q->replies[n]);
}

static void on_written(struct replica_write *w, int st)
{
    struct part *p = container_of(w, struct part, write);
    struct item_quorum *q = p->of;
    /* ST_UNCERTAIN takes precedence over errors that mean "no effect". */
    if (st != 0 && q->st != ST_UNCERTAIN) {
        q->st = st;
        q->has = w->has;
    }
    if (--q->left > 0)
        return;
    struct serve_batch *b = q->item->batch;
    written(q);
    serve_advance(b);
}

/* The deadline for stamping the write. After it, the client may have received an error and written
 * the key again. It is a margin before the asker's timeout, because the asker's clock is known only
 * from messages. The margin does not scale with the election timeout, since the asker's
 * cluster-timeout may not have. */
static uint64_t write_due_us(const struct serve_batch *b)
{
    const struct settings *s = __atomic_load_n(&b->front->node->settings, __ATOMIC_ACQUIRE);
    uint64_t spare_us = (uint64_t)s->cluster_timeout * 1000 / DUE_SPARE_PART;
    return b->due_us > spare_us ? b->due_us - spare_us : 1;
}

static bool peer_is_short(const struct cluster_view *view, const struct ring_set *owners)
{
    for (unsigned i = 0; view->disk_short && i < view->peer_count; i++)
        if (view->peers[i].disk_short && ring_set_has_node(owners, view->peers[i].node))
            return true;
    return false;
}

/* Whether enough owners have free disk space for the write. */
static bool others_grow(const struct item_quorum *q, bool own_short)
{
    const struct serve_item *i = q->item;
    const struct cluster_view *view = i->batch->front->reach->view;
    const struct ring_row *row = cluster_view_row(view, i->request.partition);
    if (row == NULL || (!own_short && !peer_is_short(view, &row->owners)))
        return !own_short;
    unsigned count = row->owners.count, need = q->asks & REPLICA_ALL;
    if ((q->asks & REPLICA_MAJORITY) && need < count / 2 + 1)
        need = count / 2 + 1;
    return cluster_view_roomy(view, &row->owners, own_short) >= (need < count ? need : count);
}

static void begin_write(struct item_quorum *q)
{
    struct serve_item *i = q->item;
    uint64_t due_us = PLANTED(level_begun_late) ? UINT64_MAX : write_due_us(i->batch);
    struct replica *r = quorum_replica(q->quorum);
    uint64_t bytes = i->request.command.len + SHARD_WRITE_BYTES;
    if (front_now_us(i->batch->front) >= due_us) {
        serve_end(i, SERVE_BUSY);
        return;
    }
    int st = quorum_may_write(q->quorum, bytes);
    if (st == ST_NOSPACE && (q->command->command->flags & CMD_FREES))
        node_ask_reserve(i->batch->front->node);
    if (st == 0 && !(q->command->command->flags & CMD_FREES)) {
        st = shard_may_grow(i->batch->front->shard, bytes);
        if (!others_grow(q, st == ST_NOSPACE))
            st = ST_NOSPACE;
        else if (st == ST_NOSPACE && i->request.kind != SERVE_LOCAL)
            st = ST_CLOSED; /* redirect to an owner with free space */
    }
    if (st != 0) {
        if (st == ST_CLOSED)
            elsewhere(i);
        else if (st == ST_NOSPACE)
            serve_refuse(i, DISKFULL_TEXT);
        else
            serve_end(i, SERVE_BUSY);
        return;
    }
    i->state = ITEM_PROPOSED;
    q->left = q->command->key_count;
    for (unsigned n = 0; n < q->command->key_count; n++) {
        struct part *p = &q->parts[n];
        p->write.key = q->command->keys[n].key;
        p->write.need = q->asks;
        p->write.due_us = due_us;
        p->write.looks = machine_quorum_looks(q->command);
        p->write.builds = machine_quorum_builds(q->command);
        p->write.run = run_write;
        p->write.done = on_written;
        if (replica_write(r, &p->write) == 0)
            continue;
        /* Earlier keys may be written already. Then the command can't be retried elsewhere. */
        q->st = n > 0 ? ST_UNCERTAIN : ST_AGAIN;
        q->left--;
    }
    if (q->left == 0)
        failed(q);
}

/* --- items --- */

/* The size of the largest owner set that may count for a quorum. It exceeds REPLICAS until the
 * partition has shrunk. */
static unsigned owners_most(const struct serve_item *i)
{
    const struct cluster_view *view = i->batch->front->reach->view;
    const struct ring_row *row = cluster_view_row(view, i->request.partition);
    if (row == NULL)
        return 0;
    bool more = row->stage != RING_CLEANUP && row->other.count > row->owners.count;
    return more ? row->other.count : row->owners.count;
}

/* Whether the request has to overlap with one that needs less than a majority. In a set larger than
 * REPLICAS it then needs all replicas, or the two could miss each other. */
static bool meets_minority(const struct cluster_numbers *n, enum cluster_level level, bool write)
{
    unsigned own = write ? n->write : n->read, other = write ? n->read : n->write;
    if (level != CLUSTER_LEVEL_DEFAULT)
        return level == CLUSTER_LEVEL_ALL;
    return 2 * other <= n->replicas && own + other > n->replicas;
}

/* Returns NULL if no keyspace has this id. */
static const struct cluster_keyspace *keyspace_of(const struct cluster_state *s, uint32_t id)
{
    unsigned count;
    const struct cluster_keyspace *k = cluster_state_keyspaces(s, &count);
    for (; count > 0 && k->id != id; k++)
        count--;
    return count > 0 ? k : NULL;
}

unsigned serve_need(const struct serve_item *i, uint32_t keyspace, uint32_t incarnation, bool write)
{
    const struct cluster_state *s = i->batch->front->reach->view->state;
    const struct cluster_keyspace *k = keyspace_of(s, keyspace);
    if (k == NULL || k->incarnation != incarnation)
        return 0;
    if (i->request.kind == SERVE_LOCAL)
        return 1;
    struct cluster_numbers numbers = i->batch->front->reach->numbers[k->place];
    if (unlikely(meets_minority(&numbers, i->request.level, write)) &&
        owners_most(i) > numbers.replicas)
        return owners_most(i);
    if (i->request.level != CLUSTER_LEVEL_DEFAULT && !PLANTED(level_ignored))
        return cluster_level_replicas(i->request.level, numbers.replicas);
    return write ? numbers.write : numbers.read;
}

/* Makes the route retry: with the current incarnation if the command's is old, or a little later if
 * this node does not know it yet. */
static void other_incarnation(struct serve_item *i, const struct machine_quorum *command)
{
    const struct cluster_state *s = i->batch->front->reach->view->state;
    if (command->incarnation > cluster_state_keyspace_last(s)) {
        serve_end(i, SERVE_BUSY);
        return;
    }
    struct buffer *out = &i->batch->results;
    i->request.result_at = out->len;
    buffer_append_u8(out, MACHINE_STALE);
    i->request.result_len = 1;
    serve_end(i, SERVE_DONE);
}

unsigned serve_asks(const struct serve_item *i, unsigned need)
{
    const struct ring_map *map = cluster_state_map(i->batch->front->reach->view->state);
    unsigned layer = slot_place_layer(i->request.partition, ring_map_partitions(map));
    unsigned replicas = ring_map_layer(map, layer)->replicas;
    if (need == replicas / 2 + 1)
        return REPLICA_MAJORITY;
    bool all = need == replicas || (unlikely(need > replicas) && need == owners_most(i));
    return all ? REPLICA_ALL : need;
}

/* READ 1 shows every acknowledged write where WRITE is all replicas. A replica that may have lost
 * some leaves such reads to the others. */
static bool may_be_old(const struct serve_item *i, const struct replica *r,
                       const struct machine_quorum *command, unsigned need)
{
    if (need > 1 || command->write || i->request.level != CLUSTER_LEVEL_DEFAULT ||
        i->request.kind == SERVE_LOCAL || likely(replica_answers(r)))
        return false;
    const struct cluster_state *s = i->batch->front->reach->view->state;
    struct cluster_numbers numbers = cluster_numbers(s, keyspace_of(s, command->keyspace));
    return meets_minority(&numbers, CLUSTER_LEVEL_DEFAULT, true);
}

/* Refuses a command that does not match the keyspace's SIBLINGS. This repeats the coordinator's
 * check, because mixing plain and sibling records would lose values. */
static bool suits_keyspace(struct serve_item *i, const struct machine_quorum *command)
{
    const struct reach *r = i->batch->front->reach;
    bool siblings = r->numbers[keyspace_of(r->view->state, command->keyspace)->place].siblings;
    const char *refusal = command_siblings_refusal(command->command, siblings);
    if (refusal != NULL)
        serve_refuse(i, refusal);
    return refusal == NULL;
}

/* Whether enough replicas seem available for the request. If not, ends the item. */
static bool may_begin(struct serve_item *i, struct quorum *quorum,
                      const struct machine_quorum *command, unsigned need, unsigned asks)
{
    struct replica *r = quorum_replica(quorum);
    struct replica_reach reach;
    bool reached = replica_reach(r, asks, &reach);
    bool more = asks <= RING_REPLICAS_MAX && asks > reach.owners;
    if ((!reached && !PLANTED(level_unmet_begun)) || more) {
        serve_too_few(i, quorum, more ? need : reach.needed, &reach);
        return false;
    }
    if (unlikely(may_be_old(i, r, command, need))) {
        elsewhere(i);
        return false;
    }
    bool sure = command->write && machine_quorum_builds(command);
    if (likely(!sure) || replica_hope(r, asks, &reach) != REPLICA_WAITS)
        return true;
    serve_in_doubt(i, quorum, &reach);
    return false;
}

/* AT LOCAL: waits, for a limited time, until this replica has the writes in the session's token. */
static bool waits_for_token(struct serve_item *i, const struct replica *r)
{
    static const struct machine_txn nobody;
    const struct shown *after = i->request.after;
    if (i->request.kind != SERVE_LOCAL || after == NULL || shown_within(after, replica_seen(r)) ||
        PLANTED(shown_local_unwaited))
        return false;
    if (front_now_us(i->batch->front) >= i->request.index_due_us)
        serve_refuse(i, SERVE_BEHIND_TEXT);
    else
        serve_block(i, &nobody); /* the next tick checks again */
    return true;
}

/* A write must get a higher stamp than the writes that its client has seen. A replica that has them
 * all has merged their stamps into its clock. Any other waits until it has them, or until its clock
 * passes their stamps. It never merges the client's stamp, which may be forged. */
static bool waits_for_stamp(struct serve_item *i, struct quorum *quorum)
{
    static const struct machine_txn nobody;
    const struct shown *after = i->request.after;
    if (!i->request.write || after == NULL ||
        shown_within(after, replica_seen(quorum_replica(quorum))))
        return false;
    uint64_t ahead_ms = quorum_stamp_ahead_ms(quorum, after->stamp);
    bool far = ahead_ms > timing_command_us(i->batch->front->node) / 2000;
    if (ahead_ms == 0 || (far && !shown_required(after)))
        return false;
    if (far)
        behind(i, "BEHIND the session's token names a write that this replica lacks, and whose "
                  "time is far ahead of its clock: nothing was done. Check the clocks, or drop "
                  "the token");
    else
        serve_block(i, &nobody); /* the next tick checks again */
    return true;
}

/* AT LOCAL with STALENESS or MAXSTALE: asks the other owners for their progress once their last
 * reports are half of news_us old. Beyond news_us, the read briefly waits for the answers. */
static bool waits_for_news(struct serve_item *i, struct quorum *quorum)
{
    static const struct machine_txn nobody;
    struct replica *r = quorum_replica(quorum);
    uint64_t news_us = i->request.news_us, now_us = front_now_us(i->batch->front);
    uint64_t behind = news_us > 0 ? behind_us(i, r) : 0;
    if (behind <= news_us / 2)
        return false;
    bool come = replica_ask_news(r);
    quorum_busy(quorum);
    if (!come || behind <= news_us ||
        (i->blocked_us != 0 && now_us >= i->blocked_us + NEWS_WAIT_US))
        return false;
    serve_block(i, &nobody); /* the next tick checks again */
    return true;
}

static bool waits_for_actor(struct serve_item *i, struct quorum *quorum)
{
    static const struct machine_txn nobody;
    if (!i->request.write || likely(!replica_actor_waits(quorum_replica(quorum))))
        return false;
    quorum_busy(quorum);
    serve_block(i, &nobody); /* the next tick checks again */
    return true;
}

/* A leaving replica still serves AT LOCAL reads until it is removed. */
bool serve_quorum_takes(const struct serve_item *i, struct quorum *q)
{
    const struct replica *r = q != NULL ? quorum_replica(q) : NULL;
    return r != NULL && !replica_silent(r) && !quorum_ends(q) &&
           (i->request.kind == SERVE_LOCAL || !replica_leaves(r));
}

/* A replica that is new, or whose node has just started, takes requests after one sync of the log.
 * The request waits for that: another owner may be down without this node knowing yet, and a write
 * that is sent there ends as uncertain. Half of cluster-timeout is left for the other owners. */
static bool waits_for_start(struct serve_item *i, const struct quorum *q)
{
    return (q == NULL || quorum_starts(q)) &&
           serve_awaits_replica(i, timing_command_us(i->batch->front->node) / 2);
}

/* A request that sends or receives whole records waits for room as a long read does.
 * A cold row is fetched first, so that its length is known: always for a write, and for a read
 * while rows from disk are long or many. *ret_bytes gets the memory to count. */
static bool waits_for_memory(struct serve_item *i, const struct machine_quorum *command,
                             uint64_t *ret_bytes)
{
    struct engine *e = i->batch->front->shard->engine;
    const struct budget *budget = &i->batch->front->node->large.budget;
    uint64_t bytes = 0;
    if (command->write && !machine_quorum_builds(command) &&
        !(command->command->flags & CMD_SIBLINGS))
        return false;
    bool long_rows = budget_fills_quarter(budget, BUDGET_LOADED) || engine_fetches_much(e);
    bool wary = command->write || long_rows || budget_is_tight(budget);
    if (wary && command->key_count == 1 && i->rounds < UNREAD_ROUNDS) {
        i->rows.done = on_rows;
        if (cold_rows_ask(&i->rows, e, &command->keys[0].key)) {
            i->rounds++;
            i->state = ITEM_FETCHES;
            return true;
        }
    }
    for (unsigned n = 0; n < command->key_count && bytes < wave_bytes(i); n++)
        bytes += record_bytes(i, &command->keys[n].key, long_rows ? COLD_BYTES : 0);
    i->is_long |= bytes > budget->small_bytes;
    *ret_bytes = RECORD_COPIES * bytes;
    return i->is_long && serve_lacks_room(i);
}

void serve_quorum(struct serve_item *i)
{
    struct front *f = i->batch->front;
    struct shard *s = f->shard;
    struct groups *gs = s->node->groups[s->id];
    struct quorum *quorum = gs != NULL ? quorums_find(gs, i->request.partition) : NULL;
    struct machine_quorum *command;
    if (!serve_quorum_takes(i, quorum)) {
        if (!waits_for_start(i, quorum))
            elsewhere(i);
        return;
    }
    if (machine_quorum_open(machine_of(i), i->request.partition, i->request.command, &command) !=
        0) {
        serve_refuse(i, "ERR this command can't be run in a keyspace of MODE quorum");
        return;
    }
    unsigned need = serve_need(i, command->keyspace, command->incarnation, command->write);
    if (need == 0) {
        other_incarnation(i, command);
        machine_quorum_free(command);
        return;
    }
    unsigned asks = serve_asks(i, need);
    if (!suits_keyspace(i, command) || !may_begin(i, quorum, command, need, asks)) {
        machine_quorum_free(command);
        return;
    }
    uint64_t bytes = 0;
    if (waits_for_news(i, quorum) || waits_for_token(i, quorum_replica(quorum)) ||
        waits_for_stamp(i, quorum) || waits_for_actor(i, quorum) ||
        waits_for_memory(i, command, &bytes)) {
        machine_quorum_free(command);
        return;
    }
    unsigned keys = command->key_count;
    struct item_quorum *q = mem_zalloc(sizeof(*q) + keys * sizeof(q->parts[0]));
    q->replies = command->write ? mem_zalloc(keys * sizeof(*q->replies)) : NULL;
    q->item = i;
    q->quorum = quorum;
    q->command = command;
    q->need = need;
    q->asks = asks;
    command->notices = s->notices;
    for (unsigned n = 0; n < keys; n++) {
        q->parts[n].of = q;
        q->parts[n].notices.classes = s->notices != NULL ? s->notices->classes : 0;
    }
    i->quorum = q;
    count_memory(q, bytes);
    /* INCR and EXPIRE build on the key's value, so they read it first where it may be old. */
    const struct shown *after = lacked(q);
    bool builds = after != NULL && machine_quorum_builds(command) && !PLANTED(shown_builds_unread);
    bool writes = command->write && !builds;
    metrics_add(writes ? &f->node->metrics[s->id].quorum_writes
                       : &f->node->metrics[s->id].quorum_reads,
                keys);
    if (writes)
        begin_write(q);
    else
        begin_read(q, after);
    quorum_busy(quorum);
}

void serve_quorum_free(struct serve_item *i)
{
    struct item_quorum *q = i->quorum;
    if (q == NULL)
        return;
    i->quorum = NULL;
    struct front *f = i->batch->front;
    struct groups *gs = f->node->groups[f->shard->id];
    bool there = quorums_find(gs, i->request.partition) == q->quorum;
    struct replica *r = there ? quorum_replica(q->quorum) : NULL;
    for (unsigned n = 0; n < q->command->key_count; n++) {
        struct part *p = &q->parts[n];
        if (r != NULL && q->command->write)
            replica_write_cancel(r, &p->write);
        if (r != NULL)
            replica_read_cancel(r, &p->read);
        buffer_free(&p->record);
        notices_free(&p->notices);
        if (q->replies != NULL)
            buffer_free(&q->replies[n]);
    }
    count_memory(q, 0);
    free(q->replies);
    machine_quorum_free(q->command);
    free(q);
}
