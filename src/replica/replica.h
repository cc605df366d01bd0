/* One replica of a partition of a quorum keyspace: a state machine without I/O, clock or thread.
 *
 * No replica leads. Each takes writes and reads from clients and is their COORDINATOR: it asks the
 * other owners of the partition and answers when enough of them have the write, or have shown what
 * they hold. What a replica missed it gets later from the others, deletes included.
 *
 * The caller (src/group/quorum.c) owns rows, log, network and timers, and owes this:
 * - What put() and keep() were given stands in the log in that order. replica_written() says that
 * all of it was written to the log, replica_durable() that it is as durable as the setting
 * promises. Nothing that rests on a write leaves the replica before: the core itself holds it back.
 * - Only the core writes rows of the partition, and all that was put is there after a start, unless
 *   the start says CUT or LOST.
 * - Stamps come from one clock: above all stamps that it gave or merged before, also over restarts.
 *
 * Guarantees (QUORUM = more than half of the owners; checked by the workload `replica` of the
 * simulator): a write answered with need = QUORUM survives the loss of any minority; of two such
 * writes to a key, one after the other, the later one stays; a read at QUORUM shows all that was
 * answered or shown at QUORUM before it began, or something newer; when messages arrive again, the
 * owners become equal, and what was deleted stays so.
 *
 * Callbacks of writes and reads run inside replica_written(), replica_durable(), replica_message(),
 * replica_tick() and the end of a fetch, never inside the call that began them. They may begin
 * others, but not free the replica. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "replica/dots.h"
#include "replica/version.h"
#include "ring/map.h"
#include "store/key.h"
#include "store/record.h"
#include "wire/message.h"

#define REPLICA_OPEN_MAX 65536u /* writes under way of one partition; beyond: ST_AGAIN */
#define REPLICA_LATE_MAX 1024u  /* messages that wait for a row from disk; beyond: dropped */
/* Answers that wait for the log, which can take long when a disk hangs; beyond they are dropped,
 * and asked for again. */
#define REPLICA_ANSWERS_MAX      65536u
#define REPLICA_ANSWER_BYTES_MAX (UINT64_C(64) << 20)
#define REPLICA_RESEND_US        250000 /* who has not answered for so long is sent the same again */
#define REPLICA_TELL_US          1000000
#define REPLICA_PAGE_BYTES       262144

struct latest_pool;
struct replay;
struct replica;

/* --- what the caller provides --- */

/* Rows read from disk: embedded in the core's objects. */
struct replica_fetch {
    void (*done)(struct replica_fetch *fetch, int st); /* never from inside fetch() */
    void *impl;                                        /* the caller's */
};

/* The records of the partition at one moment, in the order of keyspace and key: for a replica that
 * lacks some, or to be compared. */
struct replica_walk {
    const struct dots *lacks_beyond; /* only records with a dot that is not in here */
    struct slice from;  /* u32 keyspace (big endian) | key: it begins there; empty: at the first */
    bool gives;         /* it fails while flushes do, as another owner can be asked */
    bool compares;      /* it may take its time */
    uint64_t bytes_max; /* of a page, about */
    /* A page was added to *out, as record_op_encode() writes them; `more`: next() brings another.
     */
    void (*page)(struct replica_walk *walk, int st, bool more);
    struct buffer *out;
    void *impl; /* the caller's; NULL: not begun */
};

/* The incarnation of a keyspace that a record's key names, as this node has heard of it. */
enum replica_space {
    REPLICA_SPACE_THERE,
    REPLICA_SPACE_GONE, /* flushed or dropped, for good: its records are no more */
    REPLICA_SPACE_NEW,  /* not heard of yet */
};

/* What came of a comparison of the owners' rows (replica_scrub.h). */
struct replica_compared {
    bool whole;         /* all rows were compared; else it ended early */
    bool all;           /* no owner was left out */
    uint64_t rows;      /* so many */
    uint64_t mended;    /* records that an owner had lost, or had otherwise than a majority */
    unsigned wrong;     /* owners where some were mended, */
    uint64_t wrong_id;  /* ... the last of them */
    unsigned unread;    /* owners that can't read their rows: compared up to there at most, */
    uint64_t unread_id; /* ... the last of them */
    unsigned bad;       /* owners of either kind, each counted once */
    uint64_t unjudged;  /* records that owners have otherwise, and no majority has the same */
};

enum replica_access {
    REPLICA_READS, /* for a client: it counts as a read */
    REPLICA_LOOKS, /* for the replicas themselves */
    REPLICA_PEEKS, /* the same, and only at what is in memory */
};

/* Keys that the core made of messages have no hash: the caller derives it. */
struct replica_ops {
    enum replica_space (*space)(void *ctx, uint32_t keyspace); /* NULL: all are there */
    /* Flushes that later records outlive (replica_flushed.c); NULL: there are none. Of the latest
     * one that this node has heard of the incarnation that it began, 0: none; and of the latest one
     * before which this replica may hold such records. */
    uint32_t (*flushed)(void *ctx, uint32_t *ret_outlived);
    /* Where a record of a gone incarnation stands now, if its base has that stamp; 0: nowhere. */
    uint32_t (*outlived)(void *ctx, uint32_t keyspace, uint64_t stamp);
    /* Whether so many bytes of rows may be put; NULL: always. Those of messages were let in. */
    bool (*room)(void *ctx, uint64_t bytes);
    /* ST_OK, for deletes and expired records too, valid until the next put or turn; ST_NOTFOUND;
     * ST_COLD: it has to be fetched. */
    int (*get)(void *ctx, const struct key *key, enum replica_access how,
               struct record *ret_record);
    void (*put)(void *ctx, const struct key *key, const struct record *record);
    void (*fetch)(void *ctx, const struct key *key, struct replica_fetch *fetch);
    void (*fetch_cancel)(void *ctx, struct replica_fetch *fetch);
    /* A record of the key that is not in memory may be on disk with this stamp or a later one. */
    bool (*later)(void *ctx, const struct key *key, uint64_t stamp);
    uint64_t (*freezes)(
        void *ctx); /* how many freezes there were: only those bring records there */
    /* The replica's own state, in place of what was kept before. */
    void (*keep)(void *ctx, struct slice state);
    uint64_t (*stamp)(void *ctx);  /* the next one */
    uint64_t (*now_ms)(void *ctx); /* by which values live or are over */
    /* No stamp that was given or merged by then (as of now_us) is above this one; 0: not known yet.
     * NULL: `reserved` has to do, which may be far ahead of the time. */
    uint64_t (*before)(void *ctx, uint64_t then_us);
    uint64_t (*now_us)(void *ctx); /* monotonic; of the turn will do */
    uint64_t (*random)(void *ctx);
    /* 0; ST_RANGE: too far ahead to be true; ST_AGAIN: not yet, the reservation must be moved. */
    int (*merge)(void *ctx, uint64_t stamp);
    void (*send)(void *ctx, const struct raft_message *message); /* head included; may be lost */
    /* Whether another owner's node can be reached, as far as is known; NULL: always. */
    bool (*there)(void *ctx, uint64_t replica);
    /* Deletes, and what had expired by then, may be forgotten up to this stamp. May be NULL. */
    void (*purge)(void *ctx, uint64_t stamp);
    /* A write of the keyspace has lost against a concurrent one. For how long it is listed
     * (replica_lost.c), in a row of so many bytes; 0: it is not. NULL: none is. */
    uint64_t (*lost)(void *ctx, uint32_t keyspace, uint64_t bytes);
    uint64_t (*node)(void *ctx, uint64_t replica); /* where an owner is; NULL: its own id will do */
    /* Whether the cluster takes that node for dead, for good; NULL: never. */
    bool (*gone)(void *ctx, uint64_t replica);
    /* So many bytes of rows are to go to another owner: when they may. NULL: at once. Those of a
     * walk come when they may. */
    uint64_t (*pace_us)(void *ctx, uint64_t bytes);
    /* It has rows to look up for another owner: replica_give() is to be called when there is time
     * for that, not from inside this call. NULL: it does so at once. */
    void (*gives)(void *ctx);
    void (*walk)(void *ctx, struct replica_walk *walk); /* begins, or brings the next page */
    void (*walk_end)(void *ctx, struct replica_walk *walk);
    /* Whether that owner's build can compare its rows with others; NULL: always. */
    bool (*compares)(void *ctx, uint64_t replica);
    /* A comparison that this replica led is over; NULL: nobody wants to know. */
    void (*compared)(void *ctx, const struct replica_compared *result);
};

enum replica_past {
    REPLICA_NEW,  /* one of the first owners; never ran before: it has no rows */
    REPLICA_SAFE, /* all that it ever put or kept is there */
    REPLICA_CUT,  /* the end of its log may be gone, but nothing that was durable; and only what was
                   * durable was answered (fsync always) */
    REPLICA_LOST, /* the same, and it may have answered what is gone. Without a state: all of it is
                   * gone, or it begins as a newcomer of a partition that others have had */
};

struct replica_start {
    const struct replica_ops *ops;
    void *ctx;
    uint32_t place; /* of the partition: messages' group */
    uint64_t id;    /* of this replica */
    uint64_t epoch; /* of the row of the map that these are from: */
    struct ring_set owners, other;
    uint8_t stage;
    uint64_t home; /* of the directory: under another one than before it is LOST, whatever `past` */
    enum replica_past past;
    bool forgets;          /* there may be records that neither `state` nor `replay` tell of */
    bool anew;             /* its node founds a cluster anew, of what it has */
    uint64_t reserved;     /* past CUT, LOST: no stamp that it gave or merged is above this one */
    struct slice state;    /* as it was kept last; empty: none, past is NEW or LOST */
    struct replay *replay; /* of its log; loses its keys, which are of `latest`. May be NULL */
    uint64_t timeout_us;   /* a write or read that takes longer ends */
    uint64_t round_gap_us; /* between rounds of the floor; 0: a minute */
    struct latest_pool *latest; /* for the keys of what others may miss; outlives it; NULL: none */
};

/* ST_PROTOCOL, ST_VERSION: the state kept can't be read. */
int replica_create(const struct replica_start *start, struct replica **ret_replica);
/* Whose state that is; 0: it can't be read. */
uint64_t replica_state_id(struct slice state);
/* A replica whose life has just begun is silent: it takes part once what it kept is synced,
 * whatever the setting, and replica_begin() has said so. That can come again, when others know of
 * writes that this one has lost. */
bool replica_silent(const struct replica *r);
/* Whether the first write after a start should wait a moment, for the other owners to confirm that
 * the replica may keep its actor. Asks them. A write that does not wait takes a new actor. */
bool replica_actor_waits(struct replica *r);
/* What it has is an old copy, from before deletes that nobody remembers: it is to begin anew, with
 * nothing. */
bool replica_outdated(const struct replica *r);
/* It has lost everything, and so have all others: what the partition held is nowhere. */
bool replica_blank(const struct replica *r);
void replica_begin(struct replica *r);
void replica_free(
    struct replica *r); /* writes and reads under way are forgotten, not called back */

/* --- who takes part (replica_members.c) --- */

/* The row of the map since that epoch; this replica is in one of its sets. An older one is ignored.
 */
void replica_members(struct replica *r, uint64_t epoch, const struct ring_row *row);
/* It is about to go: the new owners have all, and are to be asked. */
bool replica_leaves(const struct replica *r);
/* The row may go to that stage now, as far as this replica knows. */
bool replica_may_step(const struct replica *r, enum ring_stage *ret_next);

/* How many replicas are needed is a number, up to REPLICA_ALL, or REPLICA_MAJORITY, or both. While
 * a partition moves so many are needed of the old set, of the new one, or of each. */
#define REPLICA_ALL      0xffu
#define REPLICA_MAJORITY 0x100u

struct replica_reach {
    unsigned there, owners, needed; /* of the set that lacks some */
    bool doubt; /* replica_hope(): some that can be reached are in doubt; else they are too few */
};
/* Whether this replica alone is so many: what it holds may be answered at once. */
bool replica_suffices(const struct replica *r, unsigned need);
/* Whether so many can be reached. */
bool replica_reach(const struct replica *r, unsigned need, struct replica_reach *ret_reach);
/* The same of those that surely have all that they ever answered, as they said last: only they
 * count for reads of several replicas, and for writes that build on what there is
 * (replica_doubt.c). */
enum replica_hope {
    REPLICA_NOW,
    REPLICA_SOON,  /* those that can be reached are catching up with one another */
    REPLICA_WAITS, /* that takes long, or takes others that can't be reached */
};
enum replica_hope replica_hope(const struct replica *r, unsigned need,
                               struct replica_reach *ret_reach);

/* --- writes --- */

struct replica_write {
    /* Set by the caller, who keeps it until done(), or replica_write_cancel(). */
    struct key key; /* its bytes likewise */
    unsigned need;  /* replicas that must have it, this one counted; REPLICA_MAJORITY */
    bool looks;     /* run() has to see what the key holds here, from disk if need be */
    bool builds;    /* and its result depends on that (INCR, EXPIRE) */
    /* By now_us(): whoever sent it has given up then, and may have written the key again. So it
     * gets no stamp any more. 0: never. */
    uint64_t due_us;
    /* Makes the change, by the functions of version_edit. May run again, on a newer record: only
     * what it did last counts. */
    void (*run)(struct replica_write *w, struct version_edit *edit);
    /* 0: `has` replicas have it, or something newer. ST_UNCERTAIN: too few answered in time, it may
     * still win. ST_AGAIN: surely no effect; another replica may do it. ST_IO and others: the row
     * could not be read. */
    void (*done)(struct replica_write *w, int st); /* ST_CLOSED: its keyspace is gone */
    unsigned has;
    struct version_base version; /* 0: nothing was changed */
    /* the replica's */
    bool late;     /* since due_us */
    bool gave_way; /* to writes that ask for fewer replicas */
    struct list_node link;
    struct replica_open *open;
};

/* ST_AGAIN: refused, done() will not be called: too much is under way, or the replica may have
 * forgotten what the write builds on, or writes with later stamps than it can give now. Writes to
 * one key run in the order of the calls. */
int replica_write(struct replica *r, struct replica_write *w);
void replica_write_cancel(struct replica *r, struct replica_write *w); /* the outcome is unknown */

/* --- reads --- */

struct replica_read {
    struct key key; /* its bytes live until done() */
    unsigned need;  /* replicas that are asked, this one counted; REPLICA_MAJORITY */
    /* record NULL: nothing there; else judged by the caller (record_live()), valid inside the call.
     * ST_TIMEOUT: too few answered. ST_DENIED: too few can, as others may have lost what they had,
     * and that won't change soon. */
    void (*done)(struct replica_read *read, int st, const struct record *record);
    /* Set by the caller, too. Nothing is read: it ends when all that can be reached, and as many as
     * are needed, have heard of the key's keyspace. With need 0 nothing is read either: it ends
     * once what is held here by now is as durable as an answer has to be. */
    bool heard;
    /* Set by the caller, too; NULL: nothing. What is shown is not older than what was shown with
     * these dots, as far as it can be found: at a replica that has seen them all, else at all that
     * can be reached. If shown_required() these have to be a majority, else it is ST_NOTFOUND. */
    const struct shown *after;
    /* the replica's */
    struct list_node link;
    struct replica_look *look;
};
int replica_read(struct replica *r, struct replica_read *read); /* ST_AGAIN: ask another replica */
void replica_read_cancel(struct replica *r, struct replica_read *read);
/* What is held here, at once: 0, ST_NOTFOUND, ST_COLD. */
int replica_get(struct replica *r, const struct key *key, struct record *ret_record);

/* --- events --- */

/* From another owner; anything may be in it. */
void replica_message(struct replica *r, const struct raft_message *message);
void replica_written(struct replica *r, uint64_t puts); /* all up to this number */
void replica_durable(struct replica *r, uint64_t puts); /* likewise; not more than written */
/* Some things rest on the disk, whatever the setting: up to which put the log is to be synced; 0:
 * nothing waits. And that it was. */
uint64_t replica_sync_wanted(const struct replica *r);
void replica_synced(struct replica *r, uint64_t puts);
uint64_t replica_puts(const struct replica *r); /* how many put() and keep() it called */
/* Looks up rows for another owner, about as much as `looks` of them take in memory. Returns how
 * much of that it has used; 0: it had nothing to do any more. */
unsigned replica_give(struct replica *r, unsigned looks);
void replica_tick(struct replica *r);
void replica_set_timeout(struct replica *r, uint64_t timeout_us); /* as in replica_start */
uint64_t replica_due_us(const struct replica *r); /* when it wants a tick at the latest */
/* The table was frozen: what the replica has to remember goes into the log again. */
void replica_keep(struct replica *r);

/* It has yet to move records that outlive a flush: rows of incarnations that are gone are to stay.
 */
bool replica_moves(struct replica *r);

/* Has the rows of all owners compared that can be reached, and mended where some are lost; ops say
 * what came of it. false: not now, or another owner is to lead it, the first one that is there. */
bool replica_may_compare(const struct replica *r);
bool replica_compare(struct replica *r);
bool replica_compares(const struct replica *r); /* it leads one */

/* --- looking --- */

struct replica_status {
    uint64_t id, actor;
    uint32_t life;
    bool sure;      /* nothing that it answered can be missing here */
    uint64_t purge; /* deletes up to here are known to all */
    unsigned open, reads, late;
    bool recalls;     /* replica_seen() lacks dots of records that are here, for now */
    unsigned owners;  /* with those that come and leave */
    unsigned there;   /* of them can be reached, this one counted */
    uint64_t dropped; /* messages that could not be, or were not for this replica */
};
void replica_status(const struct replica *r, struct replica_status *ret_status);
const struct dots *replica_seen(const struct replica *r);
/* Nothing that it has acknowledged can be missing here, and nothing that outlives a flush is yet to
 * be moved. */
bool replica_answers(const struct replica *r);
/* Others have writes that have not come here for a second or more, or that this one may have lost:
 * what it shows may be old. */
bool replica_lacks(const struct replica *r);
/* Since its start it has been level with a majority, itself counted. */
bool replica_was_level(const struct replica *r);
/* How long ago it had, at the latest, all that each other owner had; UINT64_MAX: not known. */
uint64_t replica_behind_us(const struct replica *r);
/* Asks the other owners what they have, as they seldom say so while nothing is written: once they
 * have answered it is less. false: one of them can't, or this one has lost writes. */
bool replica_ask_news(struct replica *r);

/* Whether an owner has that version of a key or a later one, and how many writes to the partition
 * it lacks: another one of those that are here, this one of those that others told of. As it last
 * said. */
bool replica_known(const struct replica *r, uint64_t id, const struct record *record);
/* Whether it held just that version then: it had it, and had seen nothing that is not here. */
bool replica_holds(const struct replica *r, uint64_t id, const struct record *record);
#define REPLICA_MISSING_UNKNOWN UINT64_MAX
uint64_t replica_missing(const struct replica *r, uint64_t id);
/* The owner for whom all keep their deletes on disk, as it can't be reached or does not confirm
 * them; 0: nobody, or another replica is to say it, the first one that is there. */
uint64_t replica_purge_awaits(const struct replica *r);

struct replica_figures { /* since it was made */
    uint64_t repairs;    /* reads that brought replicas up to date before they were answered */
    uint64_t conflicts;  /* records that came here behind a later one of another replica */
    uint64_t caught_up;  /* records that it had missed */
};
const struct replica_figures *replica_figures(const struct replica *r);
/* All that was put is durable: what replica_get() shows may be answered. */
bool replica_settled(const struct replica *r);
