/* The checks of MAXSIZE, POLICY and FORCE that are the same on a standalone node and in a cluster.
 */
#pragma once

#include "admin/keyspace_args.h"

/* The limit that the options make of `old`. What they don't name stays. */
struct size_limit keyspace_limit_after(const struct keyspace_options *o, struct size_limit old);
/* Whether a keyspace can have that limit. Returns false after replying with an error. */
bool keyspace_limit_fits(struct call *c, struct size_limit limit, bool history);
/* Whether ALTER may replace `old`: the new limit evicts none of the present keys, or has FORCE. If
 * not, it has replied, or the command runs again once the keyspace is counted. */
bool keyspace_limit_confirmed(struct call *c, unsigned db, const struct keyspace_options *o,
                              struct size_limit old);
/* The POLICY of the selected keyspace, which clients see as maxmemory-policy. NULL if it has no
 * limit, was dropped, or the node is loading. */
const char *keyspace_limit_policy(const struct call *c);
