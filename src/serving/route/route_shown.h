/* Session guarantees in quorum keyspaces: a command sees every write that its client has seen or
 * made, even if a different replica serves it.
 *
 * For each partition a shard records the writes that its clients have seen or made
 * (replica/shown.h), and which node answered last. A request to another node lists all these
 * writes. A request to the same node lists those seen at other nodes, until the node confirms that
 * it has them. A shard's clients share this state, so it costs nothing per connection. The writes
 * in a SESSION TOKEN from elsewhere are kept per session (command/shown_places.h).
 *
 * A replica that lacks a listed write first fetches the key from the others (serve_quorum.c). If it
 * can't, it declines the request, and the next owner is asked. The last owner refuses a session
 * with a token, and answers any other session from its own data.
 *
 * A write that no replica has had for SHOWN_KEEP_US, as after a power cut, is forgotten. */
#pragma once

#include "command/shown_places.h"
#include "route/reach.h"

struct route_request;

/* Computes the writes to list in a request to `node`. Returns false if there are none. named: the
 * writes that the session has seen elsewhere, or NULL. */
bool route_shown_names(struct reach *r, const struct route_request *request, uint64_t node,
                       const struct shown *named, struct shown *ret_shown);
/* Records the writes in the trailer of a MACHINE_SHOWN result from `node`, and returns the result
 * without the trailer. asked: the writes that the request listed, or NULL. */
struct slice route_shown_learn(struct reach *r, uint16_t partition, uint64_t node,
                               const struct shown *asked, struct slice result);
/* Adds to `all` the writes that this shard's clients have seen in `places`, a bitmap. Raises *stamp
 * to their highest stamp. */
void route_shown_collect(const struct reach *r, const uint64_t *places, struct shown_places *all,
                         uint64_t *stamp);
void route_shown_free(struct reach *r);

/* Appends a result's trailer: shown writes | u64 stamp | u8 length of both. */
void route_shown_add(struct buffer *result, const struct shown *shown);
