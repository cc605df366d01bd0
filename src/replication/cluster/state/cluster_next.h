/* What the driver of the cluster log should propose next, as far as the state alone tells: a pure
 * function. In this order:
 * 1. moves back whose new owners have died, are leaving, or could not do without a disk that was
 *    lost, as long as nothing depends on them;
 * 2. voters of the cluster log: up to five of the active, those who vote stay, the next is from the
 *    zone with the fewest; with three zones or more, votes move one at a time until no zone has
 *    half of them;
 * 3. the end of members who have given everything away;
 * 4. first owners for partitions that have none, once all founders are members;
 * 5. members active who have what is theirs;
 * 6. the next move of a partition, what repairs before what balances (ring/diff.h), while its nodes
 *    are in fewer moves than the limit, and it does not need a replica whose disk was lost: the
 *    node has that replaced first (cluster_shard.c).
 * Neither 2 nor 6 drops an owner that the caller's `keeper` names.
 *
 * A member that the caller calls dead gets no vote, and no move that needs it begins
 * (cluster_dead.h). Such a move that is under way counts towards no limit. 1 takes it back if it is
 * a quorum move and its target is the dead one.
 *
 * Every command that it names would be obeyed, and following it to the end comes to rest. What it
 * does not know is how far moves under way have come on their nodes: the driver looks at the rows
 * that are not settled, and proposes their next stage itself. */
#pragma once

#include "cluster/state/cluster_state.h"
#include "ring/placement.h"

struct cluster_limits {
    unsigned moves_per_node; /* in which it gives or takes, at a time; 0: no moves begin */
    unsigned moves;          /* at a time, of all */
    bool keep_votes;         /* no member loses its vote for the sake of zones */
    struct ring_dead dead;
    struct cluster_nodes dead_learners; /* named as voters, but died before they caught up */
    /* Optional. Returns an owner of that place, not in `to`, which has to stay for now; or 0. */
    uint64_t (*keeper)(void *ctx, unsigned place, const struct ring_set *to);
    void *ctx;
};

/* Appends a command; false: there is nothing to do for now. */
bool cluster_next_move(const struct cluster_state *s, const struct cluster_limits *limits,
                       struct buffer *ret_command);

/* Where the layer's partitions are to be in the end; as many rows as partitions. false: no member
 * may be given any. */
bool cluster_next_rows(const struct cluster_state *s, struct ring_dead dead, unsigned layer,
                       struct placement_row *rows);
