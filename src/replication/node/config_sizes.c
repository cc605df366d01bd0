/* Threads and memory for a machine, where the settings leave the choice to Torc.
 *
 * Without maxmemory, table, cache and block cache take 1/8, 1/4 and 1/16 of the machine, or less on
 * a very small one. With it, they share in the same proportions what is left after the rest of the
 * process. A part that has a setting of its own gets that. run/server_memory.c lets table and cache
 * borrow from each other. */
#include "base/check.h"
#include "node/config.h"

#define MIB                     (UINT64_C(1) << 20)
#define TABLE_BYTES_MIN         (16 * MIB)
#define CACHE_BYTES_MIN         (16 * MIB)
#define BLOCK_CACHE_BYTES_MIN   (8 * MIB)
#define CLIENT_OUTPUT_BYTES_MIN (1024 * MIB)
#define CLIENT_OUTPUT_PART      6 /* of the machine; caps that minimum */
#define LOG_BYTES_MIN           (1024 * MIB)
#define LOG_BYTES_DEFAULT_MAX   (2048 * MIB) /* bounds the time a restart takes */
/* Memory is allocated by the megabyte, so a smaller table per shard would flush constantly. */
#define SHARD_TABLE_BYTES_MIN (8 * MIB)
#define SHARD_CACHE_BYTES_MIN (4 * MIB)
#define SHARD_MEMORY_BYTES    (128 * MIB) /* by default, at most one shard per this much memory */
#define SHARDS_MAX            64
#define IO_THREADS_MAX        64

/* The rest of the process: code, stacks, and buffers for flushes, compactions and peer links.
 * REST_PART also covers the draft pools of call/deferred.c. They take a 16th of the cache, and so
 * less than half of that part. */
#define REST_BYTES       (56 * MIB)
#define REST_SHARD_BYTES (8 * MIB)
#define REST_PART        8 /* plus maxmemory / REST_PART */
#define REQUESTS_PART    4 /* requests in flight; only the cache yields to them */

static uint64_t least_of(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t share(int64_t chosen, uint64_t whole, unsigned part, uint64_t least)
{
    if (chosen != 0)
        return (uint64_t)chosen;
    return whole / part > least ? whole / part : least;
}

static uint64_t usable_bytes(const struct settings *s, const struct config_machine *machine)
{
    return least_of(s->maxmemory != 0 ? (uint64_t)s->maxmemory : UINT64_MAX, machine->memory_bytes);
}

/* Each part gets its minimum first, and then its weight of the remainder. */
static void divide(const struct settings *s, uint64_t whole, struct config_sizes *sizes)
{
    struct {
        uint64_t *bytes, least;
        int64_t chosen;
        unsigned weight;
    } parts[] = {
        {&sizes->table_bytes, SHARD_TABLE_BYTES_MIN * sizes->shards, s->table_memory, 2},
        {&sizes->cache_bytes, SHARD_CACHE_BYTES_MIN * sizes->shards, s->cache_memory, 4},
        {&sizes->block_cache_bytes, BLOCK_CACHE_BYTES_MIN, s->block_cache_memory, 1},
    };
    uint64_t taken = REST_BYTES + REST_SHARD_BYTES * sizes->shards;
    unsigned weights = 0;
    for (size_t i = 0; i < ARRAY_SIZE(parts); i++) {
        if (parts[i].chosen == 0) {
            *parts[i].bytes = parts[i].least;
            weights += parts[i].weight;
        }
        taken += least_of(*parts[i].bytes, UINT64_MAX / 8); /* keeps the sum from overflowing */
    }
    uint64_t needed = taken + taken / (REST_PART - 1), usable = whole - whole / REST_PART;
    if (needed > whole) {
        sizes->maxmemory_needed = (needed + MIB - 1) / MIB * MIB;
        return;
    }
    for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
        if (parts[i].chosen == 0 && usable > taken)
            *parts[i].bytes += (usable - taken) / weights * parts[i].weight;
}

/* Shrinks *bytes to what `whole` leaves beside `taken`, unless it was chosen. */
static void shrink(uint64_t *bytes, int64_t chosen, uint64_t least, uint64_t whole, uint64_t taken)
{
    uint64_t left = whole > taken && whole - taken > least ? whole - taken : least;
    if (chosen == 0)
        *bytes = least_of(*bytes, left);
}

/* On a very small machine, the fixed fractions leave too little for the rest of the process. So
 * they do with more shards than the machine would get by default. Those only borrow from the cache,
 * because its size decides which commands are refused. */
static void confine(const struct settings *s, uint64_t whole, struct config_sizes *sizes)
{
    uint64_t usual = whole > SHARD_MEMORY_BYTES ? whole / SHARD_MEMORY_BYTES : 1;
    uint64_t kept = sizes->cache_bytes;
    if (sizes->shards > usual)
        shrink(&kept, s->cache_memory, SHARD_CACHE_BYTES_MIN * sizes->shards, kept,
               REST_SHARD_BYTES * (sizes->shards - usual));
    uint64_t taken = REST_BYTES + REST_SHARD_BYTES * sizes->shards + whole / REST_PART +
                     sizes->block_cache_bytes;
    shrink(&sizes->table_bytes, s->table_memory, SHARD_TABLE_BYTES_MIN * sizes->shards, whole,
           taken + whole / REQUESTS_PART);
    shrink(&sizes->cache_bytes, s->cache_memory, SHARD_CACHE_BYTES_MIN * sizes->shards, whole,
           taken + sizes->table_bytes);
    sizes->cache_loan_bytes = sizes->cache_bytes - least_of(kept, sizes->cache_bytes);
}

void config_sizes_memory(const struct settings *s, const struct config_machine *machine,
                         struct config_sizes *sizes)
{
    uint64_t memory = machine->memory_bytes, table_min = SHARD_TABLE_BYTES_MIN * sizes->shards;
    sizes->table_bytes = share(s->table_memory, memory, 8, TABLE_BYTES_MIN);
    sizes->cache_bytes = share(s->cache_memory, memory, 4, CACHE_BYTES_MIN);
    sizes->block_cache_bytes = share(s->block_cache_memory, memory, 16, BLOCK_CACHE_BYTES_MIN);
    sizes->table_raised = sizes->table_bytes < table_min && s->table_memory != 0;
    sizes->table_bytes = sizes->table_bytes < table_min ? table_min : sizes->table_bytes;
    sizes->maxmemory_needed = sizes->cache_loan_bytes = 0;
    if (s->maxmemory != 0 && s->persistence)
        divide(s, usable_bytes(s, machine), sizes);
    else if (s->persistence)
        confine(s, memory, sizes);
}

static unsigned shards_for(const struct settings *s, const struct config_machine *machine)
{
    uint64_t shards = (uint64_t)s->shards;
    if (shards == 0)
        shards = least_of(machine->cores <= 2 ? 1 : machine->cores - 1,
                          usable_bytes(s, machine) / SHARD_MEMORY_BYTES);
    return shards == 0 ? 1
                       : (unsigned)least_of(least_of(shards, SHARDS_MAX), (uint64_t)s->partitions);
}

struct config_sizes config_sizes(const struct settings *s, const struct config_machine *machine)
{
    unsigned cores = machine->cores > 0 ? machine->cores : 1;
    uint64_t output_min =
        least_of(CLIENT_OUTPUT_BYTES_MIN, machine->memory_bytes / CLIENT_OUTPUT_PART);
    struct config_sizes sizes = {
        .shards = shards_for(s, machine),
        .client_output_bytes = share(0, machine->memory_bytes, 8, output_min),
        .io_threads = (unsigned)least_of(s->io_threads != 0 ? (uint64_t)s->io_threads : 2 * cores,
                                         IO_THREADS_MAX),
    };
    config_sizes_memory(s, machine, &sizes);
    uint64_t log_bytes = 4 * least_of(sizes.table_bytes, LOG_BYTES_DEFAULT_MAX / 4);
    sizes.log_bytes_max = share(s->log_bytes_max, log_bytes, 1, LOG_BYTES_MIN);
    return sizes;
}
