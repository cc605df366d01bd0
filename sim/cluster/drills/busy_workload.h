/* Drills (drill.h) with runs of seconds in a strong keyspace, for busy signals (node/busy.h). The
 * seed also draws the length of each run, and whether groups are idle before it. Failures:
 *
 *   calm       a group has an election although nothing has failed
 *   liveness   a request fails only because a shard was busy
 *   failover   a leader that fails is replaced later than its last signal allows
 *   linear     a deposed leader serves an old value
 *   stale      a follower counts a signal as news from its leader
 *   whole      the scripts of an EXEC take effect although together they exceed the time limit
 *   late       a write begins after its deadline */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_busy;
