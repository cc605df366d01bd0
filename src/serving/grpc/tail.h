/* Tails the store's events for this node with ETCD EVENTS, and keeps the newest in a ring.
 *
 * The owner consumes each new event once, with tail_next(). Only then does the tail drop old events
 * and read more. Every read is linearizable. While the store is idle, one read per second confirms
 * that nothing has changed.
 */
#pragma once

#include "etcd/commands.h"
#include "grpc/pool.h"

#define TAIL_BYTES_MAX (16u << 20)

enum tail_item { TAIL_NEWEST, TAIL_COMPACTED, TAIL_REVISION, TAIL_POSITION, TAIL_EVENTS };

struct tail;

struct tail_ops {
    /* Events from `revision` on were compacted before they were read. The tail resumes after the
     * newest revision. */
    void (*skipped)(struct tail *t, int64_t revision);
    /* The tail has stopped, because the store is gone. `error` is NULL if a store with a lower
     * revision replaced it. */
    void (*lost)(struct tail *t, const struct resp_reply *error);
};

struct tail_event {
    struct etcd_event event;
    uint8_t *block; /* in a reply's last event: the reply's buffer, freed with it; else NULL */
};

struct tail {
    const struct tail_ops *ops;
    struct pool pool;
    struct pool_asker asker;
    bool running;
    bool has_news;              /* tail_next() has not returned NULL since the last reply */
    int64_t revision, position; /* where the next read starts */
    int64_t first;              /* the ring has all events from this revision on */
    int64_t announced;          /* tail_next() has returned all events before this revision */
    unsigned silent_ticks;      /* ticks since the last successful read */
    struct buffer ring;         /* struct tail_event */
    size_t oldest, taken;       /* ring indexes: oldest kept event; next one for tail_next() */
    size_t bytes;
};

void tail_init(struct tail *t, struct pool_set *set, const struct tail_ops *ops);
void tail_free(struct tail *t);
void tail_start(struct tail *t, int64_t revision);
void tail_stop(struct tail *t);
void tail_tick(struct tail *t); /* repeats a read that has failed */

/* Returns the next new event, or NULL. It is valid until the next call or reply. */
const struct etcd_event *tail_next(struct tail *t);
/* Whether all events read have been consumed, and end with the complete revision t->revision -
 * 1. */
static inline bool tail_is_settled(const struct tail *t)
{
    return t->running && !t->has_news && t->position == 0;
}
/* Returns the ring's events from `revision` on. Requires revision >= t->first. */
const struct tail_event *tail_from(const struct tail *t, int64_t revision, size_t *ret_count);

/* Sends ETCD EVENTS with these options; if `local`, to this node's replica. Also used by watch.c.
 */
void tail_ask(struct pool *pool, struct pool_asker *asker, const struct user *user, bool local,
              int64_t revision, int64_t position, const struct slice *options, unsigned count);
/* Whether this error of ETCD EVENTS, DUE or UPKEEP means that there is no store. */
bool tail_says_gone(struct slice error);
