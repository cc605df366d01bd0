#include "cluster/state/cluster_seed.h"

#include "base/check.h"
#include "base/planted.h"
#include "cluster/state/cluster_private.h"

bool cluster_seed_lost(const struct cluster_state *s, uint64_t node)
{
    if (likely(cluster_generation(cluster_state_epoch(s)) == 0))
        return false;
    const struct cluster_member *m = cluster_state_member(s, node);
    return m != NULL && m->birth == 0 && m->lost_below != 0;
}

unsigned cluster_seed_count_lost(const struct cluster_state *s)
{
    unsigned lost = 0;
    for (unsigned i = 0; cluster_generation(cluster_state_epoch(s)) > 0 && i < s->member_count; i++)
        lost += cluster_seed_lost(s, s->members[i].id);
    return lost;
}

bool cluster_seed_survives(const struct cluster_state *s, const struct cluster_lost *named,
                           uint64_t node)
{
    const struct ring_member *m = ring_map_member(s->map, node);
    return m != NULL && m->state != RING_REMOVING && !cluster_lost_has(named, node) &&
           !cluster_seed_lost(s, node);
}

uint64_t cluster_seed_voter(const struct cluster_state *s, const struct cluster_lost *named)
{
    for (unsigned i = 0; i < s->member_count; i++)
        if (cluster_seed_survives(s, named, s->members[i].id))
            return s->members[i].id;
    return 0;
}

/* No command changes both the voters and a member. */
bool cluster_is_seed(const struct cluster_state *s)
{
    for (unsigned i = 0; s->voters_epoch == cluster_state_epoch(s) && i < s->member_count; i++)
        if (cluster_seed_lost(s, s->members[i].id))
            return ring_map_member(s->map, s->members[i].id)->epoch == s->voters_epoch;
    return false;
}

bool cluster_seed_make(struct cluster_state *s, const struct cluster_lost *named)
{
    uint64_t voter = cluster_seed_voter(s, named);
    unsigned survivors = 0;
    for (unsigned i = 0; i < s->member_count; i++)
        survivors += cluster_seed_survives(s, named, s->members[i].id);
    if (survivors == 0 || survivors == s->member_count || s->replica_last > UINT64_MAX / 2 ||
        cluster_state_epoch(s) > RING_EPOCH_MAX - CLUSTER_JUMP)
        return false;
    ring_map_jump(s->map, CLUSTER_JUMP);
    s->replica_last += PLANTED(rebuild_log_same_ids) ? 1 : CLUSTER_JUMP;
    if (!PLANTED(rebuild_log_same_ids))
        cluster_ids_skip(s, true);
    for (struct cluster_member *m = s->members; m < s->members + s->member_count; m++) {
        struct ring_member unchanged = *ring_map_member(s->map, m->id);
        if (cluster_seed_survives(s, named, m->id))
            continue;
        cluster_put_member(s, &unchanged); /* it gets the epoch */
        m->birth = 0;
        m->lost_below = s->replica_last;
    }
    s->voters = (struct ring_set){.count = 1, .list = {{s->replica_last, voter}}};
    s->voters_epoch = cluster_state_epoch(s);
    CHECK(cluster_is_seed(s));
    return true;
}
