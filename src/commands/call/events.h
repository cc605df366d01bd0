/* Keyspace events, and the buffer in which a command's events wait until it has committed.
 * command/pubsub/notices.h sends them, and adds other kinds of items to the buffer. An event is
 * stored as
 *
 *   u8 NOTICES_KIND_EVENT + its number | u32 keyspace | u32 length | key */
#pragma once

#include <stdint.h>

#include "base/buffer.h"
#include "node/event_classes.h"

struct key;

/* X(NAME, name, class) */
#define EVENT_TABLE(X)                                        \
    X(SET, "set", STRING)                                     \
    X(SETRANGE, "setrange", STRING)                           \
    X(APPEND, "append", STRING)                               \
    X(INCRBY, "incrby", STRING)                               \
    X(INCRBYFLOAT, "incrbyfloat", STRING)                     \
    X(SETBIT, "setbit", STRING)                               \
    X(DEL, "del", GENERIC)                                    \
    X(EXPIRE, "expire", GENERIC)                              \
    X(PERSIST, "persist", GENERIC)                            \
    X(RENAME_FROM, "rename_from", GENERIC)                    \
    X(RENAME_TO, "rename_to", GENERIC)                        \
    X(COPY_TO, "copy_to", GENERIC)                            \
    X(MOVE_FROM, "move_from", GENERIC)                        \
    X(MOVE_TO, "move_to", GENERIC)                            \
    X(RESTORE, "restore", GENERIC)                            \
    X(HSET, "hset", HASH)                                     \
    X(HINCRBY, "hincrby", HASH)                               \
    X(HINCRBYFLOAT, "hincrbyfloat", HASH)                     \
    X(HDEL, "hdel", HASH)                                     \
    X(HEXPIRE, "hexpire", HASH)                               \
    X(HPERSIST, "hpersist", HASH)                             \
    X(HEXPIRED, "hexpired", HASH)                             \
    X(LPUSH, "lpush", LIST)                                   \
    X(RPUSH, "rpush", LIST)                                   \
    X(LPOP, "lpop", LIST)                                     \
    X(RPOP, "rpop", LIST)                                     \
    X(LINSERT, "linsert", LIST)                               \
    X(LSET, "lset", LIST)                                     \
    X(LREM, "lrem", LIST)                                     \
    X(LTRIM, "ltrim", LIST)                                   \
    X(SORTSTORE, "sortstore", LIST)                           \
    X(SADD, "sadd", SET)                                      \
    X(SREM, "srem", SET)                                      \
    X(SPOP, "spop", SET)                                      \
    X(SINTERSTORE, "sinterstore", SET)                        \
    X(SUNIONSTORE, "sunionstore", SET)                        \
    X(SDIFFSTORE, "sdiffstore", SET)                          \
    X(ZADD, "zadd", ZSET)                                     \
    X(ZINCR, "zincr", ZSET)                                   \
    X(ZREM, "zrem", ZSET)                                     \
    X(ZREMRANGEBYRANK, "zremrangebyrank", ZSET)               \
    X(ZREMRANGEBYSCORE, "zremrangebyscore", ZSET)             \
    X(ZREMRANGEBYLEX, "zremrangebylex", ZSET)                 \
    X(ZPOPMIN, "zpopmin", ZSET)                               \
    X(ZPOPMAX, "zpopmax", ZSET)                               \
    X(ZRANGESTORE, "zrangestore", ZSET)                       \
    X(ZINTERSTORE, "zinterstore", ZSET)                       \
    X(ZUNIONSTORE, "zunionstore", ZSET)                       \
    X(ZDIFFSTORE, "zdiffstore", ZSET)                         \
    X(GEOSEARCHSTORE, "geosearchstore", ZSET)                 \
    X(GEORADIUSSTORE, "georadiusstore", ZSET)                 \
    X(XADD, "xadd", STREAM)                                   \
    X(XTRIM, "xtrim", STREAM)                                 \
    X(XDEL, "xdel", STREAM)                                   \
    X(XSETID, "xsetid", STREAM)                               \
    X(XGROUP_CREATE, "xgroup-create", STREAM)                 \
    X(XGROUP_SETID, "xgroup-setid", STREAM)                   \
    X(XGROUP_DESTROY, "xgroup-destroy", STREAM)               \
    X(XGROUP_CREATECONSUMER, "xgroup-createconsumer", STREAM) \
    X(XGROUP_DELCONSUMER, "xgroup-delconsumer", STREAM)       \
    X(PFADD, "pfadd", STRING)                                 \
    X(EXPIRED, "expired", EXPIRED)                            \
    X(EVICTED, "evicted", EVICTED)                            \
    X(NEW, "new", NEW)                                        \
    X(KEYMISS, "keymiss", MISS)

enum event {
#define X(NAME, name, class) EVENT_##NAME,
    EVENT_TABLE(X)
#undef X
        EVENT_COUNT,
    EVENT_NONE = EVENT_COUNT /* no event; the caller emits any itself */
};

const char *event_name(enum event event);

#define NOTICES_KIND_EVENT 0x80
#define NOTICES_BYTES_MAX  (16u << 20) /* limit on buffered events; further ones are dropped */

struct notices {
    uint32_t classes; /* bitmask of the enabled classes (enum event_class) */
    uint32_t dropped;
    struct buffer bytes;
};

void notices_event(struct notices *n, enum event event, const struct key *key);

/* notices_cut() discards everything added since notices_mark(). `n` may be NULL. */
static inline size_t notices_mark(const struct notices *n)
{
    return n != NULL ? n->bytes.len : 0;
}
static inline void notices_cut(struct notices *n, size_t mark)
{
    if (n != NULL)
        n->bytes.len = mark;
}
