/* KEYSPACE CREATE, ALTER and DROP. A standalone node has its keyspaces in its map (node/node.h),
 * which changes while all shards are held. keyspace_cluster.c does the same in a cluster. */
#include "admin/keyspace_args.h"
#include "admin/keyspace_cluster.h"
#include "admin/keyspace_limit.h"
#include "base/number.h"
#include "call/db_number.h"
#include "call/handlers.h"
#include "command/access/flush_log.h"
#include "command/admit.h"
#include "command/atomic/watch.h"
#include "machine/machine_history.h"

#define IDS_TEXT "ERR the ids of keyspaces are used up: restore a backup into a new node"

static bool options_alone(struct call *c, struct keyspace_options *o)
{
    if (!keyspace_options_take(c, o))
        return false;
    if (o->quorum || o->read != 0 || o->write != 0) {
        reply_error(c,
                    "ERR keyspaces of MODE quorum are for clusters, and this node is standalone. "
                    "JOIN host:port (the port of a node's peers) makes it part of one");
        return false;
    }
    if (o->atomic) {
        reply_error(c, "ERR ATOMIC is for clusters: on a standalone node MGET, EXISTS and DEL are "
                       "always atomic. Set it after other nodes have joined");
        return false;
    }
    if (o->replicas <= 1)
        return true;
    reply_error(c,
                "ERR %d replicas are more than a standalone node can hold. JOIN host:port (the "
                "port of a node's peers) makes it part of a cluster",
                (int)o->replicas);
    return false;
}

static bool ids_left(struct call *c)
{
    bool left = node_ids_left(c->node, 1);
    if (!left)
        reply_error(c, IDS_TEXT);
    return left;
}

/* SELECT takes names and numbers, so a number must not equal another keyspace's all-digit name. db:
 * the keyspace that is to get the number, or -1 for a new one. */
static bool number_is_free(struct call *c, int db, unsigned number)
{
    char digits[NUMBER_TEXT_MAX];
    if (number == 0)
        return true;
    int other = node_space_numbered(c->node, number);
    if (other < 0)
        other = node_space_find(c->node, slice_make(digits, number_format_u64(digits, number)));
    if (other < 0 || other == db)
        return true;
    reply_error(c, "ERR DB %u is keyspace %s: choose another number", number,
                c->node->keyspaces.name[other]);
    return false;
}

static bool name_is_free(struct call *c)
{
    int other = db_by_argument(c->shard, call_arg(c, 2));
    if (node_space_find(c->node, call_arg(c, 2)) >= 0)
        reply_error(c, "ERR the keyspace exists already");
    else if (other >= 0)
        reply_error(c, "ERR DB %u is keyspace %s: choose another name",
                    c->node->keyspaces.number[other], c->node->keyspaces.name[other]);
    else
        return true;
    return false;
}

/* The rows of a history need an id below ROW_KEYSPACE_IDS. */
static bool history_fits_alone(struct call *c, const struct keyspace_options *o)
{
    uint64_t histories = (uint64_t)__builtin_popcountll(c->node->keyspaces.histories) + 1;
    if (o->history_s > 0 && !c->node->durable)
        reply_error(c, "ERR HISTORY needs persistence, and this node keeps nothing on disk");
    else if (o->history_s > 0 && c->node->keyspaces.next_id + UINT64_C(2) > ROW_KEYSPACE_IDS)
        reply_error(c, IDS_TEXT);
    else if (o->history_s >= 0 && /* needs space for the gate and head rows */
             !shard_has_room(c->shard, (histories + 1) * SHARD_WRITE_BYTES * c->node->partitions))
        reply_error(c, "%s",
                    shard_room_lack(c->shard) == ST_NOSPACE ? DISKFULL_TEXT : NOT_EXTENDED_TEXT);
    else
        return true;
    return false;
}

static void history_alone(struct call *c, unsigned db, const struct keyspace_options *o)
{
    if (o->history_s >= 0 && o->history_s != c->node->keyspaces.history_seconds[db])
        machine_history_switch_alone(c->shard, db, (uint32_t)o->history_s);
    c->gate = c->shard->turn;
    reply_ok(c);
}

/* A limit upgrades the directory, so the ids must leave room for those of trees. */
static bool limit_fits_alone(struct call *c, struct size_limit limit, bool history)
{
    if (limit.bytes == 0 || c->node->keyspaces.next_id + UINT64_C(1) <= ROW_KEYSPACE_IDS)
        return keyspace_limit_fits(c, limit, history);
    reply_error(c, IDS_TEXT);
    return false;
}

static void limit_alone(struct call *c, unsigned db, const struct keyspace_options *o)
{
    const struct size_limit old = c->node->keyspaces.limit[db],
                            limit = keyspace_limit_after(o, old);
    if (!limit_fits_alone(c, limit, c->node->keyspaces.history[db] != 0) ||
        !keyspace_limit_confirmed(c, db, o, old))
        return;
    flush_log_limit_standalone(c, db, limit);
    if (!size_limit_equal(limit, old))
        node_space_limit(c->node, c->shard, db, limit);
    c->gate = c->shard->turn;
    reply_ok(c);
}

void cmd_keyspace_create(struct call *c)
{
    if (c->front->clustered) {
        keyspace_cluster_change(c);
        return;
    }
    struct keyspace_options o;
    if (!options_alone(c, &o) || !keyspace_name_allowed(c) || !name_is_free(c) ||
        !number_is_free(c, -1, o.number) || !ids_left(c) || !history_fits_alone(c, &o) ||
        !limit_fits_alone(c, o.limit, o.history_s > 0))
        return;
    uint16_t home = o.one ? node_home_choose(c->node) : SLOT_NO_HOME;
    if (node_space_create(c->node, c->shard, call_arg(c, 2), keyspace_ttl_ms(&o, 0), home,
                          o.number) < 0) {
        reply_error(c, "ERR there are %u keyspaces already", NODE_SPACES);
        return;
    }
    unsigned db = (unsigned)node_space_find(c->node, call_arg(c, 2));
    if (o.limit.bytes != 0)
        node_space_limit(c->node, c->shard, db, o.limit);
    history_alone(c, db, &o);
}

/* If a shard does not know its number of keys, they are counted once and the command runs again. */
static void needs_flush_alone(struct call *c, unsigned db)
{
    uint64_t sum = 0;
    int st = 0;
    c->count_keyspace = node_keyspace(c->node, db);
    for (unsigned i = 0; i < c->node->shards && st == 0; i++) {
        uint64_t keys = 0, expiring;
        st =
            engine_count_known(node_shard(c->node, i)->engine, c->count_keyspace, &keys, &expiring);
        sum += keys;
    }
    c->session->keys_counted = st < 0 && !c->session->keys_counted;
    if (c->session->keys_counted)
        c->status = ST_AGAIN;
    else
        keyspace_reply_needs_flush(c, st, sum, 0);
}

static void rehome_alone(struct call *c, unsigned db, const struct keyspace_options *o)
{
    if (c->node->keyspaces.history[db] != 0) {
        reply_error(c, REHOME_HISTORY_TEXT);
        return;
    }
    if (o->online) {
        reply_error(c, "ERR ONLINE is for clusters: let other nodes JOIN first, or use FLUSH, "
                       "which deletes the keys");
        return;
    }
    if (!o->flush) {
        needs_flush_alone(c, db);
        return;
    }
    if (!ids_left(c))
        return;
    watch_before_rehome(c, db);
    flush_log_standalone(c, db);
    node_space_rehome(c->node, c->shard, db,
                      keyspace_home_after(o, node_home(c->node, db), node_home_choose(c->node)));
    c->gate = c->shard->turn;
    reply_ok(c);
}

static void renumber_alone(struct call *c, unsigned db, const struct keyspace_options *o)
{
    if (!keyspace_may_number(c, db) || !number_is_free(c, (int)db, o->number))
        return;
    node_space_renumber(c->node, c->shard, db, o->number);
    c->gate = c->shard->turn;
    reply_ok(c);
}

void cmd_keyspace_alter(struct call *c)
{
    if (c->front->clustered) {
        keyspace_cluster_change(c);
        return;
    }
    struct keyspace_options o;
    int db = -1;
    if (!options_alone(c, &o) || (db = keyspace_find_alone(c)) < 0)
        return;
    if (o.partitioned) {
        rehome_alone(c, (unsigned)db, &o);
        return;
    }
    if (o.numbered) {
        renumber_alone(c, (unsigned)db, &o);
        return;
    }
    if (o.has_maxsize || o.has_policy) {
        limit_alone(c, (unsigned)db, &o);
        return;
    }
    if (o.history_s >= 0) {
        if (keyspace_limit_fits(c, c->node->keyspaces.limit[db], o.history_s > 0) &&
            history_fits_alone(c, &o))
            history_alone(c, (unsigned)db, &o);
        return;
    }
    uint64_t now_ms = c->node->keyspaces.ttl_ms[db];
    if (keyspace_ttl_ms(&o, now_ms) != now_ms) {
        node_space_ttl(c->node, c->shard, (unsigned)db, keyspace_ttl_ms(&o, now_ms));
        c->gate = c->shard->turn;
    }
    reply_ok(c);
}

void cmd_keyspace_drop(struct call *c)
{
    if (c->front->clustered) {
        keyspace_cluster_change(c);
        return;
    }
    int db = keyspace_find_alone(c);
    if (db < 0 || !keyspace_may_drop(c, (unsigned)db))
        return;
    watch_before_change(c, (unsigned)db, (unsigned)db);
    flush_log_standalone(c, (unsigned)db);
    node_space_drop(c->node, c->shard, (unsigned)db);
    c->gate = c->shard->turn;
    reply_ok(c);
}
