/* Hands a script's transaction over to a lane: see txn_set_yields(). */
#include "route/txn/txn_private.h"

#include "command/front_state.h"
#include "node/timing.h"

#define TRACKED_MISSES_MAX 32 /* runs that miss rows; then a tracked script yields */

static bool fits_lane(const struct txn *t)
{
    uint64_t dbs = 0;
    for (unsigned i = 0; t->yields != 0 && i < txn_overlay_count(&t->overlay); i++)
        if (!txn_overlay_row(&t->overlay, i)->node)
            dbs |= UINT64_C(1) << txn_overlay_row(&t->overlay, i)->db;
    return t->yields != 0 && dbs == t->yields && txn_part_count(t) == 1;
}

bool txn_yields_at_start(struct txn *t)
{
    if (t->caller != NULL && t->caller->reader != 0)
        return false;
    bool fits = fits_lane(t);
    t->yields = 0;
    return fits;
}

/* Whether a tracked script should stop fetching rows, while the lane still has time to run it. */
bool txn_fetches_too_long(const struct txn *t)
{
    uint64_t reserve_us = timing_command_us(t->front->node) / 2;
    return t->misses >= TRACKED_MISSES_MAX ||
           front_now_us(t->front) + reserve_us >= t->yield_due_us;
}

/* Ends a tracked script's transaction before it commits, if the lane can take over. */
bool txn_try_yield(struct txn *t)
{
    if (!fits_lane(t) || t->rehomed || front_now_us(t->front) >= t->yield_due_us)
        return false;
    txn_settle(t, TXN_YIELDED);
    txn_release(t);
    return true;
}
