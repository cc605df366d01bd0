#include "node/metrics.h"

void metrics_sum(struct shard_metrics *sum, const struct shard_metrics *add)
{
#define X(name, text) sum->name += metrics_read(&add->name);
    METRICS_TABLE(X)
#undef X
}

void metrics_reset(struct shard_metrics *m)
{
    struct shard_metrics kept = {.connected_clients = m->connected_clients,
                                 .blocked_clients = m->blocked_clients,
                                 .tls_clients = m->tls_clients,
                                 .etcd_clients = m->etcd_clients,
                                 .etcd_request_bytes = m->etcd_request_bytes,
                                 .etcd_watchers = m->etcd_watchers,
                                 .sweep_waiting = m->sweep_waiting,
                                 .history_bytes = m->history_bytes,
                                 .client_output_bytes = m->client_output_bytes};
#define X(name, text) __atomic_store_n(&m->name, kept.name, __ATOMIC_RELAXED);
    METRICS_TABLE(X)
#undef X
}
