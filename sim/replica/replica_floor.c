#include "sim/replica/replica_floor.h"

#include "sim/replica/replica_moves.h"
#include "sim/replica/replica_rig.h"

void host_hears(const struct replica_host *h, const struct meaning *m)
{
    struct replica_status status;
    struct dot dot = {m->last.actor, m->last.counter};
    if (h->core == NULL)
        return; /* the replica is still starting */
    replica_status(h->core, &status);
    if (status.sure && !dots_has(replica_seen(h->core), dot))
        check_new_to(h->rig->check, h->i + 1, m, status.purge);
}

/* Skips owners that may have lost writes, since they will fetch those again. */
static void look_at_all_below(struct replica_rig *rig)
{
    const struct dots *seen[REPLICA_HOSTS_MAX];
    unsigned owners = 0;
    if (!moves_rest(rig))
        return; /* a new replica stamps its first writes before it learns the floor */
    for (unsigned i = 0; i < rig->count; i++)
        if (rig->hosts[i].core != NULL && moves_counts(rig, i) && host_sure(&rig->hosts[i]))
            seen[owners++] = replica_seen(rig->hosts[i].core);
    check_below(rig->check, seen, owners);
}

void hosts_floor(struct replica_rig *rig)
{
    uint64_t before = rig->floor;
    for (unsigned i = 0; i < rig->count; i++) {
        struct replica_status status = {0};
        if (rig->hosts[i].core != NULL)
            replica_status(rig->hosts[i].core, &status);
        if (status.purge <= rig->floor)
            continue;
        world_mark(rig->world, "floor_rose");
        rig->floor = status.purge;
        check_floor(rig->check, status.purge);
    }
    if (rig->floor > before)
        look_at_all_below(rig);
}
