/* The setting pipeline-reorder. With it, an EXEC or a script whose declared keys are in one
 * partition travels like any command of that partition: beside its connection's requests for other
 * partitions. The route keeps the order within each one (route/route.c).
 *
 * What stays as without the setting:
 * - A push, alone or in an EXEC, travels with an earlier EXEC or script only if the whole relay is
 *   for one partition. Otherwise it waits for their replies.
 * - A script with keys of several partitions, or with a number, keeps its place among all requests.
 * - No EXEC or script joins a push that may wait for another partition (route/push_order.h). It
 *   would wait behind the push, and fail if that partition is unreachable.
 *
 * Not guaranteed: the order of a script's undeclared keys, and that of its pushes. */
#pragma once

#include "relay/relay_private.h"

/* Whether the setting applies to the session's keyspace. */
bool relay_reorder_is_on(const struct session *s);
/* Whether an EXEC or a script may join the relay, whatever partitions its requests are for. */
bool relay_reorder_admits(const struct relay *y);
/* The partition of all keys of the session's plain MULTI, or -1 if it may use several. */
int relay_reorder_exec_partition(const struct session *s);
