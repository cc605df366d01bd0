/* What a start with Redis' settings or in Redis' directory means for the data. Both calls come
 * before the data directory is opened, and change no file. */
#pragma once

#include "node/config.h"

/* Switches persistence off if `save ""` and `appendonly no` ask for that, unless the node is a
 * member or has data. */
void from_redis_choose_persistence(struct settings *s);
/* Whether a new single node would start beside the files of a Redis without their keys. If so, it
 * tells how to import them. */
bool from_redis_refuses(const struct settings *s);
