/* Limits that are a fraction of the node's memory, up to a fixed size. shares.c has their tables.
 *
 * A limit that only delays, evicts or invalidates follows large.memory_bytes, and so maxmemory.
 * One that refuses, drops or disconnects follows only the machine's memory, which in a container is
 * the control group's limit. Where the memory is unknown, as in simulations, the fixed size
 * applies.
 *
 * The cache yields what is in use (run/shard/shard_memory.h). Any thread may call these functions.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct node;
struct settings;

enum share {
    SHARE_TRACKED_KEYS,
    SHARE_TRACKING_INBOX,
    SHARE_TRACKING_STAGES, /* of all clients that track */
    SHARE_EVAL_TEXTS,      /* the texts that may be evicted */
    SHARE_COMPILED_SCRIPTS,
    SHARE_TXN_HINTS,
    SHARE_PUBSUB_QUEUE,
    SHARE_PUBSUB_EVENTS,
    SHARE_PUBSUB_BACKLOG,
    SHARE_MONITOR_INBOX,
    SHARE_ETCD_REQUESTS,
    SHARE_SIEVES,
    SHARE_READ_TIMES, /* of all keyspaces that evict */
    SHARE_INSTALLS,   /* snapshots that replicas receive at a time */
    SHARE_UNAPPLIED,  /* entries that wait at followers */
    SHARE_LOG_WINDOWS,
    SHARE_LINK_BACKLOG, /* long frames that wait for one node, before entries wait too */
    SHARE_QUORUM_PAGES, /* one of each partition */
    SHARE_KEPT,         /* see shares_keep() */
    SHARE_KEYS_REPLY,   /* this and the next ones: of one command */
    SHARE_KEY_LISTS,
    SHARE_LCS_TABLE, /* a lane may log its EXEC as commands, which all replicas then run */
    SHARE_SORTED,    /* a sort needs twice this memory */
    SHARE_COUNT,
};

/* The limit in bytes. Where each shard has such a structure, it applies to each. */
uint64_t shares_limit(const struct node *node, enum share share);
bool shares_is_lowered(const struct node *node, enum share share); /* more memory would raise it */

/* Lowers the defaults that are too high for this machine. A setting that was given stays. */
void shares_fit_settings(struct settings *s, uint64_t machine_bytes);

/* Counts what clients keep until they end it: subscriptions, watched keys, prefixes, and waits for
 * keys. Waiting would not free that, so it is refused beyond SHARE_KEPT. `before` and `after` are
 * the bytes of one holder. Its first few kilobytes are not counted, and always fit. A holder
 * that a setting exempts from the refusal must not be counted. */
void shares_keep(struct node *node, uint64_t before, uint64_t after);
bool shares_may_keep(const struct node *node, uint64_t before, uint64_t after);
#define SHARES_KEPT_TEXT                                                                      \
    "ERR subscriptions, watched keys and waits of clients would take more than an eighth of " \
    "this node's memory: give it more"
