/* Commands that end later; see pending.c. */
#pragma once

#include "command/blocking/blocking.h"
#include "command/session_state.h"

struct call_pending {
    struct call call;
    struct session *session;
    uint64_t output_start;
    bool again; /* the command at hand is executed afterwards, this was only to prepare it */
    /* blocks: the command waits for something that may never come. It looks at `unblocked` at least
     * once a second, which CLIENT UNBLOCK sets. */
    bool blocks;
    enum blocking_end unblocked;
    void (*cancel)(struct call *c);
    void *impl; /* of who suspended the call */
};
void pending_cancel(struct session *s);
void pending_free(struct call_pending *p);

/* Rows of the current database over all shards, in order of key bytes (each shard's rows are of one
 * point in time). Only for CMD_ASYNC commands; the handler returns at once afterwards. `then` runs
 * later (or before this returns) with the same call, replies, or scans on; rows are valid only in
 * it. st: 0, ST_LIMIT, ST_IO. */
struct call_scan {
    struct slice start, end; /* copied */
    bool has_start, has_end, start_exclusive, reverse, keys_only;
    bool strings_only;
    bool lost; /* rows of what lost against concurrent writes (replica/lost.h), not of keys */
    uint64_t limit_rows, limit_bytes;
    int partition; /* -1: all */
    unsigned
        partitions; /* above 1: so many from that one on, not merged but one behind the other */
};
struct call_rows {
    const struct engine_row *rows;
    uint64_t count;
    bool more;
    unsigned partition; /* of those that were asked for, the one where the rows end */
};
typedef void call_scan_fn(struct call *c, int st, const struct call_rows *rows);
void call_scan(struct call *c, const struct call_scan *scan, call_scan_fn *then);

/* The number of live keys of the current database. */
typedef void call_count_fn(struct call *c, int st, uint64_t keys, uint64_t expiring);
void call_count(struct call *c, uint32_t keyspace, call_count_fn *then);

/* For other things that end later: the handler returns after it, and call_resume() lets the session
 * go on once the reply is written, on the same thread. `cancel` runs when the client went away
 * first; afterwards the call is gone. */
void call_suspend(struct call *c, void (*cancel)(struct call *c));
void call_resume(struct call *c);
