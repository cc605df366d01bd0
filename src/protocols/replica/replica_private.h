/* Shared by the files of the replica's core:
 *
 *   replica.c           creation, records, timers
 *   replica_life.c      incarnations
 *   replica_messages.c  sending and receiving
 *   replica_state.c     the saved state
 *   replica_members.c   membership and quorums
 *   replica_write.c     coordinating writes
 *   replica_read.c      coordinating reads
 *   replica_take.c      storing other owners' records, and answering
 *   replica_doubt.c     replicas that may have lost writes
 *   replica_catchup.c   fetching missed writes
 *   replica_give.c      serving another owner's catch-up
 *   replica_lag.c       replication lag
 *   replica_floor.c     the floor, up to which tombstones are purged
 *   replica_scrub.c     comparing the owners' rows
 *   replica_lost.c      the conflict ledger
 *   replica_flushed.c   records that survive a keyspace flush
 *
 * Each member has a SLOT, whose number is fixed while it is a member. So pending requests count
 * answers by slot. */
#pragma once

#include "base/buffer.h"
#include "replica/latest.h"
#include "replica/replica.h"

#define MEMBERS_MAX (2 * RING_REPLICAS_MAX)
#define MISSED_US   1000000 /* an announced write that takes longer counts as missed */
/* time of fast resends after a new epoch, which others may learn late */
#define HURRY_US        1000000
#define HURRY_RESEND_US 20000      /* resend interval during HURRY_US */
#define PAGE_NONE       UINT32_MAX /* in q_want: the stream is still wanted, but no page now */
#define PURGE_ROUNDS    2          /* floor rounds until a tombstone may be purged */

/* The state of an owner when this replica caught up with it: empty after a loss, in doubt, or
 * sure. */
enum caught_up { CAUGHT_NOT, CAUGHT_EMPTY, CAUGHT_DOUBTFUL, CAUGHT_SURE };

struct replica_owner {
    uint64_t id;       /* 0: the slot is free */
    uint32_t life;     /* its latest known incarnation */
    uint64_t even_us;  /* when this replica last had all of its dots; 0: never */
    uint8_t caught;    /* enum caught_up, since this replica came into doubt */
    bool there;        /* reachable at the last check */
    bool confirms;     /* it knows no dot of the resumed actor that this replica has lost */
    bool doubtful;     /* it reports that it may have lost acknowledged writes */
    uint64_t doubt_us; /* when `doubtful` became true */
    struct dots told;  /* its announced dots; empty if none were missing here */
    uint64_t told_us;
    struct dots kept;  /* its announced dots, which are durable there */
    struct dots heard; /* all dots that it is known to have seen */
    bool known;        /* its current incarnation has reported, so `heard` is valid even if empty */
    uint64_t heard_us; /* when it last reported its dots */
    uint64_t asked_us; /* when the first record was sent since its last message; 0: none */
    bool marked;       /* during a move: it has announced its dots in this epoch */
    struct dots said;  /* during a move: the dots that it announced last */
};

/* A key with writes in flight. They are replicated together, as one record. */
struct replica_open {
    struct replica *r;
    struct list_node link;  /* in r->opens, ordered by sent_us */
    struct list_node stage; /* r->unwritten, r->undurable or r->ended */
    struct replica_open *next_key, *next_id;
    struct key key; /* owns a copy of the key's bytes */
    uint8_t bytes[48];
    uint64_t id;              /* request id in its messages; 0: not yet stamped */
    struct version_base base; /* base of the record that was sent */
    struct version_base version;
    uint64_t put; /* number of its put() */
    uint64_t begun_us, sent_us;
    uint32_t life[MEMBERS_MAX]; /* by slot: the incarnation that answered; 0: no answer */
    unsigned need;
    int st;
    bool looks, builds;
    bool beaten, again; /* again: the record must not be restamped any more */
    bool asked;         /* the key was read from other owners first */
    bool fetching, ended;
    struct replica_fetch fetch;
    struct replica_read read;
    struct list_head writes;  /* the writes in the current record */
    struct list_head waiting; /* the writes queued for the next record */
};

/* A read that queries other replicas. */
struct replica_look {
    struct replica *r;
    struct list_node link;  /* in r->looks, ordered by looked_us */
    struct list_node stage; /* in r->looked: ended, but not yet called back */
    struct replica_look *next_id;
    struct replica_read *read; /* NULL: cancelled */
    struct key key;            /* points into key_bytes */
    uint64_t id;
    uint64_t begun_us, looked_us, sent_us;
    unsigned need;
    int st;
    bool fetching, ended;
    bool heard;     /* as replica_read.heard */
    bool all;       /* all owners are asked */
    bool names;     /* `after` holds dots that the read must not miss */
    bool sure;      /* this replica was not in doubt when it read its own record */
    bool changed;   /* `best` is no longer the local record */
    bool repairs;   /* enough have answered, and read repair is sending `best` */
    uint64_t put;   /* the put that must be durable before the answer */
    uint64_t purge; /* r->purge when the local record was read */
    struct shown after;
    struct replica_fetch fetch;
    struct buffer key_bytes;
    struct buffer best;   /* the newest record seen, as an operation; empty: none */
    struct record record; /* `best`, decoded */
    struct {
        uint32_t life; /* the incarnation that answered; 0: no answer */
        bool same;     /* the owner has `best` */
        bool doubtful; /* the owner answered that it is in doubt */
        bool has;      /* the owner has all dots of `after` */
    } of[MEMBERS_MAX];
};

/* An answer waits until the puts before it are durable. Nearly all answers only acknowledge a write
 * or confirm an equal record, and use this compact form. */
struct replica_short {
    uint64_t put, id;
    uint16_t code;
    uint8_t to;
};
struct replica_answer {
    struct list_node link;
    uint64_t put;
    unsigned to;
    struct raft_message message; /* without `known` */
    struct buffer op, seen;      /* storage for the message's fields of these names */
};

/* An incoming catch-up stream: another owner sends the rows that this replica lacks. */
struct replica_stream {
    bool on;
    unsigned from; /* the sender's slot */
    uint64_t id, source;
    uint32_t page;
    bool applies, more;
    uint8_t sure; /* enum q_rows_sure */
    uint64_t asked_us;
    unsigned tries;    /* requests sent for this page */
    unsigned waits;    /* keep-alives sent while unable to accept a page */
    struct buffer ops; /* the page */
    size_t at;         /* bytes of `ops` applied so far */
    struct dots dots;  /* the sender's dots, from the last page */
    struct replica_fetch fetch;
};

/* An outgoing catch-up stream. */
struct replica_giving {
    struct replica_walk walk;
    bool on, ready, sent, more;
    bool listed;        /* rows come from `keys`, done up to `at`; false: from a walk */
    struct buffer keys; /* the result of latest_lacking() */
    size_t at, page_at; /* page_at: where the page began */
    bool looks;         /* waiting for replica_give() to look up rows */
    bool fetches;
    struct replica_fetch fetch;
    uint64_t place_us; /* earliest send time under the rate limit; 0: now */
    uint8_t sure;      /* enum q_rows_sure */
    unsigned to;
    uint64_t put; /* the put that must be durable before the page is sent */
    uint64_t stream, source;
    uint32_t page;
    uint64_t used_us, page_us; /* times of the last request, and of the first one for this page */
    struct buffer ops;
    struct dots lacks_beyond, seen;
    struct buffer now; /* r->seen when the page was made, encoded */
};

/* A scan of the local records that restores dots missing from `seen` (replica_recall.c). */
struct replica_recall {
    bool needed, walks;
    uint64_t at_us;    /* earliest start of the next scan */
    uint64_t lacks_us; /* when to scan if dropped dots are still missing; 0: none are */
    struct replica_walk walk;
    struct buffer ops;
};

/* A scan that moves the records that survive a keyspace flush (replica_flushed.c). A flush is
 * identified by the incarnation that it began. */
struct replica_flushed {
    uint32_t moved; /* the latest flush whose records are all moved; 0: none */
    uint64_t put;   /* the put that saved the end of the last move */
    uint32_t to;    /* the flush whose records are being moved; 0: none */
    uint64_t most;  /* upper bound on the stamps being moved; 0: not set since the start */
    uint32_t next;  /* a later flush, learned during the move; 0: none */
    bool again;     /* local records survive `next`, so another scan must follow */
    uint64_t at_us; /* earliest start of the next scan */
    bool walks, more, fetches;
    bool damaged; /* rows could not be read */
    struct replica_walk walk;
    struct replica_fetch fetch;
    struct buffer from; /* replica_walk.from */
    struct buffer ops;  /* the current page */
    size_t at;          /* bytes of `ops` processed so far */
};

/* A floor round (replica_floor.c), at the owner that leads it. */
struct replica_round {
    bool on, covers; /* covers: step 2, which sends the union of all dots to all owners */
    uint64_t id, stamp, begun_us, asked_us;
    uint64_t put;   /* the put that must be synced before this owner's answer counts */
    uint64_t purge; /* `agreed` when step 2 began: the owners confirm at least that */
    struct dots all;
    bool answered[MEMBERS_MAX];
};

/* An answer in a floor round. It is sent once `put` is synced. */
struct replica_promise {
    uint64_t round, put;
    bool covers;
    unsigned to;
};

struct replica {
    struct replica_figures figures;
    const struct replica_ops *ops;
    void *ctx;
    uint32_t place;
    uint64_t id, epoch, home, timeout_us;
    unsigned self;
    struct replica_owner owner[MEMBERS_MAX];
    unsigned slots; /* all used slots are below this index */

    /* replica_members.c; sets have a bit for each slot */
    uint8_t order[MEMBERS_MAX]; /* slots, sorted by member id */
    unsigned members;
    uint8_t stage;
    uint32_t counts[2]; /* the sets that each need a quorum; the second may be empty */
    uint32_t from, to;  /* the old and the new set, during a move */
    bool behind;        /* the saved epoch is ahead of the map, so the replica takes no part */
    uint32_t space;     /* latest keyspace incarnation confirmed to others or with rows; 0: none */
    bool unaware;       /* this node may not have learned of `space` since its start */
    struct dots marks;  /* union of the dots that marked members announced first */
    unsigned marks_count;
    uint64_t marks_us; /* when the first member was marked */
    bool tells_again;  /* announce again: a member may have entered this epoch late */
    uint64_t hurry_us; /* HURRY_RESEND_US applies until this time */

    bool resumed;        /* the actor is from before the start, and has not written since */
    uint64_t confirm_us; /* deadline for confirming the actor; 0: no write has waited yet */

    /* Saved by replica_state_keep(): */
    uint64_t actor;
    uint32_t life;
    bool doubtful;          /* it may have lost writes that it acknowledged */
    bool fresh;             /* it started empty, and is still in doubt */
    uint64_t lost_to;       /* upper bound on the stamps of lost writes: see doubt_lost_to() */
    uint64_t agreed, purge; /* the floor */
    uint64_t covered;       /* `agreed` at the start, or when it last confirmed a round */
    uint64_t promised;      /* new writes get a higher stamp, and judge expiry no earlier */
    struct dots seen;
    /* Log replay can rebuild the latest keys (replay.h): since this process last saved the state,
     * the record of each new dot was either put or superseded by one already seen. */
    bool follows;
    bool unkept; /* some dots are neither in a logged record nor in the saved state */

    uint64_t begun_us;
    bool silent;
    bool remembers; /* it started from a saved state */
    bool outdated;
    uint64_t count; /* counter of this replica's last dot */
    uint64_t puts, written, durable;
    struct buffer known;   /* cached `known` field of messages; empty: must be rebuilt */
    bool known_sure;       /* the cached `known` says that the replica is not in doubt */
    struct buffer scratch; /* valid during one call into the core */
    struct buffer out;     /* a message's operation */

    struct replica_open **by_key, **by_id; /* opens_mask + 1 chains each */
    unsigned opens_mask, opens_count, writes_count;
    uint64_t
        last_id; /* last request id; starts at random, as answers to an earlier run may arrive */
    struct list_head opens, unwritten, undurable, ended;

    struct replica_look **looks_by_id;
    struct list_head looks, looked;
    unsigned looks_count;

    struct list_head answers;     /* ordered by put */
    uint64_t answer_bytes;        /* memory held by `answers` */
    struct replica_short *shorts; /* ordered by put */
    unsigned shorts_count, shorts_cap;
    struct list_head late; /* records that wait for a row */
    unsigned late_count;

    struct replica_stream stream;
    struct replica_giving giving;
    struct latest latest;
    /* when `seen` was last announced; the interval to the next time */
    uint64_t told_us, tell_gap_us;
    uint64_t looked_us;    /* when reachability was last checked */
    uint64_t catchup_us;   /* when to check for missing writes next */
    uint64_t refused_us;   /* catch-up backoff after a refused record; 0: none */
    struct buffer telling; /* dots to announce once they are durable; empty: none */
    uint64_t telling_put;
    bool telling_sure, telling_asks;
    uint64_t news_us; /* when the other owners were last asked for their dots */
    bool news;        /* the next announcement asks for their dots */
    unsigned turns;

    struct dots disk;      /* superset of the dots whose records are on disk only */
    uint64_t disk_freezes; /* freeze count + 1 when `disk` was set; 0: never set */
    uint64_t disk_us;      /* when `disk` was set */
    struct buffer saying;  /* `seen`, encoded for a message */
    uint64_t said_us;

    struct replica_recall recall;
    struct replica_flushed flushed;
    struct replica_round round;
    struct replica_promise promise;
    uint64_t synced;    /* the last put reported by replica_synced() */
    uint64_t purge_put; /* the put that saved the floor */
    uint64_t round_us;  /* earliest start of the next floor round */
    uint64_t round_gap_us;
    struct replica_scrub *scrub; /* NULL: no comparison is running */
    unsigned purges;             /* floor rounds until all local tombstones may be purged */
    uint64_t awaited;            /* an owner that let the last floor round time out; 0: none */
    uint64_t dropped;
};

/* --- replica.c --- */

bool replica_there(const struct replica *r, unsigned owner);
/* Whether the actor belongs to replica `id`, in any incarnation. Its high bits hold the id. */
static inline bool replica_is_actor(uint64_t id, uint64_t actor)
{
    return id << DOTS_ACTOR_RANDOM_BITS == actor >> DOTS_ACTOR_RANDOM_BITS
                                                        << DOTS_ACTOR_RANDOM_BITS;
}
static inline uint32_t replica_page_bytes(const struct replica *r)
{
    return r->ops->page_bytes != NULL ? r->ops->page_bytes(r->ctx) : REPLICA_PAGE_BYTES;
}
enum replica_space replica_space(const struct replica *r, const struct key *key);
/* Saves that this keyspace incarnation is known here. Call it before confirming that to others. */
void replica_told_space(struct replica *r, uint32_t keyspace);
void replica_put(struct replica *r, const struct key *key, const struct record *record);
void replica_saw(struct replica *r, const struct key *key, const struct record *record);
void replica_unlist(struct replica *r); /* clears `latest` when it no longer covers all dots */
void replica_saw_all(struct replica *r, const struct dots *dots);

/* --- replica_life.c --- */

/* Whether an answer from the owner's incarnation `life` counts. It does while no later incarnation
 * is known. A `life` of 0 means no answer. */
bool replica_counts(const struct replica *r, unsigned owner, uint32_t life);
void replica_actor_begin(struct replica *r);
/* Checks the resumed actor against an owner's dots. If they show that the local data is an older
 * copy, begins a new incarnation and returns false. */
bool replica_actor_check(struct replica *r, struct replica_owner *owner, const struct dots *theirs);
/* The dot for the next record; the caller raises `count` if it uses it. */
struct dot replica_next_dot(struct replica *r);
void replica_life_adopt(struct replica *r, struct replica_owner *owner, uint32_t life);
void replica_life_begin(struct replica *r, bool doubtful, uint64_t lost_to);

/* --- replica_messages.c --- */

int replica_owner_of(const struct replica *r, uint64_t id); /* returns the slot, or -1 */
/* Fills in the header and `known`, and sends the message. */
void replica_send(struct replica *r, unsigned owner, struct raft_message *message);

/* --- replica_state.c --- */

void replica_state_keep(struct replica *r);
/* Returns ST_PROTOCOL or ST_VERSION if unreadable. *ret_home gets the saved replica_start.home. */
int replica_state_read(struct replica *r, struct slice state, uint64_t *ret_home);
struct replica_kept {
    uint64_t id;
    bool follows;
    struct dots seen; /* the caller frees it */
};
/* Decodes a saved state without a replica. Fails like replica_state_read(). */
int replica_state_look(struct slice state, struct replica_kept *ret_kept);

/* --- replay.c --- */

void replay_take(struct replica *r, struct replay *p); /* call after replica_state_read() */

/* --- replica_members.c --- */

/* Like replica_reach(), but counts only the given members. */
bool members_reach(const struct replica *r, uint32_t members, unsigned need,
                   struct replica_reach *ret_reach);
void members_set(struct replica *r, const struct ring_row *row);
/* Discards the dots announced for this stage of a move. A member may have lost writes that no other
 * member has. */
void members_unmark(struct replica *r);
/* Records the dots that a member announced in this epoch. */
void members_told(struct replica *r, unsigned member, bool sure, const struct dots *seen);
/* Whether the move waits for this replica to announce its dots. */
bool members_wait(const struct replica *r);
bool replica_sure(const struct replica *r);
/* Whether the saved state is ahead of this node's view of the cluster. If so, the replica takes no
 * part. */
bool replica_is_behind(const struct replica *r);
/* Whether these members satisfy `need` (replica_write.need) in each set that counts. */
bool replica_enough(const struct replica *r, uint32_t members, unsigned need);
/* Counts these members in each set that counts, and returns the smaller number. */
unsigned replica_has(const struct replica *r, uint32_t members);
unsigned replica_need_both(unsigned a, unsigned b);
uint64_t replica_resend_us(const struct replica *r, uint64_t now_us);

/* --- replica_write.c --- */

void opens_init(struct replica *r);
void opens_free(struct replica *r);
void opens_written(struct replica *r);
void opens_durable(struct replica *r);
void opens_tick(struct replica *r, uint64_t now_us);
void opens_ended(struct replica *r);
uint64_t opens_due_us(const struct replica *r);
void opens_members(struct replica *r); /* resends all writes after a membership change */
void opens_wrote(struct replica *r, unsigned from, uint32_t life, const struct raft_message *m);

/* --- replica_take.c --- */

enum taken {
    TAKEN_NEWER,   /* the record, or its merge with the local one, was stored */
    TAKEN_KNOWN,   /* already seen: the local record is equal or newer */
    TAKEN_BEATEN,  /* the local record has a later base */
    TAKEN_COLD,    /* the row has to be fetched first: nothing was done */
    TAKEN_REFUSED, /* its stamp is too far ahead, or it has too many siblings */
    TAKEN_GONE,    /* its keyspace is gone: it counts as seen, but is not acknowledged */
};
enum taken replica_take(struct replica *r, const struct key *key, const struct record *record);
/* Like replica_take(), but also merges a record that was seen before. Its keyspace must exist. */
enum taken take_merge(struct replica *r, const struct key *key, const struct record *record);
/* Decodes the next operation. Returns false if it is malformed or for another partition. */
bool replica_op(const struct replica *r, struct slice *ops, struct record_op *ret_op);
void take_write(struct replica *r, unsigned from, const struct raft_message *m);
void take_read(struct replica *r, unsigned from, const struct raft_message *m);
/* Fetches the row and then merges the record. Sends no answer. */
void take_late(struct replica *r, struct slice op);
void take_forget(struct replica *r, unsigned member); /* drops pending answers to the member */
void take_free(struct replica *r);
void answers_durable(struct replica *r);
/* Sends a local record to all other owners once it is durable. Catch-up covers lost messages. */
void take_tell(struct replica *r, const struct key *key, const struct record *record);

/* --- replica_read.c --- */

void looks_init(struct replica *r);
void looks_free(struct replica *r);
void looks_value(struct replica *r, unsigned from, uint32_t life, const struct raft_message *m);
void looks_wrote(struct replica *r, unsigned from, uint32_t life, const struct raft_message *m);
void looks_members(struct replica *r);
void looks_tick(struct replica *r, uint64_t now_us);
void looks_ended(struct replica *r);
uint64_t looks_due_us(const struct replica *r);
/* Returns the hash of the record's `versions`. Reads compare records by dot, stamp and this
 * hash. */
uint64_t look_versions(const struct record *record);
#define LOOK_ID_FIRST (UINT64_C(1) << 63) /* read ids start here; write ids are lower */

/* --- replica_doubt.c --- */

void doubt_heard(struct replica *r, struct replica_owner *owner, bool doubtful);
/* Returns an upper bound on the stamps of records that this replica may have lost, or must still
 * move; UINT64_MAX: not known yet. */
uint64_t doubt_lost_to(const struct replica *r);
/* Whether enough members for `need` will soon be out of doubt. `there` are the reachable members,
 * and `sure` those of them that are not in doubt. The wait began at since_us. */
bool doubt_ends(const struct replica *r, uint32_t there, uint32_t sure, unsigned need,
                uint64_t since_us);

/* --- replica_catchup.c --- */

void catchup_free(struct replica *r);
void catchup_forget(struct replica *r, unsigned member);
/* knows: the sender knew this replica's current incarnation. */
void catchup_dots(struct replica *r, unsigned from, const struct raft_message *m, bool knows);
void catchup_rows(struct replica *r, unsigned from, const struct raft_message *m);
void catchup_durable(struct replica *r);
void catchup_ask(struct replica *r); /* asks the other owners to send their dots at once */
void catchup_tick(struct replica *r, uint64_t now_us);
uint64_t catchup_due_us(const struct replica *r);

/* --- replica_give.c --- */

void give_want(struct replica *r, unsigned from, const struct raft_message *m);
void give_durable(struct replica *r);
void give_end(struct replica *r);
void give_forget(struct replica *r, unsigned member);
void give_tick(struct replica *r, uint64_t now_us);
uint64_t give_due_us(const struct replica *r);

/* --- replica_lost.c --- */

void lost_heard(struct replica *r, unsigned from, struct slice seen); /* records an owner's dots */
/* Returns the encoded dots to send with a record. They are usually empty, unless the record is
 * `old`. Valid until the next call. */
struct slice lost_say(struct replica *r, bool old);
/* Whether the record on disk must be read before `come` replaces it, as it may be a conflict. */
bool lost_unread(struct replica *r, const struct record *come);
/* Checks two records of a key for a conflict, before one replaces the other. May put a ledger
 * row. */
void lost_look(struct replica *r, const struct key *key, const struct record *held,
               const struct record *come);
void lost_disk_look(struct replica *r); /* refreshes r->disk; call it periodically */
void lost_free(struct replica *r);

/* --- replica_recall.c --- */

void recall_free(struct replica *r);
void recall_tick(struct replica *r, uint64_t now_us);
uint64_t recall_due_us(const struct replica *r);

/* --- replica_flushed.c --- */

void flushed_free(struct replica *r);
/* If the record survives the flush of its keyspace, sets `key` to the new incarnation and returns
 * true. */
bool flushed_follow(const struct replica *r, struct key *key, const struct record *record);
/* Whether a write with this stamp survives the flush that ended the key's incarnation. */
bool flushed_keeps(const struct replica *r, const struct key *key, uint64_t stamp);
/* Filters a page for another owner: removes flushed rows, except survivors that are not moved yet.
 * Returns false if the page is malformed. */
bool flushed_sift(const struct replica *r, struct buffer *ops);
void flushed_look(struct replica *r); /* checks whether the node has learned of a flush */
/* At a start: forgets saved flushes that the cluster does not know, as they will never arrive. */
void flushed_forget(struct replica *r);
/* Whether records may still be moved, so that the replica's contents are not final. */
bool flushed_awaits(const struct replica *r);
bool flushed_compares(const struct replica *r); /* whether its rows may be compared */
void flushed_tick(struct replica *r, uint64_t now_us);
uint64_t flushed_due_us(const struct replica *r);

/* --- replica_floor.c --- */

void floor_free(struct replica *r);
void floor_members(struct replica *r); /* aborts the round after a membership change */
void floor_rise(struct replica *r, uint64_t agreed, uint64_t purge); /* never lowers a stamp */
void floor_asked(struct replica *r, unsigned from, const struct raft_message *m);
void floor_agreed(struct replica *r, unsigned from, const struct raft_message *m);
void floor_tick(struct replica *r, uint64_t now_us);
uint64_t floor_due_us(const struct replica *r);

/* --- replica_scrub.h --- */

void scrub_end(struct replica *r); /* ends the current comparison, if any */
void scrub_asked(struct replica *r, unsigned from, const struct raft_message *m);
void scrub_answered(struct replica *r, unsigned from, const struct raft_message *m);
void scrub_durable(struct replica *r);
void scrub_tick(struct replica *r, uint64_t now_us);
uint64_t scrub_due_us(const struct replica *r);

/* Runs the callbacks of all writes and reads that have ended. */
static inline void replica_deliver(struct replica *r)
{
    do {
        opens_ended(r);
        looks_ended(r); /* may end writes that waited for a read */
    } while (!list_empty(&r->ended));
    /* A node has hundreds of replicas, so none keeps a buffer for its longest record. */
    const size_t kept_bytes_max = 16u << 10;
    if (r->out.cap > kept_bytes_max)
        buffer_free(&r->out);
    if (r->scratch.cap > kept_bytes_max)
        buffer_free(&r->scratch);
}
