/* Finds stale due rows (history.h) by a partition's recent events.
 *
 * A write to a key that has expired can't remove the key's due row: the row's name has the old
 * expiry, which a replica may have dropped. Such a row is stale, and must not become an event. The
 * key's own row does not show that, since tombstones are dropped too. The key's last event does.
 *
 * Each event is read once: backwards to the time asked for, and forwards as the history grows.
 *
 * Not guaranteed: a stale row is missed if the key's events are past the retention, or if more
 * than HISTORY_RECENT_KEYS_MAX keys were deleted or given a TTL since the row fell due. */
#pragma once

#include "call/history.h"
#include "store/engine.h"

#define HISTORY_RECENT_KEYS_MAX 131072

struct history_recent {
    /* Set by the caller; the rest begins as zeros. */
    struct shard *shard;
    uint16_t place;
    void (*fetched)(struct history_recent *r, int st);

    uint32_t id;            /* the history's id; 0: nothing was read yet */
    uint64_t low, high;     /* the events in [low, high) were read */
    uint64_t low_ms;        /* upper bound on the times of the events below `low` */
    uint64_t read_back;     /* how many events were read backwards */
    struct map64 *expiries; /* by the hash of a key: the expiry in its last event, plus one */
    struct engine_scan scan;
};

/* Reads events that are in memory. Returns:
 *   0         all events since from_ms are known
 *   ST_AGAIN  call again in a later turn; also returned while the history's head is cold
 *   ST_COLD   call history_recent_fetch() first */
int history_recent_read(struct history_recent *r, uint32_t id, uint64_t from_ms);
/* Reads some events from disk. `fetched` may run before this returns. */
void history_recent_fetch(struct history_recent *r, uint64_t from_ms);
/* Valid after history_recent_read() from due->expire_ms returned 0, until the partition's next
 * write. */
bool history_recent_is_stale(const struct history_recent *r, const struct history_due *due);
void history_recent_free(struct history_recent *r); /* also cancels a fetch */
