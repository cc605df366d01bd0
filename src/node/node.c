#include "node/node.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "node/log_splice.h"
#include "ring/map.h"

#define KEYSPACES_FORMAT          5
#define KEYSPACES_FORMAT_GIVEN    4
#define KEYSPACES_FORMAT_HOMES    3
#define KEYSPACES_FORMAT_HOMELESS 2
#define KEYSPACES_FORMAT_NUMBERS  1 /* none but the numbers' keyspaces, without TTLs */
#define KEYSPACES_HEADER_BYTES    (1 + 8 + 4 + 1)
#define SPACE_HEADER_BYTES        (1 + 4 + 4 + 8 + 1)
/* While replaying, engines get a turn after so many records. */
#define REPLAY_TURN_RECORDS 256

int node_create(const struct node_options *options, struct node **ret_node)
{
    if (options->shards == 0 || options->shards > NODE_SHARDS_MAX ||
        !slot_partitions_valid(options->partitions) || options->partitions < options->shards)
        return ST_INVALID;
    struct node *node = mem_zalloc(sizeof(*node));
    node->settings = options->settings;
    node->shards = options->shards;
    node->partitions = options->partitions;
    node->places =
        slot_place(slot_layers(options->partitions, RING_LAYERS_MAX), 0, options->partitions);
    node->leader_hints = mem_zalloc(node->places * sizeof(*node->leader_hints));
    node->parts = mem_zalloc(node->places * sizeof(*node->parts));
    node->durable = options->durable;
    node->upgraded = options->upgraded;
    node->commit_on_sync = options->commit_on_sync;
    node->hash_seed = options->hash_seed;
    node->actor = options->actor;
    node->hlc_floor = options->hlc_floor;
    node->clock_kept = options->clock_kept;
    node->grow_bytes = node->grow_lsn = UINT64_MAX;
    node->hlc_reserved = ~UINT64_C(0);
    node->start_wall_ms = options->now_ms;
    node->last_save_ms = options->now_ms;
    node->keyspaces.version = 1;
    for (unsigned db = 0; db < NODE_DBS; db++)
        node->keyspaces.id[db] = db;
    for (unsigned db = NODE_DBS; db < NODE_SPACES; db++)
        node->keyspaces.id[db] = NODE_SPACE_NONE;
    node->keyspaces.next_id = NODE_DBS;
    node->keyspaces_durable = node->keyspaces_pending = node->keyspaces;
    *ret_node = node;
    return 0;
}

void node_free(struct node *node)
{
    if (node == NULL)
        return;
    buffer_free(&node->plain_row); /* where the replay has failed */
    free(node->leader_hints);
    free(node->parts);
    free(node);
}

/* --- keyspaces --- */

static uint32_t incarnation_of(const struct node *node, uint32_t keyspace)
{
    return row_keyspace_is_nodes(keyspace) && node_has_trees(node) ? keyspace - ROW_KEYSPACE_NODES
                                                                   : keyspace;
}

bool node_ids_left(const struct node *node, unsigned count)
{
    uint32_t end = node_has_trees(node) ? ROW_KEYSPACE_IDS : ROW_KEYSPACE_OWN_FIRST;
    return (uint64_t)node->keyspaces.next_id + count <= end;
}

/* Compaction asks while the map changes. "Dropped" lets it forget rows for good, so what was not
 * seen at one moment is not dropped: it will ask again. */
static bool map_lacks(const struct node_keyspaces *k, uint32_t keyspace)
{
    uint64_t sequence = __atomic_load_n(&k->sequence, __ATOMIC_ACQUIRE);
    if (sequence % 2 != 0 || keyspace >= __atomic_load_n(&k->next_id, __ATOMIC_ACQUIRE))
        return false;
    for (unsigned db = 0; db < NODE_SPACES; db++)
        if (__atomic_load_n(&k->id[db], __ATOMIC_ACQUIRE) == keyspace ||
            (keyspace != 0 && __atomic_load_n(&k->history[db], __ATOMIC_ACQUIRE) == keyspace))
            return false;
    return __atomic_load_n(&k->sequence, __ATOMIC_RELAXED) == sequence;
}

bool node_keyspace_dropped(const struct node *node, uint32_t keyspace)
{
    return map_lacks(&node->keyspaces, incarnation_of(node, keyspace));
}

bool node_keyspace_gone(const struct node *node, uint32_t keyspace)
{
    if (PLANTED(nodes_dropped_never) && row_keyspace_is_nodes(keyspace))
        return false;
    return map_lacks(&node->keyspaces_durable, incarnation_of(node, keyspace));
}

bool node_space_name_ok(struct slice name)
{
    if (name.len == 0 || name.len > NODE_SPACE_NAME_BYTES_MAX)
        return false;
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.data[i];
        if (!((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
              c == '.' || c == '_' || c == ':' || c == '-'))
            return false;
    }
    return true;
}

const char *node_space_name(const struct node *node, unsigned db, char number[4])
{
    if (db >= NODE_DBS)
        return node->keyspaces.name[db];
    snprintf(number, 4, "%u", db % NODE_DBS);
    return number;
}

int node_space_find(const struct node *node, struct slice name)
{
    char number[4];
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        if (node_space_there(node, db) &&
            slice_equal(slice_str(node_space_name(node, db, number)), name))
            return (int)db;
    }
    return -1;
}

int node_space_numbered(const struct node *node, unsigned number)
{
    CHECK(number != 0);
    for (unsigned db = NODE_DBS; db < NODE_SPACES; db++)
        if (node->keyspaces.number[db] == number)
            return (int)db;
    return -1;
}

const char *node_space_label(const struct node *node, unsigned db, char number[NODE_NUMBER_BYTES])
{
    if (node->keyspaces.number[db] == 0)
        return node_space_name(node, db, number);
    snprintf(number, NODE_NUMBER_BYTES, "%u", node->keyspaces.number[db]);
    return number;
}

static bool has_given_numbers(const struct node_keyspaces *k)
{
    for (unsigned db = NODE_DBS; db < NODE_SPACES; db++)
        if (k->number[db] != 0)
            return true;
    return false;
}

bool node_has_homes(const struct node *node)
{
    for (unsigned db = 0; db < NODE_SPACES; db++)
        if (node_home(node, db) != SLOT_NO_HOME)
            return true;
    return false;
}

/* Homes get different partitions while there are enough, so that a cluster can spread them. */
uint16_t node_home_choose(const struct node *node)
{
    unsigned best = 0, best_load = UINT_MAX;
    for (unsigned p = 0; p < node->partitions && best_load > 0; p++) {
        unsigned load = 0;
        for (unsigned db = 0; db < NODE_SPACES; db++) {
            uint16_t home = node_home(node, db);
            if (home != SLOT_NO_HOME && node_shard_index(node, slot_home_partition(home)) ==
                                            node_shard_index(node, (uint16_t)p))
                load += NODE_SPACES + (home == slot_home(p));
        }
        if (load < best_load) {
            best = p;
            best_load = load;
        }
    }
    return slot_home(best);
}

static bool space_told(const struct node_keyspaces *k, unsigned db)
{
    return db < NODE_DBS ? k->ttl_ms[db] != 0 || k->home[db] != SLOT_NO_HOME || k->history[db] != 0
                         : k->id[db] != NODE_SPACE_NONE;
}

void node_keyspaces_encode(const struct node *node, struct buffer *out)
{
    const struct node_keyspaces *k = &node->keyspaces;
    uint32_t next_id = k->next_id; /* of a cluster's, ids may have come before it (route/reach.c) */
    unsigned told = 0;
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        told += space_told(k, db);
        if (k->id[db] != NODE_SPACE_NONE && k->id[db] >= next_id)
            next_id = k->id[db] + 1;
    }
    uint8_t format = k->histories != 0      ? KEYSPACES_FORMAT
                     : has_given_numbers(k) ? KEYSPACES_FORMAT_GIVEN
                     : node_has_homes(node) ? KEYSPACES_FORMAT_HOMES
                     : told > 0             ? KEYSPACES_FORMAT_HOMELESS
                                            : KEYSPACES_FORMAT_NUMBERS;
    buffer_append_u8(out, format);
    buffer_append_u64(out, k->version);
    buffer_append_u32(out, next_id);
    buffer_append_u8(out, NODE_DBS);
    for (unsigned db = 0; db < NODE_DBS; db++)
        buffer_append_u32(out, k->id[db]);
    if (told > 0)
        buffer_append_u8(out, (uint8_t)told);
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        if (!space_told(k, db))
            continue;
        buffer_append_u8(out, (uint8_t)db);
        buffer_append_u32(out, k->id[db]);
        buffer_append_u32(out, k->born[db]);
        buffer_append_u64(out, k->ttl_ms[db]);
        buffer_append_u8(out, (uint8_t)strlen(k->name[db]));
        buffer_append_str(out, k->name[db]);
        if (format >= KEYSPACES_FORMAT_HOMES)
            buffer_append_u16(out, k->home[db]);
        if (format >= KEYSPACES_FORMAT_GIVEN)
            buffer_append_u16(out, k->number[db]);
        if (format == KEYSPACES_FORMAT) {
            buffer_append_u32(out, k->history[db]);
            buffer_append_u32(out, k->history_seconds[db]);
        }
    }
}

/* Those that are told of beside the numbers' ids. false: it is no map. */
static bool spaces_decode(struct slice left, unsigned format, struct node_keyspaces *k)
{
    bool homes = format >= KEYSPACES_FORMAT_HOMES, numbers = format >= KEYSPACES_FORMAT_GIVEN;
    bool histories = format == KEYSPACES_FORMAT;
    size_t tail_bytes = sizeof(uint16_t) * (homes + numbers) + 2 * sizeof(uint32_t) * histories;
    if (left.len == 0)
        return false;
    unsigned told = left.data[0];
    left = slice_make(left.data + 1, left.len - 1);
    for (; told > 0; told--) {
        if (left.len < SPACE_HEADER_BYTES)
            return false;
        unsigned db = left.data[0];
        uint32_t id = bytes_get_u32(left.data + 1);
        size_t len = left.data[SPACE_HEADER_BYTES - 1];
        struct slice name = slice_make(left.data + SPACE_HEADER_BYTES, len);
        if (db >= NODE_SPACES || left.len - SPACE_HEADER_BYTES < len + tail_bytes ||
            (db < NODE_DBS ? len != 0 || id != k->id[db]
                           : k->id[db] != NODE_SPACE_NONE || !node_space_name_ok(name)))
            return false;
        k->id[db] = id;
        k->born[db] = bytes_get_u32(left.data + 5);
        k->ttl_ms[db] = bytes_get_u64(left.data + 9);
        memcpy(k->name[db], name.data, len);
        k->home[db] = homes ? bytes_get_u16(name.data + len) : SLOT_NO_HOME;
        k->number[db] = numbers ? bytes_get_u16(name.data + len + sizeof(uint16_t)) : 0;
        if (k->number[db] != 0 &&
            (db < NODE_DBS || k->number[db] < NODE_DBS || k->number[db] > NODE_NUMBER_MAX))
            return false;
        len += tail_bytes;
        k->history[db] = histories ? bytes_get_u32(name.data + len - 8) : 0;
        k->history_seconds[db] = histories ? bytes_get_u32(name.data + len - 4) : 0;
        if ((k->history[db] == 0) != (k->history_seconds[db] == 0) || k->history[db] >= k->next_id)
            return false;
        left = slice_make(name.data + len, left.len - SPACE_HEADER_BYTES - len);
    }
    return left.len == 0;
}

static int keyspaces_decode(const struct node *node, struct slice stored,
                            struct node_keyspaces *ret_keyspaces)
{
    if (stored.len < 1)
        return ST_CORRUPT;
    unsigned format = stored.data[0];
    if (format < KEYSPACES_FORMAT_NUMBERS || format > KEYSPACES_FORMAT)
        return ST_VERSION;
    size_t numbers = KEYSPACES_HEADER_BYTES + NODE_DBS * 4;
    if (stored.len < numbers || stored.data[13] != NODE_DBS)
        return ST_CORRUPT;
    struct node_keyspaces k = {
        .version = bytes_get_u64(stored.data + 1),
        .next_id = bytes_get_u32(stored.data + 9),
    };
    for (unsigned db = 0; db < NODE_SPACES; db++)
        k.id[db] = db < NODE_DBS ? bytes_get_u32(stored.data + KEYSPACES_HEADER_BYTES + db * 4)
                                 : NODE_SPACE_NONE;
    struct slice rest = slice_make(stored.data + numbers, stored.len - numbers);
    if (format == KEYSPACES_FORMAT_NUMBERS ? rest.len != 0 : !spaces_decode(rest, format, &k))
        return ST_CORRUPT;
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        if (db >= NODE_DBS && k.id[db] == NODE_SPACE_NONE)
            continue;
        if (!slot_home_valid(k.home[db], node->partitions))
            return ST_CORRUPT;
        if (k.id[db] >= k.next_id) /* as an earlier build stored some of clusters */
            k.next_id = k.id[db] + 1;
        for (unsigned other = 0; other < db; other++)
            if (k.id[other] == k.id[db] || (k.number[db] != 0 && k.number[other] == k.number[db]))
                return ST_CORRUPT;
    }
    *ret_keyspaces = k;
    return 0;
}

/* Puts a new map into force: other threads may be looking ahead, so field by field, version last.
 */
static void keyspaces_install(struct node_keyspaces *to, const struct node_keyspaces *k)
{
    uint64_t sequence = to->sequence;
    __atomic_store_n(&to->sequence, sequence + 1, __ATOMIC_RELAXED);
    /* Release: who sees one of these sees the odd sequence too. */
    __atomic_store_n(&to->next_id, k->next_id, __ATOMIC_RELEASE);
    to->histories = 0;
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        __atomic_store_n(&to->id[db], k->id[db], __ATOMIC_RELEASE);
        __atomic_store_n(&to->history[db], k->history[db], __ATOMIC_RELEASE);
        to->histories |= (uint64_t)(k->history[db] != 0) << db;
        __atomic_store_n(&to->home[db], k->home[db], __ATOMIC_RELAXED);
    }
    memcpy(to->born, k->born, sizeof(to->born)); /* read by who holds a shard, or may be held */
    memcpy(to->ttl_ms, k->ttl_ms, sizeof(to->ttl_ms));
    memcpy(to->history_seconds, k->history_seconds, sizeof(to->history_seconds));
    memcpy(to->number, k->number, sizeof(to->number));
    memcpy(to->name, k->name, sizeof(to->name));
    __atomic_store_n(&to->sequence, sequence + 2, __ATOMIC_RELEASE);
    __atomic_store_n(&to->version, k->version, __ATOMIC_RELEASE);
}

void node_keyspaces_turn(struct node *node, uint64_t lsn, uint64_t synced_lsn)
{
    struct node_keyspaces *durable = &node->keyspaces_durable, *pending = &node->keyspaces_pending;
    if (likely(node->keyspaces.version == durable->version))
        return;
    if (pending->version == durable->version) {
        *pending = node->keyspaces;
        node->keyspaces_pending_lsn = lsn;
    }
    if (synced_lsn >= node->keyspaces_pending_lsn)
        keyspaces_install(durable, pending);
}

/* No command's result depends on the rows of a history, so in a cluster too they go at once.
 * Ids from `next_id` on are newer than the map, which therefore says nothing about them. */
static void histories_drop_old(struct node *node, const struct node_keyspaces *before,
                               uint32_t next_id)
{
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        uint32_t id = before->history[db];
        bool ended = id != 0 && id < next_id && id != node->keyspaces.history[db];
        for (unsigned i = 0; ended && i < node->shards; i++)
            engine_drop_keyspace(node->shard[i]->engine, id + ROW_KEYSPACE_NODES);
    }
}

/* Engines forget the incarnations that `before` had and the map has no more. */
static void keyspaces_drop_old(struct node *node, const struct node_keyspaces *before)
{
    histories_drop_old(node, before, node->keyspaces.next_id);
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        if (before->id[db] == NODE_SPACE_NONE || !node_keyspace_dropped(node, before->id[db]))
            continue;
        for (unsigned i = 0; i < node->shards; i++) {
            engine_drop_keyspace(node->shard[i]->engine, before->id[db]);
            if (node_has_trees(node) && !PLANTED(nodes_outlive_flush))
                engine_drop_keyspace(node->shard[i]->engine, before->id[db] + ROW_KEYSPACE_NODES);
        }
    }
}

static void keyspaces_change(struct node *node, struct shard *s, struct node_keyspaces *k)
{
    struct node_keyspaces before = node->keyspaces;
    k->version++;
    keyspaces_install(&node->keyspaces, k);
    BUFFER_AUTO struct buffer encoded = {0};
    node_keyspaces_encode(node, &encoded);
    if (node_has_homes(node) || has_given_numbers(k))
        shard_upgrade_directory(s);
    shard_log_meta(s, buffer_slice(&encoded));
    keyspaces_drop_old(node, &before);
    /* What is read from now on shows the change: it waits until that is committed. */
    for (unsigned partition = 0; partition < node->partitions; partition++) {
        struct shard *owner = node->shard[node_shard_index(node, (uint16_t)partition)];
        engine_partition(owner->engine, (uint16_t)partition)->last_write_turn = owner->turn;
    }
}

void node_space_rehome(struct node *node, struct shard *s, unsigned db, uint16_t home)
{
    CHECK(db < NODE_SPACES && node_space_there(node, db));
    CHECK(slot_home_valid(home, node->partitions));
    struct node_keyspaces k = node->keyspaces;
    k.id[db] = k.next_id++;
    k.home[db] = home;
    keyspaces_change(node, s, &k);
}

void node_flush_db(struct node *node, struct shard *s, unsigned db)
{
    node_space_rehome(node, s, db, node_home(node, db));
}

void node_flush_all(struct node *node, struct shard *s)
{
    struct node_keyspaces k = node->keyspaces;
    for (unsigned db = 0; db < NODE_SPACES; db++)
        if (k.id[db] != NODE_SPACE_NONE)
            k.id[db] = k.next_id++;
    keyspaces_change(node, s, &k);
}

void node_swap_db(struct node *node, struct shard *s, unsigned a, unsigned b)
{
    CHECK(a < NODE_SPACES && node_space_there(node, a));
    CHECK(b < NODE_SPACES && node_space_there(node, b));
    struct node_keyspaces k = node->keyspaces;
    k.id[a] = node->keyspaces.id[b];
    k.id[b] = node->keyspaces.id[a];
    k.home[a] = node->keyspaces.home[b];
    k.home[b] = node->keyspaces.home[a];
    keyspaces_change(node, s, &k);
}

int node_space_create(struct node *node, struct shard *s, struct slice name, uint64_t ttl_ms,
                      uint16_t home, uint16_t number)
{
    CHECK(node_space_name_ok(name) && node_space_find(node, name) < 0);
    CHECK(number == 0 || node_space_numbered(node, number) < 0);
    struct node_keyspaces k = node->keyspaces;
    unsigned db = NODE_DBS;
    while (db < NODE_SPACES && k.id[db] != NODE_SPACE_NONE)
        db++;
    if (db == NODE_SPACES)
        return ST_LIMIT;
    if (k.next_id <= NODE_DBS) /* a cluster that begins with them has lower ids for the numbers */
        k.next_id = NODE_DBS + 1;
    k.id[db] = k.born[db] = k.next_id++;
    k.ttl_ms[db] = ttl_ms;
    k.home[db] = home;
    k.number[db] = number;
    memset(k.name[db], 0, sizeof(k.name[db]));
    memcpy(k.name[db], name.data, name.len);
    keyspaces_change(node, s, &k);
    return 0;
}

void node_space_renumber(struct node *node, struct shard *s, unsigned db, uint16_t number)
{
    CHECK(db >= NODE_DBS && db < NODE_SPACES && node_space_there(node, db));
    struct node_keyspaces k = node->keyspaces;
    CHECK(number == 0 || number == k.number[db] || node_space_numbered(node, number) < 0);
    k.number[db] = number;
    keyspaces_change(node, s, &k);
}

void node_space_ttl(struct node *node, struct shard *s, unsigned db, uint64_t ttl_ms)
{
    CHECK(db < NODE_SPACES && node_space_there(node, db));
    struct node_keyspaces k = node->keyspaces;
    k.ttl_ms[db] = ttl_ms;
    keyspaces_change(node, s, &k);
}

void node_space_history(struct node *node, struct shard *s, unsigned db, uint32_t seconds)
{
    CHECK(db < NODE_SPACES && node_space_there(node, db));
    struct node_keyspaces k = node->keyspaces;
    if (seconds == 0)
        k.history[db] = 0;
    else if (k.history[db] == 0)
        k.history[db] = k.next_id++;
    k.history_seconds[db] = seconds;
    shard_upgrade_directory(s);
    keyspaces_change(node, s, &k);
}

void node_space_drop(struct node *node, struct shard *s, unsigned db)
{
    CHECK(db >= NODE_DBS && db < NODE_SPACES && node_space_there(node, db));
    struct node_keyspaces k = node->keyspaces;
    k.id[db] = NODE_SPACE_NONE;
    k.born[db] = 0;
    k.number[db] = 0;
    k.history[db] = k.history_seconds[db] = 0;
    k.home[db] = SLOT_NO_HOME;
    k.ttl_ms[db] = 0;
    memset(k.name[db], 0, sizeof(k.name[db]));
    keyspaces_change(node, s, &k);
}

void node_keyspaces_follow(struct node *node, const struct node_keyspaces *to)
{
    struct node_keyspaces k = *to, before = node->keyspaces;
    k.version = node->keyspaces.version + 1;
    k.next_id = node->keyspaces.next_id;
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        if (k.id[db] != NODE_SPACE_NONE && k.id[db] >= k.next_id)
            k.next_id = k.id[db] + 1;
        if (k.history[db] >= k.next_id)
            k.next_id = k.history[db] + 1;
    }
    keyspaces_install(&node->keyspaces, &k);
    histories_drop_old(node, &before, to->next_id);
}

/* --- recovery --- */

int node_load_meta(struct node *node, struct slice stored)
{
    struct node_keyspaces k;
    int st = keyspaces_decode(node, stored, &k);
    if (st < 0)
        return st;
    keyspaces_install(&node->keyspaces, &k);
    keyspaces_install(&node->keyspaces_durable, &k);
    node->keyspaces_pending = node->keyspaces_durable;
    node->keyspaces_stored_version = k.version;
    return 0;
}

static int replay_meta(struct node *node, struct slice payload)
{
    struct node_keyspaces k;
    int st = keyspaces_decode(node, payload, &k);
    if (st < 0)
        return st;
    if (k.version <= node->keyspaces.version)
        return 0; /* the cold tier had it already */
    struct node_keyspaces before = node->keyspaces;
    keyspaces_install(&node->keyspaces, &k);
    keyspaces_drop_old(node, &before);
    return 0;
}

/* The cluster log's partition has a row of this node's own as long as it has no replica of the log
 * (cluster/cluster_machine.c). When it gets one, the row goes, and indexes begin anew: those of the
 * plain writes say nothing then. So the last of them waits for the end of the replay, or for the
 * first record of a replica. */
static int replay_plain(struct node *node, const struct record_op *op)
{
    buffer_clear(&node->plain_row);
    record_op_encode(&node->plain_row, op);
    return 0;
}

static void plain_end(struct node *node)
{
    struct slice bytes = buffer_slice(&node->plain_row);
    struct record_op op;
    if (bytes.len > 0 && record_op_decode(&bytes, &op) == 0) {
        struct engine *e = node->shard[node_shard_index(node, op.key.partition)]->engine;
        struct engine_partition *p = engine_partition(e, op.key.partition);
        if (op.index > p->index) {
            p->index = op.index;
            p->actor = op.record.actor;
            p->counter = op.record.counter;
            op.key.hash = key_hash(node->hash_seed, op.key.keyspace, op.key.bytes);
            engine_put(e, &op.key, &op.record);
        }
    }
    buffer_free(&node->plain_row);
}

/* Rows of this keyspace were found at the start. */
static void keyspace_found(struct node *node, int64_t keyspace)
{
    if (keyspace < 0 || keyspace >= ROW_KEYSPACE_OWN_FIRST)
        return;
    int64_t id = PLANTED(nodes_raise_next_id) ? keyspace : incarnation_of(node, (uint32_t)keyspace);
    if (id > node->keyspace_replayed)
        node->keyspace_replayed = id;
}

static int replay_operation(struct node *node, struct record_op *op)
{
    if (op->key.partition >= node->places)
        return ST_CORRUPT;
    if (op->key.partition == node->partitions)
        return replay_plain(node, op);
    struct shard *s = node->shard[node_shard_index(node, op->key.partition)];
    struct engine_partition *p = engine_partition(s->engine, op->key.partition);
    if (unlikely(op->key.keyspace == ROW_KEYSPACE_REPLICA ||
                 engine_keeps_deleted(s->engine, op->key.partition)) &&
        node->groups[s->id] != NULL)
        node->quorums_replay(node->groups[s->id], op);
    if (op->index <= p->index)
        return 0; /* flushed before the crash */
    p->index = op->index;
    p->actor = op->record.actor;
    p->counter = op->record.counter;
    /* The map may know of a flush that some of a quorum keyspace's records outlive: its replica has
     * yet to move them (replica/replica_flushed.c). The rest goes once the shards have their view:
     * the start takes as long as if nothing had been flushed. */
    if (node_keyspace_dropped(node, op->key.keyspace) &&
        !engine_keeps_deleted(s->engine, op->key.partition))
        return 0;
    keyspace_found(node, op->key.keyspace);
    uint16_t place = op->key.partition;
    if (op->key.keyspace == ROW_KEYSPACE_REPLICA)
        engine_keep_deleted(s->engine, place, 0); /* the cluster's state is not known yet */
    op->key = key_make(op->key.bytes, op->key.keyspace, node->partitions, node->hash_seed);
    op->key.partition = place;
    if (unlikely(op->record.flags & RECORD_SPLICE))
        return log_splice_replay(s->engine, op);
    engine_put(s->engine, &op->key, &op->record);
    return 0;
}

static int replay_group(struct node *node, const struct log_record *record)
{
    if (record->group >= node->places)
        return ST_CORRUPT;
    if (record->group == node->partitions)
        buffer_clear(&node->plain_row);
    struct groups *groups = node->groups[node_shard_index(node, (uint16_t)record->group)];
    return groups == NULL ? ST_VERSION : node->groups_replay(groups, record);
}

void node_replay_coming(const struct node *node, const struct log_record *record)
{
    struct slice payload = record->payload;
    struct record_op op;
    if (record->type != LOG_WRITE || record_op_decode_logged(&payload, &op) != 0)
        return;
    const struct shard *s = node->shard[node_shard_index(node, op.key.partition)];
    engine_prefetch(s->engine, key_hash(node->hash_seed, op.key.keyspace, op.key.bytes));
}

int node_replay(struct node *node, uint64_t lsn, const struct log_record *record)
{
    if (record->type == LOG_META)
        return replay_meta(node, record->payload);
    if (record->type == LOG_ENTRY || record->type == LOG_HARDSTATE)
        return replay_group(node, record);
    if (record->type != LOG_WRITE)
        return ST_VERSION;
    struct slice payload = record->payload;
    for (;;) {
        struct record_op op;
        int st = record_op_decode_logged(&payload, &op);
        if (st == ST_NOTFOUND)
            break;
        if (st == 0)
            st = replay_operation(node, &op);
        if (st < 0 || PLANTED(single_replay_first_write))
            return st;
    }
    if (__atomic_add_fetch(&node->replayed, 1, __ATOMIC_RELAXED) % REPLAY_TURN_RECORDS == 0)
        for (unsigned i = 0; i < node->shards; i++)
            engine_turn(node->shard[i]->engine, lsn, node->shard[i]->now_ms);
    return 0;
}

/* After a loss that was accepted, rows may be there of keyspaces whose birth was in what was lost:
 * their ids are not given out again, and as they are in no map, their rows go. */
static void keyspaces_skip_used(struct node *node)
{
    struct node_keyspaces k = node->keyspaces;
    for (unsigned i = 0; i < node->shards; i++)
        for (unsigned half = 0; half < ENGINE_HALVES; half++)
            keyspace_found(node, engine_keyspace_highest(node->shard[i]->engine, half));
    if (node->keyspace_replayed < k.next_id)
        return;
    k.next_id = (uint32_t)node->keyspace_replayed + 1;
    keyspaces_install(&node->keyspaces, &k);
}

void node_recovered(struct node *node)
{
    plain_end(node);
    keyspaces_skip_used(node);
    for (unsigned i = 0; i < node->shards; i++)
        engine_warm(node->shard[i]->engine);
    keyspaces_install(&node->keyspaces_durable, &node->keyspaces);
    node->keyspaces_pending = node->keyspaces_durable;
    for (unsigned partition = 0; partition < node->partitions; partition++) {
        struct shard *s = node->shard[node_shard_index(node, (uint16_t)partition)];
        struct engine_partition *p = engine_partition(s->engine, (uint16_t)partition);
        if (node->actor != 0 && p->actor != node->actor && p->actor != NODE_ACTOR_GROUP) {
            p->actor = node->actor;
            p->counter = 0;
        }
        p->last_write_turn = 0;
    }
}

uint64_t node_writes(const struct node *node)
{
    uint64_t sum = 0;
    for (unsigned i = 0; i < node->shards; i++)
        sum += metrics_read(&node->shard[i]->writes);
    return sum;
}

void node_metrics(const struct node *node, struct shard_metrics *ret_sum)
{
    struct shard_metrics sum = {0};
    for (unsigned i = 0; i < node->shards; i++)
        metrics_sum(&sum, &node->metrics[i]);
    *ret_sum = sum;
}
