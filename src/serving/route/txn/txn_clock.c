#include "route/txn/txn_clock.h"

#include "route/txn/txn_overlay.h"

#define ABSENT_ROUNDS_MAX 2

uint64_t txn_clock_read(struct txn_clock *clock, const struct txn_overlay *o, uint64_t now_ms)
{
    unsigned keys = 0, live_before = 0, live = 0;
    if (!o->asks)
        return now_ms;
    for (unsigned i = 0; i < txn_overlay_count(o); i++) {
        const struct txn_row *row = txn_overlay_row(o, i);
        if (row->node || !row->known)
            continue;
        keys++;
        live_before += record_live(&row->record, clock->ms);
        live += record_live(&row->record, now_ms);
    }
    bool same = clock->ms != 0 && live == clock->live_keys && live_before == live;
    clock->absent_rounds = same ? clock->absent_rounds + (keys > clock->keys) : 0;
    clock->keys = keys;
    clock->live_keys = live;
    if (clock->absent_rounds < ABSENT_ROUNDS_MAX)
        clock->ms = now_ms;
    return clock->ms;
}
