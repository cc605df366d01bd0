/* Several shards in one simulated process, which knows one: their environments, what one posts to
 * another, and the frames that come for all of them. They have their turns together; what is posted
 * runs in the same turn, so that none is held when it ends. */
#pragma once

#include "sim/node/cluster_app.h"

/* Before the shards are made; the host's ops are a copy of the process' already. */
void cluster_parts_tap(struct cluster_host *h);
/* Runs what was posted, and what that posts. true: there was something. */
bool cluster_parts_mail(struct cluster_host *h);
/* Mail that is posted at the end of a turn waits for the next one, as a shard runs tasks only
 * inside a turn. */
bool cluster_parts_have_mail(const struct cluster_host *h);
void cluster_parts_frame(struct cluster_host *h, struct slice bytes);
