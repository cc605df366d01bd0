/* Raft for one group: a state machine without I/O. raft_step() takes one event and answers with
 * actions; nothing else happens. Sections are of Diego Ongaro's dissertation, "Consensus: Bridging
 * Theory and Practice" (2014).
 *
 * The caller (src/replication/group) owns the log on disk, the network, the clock and the state
 * machine, and owes this:
 * - Actions are carried out in order. Entries and state to persist are numbered (seq), and
 *   RAFT_PERSISTED says which are durable: synced, in groups with more than one voter. What a reply
 *   rests on is never sent before that: the core itself holds votes and results back.
 * - now_us is monotonic, and was sampled after what the event carries came into being: after the
 *   message was received, after the read was asked for; a turn's begin is too early. Over all
 *   replicas of a group the rates of these clocks differ by at most clock_drift_percent: leases
 *   rest on it, and on nothing else about time.
 * - After a restart raft_create() gets exactly what was durable or later than it, and a replica
 *   whose disk may have lost something comes back under a new id. It then grants no vote for
 *   election_ms, or for its stored promise if that is longer: a lease may still rest on it.
 *   A replica that returns from an older copy under its id catches up all the same. Until then
 *   its vote may elect a leader that lacks entries which it had acknowledged, unless a voter that
 *   has them is linked to it (raft/doubt.c).
 * - election_ms is the same at all replicas of a group, and never changes. leader_timeout_ms,
 *   promise_ms and heartbeat_ms may differ between replicas and change at any time (RAFT_LIMITS).
 * - Entries above RAFT_COMMIT are not applied; those up to it are, in order, once.
 *
 * The core guarantees (checked by the simulator): at most one leader a term; logs that agree at an
 * index and term agree below; a leader has all committed entries; an entry once given as committed
 * never changes; READ_READY's index is at least that of any write answered before the READ came.
 *
 * Memory: entries not yet applied, shed or spilled, and a tail of at most tail_bytes_max below, are
 * held here; older ones are read through struct raft_reader. An idle group with three members costs
 * less than 1 KiB. No timers of its own: it is told the time with every event and says when it
 * wants the next (raft_due_us). */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"
#include "raft/config.h"
#include "wire/message.h"

struct raft;

enum raft_role {
    RAFT_FOLLOWER, /* learners too */
    RAFT_PRECANDIDATE,
    RAFT_CANDIDATE,
    RAFT_LEADER,
};

/* --- what the caller provides --- */

/* Older entries. Both are asked only for what was given to persist and not compacted. */
struct raft_reader {
    /* Entries from `first` on, one at least, up to `last` or cap or about bytes_max; valid until
     * the next raft_step(). ST_AGAIN: being read, RAFT_LOADED will follow. */
    int (*entries)(struct raft_reader *reader, uint64_t first, uint64_t last, uint64_t bytes_max,
                   struct raft_entry *ret_entries, unsigned cap, unsigned *ret_count);
    uint64_t (*term)(struct raft_reader *reader, uint64_t index); /* at once, from memory */
};

/* Tells a replica that is busy from one that has failed. It delays elections and check-quorum, and
 * nothing else: safety never depends on it. */
struct raft_excuses {
    /* When the group's replica on `node` was last known to be busy; 0: never. The result must stop
     * growing some time after heard_us, the last real message. Node 0 is the asking replica's. */
    uint64_t (*busy_us)(const struct raft_excuses *excuses, uint64_t node, uint32_t group,
                        uint64_t heard_us);
};

struct raft_links {
    /* Limits what all groups together have queued for one node. While its link is full, a follower
     * gets no entries. Each of its answers, also to a heartbeat, makes the leader ask again. */
    bool (*is_full)(const struct raft_links *links, uint64_t node);
    /* Adds the group's voters on other nodes that are linked and can lead. The caller's knowledge
     * counts, since the replica's own configuration may be outdated. Needed if raft_start.doubts.
     */
    void (*rivals)(const struct raft_links *links, uint32_t group, struct raft_config *ret_rivals);
};

/* Which replicas may not stand for election. */
enum raft_bar { RAFT_BAR_NONE, RAFT_BAR_SOLE_VOTERS, RAFT_BAR_ALL };

struct raft_limits {               /* all > 0, unless noted */
    uint32_t election_ms;          /* a follower waits so long at least, twice that at most; a
                                      leader for answers twice that */
    uint32_t heartbeat_ms;         /* well below election_ms */
    uint32_t clock_drift_percent;  /* below 50 */
    uint32_t transfer_ms;          /* a transfer that takes longer is given up */
    uint32_t appends_inflight_max; /* messages to one follower */
    uint64_t append_bytes_max;     /* of one message's entries; one entry may exceed it */
    uint64_t inflight_bytes_max;   /* to one follower */
    uint64_t tail_bytes_max;       /* applied entries kept in memory */
    /* Of what is not applied yet, committed or not. Reached: proposals are refused with ST_LIMIT;
     * twice that, while some of it is committed: a follower takes no more entries until that is
     * applied. */
    uint64_t uncommitted_bytes_max;
    uint32_t reads_max; /* waiting; beyond are refused */
    uint32_t snapshot_chunk_bytes;
    bool leases; /* else every read takes a round of heartbeats */
    /* 0, or above election_ms. Replaces election_ms as the time for which a follower waits for a
     * leader that it knows, and a leader for answers. Without a leader it only caps the backoff. */
    uint32_t leader_timeout_ms;
    /* 0, or above election_ms and at most leader_timeout_ms. A follower that answers a heartbeat
     * promises to grant no vote for this long. */
    uint16_t promise_ms;
    uint8_t bar, own_bar; /* enum raft_bar; the second is that of own_bar_group. May be 0 */
    uint32_t own_bar_group;
    const struct raft_excuses *excuses; /* may be NULL */
    const struct raft_links *links;     /* may be NULL */
};

struct raft_start {
    uint32_t group;
    uint64_t id; /* of this replica; a message to another one is dropped */
    uint64_t seed;
    uint64_t now_us;
    const struct raft_limits *limits; /* outlives the core; many may share it */
    struct raft_reader *reader;       /* outlives the core */
    bool fresh;                       /* never ran before: need not wait before it may vote */
    bool doubts;                      /* it may be an older copy: raft/doubt.c */
    /* as was durable */
    uint64_t term, vote, commit;              /* commit: a lower bound, 0 when unknown */
    uint16_t promise_ms;                      /* 0: none beyond election_ms */
    uint64_t applied;                         /* the state machine's; at least compacted_index */
    uint64_t compacted_index, compacted_term; /* the log begins after it; 0: at the beginning */
    /* in force at compacted_index; empty: waits to be added. All members that a group is born with
     * start with the same, which its first entry repeats for those who come later. */
    struct raft_config config;
};

/* --- events --- */

enum raft_event_type {
    RAFT_TICK,      /* time has passed */
    RAFT_MESSAGE,   /* from a peer, decoded; may be anything */
    RAFT_PERSISTED, /* all up to seq is durable */
    RAFT_PROPOSE,   /* leader only: appends entries. ST_CLOSED, ST_LIMIT; ST_AGAIN: a transfer is
                       under way; ST_INVALID: none */
    RAFT_READ,      /* leader only. ST_CLOSED, ST_LIMIT */
    RAFT_CHANGE,    /* leader only: to these members. ST_CLOSED; ST_AGAIN: another change is under
                       way, or nothing of the own term is committed yet; ST_INVALID */
    RAFT_TRANSFER,  /* leader only: leadership to a voter that is up to date. ST_CLOSED, ST_INVALID,
                       ST_AGAIN */
    RAFT_RESIGN,    /* leader only: steps down at once. ST_CLOSED */
    RAFT_APPLIED,   /* the state machine is at index */
    RAFT_COMPACTED, /* the log begins after index: all up to it is safe elsewhere. The reader
                       still has it until this step is done */
    RAFT_LOADED,    /* entries that the reader answered ST_AGAIN for can be read */
    RAFT_SNAPSHOT_CHUNK,  /* answers RAFT_ACTION_SNAPSHOT_READ */
    RAFT_SNAPSHOT_STORED, /* answers RAFT_ACTION_SNAPSHOT_STORE */
    RAFT_LIMITS,          /* the caller changed the times in struct raft_limits */
    RAFT_UNLINKED,        /* the link to the leader's node is down; a hint, which may be repeated */
    /* Unapplied entries leave memory as with RAFT_SPILL, unless the next one is longer than
     * shed_bytes_max. But they still count against the room for more. */
    RAFT_SHED,
    /* For a replica that can't apply for a while (group/group_repair.h). */
    RAFT_SPILL,   /* entries up to index leave memory, as far as they are committed and durable */
    RAFT_ABSTAIN, /* whether it may not stand for election. ST_AGAIN: it is no follower */
    /* For a group that has lost its majority for good (raft/rebuild.c). */
    RAFT_FENCE,   /* the replica takes a new id, which no member knows. ST_AGAIN */
    RAFT_REBUILD, /* a fenced replica appends a configuration in which it votes. ST_LIMIT */
};

struct raft_snapshot_chunk {
    uint64_t index, index_term;
    uint64_t stream; /* tells apart streams of one index whose bytes differ; never 0 */
    uint64_t offset;
    bool done;
    struct raft_config config; /* in force at index */
    struct slice data;         /* at most snapshot_chunk_bytes */
};

struct raft_event {
    enum raft_event_type type;
    uint64_t now_us;
    union {
        const struct raft_message *message;
        uint64_t seq;
        struct {
            const struct slice *data; /* copied */
            unsigned count;
        } propose;
        uint64_t read_id;                 /* the caller's */
        const struct raft_config *change; /* without RAFT_VOTER_OLD */
        uint64_t transfer_to;             /* 0: whoever is best */
        uint64_t fence_id;
        struct {
            const struct raft_config *config;
            uint64_t term; /* no member of it has seen a higher one */
        } rebuild;
        uint64_t applied;
        uint64_t shed_bytes_max;
        uint64_t spill;
        bool abstain;
        uint64_t compacted; /* <= applied */
        struct {
            uint64_t to;
            int st; /* 0, or why there is none: ST_AGAIN: asked again, else for a new one */
            const struct raft_snapshot_chunk *chunk;
        } chunk;
        struct {
            uint64_t from;
            uint64_t index, stream;
            enum snapshot_state state;
            uint64_t offset; /* SNAPSHOT_WANTED: next */
            /* SNAPSHOT_INSTALLED: durable and in force, applied == index, log emptied */
            uint64_t index_term;
            const struct raft_config *config;
        } stored;
    };
};

/* --- actions --- */

enum raft_action_type {
    RAFT_ACTION_ENTRIES, /* persist: they replace what the log had from the first one's index on */
    RAFT_ACTION_STATE,   /* persist: term, vote, promise, and commit as a hint */
    RAFT_ACTION_SEND,    /* message.to says to which replica, node says where it is; 0: not a member
                            here, it is where its message came from */
    RAFT_ACTION_COMMIT,  /* entries up to index are committed */
    RAFT_ACTION_PROPOSED,    /* got indexes from index on, in the current term */
    RAFT_ACTION_READ_READY,  /* may be served once index is applied */
    RAFT_ACTION_READ_FAILED, /* not leader any more: ask the new one */
    RAFT_ACTION_ROLE,        /* role, term or leader changed: see raft_status() */
    RAFT_ACTION_CONFIG,      /* another configuration is in force: see raft_config() */
    /* A READ that is not answered within election_ms, or promise_ms if that is set, comes again;
     * each STORE is answered once, and there is no second before. */
    RAFT_ACTION_SNAPSHOT_READ,  /* to, stream and index (0: a new one) and offset */
    RAFT_ACTION_SNAPSHOT_STORE, /* a checked chunk from the leader; nothing is applied meanwhile
                                   that is behind it */
};

struct raft_action {
    enum raft_action_type type;
    union {
        struct {
            uint64_t seq;
            const struct raft_entry *list;
            unsigned count;
        } entries;
        struct {
            uint64_t seq;
            uint64_t term, vote, commit;
            uint16_t promise_ms;
        } state;
        struct {
            struct raft_message message;
            uint64_t node;
        } send;
        uint64_t index; /* COMMIT, PROPOSED */
        struct {
            uint64_t id, index;
        } read;
        struct {
            uint64_t to;
            uint64_t index, stream, offset;
        } snapshot_read;
        struct {
            uint64_t from;
            const struct raft_snapshot_chunk *chunk;
        } snapshot_store;
    };
};

/* Reused from step to step; what it points to is valid until the next one. A zeroed one is empty.
 */
struct raft_actions {
    struct raft_action *list;
    unsigned count, cap;
    void *scratch;
};
void raft_actions_free(struct raft_actions *actions);

/* --- the core --- */

int raft_create(const struct raft_start *start, struct raft **ret_raft);
/* Before the first step, in order: each entry of the log after compacted_index. Of commands only
 * index, term and length are looked at. ST_CORRUPT: a gap, or terms that run backwards. */
int raft_restore(struct raft *r, const struct raft_entry *entry);
void raft_free(struct raft *r);

/* 0, or why a PROPOSE, READ, CHANGE, TRANSFER or RESIGN was refused, with no effect. Messages that
 * cannot be are dropped and counted, never an error. *actions holds only this step's. */
int raft_step(struct raft *r, const struct raft_event *event, struct raft_actions *actions);

/* Whether a PROPOSE would find room, after one of `queued_bytes`. */
bool raft_has_room(const struct raft *r, uint64_t queued_bytes);

/* Whether a lease held at now_us lets a read that was asked for before be served without a READ,
 * once *ret_index is applied. */
bool raft_read_now(const struct raft *r, uint64_t now_us, uint64_t *ret_index);

/* Whether it leads, and the answers of a majority are overdue: two timeouts older than a lease
 * allows. Check-quorum does not notice that while old answers keep arriving. */
bool raft_answers_overdue(const struct raft *r, uint64_t now_us);
/* Leader only: whether the other voters that it has heard since then could elect a leader alone. */
bool raft_others_suffice(const struct raft *r, uint64_t since_us);

/* After RAFT_FENCE: the new id and the whole log are durable, and no lease rests on this replica.
 */
bool raft_fenced(const struct raft *r, uint64_t now_us);

/* When it wants a RAFT_TICK at the latest. */
uint64_t raft_due_us(const struct raft *r);

struct raft_status {
    enum raft_role role;
    uint64_t term, vote;
    uint64_t leader; /* replica id, 0: unknown */
    uint64_t first_index, last_index, last_term, commit, applied;
    uint64_t leader_commit; /* what a leader has named as committed since the start; 0: nothing */
    uint64_t config_index;  /* of the entry that the configuration in force came with */
    bool config_committed, leased, transferring; /* as of the last step */
    bool handed;      /* it leads because the leader before handed it the leadership */
    bool pinned;      /* ... by TIMEOUT_NOW, not by TIMEOUT_AUTO */
    bool diverged;    /* the log of this term's leader conflicts with entries committed here */
    uint64_t dropped; /* messages that could not be, or were not for this replica */
};
void raft_status(const struct raft *r, struct raft_status *ret_status);
uint64_t raft_term(const struct raft *r);                    /* as in the status */
uint64_t raft_leader(const struct raft *r);                  /* likewise */
bool raft_quorum_alone(const struct raft *r);                /* it is its group's only voter */
uint64_t raft_held_bytes(const struct raft *r);              /* of unapplied entries in memory */
const struct raft_config *raft_config(const struct raft *r); /* in force: the log's last */
/* The configuration in force at an index not below the compacted one. */
void raft_config_at(const struct raft *r, uint64_t index, struct raft_config *ret_config);
/* A committed or later entry, if it is in memory: else ST_NOTFOUND, read it from the log. */
int raft_entry(const struct raft *r, uint64_t index, struct raft_entry *ret_entry);
/* How far a follower is, as its leader knows: the last index known durable there. ST_CLOSED. */
int raft_progress(const struct raft *r, uint64_t id, uint64_t *ret_match, uint64_t *ret_heard_us);
uint64_t raft_heard_us(const struct raft *r); /* from a leader, last; 0: never */
/* When a leader last confirmed that all its committed entries are committed here; 0: not known. */
uint64_t raft_fresh_us(const struct raft *r);
/* Of the compacted entry, or one behind it. */
uint64_t raft_term_at(const struct raft *r, uint64_t index);
uint64_t raft_bytes(const struct raft *r); /* memory that it takes */
