/* The counters of all shards, and how their groups stand right now: who looks at a cluster in which
 * nothing moves sees here whether groups have no leader, have one that can't commit, or wait for
 * the disk (log_sync_... of INFO torc). */
#include "run/cluster/group_figures.h"

#include <inttypes.h>
#include <stddef.h>

#include "cluster/driver/cluster_lead.h"
#include "group/groups.h"
#include "run/server_private.h"

#define FIGURE(name)                                  \
    {                                                 \
#name, offsetof(struct groups_counters, name) \
    }

/* As INFO names them: all are u64. */
static const struct {
    const char *name;
    size_t offset;
} figures[] = {
    {"held", offsetof(struct groups_counters, groups)},
    FIGURE(leading),
    FIGURE(frames_out),
    FIGURE(messages_out),
    FIGURE(bytes_out),
    FIGURE(frames_in),
    FIGURE(messages_in),
    FIGURE(dropped_cluster),
    FIGURE(dropped_group),
    FIGURE(dropped_malformed),
    FIGURE(dropped_room),
    FIGURE(elections),
    FIGURE(entries),
    FIGURE(commands),
    FIGURE(applied),
    FIGURE(reads),
    FIGURE(snapshots_sent),
    FIGURE(snapshots_installed),
    FIGURE(sessions_evicted),
    FIGURE(stopped),
    FIGURE(scrubs),
    FIGURE(scrub_rows),
    FIGURE(scrub_differences),
    FIGURE(scrub_unread),
};

static uint64_t *figure(struct groups_counters *counters, unsigned i)
{
    return (uint64_t *)((char *)counters + figures[i].offset);
}

static void look(struct group_sum *all, const struct group *g)
{
    struct group_status s;
    group_status(g, &s);
    bool leads = group_leads(g);
    all->dropped += s.raft.dropped;
    all->installing += s.installing;
    all->leaderless += s.state == GROUP_RUNNING && !leads && group_leader_node(g) == 0;
    all->uncommitted += leads && s.raft.commit < s.raft.last_index;
    all->unapplied += s.state == GROUP_RUNNING && s.raft.applied < s.raft.commit;
}

static void cluster_log(const struct group *g, struct buffer *out)
{
    static const char *const states[] = {
        [GROUP_RUNNING] = "running", [GROUP_STOPPED] = "stopped", [GROUP_ORPHAN] = "orphan"};
    struct group_status s;
    group_status(g, &s);
    buffer_printf(out, "cluster_log_state:%s\r\ncluster_log_leads:%d\r\n", states[s.state],
                  group_leads(g));
    buffer_printf(out, "cluster_log_term:%" PRIu64 "\r\ncluster_log_last:%" PRIu64 "\r\n",
                  s.raft.term, s.raft.last_index);
    buffer_printf(out, "cluster_log_committed:%" PRIu64 "\r\ncluster_log_applied:%" PRIu64 "\r\n",
                  s.raft.commit, s.raft.applied);
}

void group_figures_add(struct groups *gs, unsigned log, struct group_sum *sum)
{
    struct groups_counters c;
    const struct group *g;
    if (gs == NULL)
        return;
    groups_counters(gs, &c);
    for (unsigned f = 0; f < ARRAY_SIZE(figures); f++)
        *figure(&sum->counters, f) += *figure(&c, f);
    for (uint32_t at = 0; (g = groups_next(gs, &at)) != NULL;) {
        look(sum, g);
        sum->log = group_id(g) == log ? g : sum->log;
    }
}

void group_figures(struct server *server, struct buffer *out)
{
    const struct node *node = server->shared.node;
    struct group_sum all = {0};
    unsigned to_hand_over = 0;
    for (unsigned i = 0; i < server->shared.count; i++) {
        const struct shard_thread *t = server->shared.threads[i];
        group_figures_add(t->groups.groups, node->partitions, &all);
        to_hand_over += cluster_lead_pending(t->groups.cluster_shard);
    }
    for (unsigned f = 0; f < ARRAY_SIZE(figures); f++)
        buffer_printf(out, "groups_%s:%" PRIu64 "\r\n", figures[f].name, *figure(&all.counters, f));
    buffer_printf(out, "groups_leaderless:%" PRIu64 "\r\ngroups_uncommitted:%" PRIu64 "\r\n",
                  all.leaderless, all.uncommitted);
    buffer_printf(out, "groups_unapplied:%" PRIu64 "\r\ngroups_installing:%" PRIu64 "\r\n",
                  all.unapplied, all.installing);
    buffer_printf(out, "groups_dropped_by_raft:%" PRIu64 "\r\n", all.dropped);
    buffer_printf(out, "groups_to_hand_over:%u\r\n", to_hand_over);
    if (all.log != NULL)
        cluster_log(all.log, out);
}
