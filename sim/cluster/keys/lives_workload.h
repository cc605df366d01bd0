/* Keys with a time to live: see sim/cluster/keys/lives_workload.c. */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_lives;
