/* CLUSTER SCRUB: has replicas' rows compared now, and shows what came of it lately. The work is
 * that of leaders (group/group_scrub.h) and of first owners (replica/replica_scrub.h), who hear of
 * it from this node (cluster/driver/cluster_sizes.c). */
#include "call/handlers.h"
#include "cluster/state/cluster_setting.h"
#include "command/cluster_call.h"
#include "node/metrics.h"

#define SHOWN_MAX 64 /* partitions with replicas that differ */

/* false: there is nothing to compare. */
static bool ask(struct call *c, const struct cluster_view *view, unsigned partition)
{
    struct node_part *part = &c->node->parts[partition];
    const struct ring_row *row = cluster_view_row(view, partition);
    if (row == NULL || row->owners.count < 2)
        return false;
    __atomic_store_n(&part->scrub_asked_ms, c->shard->now_ms, __ATOMIC_RELAXED);
    __atomic_store_n(&part->scrub_wanted, NODE_SCRUB_TRIES, __ATOMIC_RELAXED);
    return true;
}

static void ask_for(struct call *c, const struct cluster_view *view)
{
    int64_t one = 0, last = (int64_t)cluster_view_places(view) - 1;
    bool any = false;
    if (!call_arg_is(c, 2, "all")) {
        if (!call_arg_range(c, 2, 0, last, "ERR there is no such partition", &one))
            return;
        last = one;
    }
    for (int64_t p = one; p <= last; p++)
        any |= ask(c, view, (unsigned)p);
    if (any)
        reply_ok(c);
    else
        reply_error(c, "ERR there is one replica only: nothing to compare it with");
}

static void reply_differing(struct call *c, const struct cluster_view *view, unsigned partition)
{
    const struct node_part *part = &c->node->parts[partition];
    uint64_t node = metrics_read(&part->scrub_node), ended_ms = metrics_read(&part->scrub_ms);
    reply_map(c, 4);
    reply_field_int(c, "partition", partition);
    reply_field_int(c, "replicas", (int64_t)metrics_read(&part->scrub_wrong));
    reply_field(c, "node", node == 0 ? "" : cluster_look_name(view, node));
    reply_field_int(c, "ms_ago", (int64_t)(c->shard->now_ms - ended_ms));
}

static void show(struct call *c, const struct cluster_view *view)
{
    unsigned partitions = 0, compared = 0, waiting = 0, differing = 0;
    unsigned places = cluster_view_places(view);
    uint64_t rows = 0, oldest_ms = c->shard->now_ms;
    for (unsigned p = 0; p < places; p++) {
        const struct node_part *part = &c->node->parts[p];
        if (cluster_view_row(view, p) == NULL)
            continue;
        partitions++;
        uint64_t ended_ms = metrics_read(&part->scrub_ms);
        compared += ended_ms != 0;
        oldest_ms = ended_ms != 0 && ended_ms < oldest_ms ? ended_ms : oldest_ms;
        waiting += metrics_read(&part->scrub_asked_ms) > ended_ms;
        differing += metrics_read(&part->scrub_wrong) != 0;
        rows += metrics_read(&part->scrub_rows);
    }
    reply_map(c, 7);
    reply_field_int(c, "every_ms",
                    (int64_t)cluster_setting(view->state, CLUSTER_SETTING_SCRUB_EVERY));
    reply_field_int(c, "partitions", partitions);
    reply_field_int(c, "compared", compared);
    reply_field_int(c, "asked_for", waiting);
    reply_field_int(c, "oldest_ms_ago", (int64_t)(c->shard->now_ms - oldest_ms));
    reply_field_int(c, "rows", (int64_t)rows);
    reply_text(c, "differing");
    unsigned left = differing < SHOWN_MAX ? differing : SHOWN_MAX;
    reply_array(c, left);
    for (unsigned p = 0; p < places && left > 0; p++) {
        if (cluster_view_row(view, p) == NULL || metrics_read(&c->node->parts[p].scrub_wrong) == 0)
            continue;
        reply_differing(c, view, p);
        left--;
    }
    for (; left > 0; left--)
        reply_null(c); /* one was mended meanwhile */
}

void cmd_cluster_scrub(struct call *c)
{
    const struct cluster_view *view = c->argc > 3 ? NULL : cluster_look(c);
    if (c->argc > 3)
        reply_arity_error(c);
    else if (view != NULL && c->argc == 3)
        ask_for(c, view);
    else if (view != NULL)
        show(c, view);
}
