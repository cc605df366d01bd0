/* Background threads for struct work: readers for what clients wait for, and a few nicer threads
 * for long work. Counts have their own: after a snapshot is installed every keyspace is counted
 * again, and writers would wait for a flush that is queued behind them all.
 *
 * Scans get at most half of the readers, or the only one: applying entries needs reads too.
 *
 * Work is run in the order it came, per class. When it ran, it is put into its owner's mailbox, and
 * the owner calls `done` on its own thread (executor_finish). An owner outlives its work. */
#pragma once

#include "base/work.h"
#include "net/mailbox.h"

struct executor;

struct executor_owner {
    struct executor *executor;
    struct mailbox finished; /* struct work */
    atomic_uint under_way;   /* submitted and not yet done */
    void (*wake)(struct executor_owner *owner);
};

/* Counts get as many threads as flushes. */
int executor_create(unsigned readers, unsigned flushers, struct executor **ret_executor);
/* Runs what was submitted to its end, then stops. NULL is allowed. */
void executor_free(struct executor *executor);

void executor_owner_init(struct executor_owner *owner, struct executor *executor,
                         void (*wake)(struct executor_owner *owner));
/* From any thread; `done` will be called by the owner's. */
void executor_submit(struct executor_owner *owner, struct work *work);
/* Calls `done` of what has run, on the owner's thread. Returns how many. */
unsigned executor_finish(struct executor_owner *owner);
/* Nothing is under way. */
static inline bool executor_idle(struct executor_owner *owner)
{
    return atomic_load_explicit(&owner->under_way, memory_order_acquire) == 0;
}
