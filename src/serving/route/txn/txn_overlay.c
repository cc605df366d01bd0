#include "route/txn/txn_overlay.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/glob.h"
#include "base/mem.h"
#include "base/number.h"
#include "base/planted.h"
#include "call/db_number.h"
#include "call/handlers.h"
#include "call/key_lists.h"
#include "call/limits.h"
#include "call/weight.h"
#include "command/admit.h"
#include "command/admit_size.h"
#include "command/atomic/eval.h"
#include "command/atomic/overlay_rows.h"
#include "command/front_state.h"
#include "machine/machine_item.h"
#include "node/hits.h"
#include "node/shares.h"
#include "route/item_script.h"
#include "route/nodes/census_memo.h"
#include "route/reach.h"
#include "route/txn/txn_hints.h"
#include "types/nodes.h"

#define NODE_BYTES_MAX       (UINT64_C(128) << 20)
#define DESCEND_US_MIN       10000    /* for each request; shorter reruns read no subtrees */
#define DESCEND_BYTES_PER_US 100      /* about the speed of reading nodes */
#define TINY_DESCEND_BYTES   1024     /* with debug-tiny-nodes, after reruns of any length */
#define SCOUT_NS             10000000 /* for each command */
#define SCOUT_ROWS_MAX       4096
#define SCOUT_KEY_BYTES_MAX  1024

/* --- rows --- */

static struct slice name_of(struct txn_overlay *o, uint32_t incarnation, struct slice bytes)
{
    buffer_clear(&o->name);
    buffer_append_u32(&o->name, incarnation);
    buffer_append_slice(&o->name, bytes);
    return buffer_slice(&o->name);
}

static struct txn_row *row_find(struct txn_overlay *o, const struct key *key)
{
    return map_get(o->by_name, name_of(o, key->keyspace, key->bytes));
}

enum need { NEED_STAMP, NEED_EXISTENCE, NEED_VALUE };

static enum need need_of(const struct command *command)
{
    bool counts =
        command->does == DO_del || command->does == DO_exists || command->does == DO_touch;
    return counts ? NEED_EXISTENCE : NEED_VALUE;
}

static struct txn_row *row_note(struct txn_overlay *o, unsigned db, const struct key *key,
                                enum need need)
{
    struct txn_row *row = row_find(o, key);
    if (row == NULL) {
        row = mem_zalloc(sizeof(*row));
        row->key = *key;
        row->db = db;
        map_put(o->by_name, name_of(o, key->keyspace, key->bytes), row);
        buffer_append(&o->rows, &row, sizeof(row));
    }
    row->bare = need == NEED_EXISTENCE && (row->bare || !row->command);
    row->command |= need != NEED_STAMP;
    return row;
}

/* A row that the bytes do not name. */
static struct txn_row *row_add(struct txn_overlay *o, unsigned db, const struct key *key)
{
    struct key copy = *key;
    copy.bytes.data = mem_dup(key->bytes.data, key->bytes.len);
    struct txn_row *row = row_note(o, db, &copy, NEED_VALUE);
    row->added = row->copied = true;
    return row;
}

unsigned txn_overlay_db(const struct txn_overlay *o, uint32_t incarnation)
{
    uint64_t dbs = o->opened.dbs;
    while (dbs != 0 && o->opened.spaces.incarnation[__builtin_ctzll(dbs)] != incarnation)
        dbs &= dbs - 1;
    CHECK(dbs != 0);
    return (unsigned)__builtin_ctzll(dbs);
}

static struct txn_row *node_add(struct txn_overlay *o, const struct key *key)
{
    struct txn_row *row = row_add(o, txn_overlay_db(o, key->keyspace - ROW_KEYSPACE_NODES), key);
    row->node = true;
    return row;
}

static void row_free(struct txn_row *row)
{
    if (row->copied)
        free((void *)row->key.bytes.data);
    free((void *)row->record.value.data);
    free(row);
}

unsigned txn_overlay_count(const struct txn_overlay *o)
{
    return (unsigned)(o->rows.len / sizeof(struct txn_row *));
}

struct txn_row *txn_overlay_row(const struct txn_overlay *o, unsigned i)
{
    return ((struct txn_row **)(void *)o->rows.data)[i];
}

uint64_t txn_overlay_node_bytes_max(const struct txn_overlay *o)
{
    uint64_t bytes = weight_copied_bytes_max(o->front->node);
    return bytes < NODE_BYTES_MAX ? bytes : NODE_BYTES_MAX;
}

void txn_overlay_know(struct txn_overlay *o, struct txn_row *row, const struct record *record)
{
    CHECK(!row->known);
    free((void *)row->record.value.data);
    row->known = true;
    row->record = *record;
    row->record.value.data =
        record->value.len > 0 ? mem_dup(record->value.data, record->value.len) : NULL;
    *(row->node ? &o->node_bytes : &o->key_bytes) += record->value.len;
    if (row->node && nodes_children(record->value).len > 0)
        buffer_append(&o->arrived, &row, sizeof(row));
}

static void rows_drop(struct txn_overlay *o, bool (*drops)(const struct txn_row *row))
{
    struct txn_row **rows = (struct txn_row **)(void *)o->rows.data;
    unsigned kept = 0;
    for (unsigned i = 0; i < txn_overlay_count(o); i++) {
        struct txn_row *row = rows[i];
        if (!drops(row)) {
            rows[kept++] = row;
            continue;
        }
        *(row->node ? &o->node_bytes : &o->key_bytes) -= row->record.value.len;
        map_remove(o->by_name, name_of(o, row->key.keyspace, row->key.bytes));
        row_free(row);
    }
    o->rows.len = kept * sizeof(*rows);
    buffer_clear(&o->arrived);
}

static bool is_of_one_attempt(const struct txn_row *row)
{
    return row->node || row->scouted;
}

/* After a RENAME, the lock of the hinted key no longer guards the nodes that the hint leads to. So
 * these may change before a later round locks their new key. */
static bool may_be_unguarded(const struct txn_row *row)
{
    return row->node && row->scouted && !PLANTED(txn_node_scouted_kept);
}

/* Keys stay, so that the next try locks them at once. Nodes are found again from their heads. */
void txn_overlay_forget(struct txn_overlay *o)
{
    rows_drop(o, is_of_one_attempt);
    for (unsigned i = 0; i < txn_overlay_count(o); i++) {
        struct txn_row *row = txn_overlay_row(o, i);
        free((void *)row->record.value.data);
        row->record = (struct record){0};
        row->known = row->locked = false;
    }
    o->node_bytes = o->key_bytes = o->reruns.ahead_bytes = 0;
    o->scouted = false;
    overlay_clear(o->writes);
}

bool txn_overlay_writes(const struct txn_overlay *o)
{
    struct record record;
    struct key key;
    size_t at = 0;
    return overlay_next(o->writes, &at, &key, &record);
}

bool txn_overlay_sets_ttl(const struct txn_overlay *o)
{
    struct record record;
    struct key key;
    for (size_t at = 0; overlay_next(o->writes, &at, &key, &record);)
        if (record.flags & RECORD_EXPIRES)
            return true;
    return false;
}

bool txn_overlay_written(const struct txn_overlay *o, const struct txn_row *row,
                         struct record *ret_record)
{
    return overlay_get(o->writes, &row->key, ret_record);
}

/* --- opening --- */

/* The key of COPY and MOVE that is in another database. */
static void note_other_db(struct txn_overlay *o, const struct machine_item *item)
{
    uint64_t dbs = db_targets(o->machine->shard, item->command, item->argv, item->argc);
    for (; dbs != 0; dbs &= dbs - 1) {
        unsigned db = (unsigned)__builtin_ctzll(dbs);
        struct key key;
        if (machine_key_in(o->machine, NULL, &o->opened, db,
                           db_target_key(item->command, item->argv), &key))
            row_note(o, db, &key, NEED_VALUE);
    }
}

static int by_partition(const void *a, const void *b)
{
    const struct txn_row *x = *(struct txn_row *const *)a, *y = *(struct txn_row *const *)b;
    if (x->key.partition != y->key.partition)
        return x->key.partition < y->key.partition ? -1 : 1;
    if (x->key.keyspace != y->key.keyspace)
        return x->key.keyspace < y->key.keyspace ? -1 : 1;
    return slice_compare(x->key.bytes, y->key.bytes);
}

/* The first `sorted` rows are in order already. The others are sorted, and merged in from the end.
 */
static void rows_sort(struct txn_overlay *o, unsigned sorted)
{
    struct txn_row **rows = (struct txn_row **)(void *)o->rows.data;
    unsigned count = txn_overlay_count(o) - sorted;
    if (count > 1)
        qsort(rows + sorted, count, sizeof(*rows), by_partition);
    if (count == 0 || sorted == 0)
        return;
    MEM_AUTO struct txn_row **added = mem_dup(rows + sorted, count * sizeof(*rows));
    for (unsigned to = sorted + count; count > 0;) {
        bool old = sorted > 0 && by_partition(&rows[sorted - 1], &added[count - 1]) > 0;
        rows[--to] = old ? rows[--sorted] : added[--count];
    }
}

bool txn_overlay_open(struct txn_overlay *o, struct front *f, struct machine *m,
                      const struct machine_spaces *spaces, struct slice bytes)
{
    *o = (struct txn_overlay){.machine = m, .front = f, .requests = 1, .writes = overlay_create()};
    o->by_name = map_create(m->shard->node->hash_seed);
    if (!machine_bytes_open(bytes, &o->opened) ||
        (o->opened.op != MACHINE_RUN && o->opened.op != MACHINE_EXEC))
        return false;
    memcpy(o->opened.spaces.layer, spaces->layer, sizeof(spaces->layer));
    struct reader r = o->opened.rest;
    struct key key;
    for (unsigned n = 0; n < o->opened.conditions; n++) {
        struct machine_condition c;
        if (!machine_next_condition(&r, &c) ||
            !machine_key_in(m, NULL, &o->opened, c.db, c.key, &key))
            return false;
        row_note(o, c.db, &key, NEED_STAMP);
    }
    for (uint32_t n = 0; n < o->opened.commands; n++) {
        struct machine_item item;
        if (!machine_next_item(m, NULL, &o->opened, &r, &item))
            return false;
        const struct call_key *keys = (const struct call_key *)m->keys.data;
        for (size_t k = 0; k < m->keys.len / sizeof(*keys); k++)
            row_note(o, item.db, &keys[k].key, need_of(item.command));
        if (item.command->flags & CMD_OTHER_DB)
            note_other_db(o, &item);
        o->asks |= (item.command->flags & (CMD_SCRIPT | CMD_NODES)) != 0;
        o->fans_out = o->opened.op == MACHINE_RUN && o->opened.commands == 1 &&
                      (need_of(item.command) == NEED_EXISTENCE || item.command->does == DO_mget);
        o->reads = o->fans_out && !(item.command->flags & CMD_WRITE);
        o->limited |= machine_way_of(item.command) == MACHINE_BY_LANE;
    }
    if (o->asks)
        o->random = prng_split(&m->shard->prng);
    o->frees = machine_frees(m, NULL, bytes);
    rows_sort(o, 0);
    return !r.failed && r.left.len == 0 && (txn_overlay_count(o) > 0 || o->asks);
}

void txn_overlay_share(struct txn_overlay *o, const struct txn_request *requests, unsigned count)
{
    o->shared = requests;
    o->requests = count;
    o->reads = false; /* it has come to the lane for locks */
    for (unsigned i = 0; i < txn_overlay_count(o); i++)
        txn_overlay_row(o, i)->command = true; /* a watched key's stamp comes with its record */
}

void txn_overlay_free(struct txn_overlay *o)
{
    txn_overlay_forget(o);
    for (unsigned i = 0; i < txn_overlay_count(o); i++)
        row_free(txn_overlay_row(o, i));
    overlay_free(o->writes);
    key_lists_free(&o->key_lists);
    census_memo_free(o->census);
    notices_free(&o->notices);
    map_free(o->by_name);
    buffer_free(&o->rows);
    buffer_free(&o->arrived);
    buffer_free(&o->name);
}

unsigned txn_overlay_conditions(const struct txn_overlay *o, uint16_t partition, struct buffer *out)
{
    struct reader r = o->opened.rest;
    unsigned count = 0;
    for (unsigned n = 0; n < o->opened.conditions; n++) {
        struct machine_condition c;
        struct key key;
        CHECK(machine_next_condition(&r, &c)); /* opened before */
        if (!machine_key_in(o->machine, NULL, &o->opened, c.db, c.key, &key) ||
            key.partition != partition)
            continue;
        machine_write_condition(out, &c);
        count++;
    }
    return count;
}

/* --- whole subtrees --- */

static uint64_t descend_bytes_max(const struct txn_overlay *o)
{
    const struct settings *settings = __atomic_load_n(&o->front->node->settings, __ATOMIC_ACQUIRE);
    uint64_t bytes = o->reruns.ran_us * DESCEND_BYTES_PER_US;
    if (o->reruns.ran_us < DESCEND_US_MIN * (uint64_t)o->requests)
        return settings->debug_tiny_nodes ? TINY_DESCEND_BYTES : 0;
    uint64_t most = txn_overlay_node_bytes_max(o) / 2;
    return bytes < most ? bytes : most;
}

/* A malformed node is skipped. The next run reports it. */
static void children_add(struct txn_overlay *o, const struct txn_row *parent, uint64_t bytes_max)
{
    struct slice entries = nodes_children(parent->record.value), object;
    struct leaf_child child;
    struct leaf_ref all = {0};
    if (!nodes_key_decode(parent->key.bytes, &object, &all.node))
        return;
    if (!parent->whole &&
        (!leaf_measure(entries, true, &all) || o->reruns.ahead_bytes + all.bytes > bytes_max))
        return;
    o->reruns.ahead_bytes += all.bytes;
    while (leaf_take_child(&entries, &child)) {
        uint8_t name[NODES_KEY_BYTES];
        struct key key = parent->key;
        key.bytes = nodes_key(name, object.data, child.ref.node);
        key.hash = key_hash(o->front->node->hash_seed, key.keyspace, key.bytes);
        if (row_find(o, &key) == NULL)
            node_add(o, &key)->whole = true;
    }
}

bool txn_overlay_descend(struct txn_overlay *o)
{
    struct txn_row **arrived = (struct txn_row **)(void *)o->arrived.data;
    unsigned rows = txn_overlay_count(o);
    uint64_t bytes_max = descend_bytes_max(o);
    for (size_t i = 0; bytes_max > 0 && i < o->arrived.len / sizeof(*arrived); i++)
        if (!arrived[i]->scouted)
            children_add(o, arrived[i], bytes_max);
    buffer_clear(&o->arrived);
    rows_sort(o, rows);
    return txn_overlay_count(o) > rows;
}

/* --- the rows below the overlay --- */

struct run {
    struct overlay_rows rows; /* `missed` is of the command at hand */
    struct txn_overlay *overlay;
    uint64_t now_ms;
    struct prng random;
    struct reader conditions, commands; /* those that come next */
    uint64_t hits, misses;              /* the shard's counters before the run */
    bool missed;
    bool guesses; /* the command at hand has missed a row, and so goes on with a made-up value */
    bool stopped; /* no further command runs */
};

static struct txn_overlay *overlay_of(struct overlay_rows *rows)
{
    return container_of(rows, struct run, rows)->overlay;
}

static int row_read(struct overlay_rows *rows, const struct txn_row *row, struct record *ret_record)
{
    if (row == NULL || !row->known) {
        rows->missed = container_of(rows, struct run, rows)->guesses = true;
        return ST_NOTFOUND;
    }
    *ret_record = row->record;
    return 0;
}

static int below_read(struct overlay_rows *rows, const struct key *key, struct record *ret_record)
{
    return row_read(rows, row_find(overlay_of(rows), key), ret_record);
}

static int below_read_node(struct overlay_rows *rows, const struct key *key,
                           struct record *ret_record)
{
    struct txn_row *row = row_find(overlay_of(rows), key);
    if (row == NULL)
        node_add(overlay_of(rows), key);
    else
        row->scouted = false;
    return row_read(rows, row, ret_record);
}

static void below_reach(struct overlay_rows *rows, unsigned db, const struct key *key)
{
    struct txn_row *row = row_find(overlay_of(rows), key);
    if (row != NULL && row->bare) { /* it is read again, with its value */
        rows->missed |= row->known;
        row->bare = row->known = false;
    }
    if (row != NULL && row->command)
        return;
    if (row == NULL)
        row_add(overlay_of(rows), db, key);
    else
        row->command = row->added = true; /* it was only watched, and so not read */
    rows->missed = true;
}

static const char *below_key(struct overlay_rows *rows, unsigned db, struct slice bytes,
                             struct key *ret_key)
{
    struct txn_overlay *o = overlay_of(rows);
    if (machine_key_in(o->machine, NULL, &o->opened, db, bytes, ret_key))
        return NULL;
    return "NEEDSTRONG a script uses databases that are strong keyspaces of the cluster: this one "
           "is not";
}

/* A pattern or channel that is built from a guess is not worth asking for. */
static bool only_looks(struct overlay_rows *rows)
{
    return container_of(rows, struct run, rows)->guesses || rows->place.scouts;
}

static int below_list(struct overlay_rows *rows, const struct key_query *query,
                      struct key_page *ret_page)
{
    struct txn_overlay *o = overlay_of(rows);
    const struct key_query all = {.keyspace = query->keyspace,
                                  .pattern = query->pattern,
                                  .fed = true,
                                  .looks = only_looks(rows)};
    o->lists |= query->partition >= 0 && !rows->missed && !rows->place.scouts;
    if (glob_prefix(query->pattern).len == 0)
        return ST_DENIED;
    int st = key_lists_get(&o->key_lists, o->front->shard, &all, ret_page);
    if (st == 0)
        ret_page->from = query->from;
    rows->missed |= st == ST_AGAIN;
    return st;
}

static int below_read_listed(struct overlay_rows *rows, const struct key *key,
                             struct record *ret_record)
{
    const struct txn_row *row = row_find(overlay_of(rows), key);
    return row != NULL && row->known ? row_read(rows, row, ret_record) : ST_NOTFOUND;
}

static int below_census(struct overlay_rows *rows, const struct census_query *query,
                        struct slice *ret_answers)
{
    struct txn_overlay *o = overlay_of(rows);
    int st = census_memo_get(&o->census, o->front, query, only_looks(rows), ret_answers);
    rows->missed |= st == ST_AGAIN;
    return st;
}

static const struct overlay_below known_rows = {
    .read = below_read,
    .read_node = below_read_node,
    .reach = below_reach,
    .key = below_key,
    .list = below_list,
    .read_listed = below_read_listed,
    .census = below_census,
};

/* --- a run --- */

static void run_script(struct run *run, const struct machine_item *item,
                       const struct caller *caller)
{
    struct txn_overlay *o = run->overlay;
    item_script_run(o->front, o->machine, item, caller, run->now_ms, &run->rows, &o->notices);
}

/* The reply is in the machine. */
static void run_command(struct run *run, const struct caller *caller)
{
    struct machine *m = run->overlay->machine;
    struct prng random = prng_split(&run->random); /* the same whatever others have drawn */
    struct machine_item item;
    struct call call;
    CHECK(machine_next_item(m, NULL, &run->overlay->opened, &run->commands, &item));
    run->rows.missed = run->guesses = false;
    run->rows.refusal.kind = REFUSAL_NONE;
    run->rows.place.random = &random;
    if (item.command->flags & CMD_SCRIPT)
        run_script(run, &item, caller);
    else
        machine_run_item(m, &run->rows.place, &item, run->now_ms, &call);
    run->rows.place.random = NULL;
    run->missed |= run->rows.missed;
    if (run->missed && run->rows.refusal.kind != REFUSAL_TIME) /* as overlay_rows_refuse() */
        run->rows.refusal.kind = REFUSAL_NONE;
    run->stopped = run->missed && !run->overlay->asks; /* it would learn nothing */
    if (run->rows.place.odd) { /* nothing was written: it reads before it writes */
        machine_reply_drop(m);
        reply_write_error(&m->reply, slice_str("ERR the database is not one of the entry's"));
        run->rows.place.odd = false;
    }
}

static size_t length_begin(struct buffer *out)
{
    buffer_append_u32(out, 0);
    return out->len;
}

static void length_end(struct buffer *out, size_t begin)
{
    bytes_put_u32(out->data + begin - 4, (uint32_t)(out->len - begin));
}

/* Returns how many have run. */
static uint32_t run_commands(struct run *run, const struct txn_request *q, struct buffer *result)
{
    struct txn_overlay *o = run->overlay;
    struct machine *m = o->machine;
    struct run_clock clock = run_clock_make(o->front, false);
    size_t first = result->len;
    uint64_t others = 2 * overlay_bytes(o->writes) + first; /* the weight of earlier requests */
    m->reply.version = q->version;
    run->rows.asker = q->asker;
    run->rows.weight = (struct reserve_weight){.measures = o->moves_only};
    run->rows.size = (struct size_weight){0};
    run->rows.ahead = (struct tree_ahead){.bytes = &o->reruns.ahead_bytes,
                                          .bytes_max = txn_overlay_node_bytes_max(o) / 2};
    uint32_t n = 0;
    for (; n < q->commands && !run->stopped; n++) {
        run_command(run, q->caller);
        size_t begin = q->op == MACHINE_EXEC ? length_begin(result) : 0;
        machine_reply_move(m, result);
        if (q->op != MACHINE_EXEC)
            continue;
        length_end(result, begin);
        run_clock_spend(&clock, &run->rows.place.spent_ns);
        run->stopped |=
            run_exec_aborts(&run->rows.refusal, o->limited && n + 1 < q->commands ? &clock : NULL,
                            o->limited ? result->len - first : 0, o->refusal);
        /* The writes are copied once more, into the steps. */
        uint64_t all = 2 * overlay_bytes(o->writes) + result->len;
        if (!run->stopped && all > others &&
            all - others > weight_copied_bytes_max(o->front->node)) {
            weight_refusal(o->front->node, weight_copied_bytes_max(o->front->node), true,
                           o->refusal);
            run->stopped = true;
        }
    }
    if (!run->missed && !run->stopped && admit_size_refuses(&run->rows, m->shard)) {
        snprintf(o->refusal, sizeof(o->refusal), "%s%s",
                 q->op == MACHINE_EXEC ? REFUSAL_EXEC_TEXT "of: " : "", run->rows.refusal.text);
        run->stopped = true;
    }
    if (o->moves_only && !run->missed && !run->stopped &&
        reserve_need(&run->rows.weight) == RESERVE_ADDS) {
        snprintf(o->refusal, sizeof(o->refusal), "%s", DISKFULL_TEXT);
        run->stopped = true;
    }
    eval_count_ns(run->overlay->front, run->rows.place.spent_ns);
    run->rows.place.spent_ns = 0; /* each request has the whole limit */
    return n;
}

/* A key that an earlier request of the run has written has changed. */
static bool conditions_hold(struct run *run, const struct txn_request *q)
{
    struct txn_overlay *o = run->overlay;
    bool hold = true;
    for (unsigned n = 0; n < q->conditions; n++) {
        struct machine_condition c;
        struct record record;
        struct key key;
        CHECK(machine_next_condition(&run->conditions, &c)); /* opened before */
        CHECK(machine_key_in(o->machine, NULL, &o->opened, c.db, c.key, &key));
        const struct txn_row *row = row_find(o, &key);
        uint64_t stamp = record_live(&row->record, run->now_ms) ? row->record.stamp : 0;
        run->missed |= !row->known;
        hold &= !row->known || stamp == c.stamp;
        hold &= !overlay_get(o->writes, &key, &record) || PLANTED(txn_shared_watch_ignored);
    }
    return hold;
}

static void run_shared_one(struct run *run, const struct txn_request *q, struct buffer *result)
{
    struct txn_overlay *o = run->overlay;
    struct machine_item item;
    size_t begin = length_begin(result);
    bool hold = conditions_hold(run, q);
    buffer_append_u8(result, hold ? MACHINE_DONE : MACHINE_BROKEN);
    size_t noted = notices_mark(&o->notices);
    overlay_save(o->writes);
    uint32_t ran = hold ? run_commands(run, q, result) : 0;
    if (o->refusal[0] != '\0' && !run->missed) { /* the other requests go on */
        if (!PLANTED(limits_shared_keeps_rows))
            overlay_undo(o->writes);
        notices_cut(&o->notices, noted);
        result->len = begin;
        buffer_append_u8(result, MACHINE_BAD);
        buffer_printf(result, "-%s\r\n", o->refusal);
        o->refusal[0] = '\0';
        run->stopped = false;
    }
    for (; ran < q->commands; ran++)
        CHECK(machine_next_item(o->machine, NULL, &o->opened, &run->commands, &item));
    length_end(result, begin);
}

static void run_shared(struct run *run, struct buffer *result)
{
    struct txn_overlay *o = run->overlay;
    struct run_clock clock = run_clock_make(o->front, true);
    o->complete = 0;
    for (unsigned n = 0; n < o->requests && !run->stopped; n++) {
        run_shared_one(run, &o->shared[n], result);
        o->complete += !run->missed;
        if (run_clock_past(&clock, TXN_SHARED_US) || overlay_bytes(o->writes) >= TXN_SHARED_BYTES ||
            result->len >= TXN_SHARED_BYTES)
            o->requests = n + 1;
    }
}

/* Nodes are put and deleted without having been read. */
static void writes_note(struct txn_overlay *o)
{
    struct record record;
    struct key key;
    for (size_t at = 0; overlay_next(o->writes, &at, &key, &record);) {
        if (row_find(o, &key) == NULL)
            node_add(o, &key);
    }
}

static struct shard_metrics *metrics_of(const struct txn_overlay *o)
{
    return &o->front->node->metrics[o->front->shard->id];
}

static void run_begin(struct txn_overlay *o, uint64_t now_ms, struct run *ret_run)
{
    struct machine *m = o->machine;
    struct machine_condition condition;
    if (!PLANTED(txn_writes_not_rewound))
        overlay_clear(o->writes);
    o->refusal[0] = '\0';
    notices_clear(&o->notices);
    o->notices.classes = m->shard->notices != NULL ? m->shard->notices->classes : 0;
    *ret_run = (struct run){
        .rows = {.place = {.ops = &overlay_place_ops,
                           .value_bytes_max = o->opened.value_bytes_max,
                           .bulk_bytes_max = o->opened.bulk_bytes_max,
                           .spaces = &o->opened.spaces,
                           .scratch = &m->scratch,
                           .ahead = &ret_run->rows.ahead,
                           .notices = o->notices.classes != 0 ? &o->notices : NULL},
                 .below = &known_rows,
                 .overlay = o->writes},
        .overlay = o,
        .now_ms = now_ms,
        .random = o->random,
        .hits = metrics_of(o)->keyspace_hits,
        .misses = metrics_of(o)->keyspace_misses,
        .conditions = o->opened.rest,
        .commands = o->opened.rest,
    };
    for (unsigned n = 0; n < o->opened.conditions; n++)
        CHECK(machine_next_condition(&ret_run->commands, &condition)); /* opened before */
}

/* What a discarded run has read counts when it runs again. */
static void run_uncount(const struct run *run)
{
    const struct front *f = run->overlay->front;
    hits_undo(f->node, f->shard->id, (struct hits){run->hits, run->misses});
}

bool txn_overlay_run(struct txn_overlay *o, uint64_t now_ms, struct buffer *result)
{
    unsigned rows = txn_overlay_count(o);
    const struct txn_request whole = {.op = o->opened.op,
                                      .version = o->opened.version,
                                      .commands = o->opened.commands,
                                      .caller = o->caller,
                                      .asker = o->asker};
    struct run run;
    run_begin(o, now_ms, &run);
    if (o->shared != NULL)
        run_shared(&run, result);
    else
        run_commands(&run, &whole, result);
    if (run.missed)
        o->refusal[0] = '\0'; /* its rows were made up */
    bool done = !run.missed && !run.stopped;
    if (done)
        writes_note(o);
    else
        run_uncount(&run);
    rows_sort(o, rows);
    if (!done && o->scouted)
        rows_drop(o, may_be_unguarded);
    return done;
}

/* --- scouting --- */

static const struct record *hint_of(const struct txn_overlay *o, const struct key *key)
{
    return txn_hints_get(o->front->reach->hints, key);
}

/* A key without a hint is taken as absent, as that of a new job is. */
static int hinted_read(struct overlay_rows *rows, const struct key *key, struct record *ret_record)
{
    const struct record *hint = hint_of(overlay_of(rows), key);
    if (hint == NULL)
        return ST_NOTFOUND;
    *ret_record = *hint;
    return 0;
}

static bool scout_adds(struct txn_overlay *o, const struct key *key)
{
    return txn_overlay_count(o) < SCOUT_ROWS_MAX && key->bytes.len <= SCOUT_KEY_BYTES_MAX &&
           row_find(o, key) == NULL;
}

static int hinted_read_node(struct overlay_rows *rows, const struct key *key,
                            struct record *ret_record)
{
    struct txn_overlay *o = overlay_of(rows);
    int st = hinted_read(rows, key, ret_record);
    rows->missed |= st != 0;
    if (!scout_adds(o, key))
        return st;
    struct txn_row *row = node_add(o, key);
    row->scouted = true;
    if (st == 0 && PLANTED(txn_hint_known))
        txn_overlay_know(o, row, ret_record);
    return st;
}

static void hinted_reach(struct overlay_rows *rows, unsigned db, const struct key *key)
{
    if (scout_adds(overlay_of(rows), key))
        row_add(overlay_of(rows), db, key)->scouted = true;
}

static const struct overlay_below hinted_rows = {
    .read = hinted_read,
    .read_node = hinted_read_node,
    .reach = hinted_reach,
    .key = below_key,
    .list = below_list,
    .read_listed = below_read_listed,
    .census = below_census,
};

/* Its conditions are taken to hold. Returns false if the run has reached a limit. */
static bool scout_request(struct run *run, const struct txn_request *q, struct run_clock *clock)
{
    struct txn_overlay *o = run->overlay;
    const struct call c = {.node = o->front->node, .shard = o->front->shard};
    uint64_t ns_max = call_time_ns_max(&c);
    CHECK(q->caller == NULL || q->caller->reader == 0); /* a lane tracks no reads */
    run->rows.ahead =
        (struct tree_ahead){.bytes = &o->reruns.ahead_bytes, .bytes_max = TXN_SHARED_BYTES};
    for (uint32_t n = 0; n < q->commands; n++) {
        run->rows.place.spent_ns = ns_max > SCOUT_NS ? ns_max - SCOUT_NS : 0;
        run_command(run, q->caller);
        machine_reply_drop(o->machine);
        if (run_clock_past(clock, TXN_SHARED_US) || overlay_bytes(o->writes) >= TXN_SHARED_BYTES)
            return false;
    }
    return true;
}

static bool has_hints(const struct txn_overlay *o)
{
    for (unsigned i = 0; i < txn_overlay_count(o); i++)
        if (hint_of(o, &txn_overlay_row(o, i)->key) != NULL)
            return true;
    return false;
}

void txn_overlay_scout(struct txn_overlay *o, uint64_t now_ms)
{
    if (o->shared == NULL || !o->asks || o->shared[0].retried || !has_hints(o))
        return;
    unsigned rows = txn_overlay_count(o);
    struct run_clock clock = run_clock_make(o->front, true);
    struct run run;
    run_begin(o, now_ms, &run);
    run.rows.below = &hinted_rows;
    run.rows.place.scouts = run.rows.repeats = true;
    for (unsigned n = 0; n < o->requests && scout_request(&run, &o->shared[n], &clock); n++)
        continue;
    run_uncount(&run);
    eval_count_ns(o->front, (front_now_us(o->front) - clock.begin_us) * 1000);
    overlay_clear(o->writes);
    o->scouted = txn_overlay_count(o) > rows;
    rows_sort(o, rows);
}

/* Commands that use only their declared keys gain nothing by scouting, so they add no hints. */
void txn_overlay_remember(const struct txn_overlay *o)
{
    if (o->shared == NULL || !o->asks)
        return;
    struct txn_hints *hints = o->front->reach->hints;
    uint64_t bytes_max = shares_limit(o->front->node, SHARE_TXN_HINTS);
    bool adds = false;
    for (unsigned i = 0; i < txn_overlay_count(o) && !adds; i++)
        adds = txn_overlay_row(o, i)->added;
    for (unsigned i = 0; i < txn_overlay_count(o); i++) {
        const struct txn_row *row = txn_overlay_row(o, i);
        struct record record = row->record;
        if (!adds && hint_of(o, &row->key) == NULL)
            continue;
        if (txn_overlay_written(o, row, &record) || (row->known && !row->bare))
            txn_hints_put(hints, &row->key, &record, o->front->shard->now_us);
        txn_hints_trim(hints, bytes_max, o->front->shard->now_us);
    }
}
