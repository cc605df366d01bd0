/* A run of the workload `recovery`, for its scenes and for recovery_watch.c. */
#pragma once

#include <stdio.h>

#include "sim/cluster/recovery/recovery_writers.h"
#include "sim/node/cluster_talk.h"

#define NODES_MAX  3
#define PARTITIONS 4
#define PLACES     (4 * PARTITIONS) /* enough for the cluster log and three layers */
#define TICK_MS    100
#define MOVE_PER_S (64 << 10) /* the move-rate-bytes that each run sets */
#define NEAR_PER_S 56         /* writes of the home, just below the rate of a copy */
#define LAG_TICKS  50         /* a level replica has applied what was committed so long ago */

struct run;

struct scene {
    const char *name;
    void (*play)(struct run *r);
    unsigned nodes, replicas; /* replicas: of the home */
    unsigned damaged;         /* nodes */
    bool crashes;             /* during the copies */
};

struct copies { /* of one replica, since the last fault */
    unsigned begun, installed;
    uint64_t sent;
    uint32_t generation;
    bool outgrown; /* the log behind one of them has exceeded the stated limit */
};

struct run {
    struct cluster_sim sim;
    const struct scene *scene;
    struct prng random;
    struct recovery_writers *writers;
    struct cluster_talk talk;
    const char *command; /* that `talk` sends */
    unsigned per_s;      /* the writers' pace */
    unsigned home;       /* its place */
    /* The home's owners come first, in random order. The first one is never damaged or absent. */
    unsigned node[NODES_MAX];
    bool rots_log;      /* the cluster log's state is never spared */
    bool moves, quorum; /* the workload is healing_moves; there is a keyspace q */
    unsigned left;      /* nodes that are no members in the end */
    struct world_event tick;
    uint64_t ticks, commit[PLACES][LAG_TICKS];
    struct copies copies[NODES_MAX + 1][PLACES];
    unsigned copies_max;
    unsigned excess_ticks[NODES_MAX + 1]; /* in a row at which that node has kept too much log */
    unsigned power_cuts;
    uint64_t calm_ms;     /* when the last fault ended; 0: faults go on */
    uint64_t at_limit_ms; /* when the majority last needed a replica whose log was at its limit */
    uint64_t level_ms, level_acked;
    char why[160];
};

/* A condition. Returns what is lacking, or NULL. */
typedef const char *condition(struct run *r);

#define LACKS(r, ...) (snprintf((r)->why, sizeof((r)->why), __VA_ARGS__), (r)->why)

static inline bool failed(const struct run *r)
{
    return world_failed(r->sim.world) != NULL;
}

static inline uint64_t now_ms(const struct run *r)
{
    return world_now_us(r->sim.world) / 1000;
}

void recovery_fail(struct run *r, const char *checker, const char *why);
/* Every TICK_MS: notes the commit indexes, counts copies, and finds replicas that have stopped. */
void recovery_tick(struct world_event *event);
struct engine *recovery_engine(struct cluster_host *h, unsigned place);
/* Returns NULL if the node is down or has no such replica. */
struct group *recovery_replica(struct run *r, unsigned node, unsigned place,
                               struct group_status *ret_status);
bool recovery_is_marked(struct run *r, unsigned node, unsigned place);
/* Whether the home had two thirds of its writes since then, when `acked` were acknowledged. */
bool recovery_kept_pace(const struct run *r, uint64_t since_ms, uint64_t acked);
condition recovery_unsettled, recovery_not_level;
