/* The connections of the etcd port. Each moves bytes between a socket and net/http2.h or
 * net/http1.h. They all run on one shard's thread, so the node tails watch events only once and
 * needs no lock. They count as clients and use the clients' TLS settings. None is accepted while
 * the node loads. */
#pragma once

#include <stdbool.h>

#include "cluster/view/cluster_view.h"
#include "node/config.h"

struct disk;
struct grpc_conns;
struct shard_thread;

/* Binds etcd-address. Call before the thread starts. On failure `error` has the reason. `disk` is
 * the data directory, or NULL without persistence. */
int grpc_conns_open(struct shard_thread *t, const struct settings *s, struct disk *disk,
                    struct grpc_conns **ret_conns, char error[CONFIG_ERROR_BYTES]);
unsigned grpc_conns_port(const struct grpc_conns *all); /* 0 if `all` is NULL */
/* Chooses the bound address that MemberList names: `own`, the node's address in the cluster, else
 * one that other machines reach, else a loopback one. It is "" if the port is bound to a wildcard,
 * if NAT maps `own` to the port, or if `all` is NULL. */
void grpc_conns_host(const struct grpc_conns *all, const char *own,
                     char ret_host[CLUSTER_ETCD_HOST_BYTES]);
/* Returns the token key to share by gossip, which is not encrypted. The key is absent if there is a
 * cluster secret, or if `all` is NULL. */
struct cluster_token_key grpc_conns_token_key(const struct grpc_conns *all);

/* The functions below run on the shard's thread, and do nothing if `all` is NULL. */
void grpc_conns_start(struct grpc_conns *all); /* once the node has loaded */
void grpc_conns_run(struct grpc_conns *all);   /* inside a turn */
void grpc_conns_flush(struct grpc_conns *all); /* sends the output that is ready */
bool grpc_conns_busy(const struct grpc_conns *all);
void grpc_conns_drain(struct grpc_conns *all); /* closes each once its calls are answered */
void grpc_conns_close(struct grpc_conns *all); /* closes all connections now */
void grpc_conns_free(struct grpc_conns *all);  /* after the loop has run the close callbacks */
