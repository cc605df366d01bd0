/* The cluster setting `leader-zone`. It takes effect only while all members announce
 * WIRE_FEATURE_HOME_SCANS: builds that plan different leaders would pass leaderships to and fro. */
#pragma once

#include "cluster/state/cluster_state.h"

/* The zone for ring_leaders(), or "". It belongs to the state. */
const char *cluster_leader_zone(const struct cluster_state *s);
/* Whether the zone has a member that may lead. */
bool cluster_zone_can_lead(const struct cluster_state *s, struct slice zone);
/* If the setting is given but has no effect, writes advice and returns true. */
bool cluster_leader_zone_step(const struct cluster_state *s, char text[CLUSTER_REASON_BYTES]);
