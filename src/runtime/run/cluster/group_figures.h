/* What INFO and the metrics say of the groups of a node. */
#pragma once

#include "base/buffer.h"
#include "group/groups.h"
#include "run/server.h"

struct group_sum {
    struct groups_counters counters;
    /* Groups that ... */
    uint64_t leaderless;     /* know no leader */
    uint64_t uncommitted;    /* lead, and have entries that no majority has yet */
    uint64_t unapplied;      /* have committed entries that are not applied yet */
    uint64_t installing;     /* wait for a snapshot's rows */
    uint64_t dropped;        /* messages, by the groups' cores */
    const struct group *log; /* of the cluster; NULL: not here */
};

/* Adds those of a shard, on its thread or while it is held. log: the place of the cluster log. */
void group_figures_add(struct groups *gs, unsigned log, struct group_sum *sum);
/* All shards are held. */
void group_figures(struct server *server, struct buffer *out);
