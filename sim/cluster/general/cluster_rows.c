#include "sim/cluster/general/cluster_rows.h"

#include "ring/slot.h"

/* Returns true if the owners of key k differ. *ret_more is false if k is past the last key, or no
 * node runs. */
static bool key_differs(struct cluster_sim *s, cluster_rows_key key_of, void *ctx, unsigned k,
                        bool *ret_more)
{
    const struct cluster_state *state = cluster_sim_newest(s);
    BUFFER_AUTO struct buffer first = {0};
    bool any = false;
    *ret_more = false;
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        struct cluster_host *h = cluster_sim_host(s, i);
        char bytes[16];
        struct key key;
        BUFFER_AUTO struct buffer value = {0};
        if (h == NULL || s->cluster[i] != cluster_state_id(state))
            continue;
        if (!key_of(ctx, h, k, bytes, &key))
            return false;
        *ret_more = true;
        const struct ring_row *row =
            ring_map_row(cluster_state_map(state), slot_place_layer(key.partition, s->partitions),
                         slot_place_partition(key.partition, s->partitions));
        if (!ring_set_has_node(&row->owners, i))
            continue;
        cluster_sim_row_whole(h, &key, &value);
        if (any && !slice_equal(buffer_slice(&first), buffer_slice(&value)))
            return true;
        if (!any)
            buffer_append_slice(&first, buffer_slice(&value));
        any = true;
    }
    return false;
}

const char *cluster_rows_differ(struct cluster_sim *s, cluster_rows_key key, void *ctx)
{
    bool more = true;
    for (unsigned k = 0; more; k++)
        if (key_differs(s, key, ctx, k, &more))
            return "owners of a partition have different rows";
    return NULL;
}
