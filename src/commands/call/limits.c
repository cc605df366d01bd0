#include "call/limits.h"

#include "call/weight.h"
#include "node/busy.h"
#include "node/config.h"
#include "node/timing.h"

#define REHEARSED_EXTRA_NS UINT64_C(10000000000) /* well within what /livez allows */
#define CLUSTER_TIME_NS    100000000 /* a script's time limit at the default election timeout */

uint64_t call_write_bytes_max(const struct node *node)
{
    uint64_t bytes = weight_copied_bytes_max(node);
    return bytes < ATOMIC_BYTES_MAX ? bytes : ATOMIC_BYTES_MAX;
}

uint64_t call_bulk_write_bytes_max(const struct node *node)
{
    uint64_t bytes = weight_copied_bytes_max(node) / 2;
    return bytes < ATOMIC_BYTES_MAX ? bytes : ATOMIC_BYTES_MAX;
}

const char *call_write_limit_note(uint64_t bytes_max)
{
    return bytes_max < ATOMIC_BYTES_MAX ? CALL_MEMORY_NOTE : "";
}

/* The limit while a member does not know busy signals, and so misses the heartbeats. */
static uint64_t cluster_time_ns(const struct call *c)
{
    return timing_scaled(c->node, CLUSTER_TIME_NS);
}

uint64_t call_time_ns_max(const struct call *c, bool in_cluster)
{
    uint64_t ns = (uint64_t)call_settings(c)->script_time_max * 1000000;
    /* The real run after a rehearsal can't be undone, so it must not fail for being slower. */
    if (c->script != NULL && c->script->rehearsed)
        return ns + REHEARSED_EXTRA_NS;
    return in_cluster && !c->shard->runs_long && ns > cluster_time_ns(c) ? cluster_time_ns(c) : ns;
}

uint64_t call_stall_us_max(const struct call *c)
{
    if (c->shard->runs_long) /* leaves time to end the turn before its excuse does */
        return (uint64_t)call_settings(c)->script_time_max * 1000 + BUSY_SPARE_US / 2;
    return 2 * cluster_time_ns(c) / 1000;
}
