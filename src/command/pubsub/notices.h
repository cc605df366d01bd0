/* What subscribers are told once it stands: events of keys (keyspace notifications), and messages
 * that a script publishes. In a cluster, monitors are shown a script's calls in the same way.
 *
 * An event is a message to two channels, `__keyspace@DB__:KEY` with the event's name and
 * `__keyevent@DB__:EVENT` with the key. Handlers say call_event(); where it goes is the call's
 * `notices`, NULL while the setting notify-keyspace-events wants no events. They are sent by
 *
 *   a node alone           dispatch_call(), EXEC after each of its commands, eval_run()
 *   a partition's group    the leader that proposed the entry, when it applies it (machine.c)
 *   several partitions     the coordinator, when the transaction has committed (route/txn.c)
 *   a quorum keyspace      the replica that the client asked, with its answer (serve_quorum.c)
 *
 * and `expired` by who has the key: notices_expiry.c. So an event comes at most once. It does not
 * come when who would send it fails before, or when the queue of messages is full. */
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
/* Adds what `from` has, and empties that. */
void notices_move(struct notices *n, struct notices *from);
/* Sends all, and empties it. turn: of the shard, is committed before; 0: all of it stands. */
void notices_send(struct front *f, struct notices *n, uint64_t turn);
/* Of a client's command, in this turn. */
void notices_send_by(const struct call *c, struct notices *n);
void notices_clear(struct notices *n);
void notices_free(struct notices *n);

/* Runs a command whose call has notices, and sends them unless it is to run again. */
void notices_run(struct call *c, void (*run)(struct call *c));

/* --- of a shard --- */

/* The events that are wanted: of the cluster, where it says so, else of this node's settings. */
uint32_t notices_wanted(const struct front *f);
void notices_follow(struct front *f); /* they may be others now */
/* Sends what came from groups and from keys whose time was over. */
void notices_turn_end(struct front *f);

/* --- notices_expiry.c --- */

void notices_expiry_watch(struct front *f, bool wanted);
