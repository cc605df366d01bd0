/* Scrubbing: the owners compare their rows to find records that are missing or different at one of
 * them, as after bit rot or a write that never reached the disk. These are repaired at once, by the
 * merge that catch-up uses.
 *
 *   leader                                       others
 *   PAGE 0 ──────────────────────────────────▶   snapshot their rows, as the leader does
 *   reads a page of its rows
 *   PAGE n, [from, to), rows, hash ──────────▶   read that range
 *                              ◀───────────────  SAME, or ROWS: their records
 *   compares key by key
 *   MEND n, records ─────────────────────────▶   merge them into their current rows
 *                              ◀───────────────  MENDED: how many were really missing
 *   ... until the last key; OVER
 *
 * Writes continue, and each owner takes its snapshot at a different moment. Even new records can be
 * compared, by the rule in replica/dots.h: a replica that has seen a write holds its record or one
 * that superseded it, unless all have purged that. So an owner has lost a record if
 *
 *   - it had seen the record's dots before its snapshot,
 *   - it holds no record of the key, or an older one,
 *   - and it can't have purged a tombstone: the floor is unchanged since the snapshots. If the
 *     floor has risen, the owners take new ones.
 *
 * Deleted and expired records may be absent. A record that any owner still has counts as correct.
 * If one write has different values, the value of a majority of all owners is correct. Without a
 * majority the difference is only counted.
 *
 * An owner that can't read its rows drops out, and is named in the result. If it is the leader, the
 * comparison ends.
 *
 * Rows of the conflict ledger are not compared: they expire within days. */
#pragma once

#include "replica/replica_private.h"

#define SCRUB_PAGE_BYTES 32768u /* approximate size of a page of rows */

/* A repair: records that an owner must merge into its rows. */
struct scrub_mend {
    bool on, fetching;
    enum q_scrub_state state; /* the repair's outcome */
    uint64_t page;
    uint64_t purge; /* the floor when the records were found missing */
    struct buffer ops;
    size_t at;
    uint64_t mended;
    struct replica_fetch fetch;
};

struct replica_scrub {
    struct replica *r;
    uint64_t id;
    unsigned leader;         /* the leader's slot */
    struct scrub_lead *lead; /* NULL: another owner leads it */
    uint64_t used_us;
    /* Scans the local rows from `start`. Compared rows are dropped from the front of `rows`. */
    struct replica_walk walk;
    bool walks, reads, last; /* reads: a page is being read; last: no more pages follow */
    struct buffer start, rows;
    size_t checked;    /* validated bytes of `rows` */
    struct buffer end; /* the position after the last row read; empty: none was read */
    struct dots seen;  /* the partition clock before the snapshot */
    uint64_t purge, put;
    /* The leader's current request. `page` is 0 once it is answered. */
    uint64_t page, asked, expired_ms, same_rows, same_hash;
    struct buffer from, to;
    struct scrub_mend mend;
};

/* --- replica_scrub.c: each owner's part --- */

struct replica_scrub *scrub_new(struct replica *r, uint64_t id, unsigned leader);
void scrub_look(struct replica_scrub *x, struct slice from); /* starts scanning a new snapshot */
/* Whether the floor has risen since the snapshot, so that purged records may appear lost. */
bool scrub_is_old(const struct replica_scrub *x);
/* Reads the next page. Like the other functions here, it may end the comparison. */
void scrub_read(struct replica_scrub *x);
void scrub_drop(struct replica_scrub *x, struct slice to); /* drops the buffered rows before `to` */
/* Consumes the next operation of *left if its key is before `to` (empty: no limit). */
bool scrub_next(const struct replica *r, struct slice *left, struct slice to,
                struct record_op *ret_op);
void scrub_digest(const struct replica_scrub *x, struct slice to, uint64_t expired_ms,
                  uint64_t *ret_rows, uint64_t *ret_hash);
void scrub_mend(struct replica_scrub *x, uint64_t page, uint64_t purge, struct slice ops);

/* --- replica_scrub_lead.c --- */

void scrub_lead_go(struct replica_scrub *x);
void scrub_lead_tick(struct replica_scrub *x, uint64_t now_us);
uint64_t scrub_lead_due_us(const struct replica_scrub *x);
void scrub_lead_answered(struct replica_scrub *x, unsigned from, const struct raft_message *m);
void scrub_lead_mended(struct replica_scrub *x, unsigned owner, enum q_scrub_state state);
/* Ends the comparison, because the leader can't read its own rows. */
void scrub_lead_unreadable(struct replica_scrub *x, bool damaged);
void scrub_lead_free(struct replica_scrub *x);

/* --- replica_scrub_judge.c --- */

/* What an owner has in a range. */
struct scrub_has {
    bool in;           /* it takes part */
    bool same;         /* its live rows equal the leader's */
    struct slice rows; /* unless `same`: its rows, in key order */
    const struct dots *seen;
    struct buffer mend; /* output: the records that it lacks */
};
/* Compares the keys before `to`. `self` is the leader's slot. Returns how many keys have no
 * majority. */
uint64_t scrub_judge(const struct replica *r, struct scrub_has has[MEMBERS_MAX], unsigned self,
                     struct slice to, uint64_t expired_ms);
