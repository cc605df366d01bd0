/* Notifications that are held until their command commits: keyspace events, and messages that a
 * script publishes. In a cluster, a script's MONITOR lines are held in the same way.
 *
 * An event is a message to two channels, `__keyspace@DB__:KEY` with the event's name and
 * `__keyevent@DB__:EVENT` with the key. Handlers use call_event(), which adds it to the call's
 * `notices`. That is NULL while notify-keyspace-events is off. Events are sent by:
 *
 *   a standalone node      dispatch_call(), EXEC after each of its commands, eval_run()
 *   a partition's group    the leader that proposed the entry, when it applies it (machine.c)
 *   several partitions     the coordinator, when the transaction has committed (route/txn/txn.c)
 *   a quorum keyspace      the replica that the client asked, with its answer (serve_quorum.c)
 *
 * One node that stores the key sends `expired` (notices_expiry.c). So delivery is at most once. An
 * event is lost if its sender fails first, or if the message queue is full.
 *
 * A leader may apply a write that follows a flush before its view has that flush. It can't name the
 * keyspace then, so the event waits for a later view. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "call/events.h"

struct call;
struct front;

/* kind: enum topic_kind. */
void notices_message(struct notices *n, uint8_t kind, struct slice channel, struct slice message);
/* Lines for monitors (monitor.h). */
void notices_monitor(struct notices *n, struct slice lines);
/* Moves all items of `from` to the end of `n`. */
void notices_move(struct notices *n, struct notices *from);
/* Sends all items and clears `n`. Delivery waits for the shard's `turn` to commit; 0: no wait. */
void notices_send(struct front *f, struct notices *n, uint64_t turn);
/* Like notices_send(), on behalf of a client's command in the current turn. */
void notices_send_by(const struct call *c, struct notices *n);
void notices_clear(struct notices *n);
void notices_free(struct notices *n);

/* Runs a command whose call has notices, and sends them unless it is to run again. */
void notices_run(struct call *c, void (*run)(struct call *c));

/* --- per shard --- */

/* The enabled event classes: the cluster-wide setting if there is one, else this node's. */
uint32_t notices_wanted(const struct front *f);
void notices_follow(struct front *f); /* call when notices_wanted() may have changed */
/* Sends the events from groups and from expired keys. */
void notices_turn_end(struct front *f);

/* --- notices_expiry.c --- */

void notices_expiry_watch(struct front *f, bool wanted);
