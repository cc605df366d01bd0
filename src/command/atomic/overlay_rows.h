/* Commands on a write buffer above rows: scripts, and transactions that have some in them.
 *
 * The rows below are those of this node (here), of a group (route/lane_batch.c), or what a
 * cluster's transaction knows of its keys (txn_overlay.c). A row that can't be looked at yet reads
 * as absent, and `missed` is set: from there on commands run only to learn which rows they will ask
 * for. What they wrote and replied is to be dropped, and all runs again once the rows are at hand.
 */
#pragma once

#include "command/reserve.h"
#include "machine/machine.h"
#include "store/overlay.h"

struct overlay_rows;

struct overlay_below {
    int (*read)(struct overlay_rows *rows, const struct key *key, struct record *ret_record);
    /* A node of a collection. It gets no reach(): its head was reached and read, and guards it. A
     * node that is not at hand sets `missed`, and the handler's run ends with ST_COLD. */
    int (*read_node)(struct overlay_rows *rows, const struct key *key, struct record *ret_record);
    /* The key is going to be used: it may have to be got hold of first. */
    void (*reach)(struct overlay_rows *rows, unsigned db, const struct key *key);
    /* NULL, or why the database's keys can't be used. */
    const char *(*key)(struct overlay_rows *rows, unsigned db, struct slice bytes,
                       struct key *ret_key);
};

struct overlay_rows {
    struct call_place place;
    const struct overlay_below *below;
    struct overlay *overlay;
    struct call *outer; /* the client's command */
    uint64_t seed;      /* of a script's random numbers */
    bool missed;
    bool repeats;        /* an earlier run of the EXEC has counted and logged the command at hand */
    bool needs_memory;   /* for reserve_refusal() */
    bool typed;          /* a head or node of a collection was put, even if that was undone */
    bool etcd;           /* the same for a head of etcd's store */
    bool found;          /* of what was missed something had not been asked for before */
    const uint32_t *ids; /* keyspaces by database, in a transaction that changes them; or NULL */
    const uint16_t *homes;  /* theirs, if there are ids */
    struct refusal refusal; /* the first one: no further command runs, and the request is undone */
    struct reserve_weight weight;
};

extern const struct call_place_ops overlay_place_ops;

/* After a missed row the commands run on rows that are made up, so only REFUSAL_TIME is kept. */
void overlay_rows_refuse(struct overlay_rows *rows, enum refusal_kind kind, struct slice text);
static inline bool overlay_rows_refused(const struct overlay_rows *rows)
{
    return unlikely(rows->refusal.kind != REFUSAL_NONE);
}

/* --- of a node that stands alone --- */

/* What was missed is in outer->cold and outer->shards_wanted. ids: see above; scratch: the
 * handlers'. */
void overlay_rows_init(struct overlay_rows *rows, struct call *outer, struct overlay *overlay,
                       const uint32_t *ids, struct buffer *scratch);
/* All shards have to be at hand. */
void overlay_rows_reach_all(struct overlay_rows *rows,
                            bool sessions); /* these too, not only keys */
/* The status that has the outer command run again. */
int overlay_rows_again(struct overlay_rows *rows);
/* Bytes that the log needs for what overlay_rows_settle() writes. */
uint64_t overlay_rows_bytes(const struct overlay *o);
/* All that was written goes to the rows, as one log record. */
void overlay_rows_settle(struct overlay_rows *rows);
