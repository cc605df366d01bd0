/* The options MAXSIZE and POLICY of a keyspace. Stored as: u64 bytes | u8 policy. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"

struct reader;

#define SIZE_LIMIT_BYTES_MAX (UINT64_C(1) << 50)
#define SIZE_LIMIT_HISTORY_TEXT                                                                 \
    "a keyspace can't have both HISTORY and a POLICY that evicts: the history would keep what " \
    "eviction frees"

/* Redis' names. lru and random choose their victims alike. The numbers are stored. */
enum size_policy {
    SIZE_NOEVICTION,
    SIZE_ALLKEYS_LRU,
    SIZE_ALLKEYS_LFU,
    SIZE_ALLKEYS_RANDOM,
    SIZE_VOLATILE_LRU,
    SIZE_VOLATILE_LFU,
    SIZE_VOLATILE_RANDOM,
    SIZE_POLICIES,
};

struct size_limit {
    uint64_t bytes; /* 0: no limit, and the policy is SIZE_NOEVICTION */
    uint8_t policy; /* enum size_policy */
};

static inline bool size_limit_evicts(struct size_limit limit)
{
    return limit.policy != SIZE_NOEVICTION;
}

/* Whether only keys with a TTL are evicted. */
static inline bool size_limit_is_volatile(struct size_limit limit)
{
    return limit.policy >= SIZE_VOLATILE_LRU;
}

static inline bool size_limit_equal(struct size_limit a, struct size_limit b)
{
    return a.bytes == b.bytes && a.policy == b.policy;
}

/* Whether what the policy can't evict exceeds the limit. */
static inline bool size_limit_is_full(struct size_limit limit, uint64_t bytes,
                                      uint64_t evictable_bytes)
{
    return size_limit_is_volatile(limit) ? bytes > limit.bytes + evictable_bytes
                                         : !size_limit_evicts(limit) && bytes > limit.bytes;
}

bool size_limit_valid(struct size_limit limit);
const char *size_policy_name(enum size_policy policy);
void size_limit_append(struct buffer *out, struct size_limit limit);
struct size_limit size_limit_read(struct reader *r); /* the reader fails if it is not valid */
