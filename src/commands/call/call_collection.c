/* Runs a handler on collections: supplies rows to the trees, enforces the limits, and turns a
 * failed run into a rerun or an error.
 *
 * Open collections keep their changes in memory, and all limits are checked before the first
 * collection is saved. So a run either writes all or nothing, and needs no overlay of its own. */
#include "call/call_collection.h"

#include <inttypes.h>

#include "base/logger.h"
#include "base/planted.h"
#include "call/deferred.h"
#include "call/field_due.h"
#include "call/limits.h"
#include "call/place.h"
#include "node/config.h"
#include "node/shares.h"
#include "store/cold_keys.h"
#include "store/engine_sieve.h"

#define COLD_NODES_MAX   8192  /* cold rows that a run requests, and one for each row it read */
#define REACHED_KEYS_MAX 32768 /* limit of call_reach() in a cluster: each key may need a lock */
#define GOING_ROUNDS     1024  /* calls of call_going() between two clock reads */
#define NODE_ROW_BYTES   (NODES_KEY_BYTES + SHARD_WRITE_BYTES) /* log overhead of a tree node */
#define NODE_ENTRY_BYTES (NODES_KEY_BYTES + 16)                /* the same within a Raft entry */
#define HELD_PART        64 /* of the machine: elements that are sorted before a tree is built */
#define KEY_SHOWN_BYTES  64
#define SIFT_READS_MAX   64  /* inline, of leaves that a search may not need */
#define TINY_LONG_BYTES  256 /* replaces half of the cache with debug-tiny-nodes */

struct shown_key {
    char text[KEY_SHOWN_BYTES + 1];
};

struct run {
    struct tree_rows rows;
    struct call *call;
    struct prng *random; /* NULL until first used */
    uint64_t reply_start;
    uint64_t begin_ns, took_ns; /* timing starts at the first check: short runs read no clock */
    uint64_t begin_clock_us;
    unsigned tier_reads, read_nodes, cold_nodes, reached_keys, rounds;
    enum refusal_kind limit; /* which limit caused ST_LIMIT */
    const char *no_room;     /* the error text for REFUSAL_DISK */
    bool timed, opened, wrote;
    bool copies;       /* it reads a whole collection, whose size is within the limit of writes */
    bool lacks_shards; /* the run needs the shards in call->shards_wanted */
    bool awaits_sieve;
    struct sieve_search search;
    struct shown_key failed_key; /* a copy: the key may be a variable of the handler */
};

static struct run *run_of(struct tree_rows *rows)
{
    CHECK(rows != NULL); /* NULL if the command lacks CMD_NODES */
    return container_of(rows, struct run, rows);
}

static bool in_cluster(const struct call *c)
{
    return c->place != NULL && c->place->spaces != NULL;
}

static void fail(struct run *run, int st)
{
    CHECK(!run->wrote);
    if (run->rows.status == 0)
        run->rows.status = st;
    run->rows.stopped = true;
}

/* --- rows of tree nodes --- */

struct key call_node_key(const struct node *node, const struct key *owner, struct slice bytes)
{
    uint32_t keyspace = owner->keyspace + ROW_KEYSPACE_NODES;
    return (struct key){
        .bytes = bytes,
        .hash = key_hash(node->hash_seed, keyspace, bytes),
        .keyspace = keyspace,
        .partition = owner->partition,
    };
}

int call_node_look(struct engine *e, const struct key *key, unsigned *tier_reads,
                   struct record *ret_record)
{
    struct record record;
    int st = sieve_is_ticket(key) ? ST_COLD : engine_look_bounded(e, key, tier_reads, &record);
    if (st != 0)
        return st;
    if (record.flags & RECORD_TOMBSTONE)
        return ST_NOTFOUND;
    *ret_record = record;
    return 0;
}

static int rows_get(struct tree_rows *rows, const void *owner, struct slice bytes,
                    struct slice *ret_value)
{
    struct run *run = run_of(rows);
    struct call *c = run->call;
    struct key key = call_node_key(c->node, owner, bytes);
    struct record record;
    int st;
    /* The fetched nodes of a collection that is larger than the cache evict one another. The system
     * still has their pages, so a copy may read any number of nodes inline. Nothing is evicted
     * within a turn, so the cache can exceed its size by what is copied: up to write_bytes_max()
     * each. */
    unsigned *tier_reads = c->place != NULL ? &c->place->tier_reads : &run->tier_reads;
    unsigned counted = *tier_reads;
    bool unbounded = run->copies || cold_keys_rereads(c->cold, &key);
    if (unlikely(unbounded))
        *tier_reads = 0;
    if (c->place == NULL) {
        struct shard *shard = node_shard(c->node, node_shard_index(c->node, key.partition));
        st = call_node_look(shard->engine, &key, tier_reads, &record);
    } else {
        st = c->place->ops->read_node(c, &key, &record);
    }
    if (unlikely(unbounded))
        *tier_reads = counted; /* the request's other commands share the count */
    if (st == 0) {
        run->read_nodes++;
        *ret_value = record.value;
    } else if (st == ST_COLD) {
        run->cold_nodes++;
        c->found_more |= c->cold != NULL && cold_keys_add(c->cold, &key);
    }
    return st;
}

/* A place learns of the wait for a sieve as of any cold node, by reading its ticket. */
static int rows_sift(struct tree_rows *rows, const struct nodes *list, struct slice bytes,
                     struct slice value)
{
    struct run *run = run_of(rows);
    struct call *c = run->call;
    struct call_place *place = c->place;
    struct key key = call_node_key(c->node, list->owner, bytes);
    struct record record;
    if (place != NULL && place->ops->buffers != NULL && place->ops->buffers(c, &key))
        return 0;
    struct shard *shard =
        in_cluster(c) ? c->shard : node_shard(c->node, node_shard_index(c->node, key.partition));
    unsigned *tier_reads = place != NULL ? &place->tier_reads : &run->tier_reads;
    bool reads = *tier_reads < SIFT_READS_MAX && rows->long_bytes != TINY_LONG_BYTES;
    run->search.sought = value;
    run->search.has = tree_leaf_has;
    if (!run->search.looked)
        run->search.bytes_max = shares_limit(c->node, SHARE_SIEVES);
    run->search.rows = list->head.nodes;
    int st = engine_sieve(shard->engine, &run->search, &key, reads ? tier_reads : NULL);
    if (st != ST_COLD || run->awaits_sieve)
        return st;
    run->awaits_sieve = true;
    const struct key ticket = sieve_ticket(&run->search, &key);
    if (place != NULL)
        place->ops->read_node(c, &ticket, &record);
    c->found_more |= c->cold != NULL && cold_keys_add(c->cold, &ticket);
    return ST_COLD;
}

/* The coordinator of a transaction has copies of the tree nodes, which no cache evicts. A run
 * that only reads ahead would not wait for a sieve. It has no list of cold keys; neither has a
 * command of a script or EXEC, but its place, which has a write buffer, keeps one. */
static uint64_t long_bytes(const struct call *c)
{
    uint64_t cache_bytes = engine_sieve_cache_bytes(c->shard->engine);
    bool waits = c->cold != NULL || (c->place != NULL && c->place->ops->buffers != NULL);
    if (cache_bytes == UINT64_MAX || !waits || (in_cluster(c) && c->place->group == NULL))
        return UINT64_MAX;
    return call_settings(c)->debug_tiny_nodes ? TINY_LONG_BYTES : cache_bytes / 2;
}

static void rows_put(struct tree_rows *rows, const void *owner, struct slice bytes,
                     struct slice value)
{
    struct call *c = run_of(rows)->call;
    const struct key key = call_node_key(c->node, owner, bytes);
    const struct record record = record_make(value, 0, false);
    if (c->place != NULL)
        c->place->ops->put(c, &key, &record);
    else
        shard_write(c->shard, &key, &record);
}

static void rows_remove(struct tree_rows *rows, const void *owner, struct slice bytes)
{
    struct call *c = run_of(rows)->call;
    const struct key key = call_node_key(c->node, owner, bytes);
    if (c->place != NULL)
        c->place->ops->delete (c, &key);
    else
        shard_delete(c->shard, &key);
}

static void rows_adopt(struct tree_rows *rows, const void *owner, const uint8_t *object)
{
    const struct key *key = owner;
    uint8_t name[NODES_OWNER_KEY_BYTES];
    BUFFER_AUTO struct buffer value = {0};
    nodes_owner_encode(&value, &(struct nodes_owner){.state = NODES_OWNED, .key = key->bytes});
    rows_put(rows, owner, nodes_owner_key(name, object), buffer_slice(&value));
}

void call_move_due(struct call *c, const struct key *key, uint64_t old_ms, uint64_t new_ms)
{
    uint8_t name[FIELD_DUE_NAME_BYTES];
    if (old_ms != 0 && old_ms != new_ms)
        rows_remove(c->trees, key, field_due_name(name, key->bytes, old_ms));
    /* Putting an unchanged row that is due makes the upkeep go on at once. */
    if (new_ms == 0 || (new_ms == old_ms && new_ms > c->now_ms))
        return;
    if (c->place == NULL)
        shard_upgrade_for_field_ttls(c->shard);
    rows_put(c->trees, key, field_due_name(name, key->bytes, new_ms), key->bytes);
}

static uint64_t rows_random(struct tree_rows *rows)
{
    struct run *run = run_of(rows);
    struct call *c = run->call;
    if (run->random == NULL && c->place != NULL)
        run->random = c->place->random;
    else if (run->random == NULL && c->script != NULL)
        run->random = call_script_random(c);
    return prng_u64(run->random != NULL ? run->random : &c->shard->prng);
}

/* --- limits --- */

static uint64_t write_bytes_max(const struct call *c)
{
    return in_cluster(c) ? large_command_bytes_max(c->node) : call_bulk_write_bytes_max(c->node);
}

static uint64_t unsaved_bytes(const struct run *run)
{
    return run->rows.unsaved_bytes +
           run->rows.unsaved_nodes * (in_cluster(run->call) ? NODE_ENTRY_BYTES : NODE_ROW_BYTES);
}

/* Whether this is the real run of an EXEC after its rehearsal, a dry run on a write buffer. */
static bool is_rehearsed(const struct call *c)
{
    return c->place == NULL && c->in_exec;
}

/* Returns the time used by earlier runs and commands that share this call's limit. Returns NULL if
 * there is no limit: the call passed its rehearsal, and must not fail now. */
static uint64_t *spent_ns(const struct call *c)
{
    if (c->place == NULL)
        return is_rehearsed(c) ? NULL : &c->script->ns;
    return c->script != NULL && !c->in_script ? &c->script->ns : &c->place->spent_ns;
}

/* The limit is on the thread's CPU time, so a busy machine fails no command. In a cluster, elapsed
 * time is also limited, since a long stall would cause an election. */
static bool time_is_over(struct run *run)
{
    const struct call *c = run->call;
    struct env *env = c->shard->env;
    uint64_t now_ns =
        (env->ops->ran_us != NULL ? env->ops->ran_us : env->ops->now_mono_us)(env)*1000;
    uint64_t clock_us = in_cluster(c) ? env->ops->now_mono_us(env) : 0;
    if (!run->timed) {
        run->begin_ns = now_ns;
        run->begin_clock_us = clock_us;
    }
    run->timed = true;
    run->took_ns = now_ns - run->begin_ns;
    const uint64_t *spent = spent_ns(c);
    return (spent != NULL && *spent + run->took_ns > call_time_ns_max(c)) ||
           (in_cluster(c) && clock_us - run->begin_clock_us > call_stall_us_max(c));
}

uint64_t call_reply_bytes_max(const struct call *c)
{
    uint64_t bytes = large_reply_bytes_max(c->node, in_cluster(c));
    return bytes >> 20 < REPLY_MEBIBYTES_MAX ? bytes : (uint64_t)REPLY_MEBIBYTES_MAX << 20;
}

static bool reply_is_too_long(const struct run *run)
{
    const struct call *c = run->call;
    /* Scripts and rehearsals reply into a queue that drops output beyond the same limit. */
    bool left_out =
        c->reply->exceeded && c->in_exec && c->place != NULL && !c->place->counts_errors;
    uint64_t bytes = c->reply->written - run->reply_start;
    if (left_out || likely(bytes >> 20 == 0 && !c->short_of_memory))
        return left_out;
    const struct budget *b = &c->node->large.budget;
    return bytes > call_reply_bytes_max(c) ||
           (c->short_of_memory && (bytes > budget_reply_bytes(b) || bytes > budget_room(b)));
}

static int exceed(struct run *run, enum refusal_kind limit)
{
    run->limit = limit;
    return ST_LIMIT;
}

static int check_sizes(struct run *run)
{
    if (reply_is_too_long(run))
        return exceed(run, REFUSAL_REPLY_BYTES);
    return unsaved_bytes(run) > write_bytes_max(run->call) ? exceed(run, REFUSAL_WRITE_BYTES) : 0;
}

static int rows_check(struct tree_rows *rows)
{
    struct run *run = run_of(rows);
    if (run->cold_nodes >= COLD_NODES_MAX + run->read_nodes && !run->copies)
        return ST_COLD;
    return time_is_over(run) ? exceed(run, REFUSAL_TIME) : check_sizes(run);
}

bool call_going(struct call *c)
{
    struct run *run = run_of(c->trees);
    if (run->rows.stopped)
        return false;
    if (run->wrote) /* a run must not fail after its first write */
        return true;
    /* The limits also apply to a run that continues after a cold row to find more cold rows. */
    int st = ++run->rounds % GOING_ROUNDS == 0 ? rows_check(&run->rows) : check_sizes(run);
    if (st != 0)
        fail(run, st);
    return run->rows.status == 0;
}

/* An upper bound on the bytes written besides tree nodes: heads, and the owner rows of objects. `k`
 * is the first key to be saved. */
static uint64_t key_rows_bytes(const struct run *run, const struct open_key *k)
{
    const struct call *c = run->call;
    const struct slice *leaves = k->collection.nodes.head.leaves;
    uint64_t bytes = leaves[TREE_FIRST].len + leaves[TREE_SECOND].len;
    for (int i = 0; i < c->key_count; i++)
        bytes += c->keys[i].key.bytes.len + (i > 0 ? run->rows.sizes.inline_bytes : 0);
    return bytes;
}

bool call_may_hold(struct call *c, uint64_t bytes)
{
    struct run *run = run_of(c->trees);
    if (bytes > shares_limit(c->node, SHARE_SORTED))
        fail(run, exceed(run, REFUSAL_SORT_BYTES));
    return !run->rows.stopped;
}

/* The final check before the first write. The run cannot fail after it. */
static bool may_write_bytes(struct run *run, uint64_t bytes)
{
    struct call *c = run->call;
    if (run->wrote || run->rows.status != 0)
        return run->rows.status == 0;
    int st = in_cluster(c) || node_ids_fit(c->node) ? check_sizes(run)
                                                    : exceed(run, REFUSAL_KEYSPACE_IDS);
    if (st == 0 && (run->no_room = call_room_refusal(c, unsaved_bytes(run) + bytes)) != NULL)
        st = exceed(run, REFUSAL_DISK);
    if (st != 0)
        fail(run, st);
    run->wrote = st == 0;
    return st == 0;
}

static bool may_write(struct run *run, const struct open_key *k)
{
    return may_write_bytes(run, key_rows_bytes(run, k));
}

static const struct tree_rows_ops rows_ops = {
    .get = rows_get,
    .sift = rows_sift,
    .put = rows_put,
    .remove = rows_remove,
    .adopt = rows_adopt,
    .check = rows_check,
    .random = rows_random,
};

/* --- keys --- */

static struct shown_key show_key(const struct key *key)
{
    struct shown_key shown = {0};
    for (size_t i = 0; i < key->bytes.len && i < KEY_SHOWN_BYTES; i++) {
        uint8_t byte = key->bytes.data[i];
        shown.text[i] = (char)(byte > ' ' && byte < 127 ? byte : '?');
    }
    return shown;
}

/* st: ST_VERSION or ST_CORRUPT. */
static void reply_unreadable(struct call *c, int st, const struct shown_key *key, uint64_t node)
{
    if (st == ST_VERSION) {
        call_refuse(c, REFUSAL_UNREADABLE,
                    "ERR The key '%s' was written by a newer version of Torc. Upgrade this node",
                    key->text);
        return;
    }
    if (c->place == NULL || !c->place->scouts)
        log_event(LOG_ERROR, "collection_damaged", "db=%u key=%s node=%" PRIu64, c->db, key->text,
                  node);
    call_refuse(c, REFUSAL_UNREADABLE,
                "ERR The collection '%s' is damaged. Restore it from a backup, or DEL it",
                key->text);
}

bool call_head(struct call *c, const struct key *key, const struct record *record,
               struct head *ret_head)
{
    CHECK(record_typed(record));
    int st = head_decode(record->value, ret_head);
    if (st != 0) {
        const struct shown_key shown = show_key(key);
        reply_unreadable(c, st, &shown, 0);
    }
    return st == 0;
}

void open_key_close(struct open_key *k)
{
    struct tree_rows *rows = k->collection.nodes.rows;
    if (rows != NULL && unlikely(rows->status != 0) && rows->failed_owner == k->key)
        run_of(rows)->failed_key = show_key(k->key);
    collection_close(&k->collection);
}

/* Opens *k as an empty collection. `st` is what the read of its key returned. */
static bool open_empty(struct call *c, const struct key *key, enum head_type type, int st,
                       struct open_key *k)
{
    struct run *run = run_of(c->trees);
    CHECK(!run->wrote);
    if (!run->opened) {
        run->rows.pool = deferred_pool(c->shard);
        run->rows.sizes = call_settings(c)->debug_tiny_nodes ? TREE_SIZES_TINY : TREE_SIZES_DEFAULT;
        run->rows.sizes.large_bytes = engine_table_bytes(c->shard->engine);
        run->rows.long_bytes = long_bytes(c);
        run->rows.held_bytes_max = metrics_read(&c->node->large.machine_bytes) / HELD_PART;
        run->rows.seed = __atomic_load_n(&c->node->tree_seed, __ATOMIC_RELAXED);
    }
    run->opened = true;
    run->rows.now_ms = c->now_ms;
    collection_open(&k->collection, &run->rows, key, type, NULL);
    k->key = key;
    k->expire_ms = call_expiry(c);
    k->deferred = NULL;
    k->found = st == 0;
    k->anew = false;
    k->due_ms = 0;
    if (st == ST_COLD)
        fail(run, ST_COLD);
    return !run->rows.stopped;
}

static bool open_deferred(struct call *c, const struct key *key, enum head_type type,
                          struct deferred_key *deferred, struct open_key *k)
{
    if (!open_empty(c, key, type, 0, k))
        return false;
    if (deferred->nodes.head.type != type) {
        reply_wrong_type(c);
        return false;
    }
    k->deferred = deferred;
    k->expire_ms = deferred->expire_ms;
    nodes_resume(&k->collection.nodes, &deferred->nodes);
    k->collection.key = draft_pool_take_buffer(c->trees->pool);
    return true;
}

bool call_open(struct call *c, const struct key *key, enum head_type type, struct open_key *ret_key)
{
    struct record record;
    enum head_type stored;
    struct deferred_key *deferred = c->shard->deferring ? deferred_read(c, key) : NULL;
    if (deferred != NULL)
        return open_deferred(c, key, type, deferred, ret_key);
    int st = call_read(c, key, &record);
    bool going = open_empty(c, key, type, st, ret_key);
    if (!going || st != 0)
        return going;
    if (!record_typed(&record) || (head_type(record.value, &stored) == 0 && stored != type)) {
        reply_wrong_type(c);
        return false;
    }
    ret_key->expire_ms = record_expiry(&record);
    ret_key->due_ms = head_due_ms(record.value);
    return collection_open(&ret_key->collection, c->trees, key, type, &record.value) == 0;
}

bool call_open_seen(struct call *c, const struct key *key, enum head_type type,
                    const struct record *record, struct open_key *ret_key)
{
    if (!open_empty(c, key, type, 0, ret_key))
        return false;
    ret_key->expire_ms = record_expiry(record);
    ret_key->due_ms = head_due_ms(record->value);
    return collection_open(&ret_key->collection, c->trees, key, type, &record->value) == 0;
}

bool call_open_anew(struct call *c, const struct key *key, enum head_type type,
                    struct open_key *ret_key)
{
    struct record record;
    bool going = open_empty(c, key, type, call_look(c, key, &record), ret_key);
    ret_key->anew = true;
    return going;
}

int call_type(struct call *c, const struct key *key, enum head_type *ret_type)
{
    struct run *run = run_of(c->trees);
    struct record record;
    enum head_type type = 0;
    int st = call_look(c, key, &record);
    if (st == 0 && record_typed(&record))
        st = head_type(record.value, &type);
    if (st == 0) {
        *ret_type = type;
    } else if (st != ST_NOTFOUND) {
        if (run->rows.status == 0)
            run->failed_key = show_key(key);
        fail(run, st);
    }
    return st;
}

bool call_reach(struct call *c, struct slice bytes, struct key *ret_key)
{
    struct run *run = run_of(c->trees);
    struct record record;
    CHECK(bytes.len <= KEY_BYTES_MAX);
    if (in_cluster(c) && ++run->reached_keys > REACHED_KEYS_MAX) {
        fail(run, exceed(run, REFUSAL_SORT_KEYS));
        return false;
    }
    *ret_key = call_key_in(c, c->db, bytes);
    unsigned shard = node_shard_index(c->node, ret_key->partition);
    if (c->place == NULL && shard != c->shard->id && !call_holds(c, shard)) {
        c->shards_wanted |= UINT64_C(1) << shard;
        run->lacks_shards = true;
    } else {
        size_t named = c->cold != NULL ? c->cold->count : 0;
        if (call_look(c, ret_key, &record) != ST_COLD) {
            run->read_nodes++;
            return true;
        }
        c->found_more |= c->cold != NULL && c->cold->count > named;
        c->status = 0; /* as for a cold tree node, run_handler() sets the final status */
    }
    if (run->rows.status == 0)
        run->rows.status = ST_COLD;
    if (++run->cold_nodes >= COLD_NODES_MAX + run->read_nodes)
        fail(run, ST_COLD);
    return false;
}

bool call_save(struct call *c, struct open_key *k, enum event event)
{
    const struct nodes *n = &k->collection.nodes;
    bool stays =
        n->changed && (collection_count(&k->collection) > 0 || head_may_be_empty(n->head.type));
    bool goes = !stays && k->found && (n->changed || k->anew);
    if ((!stays && !goes) || !may_write(run_of(c->trees), k))
        return false;
    if (k->due_ms == 0 && deferred_save(c, k)) {
        call_event(c, event, k->key);
        return true;
    }
    if (goes) {
        call_event(c, k->anew ? EVENT_NONE : event, k->key);
        call_delete(c, k->key, EVENT_DEL);
        call_move_due(c, k->key, k->due_ms, 0); /* a crash before this leaves only an orphan */
        return true;
    }
    struct slice head;
    shard_atomic_begin(c->shard); /* a multi-key command is one log record already */
    if (unlikely(k->due_ms != 0) || head_has_ttls(&n->head))
        call_move_due(c, k->key, k->due_ms, head_has_ttls(&n->head) ? head_first_ms(&n->head) : 0);
    CHECK(collection_save(&k->collection, &head));
    const struct record record = record_make(head, k->expire_ms, true);
    call_write(c, k->key, &record, event);
    shard_atomic_end(c->shard);
    return true;
}

bool call_copy(struct call *c, const struct key *from, const struct record *source,
               const struct key *to, bool moves)
{
    struct run *run = run_of(c->trees);
    OPEN_KEY_AUTO struct open_key old = {0}, copy = {0};
    struct head head;
    if (!call_head(c, from, source, &head) || !call_open_seen(c, from, head.type, source, &old))
        return false;
    bool keeps_nodes = moves && from->keyspace == to->keyspace && from->partition == to->partition;
    if (head.is_inline || keeps_nodes) {
        if (!may_write(run, &old))
            return false;
        const struct record record = record_make(source->value, record_expiry(source), true);
        if (!head.is_inline)
            rows_adopt(c->trees, to, head.object);
        call_move_due(c, to, 0, old.due_ms);
        call_write(c, to, &record, EVENT_NONE);
        return true;
    }
    if (head_node_bytes(&head) > write_bytes_max(c)) /* known without reading a node */
        fail(run, exceed(run, REFUSAL_WRITE_BYTES));
    if (!call_open_anew(c, to, head.type, &copy))
        return false;
    run->copies = true;
    collection_copy(&copy.collection, &old.collection);
    copy.expire_ms = record_expiry(source);
    return call_save(c, &copy, EVENT_NONE);
}

/* --- raw rows, for restores --- */

int call_node_get(struct call *c, const struct key *owner, struct slice name,
                  struct slice *ret_value)
{
    int st = rows_get(c->trees, owner, name, ret_value);
    if (st == ST_COLD)
        fail(run_of(c->trees), ST_COLD);
    return st;
}

bool call_may_write(struct call *c, uint64_t bytes)
{
    return may_write_bytes(run_of(c->trees), bytes);
}

void call_node_put(struct call *c, const struct key *owner, struct slice name, struct slice value)
{
    CHECK(run_of(c->trees)->wrote);
    if (!in_cluster(c)) /* writing a head upgrades too, but tree nodes may come first */
        shard_upgrade_directory(c->shard);
    struct key place = *owner;
    if (PLANTED(nodes_restored_by_name) && name.len == NODES_KEY_BYTES)
        place.partition = key_make(name, 0, c->node->partitions, c->node->hash_seed).partition;
    rows_put(c->trees, &place, name, value);
}

/* --- running a handler --- */

static const char *way_out(const struct call *c)
{
    switch (c->command->does) {
    case DO_rename:
    case DO_renamenx:
        return "Give both keys the same hash tag, as in {a}old and {a}new: then nothing is copied";
    case DO_dump:
    case DO_restore:
        return "Use torc export and torc import";
    case DO_copy:
    case DO_move:
        return "Copy the elements in several steps";
    case DO_sort:
    case DO_sort_ro:
        return "Keep the elements in a sorted set, and read it by ZRANGE";
    default:
        if (c->command->group == GROUP_ETCD)
            return "Use a smaller range of keys";
        if (c->command->group == GROUP_GEO)
            return "Use a smaller area or fewer members, or COUNT with ANY";
        if (c->key_count > 1)
            return "Use fewer or smaller keys, or smaller ranges or counts";
        return "Use smaller ranges or counts, or HSCAN, SSCAN or ZSCAN";
    }
}

static void reply_limit(struct call *c, enum refusal_kind limit, const char *no_room)
{
    switch (limit) {
    case REFUSAL_TIME:
        call_refuse(c, limit,
                    "ERR The command ran for longer than %" PRIu64
                    " ms (script-time-max), and has changed nothing. %s",
                    call_time_ns_max(c) / 1000000, way_out(c));
        break;
    case REFUSAL_REPLY_BYTES:
        if (call_reply_bytes_max(c) >> 20 < REPLY_MEBIBYTES_MAX) {
            call_refuse(c, limit, LARGE_REPLY_TEXT, (unsigned)(call_reply_bytes_max(c) >> 20));
            break;
        }
        call_refuse(
            c, limit,
            "ERR The reply would be longer than %u MiB, so the command has changed nothing. %s",
            REPLY_MEBIBYTES_MAX, way_out(c));
        break;
    case REFUSAL_SORT_BYTES:
        call_refuse(c, limit,
                    "ERR The command would sort more than %u MiB%s, and has changed nothing. %s",
                    (unsigned)(shares_limit(c->node, SHARE_SORTED) >> 20),
                    shares_is_lowered(c->node, SHARE_SORTED) ? CALL_MEMORY_NOTE : "", way_out(c));
        break;
    case REFUSAL_SORT_KEYS:
        call_refuse(
            c, limit,
            "ERR The patterns name more than %u keys, so the command has changed nothing. %s",
            REACHED_KEYS_MAX, way_out(c));
        break;
    case REFUSAL_WRITE_BYTES:
        call_refuse(c, limit,
                    "ERR The command would write more than %" PRIu64
                    " MiB%s, and has changed nothing. %s",
                    write_bytes_max(c) >> 20,
                    in_cluster(c) ? " (cluster-command-bytes-max)"
                                  : call_write_limit_note(write_bytes_max(c)),
                    way_out(c));
        break;
    case REFUSAL_KEYSPACE_IDS:
        call_refuse(c, limit,
                    "ERR Flushes have used up the keyspace ids that collections need. Restore a "
                    "backup into a new node");
        break;
    default:
        CHECK(limit == REFUSAL_DISK);
        call_refuse(c, limit, "%s", no_room);
    }
}

static void reply_failure(struct call *c, const struct run *run)
{
    int st = run->rows.status;
    if (st == ST_LIMIT) {
        reply_limit(c, run->limit, run->no_room);
    } else if (st == ST_RANGE) {
        call_refuse(
            c, REFUSAL_ELEMENT_BYTES,
            "ERR An element of a collection can be at most %u MiB long. Store it as a string",
            (unsigned)(ELEMENT_BYTES_MAX >> 20));
    } else {
        reply_unreadable(c, st, &run->failed_key, run->rows.failed_node);
    }
}

static void run_handler(struct call *c)
{
    struct run run = {.rows = {.ops = &rows_ops}, .call = c, .reply_start = c->reply->written};
    struct call_counts counts = call_counts(c);
    struct reply_mark mark = reply_mark(c->reply);
    size_t noted = notices_mark(c->notices);
    unsigned errors = c->errors;
    bool exceeded = c->reply->exceeded;

    run.rows.ahead = c->place != NULL ? c->place->ahead : NULL;
    c->trees = &run.rows;
    c->command->wrapped(c);
    c->trees = NULL;
    if (c->shard->deferring)
        deferred_trim(c->shard);

    if (run.opened && !run.wrote && reply_is_too_long(&run))
        fail(&run, exceed(&run, REFUSAL_REPLY_BYTES));
    if (run.timed && spent_ns(c) != NULL)
        *spent_ns(c) += run.took_ns;
    if (likely(run.rows.status == 0))
        return;
    CHECK(!run.wrote);
    reply_truncate(c->reply, mark);
    c->reply->exceeded = exceeded;
    c->errors = errors;
    notices_cut(c->notices, noted);
    if (run.limit == REFUSAL_TIME) /* overrides ST_COLD, or reruns might never end */
        run.rows.status = ST_LIMIT;
    bool waits =
        c->short_of_memory && run.rows.status == ST_LIMIT && run.limit == REFUSAL_REPLY_BYTES;
    if (run.rows.status != ST_COLD && c->status == 0 && !waits) {
        reply_failure(c, &run);
        return;
    }
    c->status = waits ? ST_LIMIT : run.lacks_shards ? ST_AGAIN : ST_COLD;
    call_counts_undo(c, counts);
}

/* A command of a rehearsed EXEC has no time limit, and an earlier script may have written different
 * rows than in the rehearsal. So the reply size limit must apply even if the client's queue is
 * muted or would drop values. */
static void run_rehearsed(struct call *c)
{
    struct reply *reply = c->reply;
    const struct reply before = *reply;
    struct reply_mark mark = reply_mark(reply);
    reply->muted = false;
    reply->pending_max = 0;
    run_handler(c);
    bool over =
        !before.muted && before.pending_max > 0 && reply_pending(reply) > before.pending_max;
    if (before.muted || over)
        reply_truncate(reply, mark);
    reply->muted = before.muted;
    reply->pending_max = before.pending_max;
    reply->exceeded = before.exceeded || over;
}

void call_collection_run(struct call *c)
{
    (is_rehearsed(c) ? run_rehearsed : run_handler)(c);
}
