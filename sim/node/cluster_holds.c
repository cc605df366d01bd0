#include "sim/node/cluster_holds.h"

#include "base/check.h"
#include "group/group_private.h"
#include "node/timing.h"
#include "sim/node/cluster_app.h"

/* The limit as the manual states it. The server's constant is not used, so changing it fails
 * here. */
static uint64_t limit_us(struct cluster_host *h)
{
    uint32_t election_ms = timing_election_ms(h->node);
    if (election_ms > h->holds.election_ms)
        h->holds.election_ms = election_ms;
    return (uint64_t)h->holds.election_ms * 1000 / 3;
}

static void watch(struct cluster_host *h, unsigned place, uint64_t most_us)
{
    struct cluster_hold *hold = &h->holds.places[place];
    const struct group *g = groups_find(cluster_host_groups(h, place), place);
    if (g == NULL || !g->held || !group_leads(g) || g->work->entry_count == 0) {
        hold->since_us = 0;
        return;
    }
    struct raft_status status;
    uint64_t now_us = process_mono_us(h->p);
    raft_status(group_raft(g), &status);
    if (hold->since_us == 0 || hold->index != status.last_index) {
        *hold = (struct cluster_hold){.since_us = now_us, .index = status.last_index};
        world_mark(h->sim->world, "backup_held_write");
    }
    if (now_us - hold->since_us > most_us)
        world_fail(h->sim->world, "held",
                   "node %u has held a write to place %u for %" PRIu64 " us; the limit is %" PRIu64,
                   process_id(h->p), place, now_us - hold->since_us, most_us);
}

void cluster_holds_turn(struct cluster_host *h)
{
    if (!h->sim->backed_up)
        return;
    uint64_t most_us = limit_us(h);
    CHECK(h->node->places <= CLUSTER_HOLDS_PLACES);
    for (unsigned place = 0; place < h->node->places; place++)
        watch(h, place, most_us);
}

void cluster_holds_reported(struct cluster_host *h, uint64_t still_us)
{
    if (still_us > limit_us(h))
        world_fail(h->sim->world, "held",
                   "node %u reports that writes waited for %" PRIu64 " us; the limit is %" PRIu64,
                   process_id(h->p), still_us, limit_us(h));
}
