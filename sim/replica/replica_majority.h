/* Of the workload `replica`: while a majority of the owners is connected, its clients are served,
 * whatever went wrong before and however long the others stay away.
 *
 * What has to be answered is exact only where nothing else goes on: no move, no message lost, no
 * further fault, and what was under way before has ended. A write that wants all owners, for one,
 * keeps later ones to its key waiting until its time is over. Then of the owners that are connected
 *
 *   - one takes each SET and DEL, and answers it
 *   - one takes each GET, if as many of them as are needed have no doubt about what they hold
 *
 * One may refuse, as a client's node asks the next one then. Who takes a request has to carry it
 * out in time. Failures: `majority`. */
#pragma once

#include "sim/replica/replica_apart.h"

void replica_majority(const struct replica_apart *a);
