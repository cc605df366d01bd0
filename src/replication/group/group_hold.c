/* A hold pauses a leader: it appends no new entries, and applies the existing ones. Its rows then
 * stay unchanged for all readers. The caller must release the hold soon. */
#include "base/status.h"
#include "group/quorum_private.h"

int group_hold(struct group *g, struct group_hold *h)
{
    /* Commands that waited for the previous hold must not wait for this one, too. */
    if (g->work->entry_count > 0)
        group_flush_entry(g);
    if (!group_settled(g))
        return ST_CLOSED;
    g->held = true;
    h->group = g->id;
    list_remove(&h->link);
    list_push_back(&g->of->holds, &h->link);
    groups_busy(g->of, g);
    return 0;
}

void group_release(struct group *g, struct group_hold *h)
{
    list_remove(&h->link);
    if (g == NULL || !g->held)
        return;
    g->held = false;
    groups_busy(g->of, g);
}

/* Returns 0 if the held group is quiescent, ST_AGAIN if not yet, and ST_CLOSED if the hold is
 * lost. */
static int still(const struct group *g, struct group_hold *h)
{
    struct raft_status status;
    if (!g->held || !group_settled(g))
        return ST_CLOSED;
    raft_status(g->raft, &status);
    if (g->applied != status.last_index || status.transferring)
        return ST_AGAIN;
    h->term = status.term;
    h->index = g->applied;
    return 0;
}

/* --- replicas of quorum keyspaces --- */

int quorum_hold(struct quorum *q, struct group_hold *h)
{
    if (quorum_replica(q) == NULL)
        return ST_CLOSED;
    h->group = quorum_place(q);
    list_remove(&h->link);
    list_push_back(&q->of->holds, &h->link);
    quorum_busy(q);
    return 0;
}

void quorum_deafen(struct quorum *q, bool deaf)
{
    q->deaf = deaf;
}

static int quorum_still(const struct groups *gs, uint32_t place)
{
    struct quorum *q = quorums_find(gs, place);
    const struct replica *r = q != NULL ? quorum_replica(q) : NULL;
    struct replica_status status;
    if (r == NULL || replica_silent(r) || quorum_moves(q))
        return ST_CLOSED;
    replica_status(r, &status);
    return !status.sure || status.recalls ? ST_CLOSED : status.open > 0 ? ST_AGAIN : 0;
}

void groups_holds_turn(struct groups *gs)
{
    struct list_head all;
    list_init(&all);
    list_splice_back(&all, &gs->holds);
    for (struct list_node *node; (node = list_pop_front(&all)) != NULL;) {
        struct group_hold *h = list_entry(node, struct group_hold, link);
        const struct group *g = groups_find(gs, h->group);
        int st = g != NULL ? still(g, h) : quorum_still(gs, h->group);
        if (st == ST_AGAIN)
            list_push_back(&gs->holds, &h->link);
        else
            h->still(h, st);
    }
}
