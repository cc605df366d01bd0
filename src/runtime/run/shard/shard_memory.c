#include "run/shard/shard_memory.h"

#include "base/logger.h"
#include "cluster/view/cluster_view.h"
#include "command/atomic/eval.h"
#include "command/front_state.h"
#include "command/pubsub/pubsub.h"
#include "command/tracking/tracking.h"
#include "node/config.h"
#include "node/large.h"
#include "route/reach.h"
#include "route/txn/txn_hints.h"
#include "run/server_private.h"
#include "run/shard/shard_thread.h"
#include "store/engine_tally.h"

#define WARN_EVERY_US   60000000
#define LEND_US         60000000 /* flushes and compactions follow a write */
#define LARGE_COPIES    16       /* about half to replicate a value, and half in the cold tier */
#define SCRATCH_PART    64 /* of the budget: what a shard keeps of its buffer for edited values */
#define COLD_COPIES     3
#define LONG_VALUE_PART 64 /* of the machine */

#define CHECK_US        4000
#define CLIENT_BYTES    (16u << 10) /* a connection with short requests and replies */

/* Parts of the memory. The main thread trims at half as much unused heap, so a shard spends its
 * time on that only if the main thread is behind, or if that much is fragments, which no trim
 * frees. */
#define TRIM_STEP_PART   64
#define TRIM_UNUSED_PART 16

static const struct evict_policy policies[] = {
    [POLICY_NOEVICTION] = {EVICT_NOTHING, false}, [POLICY_ALLKEYS_LRU] = {EVICT_LRU, false},
    [POLICY_ALLKEYS_LFU] = {EVICT_LFU, false},    [POLICY_ALLKEYS_RANDOM] = {EVICT_ANY, false},
    [POLICY_VOLATILE_LRU] = {EVICT_LRU, true},    [POLICY_VOLATILE_LFU] = {EVICT_LFU, true},
    [POLICY_VOLATILE_RANDOM] = {EVICT_ANY, true}, [POLICY_VOLATILE_TTL] = {EVICT_TTL, true},
};

static void on_evicted(struct engine_evictions *x, const struct key *key)
{
    front_evicted(container_of(x, struct shard_thread, memory.evictions)->front, key);
}

void shard_memory_configure(struct shard_thread *t, const struct settings *s,
                            uint64_t default_bytes)
{
    struct shard_memory *m = &t->memory;
    m->evicts = s->maxmemory_policy != POLICY_NOEVICTION;
    m->node_bytes = s->maxmemory != 0 ? (uint64_t)s->maxmemory : m->evicts ? default_bytes : 0;
    if (m->node_bytes > INT64_MAX)
        m->node_bytes = INT64_MAX;
    m->evictions.evicted = on_evicted;
    engine_evict(t->shard->engine, policies[s->maxmemory_policy],
                 m->node_bytes != 0 ? &m->evictions : NULL);
    shard_memory_publish(t);
}

/* Without eviction only live rows count, so that a delete frees space at once. */
void shard_memory_publish(struct shard_thread *t)
{
    struct shard_memory *m = &t->memory;
    struct table_usage u = engine_usage(t->shard->engine);
    atomic_store_explicit(&m->bytes, m->evicts ? u.bytes : u.kept_bytes, memory_order_relaxed);
    atomic_store_explicit(&m->kept_bytes, u.kept_bytes, memory_order_relaxed);
}

void shard_memory_limit(struct shard_thread *t)
{
    const struct shard_thread_shared *shared = t->shared;
    CHECK(shared->count > 0);
    int64_t left = (int64_t)t->memory.node_bytes, evictable = left, kept_here = 0;
    for (unsigned i = 0; i < shared->count; i++) {
        struct shard_memory *m = &shared->threads[i]->memory;
        int64_t kept = (int64_t)atomic_load_explicit(&m->kept_bytes, memory_order_relaxed);
        evictable -= kept;
        if (i == t->id)
            kept_here = kept;
        else
            left -= (int64_t)atomic_load_explicit(&m->bytes, memory_order_relaxed);
    }
    int64_t entitled = evictable > 0 ? kept_here + evictable / (int64_t)shared->count : 0;
    engine_limit(t->shard->engine, (uint64_t)(left > entitled ? left : entitled));
}

/* The freed heap of long rows stays resident. Short rows can't reuse it, as they live in chunks,
 * and neither can other threads. Fast writes, cold reads or scans outrun server_memory_tick(), so
 * their rows trim the heap too. So do replies, while many long ones are in flight. */
static void trim(struct shard_thread *t)
{
    struct shard_memory *m = &t->memory;
    uint64_t memory_bytes = metrics_read(&t->shared->node->large.memory_bytes);
    uint64_t grown = engine_usage(t->shard->engine).fresh_bytes - m->fresh_bytes;
    m->fresh_bytes += grown;
    uint64_t sent = metrics_read(&t->metrics->net_output_bytes); /* RESETSTAT lowers it */
    if (budget_is_tight(&t->shared->node->large.budget) && sent > m->sent_bytes)
        grown += sent - m->sent_bytes;
    m->sent_bytes = sent;
    if (likely(grown == 0))
        return;
    if (atomic_fetch_add(&t->shared->grown_bytes, grown) + grown < memory_bytes / TRIM_STEP_PART)
        return;
    atomic_store(&t->shared->grown_bytes, 0);
    server_process_trim(memory_bytes / TRIM_UNUSED_PART);
}

/* What the cold tier takes to flush and compact a standalone node's recent values, if they are
 * long for this machine. A member lends more: see shard_memory_lend(). */
static uint64_t cold_copies_bytes(struct shard_thread *t)
{
    const struct shard_memory_large *large = &t->shared->large;
    if (cluster_view_clustered(t->shard->view))
        return 0;
    uint64_t longest = engine_take_longest(t->shard->engine);
    uint64_t least = metrics_read(&t->shared->node->large.machine_bytes) / LONG_VALUE_PART;
    if (longest > least)
        shard_memory_note_large(t, longest);
    uint64_t bytes = atomic_load(&large->bytes);
    return bytes > least && t->shard->now_us < atomic_load(&large->until_us) ? COLD_COPIES * bytes
                                                                             : 0;
}

void shard_memory_check(struct shard_thread *t)
{
    const struct shard_thread_shared *shared = t->shared;
    struct shard_memory *m = &t->memory;
    m->check_us = t->shard->now_us + CHECK_US;
    uint64_t own = tracking_bytes(t->front) + eval_bytes(t->front) + pubsub_exempt_bytes(t->front) +
                   engine_weights_memory(t->shard->engine);
    if (t->front->reach != NULL)
        own += txn_hints_bytes(t->front->reach->hints);
    atomic_store_explicit(&m->clients_bytes, own, memory_order_relaxed);
    uint64_t bytes = budget_memory(&shared->node->large.budget) + cold_copies_bytes(t) +
                     atomic_load(&shared->cache_loan_bytes) +
                     metrics_read(&shared->node->kept_bytes) +
                     (uint64_t)atomic_load(&shared->clients) * CLIENT_BYTES;
    for (unsigned i = 0; i < shared->count; i++)
        bytes += atomic_load(&shared->threads[i]->memory.clients_bytes);
    CHECK(shared->count > 0);
    bool given = t->front->settings->cache_memory != 0;
    engine_cache_yield(t->shard->engine, given ? 0 : bytes / shared->count);
    struct budget *budget = &shared->node->large.budget;
    budget_fit_clients(budget, atomic_load(&shared->clients));
    /* While the cache yields nothing, requests get only half of their budget. */
    bool recalled = !given && engine_cache_is_recalled(t->shard->engine);
    budget_count(budget, BUDGET_RESERVED, &m->recalled_bytes,
                 recalled ? budget_limit(budget) / 2 / shared->count : 0);
    if (t->front->host.scratch.cap > budget_limit(budget) / SCRATCH_PART)
        buffer_free(&t->front->host.scratch);
    trim(t);
}

void shard_memory_replayed(struct shard_thread *t)
{
    /* The front belongs to the shard's thread, which already answers clients. */
    const struct settings *s = __atomic_load_n(&t->shared->node->settings, __ATOMIC_ACQUIRE);
    if (s->cache_memory == 0)
        engine_cache_yield(t->shard->engine, cold_copies_bytes(t) / t->shared->count);
    trim(t);
}

/* If shards race, the shorter write may count until the next long one. */
void shard_memory_note_large(const struct shard_thread *t, uint64_t bytes)
{
    struct shard_memory_large *large = &t->shared->large;
    if (bytes > atomic_load(&large->bytes) || t->shard->now_us >= atomic_load(&large->until_us))
        atomic_store(&large->bytes, bytes);
    if (bytes >= atomic_load(&large->bytes) / 2) /* else shorter writes would keep a large loan */
        atomic_store(&large->until_us, t->shard->now_us + LEND_US);
}

void shard_memory_lend(struct shard_thread *t)
{
    struct shard_memory_large *large = &t->shared->large;
    uint64_t longest = engine_take_longest(t->shard->engine), bytes = 0;
    if (unlikely(longest > LARGE_ABOVE_BYTES)) /* its entry may be short, as for SETRANGE */
        shard_memory_note_large(t, longest);
    if (unlikely(t->shard->now_us < atomic_load(&large->until_us)))
        bytes = atomic_load(&large->bytes) * LARGE_COPIES / t->shared->count;
    engine_pool_extend(t->shard->engine, 0); /* a member needs its whole reserve */
    engine_cache_lend(t->shard->engine, bytes);
}

void shard_memory_warn(struct shard_thread *t)
{
    struct shard_memory *m = &t->memory;
    if (m->warned_us != 0 && t->shard->now_us < m->warned_us + WARN_EVERY_US)
        return;
    m->warned_us = t->shard->now_us;
    log_event(LOG_WARNING, "memory_full",
              "shard=%u text=writes are refused: delete keys, raise maxmemory, or set a "
              "maxmemory-policy that may evict them",
              t->id);
}
