/* A node returns, and its cluster may have gone on without it. There are three cases:
 *
 * 1. It was removed. It leads nothing, votes for nobody, and serves no other node's commands.
 *
 * 2. It is a copy from when it was a group's only voter, which needs nobody to be elected. So such
 *    a replica of a partition waits while the node starts, and stops when a row shows that it is
 *    outdated (cluster/view/cluster_outdated.h). That of the cluster log has every committed entry,
 *    so it stops when any peer has a newer state.
 *    A founder's copy knows no peer. With accept-moved-data it listens first, and otherwise it
 *    serves until a peer finds it. A copy from before the founding founds the same cluster again.
 *
 * 3. Its partitions were given up. It may have the only copy, so it destroys no replica until a
 *    snapshot has them all. A node that is stopped before that snapshot ends may lose them. */
#include "base/planted.h"
#include "base/status.h"
#include "cluster/driver/cluster_inner.h"
#include "cluster/view/cluster_outdated.h"

#define LISTEN_US       10000000 /* peers dial a silent member at least every 7.5 s */
#define ADMIT_US        1000000  /* for a peer to show that it has a state of its own */
#define SAVE_AGAIN_US   1000000  /* while another snapshot is under way */
#define SAVE_FAILURE_US 30000000

static bool is_founder(const struct cluster_state *s)
{
    uint64_t epoch;
    return cluster_state_voters(s, &epoch)->count <= 1;
}

bool cluster_return_log_behind(const struct cluster *c)
{
    const struct group *g = cluster_group(c);
    uint64_t epoch = c->heard_epoch > c->newest_epoch ? c->heard_epoch : c->newest_epoch;
    return g != NULL && group_always_alone(g) && cluster_outdated_epoch(c->log_epoch, epoch) &&
           !PLANTED(outdated_log_leads);
}

/* Whether the node has stopped the log, and lacks the rows that would show what else is outdated.
 */
static bool awaits_state(const struct cluster *c, const struct cluster_view *view)
{
    struct group_status status = {0};
    if (!is_founder(view->state) || cluster_group(c) == NULL ||
        !cluster_outdated_epoch(cluster_state_epoch(view->state), c->heard_epoch))
        return false;
    group_status(cluster_group(c), &status);
    return status.state != GROUP_RUNNING;
}

unsigned cluster_return_gate(const struct cluster *c, const struct cluster_view *view)
{
    if ((view->removed && !PLANTED(removed_node_goes_on)) || awaits_state(c, view))
        return GROUPS_GATE_SHUT;
    if (c->returned.listens && is_founder(view->state))
        return GROUPS_GATE_SOLE | GROUPS_GATE_SOLE_LOG;
    return view->trust == CLUSTER_STARTING || cluster_return_log_behind(c) ? GROUPS_GATE_SOLE : 0;
}

static void judge_log(struct cluster *c)
{
    struct group_status status;
    struct group *g = cluster_group(c);
    if (likely(!cluster_return_log_behind(c)))
        return;
    group_status(g, &status);
    if (status.raft.applied == status.raft.last_index || group_settled(g))
        group_outdated(g);
}

/* To a founder's copy, the real members look like nodes that want to join. */
bool cluster_return_admits(struct cluster *c)
{
    if (c->returned.admits_us == 0)
        c->returned.admits_us = c->shard->now_us + ADMIT_US;
    return !c->view->said_removed &&
           (c->origin != CLUSTER_RESTARTED || !group_always_alone(cluster_group(c)) ||
            c->shard->now_us >= c->returned.admits_us);
}

static void listen_for_peers(struct cluster *c)
{
    if (likely(!c->returned.listens))
        return;
    if (c->returned.listens_until_us == 0)
        c->returned.listens_until_us = c->shard->now_us + LISTEN_US;
    c->returned.listens = c->shard->now_us < c->returned.listens_until_us;
}

/* --- partitions that were given up --- */

bool cluster_return_keeps(const struct cluster *c, const struct cluster_state *news)
{
    const struct node *node = c->shard->node;
    return c->returned.keeps ||
           (node->hooks.snapshot != NULL &&
            cluster_outdated_given_up(node, c->options.self, cluster_newest(c), news));
}

static void saved(struct node_snapshot *snapshot, int st)
{
    struct cluster *c = container_of(snapshot, struct cluster, returned.snapshot);
    c->returned.save_us = st == 0 ? 0 : c->shard->now_us + SAVE_FAILURE_US;
    c->returned.keeps = st != 0;
    c->state_news = true;
    cluster_wake(c);
}

static void save(struct cluster *c)
{
    const struct node_hooks *hooks = &c->shard->node->hooks;
    if (likely(!c->returned.keeps) || c->shard->now_us < c->returned.save_us)
        return;
    c->returned.snapshot =
        (struct node_snapshot){.done = saved, .home = c->shard, .of_given_up = true};
    bool began = hooks->snapshot(hooks->ctx, &c->returned.snapshot) == 0;
    c->returned.save_us = began ? UINT64_MAX : c->shard->now_us + SAVE_AGAIN_US;
}

void cluster_return_turn(struct cluster *c)
{
    listen_for_peers(c);
    judge_log(c);
    save(c);
    c->state_news |= cluster_return_gate(c, c->view) != c->view->gate;
}
