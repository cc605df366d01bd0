#include "run/cluster/server_views.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "host/committer.h"

#define HEARD_US 100000 /* epochs are passed on so often */

struct server_views {
    struct shard_thread_shared *shared;
    unsigned home;
    bool recovered;
    struct cluster_view *latest; /* changed on home's thread, with the lock */
    struct shard_hold hold;      /* for what keyspaces there are */
    bool holding;
    atomic_uint_least64_t heard_us;

    atomic_bool clustered;
    pthread_mutex_t lock;
    struct retention_drops drops; /* with the lock */
};

static struct shard_thread *home_of(const struct server_views *v)
{
    return v->shared->threads[v->home];
}

/* --- what keyspaces there are --- */

static bool has_state(const struct cluster_view *view)
{
    return view != NULL && view->state != NULL && cluster_state_id(view->state) != 0;
}

static void on_held(struct shard_hold *hold)
{
    struct server_views *v = container_of(hold, struct server_views, hold);
    struct node_keyspaces keyspaces;
    v->holding = false;
    if (cluster_view_keyspaces(v->latest, v->shared->node, &keyspaces))
        node_keyspaces_follow(v->shared->node, &keyspaces);
    shard_release(hold);
}

static void keyspaces_follow(struct server_views *v)
{
    struct node_keyspaces keyspaces;
    struct node *node = v->shared->node;
    if (v->holding || !has_state(v->latest) || !cluster_view_keyspaces(v->latest, node, &keyspaces))
        return;
    v->holding = true;
    v->hold = (struct shard_hold){.ready = on_held};
    shard_acquire(home_of(v)->shard, &v->hold,
                  node->shards == 64 ? UINT64_MAX : (UINT64_C(1) << node->shards) - 1);
}

/* --- to the shards --- */

struct view_task {
    struct env_task task;
    struct server_views *views;
    struct shard_thread *thread;
    struct cluster_view *view;
};

static void run_view(struct env_task *task, struct shard *s)
{
    struct view_task *v = container_of(task, struct view_task, task);
    cluster_shard_view(v->thread->groups.cluster_shard, v->view);
    if (v->thread == home_of(v->views))
        keyspaces_follow(v->views);
    free(v);
}

static void note_durable(struct server_views *v, struct cluster_view *view)
{
    struct env *env = &home_of(v)->env;
    if (v->shared->committer == NULL)
        return;
    pthread_mutex_lock(&v->lock);
    retention_drops_note(&v->drops, view, env->ops->log_end_lsn(env));
    pthread_mutex_unlock(&v->lock);
}

/* All members derive the same seed, so it is neither stored nor sent. */
static void seed_trees(struct node *node, const struct cluster_view *view)
{
    if (view->cluster != 0)
        __atomic_store_n(&node->tree_seed, node->cluster_seed ^ view->cluster, __ATOMIC_RELAXED);
}

void server_views_publish(struct server_views *v, struct cluster_view *view)
{
    struct cluster_view *old = v->latest;
    pthread_mutex_lock(&v->lock);
    v->latest = view;
    pthread_mutex_unlock(&v->lock);
    cluster_view_unref(old);
    note_durable(v, view);
    if (v->recovered)
        seed_trees(v->shared->node, view);
    for (unsigned i = 0; v->recovered && i < v->shared->count; i++) {
        struct view_task *task = mem_zalloc(sizeof(*task));
        *task =
            (struct view_task){{.run = run_view}, v, v->shared->threads[i], cluster_view_ref(view)};
        shard_thread_post(task->thread, &task->task);
    }
}

void server_views_recovered(struct server_views *v)
{
    struct node_keyspaces keyspaces;
    struct node *node = v->shared->node;
    v->recovered = true;
    if (v->latest == NULL)
        return;
    seed_trees(node, v->latest);
    for (unsigned i = 0; i < v->shared->count; i++)
        cluster_shard_view(v->shared->threads[i]->groups.cluster_shard,
                           cluster_view_ref(v->latest));
    if (has_state(v->latest) && cluster_view_keyspaces(v->latest, node, &keyspaces))
        node_keyspaces_follow(node, &keyspaces);
}

struct cluster_view *server_views_latest(struct server_views *v)
{
    pthread_mutex_lock(&v->lock);
    struct cluster_view *view = cluster_view_ref(v->latest);
    pthread_mutex_unlock(&v->lock);
    return view;
}

/* --- epochs heard of --- */

struct epoch_task {
    struct env_task task;
    struct cluster *cluster;
    uint64_t from, epoch;
};

static void run_epoch(struct env_task *task, struct shard *s)
{
    struct epoch_task *e = container_of(task, struct epoch_task, task);
    cluster_heard_epoch(e->cluster, e->from, e->epoch);
    free(e);
}

void server_views_heard_epoch(struct server_views *v, struct shard_thread *t, uint64_t from,
                              uint64_t epoch)
{
    const struct cluster_view *view = t->shard->view;
    uint64_t known = view != NULL && view->state != NULL ? cluster_state_epoch(view->state) : 0;
    uint64_t now_us = t->shard->now_us;
    if (epoch <= known || now_us < atomic_load(&v->heard_us) + HEARD_US)
        return;
    atomic_store(&v->heard_us, now_us);
    struct epoch_task *e = mem_zalloc(sizeof(*e));
    *e = (struct epoch_task){{.run = run_epoch}, home_of(v)->groups.cluster, from, epoch};
    shard_thread_post(home_of(v), &e->task);
}

/* --- the cold tier --- */

void server_views_clustered(struct server_views *v)
{
    atomic_store(&v->clustered, true);
}

bool server_views_are_clustered(const struct server_views *v)
{
    return atomic_load(&v->clustered);
}

void server_views_tick(struct server_views *v)
{
    pthread_mutex_lock(&v->lock);
    retention_drops_tick(&v->drops, v->shared->node, committer_synced_lsn(v->shared->committer));
    pthread_mutex_unlock(&v->lock);
}

bool server_views_keyspace_gone(struct server_views *v, uint32_t keyspace)
{
    struct node *node = __atomic_load_n(&v->shared->node, __ATOMIC_ACQUIRE);
    if (!atomic_load(&v->clustered))
        return retention_keyspace_gone(node, NULL, keyspace);
    pthread_mutex_lock(&v->lock);
    bool gone = retention_keyspace_gone(node, &v->drops, keyspace);
    pthread_mutex_unlock(&v->lock);
    return gone;
}

/* --- life --- */

struct server_views *server_views_create(struct shard_thread_shared *shared, unsigned home,
                                         bool clustered)
{
    struct server_views *v = mem_zalloc(sizeof(*v));
    v->shared = shared;
    v->home = home;
    atomic_init(&v->clustered, clustered);
    pthread_mutex_init(&v->lock, NULL);
    return v;
}

void server_views_free(struct server_views *v)
{
    if (v == NULL)
        return;
    cluster_view_unref(v->latest);
    retention_drops_done(&v->drops);
    pthread_mutex_destroy(&v->lock);
    free(v);
}
