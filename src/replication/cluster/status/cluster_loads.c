/* Reads the load metrics that the nodes have reported (node/load.h). */
#include "base/mem.h"
#include "cluster/status/cluster_health.h"
#include "cluster/status/cluster_usage.h"
#include "cluster/view/cluster_look.h"
#include "node/metrics.h"

const struct node_load *cluster_load_of(const struct cluster_facts *f, uint64_t node)
{
    const struct node_load *loads = f->node->loads;
    for (unsigned i = 0; i < NODE_LOADS; i++) {
        bool is = i == 0 ? node == f->view->self : metrics_read(&loads[i].node) == node;
        uint64_t told_us = metrics_read(&loads[i].told_us);
        if (is && told_us > 0 && f->now_us < told_us + NODE_LOAD_OLD_US)
            return &loads[i];
    }
    return NULL;
}

int64_t cluster_load(const struct cluster_facts *f, uint64_t node, enum node_load_field field)
{
    const struct node_load *load = cluster_load_of(f, node);
    return load != NULL ? __atomic_load_n(&load->values[field], __ATOMIC_RELAXED) : -1;
}

/* Prints no total, since two members may count the same write. */
void cluster_conflicts_say(const struct cluster_facts *f, struct buffer *out)
{
    unsigned count, named = 0;
    MEM_AUTO const struct ring_member **members = cluster_look_sorted(f->view->state, &count);
    for (unsigned i = 0; i < count; i++) {
        int64_t lost = cluster_load(f, members[i]->id, NODE_LOAD_conflicts);
        if (lost > 0)
            buffer_printf(out, "%s %lld at %s",
                          named++ == 0 ? "writes lost to concurrent writes:" : ",", (long long)lost,
                          cluster_look_name(f->view, members[i]->id));
    }
    if (named > 0)
        buffer_append_str(out, "; CONFLICTS lists them in their keyspace");
}
