/* Waits for keys, at the shard that has the keys: their owner on a standalone node, their leader in
 * a cluster. blocking.h has the client's side.
 *
 * A wait tests a state, not an event. Its keys are checked when it is added, and at the end of each
 * turn in which one was written. So no wake-up is lost, half of a write is never seen, and a wait
 * can be dropped and added again anywhere. A wait reserves nothing: its client tries, and may find
 * that another client was faster.
 *
 * For each element one waiter is woken, the longest blocked first. A woken client may be gone, or
 * served by another key. So while elements stay untaken, twice as many are woken every
 * WAITS_AGAIN_US. All readers of a stream are woken together. */
#pragma once

#include "base/heap.h"
#include "base/list.h"
#include "store/key.h"
#include "store/record.h"
#include "types/stream_id.h"

#define WAITS_AGAIN_US 10000

struct front;
struct wait_queue;

/* The values of both enums are sent between nodes. */
enum wait_kind {
    WAIT_FOR_LIST = 1,
    WAIT_FOR_ZSET = 2,
    WAIT_FOR_GROUP = 3,  /* entries that a consumer group has not delivered */
    WAIT_FOR_STREAM = 4, /* a last id above wait_row.after */
    WAIT_FOR_EVENTS = 5, /* the key is a history's head; `after` is its id and the next number */
    WAIT_FOR_ETCD = 6,   /* a revision above wait_row.after.ms */
};

enum wait_news {
    WAIT_NOTHING = 0,
    WAIT_READY = 1,    /* a try may find something, or an error */
    WAIT_NO_KEY = 2,   /* WAIT_FOR_GROUP only: the key holds no stream */
    WAIT_NO_GROUP = 3, /* WAIT_FOR_GROUP only: the stream has no such group */
};

struct wait_row {
    struct key key;
    struct stream_id after;
    enum wait_news news; /* the result */

    struct wait *wait; /* this and the next two fields are private to waits.c */
    struct wait_queue *queue;
    struct heap_node node;
};

struct wait_holder { /* embedded in the owner of a wait */
    /* Reads the key's live record. Returns 0, ST_NOTFOUND or ST_COLD. */
    int (*read)(struct wait_holder *h, const struct key *key, struct record *ret_record);
    /* Called once a row has a result and the wait has been removed. Never inside waits_add(). */
    void (*woken)(struct wait_holder *h);
};

struct wait {
    enum wait_kind kind;
    struct slice group;
    uint64_t since_us; /* wall time at which its client blocked */

    struct wait_holder *holder; /* NULL unless the wait is registered */
    struct list_node link;
    unsigned count;
    struct wait_row rows[];
};

/* Copies the rows, their keys and the group's name into one block, for free(3). */
struct wait *wait_create(enum wait_kind kind, struct slice group, uint64_t since_us,
                         const struct wait_row *rows, unsigned count);

/* Registers a wait, at most once. Call on the shard's own thread. */
void waits_add(struct front *f, struct wait *w, struct wait_holder *holder);
void waits_remove(struct wait *w); /* does nothing if the wait is not registered */
void waits_turn_end(struct front *f);
void waits_free(struct front *f); /* removes all waits, and wakes none */
