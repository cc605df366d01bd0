/* One replica of a partition of a quorum keyspace: a state machine without I/O, clock or thread.
 *
 * There is no leader. Each replica accepts writes and reads from clients and is their COORDINATOR:
 * it asks the partition's other owners, and answers when enough of them have stored the write or
 * returned their record. A replica later fetches the writes and deletes that it missed. It is IN
 * DOUBT while it may lack writes that it acknowledged, and SURE otherwise.
 *
 * The caller (src/replication/group/quorum.c) owns rows, log, network and timers, and must ensure
 * this:
 * - The data of put() and keep() is logged in call order. replica_written() reports that it is in
 *   the log, and replica_durable() that it is as durable as the fsync setting promises. Until then
 *   the core holds back everything that depends on it.
 * - Only the core writes rows of the partition. All puts survive a restart, unless
 *   replica_start.past is CUT or LOST.
 * - Stamps come from one clock. Each is above all stamps that the clock issued or merged before,
 *   even across restarts.
 *
 * Guarantees (QUORUM = more than half of the owners; checked by the simulator's workload
 * `replica`):
 * - A write acknowledged with need = QUORUM survives the loss of any minority.
 * - Of two such writes to a key, one after the other, the later one wins.
 * - A read at QUORUM returns everything that was acknowledged or read at QUORUM before it began, or
 *   something newer.
 * - Once messages arrive again, the owners converge, and deleted keys stay deleted.
 *
 * Callbacks of writes and reads run inside replica_written(), replica_durable(), replica_message(),
 * replica_tick() and the end of a fetch, never inside the call that began them. They may begin
 * other requests, but must not free the replica. */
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

#define REPLICA_OPEN_MAX 65536u /* writes in flight per partition; more get ST_AGAIN */
#define REPLICA_LATE_MAX 1024u  /* messages that wait for a row from disk; more are dropped */
/* Limits on answers that wait for the log, which can take long when a disk hangs. Further answers
 * are dropped, and the coordinator asks again. */
#define REPLICA_ANSWERS_MAX      65536u
#define REPLICA_ANSWER_BYTES_MAX (UINT64_C(64) << 20)
#define REPLICA_RESEND_US        250000 /* an unanswered request is resent after this time */
#define REPLICA_TELL_US          1000000
#define REPLICA_PAGE_BYTES       262144

struct latest_pool;
struct replay;
struct replica;

/* --- what the caller provides --- */

/* A read of one row from disk. The core embeds it in its own objects. */
struct replica_fetch {
    void (*done)(struct replica_fetch *fetch, int st); /* never called from inside fetch() */
    void *impl;                                        /* private to the caller */
};

/* A scan over a snapshot of the partition, ordered by keyspace and key. It serves another replica's
 * catch-up, or a comparison. */
struct replica_walk {
    const struct dots *lacks_beyond; /* skip records whose dots are all in this set */
    struct slice from;  /* start at u32 keyspace (big endian) | key; empty: the first row */
    bool gives;         /* for a catch-up: fail if flushes fail, as another owner can be asked */
    bool compares;      /* for a comparison, which is not urgent */
    uint64_t bytes_max; /* approximate page size */
    /* Called when a page was appended to *out, encoded by record_op_encode(). With `more`,
     * replica_ops.walk() reads the next page. */
    void (*page)(struct replica_walk *walk, int st, bool more);
    struct buffer *out;
    void *impl; /* private to the caller; NULL: not begun */
};

/* What this node knows about the keyspace incarnation in a record's key. */
enum replica_space {
    REPLICA_SPACE_THERE,
    REPLICA_SPACE_GONE, /* flushed or dropped: its records are permanently gone */
    REPLICA_SPACE_NEW,  /* not known to this node yet */
};

/* The result of a comparison of the owners' rows (replica_scrub.h). */
struct replica_compared {
    bool whole;         /* all rows were compared; else it ended early */
    bool all;           /* no owner was left out */
    uint64_t rows;      /* number of rows compared */
    uint64_t mended;    /* repaired records: missing at an owner, or different from the majority */
    unsigned wrong;     /* number of owners that needed repairs */
    uint64_t wrong_id;  /* the last owner that needed repairs */
    unsigned unread;    /* number of owners that dropped out with unreadable rows */
    uint64_t unread_id; /* the last owner with unreadable rows */
    unsigned bad;       /* owners in `wrong` or `unread`, each counted once */
    uint64_t unjudged;  /* records that differ between owners, with no majority */
};

enum replica_access {
    REPLICA_READS, /* for a client: it counts as a read */
    REPLICA_LOOKS, /* an internal lookup, for replication */
    REPLICA_PEEKS, /* an internal lookup in memory only */
};

/* Keys that the core decoded from messages have no hash, so these functions must compute it. */
struct replica_ops {
    enum replica_space (*space)(void *ctx, uint32_t keyspace); /* NULL: all keyspaces exist */
    /* For keyspace flushes that later records survive (replica_flushed.c); NULL: there are none.
     * Returns the incarnation that the latest known flush began, or 0. *ret_outlived gets the
     * incarnation of the latest flush that records of this replica may survive. */
    uint32_t (*flushed)(void *ctx, uint32_t *ret_outlived);
    /* Returns the new incarnation for a record of a flushed one, given the stamp of its base.
     * Returns 0 if the record does not survive. */
    uint32_t (*outlived)(void *ctx, uint32_t keyspace, uint64_t stamp);
    /* Whether `bytes` more of rows fit; NULL: always. Rows in messages are already admitted. */
    bool (*room)(void *ctx, uint64_t bytes);
    /* The size of a page of rows, up to REPLICA_PAGE_BYTES; NULL: that. All partitions may hold a
     * page at the same time. */
    uint32_t (*page_bytes)(void *ctx);
    /* Returns ST_OK, also for tombstones and expired records; ST_NOTFOUND; or ST_COLD if the row
     * has to be fetched. The record is valid until the next put or turn. */
    int (*get)(void *ctx, const struct key *key, enum replica_access how,
               struct record *ret_record);
    void (*put)(void *ctx, const struct key *key, const struct record *record);
    void (*fetch)(void *ctx, const struct key *key, struct replica_fetch *fetch);
    void (*fetch_cancel)(void *ctx, struct replica_fetch *fetch);
    /* For a key that is not in memory: whether its record on disk may have this stamp or a later
     * one. */
    bool (*later)(void *ctx, const struct key *key, uint64_t stamp);
    /* Returns the number of table freezes. Records reach the cold tier only after a freeze. */
    uint64_t (*freezes)(void *ctx);
    /* Saves the replica's own state, replacing the previous one. */
    void (*keep)(void *ctx, struct slice state);
    uint64_t (*stamp)(void *ctx);  /* issues the next stamp */
    uint64_t (*now_ms)(void *ctx); /* the wall time that decides expiry */
    /* Returns an upper bound on the stamps issued or merged by then_us (a time of now_us()), or 0
     * if not known yet. NULL: replica_start.reserved is used, which may be far in the future. */
    uint64_t (*before)(void *ctx, uint64_t then_us);
    uint64_t (*now_us)(void *ctx); /* monotonic; may be cached for a turn */
    uint64_t (*random)(void *ctx);
    /* Merges a stamp into the clock. Returns 0; ST_RANGE if it is implausibly far ahead; or
     * ST_AGAIN if the clock's reservation must be extended first. */
    int (*merge)(void *ctx, uint64_t stamp);
    /* Sends a message whose header is already filled in. Delivery is not guaranteed. */
    void (*send)(void *ctx, const struct raft_message *message);
    /* Whether another owner's node can be reached, as far as is known; NULL: always. */
    bool (*there)(void *ctx, uint64_t replica);
    /* Whether that owner answers late, so that reads ask it last; NULL: never. */
    bool (*slow)(void *ctx, uint64_t replica);
    /* Allows purging tombstones and expired records up to this stamp. May be NULL. */
    void (*purge)(void *ctx, uint64_t stamp);
    /* A write to the keyspace lost against a concurrent one, and needs a ledger row of `bytes`
     * (replica_lost.c). Returns the row's TTL in ms, or 0 to add no row. NULL: no ledger. */
    uint64_t (*lost)(void *ctx, uint32_t keyspace, uint64_t bytes);
    uint64_t (*node)(void *ctx, uint64_t replica); /* an owner's node; NULL: use the replica id */
    /* Whether the cluster considers that replica's node permanently dead; NULL: never. */
    bool (*gone)(void *ctx, uint64_t replica);
    /* Rate limit: returns when `bytes` of rows may be sent to another owner; NULL: at once. The
     * pages of a walk are already paced. */
    uint64_t (*pace_us)(void *ctx, uint64_t bytes);
    /* Requests a call of replica_give() when there is time, but not from inside this call. NULL:
     * the core calls it at once. */
    void (*gives)(void *ctx);
    void (*walk)(void *ctx, struct replica_walk *walk); /* starts a scan, or reads its next page */
    void (*walk_end)(void *ctx, struct replica_walk *walk);
    /* Reports the result of a comparison that this replica led. May be NULL. */
    void (*compared)(void *ctx, const struct replica_compared *result);
};

enum replica_past {
    REPLICA_NEW,  /* an initial owner that never ran before, and has no rows */
    REPLICA_SAFE, /* all of its puts and saved states have survived */
    /* The log may have lost its unsynced tail, but no acknowledged write (fsync always). */
    REPLICA_CUT,
    /* Like CUT, but acknowledged writes may be lost. Without a saved state, the replica has lost
     * everything or is joining an existing partition. */
    REPLICA_LOST,
};

struct replica_start {
    const struct replica_ops *ops;
    void *ctx;
    uint32_t place; /* the partition's place, sent as `group` in messages */
    uint64_t id;    /* of this replica */
    uint64_t epoch; /* epoch of the map row that has `owners`, `other` and `stage` */
    struct ring_set owners, other;
    uint8_t stage;
    uint64_t home; /* identifies the data directory; if it has changed, `past` counts as LOST */
    enum replica_past past;
    bool forgets;       /* `state` and `replay` may lack the dots of some records */
    bool anew;          /* the node bootstraps a new cluster from its existing data */
    uint64_t reserved;  /* with CUT or LOST: upper bound on the stamps issued or merged before */
    struct slice state; /* the last saved state; if empty, `past` is NEW or LOST */
    /* The result of log replay, or NULL. The replica takes over its keys, which must be in the pool
     * `latest`. */
    struct replay *replay;
    uint64_t timeout_us;        /* timeout of a write or read */
    uint64_t round_gap_us;      /* interval of floor rounds (replica_floor.c); 0: a minute */
    struct latest_pool *latest; /* pool for recent keys, or NULL; must outlive the replica */
};

/* Returns ST_PROTOCOL or ST_VERSION if the saved state is unreadable. */
int replica_create(const struct replica_start *start, struct replica **ret_replica);
/* Returns the replica id in a saved state, or 0 if it is unreadable. */
uint64_t replica_state_id(struct slice state);
/* A new incarnation of a replica is silent: it takes no part until the caller has synced its state,
 * whatever the fsync setting, and has called replica_begin(). A running replica becomes silent
 * again if other owners know of writes that it has lost. */
bool replica_silent(const struct replica *r);
/* Whether the first write after a start should wait a moment, for the other owners to confirm that
 * the replica may keep its actor. Asks them. A write that does not wait takes a new actor. */
bool replica_actor_waits(struct replica *r);
/* Whether the replica's data is an old copy that predates purged deletes. The caller must then
 * restart the replica empty. */
bool replica_outdated(const struct replica *r);
/* Whether this replica and all others have lost all data of the partition. */
bool replica_blank(const struct replica *r);
void replica_begin(struct replica *r);
void replica_free(struct replica *r); /* drops pending writes and reads without calling them back */

/* --- membership (replica_members.c) --- */

/* Applies the map row of `epoch`, which must include this replica. Ignores an older epoch. */
void replica_members(struct replica *r, uint64_t epoch, const struct ring_row *row);
/* Whether this replica is leaving: the new owners have all data, and should get the requests. */
bool replica_leaves(const struct replica *r);
/* Whether the move may go to another stage (*ret_next), as far as this replica knows. */
bool replica_may_step(const struct replica *r, enum ring_stage *ret_next);

/* A `need` is a replica count up to REPLICA_ALL, the flag REPLICA_MAJORITY, or both. While a
 * partition moves, it applies to the old set, the new set, or each of them. */
#define REPLICA_ALL      0xffu
#define REPLICA_MAJORITY 0x100u

struct replica_reach {
    /* reachable, total and required replicas of the set that is short */
    unsigned there, owners, needed;
    bool doubt; /* set by replica_hope(): some reachable replicas are in doubt */
};
/* Whether this replica alone satisfies `need`, so that a local read can be answered at once. */
bool replica_suffices(const struct replica *r, unsigned need);
/* Whether enough replicas for `need` are reachable. */
bool replica_reach(const struct replica *r, unsigned need, struct replica_reach *ret_reach);
/* replica_hope() is like replica_reach(), but excludes replicas that last reported being in doubt.
 * These don't count for multi-replica reads or read-modify-writes (replica_doubt.c). */
enum replica_hope {
    REPLICA_NOW,
    REPLICA_SOON,  /* the reachable replicas are catching up with one another */
    REPLICA_WAITS, /* catching up is slow, or needs unreachable replicas */
};
enum replica_hope replica_hope(const struct replica *r, unsigned need,
                               struct replica_reach *ret_reach);

/* --- writes --- */

struct replica_write {
    /* Set by the caller. The struct must stay valid until done() or replica_write_cancel(). */
    struct key key; /* its bytes must stay valid, too */
    unsigned need;  /* required replicas, including this one; or REPLICA_MAJORITY */
    bool looks;     /* run() needs the local record, from disk if necessary */
    bool builds;    /* the new record depends on the old one (INCR, EXPIRE) */
    /* Deadline by now_us(); 0: none. After it the write gets no stamp, because its sender has given
     * up and may have written the key again. */
    uint64_t due_us;
    /* Makes the change with the version_edit functions. May run again on a newer record, and only
     * the last run counts. */
    void (*run)(struct replica_write *w, struct version_edit *edit);
    /* `st` is one of:
     * - 0: `has` replicas have the write, or something newer.
     * - ST_UNCERTAIN: too few answered in time. The write may still take effect.
     * - ST_AGAIN: the write had no effect, and may be retried at another replica.
     * - ST_CLOSED: the keyspace is gone.
     * - ST_IO and others: the row could not be read. */
    void (*done)(struct replica_write *w, int st);
    unsigned has;
    struct version_base version; /* 0: nothing was changed */
    /* Private to the replica: */
    bool late;     /* due_us has passed */
    bool gave_way; /* ended early to unblock writes that need fewer replicas */
    struct list_node link;
    struct replica_open *open;
};

/* Writes to one key run in call order. Returns ST_AGAIN, without calling done(), if too many writes
 * are in flight. It also does if the replica may have lost the record that the write depends on, or
 * writes with later stamps than it can issue now. */
int replica_write(struct replica *r, struct replica_write *w);
void replica_write_cancel(struct replica *r, struct replica_write *w); /* the outcome is unknown */

/* --- reads --- */

struct replica_read {
    struct key key; /* its bytes live until done() */
    unsigned need;  /* replicas to read, including this one; or REPLICA_MAJORITY */
    /* `record` is NULL if there is none. It is valid during the call, and the caller checks
     * record_live(). ST_TIMEOUT: too few replicas answered. ST_DENIED: too many are in doubt, and
     * that won't change soon. */
    void (*done)(struct replica_read *read, int st, const struct record *record);
    /* Set by the caller. Reads nothing, but waits until all reachable replicas, and at least
     * `need`, know the key's keyspace. A `need` of 0 also reads nothing: it waits until the local
     * puts so far are durable enough to be answered. */
    bool heard;
    /* Set by the caller, or NULL: the dots that the client has seen. If possible the result is no
     * older: it comes from a replica that has all of them, or else from all reachable replicas.
     * With shown_required() those must be a majority, or the read gets ST_NOTFOUND. */
    const struct shown *after;
    /* Private to the replica: */
    struct list_node link;
    struct replica_look *look;
};
int replica_read(struct replica *r, struct replica_read *read); /* ST_AGAIN: ask another replica */
void replica_read_cancel(struct replica *r, struct replica_read *read);
/* Reads the local record without waiting. Returns 0, ST_NOTFOUND or ST_COLD. */
int replica_get(struct replica *r, const struct key *key, struct record *ret_record);

/* --- events --- */

/* Handles a message from another owner. It may be malformed. */
void replica_message(struct replica *r, const struct raft_message *message);
void replica_written(struct replica *r, uint64_t puts); /* the first `puts` puts are in the log */
void replica_durable(struct replica *r, uint64_t puts); /* `puts` must not exceed those written */
/* Some state must be synced whatever the fsync setting. Returns the put up to which the caller must
 * sync the log, or 0. replica_synced() reports that sync. */
uint64_t replica_sync_wanted(const struct replica *r);
void replica_synced(struct replica *r, uint64_t puts);
uint64_t replica_puts(const struct replica *r); /* counts the calls of put() and keep() */
/* Looks up rows for another owner, with a budget of about `looks` in-memory lookups. Returns how
 * much of the budget it used, or 0 if there was nothing to do. */
unsigned replica_give(struct replica *r, unsigned looks);
void replica_tick(struct replica *r);
void replica_set_timeout(struct replica *r, uint64_t timeout_us); /* as in replica_start */
uint64_t replica_due_us(const struct replica *r); /* deadline for the next replica_tick() */
/* Logs the replica's state again. Call it after the table was frozen. */
void replica_keep(struct replica *r);

/* Whether the replica must still move records that survive a keyspace flush. Until then the caller
 * must keep the rows of flushed incarnations. */
bool replica_moves(struct replica *r);

/* replica_compare() starts to compare and repair the rows of all reachable owners, and
 * replica_ops.compared gets the result. Both functions return false if that is not possible now, or
 * if this is not the first reachable owner. */
bool replica_may_compare(const struct replica *r);
bool replica_compare(struct replica *r);
bool replica_compares(const struct replica *r); /* whether it is leading a comparison */

/* --- status --- */

struct replica_status {
    uint64_t id, actor;
    uint32_t life;
    bool sure;      /* no write that it acknowledged can be missing */
    uint64_t purge; /* all owners know the deletes up to this stamp */
    unsigned open, reads, late;
    bool recalls;     /* replica_seen() still lacks dots of some local records */
    unsigned owners;  /* including joining and leaving owners */
    unsigned there;   /* reachable owners, including this one */
    uint64_t dropped; /* messages that were invalid, or not for this replica */
};
void replica_status(const struct replica *r, struct replica_status *ret_status);
const struct dots *replica_seen(const struct replica *r);
/* Whether the replica's answers count: it is not in doubt, and has no records left to move after a
 * keyspace flush. */
bool replica_answers(const struct replica *r);
/* Whether local reads may be stale: the replica has lacked writes of other owners for a second or
 * more, or may have lost writes. */
bool replica_lacks(const struct replica *r);
/* Whether the replica has caught up with a majority, including itself, since its start. */
bool replica_was_level(const struct replica *r);
/* Returns an upper bound on the replica's lag behind the other owners; UINT64_MAX: unknown. */
uint64_t replica_behind_us(const struct replica *r);
/* Asks the other owners for their dots, which they rarely send while idle. The answers lower
 * replica_behind_us(). Returns false if an owner is unreachable, or this one may have lost
 * writes. */
bool replica_ask_news(struct replica *r);

/* Whether owner `id` has this version of a key or a later one, by its last report. */
bool replica_known(const struct replica *r, uint64_t id, const struct record *record);
/* Whether owner `id` held exactly this version at its last report: it had seen the version, and
 * nothing that is missing here. */
bool replica_holds(const struct replica *r, uint64_t id, const struct record *record);
#define REPLICA_MISSING_UNKNOWN UINT64_MAX
/* Counts the partition's writes that owner `id` lacks. Another owner's last report is compared with
 * this replica, and this replica with the others' reports. */
uint64_t replica_missing(const struct replica *r, uint64_t id);
/* Returns the owner that blocks the purge of tombstones, because it is unreachable or does not
 * confirm them. Returns 0 if there is none, or if this is not the first reachable owner. */
uint64_t replica_purge_awaits(const struct replica *r);

struct replica_figures { /* counted since replica_create() */
    uint64_t repairs;    /* reads that brought replicas up to date before they were answered */
    uint64_t conflicts;  /* records that arrived after a newer one from another replica */
    uint64_t caught_up;  /* missed records received by catch-up */
};
const struct replica_figures *replica_figures(const struct replica *r);
/* Whether all puts are durable, so that a result of replica_get() may be sent to a client. */
bool replica_settled(const struct replica *r);
