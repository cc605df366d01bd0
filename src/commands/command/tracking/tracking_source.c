/* The sending side of a shard: it notices the changes of its keys. On a standalone node this also
 * runs on the thread of a shard that has borrowed or holds it. */
#include "base/planted.h"
#include "cluster/view/cluster_view.h"
#include "command/relay_ops.h"
#include "command/tracking/tracking_private.h"

uint64_t tracking_writer(const struct front *f, uint64_t client)
{
    const struct cluster_view *view = f->shard->view;
    const uint64_t name[] = {cluster_view_clustered(view) ? view->self : 0, client};
    return hash_bytes(0, name, sizeof(name)) | 1;
}

void tracking_announce(struct front *f, uint32_t keyspace, struct slice key, uint64_t writer)
{
    uint64_t hash = tracking_hash(f, key);
    for (unsigned i = 0; i < f->node->shards; i++) {
        const struct tracking *to = f->group->fronts[i]->tracking;
        if (__atomic_load_n(&to->has_bcast, __ATOMIC_RELAXED) ||
            tracked_keys_may_have(&to->keys, hash))
            tracking_mail(
                f, i,
                (struct mail){
                    .kind = MAIL_CHANGE, .from = writer, .keyspace = keyspace, .bytes = key});
    }
}

static bool is_client_key(const struct front *f, const struct key *key)
{
    return key->keyspace < (node_ids_fit(f->node) ? ROW_KEYSPACE_NODES : ROW_KEYSPACE_OWN_FIRST);
}

static void changed(struct front *f, const struct key *key)
{
    if (!is_client_key(f, key))
        return;
    if (cluster_view_clustered(f->shard->view))
        f->group->relay->tracking->changed(f, key);
    else
        tracking_announce(f, key->keyspace, key->bytes, 0);
}

void tracking_key_written(struct call *c, const struct key *key)
{
    struct front *owner = c->front->group->fronts[node_shard_index(c->node, key->partition)];
    if (!owner->tracks || !is_client_key(owner, key))
        return;
    owner->tracking->announced_hash = key->hash;
    tracking_announce(c->front, key->keyspace, key->bytes, tracking_writer(c->front, c->client_id));
}

void tracking_key_expired(struct front *f, const struct key *key)
{
    if (!PLANTED(tracking_ignores_expiry))
        changed(f, key);
}

static void on_put(struct shard_watcher *w, const struct key *key)
{
    struct tracking *g = container_of(w, struct tracking, watcher);
    if (key->hash == g->announced_hash)
        g->announced_hash = 0;
    else
        changed(g->front, key);
}

void tracking_source_watch(struct tracking *g, bool on)
{
    struct front *f = g->front;
    if (f->tracks == on)
        return;
    f->tracks = on;
    g->watcher.put = on_put;
    (on ? shard_watch : shard_unwatch)(f->shard, &g->watcher);
    notices_expiry_watch(f, f->expired_events);
}
