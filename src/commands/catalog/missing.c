#include "catalog/missing.h"

#include <ctype.h>
#include <string.h>

#include "base/check.h"
#include "catalog/command.h"

#define NO_MODULES "Torc has no modules"
#define NO_STREAM                                                                             \
    "Torc has no replication stream and writes no RDB files: copy its data with torc export " \
    "or torc backup create, and add a replica with JOIN"
#define NO_PRIMARY                                                                              \
    "Torc has no primary to follow: JOIN adds a node to a cluster, and torc import copies the " \
    "keys of a Redis"
#define NO_HYPERLOGLOG_DEBUG "Torc has no commands to debug HyperLogLogs: GET shows their bytes"
#define NO_BLOOM             NO_MODULES ": use a set (SADD, SISMEMBER), or bits (SETBIT, GETBIT)"

/* A name that ends in a dot stands for all commands of a module. */
static const struct missing table[] = {
    {"bf.", false, NO_BLOOM},
    {"cf.", false, NO_BLOOM},
    {"failover", true, "Torc elects leaders by itself: CLUSTER TRANSFER moves them off a node"},
    {"ft.", false, NO_MODULES ": keep an index in a set or a sorted set, or find keys by RANGE"},
    {"json.", false, NO_MODULES ": store JSON as a string, and change it in a script with cjson"},
    {"migrate", false,
     "Torc moves keys within a cluster by itself: copy them to another server with DUMP and "
     "RESTORE, or torc export"},
    {"module|load", true, NO_MODULES},
    {"module|loadex", true, NO_MODULES},
    {"module|unload", true, NO_MODULES},
    {"pfdebug", true, NO_HYPERLOGLOG_DEBUG},
    {"pfselftest", true, NO_HYPERLOGLOG_DEBUG},
    {"psync", true, NO_STREAM},
    {"replconf", true, NO_STREAM},
    {"replicaof", true, NO_PRIMARY},
    {"restore-asking", false,
     "Torc takes no slots from a Redis Cluster: copy its keys with torc import, or use RESTORE"},
    {"script|debug", true, "Torc has no debugger for scripts: use redis.log, or MONITOR"},
    {"sentinel|ckquorum", true, "torc status says whether the cluster can lose a node"},
    {"sentinel|myid", true, "INFO shows this node's run_id, and CLUSTER MYID its id in a cluster"},
    {"slaveof", true, NO_PRIMARY},
    {"sync", true, NO_STREAM},
    {"ts.", false, NO_MODULES ": keep samples in a stream (XADD, XRANGE) or a sorted set"},
};

static bool is_named(struct slice name, const char *known)
{
    size_t len = strlen(known);
    if (known[len - 1] != '.')
        return slice_is_word(name, known);
    for (size_t i = len; i < name.len; i++)
        if (!isalpha(name.data[i]) && name.data[i] != '_')
            return false;
    return name.len > len && slice_is_word(slice_make(name.data, len), known);
}

const struct missing *missing_find(const struct command *container, struct slice name)
{
    size_t before = container != NULL ? container->name_len + 1u : 0;
    for (size_t i = 0; i < ARRAY_SIZE(table); i++) {
        const char *full = table[i].name, *bar = strchr(full, '|');
        if (before != (bar != NULL ? (size_t)(bar - full) + 1 : 0) ||
            (container != NULL && memcmp(full, container->name, container->name_len) != 0))
            continue;
        if (is_named(name, full + before))
            return &table[i];
    }
    return NULL;
}
