#include "replica/replay.h"

#include "base/planted.h"
#include "replica/replica_private.h"

void replay_init(struct replay *p, struct latest_pool *pool)
{
    *p = (struct replay){0};
    latest_init(&p->latest, pool);
}

void replay_done(struct replay *p)
{
    latest_clear(&p->latest);
    dots_free(&p->seen);
}

/* A state with `follows` may have more dots than the records before it: those of records that were
 * already superseded on arrival. An owner that lacks such a dot only needs the superseding record,
 * whose key is listed. */
void replay_state(struct replay *p, struct slice state)
{
    struct replica_kept kept = {0};
    p->lists = replica_state_look(state, &kept) == 0;
    if (!kept.follows || kept.id != p->id || p->seen.forgot || !dots_cover(&kept.seen, &p->seen))
        latest_clear(&p->latest);
    dots_free(&p->seen);
    p->seen = kept.seen;
    p->id = kept.id;
}

void replay_record(struct replay *p, const struct key *key, const struct record *record)
{
    if (version_check(record) != 0)
        return;
    if (p->lists && !(PLANTED(quorum_replay_no_deletes) && (record->flags & RECORD_TOMBSTONE)))
        latest_add(&p->latest, &p->seen, key, record);
    version_add(record, &p->seen);
}

/* The replica's state comes from the rows, which can be ahead of a log that has lost its tail. */
void replay_take(struct replica *r, struct replay *p)
{
    if (p->lists && p->id == r->id && !p->seen.forgot && dots_cover(&p->seen, &r->seen))
        latest_move(&r->latest, &p->latest);
    dots_merge(&r->seen, &p->seen);
    r->recall.needed |= !dots_whole(&p->seen);
}
