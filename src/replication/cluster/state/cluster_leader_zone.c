#include "cluster/state/cluster_leader_zone.h"

#include <stdio.h>

#include "cluster/state/cluster_setting.h"
#include "wire/version.h"

const char *cluster_leader_zone(const struct cluster_state *s)
{
    return cluster_state_member_without(s, WIRE_FEATURE_HOME_SCANS) == NULL
               ? cluster_setting_text(s, CLUSTER_SETTING_LEADER_ZONE)
               : "";
}

bool cluster_zone_can_lead(const struct cluster_state *s, struct slice zone)
{
    unsigned count = 0;
    const struct ring_map *map = cluster_state_map(s);
    const struct ring_member *members = map != NULL ? ring_map_members(map, &count) : NULL;
    for (unsigned i = 0; i < count; i++)
        if (ring_member_eligible(&members[i]) && slice_equal(slice_str(members[i].zone), zone))
            return true;
    return false;
}

bool cluster_leader_zone_step(const struct cluster_state *s, char text[CLUSTER_REASON_BYTES])
{
    const char *zone = cluster_setting_text(s, CLUSTER_SETTING_LEADER_ZONE);
    const struct cluster_member *older = cluster_state_member_without(s, WIRE_FEATURE_HOME_SCANS);
    if (zone[0] == '\0' || (older == NULL && cluster_zone_can_lead(s, slice_str(zone))))
        return false;
    if (older != NULL)
        snprintf(text, CLUSTER_REASON_BYTES,
                 "upgrade node %s: until then leader-zone has no effect", older->name);
    else
        snprintf(text, CLUSTER_REASON_BYTES,
                 "change or unset leader-zone: no node of zone %s can lead", zone);
    return true;
}
