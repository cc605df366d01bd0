/* Schedules the comparisons of replicas (scrubs), and records their results. A shard compares one
 * partition at a time: each about every node->scrub_every_us, or soon on request. Quorum partitions
 * and Raft groups share one rotation. */
#include "group/quorum_private.h"
#include "node/metrics.h"

#define LOOK_US  500000  /* interval of checks for a partition that is due */
#define AGAIN_US 5000000 /* delay after an incomplete comparison */

static void set(uint64_t *to, uint64_t value)
{
    __atomic_store_n(to, value, __ATOMIC_RELEASE);
}

static struct node_part *part_of(const struct groups *gs, uint32_t partition)
{
    return &gs->shard->node->parts[partition];
}

/* The first comparison that finds a difference schedules another, to check the repaired replica. */
void groups_scrub_note(struct groups *gs, uint32_t partition, const struct scrub_found *found)
{
    struct node_part *part = part_of(gs, partition);
    bool before = metrics_read(&part->scrub_wrong) > 0, again = found->wrong > 0 && !found->stays;
    /* An absent replica may be the one that differed before. Then the earlier result and the
     * remaining tries stay. */
    if (found->wrong > 0 || found->all || !before) {
        set(&part->scrub_wanted, again && !before ? NODE_SCRUB_TRIES : 0);
        set(&part->scrub_wrong, found->wrong);
        set(&part->scrub_node, found->wrong_node);
    }
    set(&part->scrub_rows, found->rows);
    set(&part->scrub_ms, gs->shard->now_ms);
    set(&part->scrub_here, NODE_SCRUB_UNTOLD);
}

void groups_scrub_over(struct groups *gs, bool whole)
{
    gs->scrub_leads = false;
    gs->scrub_next_us = whole ? 0 : gs->shard->now_us + AGAIN_US;
    gs->scrub_look_us = 0;
    gs->scrub_more = whole;
}

/* --- choosing the next partition --- */

struct choice {
    uint32_t first, next; /* the lowest candidate, and the lowest after the last one compared */
    unsigned count;
};

static bool is_asked(const struct groups *gs, uint32_t place)
{
    return metrics_read(&part_of(gs, place)->scrub_wanted) != 0;
}

static void consider(const struct groups *gs, struct choice *c, uint32_t place)
{
    c->count++;
    c->first = place < c->first ? place : c->first;
    c->next = place > gs->scrub_group && place < c->next ? place : c->next;
}

/* Picks the next partition; with `asked`, only among requested ones. Returns false if there is
 * none. */
static bool choose(const struct groups *gs, bool asked, struct choice *c)
{
    uint32_t at = 0;
    *c = (struct choice){.first = UINT32_MAX, .next = UINT32_MAX};
    for (unsigned i = 0; i < gs->count; i++)
        if (gs->sorted[i]->leads && (!asked || is_asked(gs, gs->sorted[i]->id)) &&
            group_scrub_fits(gs->sorted[i]))
            consider(gs, c, gs->sorted[i]->id);
    for (struct quorum *q; (q = quorums_next(gs, &at)) != NULL;)
        if ((!asked || is_asked(gs, q->place)) && quorum_scrub_fits(q))
            consider(gs, c, q->place);
    c->next = c->next != UINT32_MAX ? c->next : c->first;
    return c->count > 0;
}

/* Marks the next partition as requested when its periodic comparison is due. */
static void ask_for_next(struct groups *gs)
{
    uint64_t every_us = metrics_read(&gs->shard->node->scrub_every_us), now_us = gs->shard->now_us;
    struct choice c;
    bool any = every_us > 0 && choose(gs, false, &c);
    if (!any || gs->scrub_asked_us == 0)
        gs->scrub_asked_us = now_us;
    if (!any || now_us < gs->scrub_asked_us + every_us / c.count)
        return;
    gs->scrub_asked_us = now_us;
    set(&part_of(gs, c.next)->scrub_wanted, NODE_SCRUB_TRIES);
}

/* The replica that differed may have been replaced, as when a damaged one heals. */
static void ask_after_moves(struct groups *gs)
{
    uint32_t at = 0;
    for (struct quorum *q; (q = quorums_next(gs, &at)) != NULL;) {
        struct node_part *part = part_of(gs, q->place);
        if (metrics_read(&part->scrub_wrong) > 0 && q->scrub_epoch != q->row.epoch &&
            quorum_scrub_fits(q))
            set(&part->scrub_wanted, NODE_SCRUB_TRIES);
    }
}

static void begin(struct groups *gs, uint32_t place)
{
    struct node_part *part = part_of(gs, place);
    struct group *g = groups_find(gs, place);
    set(&part->scrub_wanted, metrics_read(&part->scrub_wanted) - 1);
    if (g != NULL)
        group_scrub_begin(g);
    else
        quorum_scrub_begin(quorums_find(gs, place));
}

void groups_scrub_turn(struct groups *gs)
{
    uint64_t now_us = gs->shard->now_us;
    struct group *g = gs->scrub_leads ? groups_find(gs, gs->scrub_group) : NULL;
    struct choice c;
    if (g != NULL && now_us >= groups_scrub_due_us(gs))
        groups_busy(gs, g);
    if (now_us < gs->scrub_look_us)
        return;
    if (gs->scrub_leads && g == NULL && !quorum_scrub_leads(quorums_find(gs, gs->scrub_group)))
        groups_scrub_over(gs, false); /* the partition moved, so no result was reported */
    if (gs->scrub_leads || now_us < gs->scrub_next_us)
        return;
    gs->scrub_look_us = now_us + LOOK_US;
    gs->scrub_more = false;
    ask_for_next(gs);
    ask_after_moves(gs);
    if (choose(gs, true, &c))
        begin(gs, c.next);
}
