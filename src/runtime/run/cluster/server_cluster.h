/* The server's part in a cluster: the other nodes' port with gossip and links, the groups of each
 * shard, and the driver (cluster/driver/cluster.h), whose hooks are carried out here.
 *
 * Threads: the driver calls its hooks on the shard that has the cluster log. What blocks goes on
 * elsewhere: names are looked up by the seeker's thread, the identity and the promise are written
 * by the main thread, in the order asked for (server_cluster_tick). Pictures of gossip come from
 * the peers' thread and views go to every shard's as tasks.
 *
 * A node without persistence has none of this. One whose peers' port is taken goes on without
 * peers, unless it was told to have some. */
#pragma once

#include "base/buffer.h"
#include "node/config.h"

struct cluster_view;
struct server;

/* On the main thread. Before the log is replayed, with shards but no threads of theirs. */
int server_cluster_open(struct server *server, char error[CONFIG_ERROR_BYTES]);
/* After it: the groups take part again, gossip begins. */
int server_cluster_recover(struct server *server, char error[CONFIG_ERROR_BYTES]);
void server_cluster_tick(struct server *server); /* now and then: what was left to this thread */
/* Other nodes reach this one at that address from now on. It has peers, and the threads run. */
void server_cluster_set_host(struct server *server, const char *host);
/* Gives leaderships away and says goodbye, no longer than until end_us; clients are served on. */
void server_cluster_leave(struct server *server, uint64_t end_us);
void server_cluster_close(struct server *server); /* the peers' thread has ended behind it */
void server_cluster_end(struct server *server);   /* the shards' threads are closed */
void server_cluster_free(struct server *server);  /* the cold tier is closed */

bool server_clustered(const struct server *server); /* any thread */
/* As it looks now, or NULL; any thread. A reference, the caller's. */
struct cluster_view *server_cluster_view(const struct server *server);

void server_cluster_info(void *ctx, struct buffer *out); /* hooks.cluster_info */
/* To and from other nodes; untouched where there is no port for them. */
void server_cluster_messages(const struct server *server, uint64_t *ret_sent,
                             uint64_t *ret_received);
/* The clock of the majority before this node's, as INFO says it; 0 where there are no others. */
int64_t server_cluster_clock_ahead_ms(const struct server *server);

/* Whether the cold tier may forget the keyspace's rows; any thread. */
bool server_cluster_keyspace_gone(struct server *server, uint32_t keyspace);
