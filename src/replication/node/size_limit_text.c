#include "node/size_limit_text.h"

#include <inttypes.h>

#include "base/number.h"
#include "base/plural.h"
#include "node/config.h"
#include "node/sizes.h"

#define EXAMPLE_MEBIBYTES 1024 /* the suggested limit without maxmemory */

static void say_limit(const struct node *node, unsigned db, struct buffer *out)
{
    const struct size_limit limit = node->keyspaces.limit[db];
    const struct keyspace_size size = sizes_of(node, db);
    uint64_t refusals = metrics_read(&node->size_refusals[db]);
    char number[4], used[NUMBER_SIZE_TEXT_BYTES], most[NUMBER_SIZE_TEXT_BYTES];
    buffer_printf(out, "keyspace %s holds %s of %s (%s", node_space_name(node, db, number),
                  number_format_size(used, size.bytes), number_format_size(most, limit.bytes),
                  size_policy_name(limit.policy));
    if (size_limit_is_full(limit, size.bytes, size.evictable_bytes))
        buffer_append_str(out, ", FULL");
    if (!size.known)
        buffer_append_str(out, ", being counted");
    if (size_limit_evicts(limit))
        buffer_printf(out, ", %" PRIu64 " %s evicted", COUNTED(size.evictions, "key", "keys"));
    if (refusals > 0)
        buffer_printf(out, ", %" PRIu64 " %s refused here", COUNTED(refusals, "write", "writes"));
    buffer_append_str(out, ")");
}

void size_limits_say(const struct node *node, struct buffer *out)
{
    for (uint64_t dbs = node->keyspaces.limited; dbs != 0; dbs &= dbs - 1) {
        buffer_append_str(out, dbs == node->keyspaces.limited ? "" : "; ");
        say_limit(node, (unsigned)__builtin_ctzll(dbs), out);
    }
}

void size_limits_say_ignored(const struct node *node, struct buffer *out)
{
    const struct settings given = {.maxmemory_policy = node->ignored_policy};
    char policy[CONFIG_VALUE_BYTES_MAX];
    if (node->ignored_policy == POLICY_NOEVICTION)
        return;
    for (unsigned db = 0; db < NODE_SPACES; db++)
        if (size_limit_evicts(node->keyspaces.limit[db]))
            return;
    config_format(&given, CONFIG_INDEX_maxmemory_policy, policy);
    int64_t mebibytes = __atomic_load_n(&node->settings, __ATOMIC_ACQUIRE)->maxmemory >> 20;
    buffer_printf(
        out,
        "none: maxmemory-policy %s is ignored with persistence. Limit the cache's keyspace, "
        "as in `torc keyspace alter 0 maxsize %" PRId64 "mb policy %s`",
        policy, mebibytes > 0 ? mebibytes : EXAMPLE_MEBIBYTES,
        node->ignored_policy == POLICY_VOLATILE_TTL ? size_policy_name(SIZE_VOLATILE_LRU) : policy);
}
