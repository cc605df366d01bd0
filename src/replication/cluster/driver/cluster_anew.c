/* Says what a node lacks that founds anew, and which former members had that. Only the former
 * cluster's state knows them, and CLUSTER_ANEW replaces it. */
#include "cluster/driver/cluster_inner.h"
#include "cluster/view/cluster_look.h"

#define NAMED_MAX 16 /* members in the log line */

/* Counts the partitions that `self` does not own, and `holder` does. Holder 0 matches any node. */
static unsigned count_lacking(const struct cluster_view *view, uint64_t self, uint64_t holder)
{
    unsigned count = 0;
    for (unsigned place = 0; place < cluster_view_places(view); place++) {
        const struct ring_row *row = cluster_view_row(view, place);
        count += row != NULL && !ring_set_has_node(&row->owners, self) &&
                 (holder == 0 || ring_set_has_node(&row->owners, holder));
    }
    return count;
}

void cluster_anew_tell_lacks(struct cluster *c)
{
    BUFFER_AUTO struct buffer text = {0};
    uint64_t self = c->options.anew_node;
    unsigned count, named = 0, lacking = count_lacking(c->view, self, 0);
    const struct cluster_member *members = cluster_state_members(cluster_newest(c), &count);
    if (lacking == 0)
        return;
    buffer_printf(&text, "this node lacks %u of the former cluster's partitions", lacking);
    for (const struct cluster_member *m = members; m < members + count && named < NAMED_MAX; m++) {
        unsigned had = count_lacking(c->view, self, m->id);
        if (had > 0)
            buffer_printf(&text, "%s %s had %u", named++ == 0 ? ", of which" : ",", m->name, had);
    }
    buffer_append_str(&text, ": keep the data directories of those that survive");
    buffer_append_u8(&text, 0);
    cluster_say(c, "found_anew_lacks", (const char *)text.data);
}
