#include "run/cluster/busy_home.h"

#include <time.h>

#include "cluster/view/cluster_view.h"
#include "group/groups.h"
#include "net/os.h"
#include "node/node.h"
#include "node/shard.h"
#include "ring/slot.h"
#include "store/engine_keyspaces.h"

void busy_home_window(struct busy_home *b, uint64_t now_us, uint64_t cpu_us, uint32_t keyspace)
{
    bool busy = (cpu_us - b->cpu_us) * 100 >= (now_us - b->at_us) * BUSY_HOME_PERCENT;
    uint32_t candidate = busy ? keyspace : 0;
    b->windows = candidate == b->candidate ? b->windows + 1 : 1;
    b->candidate = candidate;
    b->at_us = now_us;
    b->cpu_us = cpu_us;
    if (candidate != 0 && b->windows >= BUSY_HOME_WINDOWS) {
        b->keyspace = candidate;
        b->until_us = now_us + BUSY_HOME_SHOWN_US;
    } else if (now_us >= b->until_us) {
        b->keyspace = 0;
    }
}

/* Returns the group that read and wrote more than half of the shard's rows, or NULL. It also needs
 * a row for every second command of the shard's clients, which may all go to other shards. */
static const struct group *busiest(struct groups *gs, uint64_t commands)
{
    struct group *g, *best = NULL;
    uint64_t all = 0, most = 0;
    for (uint32_t at = 0; (g = groups_next(gs, &at)) != NULL;) {
        uint64_t rows = group_take_rows_used(g);
        all += rows;
        if (rows > most) {
            most = rows;
            best = g;
        }
    }
    return 2 * most > all && 2 * most > commands ? best : NULL;
}

/* Returns the id of the largest keyspace whose home this is, or 0. */
static uint32_t keyspace_at(const struct shard *s, unsigned place)
{
    unsigned count;
    const struct cluster_keyspace *all = cluster_state_keyspaces(s->view->state, &count);
    uint64_t most = 0;
    uint32_t id = 0;
    for (const struct cluster_keyspace *k = all; k < all + count; k++) {
        if (k->home == SLOT_NO_HOME ||
            slot_place(k->layer, slot_home_partition(k->home), s->node->partitions) != place)
            continue;
        uint64_t bytes = engine_keyspace_bytes(s->engine, k->incarnation);
        if (bytes > most) {
            most = bytes;
            id = k->id;
        }
    }
    return id;
}

void busy_home_look(struct busy_home *b, struct shard *s)
{
    struct groups *gs = s->node->groups[s->id];
    if (s->now_us < b->at_us + BUSY_HOME_WINDOW_US || gs == NULL ||
        !cluster_view_clustered(s->view) || s->view->state == NULL)
        return;
    uint64_t commands = s->node->metrics[s->id].commands_processed; /* RESETSTAT lowers it */
    const struct group *g = busiest(gs, commands - (commands >= b->commands ? b->commands : 0));
    b->commands = commands;
    busy_home_window(b, s->now_us, os_clock_us(CLOCK_THREAD_CPUTIME_ID),
                     g != NULL ? keyspace_at(s, group_id(g)) : 0);
}
