/* Decides whether a record on disk can be newer than an incoming one. Usually it can't, and the
 * incoming record replaces it without a read.
 *
 * Every record on disk came from a frozen table. The highest stamp so far is recorded at each
 * freeze, and the engine knows the last freeze that had a given key (engine_filter.h). For records
 * frozen before the start, the bound comes from the replica's saved state and the replay. */
#include <string.h>

#include "group/quorum_private.h"
#include "store/engine_filter.h"

/* A record on disk was either put before the state was saved, and is within `bound`, or was put
 * later and replayed. */
uint64_t quorum_frozen_before(const struct quorum *q, uint64_t bound, bool whole)
{
    const struct quorums *qs = q->of->quorums;
    if (bound == 0 || !whole)
        return qs->frozen;
    return bound > qs->replayed ? bound : qs->replayed;
}

/* After a start, the clock can be behind the stamps on disk. */
static uint64_t frozen_now(const struct quorums *qs)
{
    uint64_t last = qs->of->shard->quorum_clock.last;
    return last > qs->frozen ? last : qs->frozen;
}

void quorum_frozen_note(struct quorums *qs, uint64_t freezes)
{
    qs->frozen = frozen_now(qs);
    if (qs->frozen_count == QUORUM_FREEZES_MAX) /* drop the oldest entry: the next one covers it */
        memmove(qs->frozen_by, qs->frozen_by + 1, --qs->frozen_count * sizeof(qs->frozen_by[0]));
    qs->frozen_by[qs->frozen_count++] = (struct quorum_freeze){freezes, qs->frozen};
}

/* Returns an upper bound on the stamps of the first `freezes` frozen tables. */
static uint64_t frozen_by(const struct quorum *q, uint64_t freezes)
{
    const struct quorums *qs = q->of->quorums;
    if (freezes <= qs->began)
        return q->frozen;
    for (unsigned i = 0; i < qs->frozen_count; i++)
        if (freezes <= qs->frozen_by[i].freezes)
            return qs->frozen_by[i].stamp;
    return frozen_now(qs);
}

static uint64_t lower(uint64_t stamp, uint64_t most)
{
    return stamp < most ? stamp : most;
}

/* After a power cut the bounds come from the clock's reservation, which is in the future. Lowers
 * them once the real time is known. */
static void lower_all(struct quorum *q)
{
    struct quorums *qs = q->of->quorums;
    uint64_t most = quorum_before(q, quorum_shard(q)->now_us), place;
    size_t at = 0;
    void *found;
    if (most == 0)
        return;
    if (most < quorum_shard(q)->quorum_clock.last)
        most = quorum_shard(q)->quorum_clock.last;
    qs->frozen_known = true;
    qs->frozen = lower(qs->frozen, most);
    for (unsigned i = 0; i < qs->frozen_count; i++)
        qs->frozen_by[i].stamp = lower(qs->frozen_by[i].stamp, most);
    while (map64_next(qs->by_place, &at, &place, &found))
        ((struct quorum *)found)->frozen = lower(((struct quorum *)found)->frozen, most);
}

bool quorum_later(void *ctx, const struct key *key, uint64_t stamp)
{
    struct quorum *q = ctx;
    const struct quorums *qs = q->of->quorums;
    const struct engine *e = quorum_shard(q)->engine;
    if (engine_freezes(e) == qs->freezes && stamp > qs->frozen)
        return false; /* the common case */
    if (!qs->frozen_known)
        lower_all(q);
    struct key k = quorum_key(q, key);
    return stamp <= frozen_by(q, engine_filter_last(e, &k));
}
