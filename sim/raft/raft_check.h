/* What must be true of Raft groups while they run, watched from outside: through what replicas
 * send, what they apply, what their status says at each turn's end, and what clients were told.
 * Nothing here changes what happens, and nothing is drawn. A broken rule fails the world with the
 * checker's name:
 *
 *   two_leaders          a term has at most one leader (dissertation figure 3.2, election safety)
 *   double_vote          a replica votes for one candidate in a term, over crashes too
 *   vote_behind          a vote goes to a log that is as good as the voter's (3.6.1)
 *   vote_in_lease        who answered a leader votes for nobody for an election timeout, over
 *                        restarts too, but where a leader asked for it (6.4.1, 3.10)
 *   term_backwards       a replica never speaks in an older term than it spoke in before
 *   vote_lost            a replica comes back with the term and the vote that it spoke of
 *   ack_lost             what a replica called durable is there, and when it comes back
 *   ack_unmatched        what it called durable is what the leader has there
 *   damage_cut           a start cuts nothing off that the log's marks say was synced
 *   log_matching         entries of one index and term are the same, and so are those before them
 *   commit_unsound       a leader commits entries of its own term that may be durable on majorities
 *                        of the configurations that were in force
 *   config_wrong         the configuration in force is the last one in the log
 *   committed_changed    an entry once committed anywhere is the one committed everywhere
 *   committed_lost       and stays in the logs that have it
 *   leader_completeness  who leads a later term has it
 *   change_unsafe        one membership change at a time, after a commit of the own term
 *   apply_differs        replicas apply the same commands at an index, to the same values, with the
 *                        same results, whether they came by log or by snapshot
 *   applied_backwards    the applied index grows, and a restart keeps what was flushed
 *   applied_twice        one client's request takes effect at one place
 *   rows_differ          replicas at one applied index have the same rows
 *   stale_read           a read shows all writes of its key that were acknowledged before it began,
 *                        and is served where all is known that was committed when it was asked for
 *   malformed            what is sent can be read
 *   damage_served        a damaged or foreign value was read
 *
 * (linear_check on the whole history and liveness are the run's: sim/raft/raft_run.h.) */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "group/groups.h"
#include "sim/raft/raft_plan.h"
#include "sim/world/kv_machine.h"
#include "sim/world/world.h"

/* No run gets near it; a replica that does has gone wild. */
#define RAFT_CHECK_INDEX_MAX (UINT64_C(1) << 22)

struct raft_check;

struct raft_check *raft_check_new(struct world *w, const struct raft_plan *plan);
void raft_check_free(struct raft_check *c);

/* What a frame said, a bit a group. Pre-votes are not votes. */
struct raft_check_said {
    uint8_t votes; /* asked for or given */
    uint8_t asks, timeouts;
};
/* A frame leaves a node, whether or not it arrives. */
void raft_check_sent(struct raft_check *c, unsigned node, uint64_t to, struct slice frame,
                     struct raft_check_said *ret_said);
/* One comes to a node, whose groups have not seen it yet. */
void raft_check_received(struct raft_check *c, unsigned node, struct groups *groups,
                         struct slice frame);
/* A command was applied on a node, in its current life. */
void raft_check_applied(struct raft_check *c, unsigned node, unsigned life,
                        const struct group_apply *apply, const struct kv_command *command,
                        int64_t before, const struct kv_result *result);
/* A turn's end, for each group that the node has. */
struct raft_check_turn {
    unsigned node, life;          /* life: counts its starts */
    uint64_t installed;           /* snapshots, in this life */
    uint64_t end_lsn, synced_lsn; /* of the log */
};
void raft_check_turn(struct raft_check *c, const struct raft_check_turn *turn,
                     const struct group *g);
/* A log was opened that ends at end_lsn; up to marked_lsn its marks surely say that it was synced.
 */
void raft_check_opened(struct raft_check *c, unsigned node, uint64_t end_lsn, uint64_t marked_lsn);
/* All rows of a group at an applied index, hashed. */
void raft_check_rows(struct raft_check *c, unsigned node, uint32_t group, uint64_t applied,
                     uint64_t hash);

/* The index up to which acknowledged writes of a key are known; a read that begins now must be
 * served at that index or later. */
uint64_t raft_check_acknowledged(const struct raft_check *c, uint64_t key);
void raft_check_write_done(struct raft_check *c, uint64_t key, uint64_t index);
void raft_check_read_done(struct raft_check *c, unsigned client, uint64_t key, uint64_t floor,
                          uint64_t index);

/* Up to where a group is known to be committed; a read asked for now is served there or later. */
uint64_t raft_check_read_floor(const struct raft_check *c, uint32_t group);
void raft_check_read_served(struct raft_check *c, unsigned node, uint32_t group, uint64_t floor,
                            uint64_t index);

struct raft_check_counts {
    uint64_t elections;         /* leaders seen, one a term and group */
    uint64_t changes;           /* configurations committed */
    uint64_t committed, unseen; /* entries compared; those that were out of memory already */
    uint64_t applied;
};
const struct raft_check_counts *raft_check_counts(const struct raft_check *c);
