/* Notes are kept in two maps. New ones go into the first. When the second is gone, the first takes
 * its place, and goes too once the log as of that moment is applied. */
#include "group/group_weight.h"

#include "base/status.h"
#include "group/group_private.h"

#define EDITS_GROWTH_PART 64 /* edits count as one until they weigh so much more than the first */
/* Their sum in one entry. A member that is rolled back copies the string for each of them. */
#define EDITS_WEIGHT_MAX (UINT64_C(2) << 30)

int group_propose_weighed(struct group *g, struct group_proposal *p, struct slice command,
                          uint64_t weight_bytes, uint64_t edits)
{
    const struct group_work *w = g->work;
    bool repeats =
        unlikely(edits != 0) && edits == w->entry_edits && w->entry_edits_count == w->entry_count &&
        weight_bytes * w->entry_count < EDITS_WEIGHT_MAX &&
        weight_bytes <= w->entry_edits_weight + w->entry_edits_weight / EDITS_GROWTH_PART;
    if (g->leads && w->entry_count > 0 && weight_bytes > 0 && !repeats &&
        w->entry_weight + weight_bytes > GROUP_ENTRY_WEIGHT_SOFT) {
        group_flush_entry(g);
        if (w->entry_count > 0) /* the group is held */
            return ST_AGAIN;
    }
    int st = group_propose(g, p, command);
    if (st != 0)
        return st;
    g->work->entry_edits_count = g->work->entry_count;
    if (repeats && g->work->entry_count > 1) /* else it has begun a new entry */
        return 0;
    g->work->entry_weight += weight_bytes;
    g->work->entry_edits = edits;
    g->work->entry_edits_weight = weight_bytes;
    return 0;
}

/* --- notes: floor in the high half of the map's value, added in the low half --- */

static uint64_t note_of(const struct map64 *notes, uint64_t hash)
{
    return notes != NULL ? (uintptr_t)map64_get(notes, hash) : 0;
}

static uint64_t note_join(uint64_t note, uint64_t floor, uint64_t added)
{
    floor = floor > note >> 32 ? floor : note >> 32;
    added += note & UINT32_MAX;
    CHECK(floor <= UINT32_MAX);
    return floor << 32 | (added < UINT32_MAX ? added : UINT32_MAX);
}

void group_note_growth(struct group *g, uint64_t hash, uint64_t floor, uint64_t added)
{
    struct group_growth *n = &group_awake(g)->growth;
    CHECK(floor + added > 0);
    if (n->young == NULL)
        n->young = map64_create(hash);
    uintptr_t note = note_join(note_of(n->young, hash), floor, added);
    map64_put(n->young, hash, (void *)note); /* NOLINT(performance-no-int-to-ptr) */
}

bool group_knows_growth(const struct group *g)
{
    return g->leads && g->applied_term == raft_term(g->raft);
}

uint64_t group_grown_bytes(const struct group *g, uint64_t hash, uint64_t bytes)
{
    uint64_t old = note_of(g->work->growth.old, hash);
    uint64_t note = note_join(note_of(g->work->growth.young, hash), old >> 32, old & UINT32_MAX);
    return (bytes > note >> 32 ? bytes : note >> 32) + (note & UINT32_MAX);
}

void group_growth_pass(struct group *g)
{
    struct group_growth *n = &g->work->growth;
    struct raft_status status;
    if (!g->leads) {
        group_growth_end(g);
        return;
    }
    if (n->old != NULL && g->applied < n->old_index)
        return;
    map64_free(n->old);
    n->old = NULL;
    if (g->work->entry_count > 0) /* its index is not known yet */
        return;
    raft_status(g->raft, &status);
    *n = (struct group_growth){.old = n->young, .old_index = status.last_index};
    if (g->applied >= n->old_index)
        group_growth_end(g);
}

void group_growth_end(struct group *g)
{
    struct group_growth *n = &g->work->growth;
    if (!group_grows(g))
        return;
    map64_free(n->young);
    map64_free(n->old);
    *n = (struct group_growth){0};
}
