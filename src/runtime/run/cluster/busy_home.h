/* Finds a home that keeps its shard busy, so that status can advise to spread it
 * (cluster/status/cluster_reshard_report.h).
 *
 * A window of ten seconds counts for a home if the shard's thread ran for 70% of it, and the home
 * had most of the shard's work. Six such windows in a row make it busy for the next ten minutes.
 * Work is counted in rows and commands, since timing each partition would slow down requests. */
#pragma once

#include <stdint.h>

#define BUSY_HOME_WINDOW_US UINT64_C(10000000)
#define BUSY_HOME_WINDOWS   6
#define BUSY_HOME_PERCENT   70
#define BUSY_HOME_SHOWN_US  UINT64_C(600000000)

struct shard;

struct busy_home {                    /* of one shard; begins zeroed */
    uint64_t at_us, cpu_us, commands; /* when the window began */
    uint32_t candidate;               /* the keyspace that the last `windows` counted for */
    unsigned windows;
    uint32_t keyspace; /* the id of the busy one; 0: none */
    uint64_t until_us;
};

/* Call on the shard's thread, about once a second. */
void busy_home_look(struct busy_home *b, struct shard *s);
/* Ends a window, as busy_home_look() does. `keyspace` had most of its work; 0: no home had. */
void busy_home_window(struct busy_home *b, uint64_t now_us, uint64_t cpu_us, uint32_t keyspace);
