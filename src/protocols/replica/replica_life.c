/* The incarnations (`life`) of a replica and of the other members.
 *
 * An incarnation ends when its replica may have lost acknowledged writes. Its messages no longer
 * count, whenever they arrive. New records get a new actor, so that no dot names two records.
 *
 * A start with an intact log resumes the actor. But an older copy of the data directory looks
 * intact, too, and would repeat dots that others ignore as known. So a resumed actor writes only
 * after all other owners have sent their dots, and none has a later dot of that actor. Otherwise
 * the first write takes a new actor. Taking one at every start would be simpler, but an actor that
 * has written stays in the clock (DOTS_ACTORS_MAX) and in each counter that it added to
 * (VERSION_PARTS_MAX). */
#include "base/planted.h"
#include "replica/replica_private.h"

#define LIFE_JUMP_MASK 0xffff
#define CONFIRM_US     500000 /* how long writes wait for reachable owners to confirm the actor */

bool replica_counts(const struct replica *r, unsigned owner, uint32_t life)
{
    return life != 0 && (life == r->owner[owner].life || PLANTED(quorum_old_life_counts));
}

/* Takes a new actor. The former actor's last counter is unknown, and a dot must never be reused. */
void replica_actor_begin(struct replica *r)
{
    uint64_t random = r->ops->random(r->ctx) >> (64 - DOTS_ACTOR_RANDOM_BITS);
    r->actor =
        r->id << DOTS_ACTOR_RANDOM_BITS | random | 2; /* never 0, nor the actor of Raft groups */
    r->count = 0;
    r->resumed = false;
}

bool replica_actor_check(struct replica *r, struct replica_owner *owner, const struct dots *theirs)
{
    if (!r->resumed)
        return true;
    owner->confirms = dots_highest(theirs, r->actor) <= r->count;
    if (!owner->confirms)
        replica_life_begin(r, true, r->ops->stamp(r->ctx));
    return owner->confirms;
}

/* The other owners that have not confirmed the resumed actor, a bit each. */
static uint32_t unconfirmed(const struct replica *r)
{
    uint32_t owners = 0;
    for (unsigned i = 0; i < r->slots; i++)
        if (i != r->self && r->owner[i].id != 0 && !r->owner[i].confirms)
            owners |= 1u << i;
    return owners;
}

bool replica_actor_waits(struct replica *r)
{
    /* An actor that has never written costs nothing to replace. */
    uint32_t owners = r->resumed && r->count > 0 ? unconfirmed(r) : 0;
    if (owners == 0)
        return false;
    for (unsigned i = 0; i < r->slots; i++)
        if ((owners >> i & 1) != 0 && !replica_there(r, i))
            return false;
    uint64_t now_us = r->ops->now_us(r->ctx);
    if (r->confirm_us == 0) {
        r->confirm_us = now_us + CONFIRM_US;
        catchup_ask(r);
    }
    return now_us < r->confirm_us;
}

struct dot replica_next_dot(struct replica *r)
{
    if (r->resumed && unconfirmed(r) != 0) {
        replica_actor_begin(r);
        /* a restart before the save resumes the former actor, which is safe too */
        r->unkept = true;
    }
    r->resumed = false;
    return (struct dot){r->actor, r->count + 1};
}

/* Adopts a member's new incarnation, and discards what the former one reported. */
void replica_life_adopt(struct replica *r, struct replica_owner *owner, uint32_t life)
{
    owner->life = life;
    owner->doubtful = false; /* its own messages report a doubt */
    dots_free(&owner->heard);
    dots_free(&owner->kept);
    owner->known = false;
    if (r->telling.len > 0) { /* the new incarnation must get current dots, not these older ones */
        buffer_clear(&r->telling);
        r->told_us = 0;
    }
    members_unmark(r);
}

/* Begins a new incarnation, because writes of the previous one may be lost. */
void replica_life_begin(struct replica *r, bool doubtful, uint64_t lost_to)
{
    if (r->actor == 0 || !PLANTED(quorum_actor_reused))
        replica_actor_begin(r);
    r->resumed = false;
    /* After losing its log's tail or being restored from an older copy, a replica does not know its
     * last incarnation number. A random jump avoids reusing one. */
    r->life += doubtful ? 1 + (r->actor >> 8 & LIFE_JUMP_MASK) : 1;
    /* An earlier doubt remains: it had not ended when the log lost its tail. */
    r->lost_to = r->doubtful && r->lost_to > lost_to ? r->lost_to : lost_to;
    r->doubtful = (r->doubtful || doubtful) && !PLANTED(quorum_doubtful_reads);
    for (unsigned i = 0; i < r->slots; i++)
        r->owner[i].caught = CAUGHT_NOT;
    replica_life_adopt(r, &r->owner[r->self], r->life);
    r->owner[r->self].doubt_us = r->ops->now_us(r->ctx);
    buffer_clear(&r->known);
    list_foreach (node, &r->looks) /* the local results of pending reads no longer count */
        list_entry(node, struct replica_look, link)->sure = false;
    r->silent = true;
    scrub_end(r);
    replica_state_keep(r);
}

bool replica_outdated(const struct replica *r)
{
    return r->outdated;
}

bool replica_silent(const struct replica *r)
{
    return r->silent;
}

void replica_begin(struct replica *r)
{
    r->silent = false;
}
