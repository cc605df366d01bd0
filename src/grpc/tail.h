/* The node's tail: it follows the store's events by ETCD EVENTS, and keeps the newest in a ring.
 *
 * Its owner takes each new event once, by tail_next(). Only then does the tail drop old events and
 * read on. Every read is linearizable. While the store is quiet, a read confirms that each second.
 */
#pragma once

#include "etcd/commands.h"
#include "grpc/pool.h"

#define TAIL_BYTES_MAX (16u << 20)

enum tail_item { TAIL_NEWEST, TAIL_COMPACTED, TAIL_REVISION, TAIL_POSITION, TAIL_EVENTS };

struct tail;

struct tail_ops {
    /* Events from that revision on were compacted before they were read. It goes on behind them. */
    void (*skipped)(struct tail *t, int64_t revision);
    /* It has stopped, because the store is gone. error NULL: it was replaced by an older one. */
    void (*lost)(struct tail *t, const struct resp_reply *error);
};

struct tail_event {
    struct etcd_event event;
    uint8_t *block; /* the reply that ends with this event, to be freed with it; else NULL */
};

struct tail {
    const struct tail_ops *ops;
    struct pool pool;
    struct pool_asker asker;
    bool running;
    bool has_news;              /* tail_next() has not returned false since the last reply */
    int64_t revision, position; /* of the next event to be read */
    int64_t first;              /* the ring has all events from this revision on */
    int64_t announced;          /* all events before this revision have been taken */
    unsigned silent_ticks;      /* since the last read that succeeded */
    struct buffer ring;         /* struct tail_event */
    size_t oldest, taken;       /* indexes in the ring */
    size_t bytes;
};

void tail_init(struct tail *t, struct pool_set *set, const struct tail_ops *ops);
void tail_free(struct tail *t);
void tail_start(struct tail *t, int64_t revision);
void tail_stop(struct tail *t);
void tail_tick(struct tail *t); /* repeats a read that has failed */

/* NULL: there is no new event. Events stay in place until the next call or reply. */
const struct etcd_event *tail_next(struct tail *t);
/* All that was read is taken, and ends with a whole revision: t->revision - 1. */
static inline bool tail_is_settled(const struct tail *t)
{
    return t->running && !t->has_news && t->position == 0;
}
/* The ring from that revision on, which is at least t->first. */
const struct tail_event *tail_from(const struct tail *t, int64_t revision, size_t *ret_count);

/* ETCD EVENTS with these options, for the tail and for others. */
void tail_ask(struct pool *pool, struct pool_asker *asker, const struct user *user,
              int64_t revision, int64_t position, const struct slice *options, unsigned count);
