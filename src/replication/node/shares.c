#include "node/shares.h"

#include "node/config.h"
#include "node/node.h"

#define KIB             (UINT64_C(1) << 10)
#define MIB             (UINT64_C(1) << 20)
#define UNCOUNTED_BYTES (4 * KIB) /* of each holder */

enum {
    OF_MACHINE = 0,
    OF_MAXMEMORY = 1, /* or of the machine, if that is lower */
    BY_SHARD = 2,     /* the shards divide the fraction; `least` and `most` are each one's */
    OF_SMALLEST = 4,  /* of the smallest member's machine, if that is known */
};

struct fraction {
    unsigned of;
    uint64_t part, least, most;
};

/* The shards don't divide the limits of queues, as one client's messages may all go to one. */
static const struct fraction limits[SHARE_COUNT] = {
    [SHARE_TRACKED_KEYS] = {OF_MAXMEMORY, 32, 2 * MIB, 128 * MIB},
    [SHARE_TRACKING_INBOX] = {OF_MAXMEMORY, 64, MIB, 8 * MIB},
    [SHARE_TRACKING_STAGES] = {OF_MAXMEMORY, 64, MIB, UINT64_MAX},
    [SHARE_EVAL_TEXTS] = {OF_MAXMEMORY | BY_SHARD, 32, MIB, UINT64_MAX},
    [SHARE_COMPILED_SCRIPTS] = {OF_MAXMEMORY | BY_SHARD, 32, 2 * MIB, 16 * MIB},
    [SHARE_TXN_HINTS] = {OF_MAXMEMORY | BY_SHARD, 64, 256 * KIB, 8 * MIB},
    [SHARE_PUBSUB_QUEUE] = {OF_MAXMEMORY, 64, MIB, 16 * MIB},
    [SHARE_PUBSUB_EVENTS] = {OF_MACHINE, 16, 4 * MIB, 64 * MIB},
    [SHARE_PUBSUB_BACKLOG] = {OF_MACHINE, 16, 4 * MIB, 128 * MIB},
    [SHARE_MONITOR_INBOX] = {OF_MACHINE, 32, 2 * MIB, 32 * MIB},
    [SHARE_ETCD_REQUESTS] = {OF_MACHINE, 8, 8 * MIB, 256 * MIB},
    [SHARE_SIEVES] = {OF_MACHINE | BY_SHARD, 16, 4 * MIB, 256 * MIB},
    [SHARE_READ_TIMES] = {OF_MAXMEMORY | BY_SHARD, 32, MIB, 256 * MIB},
    [SHARE_INSTALLS] = {OF_MAXMEMORY | BY_SHARD, 16, 0, UINT64_MAX},
    [SHARE_UNAPPLIED] = {OF_MAXMEMORY | BY_SHARD, 16, 0, UINT64_MAX},
    [SHARE_LOG_WINDOWS] = {OF_MAXMEMORY | BY_SHARD, 32, 0, UINT64_MAX},
    [SHARE_LINK_BACKLOG] = {OF_MAXMEMORY, 32, 4 * MIB, UINT64_MAX},
    [SHARE_QUORUM_PAGES] = {OF_MAXMEMORY, 32, 0, UINT64_MAX},
    [SHARE_KEPT] = {OF_MACHINE, 8, 0, UINT64_MAX},
    [SHARE_KEYS_REPLY] = {OF_MACHINE, 8, 0, 256 * MIB},
    [SHARE_KEY_LISTS] = {OF_MACHINE, 8, 0, 256 * MIB},
    [SHARE_LCS_TABLE] = {OF_SMALLEST, 8, 0, 256 * MIB},
    [SHARE_SORTED] = {OF_MACHINE, 16, 0, 128 * MIB},
};

static uint64_t fraction_of(const struct fraction *f, uint64_t whole)
{
    uint64_t amount = whole / f->part > f->least ? whole / f->part : f->least;
    return whole != 0 && amount < f->most ? amount : f->most;
}

uint64_t shares_limit(const struct node *node, enum share share)
{
    const struct fraction *f = &limits[share];
    const struct large *large = &node->large;
    uint64_t whole =
        metrics_read(f->of & OF_MAXMEMORY ? &large->memory_bytes : &large->machine_bytes);
    if ((f->of & OF_SMALLEST) && metrics_read(&large->smallest_bytes) != 0)
        whole = metrics_read(&large->smallest_bytes);
    return fraction_of(f, f->of & BY_SHARD ? whole / node->shards : whole);
}

bool shares_is_lowered(const struct node *node, enum share share)
{
    return shares_limit(node, share) < limits[share].most;
}

void shares_fit_settings(struct settings *s, uint64_t machine_bytes)
{
    uint64_t maxmemory = (uint64_t)s->maxmemory;
    uint64_t memory_bytes = maxmemory != 0 && maxmemory < machine_bytes ? maxmemory : machine_bytes;
#define SETTING(field, of, part, least)         \
    {                                           \
        &s->field, CONFIG_INDEX_##field,        \
        {                                       \
            of, part, least, (uint64_t)s->field \
        }                                       \
    }
    const struct {
        int64_t *value;
        unsigned index;
        struct fraction fraction;
    } settings[] = {
        SETTING(peer_input_bytes_max, OF_MAXMEMORY, 16, 8 * MIB),
        SETTING(peer_output_bytes_max, OF_MACHINE, 16, 8 * MIB),
        SETTING(pubsub_peer_bytes, OF_MACHINE, 16, 8 * MIB),
        SETTING(script_memory_max, OF_MACHINE, 8, 16 * MIB),
        SETTING(script_cache_bytes, OF_MACHINE, 32, 2 * MIB),
        SETTING(multi_bytes_max, OF_MACHINE, 8, 8 * MIB),
        SETTING(value_bytes_max, OF_MACHINE, 16, 8 * MIB), /* up to eight copies exist at once */
        SETTING(max_clients, OF_MACHINE, 64 * KIB, 1000),
    };
#undef SETTING
    for (size_t i = 0; i < ARRAY_SIZE(settings); i++) {
        const struct fraction *f = &settings[i].fraction;
        if (s->source[settings[i].index] == FROM_DEFAULT)
            *settings[i].value =
                (int64_t)fraction_of(f, f->of & OF_MAXMEMORY ? memory_bytes : machine_bytes);
    }
}

static uint64_t counted(uint64_t bytes)
{
    return bytes > UNCOUNTED_BYTES ? bytes - UNCOUNTED_BYTES : 0;
}

void shares_keep(struct node *node, uint64_t before, uint64_t after)
{
    uint64_t change = counted(after) - counted(before); /* wraps around if the holder has shrunk */
    if (change != 0)
        __atomic_add_fetch(&node->kept_bytes, change, __ATOMIC_RELAXED);
}

bool shares_may_keep(const struct node *node, uint64_t before, uint64_t after)
{
    if (counted(after) <= counted(before))
        return true;
    uint64_t kept = __atomic_load_n(&node->kept_bytes, __ATOMIC_RELAXED);
    return kept + counted(after) - counted(before) <= shares_limit(node, SHARE_KEPT);
}
