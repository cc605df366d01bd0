/* The node's map of keyspaces: lookups and changes. */
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/planted.h"
#include "base/status.h"
#include "node/hits.h"
#include "node/node_private.h"

uint32_t node_incarnation_of(const struct node *node, uint32_t keyspace)
{
    return row_keyspace_is_nodes(keyspace) && node_has_trees(node) ? keyspace - ROW_KEYSPACE_NODES
                                                                   : keyspace;
}

bool node_ids_left(const struct node *node, unsigned count)
{
    uint32_t end = node_has_trees(node) ? ROW_KEYSPACE_IDS : ROW_KEYSPACE_OWN_FIRST;
    return (uint64_t)node->keyspaces.next_id + count <= end;
}

/* A seqlock read, since compaction calls this while the map changes. True lets compaction delete
 * rows for good, so an inconsistent read returns false. Compaction will ask again. */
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

/* The map lacks the next incarnation of a spreading home: only cluster_state_dropped() spares it.
 */
bool node_keyspace_dropped(const struct node *node, uint32_t keyspace)
{
    return map_lacks(&node->keyspaces, node_incarnation_of(node, keyspace));
}

bool node_keyspace_gone(const struct node *node, uint32_t keyspace)
{
    if (PLANTED(nodes_dropped_never) && row_keyspace_is_nodes(keyspace))
        return false;
    return map_lacks(&node->keyspaces_durable, node_incarnation_of(node, keyspace));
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

bool node_keyspaces_have_numbers(const struct node_keyspaces *k)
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

void node_begin_with_homes(struct node *node)
{
    for (unsigned db = 0; db < NODE_DBS; db++)
        __atomic_store_n(&node->keyspaces.home[db], node_home_choose(node), __ATOMIC_RELAXED);
}

/* Installs a new map. Other threads may be reading it, so it is stored field by field, with the
 * version last. */
void node_keyspaces_install(struct node_keyspaces *to, const struct node_keyspaces *k)
{
    uint64_t sequence = to->sequence;
    __atomic_store_n(&to->sequence, sequence + 1, __ATOMIC_RELAXED);
    /* Release order: a reader that sees any of these stores also sees the odd sequence. */
    __atomic_store_n(&to->next_id, k->next_id, __ATOMIC_RELEASE);
    to->histories = 0;
    uint64_t limited = 0;
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        __atomic_store_n(&to->id[db], k->id[db], __ATOMIC_RELEASE);
        __atomic_store_n(&to->history[db], k->history[db], __ATOMIC_RELEASE);
        to->histories |= (uint64_t)(k->history[db] != 0) << db;
        limited |= (uint64_t)(k->limit[db].bytes != 0) << db;
        __atomic_store_n(&to->home[db], k->home[db], __ATOMIC_RELAXED);
    }
    __atomic_store_n(&to->limited, limited, __ATOMIC_RELAXED);
    /* read only by a shard's holder, or by a thread that a hold stops */
    memcpy(to->born, k->born, sizeof(to->born));
    memcpy(to->ttl_ms, k->ttl_ms, sizeof(to->ttl_ms));
    memcpy(to->history_seconds, k->history_seconds, sizeof(to->history_seconds));
    memcpy(to->limit, k->limit, sizeof(to->limit));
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
        node_keyspaces_install(durable, pending);
}

/* Drops the rows of ended histories. No command's result depends on them, so even a cluster drops
 * them at once. Ids from `next_id` on are newer than the map, and are kept. */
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

/* Drops from the engines the incarnations that are in `before` but no longer in the map. */
void node_keyspaces_drop_old(struct node *node, const struct node_keyspaces *before)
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

/* A keyspace's counters end with it, and that of refusals also with its limit. */
static void counters_drop_old(struct node *node, const struct node_keyspaces *before)
{
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        bool replaced = node->keyspaces.born[db] != before->born[db];
        if (replaced)
            hits_reset(node, db);
        if (replaced || node->keyspaces.limit[db].bytes == 0)
            __atomic_store_n(&node->size_refusals[db], 0, __ATOMIC_RELAXED);
    }
}

static void keyspaces_change(struct node *node, struct shard *s, struct node_keyspaces *k)
{
    struct node_keyspaces before = node->keyspaces;
    k->version++;
    node_keyspaces_install(&node->keyspaces, k);
    BUFFER_AUTO struct buffer encoded = {0};
    node_keyspaces_encode_map(node, &encoded);
    if (node_has_homes(node) || node_keyspaces_have_numbers(k))
        shard_upgrade_directory(s);
    shard_log_meta(s, buffer_slice(&encoded));
    node_keyspaces_drop_old(node, &before);
    counters_drop_old(node, &before);
    /* Later reads show the change, so their replies must wait until it is committed. */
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

void node_flush_all(struct node *node, struct shard *s, uint64_t spared_dbs)
{
    struct node_keyspaces k = node->keyspaces;
    for (unsigned db = 0; db < NODE_SPACES; db++)
        if (k.id[db] != NODE_SPACE_NONE && !(spared_dbs >> db & 1))
            k.id[db] = k.next_id++;
    keyspaces_change(node, s, &k);
}

bool node_may_swap(const struct node *node, unsigned a, unsigned b)
{
    const struct node_keyspaces *k = &node->keyspaces;
    return (k->history[a] | k->history[b]) == 0 && size_limit_equal(k->limit[a], k->limit[b]);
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
    if (k.next_id <= NODE_DBS) /* a future cluster needs the lower ids for the numbered keyspaces */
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

void node_space_limit(struct node *node, struct shard *s, unsigned db, struct size_limit limit)
{
    CHECK(db < NODE_SPACES && node_space_there(node, db));
    CHECK(size_limit_valid(limit));
    struct node_keyspaces k = node->keyspaces;
    k.limit[db] = limit;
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
    k.limit[db] = (struct size_limit){0};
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
    node_keyspaces_install(&node->keyspaces, &k);
    histories_drop_old(node, &before, to->next_id);
    counters_drop_old(node, &before);
}
