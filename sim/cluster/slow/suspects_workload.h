/* Drills (drill.h) in which nodes answer late although none is slow
 * (cluster/driver/cluster_slow.h). The seed modulo five selects one: distance, general overload,
 * long scripts, a hot home, or pauses.
 *
 *   verdict  a node counts as slow, or a starved one does not afterwards
 *   calm     a leadership moves */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_suspects;
