/* One call of CHANGES BEGIN or CHANGES READ, shared by:
 *
 *   changes_cmd.c    parses the arguments
 *   changes.c        asks the partitions in rounds, and moves the cursor
 *   changes_wait.c   waits between rounds
 *   changes_reply.c  writes the reply */
#pragma once

#include "admin/changes_cursor.h"
#include "command/blocking/blocking.h"
#include "command/relay_ops.h"
#include "command/scan/changes_round.h"
#include "route/reach.h"

#define CHANGES_COUNT_DEFAULT 1000

struct found { /* an event of the reply */
    uint16_t partition;
    bool last;
    uint64_t number, id;
    size_t at, len; /* its row's range in reading.rows */
};

struct reading {
    struct call *call; /* NULL: the client is gone */
    struct front *front;
    struct changes_cursor cursor;
    enum history_mode mode;
    uint64_t from_ms;
    uint64_t count;
    uint64_t begin_us, until_us; /* until_us 0: it does not block */

    struct changes_round round;
    bool asking, in_handler, ended;
    bool polls, blocked;    /* counted in front.changes_pollers and blocked_clients, respectively */
    bool paced;             /* when the timer fires, poll_delay_us() still applies */
    bool lean;              /* the round takes only short events: see changes_ask() */
    unsigned misses;        /* rounds in a row in which an event had no room */
    unsigned rounds;        /* rounds since all partitions were last asked */
    uint8_t *states;        /* enum history_state, for each partition of the cursor */
    uint32_t *incarnations; /* the incarnation that each partition reported */
    bool passed;            /* the last round moved the cursor, if only past filtered events */
    struct buffer found, rows;
    struct env_timer timer;
    struct wait_call wait;
    const struct wait_transport *waits; /* NULL: no wait is under way */
};

static inline const struct machine_spaces *spaces_of(struct front *f)
{
    return f->group->relay != NULL && f->group->relay->look(f) ? &f->reach->spaces : NULL;
}

static inline uint64_t found_count(const struct reading *x)
{
    return x->found.len / sizeof(struct found);
}

static inline struct found *found_at(const struct reading *x, uint64_t i)
{
    return (struct found *)(void *)x->found.data + i;
}

static inline unsigned count_in(const struct reading *x, enum history_state low,
                                enum history_state high)
{
    unsigned count = 0;
    for (unsigned i = 0; i < x->cursor.count; i++)
        count += x->states[i] >= low && x->states[i] <= high;
    return count;
}

static inline struct shard_metrics *metrics_of(const struct reading *x)
{
    return &x->front->node->metrics[x->front->shard->id];
}

/* --- changes.c --- */

struct reading *changes_create(struct call *c);
/* Runs the call, and frees `x` when it ends. `sound` is false if the caller has already replied
 * with an error. */
void changes_run(struct reading *x, bool sound);
bool changes_may_read(struct call *c);
void changes_ask(struct reading *x); /* starts a round */

/* --- changes_wait.c --- */

bool changes_admit_poller(struct reading *x); /* returns false after an error reply */
void changes_ask_first(struct reading *x);
void changes_ask_in(struct reading *x, uint64_t us);
void changes_rest(struct reading *x); /* asks again when there may be new events */
void changes_rest_end(struct reading *x);
void changes_on_timer(struct env_timer *timer);

/* --- changes_reply.c --- */

void changes_reply_cursor(struct reading *x);
void changes_reply_events(struct reading *x, bool flush, bool more);
