/* Scans and counts of a database, wherever its rows are: what call_scan() and call_count() are made
 * of.
 *
 *   scatter.c                   what is asked for, the merge by key, limits, the result, a client
 *                               that goes away
 *   relay/scatter_shards.c      transport: the shards of a node that stands alone
 *   relay/scatter_partitions.c  transport: the leaders of a cluster's partitions
 *
 * A scan is made of rounds. In a round the transport asks every part (a shard, or a partition) for
 * its first rows within `ask`, and hands them over together. Where the transport asks for less than
 * the limit at first, scatter.c has it ask again, behind the last row that is sure to be in order.
 *
 * A scatter lives on its call's shard. The transport frees it, with scatter_free(), when nothing
 * that was sent refers to it any more. */
#pragma once

#include "call/call.h"
#include "command/pending.h"
#include "store/engine.h"

struct scatter_part {        /* what one shard or partition has found */
    struct engine_row *rows; /* in the order that was asked for */
    uint64_t row_count;
    bool more; /* it has rows behind the last of these, which are at least one */
    uint64_t keys, keys_expiring;
    uint64_t next; /* scatter.c's: the row to merge */
};

struct scatter {
    struct call *call; /* NULL: the client is gone */
    const struct scatter_ops *ops;
    void *asked; /* the transport's */

    /* A round's question. Valid and unchanged until it is answered; other threads may read it. */
    bool counts;
    struct call_scan ask;
    uint32_t keyspace; /* of a node that stands alone */
    /* The answer: the transport's, valid until the next round or release(). */
    struct scatter_part *parts; /* by partition, where some were asked for by number */
    unsigned part_count;

    /* scatter.c's */
    call_scan_fn *then_scan; /* or */
    call_count_fn *then_count;
    uint64_t limit_rows, round_rows;
    bool asking, answered, replied;
    int st;
    struct engine_row *rows; /* merged so far */
    uint64_t row_count, row_bytes;
    unsigned partition; /* where they end */
    bool more;
    struct scatter_kept *kept; /* bytes of rows of earlier rounds */
    struct slice start, end;   /* own copies */
};

struct scatter_ops {
    /* A part answers with less than the limit, as there are many: the rest is for further rounds.
     * The limit of bytes is then one of all parts together. */
    bool rounds;
    /* Begins a round; scatter_answered() or scatter_replied() follows, perhaps from inside. */
    void (*ask)(struct scatter *s);
    /* Nobody needs the answer, or waits for it, any more: scatter_free() follows, perhaps from
     * inside. */
    void (*release)(struct scatter *s);
};

/* All parts of the round are there. st: 0, ST_LIMIT (a part's rows are longer than the limit of
 * bytes), or why there are none. */
void scatter_answered(struct scatter *s, int st);
/* The transport has written an error reply in place of any rows. */
void scatter_replied(struct scatter *s);
void scatter_free(struct scatter *s);
