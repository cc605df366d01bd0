/* Asynchronous commands; see pending.c. */
#pragma once

#include "base/mem.h"
#include "command/blocking/blocking.h"
#include "command/session_state.h"

struct call_pending {
    struct call call;
    struct session *session;
    uint64_t output_start;
    bool again; /* this is a preparatory step; the current command is executed afterwards */
    /* blocks: the command may wait indefinitely. At least once a second it checks `unblocked`,
     * which CLIENT UNBLOCK sets. */
    bool blocks;
    enum blocking_end unblocked;
    void (*cancel)(struct call *c);
    void *impl; /* the work that the call waits for; unlike call.state, it is not freed here */
};
void pending_cancel(struct session *s);
void pending_free(struct call_pending *p);

/* For a c->state of `head_bytes` and a flexible array, whose capacity is its field *cap: makes the
 * array hold `bytes`. Returns c->state, which may have moved. */
static inline void *call_state_reserve(struct call *c, size_t head_bytes, size_t *cap, size_t bytes)
{
    if (bytes > *cap) {
        *cap = 2 * bytes;
        c->state = mem_realloc(c->state, head_bytes + *cap);
    }
    return c->state;
}

/* Scans the current database over all shards, in key order. Each shard's rows are a consistent
 * snapshot, unless they exceed its part of the longest reply (scan/scatter.h). Only for CMD_ASYNC
 * commands; the handler must return right after call_scan(). `then` gets the same call, possibly
 * before call_scan() returns, and either replies or scans again. The rows are valid only inside
 * `then`. Its `st` is 0, ST_LIMIT or ST_IO. */
struct call_scan {
    struct slice start, end; /* copied */
    bool has_start, has_end, start_exclusive, reverse, keys_only;
    bool strings_only;
    bool lost; /* scan the writes that lost a conflict (replica/lost.h) instead of the keys */
    uint64_t limit_rows, limit_bytes;
    uint64_t held_bytes; /* what the caller keeps of earlier scans, for the budget */
    int partition;       /* -1: all */
    /* If above 1: scan this many partitions from `partition` on, concatenated, not merged. */
    unsigned partitions;
    bool has_cursor; /* these two: as in struct machine_scan */
    uint64_t cursor;
    /* For each partition, as in store/engine_page.h; the rows end with the first dead one. */
    uint32_t dead_max;
};
struct call_rows {
    const struct engine_row *rows;
    uint64_t count;
    bool more;
    unsigned partition; /* the requested partition in which the rows end */
};
typedef void call_scan_fn(struct call *c, int st, const struct call_rows *rows);
void call_scan(struct call *c, const struct call_scan *scan, call_scan_fn *then);

/* The number of live keys of the current database. */
typedef void call_count_fn(struct call *c, int st, uint64_t keys, uint64_t expiring);
void call_count(struct call *c, uint32_t keyspace, call_count_fn *then);

/* Suspends any other asynchronous command; the handler then returns. Once the reply is written,
 * call_resume() on the same thread resumes the session. If the client disconnects first, `cancel`
 * runs and the call is freed. */
void call_suspend(struct call *c, void (*cancel)(struct call *c));
void call_resume(struct call *c);

/* Suspends the call for work that can't be stopped, and that frees itself when it ends. `holder` is
 * the work's pointer to the call. It becomes NULL if the client disconnects. */
void call_await(struct call **holder);
/* Resumes that call, unless its client is gone or it has been suspended for other work since. */
void call_await_end(struct call **holder);
