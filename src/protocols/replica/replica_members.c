/* The members of a partition, also while it moves to other nodes.
 *
 * During a move the map row names two sets of replicas. The replicas of both are MEMBERS: they get
 * all writes, and catch up with one another as usual. The stage decides which set COUNTS for
 * writes, reads, read repair and the end of doubts:
 *
 *   settled, write both   the owners
 *   read new              both sets; each must satisfy the request's `need`
 *   cleanup               the new set, which the row now calls owners
 *
 * So a new replica needs no export: it starts empty and catches up.
 *
 * Each stage has an EPOCH. An incoming record is stored whatever its sender's epoch. But a replica
 * does not answer requests from an older epoch, and an answer counts only if both sides have the
 * same epoch. Pending requests are resent when the epoch changes.
 *
 * A stage may end when all reachable members have announced their dots in its epoch, and the new
 * set has all of these writes. By then the members refuse requests from the previous stage. So the
 * announced dots include every write that the previous stage acknowledged, and no more can follow:
 *
 *   after write both   the new replicas have the owners' data, so no request waits for them
 *   after read new     the new set has all writes that only the old set acknowledged
 *   after cleanup      it also has the writes that only a leaving replica had, so that replica
 *                      can be destroyed. A leaving replica begins no requests, and announces
 *                      its dots once its pending requests have ended
 *
 * Each stage also waits for every leaving replica, reachable or not. A replica that is cut off
 * keeps answering requests that need less than a majority, by its old map row. As long as it counts
 * for the others, too, a read and a write with R + W > N have a replica in common. A replica that
 * stays counts in both sets, so it is not waited for.
 *
 * If the new set is unreachable while both sets count, the move goes back a stage. A node that the
 * cluster considers dead is not waited for.
 *
 * Not guaranteed: with fsync everysec, a majority of the old set that loses power during a stage
 * change can forget to refuse older requests. A node that is removed while it is only cut off keeps
 * answering requests that need less than a majority. */
#include <string.h>

#include "base/check.h"
#include "base/planted.h"
#include "replica/replica_private.h"

_Static_assert(MEMBERS_MAX <= 32, "a bit each");

#define MARKS_US 10000000 /* after this time, members must announce their dots again */

static unsigned size_of(uint32_t set)
{
    return (unsigned)__builtin_popcount(set);
}

/* --- quorum sizes --- */

static unsigned needed(uint32_t set, unsigned need)
{
    unsigned size = size_of(set), least = need & REPLICA_ALL;
    if ((need & REPLICA_MAJORITY) != 0 && least < size / 2 + 1)
        least = size / 2 + 1;
    return least < size ? least : size;
}

unsigned replica_need_both(unsigned a, unsigned b)
{
    unsigned x = a & REPLICA_ALL, y = b & REPLICA_ALL;
    return (x > y ? x : y) | ((a | b) & REPLICA_MAJORITY);
}

bool replica_enough(const struct replica *r, uint32_t members, unsigned need)
{
    for (unsigned s = 0; s < 2; s++)
        if (size_of(members & r->counts[s]) < needed(r->counts[s], need))
            return false;
    return true;
}

unsigned replica_has(const struct replica *r, uint32_t members)
{
    unsigned has = size_of(members & r->counts[0]), other = size_of(members & r->counts[1]);
    return r->counts[1] != 0 && other < has ? other : has;
}

bool replica_suffices(const struct replica *r, unsigned need)
{
    return replica_settled(r) && !replica_is_behind(r) && replica_enough(r, 1u << r->self, need);
}

bool members_reach(const struct replica *r, uint32_t members, unsigned need,
                   struct replica_reach *ret_reach)
{
    unsigned worst = !replica_enough(r, members, need) &&
                     size_of(members & r->counts[0]) >= needed(r->counts[0], need);
    *ret_reach = (struct replica_reach){.there = size_of(members & r->counts[worst]),
                                        .owners = size_of(r->counts[worst]),
                                        .needed = needed(r->counts[worst], need)};
    return replica_enough(r, members, need);
}

bool replica_reach(const struct replica *r, unsigned need, struct replica_reach *ret_reach)
{
    uint32_t there = 0;
    for (unsigned i = 0; i < r->slots; i++)
        there |= (uint32_t)(r->owner[i].id != 0 && replica_there(r, i)) << i;
    return members_reach(r, there, need, ret_reach);
}

static bool is_gone(const struct replica *r, unsigned i)
{
    return i != r->self && r->ops->gone != NULL && r->ops->gone(r->ctx, r->owner[i].id);
}

bool replica_is_behind(const struct replica *r)
{
    return r->behind || (unlikely(r->unaware) && r->ops->space != NULL &&
                         r->ops->space(r->ctx, r->space) == REPLICA_SPACE_NEW);
}

/* Whether no write that this replica acknowledged can be missing here. In each set it must have
 * caught up with enough sure owners to overlap every majority, or with all remaining owners. The
 * latter is not enough if all of them have lost everything. */
bool replica_sure(const struct replica *r)
{
    uint32_t sure = 0, any = 1u << r->self, had = r->fresh ? 0 : any;
    if (!r->doubtful)
        return true;
    for (unsigned i = 0; i < r->slots; i++) {
        uint8_t caught = r->owner[i].caught;
        bool early = PLANTED(quorum_doubt_ends_early) && caught != CAUGHT_NOT;
        sure |= (uint32_t)(caught == CAUGHT_SURE || early) << i;
        any |= (uint32_t)(caught != CAUGHT_NOT || is_gone(r, i)) << i;
        had |= (uint32_t)(caught >= CAUGHT_DOUBTFUL) << i;
    }
    for (unsigned s = 0; s < 2; s++) {
        uint32_t set = r->counts[s];
        unsigned majority = size_of(set) / 2 + 1;
        if (size_of(sure & set) < size_of(set) - majority + 1 && ((set & ~any) != 0 || had == 0))
            return false;
    }
    return true;
}

bool replica_answers(const struct replica *r)
{
    return r->flushed.to == 0 && replica_sure(r);
}

bool replica_blank(const struct replica *r)
{
    uint32_t set = r->counts[0] | r->counts[1];
    for (unsigned i = 0; i < r->slots; i++)
        if ((set >> i & 1) != 0 && i != r->self && r->owner[i].caught != CAUGHT_EMPTY &&
            !is_gone(r, i))
            return false;
    return r->doubtful && r->fresh;
}

/* --- the member slots --- */

static uint32_t bits_of(const struct replica *r, const struct ring_set *set)
{
    uint32_t bits = 0;
    for (unsigned i = 0; i < set->count; i++)
        bits |= 1u << replica_owner_of(r, set->list[i].id);
    return bits;
}

static bool is_in(const struct ring_set *set, uint64_t id)
{
    for (unsigned i = 0; i < set->count; i++)
        if (set->list[i].id == id)
            return true;
    return false;
}

static void slot_free(struct replica *r, unsigned i)
{
    take_forget(r, i);
    catchup_forget(r, i);
    give_forget(r, i);
    dots_free(&r->owner[i].told);
    dots_free(&r->owner[i].heard);
    dots_free(&r->owner[i].kept);
    dots_free(&r->owner[i].said);
    r->owner[i] = (struct replica_owner){0};
}

static void slots_add(struct replica *r, const struct ring_set *set)
{
    for (unsigned n = 0; n < set->count; n++) {
        unsigned i = 0;
        if (replica_owner_of(r, set->list[n].id) >= 0)
            continue;
        while (r->owner[i].id != 0)
            i++;
        CHECK(i < MEMBERS_MAX);
        r->owner[i].id = set->list[n].id;
        r->slots = i < r->slots ? r->slots : i + 1;
    }
}

/* `known` lists incarnations in this order, which is equal at all replicas with the same epoch. */
static void order_by_id(struct replica *r)
{
    r->members = 0;
    for (unsigned i = 0; i < r->slots; i++) {
        if (r->owner[i].id == 0)
            continue;
        unsigned at = r->members++;
        for (; at > 0 && r->owner[r->order[at - 1]].id > r->owner[i].id; at--)
            r->order[at] = r->order[at - 1];
        r->order[at] = (uint8_t)i;
    }
}

void members_set(struct replica *r, const struct ring_row *row)
{
    for (unsigned i = 0; i < r->slots; i++)
        if (r->owner[i].id != 0 && !is_in(&row->owners, r->owner[i].id) &&
            !is_in(&row->other, r->owner[i].id))
            slot_free(r, i);
    slots_add(r, &row->owners);
    slots_add(r, &row->other);
    order_by_id(r);
    uint32_t owners = bits_of(r, &row->owners), other = bits_of(r, &row->other);
    bool both = row->stage == RING_READ_NEW && !PLANTED(quorum_move_counts_old);
    r->stage = row->stage;
    r->counts[0] = owners;
    r->counts[1] = both ? other : 0;
    r->to = row->stage == RING_CLEANUP ? owners : other;
    r->from = row->stage == RING_CLEANUP ? other : owners;
    members_unmark(r);
    buffer_clear(&r->known);
    int self = replica_owner_of(r, r->id);
    CHECK(self >= 0);
    r->self = (unsigned)self;
}

/* Whether the move has ended in its first stage, and none of the owners is left. Only a rebuild
 * does that. */
static bool inherits(const struct replica *r, const struct ring_row *row)
{
    for (unsigned i = 0; i < r->slots; i++)
        if ((r->from >> i & 1) != 0 && is_in(&row->owners, r->owner[i].id))
            return false;
    return r->stage == RING_WRITE_BOTH && row->stage == RING_SETTLED;
}

void replica_members(struct replica *r, uint64_t epoch, const struct ring_row *row)
{
    if (epoch < r->epoch || (epoch == r->epoch && !r->behind))
        return;
    bool heir = inherits(r, row); /* what the move's targets have is all that is left */
    r->epoch = epoch;
    r->behind = false;
    members_set(r, row);
    if (heir) {
        r->fresh = false;
        r->doubtful = !replica_sure(r);
    }
    r->hurry_us = r->ops->now_us(r->ctx) + HURRY_US;
    r->told_us = 0;
    buffer_clear(&r->telling);
    floor_members(r);
    scrub_end(r);
    replica_state_keep(r); /* save the epoch before other owners see it in use */
    opens_members(r);
    looks_members(r);
}

bool replica_leaves(const struct replica *r)
{
    return r->stage == RING_CLEANUP && (r->counts[0] >> r->self & 1) == 0;
}

uint64_t replica_resend_us(const struct replica *r, uint64_t now_us)
{
    return now_us < r->hurry_us ? HURRY_RESEND_US : REPLICA_RESEND_US;
}

/* --- the next stage --- */

void members_unmark(struct replica *r)
{
    for (unsigned i = 0; i < r->slots; i++) {
        r->owner[i].marked = false;
        dots_free(&r->owner[i].said);
    }
    dots_free(&r->marks);
    r->marks_count = 0;
    r->tells_again = false;
}

void members_told(struct replica *r, unsigned i, bool sure, const struct dots *seen)
{
    struct replica_owner *owner = &r->owner[i];
    uint64_t now_us = r->ops->now_us(r->ctx);
    if (r->stage == RING_SETTLED || !sure)
        return;
    /* Marks expire: a restart may lose a dot that was overwritten before another owner saw it. */
    if (r->marks_count > 0 && now_us >= r->marks_us + MARKS_US)
        members_unmark(r);
    if (r->marks_count == 0)
        r->marks_us = now_us;
    if (!owner->marked) {
        owner->marked = true;
        r->marks_count++;
        r->tells_again |= i != r->self;
        dots_merge(&r->marks, seen);
    }
    dots_copy(&owner->said, seen);
}

/* Whether the owner has announced that it has all dots of r->marks. */
static bool is_level(const struct replica *r, const struct replica_owner *owner)
{
    return owner->marked && dots_cover(&owner->said, &r->marks);
}

bool members_wait(const struct replica *r)
{
    return r->tells_again || (!is_level(r, &r->owner[r->self]) && dots_cover(&r->seen, &r->marks));
}

static bool is_majority(uint32_t members, uint32_t set)
{
    return 2 * size_of(members & set) > size_of(set);
}

bool replica_may_step(const struct replica *r, enum ring_stage *ret_next)
{
    uint32_t there = 0, gone = 0, marked = 0, level = 0, all = r->from | r->to;
    if (r->stage == RING_SETTLED || r->silent || replica_is_behind(r))
        return false;
    for (unsigned i = 0; i < r->slots; i++) {
        const struct replica_owner *owner = &r->owner[i];
        if (owner->id == 0)
            continue;
        gone |= (uint32_t)is_gone(r, i) << i;
        there |= (uint32_t)replica_there(r, i) << i;
        marked |= (uint32_t)owner->marked << i;
        level |= (uint32_t)is_level(r, owner) << i;
    }
    there &= ~gone;
    uint32_t come = r->to & ~r->from, leave = r->from & ~r->to;
    if (r->stage == RING_READ_NEW && (!is_majority(there, r->to) || (come & gone) != 0)) {
        *ret_next = RING_WRITE_BOTH;
        return true;
    }
    bool told = (there & ~marked) == 0 && (there & r->to & ~level) == 0;
    bool to = is_majority(level & there, r->to) || (r->to & ~gone & ~level) == 0;
    bool from = is_majority(marked, r->from) || (r->from & ~gone & ~marked) == 0;
    bool leavers_told = (leave & ~gone & ~marked) == 0 ||
                        (PLANTED(quorum_leaver_unheard) && r->stage != RING_CLEANUP);
    if (!told || !to || !leavers_told || (there & all) == 0)
        return false;
    if (r->stage == RING_CLEANUP) {
        *ret_next = RING_SETTLED;
        return true;
    }
    *ret_next = r->stage == RING_WRITE_BOTH ? RING_READ_NEW : RING_CLEANUP;
    return from && (come & ~level) == 0;
}
