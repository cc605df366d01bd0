/* The ids of clients. A standalone node counts from 1. A member counts from a random number
 * below 2^30, so that a REDIRECT to another node's client does not name one of its own.
 *
 * With `redis-mode standalone` an id names one connection in the whole cluster, and is below 2^53,
 * so that a double holds it:
 *
 *   1 bit, set | 36 bits: a counter | 16 bits: the lowest of the node's id
 *
 * A node accepts clients before it knows its cluster, so ids rest on chance, as those of nodes do.
 * The counter starts at a random value below 2^35. So an id from before a restart names a given new
 * connection with a probability of 2^-35, and two clients of different nodes share one with 2^-51.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define CLIENT_ID_MARK (UINT64_C(1) << 52)
#define CLIENT_ID_STEP (UINT64_C(1) << 16)

/* The first value of a node's counter with `redis-mode standalone`. */
static inline uint64_t client_id_first(uint64_t node, uint64_t random)
{
    return CLIENT_ID_MARK + random * CLIENT_ID_STEP % (CLIENT_ID_MARK / 2) + node % CLIENT_ID_STEP;
}

/* The first id that a member gives out by default. */
static inline uint64_t client_id_of_member(uint64_t random)
{
    return CLIENT_ID_STEP + random % ((UINT64_C(1) << 30) - CLIENT_ID_STEP);
}

/* Raises the counter to at least `first`. Any thread may call it. */
static inline void client_id_skip_to(uint64_t *next, uint64_t first)
{
    uint64_t seen = __atomic_load_n(next, __ATOMIC_RELAXED);
    while (seen < first && !__atomic_compare_exchange_n(next, &seen, first, true, __ATOMIC_RELAXED,
                                                        __ATOMIC_RELAXED))
        continue;
}

/* Takes an id from a counter that began at 1, or at client_id_first(). Any thread may call it. */
static inline uint64_t client_id_take(uint64_t *next)
{
    if (__atomic_load_n(next, __ATOMIC_RELAXED) < CLIENT_ID_MARK)
        return __atomic_fetch_add(next, 1, __ATOMIC_RELAXED);
    return CLIENT_ID_MARK +
           __atomic_fetch_add(next, CLIENT_ID_STEP, __ATOMIC_RELAXED) % CLIENT_ID_MARK;
}

/* Whether the node may have given out this id. Rarely that is true of several members. */
static inline bool client_id_is_of(uint64_t id, uint64_t node)
{
    return id / CLIENT_ID_MARK == 1 && id % CLIENT_ID_STEP == node % CLIENT_ID_STEP;
}
