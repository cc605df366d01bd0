/* Decides at which turn's end a shard starts the sync that its replicas have requested.
 *
 * A sync costs as much as dozens of writes, and frames come in bursts. So the shard first polls for
 * more input, without sleeping, as long as each turn brings frames. It stops polling SYNC_GATHER_US
 * after the start of the turn that requested the sync. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define SYNC_GATHER_US 500

struct sync_gather {
    uint64_t due_us; /* 0: no sync is pending */
    bool more;       /* another turn may bring more to sync */
};

static inline bool sync_gather_pending(const struct sync_gather *g)
{
    return g->due_us != 0;
}

static inline void sync_gather_ask(struct sync_gather *g, uint64_t turn_begin_us)
{
    if (!sync_gather_pending(g))
        *g = (struct sync_gather){.due_us = turn_begin_us + SYNC_GATHER_US, .more = true};
}

static inline void sync_gather_frame(struct sync_gather *g)
{
    g->more = true;
}

/* Call at a turn's end while a sync is pending. Returns true if the sync should start now. */
static inline bool sync_gather_over(struct sync_gather *g, uint64_t now_us)
{
    if (!g->more || now_us >= g->due_us)
        g->due_us = 0;
    g->more = false;
    return !sync_gather_pending(g);
}
