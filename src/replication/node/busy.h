/* Busy signals: they tell a shard that runs a long command from one that has failed.
 *
 * 1. A thread that is no shard samples the shards' turns (busy_look()). While one of them is long
 *    and uses CPU time, it sends signals to all other nodes. They name each shard in a long turn
 *    that works, waits for a CPU or a large record, or is held by another shard.
 * 2. Receivers keep the time of the last signal for each remote shard (busy_heard()).
 * 3. Raft and requests count their timeouts from that time (busy_excuse_us()): it is an "excuse".
 *
 * Input for a stalled shard can make its node pause the links (net/peers.h), so that none of its
 * shards gets messages. It then names all of them, and excuses the nodes that it does not read.
 *
 * An excuse only delays giving up. It changes no term, vote, lease, promise or staleness bound, and
 * no deadline for beginning a write. So signals may be lost, late or repeated. Excuses end one cap
 * after the last real message, or an endless loop would keep its leaderships. A node that is dead,
 * stopped, cut off or waiting for its disk sends no signals, except briefly for a large record.
 *
 * A signal, little endian; further bytes are ignored:
 *
 *   u16 the sender's shard count | u64 the busy shards, a bit each | u32 the cap in ms
 *
 * One thread at a time may look and record. Any thread may read excuses. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

#define BUSY_TURN_US      25000   /* a turn is long from this age on */
#define BUSY_LOOK_US      50000   /* the interval between looks while a turn is long */
#define BUSY_SPARE_US     5000000 /* the cap is script-time-max plus this */
#define BUSY_SIGNAL_BYTES (2 + 8 + 4)
#define BUSY_SELF         0          /* in place of a node's id: this node */
#define BUSY_ANY          UINT32_MAX /* in place of a group: any shard of the node */

struct node;

struct busy *busy_create(void);
void busy_free(struct busy *b);

struct busy_sample {
    uint64_t turn_us; /* the age of the shard's turn; 0: it is between turns */
    uint64_t ran_us;  /* its thread's CPU time; needed only if the turn is long */
    bool logs_large;  /* it may be waiting for a large record of the log, or for room after one */
    bool sleeps;      /* its thread waits, and not for a CPU */
    bool held;        /* by another shard */
};

struct busy_look {
    bool again;       /* a turn is long: look again after BUSY_LOOK_US */
    bool signals;     /* `signal` is to be sent */
    uint64_t stalled; /* shards that have been busy for so long that they excuse themselves */
    uint8_t signal[BUSY_SIGNAL_BYTES];
};

/* Takes one sample for each shard. */
struct busy_look busy_look(struct node *node, const struct busy_sample *samples, uint64_t now_us);
/* Makes the signal name every shard. */
void busy_name_all(struct busy_look *look);
/* Whether the last look found a held shard whose turn had lasted for 100 ms. From any thread. */
bool busy_held_long(const struct node *node);
/* Records a signal that has just arrived. ST_PROTOCOL: it is malformed. */
int busy_heard(struct node *node, uint64_t from, struct slice signal, uint64_t now_us);
/* Records that this node is too busy to read what `from` sends. That excuses all shards of both,
 * even if `from` dies meanwhile. */
void busy_unread(struct node *node, uint64_t from, uint64_t now_us);

/* When the shard of node `of` that has `group` was last known to be busy, but at most one cap after
 * heard_us. Returns 0 if it never was. The result may be later than the caller's last clock
 * reading. */
uint64_t busy_excuse_us(const struct node *node, uint64_t of, uint32_t group, uint64_t heard_us);
