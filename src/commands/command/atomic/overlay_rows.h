/* Runs commands on a write buffer above the rows, for scripts and transactions.
 *
 * The underlying rows are this node's (overlay_rows.c), a group's (route/lane/lane_batch.c), or
 * those that a cluster transaction has read (txn_overlay.c). A row that is not yet available reads
 * as absent and sets `missed`. From then on, commands run only to discover which rows they need.
 * The caller must drop their writes and replies, and run them again once the rows are available. */
#pragma once

#include "command/reserve.h"
#include "machine/machine.h"
#include "store/overlay.h"
#include "types/tree_ahead.h"

struct key_page;
struct key_query;
struct overlay_rows;

struct census_query { /* as in route/nodes/census.h */
    uint8_t question;
    struct slice items;
    uint64_t node; /* the only one to ask; 0: all others */
};

struct overlay_below {
    int (*read)(struct overlay_rows *rows, const struct key *key, struct record *ret_record);
    /* Reads a tree node. It needs no reach(), because its head was reached and read, and guards it.
     * An unavailable node sets `missed`, and the handler's run ends with ST_COLD. */
    int (*read_node)(struct overlay_rows *rows, const struct key *key, struct record *ret_record);
    /* Declares that the key will be used, so that its shard or lock can be acquired. */
    void (*reach)(struct overlay_rows *rows, unsigned db, const struct key *key);
    /* Builds a key. Returns NULL, or the error text if the database can't be used. */
    const char *(*key)(struct overlay_rows *rows, unsigned db, struct slice bytes,
                       struct key *ret_key);
    /* key_lists_get() in a cluster; ST_AGAIN sets `missed`. The query's partition is -1 for spread
     * keys. ST_DENIED: outside a lane, the pattern begins with no fixed text. */
    int (*list)(struct overlay_rows *rows, const struct key_query *query,
                struct key_page *ret_page);
    /* Like read(), for a key of a list. The record may have expired. In a transaction
     * ST_NOTFOUND means that the key was not read. */
    int (*read_listed)(struct overlay_rows *rows, const struct key *key, struct record *ret_record);
    /* census_memo_get() in a cluster; ST_AGAIN sets `missed`. */
    int (*census)(struct overlay_rows *rows, const struct census_query *query,
                  struct slice *ret_answers);
};

struct size_weight { /* of the writes to full keyspaces: command/admit_size.c */
    struct reserve_weight weight;
    uint64_t admitted;    /* keyspaces that were seen with space, a bit each */
    uint8_t obstacle, db; /* the worst that an addition has met, and where */
};

struct overlay_rows {
    struct call_place place;
    const struct overlay_below *below;
    struct overlay *overlay;
    struct call *outer; /* the client's command */
    uint64_t seed;      /* seeds a script's random numbers */
    uint64_t asker;     /* the client's node, if that is another; else 0 */
    bool missed;
    bool patches;           /* the owner can apply patches (store/overlay.h) */
    uint64_t patched_bytes; /* what they would have added to overlay_put_bytes() as puts */
    bool repeats;           /* an earlier run of the EXEC has counted and logged this command */
    bool needs_memory;      /* for reserve_refusal() */
    bool typed;             /* a head or node of a collection was put, even if that was undone */
    bool field_ttls;        /* one of those has TTLs of fields */
    bool found;             /* this run missed something that no earlier run had requested */
    const uint32_t *ids;    /* keyspaces by database, in a transaction that changes them; or NULL */
    const uint16_t *homes;  /* homes by database, if `ids` is set */
    struct refusal refusal; /* the first refusal, which stops and undoes the request */
    struct reserve_weight weight;
    struct size_weight size;
    struct tree_ahead ahead; /* for place.ahead */
};

extern const struct call_place_ops overlay_place_ops;

/* Records the first refusal. After a miss, commands run on guessed rows, so only REFUSAL_TIME
 * counts. */
void overlay_rows_refuse(struct overlay_rows *rows, enum refusal_kind kind, struct slice text);
static inline bool overlay_rows_refused(const struct overlay_rows *rows)
{
    return unlikely(rows->refusal.kind != REFUSAL_NONE);
}

/* --- on a standalone node --- */

/* Misses are recorded in outer->cold and outer->shards_wanted. For `ids`, see struct overlay_rows.
 * `scratch` is the handlers' scratch buffer. */
void overlay_rows_init(struct overlay_rows *rows, struct call *outer, struct overlay *overlay,
                       const uint32_t *ids, struct buffer *scratch);
/* Requests all shards. `sessions`: the command needs their sessions as well as their keys. */
void overlay_rows_reach_all(struct overlay_rows *rows, bool sessions);
/* Sets and returns the status that makes the outer command run again. */
int overlay_rows_again(struct overlay_rows *rows);
/* Bytes that the log needs for what overlay_rows_settle() writes. It is above
 * call_write_bytes_max() if the whole values are, since patched strings may have to be copied. */
uint64_t overlay_rows_bytes(struct overlay_rows *rows);
/* Applies the buffered writes to the rows, as one log record. */
void overlay_rows_settle(struct overlay_rows *rows);
