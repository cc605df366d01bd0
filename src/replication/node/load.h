/* Load metrics that each node sends to the other members, so that any node can show them all. Only
 * memory_bytes and machine_bytes decide anything (node/large.h). Shards and the main thread access
 * them as relaxed atomics. */
#pragma once

#include <stdint.h>

#define NODE_LOADS       64       /* metrics are kept for at most this many nodes */
#define NODE_LOAD_OLD_US 30000000 /* a report expires after this long */

/* X(name); -1: not known */
#define NODE_LOAD_FIELDS(X)                                                                  \
    X(requests_per_s)                                                                        \
    X(read_p99_us)                                                                           \
    X(write_p99_us)                                                                          \
    X(hit_permille)                                                                          \
    X(disk_used_bytes)                                                                       \
    X(disk_free_bytes)                                                                       \
    X(certificate_expires_s) /* Unix time */                                                 \
    X(build)                 /* build_stamp() */                                             \
    X(conflicts)             /* writes that lost against concurrent ones, since the start */ \
    X(spread_keyspace)       /* id of a keyspace whose transactions contend */               \
    X(memory_bytes)          /* of the machine, or maxmemory if that is lower */             \
    X(busy_home)             /* id of a keyspace whose home keeps a shard busy */            \
    X(reshard_incarnation)   /* these two: node/reshard_status.h */                          \
    X(reshard_scanned_bytes)                                                                 \
    X(disk_was_short)       /* 1: disk_free_bytes was measured while the disk was full */    \
    X(machine_bytes)        /* the machine's memory, or the control group's limit */         \
    X(certificate_unusable) /* 1: the last reload of its files has failed */

enum node_load_field {
#define X(name) NODE_LOAD_##name,
    NODE_LOAD_FIELDS(X)
#undef X
        NODE_LOAD_COUNT
};

#define NODE_LOAD_SPACES 64 /* must equal NODE_SPACES */

/* The size of one keyspace on a node's replicas. */
struct node_usage {
    uint64_t incarnation, keys, bytes;
    uint64_t estimated; /* 1: the keys have not been counted since they changed */
};

struct node_load {
    uint64_t node;    /* 0: an unused slot, or slot 0, which is this node's */
    uint64_t told_us; /* local monotonic time of the last report; 0: never */
    int64_t values[NODE_LOAD_COUNT];
    uint64_t has_usage;                        /* 0: the node is loading */
    struct node_usage usage[NODE_LOAD_SPACES]; /* by the keyspace's place */
    struct node_usage local[NODE_LOAD_SPACES]; /* this node's own usage when the report arrived */
};
