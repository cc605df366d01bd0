#include "run/server_memory.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/logger.h"
#include "base/status.h"
#include "command/admin.h"
#include "host/machine.h"
#include "node/shares.h"
#include "rocks/tier_rocks.h"
#include "run/server_private.h"

#define PROBE_EVERY_MS   1000
#define DRIFT_PART       64 /* of the machine: a smaller change of its memory is ignored */
#define LOAD_PART        16 /* of the machine: what a turn of all shards may load beyond the cache */
#define LONG_ROWS_PART   8  /* of the machine: the input rows of a compaction */
#define UNUSED_HEAP_PART 32 /* trim the heap once this part of the memory is unused */
/* config_sizes() reserves this much for peer links and replication, which a standalone node lacks.
 * If the node joins a cluster, shard_memory_lend() takes it back. */
#define CLUSTER_RESERVE_BYTES (UINT64_C(32) << 20)
#define CLUSTER_RESERVE_PART  4 /* but at most this part of maxmemory */
#define KEEPS_KEYS_TEXT                                                                           \
    "with persistence no key is evicted: those that do not fit in maxmemory are read from disk. " \
    "For a cache, %slimit its keyspace: KEYSPACE ALTER %s MAXSIZE size POLICY allkeys-lru"

static struct config_sizes sizes_for(const struct server *server, const struct settings *s)
{
    struct config_machine machine = {.memory_bytes = server->memory.machine_bytes};
    struct config_sizes sizes = server->sizes;
    config_sizes_memory(s, &machine, &sizes);
    sizes.client_output_bytes = config_sizes(s, &machine).client_output_bytes;
    return sizes;
}

static void resize(const struct server *server, const struct settings *s,
                   const struct config_sizes *sizes, struct engine *e)
{
    engine_resize(e, sizes->table_bytes / sizes->shards, sizes->cache_bytes / sizes->shards,
                  s->maxmemory != 0 || s->cache_memory == 0);
    if (s->maxmemory == 0 || s->table_memory != 0 || s->cache_memory != 0)
        return;
    engine_pool(e);
    unsigned part = CLUSTER_RESERVE_PART + (sizes->shards > 1); /* their heaps need some of it */
    uint64_t spare = server->shared.node->large.memory_bytes / part;
    spare = spare < CLUSTER_RESERVE_BYTES ? spare : CLUSTER_RESERVE_BYTES;
    bool has_spare = datadir_cluster(&server->dir) == 0 && sizes->maxmemory_needed == 0;
    engine_pool_extend(e, has_spare ? spare / sizes->shards : 0);
}

static void apply(struct server *server, const struct settings *s)
{
    struct config_sizes sizes = sizes_for(server, s);
    server->maxmemory = s->maxmemory;
    server->maxmemory_policy = s->maxmemory_policy;
    atomic_store(&server->shared.client_output_bytes, sizes.client_output_bytes);
    atomic_store(&server->shared.cache_loan_bytes, sizes.cache_loan_bytes);
    uint64_t memory_bytes = server->memory.machine_bytes;
    uint64_t load_bytes = memory_bytes / LOAD_PART;
    __atomic_store_n(&server->shared.node->large.machine_bytes, memory_bytes, __ATOMIC_RELAXED);
    if (s->maxmemory != 0 && (uint64_t)s->maxmemory < memory_bytes)
        memory_bytes = (uint64_t)s->maxmemory;
    __atomic_store_n(&server->shared.node->large.memory_bytes, memory_bytes, __ATOMIC_RELAXED);
    budget_resize(&server->shared.node->large.budget, memory_bytes);
    for (unsigned i = 0; i < sizes.shards; i++) {
        struct shard_thread *t = server->shared.threads[i];
        engine_limit_loads(t->shard->engine, server->shared.threads[0]->shard->engine, load_bytes);
        if (server->durable)
            resize(server, s, &sizes, t->shard->engine);
        else
            shard_memory_configure(t, s, sizes.table_bytes + sizes.cache_bytes);
    }
    if (!server->durable)
        return;
    tier_rocks_cache_bytes(server->dir.tier, sizes.block_cache_bytes);
    tier_rocks_long_rows_max(server->dir.tier,
                             server->shared.node->large.machine_bytes / LONG_ROWS_PART);
}

/* `copies`: how many times that amount the machine needs, with what else the node holds. */
static void warn_of_limit(const struct node *node, unsigned setting, int64_t bytes, unsigned copies)
{
    uint64_t most = node->large.machine_bytes / copies;
    if (node->settings->source[setting] != FROM_DEFAULT && (uint64_t)bytes > most)
        log_event(LOG_WARNING, "limit_above_memory",
                  "setting=%s value=%" PRId64 " fits=%" PRIu64
                  " text=this node's memory can't hold so much: lower the setting, or raise the "
                  "memory of its machine or container",
                  config_name(setting), bytes, most);
}

static void warn_of_limits(const struct node *node)
{
#define WARN(field, copies) warn_of_limit(node, CONFIG_INDEX_##field, node->settings->field, copies)
    WARN(query_buffer_bytes, 4);
    WARN(proto_max_bulk_len, 4);
    WARN(client_output_memory, 2);
    WARN(script_memory_max, 2);
    WARN(multi_bytes_max, 4);
    WARN(value_bytes_max, 8);
    WARN(cluster_command_bytes_max, 16);
    WARN(script_cache_bytes, 2);
    WARN(peer_input_bytes_max, 2);
    WARN(peer_output_bytes_max, 2);
    WARN(maxmemory, 1);
    WARN(table_memory, 1);
    WARN(cache_memory, 1);
    WARN(block_cache_memory, 1);
#undef WARN
}

static void warn_of_shards(const struct server *server)
{
    struct settings all = {.persistence = server->durable, .maxmemory = INT64_MAX};
    uint64_t needed = sizes_for(server, &all).maxmemory_needed;
    if (needed != 0)
        log_event(LOG_WARNING, "memory_limit_too_low",
                  "needed=%" PRIu64 " shards=%u text=the server may exceed the memory of its "
                  "machine or container: raise that, or restart it with fewer shards",
                  needed, server->sizes.shards);
}

/* For maxmemory_too_low: the lower of maxmemory and the machine's memory is the limit. */
static const char *what_to_raise(const struct server *server)
{
    uint64_t needed = server->sizes.maxmemory_needed;
    if (needed <= server->memory.machine_bytes)
        return "maxmemory: raise it";
    if (needed <= (uint64_t)server->settings->maxmemory)
        return "the memory of its machine or container: raise that";
    return "maxmemory and the memory of its machine or container: raise both";
}

/* For KEEPS_KEYS_TEXT. A member of a cluster can't run without persistence. */
static const char *other_cache(const struct server *server)
{
    return server_begins_alone(server) ? "start with persistence no, or " : "";
}

void server_memory_start(struct server *server)
{
    struct settings *s = server->settings;
    if (server->durable && s->maxmemory_policy != POLICY_NOEVICTION) {
        log_event(LOG_WARNING, "maxmemory_policy_ignored", "text=" KEEPS_KEYS_TEXT,
                  other_cache(server), "0");
        server->shared.node->ignored_policy = s->maxmemory_policy;
        s->maxmemory_policy = POLICY_NOEVICTION; /* what CONFIG GET and INFO show */
    }
    if (server->sizes.maxmemory_needed != 0)
        log_event(LOG_WARNING, "maxmemory_too_low",
                  "maxmemory=%" PRId64 " needed=%" PRIu64
                  " shards=%u text=the server may take more "
                  "than %s, or lower shards, table-memory, cache-memory or block-cache-memory",
                  s->maxmemory, server->sizes.maxmemory_needed, server->sizes.shards,
                  what_to_raise(server));
    warn_of_shards(server);
    apply(server, s);
    warn_of_limits(server->shared.node);
}

void server_memory_tick(const struct server *server)
{
    uint64_t bytes = metrics_read(&server->shared.node->large.memory_bytes) / UNUSED_HEAP_PART;
    server_process_trim(bytes);
    /* Between two ticks, the freed copies of a few long values would fill a small container. */
    server_process_release_above(bytes);
}

int server_memory_check(const struct server *server, const struct settings *fresh, unsigned setting,
                        char *error, size_t error_bytes)
{
    if (!server->durable)
        return 0;
    if (setting == CONFIG_INDEX_maxmemory_policy) {
        if (fresh->maxmemory_policy == POLICY_NOEVICTION)
            return 0;
        snprintf(error, error_bytes, KEEPS_KEYS_TEXT, other_cache(server), "name");
        return ST_INVALID;
    }
    uint64_t needed = sizes_for(server, fresh).maxmemory_needed;
    if (needed == 0)
        return 0;
    snprintf(error, error_bytes,
             "this server needs at least %" PRIu64 "mb. For less, restart it with fewer shards, or "
             "lower table-memory, cache-memory or block-cache-memory",
             needed >> 20);
    return ST_INVALID;
}

void server_memory_changed(struct server *server, const struct settings *s)
{
    if (s->maxmemory != server->maxmemory || s->maxmemory_policy != server->maxmemory_policy ||
        server->memory.machine_bytes != server->shared.node->large.machine_bytes)
        apply(server, s);
}

/* --- a limit that changes --- */

/* The node's settings, with the defaults that a start would choose now, if they can change. */
static struct settings *settings_refitted(const struct server *server)
{
    struct settings *s = settings_clone(server->shared.node->settings), *defaults = settings_new();
    defaults->max_clients = server->settings->max_clients; /* more would need descriptors */
    shares_fit_settings(defaults, server->memory.machine_bytes);
#define FOLLOW(field) \
    s->field = s->source[CONFIG_INDEX_##field] == FROM_DEFAULT ? defaults->field : s->field
    FOLLOW(script_memory_max);
    FOLLOW(script_cache_bytes);
    FOLLOW(multi_bytes_max);
    FOLLOW(value_bytes_max);
    FOLLOW(max_clients);
#undef FOLLOW
    settings_unref(defaults);
    return s;
}

static void on_held(struct shard_hold *hold)
{
    struct server *server = container_of(hold, struct server, memory.hold);
    struct server_memory *m = &server->memory;
    log_event(LOG_NOTICE, "memory_limit_changed", "from=%" PRIu64 " to=%" PRIu64, m->machine_bytes,
              m->probed_bytes);
    m->machine_bytes = m->probed_bytes;
    front_group_publish(server->fronts, settings_refitted(server));
    CHECK(server->shared.node->large.machine_bytes == m->machine_bytes); /* by its hook */
    warn_of_limits(server->shared.node);
    warn_of_shards(server);
    shard_release(hold);
    atomic_store(&m->resizing, false);
}

static void hold_all(struct env_task *task, struct shard *home)
{
    struct server_memory *m = container_of(task, struct server_memory, task);
    m->hold = (struct shard_hold){.ready = on_held};
    shard_acquire(home, &m->hold, UINT64_MAX >> (64 - home->node->shards));
}

/* A balloon driver moves MemTotal in small steps, and each resize pauses all shards. */
static bool has_changed(const struct server_memory *m)
{
    uint64_t drift = m->machine_bytes / DRIFT_PART;
    return m->probed_bytes > m->machine_bytes + drift || m->probed_bytes < m->machine_bytes - drift;
}

void server_memory_follow(struct server *server, uint64_t now_ms)
{
    struct server_memory *m = &server->memory;
    if (now_ms < m->probe_ms || atomic_load(&m->resizing))
        return;
    m->probe_ms = now_ms + PROBE_EVERY_MS;
    m->probed_bytes = machine_memory_bytes();
    if (m->probed_bytes == 0 || !has_changed(m))
        return;
    atomic_store(&m->resizing, true);
    m->task = (struct env_task){.run = hold_all};
    shard_thread_post(server->shared.threads[0], &m->task);
}
