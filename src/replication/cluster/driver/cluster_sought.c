/* Maps addresses to JOIN commands. Several JOINs may run at once, and a refusal must fail only the
 * right one. A name may have many addresses, and two JOINs may name one node. An ambiguous refusal
 * applies to all matching JOINs. */
#include "cluster/driver/cluster_inner.h"

void cluster_sought(struct cluster *c, struct slice asked, struct slice address)
{
    uint64_t id = cluster_sought_id(asked);
    if (c->seeks == 0 || address.len >= sizeof(c->sought[0].address))
        return;
    for (unsigned i = 0; i < CLUSTER_SOUGHT_MAX; i++) {
        if (c->sought[i].id == id && slice_equal(slice_str(c->sought[i].address), address))
            return;
    }
    struct cluster_sought *s = &c->sought[c->sought_next++ % CLUSTER_SOUGHT_MAX];
    *s = (struct cluster_sought){.id = id};
    memcpy(s->address, address.data, address.len);
}

void cluster_sought_end(struct cluster *c)
{
    if (c->seeks == 0)
        memset(c->sought, 0, sizeof(c->sought));
}

uint64_t cluster_sought_at(const struct cluster *c, struct slice address)
{
    uint64_t id = 0;
    for (unsigned i = 0; c->seeks > 0 && i < CLUSTER_SOUGHT_MAX; i++) {
        const struct cluster_sought *s = &c->sought[i];
        if (s->id == 0 || !slice_equal(slice_str(s->address), address))
            continue;
        if (id != 0 && id != s->id)
            return 0;
        id = s->id;
    }
    return id;
}

bool cluster_sought_refused(struct cluster *c, struct slice address, const char *why)
{
    bool found = false;
    for (unsigned i = 0; c->seeks > 0 && i < CLUSTER_SOUGHT_MAX; i++) {
        struct cluster_sought *s = &c->sought[i];
        if (s->id == 0 || !slice_equal(slice_str(s->address), address))
            continue;
        s->why = why;
        found = true;
    }
    return found;
}
