/* A phase of the workload `replica`. It checks that a connected majority of the owners serves
 * clients, whatever failed before and however long the others stay unreachable.
 *
 * The check needs a quiet system: no move, no message loss, no further fault, and no pending
 * request. For example, a write at ALL blocks later writes to its key until it times out. Then:
 *
 *   - some connected owner must accept and acknowledge each SET and DEL
 *   - some connected owner must answer each GET, if enough of them are sure of their data
 *
 * An owner may refuse, since the client's node then tries the next one. An owner that accepts a
 * request must complete it in time. Failure: `majority`. */
#pragma once

#include "sim/replica/replica_apart.h"

void replica_majority(const struct replica_apart *a);
