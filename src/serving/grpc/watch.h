/* The Watch service. A watcher is a range of keys and its next revision: nothing is queued for it.
 *
 *            an event in its range            the ring has dropped its revision
 *     idle ─────────────────────────▶ due ──────────────────────────────────▶ behind
 *       ▲───── served from the ring ──┘ ▲────── served by a read of its own ────┘
 *
 * An idle watcher has received all events that the tail has announced. A stream whose client does
 * not read is not served, so its watchers fall behind. While the store has no leader, past events
 * are read from this node's replica.
 *
 * Guarantees
 * - A watcher gets each event of its range once, in order, and a revision in one response or in
 *   adjacent fragments. Otherwise it is cancelled with the revision from which it could go on.
 * - The watcher has received all events up to the revision in the header of an event or progress
 *   response. Progress is never below the start revision, or below an event already sent. */
#pragma once

#include "grpc/private.h"

struct watches; /* all watch streams of a port */
struct watch_stream;

struct watches *watches_create(struct grpc_port *port);
void watches_free(struct watches *all); /* free its streams first */
void watches_serve(struct watches *all);
bool watches_busy(const struct watches *all);
void watches_tick(struct watches *all); /* call every GRPC_TICK_MS */

/* The take() and done() callbacks of struct grpc_method. */
void watch_take(struct grpc_call *call, struct slice message);
void watch_done(struct pool_asker *asker, struct resp_reply *reply);
/* Reads the newest revision for a create or progress request. Also used to retry. */
void watch_ask_revision(struct grpc_call *call);

/* Suspends a call with one request until one of the ranges changes after `revision`, and the call
 * can take output. Its take() then runs again, and must not finish it. call->woken_at is the
 * revision of the change, or 0 if that was compacted. Finishes the call if it can't wait. */
void watch_await(struct grpc_call *call, int64_t revision, const Etcd__WatchCreate *ranges,
                 unsigned count);

void watch_stream_wake(struct watch_stream *s); /* call when the stream can take output again */
void watch_stream_free(struct watch_stream *s); /* NULL is allowed */
