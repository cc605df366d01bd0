/* Lets RENAME, COPY and RESTORE of strings skip the lane, as a plain entry costs less.
 *
 * Their sender can't know what the keys hold, so it marks them MACHINE_LANE. The leader proposes
 * such a request without that flag if no key is a collection, and no entry in flight can make one.
 * Otherwise the request enters the lane, and the connection's later ones follow it.
 *
 * The sender can't simply try an entry first. The connection's next write would be in the log
 * before the answer MACHINE_TYPED is known, and so overtake the request. */
#pragma once

#include "base/slice.h"

struct group;
struct serve_item;

/* Whether the request is one command of the way MACHINE_BY_ENTRY_ON_STRINGS. */
bool lane_strings_may_skip(struct slice request);
/* Serves such a request that has not entered the lane. This shard must lead the group. */
void lane_strings_serve(struct serve_item *i, struct group *g);
