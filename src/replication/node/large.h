/* The size limit of commands in a cluster, and the slots that bound the memory of large ones.
 *
 * A value is copied several times on its way to the replicas. So a node handles one large client
 * request, one large entry and one large answer at a time, each in a slot that all shards share.
 * A request may wait for an entry or an answer, but never the reverse.
 *
 * Any thread may call these functions. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "node/budget.h"

#define LARGE_ABOVE_BYTES (UINT64_C(8) << 20)
#define LARGE_POLL_US     10000 /* a waiter tries again after this time */

struct large_slot {
    bool taken;
    uint64_t first_rank, first_until_us; /* the waiter that is next, and when that claim lapses */
};

struct large {
    uint64_t above_bytes;        /* LARGE_ABOVE_BYTES; lower in simulations */
    uint64_t memory_bytes;       /* this node's, within maxmemory; 0: unknown. Relaxed atomic */
    uint64_t default_bytes;      /* large_default_bytes() of the smallest member. Relaxed atomic */
    uint64_t machine_bytes;      /* the same whatever maxmemory is; 0: unknown. Relaxed atomic */
    uint64_t smallest_bytes;     /* machine_bytes of the smallest member. Relaxed atomic */
    struct large_slot request;   /* command/large_request.h */
    struct large_slot entry;     /* group/group_large.h */
    struct large_slot rows;      /* the same: an entry whose rows exceed its shard's cache */
    struct large_slot answer;    /* route/rpc_serve.c */
    struct large_slot overdraft; /* command/session_budget.h */
    struct budget budget;
};

/* Returns false if the caller has to try again. The waiter with the lowest rank is next, unless it
 * stops trying. */
bool large_slot_take(struct large_slot *slot, uint64_t rank, uint64_t now_us);
void large_slot_give(struct large_slot *slot);
void large_slot_leave(struct large_slot *slot, uint64_t rank); /* that waiter stops trying */
bool large_slot_wanted(const struct large_slot *slot, uint64_t now_us); /* it has a waiter */

/* Whether the memory in flight, with `bytes` more, is below a third of the machine. The budget may
 * be overdrawn up to this ceiling. maxmemory does not lower it. */
bool large_is_below_ceiling(const struct large *large, uint64_t bytes);

/* The default of cluster-command-bytes-max that this much memory allows. */
uint64_t large_default_bytes(uint64_t memory_bytes);

struct node;
/* cluster-command-bytes-max: its value if that was given, else the default for this cluster. Nodes
 * may differ. That is safe, because replicas apply an entry whatever their own limit is. */
uint64_t large_command_bytes_max(const struct node *node);
/* The same, or value-bytes-max if that is lower. */
uint64_t large_value_bytes_max(const struct node *node);
/* The longest reply of several values or elements that fits in the machine with its copies.
 * maxmemory does not lower it. */
uint64_t large_reply_bytes_max(const struct node *node, bool in_cluster);
/* The error for a longer one. Its argument is that limit in MiB. */
#define LARGE_REPLY_TEXT                                                                       \
    "ERR The reply would be longer than %u MiB, which is all that fits in this node's memory." \
    " Ask for less at a time, or raise the memory limit of the node's container"
