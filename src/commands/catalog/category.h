/* ACL categories: groups of commands that one rule can name, such as `+@read`. A command's
 * categories follow from its row in commands.def, by the rules of Redis. @torc has the commands
 * that Redis lacks. */
#pragma once

#include <stdint.h>

#include "base/slice.h"

struct command;

/* X(NAME, name), in the order that Redis shows them. */
#define CATEGORY_TABLE(X)         \
    X(KEYSPACE, "keyspace")       \
    X(READ, "read")               \
    X(WRITE, "write")             \
    X(SET, "set")                 \
    X(SORTEDSET, "sortedset")     \
    X(LIST, "list")               \
    X(HASH, "hash")               \
    X(STRING, "string")           \
    X(BITMAP, "bitmap")           \
    X(HYPERLOGLOG, "hyperloglog") \
    X(GEO, "geo")                 \
    X(STREAM, "stream")           \
    X(PUBSUB, "pubsub")           \
    X(ADMIN, "admin")             \
    X(FAST, "fast")               \
    X(SLOW, "slow")               \
    X(BLOCKING, "blocking")       \
    X(DANGEROUS, "dangerous")     \
    X(CONNECTION, "connection")   \
    X(TRANSACTION, "transaction") \
    X(SCRIPTING, "scripting")     \
    X(TORC, "torc")

enum category {
#define X(NAME, name) CATEGORY_##NAME,
    CATEGORY_TABLE(X)
#undef X
        CATEGORY_COUNT
};

const char *category_name(enum category category);
int category_find(struct slice name);                  /* ignores case; -1 if unknown */
uint32_t categories_derive(const struct command *cmd); /* the bitmask for cmd->categories */
