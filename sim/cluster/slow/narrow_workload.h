/* A follower of a home is behind a link that carries less than half of what clients write. The run
 * is compared with one in which that follower is dead (twins.h). Then the link widens.
 *
 * The home is four times the log's pool. The seed divided by four, modulo three, selects what
 * limits the kept log: the follower's allowance, a small disk, or little memory. With five replicas
 * a second follower gets its entries in bursts, so it always holds a little of the log.
 *
 *   kept     the leader keeps more log than that limit allows
 *   copies   the second follower loses entries that are within the limits of
 *            docs/reference/failures.md; or the slow one needs more than two snapshots, once it
 *            copies faster than clients write
 *   level    it does not catch up then
 *   rates    status lacks the rates of the follower and the writers, or has wrong ones
 *   balance  its third attempt still holds up leader balancing */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_narrow;
