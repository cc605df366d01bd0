#include "call/limits.h"

#include "call/weight.h"
#include "node/busy.h"
#include "node/config.h"

#define REHEARSED_EXTRA_NS UINT64_C(10000000000) /* well within what /livez allows */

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

uint64_t call_time_ns_max(const struct call *c)
{
    uint64_t ns = (uint64_t)call_settings(c)->script_time_max * 1000000;
    /* The real run after a rehearsal can't be undone, so it must not fail for being slower. */
    if (c->script != NULL && c->script->rehearsed)
        return ns + REHEARSED_EXTRA_NS;
    return ns;
}

uint64_t call_stall_us_max(const struct call *c)
{
    /* This leaves time to end the turn before its excuse does. */
    return (uint64_t)call_settings(c)->script_time_max * 1000 + BUSY_SPARE_US / 2;
}
