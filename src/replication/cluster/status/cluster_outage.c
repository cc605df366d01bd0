#include "cluster/status/cluster_outage.h"

#include <stdio.h>
#include <string.h>

#include "base/plural.h"
#include "cluster/view/cluster_look.h"

#define NAMES_BYTES_MAX 80 /* leaves space for the longest step, with a zone's name */

unsigned cluster_outage_zone(const struct cluster_view *view, const char *zone)
{
    unsigned count, down = 0;
    const struct ring_member *members = ring_map_members(cluster_state_map(view->state), &count);
    for (unsigned i = 0; i < count && zone[0] != '\0'; i++) {
        if (strcmp(members[i].zone, zone) != 0)
            continue;
        enum cluster_reach how = cluster_look_how(view, members[i].id);
        if (how != CLUSTER_DEAD && how != CLUSTER_LEFT)
            return 0;
        down++;
    }
    return down > 1 ? down : 0;
}

void cluster_outage_names(const struct cluster_view *view, const struct cluster_group *g,
                          char text[CLUSTER_REASON_BYTES])
{
    int len = snprintf(text, CLUSTER_REASON_BYTES, "%s", PLURAL(g->count, "node", "nodes"));
    for (unsigned i = 0; i < g->count; i++) {
        const char *name = cluster_look_name(view, g->members[i]->id);
        size_t left = CLUSTER_REASON_BYTES - (size_t)len;
        if ((size_t)len + strlen(name) > NAMES_BYTES_MAX) {
            snprintf(text + len, left, " and %u more", g->count - i);
            return;
        }
        len += snprintf(text + len, left, "%s %s", i > 0 ? "," : "", name);
    }
}

static bool has_any(const struct ring_set *set, const struct cluster_group *g)
{
    for (unsigned i = 0; i < g->count; i++)
        if (ring_set_has_node(set, g->members[i]->id))
            return true;
    return false;
}

unsigned cluster_outage_partitions(const struct cluster_facts *f, const struct cluster_group *g)
{
    unsigned count = 0;
    for (unsigned place = 0; place < cluster_view_places(f->view); place++) {
        const struct ring_row *row = cluster_view_row(f->view, place);
        count += row != NULL && !cluster_row_grows(f, place, row, 0) &&
                 (has_any(&row->owners, g) || (cluster_row_joint(row) && has_any(&row->other, g)));
    }
    return count;
}

bool cluster_outage_stops_log(const struct cluster_facts *f, const struct cluster_group *g)
{
    uint64_t epoch;
    return !cluster_log_acks(f, 0) && has_any(cluster_state_voters(f->view->state, &epoch), g);
}
