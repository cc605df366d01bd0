/* Which requests can be served while replicas are in doubt. After a power cut a replica may lack
 * writes that it acknowledged, until it has caught up (replica_sure()). Each message says whether
 * its sender is in doubt, so coordinators don't wait for answers that can't come. */
#include "replica/replica_private.h"

#define PATIENCE_US 1000000 /* how long to wait for replicas in doubt to catch up */

void doubt_heard(struct replica *r, struct replica_owner *owner, bool doubtful)
{
    if (doubtful && !owner->doubtful)
        owner->doubt_us = r->ops->now_us(r->ctx);
    owner->doubtful = doubtful;
}

uint64_t doubt_lost_to(const struct replica *r)
{
    uint64_t moves = r->flushed.to != 0 ? r->flushed.most : 0;
    uint64_t lost = replica_sure(r) ? 0 : r->lost_to;
    if (lost != 0 && r->ops->before != NULL) {
        uint64_t before = r->ops->before(r->ctx, r->begun_us);
        if (before == 0)
            return UINT64_MAX;
        lost = before < lost ? before : lost;
    }
    return lost > moves ? lost : moves;
}

static unsigned size_of(uint32_t set)
{
    return (unsigned)__builtin_popcount(set);
}

static uint32_t gone(const struct replica *r)
{
    uint32_t members = 0;
    for (unsigned i = 0; i < r->slots && r->ops->gone != NULL; i++)
        if (i != r->self && r->owner[i].id != 0 && r->ops->gone(r->ctx, r->owner[i].id))
            members |= 1u << i;
    return members;
}

/* As in replica_sure(), a doubt ends by catching up with enough sure owners, or with all owners. */
bool doubt_ends(const struct replica *r, uint32_t there, uint32_t sure, unsigned need,
                uint64_t since_us)
{
    if (!replica_enough(r, there, need) || r->ops->now_us(r->ctx) >= since_us + PATIENCE_US)
        return false;
    uint32_t away = ~(there | gone(r));
    for (unsigned s = 0; s < 2; s++) {
        uint32_t set = r->counts[s];
        unsigned majority = size_of(set) / 2 + 1;
        if ((set & away) != 0 && size_of(sure & set) < size_of(set) - majority + 1)
            return false;
    }
    return true;
}

enum replica_hope replica_hope(const struct replica *r, unsigned need,
                               struct replica_reach *ret_reach)
{
    uint32_t there = 0, sure = 0;
    uint64_t since_us = 0;
    for (unsigned i = 0; i < r->slots; i++) {
        const struct replica_owner *owner = &r->owner[i];
        if (owner->id == 0 || !replica_there(r, i))
            continue;
        bool doubtful = i == r->self ? !replica_answers(r) : owner->doubtful;
        there |= 1u << i;
        sure |= (uint32_t)!doubtful << i;
        if (doubtful && owner->doubt_us > since_us)
            since_us = owner->doubt_us;
    }
    bool reached = members_reach(r, sure, need, ret_reach);
    ret_reach->doubt = there != sure;
    if (reached)
        return REPLICA_NOW;
    return doubt_ends(r, there, sure, need, since_us) ? REPLICA_SOON : REPLICA_WAITS;
}
