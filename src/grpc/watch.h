/* The Watch service. A watcher is a range of keys and its next revision: nothing is queued for it.
 *
 *            an event in its range            the ring has dropped its revision
 *     idle ─────────────────────────▶ due ──────────────────────────────────▶ behind
 *       ▲───── served from the ring ──┘ ▲────── served by a read of its own ────┘
 *
 * An idle watcher has had all events that the tail has announced. A stream whose client does not
 * read is not served, so its watchers fall behind.
 *
 * Guarantees
 * - A watcher gets each event of its range once, in order, and a revision in one response or in
 *   adjacent fragments. Otherwise it is cancelled with the revision from which it could go on.
 * - The revision in the header of events or of a progress response is one up to which the watcher
 *   has had everything. Progress is never below its start, or below an event that it has had. */
#pragma once

#include "grpc/private.h"

struct watches; /* of a port */
struct watch_stream;

struct watches *watches_create(struct grpc_port *port);
void watches_free(struct watches *all); /* its streams are gone */
void watches_serve(struct watches *all);
bool watches_busy(const struct watches *all);
void watches_tick(struct watches *all); /* each GRPC_TICK_MS */

/* Of struct grpc_method. */
void watch_take(struct grpc_call *call, struct slice message);
void watch_done(struct pool_asker *asker, struct resp_reply *reply);
void watch_ask_revision(struct grpc_call *call); /* the command of a request, also again */

void watch_stream_wake(struct watch_stream *s); /* it has room for output again */
void watch_stream_free(struct watch_stream *s); /* NULL is allowed */
