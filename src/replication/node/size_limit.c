#include "node/size_limit.h"

#include "base/check.h"
#include "base/reader.h"

bool size_limit_valid(struct size_limit limit)
{
    return limit.bytes <= SIZE_LIMIT_BYTES_MAX && limit.policy < SIZE_POLICIES &&
           (limit.bytes != 0 || !size_limit_evicts(limit));
}

const char *size_policy_name(enum size_policy policy)
{
    static const char *const names[SIZE_POLICIES] = {
        [SIZE_NOEVICTION] = "noeviction",           [SIZE_ALLKEYS_LRU] = "allkeys-lru",
        [SIZE_ALLKEYS_LFU] = "allkeys-lfu",         [SIZE_ALLKEYS_RANDOM] = "allkeys-random",
        [SIZE_VOLATILE_LRU] = "volatile-lru",       [SIZE_VOLATILE_LFU] = "volatile-lfu",
        [SIZE_VOLATILE_RANDOM] = "volatile-random",
    };
    CHECK(policy < SIZE_POLICIES);
    return names[policy];
}

void size_limit_append(struct buffer *out, struct size_limit limit)
{
    buffer_append_u64(out, limit.bytes);
    buffer_append_u8(out, limit.policy);
}

struct size_limit size_limit_read(struct reader *r)
{
    struct size_limit limit = {.bytes = reader_u64(r)};
    limit.policy = reader_u8(r);
    r->failed |= !size_limit_valid(limit);
    return limit;
}
