#include "cluster/status/cluster_isolated.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "cluster/status/cluster_tls.h"
#include "cluster/view/cluster_look.h"

#define NAMES_BYTES (CLUSTER_NAME_BYTES_MAX + 40)

/* Whether any local replica has been leaderless for a long time. */
static bool is_stuck(const struct cluster_facts *f)
{
    for (unsigned place = 0; place < cluster_view_places(f->view); place++) {
        const struct ring_row *row = cluster_view_row(f->view, place);
        if (row != NULL && cluster_row_stuck(f, place, row))
            return true;
    }
    return false;
}

bool cluster_parted(const struct cluster_facts *f, struct env *links, uint64_t node)
{
    const struct cluster_peer *peer = cluster_view_peer(f->view, node);
    if (node == f->view->self || !cluster_look_live(f->view, node) || links == NULL ||
        links->ops->link == NULL || links->ops->link(links, node) != 0)
        return false;
    return (peer != NULL && peer->unlinked) || cluster_tls(f, links, node) >= ENV_TLS_CUT ||
           is_stuck(f);
}

bool cluster_isolated(const struct cluster_facts *f, struct env *links)
{
    unsigned count, live = 0, parted = 0;
    const struct ring_member *members = ring_map_members(cluster_state_map(f->view->state), &count);
    for (unsigned i = 0; i < count; i++) {
        live += members[i].id != f->view->self && cluster_look_live(f->view, members[i].id);
        parted += cluster_parted(f, links, members[i].id);
    }
    return live > 0 && parted == live;
}

/* A replica of MODE quorum may answer some requests by itself. */
bool cluster_isolated_from(const struct cluster_facts *f, unsigned place,
                           const struct ring_row *row)
{
    bool leaderless = __atomic_load_n(&f->node->parts[place].leaderless_us, __ATOMIC_RELAXED) != 0;
    return !ring_set_has_node(&row->owners, f->view->self) ||
           (leaderless && !cluster_view_quorum(f->view, place));
}

/* Names the nodes whose links are in state `tls`: "node n1 and 1 more". Returns false if none. */
static bool name_those(const struct cluster_facts *f, struct env *links, enum env_tls tls,
                       char names[NAMES_BYTES])
{
    unsigned count, found = 0;
    MEM_AUTO const struct ring_member **members = cluster_look_sorted(f->view->state, &count);
    for (unsigned i = 0; i < count; i++)
        if (cluster_tls(f, links, members[i]->id) == tls && found++ == 0)
            snprintf(names, NAMES_BYTES, "node %s", cluster_look_name(f->view, members[i]->id));
    if (found > 1)
        snprintf(names + strlen(names), NAMES_BYTES - strlen(names), " and %u more", found - 1);
    return found > 0;
}

void cluster_isolated_why(const struct cluster_facts *f, struct env *links,
                          char text[CLUSTER_REASON_BYTES])
{
    char names[NAMES_BYTES];
    const char *self = cluster_look_name(f->view, f->view->self);
    if (name_those(f, links, ENV_TLS_REFUSED, names))
        snprintf(text, CLUSTER_REASON_BYTES, "the certificate of node %s is refused by %s", self,
                 names);
    else if (name_those(f, links, ENV_TLS_FAILS, names))
        snprintf(text, CLUSTER_REASON_BYTES, "node %s refuses the certificate of %s", self, names);
    else if (name_those(f, links, ENV_TLS_CUT, names))
        snprintf(text, CLUSTER_REASON_BYTES, "node %s requires TLS, which is off on %s", self,
                 names);
    else
        snprintf(text, CLUSTER_REASON_BYTES, "node %s has no link to any other node", self);
}
