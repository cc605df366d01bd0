/* Held TTLs. A replica must not expire keys by its own clock: a write that extends a TTL may still
 * be on its way. It waits for the source's DEL. Torc has no such mode, so a move adds HELD_SHIFT_MS
 * to each expiry time of a key or a field, and subtracts it when it ends.
 *
 * The true time is thus stored with the key, and follows it through RENAME or COPY. */
#pragma once

#include "client/client.h"

#define HELD_SHIFT_MS (INT64_C(1) << 45) /* 1,115 years; a field's time must stay below 2^46 */
#define HELD_SPAN_MS  (INT64_C(1) << 44) /* times after the year 2527 are stored as they are */

static inline bool held_is(int64_t at_ms)
{
    return at_ms >= HELD_SHIFT_MS && at_ms < HELD_SHIFT_MS + HELD_SPAN_MS;
}

static inline int64_t held_true_time(int64_t at_ms)
{
    return held_is(at_ms) ? at_ms - HELD_SHIFT_MS : at_ms;
}

struct held { /* all zero: nothing is held */
    bool has_keys, has_fields;
    bool has_far_fields; /* a field's time is too late to be held, yet below the held ones */
    uint64_t released;
};

/* Gives keys and fields of the client's keyspace their true expiry times. Each key changes
 * atomically, so other clients may write meanwhile. If none does, `is_alone` spares a scan. It can
 * be repeated. */
int held_release(struct held *h, bool is_alone, struct client *client, struct failure *failure);
