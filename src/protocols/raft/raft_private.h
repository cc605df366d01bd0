/* What the files of the core share. Each holds one concern:
 *
 *   raft.c       create, restore, the dispatch of events and messages, status
 *   election.c   terms, votes, timeouts, taking and losing leadership
 *   doubt.c      the votes of a replica that may be an older copy
 *   replicate.c  the leader's side of the log: appends, heartbeats, what followers answer
 *   append.c     the follower's side of the log
 *   commit.c     majorities, the commit index
 *   log.c        the log itself: tail in memory, terms of what is behind, configurations in it
 *   persist.c    what is durable, and what is held back until it is
 *   read.c change.c transfer.c snapshot.c rebuild.c bond.c    as they are called
 *   actions.c    the answers of one step
 *
 * Invariants: base <= applied <= commit <= last; durable <= last; only a leader has peers; what is
 * said in a term is said after the term is durable. */
#pragma once

#include "base/check.h"
#include "base/status.h"
#include "raft/bond.h"
#include "raft/raft.h"

#define RAFT_UNSYNCED_MAX 4096 /* writes under way; appends beyond are dropped as if lost */
#define RAFT_HELD_MAX     64   /* messages held back; more are dropped as if lost */
#define RAFT_READ_ENTRIES 64   /* taken from the reader at once */
#define RAFT_CONFIGS_MAX  1024 /* in the log, not compacted; more are dropped as if lost */
#define RAFT_ENTRY_EXTRA  64   /* bytes that an entry counts for besides its data */

struct raft_tail_row {
    uint64_t term;
    uint8_t *data;
    uint32_t len;
    uint8_t type;
};

struct raft_tail {
    uint64_t first;                  /* rows hold first..last_index */
    uint64_t bytes;                  /* of applied and other rows together */
    uint64_t unapplied_bytes;        /* of those not applied */
    uint64_t shed_bytes, shed_count; /* unapplied entries that RAFT_SHED has taken from the rows */
    uint32_t head, cap;
    struct raft_tail_row rows[]; /* a ring */
};

struct raft_log {
    uint64_t base_index, base_term; /* compacted up to here; base_term of index 0 is 0 */
    uint64_t last_index, last_term;
    struct raft_tail *tail; /* NULL: no rows */
};

/* A configuration that is not in force any more but may come back when the log is cut. */
struct raft_past_config {
    uint64_t index;
    struct raft_config *config; /* raft_config_dup() */
};

/* Entries up to `last` are durable once `seq` is. */
struct raft_unsynced {
    uint64_t seq, last;
};

struct raft_held {
    uint64_t seq;
    struct raft_message message; /* without slices */
};

struct raft_read {
    uint64_t id, index, round; /* index 0: not known before an entry of the own term commits */
};

struct raft_reads { /* that wait, in order of arrival */
    uint32_t count, cap;
    struct raft_read list[];
};

struct raft_transfer {
    uint64_t to, end_us;
};

struct raft_inflight {
    uint64_t last, bytes;
};

/* Appends to one follower that are not answered: a ring. */
struct raft_inflights {
    uint32_t head, count, cap;
    uint64_t bytes;
    struct raft_inflight list[];
};

/* A snapshot on its way to one follower. */
struct raft_sending {
    uint64_t index, stream, offset; /* what is wanted next; index 0: a new one */
    uint64_t due_us;                /* asked for again then */
    uint64_t sent_round;            /* in which the unanswered chunk left; 0: there is none */
    bool queued;                    /* at the last tick, no later round had been answered */
    bool reading;                   /* the caller was asked */
    bool stalls;                    /* the last chunk was asked for again */
};

/* How far a follower is (the states are etcd's): PROBE sends one append at a time until the logs
 * are known to meet, REPLICATE sends ahead, SNAPSHOT waits for one to be installed. */
enum raft_peer_state { PEER_PROBE, PEER_REPLICATE, PEER_SNAPSHOT };

struct raft_peer {
    uint64_t id;
    uint64_t match; /* equal to ours up to here, and durable there */
    uint64_t next;  /* sent next; above match */
    uint64_t round; /* last one answered */
    uint64_t heard_us;
    union {
        struct raft_bond *bond; /* if offered */
        uint64_t pulsed_us;     /* else: the end of the lease that the last bond supports */
    };
    uint32_t moved_ms; /* match rose, or it was asked where it stands; modulo 2^32 */
    uint8_t state;
    bool paused : 1;   /* PROBE: unanswered */
    bool resent : 1;   /* an append was refused since `match` last rose */
    bool loading : 1;  /* the reader said ST_AGAIN */
    bool offered : 1;  /* it was asked to join a bond */
    bool bound : 1;    /* it has joined the bond */
    bool level : 1;    /* ... and knows the commit index */
    uint16_t lease_ms; /* from `round` on: the lease that its HEARTBEAT_PROMISEs support */
    union {
        struct raft_inflights *inflights; /* NULL: none */
        struct raft_sending *sending;     /* in SNAPSHOT, and never NULL there */
    };
};

/* What an idle replica takes counts: there are as many as partitions. What only a busy one needs is
 * behind a pointer, given back by raft_log_rest(). */
struct raft {
    uint64_t id, now_us;
    uint32_t group;
    uint32_t dropped : 19;
    uint32_t waited_ms : 13;  /* the message of heard_us had arrived this much earlier */
    uint8_t role, peer_count; /* peers: a leader's */
    bool state_dirty : 1, role_dirty : 1, config_dirty : 1;
    bool ack_owed : 1;       /* the leader waits for what is not durable */
    bool room_owed : 1;      /* ... for entries that found no room */
    bool storing : 1;        /* a snapshot's chunk is with the caller */
    bool installing : 1;     /* the last one: the log is not touched */
    bool abstains : 1;       /* RAFT_ABSTAIN */
    bool started : 1;        /* stepped once */
    bool transfer_asked : 1; /* TIMEOUT_NOW was sent in this term: no more leases in it */
    bool handed : 1;         /* stood last because a leader asked it to */
    bool pinned : 1;         /* ... by TIMEOUT_NOW, not by TIMEOUT_AUTO */
    bool fresh : 1;          /* it had all that was committed when its leader was last heard */
    bool diverged : 1;       /* as in raft_status */
    bool doubts : 1;         /* it may be an older copy, and has not been fresh yet: doubt.c */
    uint8_t vote_took; /* until the own vote was durable then, in 32 ms; 0: there is a leader */
    uint8_t campaigns; /* since a leader was last known; saturates */
    uint16_t
        promise_ms; /* as stored: no promise that is still running ends later than this from now */
    uint16_t past_count, past_cap;
    uint16_t unsynced_count, unsynced_cap;
    uint8_t held_count, held_cap;
    uint16_t votes;         /* bits: places in the configuration */
    uint16_t vote_began_ms; /* when this candidature began, modulo 65536 */
    const struct raft_limits *limits;
    struct raft_reader *reader;
    struct raft_actions *out; /* while in a step */

    uint64_t term, vote, leader;
    uint64_t commit, applied;
    uint64_t leader_commit; /* the furthest that an append named; here it may not be known yet */
    struct raft_log log;
    struct raft_config *config; /* in force: the last in the log, committed or not (4.1) */
    uint64_t config_index;
    struct raft_past_config *past; /* ascending */

    uint64_t seq, persisted_seq;
    uint64_t state_seq; /* term and vote are durable when this is */
    uint64_t durable;   /* index */
    struct raft_unsynced *unsynced;
    struct raft_held *held;

    uint64_t random;         /* state of the timeouts' generator */
    uint64_t heard_us;       /* from a leader, last; 0: never */
    uint64_t voting_from_us; /* votes from then on */
    uint64_t quiet_us;       /* the log grew last */

    union {
        struct {                     /* not a leader */
            uint64_t election_us;    /* stands then */
            uint64_t matched;        /* equal to the leader's log up to here */
            uint64_t leader_round;   /* the leader's last */
            uint64_t snapshot_index; /* of the newest stream from it */
            union {
                uint64_t commit_hint;     /* until started */
                uint64_t fresh_us;        /* from then on: when `fresh` last held; 0: not known */
                struct raft_doubt *doubt; /* in its place while it doubts */
            };
            struct raft_bond *bond; /* with the leader; or NULL */
        };
        struct {                      /* a leader */
            uint64_t heartbeat_us;    /* next */
            uint64_t round;           /* last begun: the time of it, and so the begin of a lease */
            uint64_t term_start;      /* index of the no-op */
            struct raft_peer *peers;  /* the other members, ascending */
            struct raft_reads *reads; /* NULL: none wait */
            struct raft_transfer *transfer; /* NULL: none is under way */
        };
    };
};

/* Terms and indexes that a forged message has brought near their end: nothing is added there. */
static inline bool raft_log_full(const struct raft *r)
{
    return r->log.last_index >= RAFT_INDEX_MAX - UINT32_MAX || r->term >= RAFT_INDEX_MAX - 1;
}

static inline uint64_t raft_ms(uint64_t ms)
{
    return ms * 1000;
}

static inline uint32_t raft_leader_timeout_ms(const struct raft *r)
{
    const struct raft_limits *l = r->limits;
    return l->leader_timeout_ms != 0 ? l->leader_timeout_ms : l->election_ms;
}

/* The length of a promise; 0 stands for the one that every answer implies. */
static inline uint32_t raft_promise_ms(const struct raft *r, uint16_t promise_ms)
{
    return promise_ms > r->limits->election_ms ? promise_ms : r->limits->election_ms;
}

/* --- actions.c --- */
void raft_actions_clear(struct raft_actions *actions);
struct raft_action *raft_act(struct raft *r, enum raft_action_type type);
void *raft_scratch(struct raft *r, size_t bytes); /* until the next step */

/* --- persist.c --- */
void raft_state_changed(struct raft *r); /* term or vote */
void raft_state_flush(struct raft *r);
void raft_entries_persist(struct raft *r, uint64_t first); /* first..last, just appended */
bool raft_writes_full(const struct raft *r);
void raft_unsynced_rest(struct raft *r); /* gives its memory back */
void raft_on_persisted(struct raft *r, uint64_t seq);
/* Sends in the current term: once that is durable. raft_send_now() for what claims nothing. */
void raft_send(struct raft *r, uint64_t node, struct raft_message *m);
void raft_send_now(struct raft *r, uint64_t node, const struct raft_message *m);
struct raft_message raft_message_to(const struct raft *r, uint64_t to, uint16_t code);
uint64_t raft_node_of(const struct raft *r, uint64_t id); /* 0: not a member */

/* --- log.c --- */
static inline uint64_t raft_tail_first(const struct raft_log *log)
{
    return log->tail != NULL ? log->tail->first : log->last_index + 1;
}
static inline uint64_t raft_unapplied_bytes(const struct raft *r)
{
    return r->log.tail != NULL ? r->log.tail->unapplied_bytes + r->log.tail->shed_bytes : 0;
}
uint64_t raft_log_term(const struct raft *r, uint64_t index); /* base <= index <= last */
void raft_log_append(struct raft *r, uint64_t term, uint8_t type, struct slice data);
void raft_log_cut(struct raft *r, uint64_t first); /* first and all behind it go */
void raft_log_reset(struct raft *r, uint64_t index, uint64_t term, const struct raft_config *c);
/* The highest index up to `index` whose term is not above `term`; not below base. */
uint64_t raft_log_find(const struct raft *r, uint64_t index, uint64_t term);
void raft_log_applied(struct raft *r, uint64_t index); /* it was not before */
void raft_log_shed(struct raft *r, uint64_t bytes_max);
void raft_log_spill(struct raft *r, uint64_t index);
void raft_log_rest(struct raft *r); /* gives the tail back when nothing is going on */
void raft_on_compacted(struct raft *r, uint64_t index);
/* Entries from first on as they stand in a message. ST_AGAIN, or what the reader says. */
int raft_log_encode(struct raft *r, uint64_t first, struct message_entries *ret_entries);
const struct raft_tail_row *raft_log_row(const struct raft *r, uint64_t index); /* or NULL */
void raft_log_free(struct raft *r);
void raft_config_push(struct raft *r, uint64_t index, const struct raft_config *config);

/* --- election.c --- */
void raft_follow(struct raft *r, uint64_t term, uint64_t leader); /* steps down, if it must */
void raft_election_reset(struct raft *r);
void raft_election_reset_at(struct raft *r, uint64_t since_us);
void raft_on_unlinked(struct raft *r);
bool raft_in_touch(const struct raft *r); /* a leader was heard within its timeout */
bool raft_stands(const struct raft *r);   /* may become leader */
/* From when the silence of replica `id` counts: heard_us, or later if it was busy since. */
uint64_t raft_excused_us(const struct raft *r, uint64_t id, uint64_t heard_us);
void raft_campaign(struct raft *r, bool transfer);
void raft_election_tick(struct raft *r);
void raft_votes_count(struct raft *r);
void raft_vote_persisted(struct raft *r); /* a candidate's own */
bool raft_recv_vote_request(struct raft *r, const struct raft_message *m);
bool raft_recv_vote(struct raft *r, const struct raft_message *m);

/* --- doubt.c --- */
uint64_t raft_doubt_skipped_terms(const struct raft *r); /* by its next campaign */
/* The others only while r->doubts. */
void raft_doubt_begin(struct raft *r);
void raft_doubt_end(struct raft *r);
void raft_doubt_leader_heard(struct raft *r);
/* Of a request that the replica would grant otherwise. One that waits is received again later. */
bool raft_doubt_withholds(struct raft *r, const struct raft_message *request);
bool raft_doubt_delays_campaign(struct raft *r);
void raft_doubt_granted(struct raft *r, uint64_t by); /* a pre-vote, to this replica */

/* --- replicate.c --- */
struct raft_peer *raft_peer_find(const struct raft *r, uint64_t id);
void raft_peers_update(struct raft *r); /* to the configuration in force */
void raft_peers_free(struct raft *r);
void raft_peers_rest(struct raft *r); /* gives back what only busy ones need */
void raft_peer_probe(struct raft *r, struct raft_peer *p, uint64_t next);
void raft_replicate(struct raft *r, struct raft_peer *p);
void raft_replicate_all(struct raft *r);
uint64_t raft_next_beat_us(const struct raft *r);
void raft_heartbeats(struct raft *r); /* begins a round */
void raft_leader_tick(struct raft *r);
/* It has all up to index, durably. */
void raft_peer_accepted(struct raft *r, struct raft_peer *p, uint64_t index);
/* What every answer has: false when it can't be, *ret_peer NULL when it is late. */
bool raft_answer_check(struct raft *r, const struct raft_message *m, uint64_t round,
                       struct raft_peer **ret_peer);
bool raft_recv_append_result(struct raft *r, const struct raft_message *m);
bool raft_recv_heartbeat_result(struct raft *r, const struct raft_message *m);
int raft_on_propose(struct raft *r, const struct slice *data, unsigned count);
void raft_on_loaded(struct raft *r);

/* --- append.c --- each false: the message cannot be */
bool raft_recv_append(struct raft *r, const struct raft_message *m);
bool raft_recv_heartbeat(struct raft *r, const struct raft_message *m);
void raft_room_again(struct raft *r);    /* some was applied */
void raft_append_answer(struct raft *r); /* what is durable by now */
/* From the leader of a term: false when there can't be one, *ret_current false when it is late. */
bool raft_leader_heard(struct raft *r, const struct raft_message *m, bool *ret_current);

/* --- commit.c --- */
enum raft_quorum {
    QUORUM_MATCH,
    QUORUM_ROUND,
    QUORUM_HEARD,
    QUORUM_EXCUSED,
    QUORUM_LEASE,
    QUORUM_ANSWER_DUE, /* the lease, or later if either side was busy or nothing was answered yet */
    QUORUM_OTHERS_HEARD, /* as QUORUM_HEARD, but this replica does not count */
};
/* What a majority (of old and of new voters) has reached. */
uint64_t raft_quorum(const struct raft *r, enum raft_quorum what);
bool raft_quorum_votes(const struct raft *r);
void raft_commit_to(struct raft *r, uint64_t index);
void raft_commit_advance(struct raft *r); /* leader */
static inline bool raft_term_committed(const struct raft *r)
{
    return r->commit >= r->term_start;
}

/* --- read.c --- */
int raft_on_read(struct raft *r, uint64_t id);
void raft_reads_advance(struct raft *r);
void raft_reads_fail(struct raft *r);
bool raft_leased(const struct raft *r);
/* The follower answered `round`; promise_ms: as its HEARTBEAT_PROMISE says, else 0. */
void raft_peer_answered(const struct raft *r, struct raft_peer *p, uint64_t round,
                        uint16_t promise_ms);
/* Until when its promises support a lease; 0: it has made none. */
uint64_t raft_peer_lease_us(const struct raft *r, const struct raft_peer *p);
/* A follower's answer to a heartbeat, with the promise that its limits ask for. */
void raft_promise_answer(struct raft *r, const struct raft_message *heartbeat);

/* --- bond.c --- */
void raft_bonds_read(struct raft *r); /* before each step */
bool raft_leader_idle(const struct raft *r);
void raft_peer_release(struct raft_peer *p);
void raft_follower_release(struct raft *r);
static inline bool raft_follower_bound(const struct raft *r)
{
    return r->role != RAFT_LEADER && r->bond != NULL;
}
static inline uint64_t raft_peer_heard_us(const struct raft_peer *p)
{
    return p->bound && p->bond->answered_us > p->heard_us ? p->bond->answered_us : p->heard_us;
}

/* --- change.c --- */
int raft_on_change(struct raft *r, const struct raft_config *to);
void raft_change_advance(struct raft *r);
bool raft_change_back(struct raft *r); /* false: it can't be, or there is none */
void raft_config_append(struct raft *r, const struct raft_config *config);

/* --- rebuild.c --- */
int raft_on_fence(struct raft *r, uint64_t id);
int raft_on_rebuild(struct raft *r, const struct raft_config *config, uint64_t term);

/* --- transfer.c --- */
int raft_on_transfer(struct raft *r, uint64_t to);
void raft_transfer_advance(struct raft *r);
void raft_transfer_tick(struct raft *r);
void raft_transfer_last(struct raft *r);
bool raft_recv_timeout_now(struct raft *r, const struct raft_message *m);

/* --- snapshot.c --- */
void raft_snapshot_begin(struct raft *r, struct raft_peer *p);
void raft_snapshot_end(struct raft_peer *p);
void raft_snapshot_tick(struct raft *r, struct raft_peer *p);
bool raft_recv_snapshot(struct raft *r, const struct raft_message *m);
bool raft_recv_snapshot_result(struct raft *r, const struct raft_message *m);
void raft_on_chunk(struct raft *r, const struct raft_event *event);
void raft_on_stored(struct raft *r, const struct raft_event *event);
