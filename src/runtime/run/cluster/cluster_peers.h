/* The other nodes as the server has them: links and datagrams (net/peers.h), who is there
 * (net/gossip.h), and the looking up of names (net/seeker.h), joined to the shards. */
#pragma once

#include "cluster/driver/cluster.h"
#include "cluster/view/cluster_view.h"
#include "net/gossip.h"
#include "node/config.h"

struct server;
struct cluster_peers;

/* Listens. A port that is taken is replaced by a free one, unless the settings name it. */
int cluster_peers_open(struct server *server, struct cluster_peers **ret_peers,
                       char error[CONFIG_ERROR_BYTES]);
void cluster_peers_begin(struct cluster_peers *p);      /* takes part in gossip, joins */
void cluster_peers_invite(struct cluster_peers *p);     /* by `join`, until a view has a map */
void cluster_peers_leave(struct cluster_peers *p);      /* says goodbye, */
bool cluster_peers_left(const struct cluster_peers *p); /* and has said it */
void cluster_peers_stop(struct cluster_peers *p);       /* nothing comes or goes behind it */
void cluster_peers_free(struct cluster_peers *p); /* when all frames are freed; NULL is fine */

const char *cluster_peers_host(const struct cluster_peers *p); /* of this node, as others see it */
void cluster_peers_set_host(struct cluster_peers *p, const char *host); /* main thread */
unsigned cluster_peers_port(const struct cluster_peers *p);

/* From any thread. */
void cluster_peers_seek(struct cluster_peers *p, struct slice address, bool asked);
void cluster_peers_give_up(struct cluster_peers *p, struct slice address); /* that was asked */
void cluster_peers_part(struct cluster_peers *p);
/* Whether who dials this address, given as numbers, finds this node. From any thread. */
enum cluster_own cluster_peers_own(const struct cluster_peers *p, struct slice address);
void cluster_peers_set(struct cluster_peers *p, uint64_t node, struct slice host, uint16_t port);
void cluster_peers_forget(struct cluster_peers *p, uint64_t node);
void cluster_peers_set_meta(struct cluster_peers *p, struct slice meta);
void cluster_peers_set_cluster(struct cluster_peers *p, uint64_t cluster);
/* From the home shard's: who was removed is told so, and the epoch goes round. */
void cluster_peers_view(struct cluster_peers *p, const struct cluster_view *view);

/* Lines for INFO. */
void cluster_peers_info(struct cluster_peers *p, struct buffer *out);
/* Frames and datagrams, to and from all other nodes. */
void cluster_peers_messages(struct cluster_peers *p, uint64_t *ret_sent, uint64_t *ret_received);
int64_t cluster_peers_clock_ahead_ms(struct cluster_peers *p); /* of the majority before this one */
