/* Warns, before a move copies anything, of commands in the source's statistics that would end it.
 * Statistics show neither arguments nor databases, so this is no reason to refuse the move.
 * The warnings hold only for a replica: a move that follows keys applies no commands. */
#pragma once

#include <stdio.h>

#include "transfer/follow/mirror.h"

/* Call it after mirror_begin(). It fails only if a connection does. */
int forecast_warn(const struct mirror *m, struct client *source, FILE *out,
                  struct failure *failure);
