/* Summarizes the membership changes between two replies of CLUSTER STATUS, for the last lines of
 * --watch. A nil or error reply has no members. */
#pragma once

#include <stdbool.h>

#include "base/buffer.h"
#include "wire/resp_reply.h"

/* Whether the node that replied has left or was removed. Its view may be outdated for good. */
bool cluster_outcome_is_out(const struct resp_reply *status);

/* Whether a member is joining, leaving or being removed. */
bool cluster_outcome_is_pending(const struct resp_reply *status);

/* Whether a member of `before` is gone in `after`, or is being removed. */
bool cluster_outcome_shows_removal(const struct resp_reply *before, const struct resp_reply *after);

enum cluster_removal { REMOVAL_DONE, REMOVAL_PENDING, REMOVAL_CANCELLED };
/* What has become of the members that `begun` shows in `state`: "leaving" or "removing". */
enum cluster_removal cluster_outcome_removal(const struct resp_reply *begun,
                                             const struct resp_reply *now, const char *state);

/* Appends a line, such as "n4 has left", for each member that has joined, is gone, or is still in
 * transition. `removed`: report members that are gone as removed, whatever their earlier state. */
void cluster_outcome_append(const struct resp_reply *before, const struct resp_reply *after,
                            bool removed, struct buffer *out);
