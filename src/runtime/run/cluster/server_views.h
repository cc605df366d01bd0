/* The cluster as the driver sees it (cluster/view/cluster_view.h), to all who act by it: each
 * shard, on its thread; what SELECT n means; and the cold tier, which may forget the rows of
 * dropped keyspaces.
 */
#pragma once

#include "cluster/view/cluster_view.h"
#include "run/shard/shard_thread.h"

struct server_views;

/* clustered: the node is of a cluster already, though nothing is known of it yet. */
struct server_views *server_views_create(struct shard_thread_shared *shared, unsigned home,
                                         bool clustered);
void server_views_free(struct server_views *v); /* NULL is fine */

/* On the home shard's thread, or while all shards' threads wait. Takes over a reference. */
void server_views_publish(struct server_views *v, struct cluster_view *view);
/* While all shards' threads wait, at a start: the shards have the view that was published last, and
 * from now on get others on their threads. */
void server_views_recovered(struct server_views *v);
void server_views_clustered(struct server_views *v); /* any thread: it is now */
/* The one that was published last, or NULL; any thread. A reference, the caller's. */
struct cluster_view *server_views_latest(struct server_views *v);
bool server_views_are_clustered(const struct server_views *v); /* any thread */
void server_views_tick(struct server_views *v);                /* main thread, now and then */

/* A frame that came to another shard than home names a later epoch of the map. */
void server_views_heard_epoch(struct server_views *v, struct shard_thread *t, uint64_t from,
                              uint64_t epoch);

/* Of this no row is needed any more, not even after a power cut; any thread. */
bool server_views_keyspace_gone(struct server_views *v, uint32_t keyspace);
