/* The connections of the etcd port: each moves bytes between a socket and net/http2.h. One shard's
 * thread has them all, so the node has one tail of events and needs no lock. They count as clients,
 * and have the clients' TLS. None is accepted while the node loads. */
#pragma once

#include <stdbool.h>

#include "cluster/cluster_view.h"
#include "node/config.h"

struct disk;
struct grpc_conns;
struct shard_thread;

/* Binds etcd-address, before the thread starts. `error` says why it can't. `disk` is the data
 * directory, or NULL without persistence. */
int grpc_conns_open(struct shard_thread *t, const struct settings *s, struct disk *disk,
                    struct grpc_conns **ret_conns, char error[CONFIG_ERROR_BYTES]);
unsigned grpc_conns_port(const struct grpc_conns *all); /* 0 of NULL */
/* For gossip, which is not encrypted: absent with a cluster secret, and of NULL. */
struct cluster_token_key grpc_conns_token_key(const struct grpc_conns *all);

/* The others are called on the thread, and do nothing with NULL. */
void grpc_conns_start(struct grpc_conns *all); /* the node has loaded */
void grpc_conns_run(struct grpc_conns *all);   /* inside a turn */
void grpc_conns_flush(struct grpc_conns *all); /* submits what may leave */
bool grpc_conns_busy(const struct grpc_conns *all);
void grpc_conns_drain(struct grpc_conns *all); /* each closes when its calls are answered */
void grpc_conns_close(struct grpc_conns *all); /* at once */
void grpc_conns_free(struct grpc_conns *all);  /* the loop has dispatched their closing */
