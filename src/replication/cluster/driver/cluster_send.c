/* What any shard's thread asks of the cluster, brought to its own. */
#include "base/check.h"
#include "base/mem.h"
#include "cluster/driver/cluster_inner.h"

static void send(struct shard *s, struct env_task *task)
{
    struct shard *to = s->node->cluster->shard;
    if (s == to)
        task->run(task, to);
    else
        CHECK(s->env->ops->post(s->env, to->id, task, true));
}

static void inbox_arrive(struct env_task *task, struct shard *on)
{
    struct cluster *c = on->node->cluster;
    c->inbox_arrived(c, container_of(task, struct cluster_inbox, task));
}

static void inbox_send(struct shard *s, enum cluster_inbox_kind kind, struct slice address)
{
    struct cluster_inbox *in = mem_zalloc(sizeof(*in));
    in->kind = kind;
    in->task.run = inbox_arrive;
    list_node_init(&in->link);
    buffer_append_slice(&in->address, address);
    send(s, &in->task);
}

void cluster_seek(struct shard *s, struct slice address)
{
    inbox_send(s, CLUSTER_INBOX_SEEK, address);
}

enum cluster_own cluster_own_address(struct shard *s, struct slice address)
{
    const struct cluster_hooks *hooks = &s->node->cluster->options.hooks;
    return hooks->own != NULL ? hooks->own(hooks->ctx, address) : CLUSTER_OWN_NOT;
}

void cluster_seek_end(struct shard *s, struct slice address)
{
    inbox_send(s, CLUSTER_INBOX_SEEK_END, address);
}

/* For a node that waits for other nodes. */
static const char *found_refused(const struct cluster_options *o, const struct cluster_view *view)
{
    for (unsigned i = 0; i < view->peer_count; i++)
        if (view->peers[i].reach == CLUSTER_ALIVE && view->peers[i].features != 0 &&
            !view->peers[i].entering)
            return "this node has found a cluster to join: CLUSTER STATUS says what it waits for";
    if (o->expect > 1)
        return "this node bootstraps a cluster together with others: start them, or restart it "
               "with --expect 1";
    if (o->expect == 0 && (o->founding.mode == RING_QUORUM || o->founding.replicas != 0))
        return "replicas, read-quorum and write-quorum need expect to bootstrap a cluster: "
               "give all nodes the same --expect";
    return NULL;
}

const char *cluster_found_alone(struct shard *s, bool end)
{
    bool waits = !end && cluster_view_clustered(s->view);
    const char *refused = waits ? found_refused(&s->node->cluster->options, s->view) : NULL;
    if (refused == NULL)
        inbox_send(s, end ? CLUSTER_INBOX_FOUND_END : CLUSTER_INBOX_FOUND, slice_make(NULL, 0));
    return refused;
}

static void proposal_arrive(struct env_task *task, struct shard *on)
{
    struct cluster *c = on->node->cluster;
    c->proposal_arrived(c, container_of(task, struct cluster_proposal, task));
}

static void spread_arrive(struct env_task *task, struct shard *on)
{
    struct cluster *c = on->node->cluster;
    c->spread_arrived(c, container_of(task, struct cluster_spread, task));
}

void cluster_spread(struct shard *s, struct cluster_spread *w, uint64_t epoch)
{
    w->home = s;
    w->epoch = epoch;
    list_node_init(&w->link);
    w->task.run = spread_arrive;
    send(s, &w->task);
}

static void rebuild_arrive(struct env_task *task, struct shard *on)
{
    struct cluster *c = on->node->cluster;
    c->rebuild_arrived(c, container_of(task, struct cluster_rebuild_log, task));
}

void cluster_rebuild_log(struct shard *s, struct cluster_rebuild_log *r)
{
    r->home = s;
    list_node_init(&r->link);
    r->task.run = rebuild_arrive;
    send(s, &r->task);
}

void cluster_propose(struct shard *s, struct cluster_proposal *p, struct slice command)
{
    p->home = s;
    p->command = (struct buffer){0};
    buffer_append_slice(&p->command, command);
    p->result = (struct cluster_result){0};
    list_node_init(&p->link);
    p->task.run = proposal_arrive;
    send(s, &p->task);
}
