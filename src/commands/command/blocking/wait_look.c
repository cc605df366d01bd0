#include "command/blocking/wait_look.h"

#include "base/status.h"
#include "call/history.h"
#include "etcd/state.h"
#include "node/node.h"
#include "types/type_stream_groups.h"

struct look {
    struct tree_rows rows;
    struct shard *shard;
    struct cold_rows *cold;
};

static int rows_get(struct tree_rows *rows, const void *owner, struct slice bytes,
                    struct slice *ret_value)
{
    struct look *look = container_of(rows, struct look, rows);
    struct key key = *(const struct key *)owner;
    struct record record;
    key.bytes = bytes;
    key.keyspace += ROW_KEYSPACE_NODES;
    key.hash = key_hash(look->shard->node->hash_seed, key.keyspace, bytes);
    int st = engine_look(look->shard->engine, &key, &record);
    if (st == ST_COLD)
        cold_rows_ask(look->cold, look->shard->engine, &key);
    if (st != 0)
        return st;
    if (record.flags & RECORD_TOMBSTONE)
        return ST_NOTFOUND;
    *ret_value = record.value;
    return 0;
}

static int rows_check(struct tree_rows *rows)
{
    return 0; /* no limit is needed: a check follows at most three paths from a root */
}

static const struct tree_rows_ops rows_ops = {.get = rows_get, .check = rows_check};

static struct wait_offer group_offer(struct collection *stream, struct slice name)
{
    struct stream_group group;
    if (!stream_group_get(stream, name, &group))
        return (struct wait_offer){.all = WAIT_NO_GROUP};
    return (struct wait_offer){.elements =
                                   type_stream_span(stream, stream_range_after(group.last)).count};
}

/* A missing or damaged store wakes all waiters, so that their tries report it. A key of another
 * type counts as empty. */
static struct wait_offer etcd_offer(const struct record *record)
{
    struct head head;
    struct etcd_head store;
    if (record != NULL && !(record_typed(record) && head_is_etcd(record->value)))
        return (struct wait_offer){.all = WAIT_NOTHING};
    if (record == NULL || head_decode(record->value, &head) != 0 ||
        !etcd_head_decode(&head, &store))
        return (struct wait_offer){.all = WAIT_READY};
    return (struct wait_offer){.last = {.ms = (uint64_t)store.revision}};
}

bool wait_look(struct shard *shard, const struct key *key, const struct record *record,
               enum wait_kind kind, struct slice group, struct cold_rows *cold,
               struct wait_offer *ret_offer)
{
    if (kind == WAIT_FOR_ETCD) {
        *ret_offer = etcd_offer(record);
        return true;
    }
    struct look look = {{.ops = &rows_ops, .sizes = TREE_SIZES_DEFAULT}, shard, cold};
    struct wait_offer offer = {0};
    if (kind == WAIT_FOR_EVENTS) {
        struct history_head head = {0};
        offer.all =
            record != NULL && history_head_decode(record->value, &head) ? WAIT_NOTHING : WAIT_READY;
        offer.last = (struct stream_id){key->keyspace - ROW_KEYSPACE_NODES, head.next};
        *ret_offer = offer;
        return true;
    }
    enum head_type type = kind == WAIT_FOR_LIST   ? TYPE_LIST
                          : kind == WAIT_FOR_ZSET ? TYPE_ZSET
                                                  : TYPE_STREAM;
    bool typed = record != NULL && (record->flags & RECORD_TYPED) != 0;
    COLLECTION_AUTO struct collection c;
    int st = collection_open(&c, &look.rows, key, type, typed ? &record->value : NULL);
    if (!typed || st == ST_INVALID) {
        *ret_offer =
            (struct wait_offer){.all = kind == WAIT_FOR_GROUP ? WAIT_NO_KEY : WAIT_NOTHING};
        return true;
    }
    if (kind == WAIT_FOR_GROUP)
        offer = group_offer(&c, group);
    else if (kind == WAIT_FOR_STREAM)
        offer.last = type_stream_counters(&c).last;
    else
        offer.elements = collection_count(&c);
    if (look.rows.status == ST_COLD)
        return false;
    *ret_offer = look.rows.status == 0 ? offer : (struct wait_offer){.all = WAIT_READY};
    return true;
}
