#include "relay/route_layer.h"

#include "ring/slot.h"
#include "route/reach.h"

bool route_layer_known(struct call *c)
{
    const struct reach *r = c->front->reach;
    if (cluster_state_map(r->view->state) != NULL && r->spaces.keyspace[c->db] != 0)
        return true;
    reply_error(c, "CLUSTERDOWN this node does not know the keyspace of database %u", c->db);
    return false;
}

struct route *route_layer_create(struct front *f)
{
    struct route *r = route_create(f);
    route_apart(r);
    return r;
}

struct machine_head route_layer_head(const struct front *f, enum machine_op op, uint64_t dbs)
{
    return (struct machine_head){
        .op = op,
        .version = 2,
        .value_bytes_max = MACHINE_VALUE_BYTES,
        .bulk_bytes_max = MACHINE_BULK_BYTES,
        .dbs = dbs,
        .spaces = &f->reach->spaces,
    };
}

void route_layer_add(struct route *r, const struct front *f, unsigned first, unsigned count,
                     bool write, const struct machine_head *head, const struct machine_scan *scan)
{
    unsigned partitions = f->node->partitions;
    unsigned layer = head->spaces->layer[__builtin_ctzll(head->dbs)];
    for (unsigned p = first; p < first + count; p++) {
        struct buffer *out;
        route_add(r, (uint16_t)slot_place(layer, p, partitions), write, &out);
        machine_write_head(out, head);
        if (scan != NULL)
            machine_write_scan(out, scan);
        route_added(r);
    }
}

int route_layer_failed(const struct route *r)
{
    for (unsigned i = 0; i < route_count(r); i++)
        if (route_outcome(r, i) != ROUTE_DONE)
            return (int)i;
    return -1;
}
