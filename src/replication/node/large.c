#include "node/large.h"

#include "node/config.h"
#include "node/node.h"

#define CLAIM_US           200000
#define MEMORY_PART        32
#define CEILING_PART       3
#define REPLY_PART         8  /* of the machine: for its rows and itself, on top of a full budget */
#define REPLY_PART_CLUSTER 16 /* it is copied into a batch, a message and a route too */
#define DEFAULT_BYTES_MAX  (UINT64_C(64) << 20)

bool large_slot_wanted(const struct large_slot *slot, uint64_t now_us)
{
    return now_us < __atomic_load_n(&slot->first_until_us, __ATOMIC_RELAXED);
}

/* A race for the claim changes only the order of the waiters. */
bool large_slot_take(struct large_slot *slot, uint64_t rank, uint64_t now_us)
{
    if (large_slot_wanted(slot, now_us) &&
        rank > __atomic_load_n(&slot->first_rank, __ATOMIC_RELAXED))
        return false;
    bool waits = __atomic_exchange_n(&slot->taken, true, __ATOMIC_ACQUIRE);
    __atomic_store_n(&slot->first_rank, rank, __ATOMIC_RELAXED);
    __atomic_store_n(&slot->first_until_us, waits ? now_us + CLAIM_US : 0, __ATOMIC_RELAXED);
    return !waits;
}

void large_slot_give(struct large_slot *slot)
{
    bool was_taken = __atomic_exchange_n(&slot->taken, false, __ATOMIC_RELEASE);
    CHECK(was_taken);
}

void large_slot_leave(struct large_slot *slot, uint64_t rank)
{
    if (rank == __atomic_load_n(&slot->first_rank, __ATOMIC_RELAXED))
        __atomic_store_n(&slot->first_until_us, 0, __ATOMIC_RELAXED);
}

bool large_is_below_ceiling(const struct large *large, uint64_t bytes)
{
    uint64_t machine = __atomic_load_n(&large->machine_bytes, __ATOMIC_RELAXED);
    return machine == 0 || budget_memory(&large->budget) + bytes < machine / CEILING_PART;
}

uint64_t large_default_bytes(uint64_t memory_bytes)
{
    uint64_t bytes = memory_bytes / MEMORY_PART >> 20 << 20; /* errors name whole MiB */
    return bytes < DEFAULT_BYTES_MAX ? bytes : DEFAULT_BYTES_MAX;
}

uint64_t large_command_bytes_max(const struct node *node)
{
    const struct settings *s = __atomic_load_n(&node->settings, __ATOMIC_ACQUIRE);
    uint64_t bytes = (uint64_t)s->cluster_command_bytes_max;
    uint64_t allowed = __atomic_load_n(&node->large.default_bytes, __ATOMIC_RELAXED);
    bool given = s->source[CONFIG_INDEX_cluster_command_bytes_max] != FROM_DEFAULT;
    return given || allowed < bytes ? bytes : allowed;
}

uint64_t large_value_bytes_max(const struct node *node)
{
    const struct settings *s = __atomic_load_n(&node->settings, __ATOMIC_ACQUIRE);
    uint64_t bytes = large_command_bytes_max(node);
    return (uint64_t)s->value_bytes_max < bytes ? (uint64_t)s->value_bytes_max : bytes;
}

uint64_t large_reply_bytes_max(const struct node *node, bool in_cluster)
{
    uint64_t machine = __atomic_load_n(&node->large.machine_bytes, __ATOMIC_RELAXED);
    if (machine == 0)
        return UINT64_MAX;
    uint64_t bytes = machine / (in_cluster ? REPLY_PART_CLUSTER : REPLY_PART) >> 20 << 20;
    /* What one command has written can be read. */
    uint64_t least = (in_cluster ? large_command_bytes_max(node) : 0) + (1u << 20);
    return bytes > least ? bytes : least;
}
