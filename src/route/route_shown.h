/* Session guarantees in quorum keyspaces: a command never misses what its client has seen or
 * written, also when another replica takes it than before.
 *
 * For each partition a shard keeps what its clients were shown there or wrote (replica/shown.h),
 * and which node answered last. A request to another node names all of that. A request to the same
 * node names what others had shown before, until the node says that it has it. Clients of one shard
 * share this state, so it costs a connection nothing. What SESSION TOKEN gave out elsewhere is a
 * session's own (command/shown_places.h).
 *
 * A replica that lacks what is named fetches the key from the others first (serve_quorum.c). If it
 * can't, it passes the request back, and the next owner is asked. The last one refuses a session
 * with a token, and answers any other with what it has.
 *
 * What no replica has had for SHOWN_KEEP_US, as after a power cut, is forgotten. */
#pragma once

#include "command/shown_places.h"
#include "route/reach.h"

struct route_request;

/* Whether the request has to name something when that node is asked. named: what its session was
 * shown elsewhere; NULL: nothing. */
bool route_shown_names(struct reach *r, const struct route_request *request, uint64_t node,
                       const struct shown *named, struct shown *ret_shown);
/* A result of MACHINE_SHOWN came from there. asked: what was named; NULL: nothing. Returns it
 * without what was shown. */
struct slice route_shown_learn(struct reach *r, uint16_t partition, uint64_t node,
                               const struct shown *asked, struct slice result);
/* Adds what clients of this shard were shown in these places, a bit each, and raises *stamp to the
 * highest of it. */
void route_shown_collect(const struct reach *r, const uint64_t *places, struct shown_places *all,
                         uint64_t *stamp);
void route_shown_free(struct reach *r);

/* The result's end: what was shown | u64 stamp | u8 length of both. Older builds send no stamp, and
 * ignore one. */
void route_shown_add(struct buffer *result, const struct shown *shown);
