/* What the files of the Raft checkers share. */
#pragma once

#include "base/map.h"
#include "sim/raft/raft_check.h"

/* An entry that somebody sent, of a slot's index. */
struct check_entry {
    struct check_entry *next;
    uint64_t term, prev_term, hash;
};

/* What is known about one index of a group. */
struct check_slot {
    struct check_entry *seen;
    bool committed, applied, rows;
    uint64_t term, hash;  /* committed: of the entry; hash 0: not known */
    uint64_t commit_term; /* the first who told was in this term: it was committed by then */
    uint64_t fold, count; /* applied: what the commands did */
    uint64_t rows_hash;
};

struct check_group {
    struct check_slot *slots; /* by index */
    size_t slots_cap;
    uint64_t committed_max;
    struct map64 *leaders;     /* term to struct check_leader */
    uint64_t config_committed; /* the highest index of a committed configuration seen */
};

struct check_leader {
    uint64_t id;
    bool complete;         /* leader completeness was looked at */
    uint64_t config_index; /* the latest configuration in its log */
};

/* Terms of a log's entries, as they were at the last turn's end. Two entries of one index and term
 * are the same (log_matching). */
struct check_run {
    uint64_t first, term;
};
struct check_log {
    struct check_run *runs; /* ascending; none: nothing is known */
    size_t count, cap;
    uint64_t last;
};

/* Entries up to `last`, written behind position lsn. */
struct check_write {
    uint64_t last, lsn;
};

#define CHECK_ACKS_MAX 8 /* terms remembered, of one replica */

#define CHECK_ASKED    8 /* requests for a vote, the latest */
#define CHECK_ROUNDS   8 /* of a leader, the latest */

struct check_asked { /* a request for a vote that came */
    uint64_t term, candidate, last_index, last_term;
    uint64_t own_index, own_term; /* the log here, when it came first or later if that was less */
    uint64_t at_us;               /* it came last */
};

struct check_round { /* of a leader; came first */
    uint64_t term, round, at_us;
};

struct check_replica {
    uint64_t id;
    uint32_t group;
    uint64_t term, vote; /* the latest that it spoke in; whom it voted for then */
    unsigned life;
    uint64_t checked; /* committed entries compared up to here, in this life */
    uint64_t applied, flushed;
    struct check_asked asked[CHECK_ASKED];
    struct check_round rounds[CHECK_ROUNDS];
    unsigned asked_next, rounds_next;
    /* Of the round that it answered last: no votes for a while. */
    uint64_t promise_us, promise_term;
    /* Of the HEARTBEAT_PROMISE that ends last: from when its round came. */
    uint64_t long_us, long_end_us, long_term;
    uint64_t bound_epoch, bound_term; /* of its last BOUND */
    uint64_t installed;               /* as the last turn's end told */
    bool jumps;                       /* a snapshot may be about to move it */
    uint64_t *touched;                /* entries with commands, applied since then */
    size_t touched_count, touched_cap;
    uint64_t fold_index, fold, count; /* of the entry being applied, in fold_life */
    unsigned fold_life;
    struct check_ack { /* in the latest terms: called durable up to index; [0] is the last */
        uint64_t term, index;
    } acks[CHECK_ACKS_MAX];
    struct check_log log;
    struct check_write *writes; /* that are not synced */
    size_t writes_count, writes_cap;
    uint64_t durable_most; /* what is behind is not durable */
    uint64_t end_lsn;      /* of the log, at the last turn's end */
    uint64_t led_term;     /* it led then; 0: did not */
    uint64_t commit, config_index;
    struct raft_config config;
};

struct raft_check {
    struct world *world;
    const struct raft_plan *plan;
    struct check_group groups[RAFT_PLAN_PARTITIONS];
    struct map64 *replicas; /* by id */
    uint64_t *places;       /* where each operation was applied, by number; 0: nowhere yet */
    size_t places_cap;
    uint64_t acknowledged[RAFT_PLAN_KEYS_MAX];
    struct raft_check_counts counts;
};

struct check_slot *check_slot(struct raft_check *c, uint32_t group, uint64_t index); /* or NULL */
struct check_replica *check_replica(struct raft_check *c, uint32_t group, uint64_t id);
/* raft_check_log.c; `fresh`: the first turn of a life */
bool check_taken_back(const struct raft_config *before, const struct raft_config *now);
void check_log_turn(struct raft_check *c, const struct raft_check_turn *turn,
                    struct check_replica *r, const struct group *g, const struct raft_status *s,
                    bool fresh);
void check_log_acked(struct check_replica *r, uint64_t term, uint64_t index);
void check_log_done(struct check_replica *r);
/* raft_check_vote.c: a message that came to a replica, which was as `s` says before it; a vote that
 * it gives, a round that it answers. */
void check_received(struct raft_check *c, const struct raft_message *m,
                    const struct raft_status *s);
/* The replica decided at at_us to vote in that term, for another one or for itself. */
void check_promises_kept(struct raft_check *c, const struct check_replica *r, uint64_t term,
                         uint8_t flags, uint64_t at_us);
void check_vote_given(struct raft_check *c, struct check_replica *r, const struct raft_message *m);
void check_round_answered(struct check_replica *r, uint64_t term, uint64_t round);
void check_promise_given(struct check_replica *r, const struct raft_message *m);
void check_pulse_sent(struct raft_check *c, const struct raft_message *m);
struct check_leader *check_leader(struct raft_check *c, uint32_t group, uint64_t term, uint64_t id);
