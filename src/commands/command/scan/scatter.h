/* Scatter-gather scans and counts of a database, which implement call_scan() and call_count().
 *
 *   scatter.c                   the request, the merge by key, limits, the result, disconnects
 *   relay/scatter_shards.c      transport: the shards of a standalone node
 *   relay/scatter_partitions.c  transport: the leaders of a cluster's partitions
 *
 * A scan runs in rounds. In a round the transport asks every part (a shard or a partition) for its
 * first rows within `ask`, and returns them together. If the transport fetched less than the limit,
 * scatter.c starts another round after the last row that is known to be in order.
 *
 * Each round first claims its room in the node's budget, and the parts divide that evenly. If a
 * part's rows exceed their share, the whole round is repeated, so each part is still read at one
 * instant. The share grows by what the other parts left unused, and then the room grows, up to the
 * longest reply. If that is too little, one round finds the result's keys, and the next reads up to
 * the last of them. Only if that fails too does the scan go on in steps of fewer rows.
 *
 * A scatter belongs to its call's shard. The transport frees it with scatter_free() once no request
 * in flight refers to it. */
#pragma once

#include "call/call.h"
#include "command/pending.h"
#include "store/engine.h"

struct scatter_part {        /* what one shard or partition has found */
    struct engine_row *rows; /* in the order that was asked for */
    uint64_t row_count;
    bool more;    /* the part has further rows; implies row_count > 0 */
    bool exceeds; /* its rows exceed ask.limit_bytes, so it returns none */
    uint64_t keys, keys_expiring;
    uint64_t next; /* the next row to merge; private to scatter.c */
};

enum scatter_step { SCATTER_ROWS, SCATTER_NEXT_KEYS, SCATTER_THEIR_VALUES };

struct scatter {
    struct call *call; /* NULL: the client is gone */
    const struct scatter_ops *ops;
    void *asked; /* private to the transport */

    /* The round's request. Valid and unchanged until it is answered; other threads may read it. */
    bool counts;
    struct call_scan ask;
    bool strict;       /* ask.limit_bytes applies to a part's first row too */
    uint32_t keyspace; /* on a standalone node only */
    /* The answer. The transport owns it; valid until the next round or release(). */
    struct scatter_part *parts; /* in partition order, if specific partitions were requested */
    unsigned part_count;

    /* private to scatter.c */
    call_scan_fn *then_scan; /* either this or then_count is set */
    call_count_fn *then_count;
    struct call_scan rest; /* the caller's request, from behind `rows` on */
    uint64_t round_rows, room_bytes;
    uint64_t wide_bytes; /* if not 0, it replaces the even share */
    unsigned wide_parts; /* how many parts need it */
    unsigned restarts;
    enum scatter_step step;
    uint64_t next_keys;     /* how many to find, or were found */
    unsigned next_parts;    /* how many parts have them */
    struct buffer next_end; /* the bound behind them */
    bool asking, answered, replied;
    int st;
    struct engine_row *rows; /* merged so far */
    uint64_t row_count, row_bytes;
    unsigned partition; /* the partition in which `rows` ends */
    bool more;
    struct scatter_kept *kept; /* copies of the row data from earlier rounds */
    struct slice start, end;   /* own copies */
};

struct scatter_ops {
    /* Set if there are many parts, so each returns less than the limit and further rounds fetch the
     * rest. The byte limit then applies to all parts together. */
    bool rounds;
    /* Begins a round. Calls scatter_answered() or scatter_replied(), now or later. */
    void (*ask)(struct scatter *s);
    /* Called when the answer is no longer needed. Calls scatter_free(), now or later. */
    void (*release)(struct scatter *s);
};

/* Call when all parts of the round have answered. `st` is 0, ST_LIMIT if a part's rows exceed the
 * byte limit, or the error that prevented the scan. */
void scatter_answered(struct scatter *s, int st);
/* Call when the transport has replied with an error instead of returning rows. */
void scatter_replied(struct scatter *s);
void scatter_free(struct scatter *s);

/* Whether a finished scan has let in a first row that a strict round must not get. */
static inline bool scatter_exceeds(const struct engine_scan *scan)
{
    return scan->row_count > 0 &&
           scan->rows[0].key.len + scan->rows[0].value.len > scan->limit_bytes;
}
