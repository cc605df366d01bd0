/* What the files of the replica's core share: replica.c (creation, records, timers),
 * replica_life.c (incarnations), replica_messages.c (sending and receiving),
 * replica_state.c (what it remembers), replica_members.c (who counts), replica_write.c,
 * replica_take.c (records of others, answers), replica_read.c, replica_doubt.c,
 * replica_catchup.c, replica_give.c (the same for others), replica_lag.c (who lacks how much),
 * replica_floor.c, replica_scrub.c, replica_lost.c (what lost against a concurrent write),
 * replica_flushed.c (what outlives a flush).
 *
 * Each member has a SLOT, which keeps its number while the member stays: so what is under way
 * counts answers by slot. */
#pragma once

#include "base/buffer.h"
#include "replica/latest.h"
#include "replica/replica.h"

#define MEMBERS_MAX     (2 * RING_REPLICAS_MAX)
#define MISSED_US       1000000    /* what an owner told of and is on its way has come by then */
#define HURRY_US        1000000    /* after a new epoch others may go by it a little later: */
#define HURRY_RESEND_US 20000      /* so they are asked again soon */
#define PAGE_NONE       UINT32_MAX /* in q_want: the stream is still wanted, but no page now */
#define PURGE_ROUNDS    2          /* of the floor, until a delete may leave the disk */

/* From an owner that had lost everything, may have lost something, or surely had all. */
enum caught_up { CAUGHT_NOT, CAUGHT_EMPTY, CAUGHT_DOUBTFUL, CAUGHT_SURE };

struct replica_owner {
    uint64_t id;       /* 0: the slot is free */
    uint32_t life;     /* the latest that is known of */
    uint64_t even_us;  /* when all that it had seen was here; 0: not yet */
    uint8_t caught;    /* since this replica may have lost writes */
    bool there;        /* as looked at last */
    bool confirms;     /* it knows no dot of the resumed actor that this replica has lost */
    bool doubtful;     /* it says that it may have lost what it answered, */
    uint64_t doubt_us; /* ... since then */
    struct dots told;  /* what it has seen, as it said; empty: nothing that was missing here */
    uint64_t told_us;
    struct dots kept;  /* what it has told of: it still knows these after a start */
    struct dots heard; /* all that it is known to have seen, */
    bool known;        /* ... and it has said so in this life: empty means nothing */
    uint64_t heard_us; /* when it said so last */
    uint64_t asked_us; /* the first record sent since it was heard last; 0: none */
    bool marked;       /* while the partition moves: it has told what it has seen, by this epoch: */
    struct dots said;  /* ... the last time */
};

/* A key that is written: what is sent and waited for is one record, whoever wrote it. */
struct replica_open {
    struct replica *r;
    struct list_node link;  /* r->opens: by sent_us */
    struct list_node stage; /* r->unwritten, r->undurable or r->ended */
    struct replica_open *next_key, *next_id;
    struct key key; /* bytes: a copy */
    uint8_t bytes[48];
    uint64_t id;              /* of its messages; 0: not yet stamped */
    struct version_base base; /* as sent */
    struct version_base version;
    uint64_t put; /* number of its put() */
    uint64_t begun_us, sent_us;
    uint32_t life[MEMBERS_MAX]; /* of who answered; 0: did not */
    unsigned need;
    int st;
    bool looks, builds;
    bool beaten, again; /* again: it is not stamped another time */
    bool asked;         /* what others hold was read first */
    bool fetching, ended;
    struct replica_fetch fetch;
    struct replica_read read;
    struct list_head writes;  /* that the record is of */
    struct list_head waiting; /* for the next one */
};

/* A read that asks others. */
struct replica_look {
    struct replica *r;
    struct list_node link;  /* r->looks: by looked_us */
    struct list_node stage; /* r->looked: ended, not yet told */
    struct replica_look *next_id;
    struct replica_read *read; /* NULL: nobody waits for it any more */
    struct key key;            /* bytes: in key_bytes */
    uint64_t id;
    uint64_t begun_us, looked_us, sent_us;
    unsigned need;
    int st;
    bool fetching, ended;
    bool heard;   /* as replica_read.heard */
    bool all;     /* all owners are asked */
    bool names;   /* what it may not miss: `after` */
    bool sure;    /* this replica had all that it ever answered when it looked at its own record */
    bool changed; /* `best` is not what was held here any more */
    bool repairs; /* enough have answered: now enough are to have `best` */
    uint64_t put; /* that the answer rests on */
    uint64_t purge; /* of the floor, when it looked at its own record */
    struct shown after;
    struct replica_fetch fetch;
    struct buffer key_bytes;
    struct buffer best;   /* the newest record seen, as an operation; empty: none */
    struct record record; /* the same, decoded */
    struct {
        uint32_t life; /* 0: has not answered */
        bool same;     /* same: has `best` */
        bool doubtful; /* has said that it can't tell */
        bool has;      /* all that `after` names */
    } of[MEMBERS_MAX];
};

/* Answers wait until what they rest on is durable. Nearly all say no more than `has` or `same`. */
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
    struct buffer op, seen;      /* of the message */
};

/* Rows that this replica lacks, on their way from another owner. */
struct replica_stream {
    bool on;
    unsigned from; /* owner */
    uint64_t id, source;
    uint32_t page;
    bool applies, more;
    uint8_t sure; /* enum q_rows_sure */
    uint64_t asked_us;
    unsigned tries;    /* questions for this page; */
    unsigned waits;    /* ... and how often it has said instead that it can't take one yet */
    struct buffer ops; /* the page */
    size_t at;         /* applied so far */
    struct dots dots;  /* that come with the last page */
    struct replica_fetch fetch;
};

/* The same, seen from the owner that has them. */
struct replica_giving {
    struct replica_walk walk;
    bool on, ready, sent, more;
    bool listed;        /* they are those of `keys`, which are done up to `at`; else of a walk */
    struct buffer keys; /* latest_lacking() */
    size_t at, page_at; /* page_at: where the page began */
    bool looks;         /* it waits for its turn to look them up */
    bool fetches;
    struct replica_fetch fetch;
    uint64_t place_us; /* the page may not go before; 0: it may */
    uint8_t sure;      /* likewise */
    unsigned to;
    uint64_t put; /* that its rows rest on */
    uint64_t stream, source;
    uint32_t page;
    uint64_t used_us, page_us; /* it was asked last; first for this page */
    struct buffer ops;
    struct dots lacks_beyond, seen;
    struct buffer now; /* what was seen when the page was made */
};

/* The records here are walked through, as `seen` lacks some of them (replica_recall.c). */
struct replica_recall {
    bool needed, walks;
    uint64_t at_us;    /* not before */
    uint64_t lacks_us; /* it becomes needed then, if dots that had no room stay away; 0: none do */
    struct replica_walk walk;
    struct buffer ops;
};

/* The same for those that outlive a flush (replica_flushed.c). */
struct replica_flushed {
    uint32_t moved; /* up to the flush that began this incarnation; 0: none */
    uint64_t put;   /* that the end of the last move was kept by */
    uint32_t to;    /* they are being moved, up to this one; 0: they are not */
    uint64_t most;  /* ... and none of them has a later stamp; 0: not looked at since the start */
    uint32_t next;  /* a later flush was heard of meanwhile; 0: none */
    bool again;     /* ... and something here outlives it */
    uint64_t at_us; /* not before */
    bool walks, more, fetches;
    bool damaged; /* rows could not be read */
    struct replica_walk walk;
    struct replica_fetch fetch;
    struct buffer from; /* replica_walk.from */
    struct buffer ops;  /* a page, */
    size_t at;          /* ... looked at so far */
};

/* Of the floor (replica_floor.c), at who moves it. */
struct replica_round {
    bool on, covers; /* covers: all dots were gathered, and go to all */
    uint64_t id, stamp, begun_us, asked_us;
    uint64_t put; /* what its own answer rests on */
    struct dots all;
    bool answered[MEMBERS_MAX];
};

/* An answer to a round, once what it says is synced. */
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
    unsigned slots; /* in use are some of the first so many */

    /* replica_members.c; sets have a bit for each slot */
    uint8_t order[MEMBERS_MAX]; /* slots, by the ids of their members */
    unsigned members;
    uint8_t stage;
    uint32_t counts[2]; /* whose answers count; the second is empty where there is one set */
    uint32_t from, to;  /* while it moves */
    bool behind;        /* its state knows a later epoch than the map: it takes no part */
    uint32_t space;    /* the latest keyspace that it has told others of, or has rows of; 0: none */
    bool unaware;      /* this node may not have heard of that one since its start */
    struct dots marks; /* of all that are marked */
    unsigned marks_count;
    uint64_t marks_us; /* the first of them */
    bool tells_again;  /* who came to this epoch later may have missed what was told */
    uint64_t hurry_us; /* until then */

    bool resumed;        /* the actor is from before the start, and has not written since */
    uint64_t confirm_us; /* writes wait for the others to confirm it until then; 0: none came yet */

    /* kept */
    uint64_t actor;
    uint32_t life;
    bool doubtful;          /* it may have answered what it has lost since */
    bool fresh;             /* it began with nothing, and was in no round of the floor yet */
    uint64_t lost_to;       /* with stamps up to this one: see doubt_lost_to() */
    uint64_t agreed, purge; /* the floor */
    uint64_t promised;      /* no write is stamped at or below this one, nor made before its time */
    struct dots seen;
    /* Since the state was kept last, in this life of the process, each dot came with a record that
     * was put, or was beaten by one that had been seen: the log tells the latest keys (replay.h).
     */
    bool follows;
    bool unkept; /* some of them are in no record that was put, and not in the state kept last */

    uint64_t begun_us;
    bool silent;
    bool remembers; /* it began with what it had kept */
    bool outdated;
    uint64_t count; /* of our last dot */
    uint64_t puts, written, durable;
    struct buffer known;   /* what messages begin with; empty: to be made anew */
    bool known_sure;       /* as it says */
    struct buffer scratch; /* of one call into the core */
    struct buffer out;     /* a message's operation */

    struct replica_open **by_key, **by_id; /* opens_mask + 1 chains each */
    unsigned opens_mask, opens_count, writes_count;
    uint64_t
        last_id; /* of a write or read; begins at random, as answers to former lives may come */
    struct list_head opens, unwritten, undurable, ended;

    struct replica_look **looks_by_id;
    struct list_head looks, looked;
    unsigned looks_count;

    struct list_head answers;     /* by put */
    uint64_t answer_bytes;        /* of their operations */
    struct replica_short *shorts; /* likewise */
    unsigned shorts_count, shorts_cap;
    struct list_head late; /* records that wait for a row */
    unsigned late_count;

    struct replica_stream stream;
    struct replica_giving giving;
    struct latest latest;
    uint64_t told_us, tell_gap_us; /* others were told what was seen here; and are, after the gap */
    uint64_t looked_us;            /* who is there was looked at */
    uint64_t catchup_us;           /* whether anything is missing is looked at then */
    uint64_t refused_us;           /* how long it waits since a record was refused; 0: none was */
    struct buffer telling;         /* dots that leave once they are durable; empty: none */
    uint64_t telling_put;
    bool telling_sure, telling_asks;
    uint64_t news_us; /* others were asked for theirs; */
    bool news;        /* ... or are, with what they are told next */
    unsigned turns;

    struct dots disk;      /* all that may be on disk only, and maybe more, */
    uint64_t disk_freezes; /* as of that many; 0: not looked at yet */
    uint64_t disk_us;      /* when that was */
    struct buffer saying;  /* what was seen, for a message */
    uint64_t said_us;

    struct replica_recall recall;
    struct replica_flushed flushed;
    struct replica_round round;
    struct replica_promise promise;
    uint64_t synced; /* puts that are on disk, whatever the setting: told while it is asked for */
    uint64_t purge_put; /* that the floor was kept by */
    uint64_t round_us;  /* the next round, at the earliest */
    uint64_t round_gap_us;
    struct replica_scrub *scrub; /* NULL: its rows are not compared now */
    unsigned purges;             /* rounds until all that was deleted here may go */
    uint64_t awaited; /* who had not answered when the last round was given up; 0: it was not */
    uint64_t dropped;
};

/* --- replica.c --- */

bool replica_there(const struct replica *r, unsigned owner);
/* Actors are random, but say whose they are, also those of former lives. */
static inline bool replica_is_actor(uint64_t id, uint64_t actor)
{
    return id << DOTS_ACTOR_RANDOM_BITS == actor >> DOTS_ACTOR_RANDOM_BITS
                                                        << DOTS_ACTOR_RANDOM_BITS;
}
enum replica_space replica_space(const struct replica *r, const struct key *key);
void replica_told_space(struct replica *r, uint32_t keyspace); /* others hear that it knows it */
void replica_put(struct replica *r, const struct key *key, const struct record *record);
void replica_saw(struct replica *r, const struct key *key, const struct record *record);
void replica_unlist(struct replica *r); /* the latest keys don't tell of all dots any more */
void replica_saw_all(struct replica *r, const struct dots *dots);

/* --- replica_life.c --- */

/* Whether an answer that an owner gave in that life counts: it has lost nothing since, as far as is
 * known. 0: it has not answered. */
bool replica_counts(const struct replica *r, unsigned owner, uint32_t life);
void replica_actor_begin(struct replica *r);
/* An owner has told its dots. false: they show that this replica is an older copy of itself, and a
 * new life has begun. */
bool replica_actor_check(struct replica *r, struct replica_owner *owner, const struct dots *theirs);
/* The dot for the next record; the caller raises `count` if it uses it. */
struct dot replica_next_dot(struct replica *r);
void replica_life_adopt(struct replica *r, struct replica_owner *owner, uint32_t life);
void replica_life_begin(struct replica *r, bool doubtful, uint64_t lost_to);

/* --- replica_messages.c --- */

int replica_owner_of(const struct replica *r, uint64_t id); /* -1: none */
/* Adds head and `known`, and sends it. */
void replica_send(struct replica *r, unsigned owner, struct raft_message *message);

/* --- replica_state.c --- */

void replica_state_keep(struct replica *r);
/* ST_PROTOCOL, ST_VERSION: it can't be read. *ret_home: where it was kept. */
int replica_state_read(struct replica *r, struct slice state, uint64_t *ret_home);
struct replica_kept {
    uint64_t id;
    bool follows;
    struct dots seen; /* the caller's */
};
int replica_state_look(struct slice state, struct replica_kept *ret_kept); /* the same errors */

/* --- replay.c --- */

void replay_take(struct replica *r, struct replay *p); /* once its state was read */

/* --- replica_members.c --- */

/* As replica_reach(), of these members. */
bool members_reach(const struct replica *r, uint32_t members, unsigned need,
                   struct replica_reach *ret_reach);
void members_set(struct replica *r, const struct ring_row *row);
/* What members have told is void: one of them may have lost some of it, and nobody else has that.
 */
void members_unmark(struct replica *r);
/* A member has seen these, as it says by this epoch. */
void members_told(struct replica *r, unsigned member, bool sure, const struct dots *seen);
/* Others wait for what this replica has to tell, so that the partition moves on. */
bool members_wait(const struct replica *r);
bool replica_sure(const struct replica *r);
/* It knows more of the cluster than this node does since its start: it takes no part. */
bool replica_is_behind(const struct replica *r);
/* Whether these members are as many as are needed (replica_write.need), in each set that counts. */
bool replica_enough(const struct replica *r, uint32_t members, unsigned need);
unsigned replica_has(const struct replica *r, uint32_t members); /* where fewer are */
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
void opens_members(struct replica *r); /* they changed: all is sent again */
void opens_wrote(struct replica *r, unsigned from, uint32_t life, const struct raft_message *m);

/* --- replica_take.c --- */

enum taken {
    TAKEN_NEWER,   /* it, or what it made of the one here, is held now */
    TAKEN_KNOWN,   /* held or beaten before: see what is held */
    TAKEN_BEATEN,  /* what is held has a later base */
    TAKEN_COLD,    /* the row has to be fetched first: nothing was done */
    TAKEN_REFUSED, /* its stamp can't be, or not yet; or it has too many siblings */
    TAKEN_GONE,    /* its keyspace is no more: it counts as seen, and nobody has it */
};
enum taken replica_take(struct replica *r, const struct key *key, const struct record *record);
/* The same, whether or not it was seen before, where its keyspace is there. */
enum taken take_merge(struct replica *r, const struct key *key, const struct record *record);
/* Reads the operation of a message: false: malformed, or of another partition. */
bool replica_op(const struct replica *r, struct slice *ops, struct record_op *ret_op);
void take_write(struct replica *r, unsigned from, const struct raft_message *m);
void take_read(struct replica *r, unsigned from, const struct raft_message *m);
/* Fetches the row and takes the record then, without an answer. */
void take_late(struct replica *r, struct slice op);
void take_forget(struct replica *r, unsigned member); /* it gets no answers any more */
void take_free(struct replica *r);
void answers_durable(struct replica *r);
/* Sends a record of this replica's to all others, once it is durable. Who misses it catches up. */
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
/* What a record is compared by: dot, stamp, and the hash of its versions. */
uint64_t look_versions(const struct record *record);
#define LOOK_ID_FIRST (UINT64_C(1) << 63) /* ids of reads, beside those of writes */

/* --- replica_doubt.c --- */

void doubt_heard(struct replica *r, struct replica_owner *owner, bool doubtful);
/* What this replica may have forgotten, or has yet to move, has no later stamp; UINT64_MAX: not
 * known yet. */
uint64_t doubt_lost_to(const struct replica *r);
/* These members are there, and these of them surely have all that they answered: whether so many
 * will soon be. since_us: they have had the time from then on. */
bool doubt_ends(const struct replica *r, uint32_t there, uint32_t sure, unsigned need,
                uint64_t since_us);

/* --- replica_catchup.c --- */

void catchup_free(struct replica *r);
void catchup_forget(struct replica *r, unsigned member);
/* knows: the sender had heard of this replica's present life. */
void catchup_dots(struct replica *r, unsigned from, const struct raft_message *m, bool knows);
void catchup_rows(struct replica *r, unsigned from, const struct raft_message *m);
void catchup_durable(struct replica *r);
void catchup_ask(struct replica *r); /* has the other owners tell their dots at once */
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

void lost_heard(struct replica *r, unsigned from, struct slice seen); /* as an owner says it */
/* What goes with a record that is sent: mostly nothing, unless it is old. Valid until the next
 * call.
 */
struct slice lost_say(struct replica *r, bool old);
/* Whether what the record replaces has to be read first, as it may be worth to be listed. */
bool lost_unread(struct replica *r, const struct record *come);
/* Before one of these records of a key replaces the other. It may put another key's. */
void lost_look(struct replica *r, const struct key *key, const struct record *held,
               const struct record *come);
void lost_disk_look(struct replica *r); /* now and then: what may be on disk only by now */
void lost_free(struct replica *r);

/* --- replica_recall.c --- */

void recall_free(struct replica *r);
void recall_tick(struct replica *r, uint64_t now_us);
uint64_t recall_due_us(const struct replica *r);

/* --- replica_flushed.c --- */

void flushed_free(struct replica *r);
/* A record of an incarnation that is gone outlives that: `key` is where it stands now. */
bool flushed_follow(const struct replica *r, struct key *key, const struct record *record);
/* The flush that ended the keyspace is outlived by a write with this stamp. */
bool flushed_keeps(const struct replica *r, const struct key *key, uint64_t stamp);
/* Rows that go to others: those leave that were flushed, and moved from here if they outlive that.
 * false: they can't be read. */
bool flushed_sift(const struct replica *r, struct buffer *ops);
void flushed_look(struct replica *r); /* this node may have heard of a flush */
/* At a start: those that the cluster has not heard of never come. */
void flushed_forget(struct replica *r);
/* Records may be moved here later: it does not know yet what it will hold. */
bool flushed_awaits(const struct replica *r);
bool flushed_compares(const struct replica *r); /* its rows may be compared */
void flushed_tick(struct replica *r, uint64_t now_us);
uint64_t flushed_due_us(const struct replica *r);

/* --- replica_floor.c --- */

void floor_free(struct replica *r);
void floor_members(struct replica *r); /* they changed: no round goes on */
void floor_rise(struct replica *r, uint64_t agreed, uint64_t purge); /* the higher ones stay */
void floor_asked(struct replica *r, unsigned from, const struct raft_message *m);
void floor_agreed(struct replica *r, unsigned from, const struct raft_message *m);
void floor_tick(struct replica *r, uint64_t now_us);
uint64_t floor_due_us(const struct replica *r);

/* --- replica_scrub.h --- */

void scrub_end(struct replica *r); /* the comparison that it takes part in, if there is one */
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
        looks_ended(r); /* may end writes, which read first */
    } while (!list_empty(&r->ended));
}
