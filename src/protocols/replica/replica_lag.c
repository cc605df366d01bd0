/* Replication lag as this replica knows it: for status output, and to choose an up-to-date
 * replica. */
#include "base/planted.h"
#include "replica/replica_private.h"

#define NEWS_US 20000 /* minimum interval between requests for the other owners' dots */

/* Whether writes that the owner announced are overdue here. */
static bool is_late(const struct replica *r, const struct replica_owner *owner)
{
    return owner->told.count > 0 && r->ops->now_us(r->ctx) >= owner->told_us + MISSED_US &&
           !dots_cover(&r->seen, &owner->told);
}

bool replica_lacks(const struct replica *r)
{
    if (!replica_answers(r))
        return true;
    for (unsigned i = 0; i < r->slots; i++)
        if (is_late(r, &r->owner[i]))
            return true;
    return false;
}

bool replica_was_level(const struct replica *r)
{
    uint32_t level = 1u << r->self;
    for (unsigned i = 0; i < r->slots; i++)
        level |= (uint32_t)(r->owner[i].even_us != 0) << i;
    return replica_enough(r, level, REPLICA_MAJORITY);
}

/* Returns the latest time up to which this replica has all of the owner's writes; 0: none. */
static uint64_t even_us(const struct replica *r, const struct replica_owner *owner)
{
    bool come = owner->told.count > 0 && dots_cover(&r->seen, &owner->told);
    return come ? owner->told_us : owner->even_us;
}

uint64_t replica_behind_us(const struct replica *r)
{
    uint64_t behind_us = 0, now_us = r->ops->now_us(r->ctx);
    for (unsigned i = 0; i < r->slots; i++) {
        if (i == r->self || r->owner[i].id == 0)
            continue;
        uint64_t since_us = even_us(r, &r->owner[i]);
        if (since_us == 0 || !replica_sure(r))
            return UINT64_MAX;
        behind_us = now_us - since_us > behind_us ? now_us - since_us : behind_us;
    }
    return behind_us;
}

bool replica_ask_news(struct replica *r)
{
    uint64_t now_us = r->ops->now_us(r->ctx);
    for (unsigned i = 0; i < r->slots; i++)
        if (r->owner[i].id != 0 && !replica_there(r, i))
            return false;
    if (r->silent || replica_is_behind(r) || !replica_sure(r))
        return false;
    if (now_us >= r->news_us + NEWS_US) {
        r->news_us = now_us;
        catchup_ask(r);
    }
    return true;
}

/* Counts overdue writes. The owners announce nearly the same ones, so this takes the maximum. */
static uint64_t missing_here(const struct replica *r)
{
    uint64_t most = 0;
    for (unsigned i = 0; i < r->slots; i++) {
        uint64_t missing = is_late(r, &r->owner[i]) ? dots_missing(&r->seen, &r->owner[i].told) : 0;
        most = missing > most ? missing : most;
    }
    return most;
}

uint64_t replica_missing(const struct replica *r, uint64_t id)
{
    int i = replica_owner_of(r, id);
    if (i >= 0 && (unsigned)i == r->self)
        return missing_here(r);
    return i < 0 || !r->owner[i].known ? REPLICA_MISSING_UNKNOWN
                                       : dots_missing(&r->owner[i].heard, &r->seen);
}

bool replica_known(const struct replica *r, uint64_t id, const struct record *record)
{
    int i = replica_owner_of(r, id);
    return i >= 0 && version_known(record, (unsigned)i == r->self ? &r->seen : &r->owner[i].heard);
}

bool replica_holds(const struct replica *r, uint64_t id, const struct record *record)
{
    int i = replica_owner_of(r, id);
    return replica_known(r, id, record) &&
           ((unsigned)i == r->self || dots_cover(&r->seen, &r->owner[i].heard));
}
