#include "catalog/category.h"

#include "base/check.h"
#include "catalog/command.h"

const char *category_name(enum category category)
{
    static const char *const names[] = {
#define X(NAME, name) name,
        CATEGORY_TABLE(X)
#undef X
    };
    return names[category];
}

int category_find(struct slice name)
{
    for (int i = 0; i < CATEGORY_COUNT; i++)
        if (slice_is_word(name, category_name((enum category)i)))
            return i;
    return -1;
}

static bool named_in(const char *name, const char *const *names, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(name, names[i]) == 0)
            return true;
    return false;
}

/* Torc's own commands get the categories of their Redis equivalents. Otherwise they would bypass a
 * rule that denies a category. */
static uint32_t of_plain(const struct command *cmd)
{
    switch (cmd->does) {
    case DO_del:
    case DO_vdel:
    case DO_list: /* like KEYS */
        return 1u << CATEGORY_KEYSPACE;
    case DO_range: /* like SCAN plus GET */
    case DO_prefix:
    case DO_changes_begin:
    case DO_changes_read:
        return 1u << CATEGORY_KEYSPACE | 1u << CATEGORY_STRING;
    default:
        return 1u << CATEGORY_STRING;
    }
}

static uint32_t of_group(const struct command *cmd, bool container)
{
    switch ((enum command_group)cmd->group) {
    case GROUP_STRING:
        return 1u << CATEGORY_STRING;
    case GROUP_PLAIN:
        return container ? 0 : of_plain(cmd);
    case GROUP_BITMAP:
        return 1u << CATEGORY_BITMAP;
    case GROUP_HASH:
        return 1u << CATEGORY_HASH;
    case GROUP_LIST:
        return 1u << CATEGORY_LIST;
    case GROUP_SET:
        return 1u << CATEGORY_SET;
    case GROUP_ZSET:
        return 1u << CATEGORY_SORTEDSET;
    case GROUP_STREAM:
        return container ? 0 : 1u << CATEGORY_STREAM;
    case GROUP_GEO:
        return 1u << CATEGORY_GEO;
    case GROUP_HYPERLOGLOG:
        return 1u << CATEGORY_HYPERLOGLOG;
    case GROUP_GENERIC:
        if (cmd->does == DO_sort || cmd->does == DO_sort_ro)
            return 1u << CATEGORY_SET | 1u << CATEGORY_SORTEDSET | 1u << CATEGORY_LIST |
                   1u << CATEGORY_DANGEROUS;
        return container || cmd->does == DO_wait || cmd->does == DO_waitaof
                   ? 0
                   : 1u << CATEGORY_KEYSPACE;
    case GROUP_CONNECTION:
        return container ? 0 : 1u << CATEGORY_CONNECTION;
    case GROUP_TRANSACTIONS:
        return 1u << CATEGORY_TRANSACTION;
    case GROUP_SCRIPTING:
        return container ? 0 : 1u << CATEGORY_SCRIPTING;
    case GROUP_SERVER:
    case GROUP_CLUSTER:
    case GROUP_PUBSUB:
    case GROUP_ETCD:
        break;
    }
    return 0;
}

uint32_t categories_derive(const struct command *cmd)
{
    static const char *const keyspace[] = {"dbsize", "flushall", "flushdb", "swapdb"};
    static const char *const dangerous[] = {
        "etcd|init", "flushall", "flushdb",     "info",   "keys",
        "list",      "restore",  "restorerows", "swapdb",
    };
    uint64_t flags = cmd->flags;
    uint32_t bits = of_group(cmd, cmd->sub_count > 0 && cmd->does == DO_none);
    if (named_in(cmd->name, keyspace, ARRAY_SIZE(keyspace)))
        bits |= 1u << CATEGORY_KEYSPACE;
    if ((flags & CMD_READONLY) && cmd->group != GROUP_SCRIPTING)
        bits |= 1u << CATEGORY_READ;
    if (flags & CMD_WRITE)
        bits |= 1u << CATEGORY_WRITE;
    if (flags & CMD_BLOCKING)
        bits |= 1u << CATEGORY_BLOCKING;
    if (flags & CMD_PUBSUB)
        bits |= 1u << CATEGORY_PUBSUB;
    if ((flags & CMD_ADMIN) || cmd->does == DO_lastsave || cmd->does == DO_role)
        bits |= 1u << CATEGORY_ADMIN | 1u << CATEGORY_DANGEROUS;
    if (named_in(cmd->name, dangerous, ARRAY_SIZE(dangerous)))
        bits |= 1u << CATEGORY_DANGEROUS;
    if (cmd->does == DO_wait || cmd->does == DO_waitaof || cmd->does == DO_cluster_accepted ||
        cmd->does == DO_command || strncmp(cmd->name, "command|", 8) == 0)
        bits |= 1u << CATEGORY_CONNECTION;
    if (flags & CMD_OWN)
        bits |= 1u << CATEGORY_TORC;
    return bits | 1u << (flags & CMD_FAST ? CATEGORY_FAST : CATEGORY_SLOW);
}
