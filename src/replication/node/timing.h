/* The cluster's election timeout, and the durations derived from it.
 *
 * - A wait for another node grows by 2 * (timeout - default), since a follower may start an
 *   election that much later. So a stall that causes no election causes no error.
 * - Work that blocks other clients may take a fixed fraction of the timeout.
 * - Heartbeats and leases grow with the timeout up to a cap. Beyond it they would only delay commit
 *   indexes and restarts.
 *
 * Each node follows its own latest
 * view, so nodes may differ for a while. That is safe, because a lease rests on what each voter
 * promised (raft/read.c). Any thread may call these functions. */
#pragma once

#include <stdint.h>

#include "node/config.h"
#include "node/node.h"

/* The default and the minimum. Every build waits this long before it votes against a leader. */
#define TIMING_ELECTION_MS      300u
#define TIMING_ELECTION_MS_MAX  60000u
#define TIMING_HEARTBEAT_MS_MAX 100u
#define TIMING_PROMISE_MS_MAX   1000u

/* The next multiple of a period. Periodic work that is due then shares one wake-up. */
static inline uint64_t timing_next_us(uint64_t now_us, uint64_t every_us)
{
    return (now_us / every_us + 1) * every_us;
}

static inline void timing_set(struct node *node, uint32_t election_ms)
{
    __atomic_store_n(&node->election_extra_ms, election_ms - TIMING_ELECTION_MS, __ATOMIC_RELAXED);
}

static inline uint32_t timing_election_ms(const struct node *node)
{
    return TIMING_ELECTION_MS + __atomic_load_n(&node->election_extra_ms, __ATOMIC_RELAXED);
}

/* Returns the extra time that this timeout adds to a wait for another node. */
static inline uint64_t timing_slack_us(uint32_t election_ms)
{
    return UINT64_C(2000) * (election_ms - TIMING_ELECTION_MS);
}

/* Adjusts a wait for another node from the default timeout to the current one. */
static inline uint64_t timing_wait_us(const struct node *node, uint64_t default_us)
{
    return default_us + timing_slack_us(timing_election_ms(node));
}

/* Scales a limit on blocking work, in any unit, from the default timeout to the current one. */
static inline uint64_t timing_scaled(const struct node *node, uint64_t by_default)
{
    return by_default * timing_election_ms(node) / TIMING_ELECTION_MS;
}

/* How long a command waits for its partition. An explicit cluster-timeout is not adjusted. */
static inline uint64_t timing_command_us(const struct node *node)
{
    const struct settings *s = __atomic_load_n(&node->settings, __ATOMIC_ACQUIRE);
    uint64_t us = (uint64_t)s->cluster_timeout * 1000;
    bool given = s->source[CONFIG_INDEX_cluster_timeout] != FROM_DEFAULT;
    return given ? us : timing_wait_us(node, us);
}
