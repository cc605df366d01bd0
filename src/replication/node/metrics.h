/* Counters of one shard: plain numbers that only its own thread adds to; INFO and STATUS sum them
 * over the shards. Other threads read them with metrics_read(), a relaxed load, so a sum is exact
 * only when the node is quiet.
 *
 * One table: name as INFO prints it, and what it counts. */
#pragma once

#include <stdint.h>

#define METRICS_TABLE(X)                                                                  \
    X(commands_processed, "commands executed")                                            \
    X(connections_received, "connections accepted")                                       \
    X(connections_rejected, "connections refused for max-clients or protected mode")      \
    X(connections_denied, "of these, those refused by protected mode")                    \
    X(connected_clients, "connections open now")                                          \
    X(blocked_clients, "clients in a blocking command, or held by CLIENT PAUSE")          \
    X(net_input_bytes, "bytes read from clients")                                         \
    X(net_output_bytes, "bytes written to clients")                                       \
    X(keyspace_hits, "reads that found a live key")                                       \
    X(keyspace_misses, "reads that found none")                                           \
    X(evicted_keys, "keys removed by maxmemory-policy, or a keyspace's POLICY")           \
    X(error_replies, "error replies")                                                     \
    X(acl_denied_auth, "logins refused")                                                  \
    X(acl_denied_command, "commands refused for what the user may run")                   \
    X(acl_denied_key, "commands refused for the keys that the user may access")           \
    X(acl_denied_channel, "commands refused for the channels")                            \
    X(writes_refused_diskfull, "writes refused for lack of disk space")                   \
    X(writes_refused_maxsize, "writes refused for a keyspace's MAXSIZE")                  \
    X(writes_slowed, "times a writer was parked by back-pressure")                        \
    X(request_memory_waits, "times that a request waited for memory")                     \
    X(cold_waits, "commands that waited for a read from disk")                            \
    X(commands_forwarded, "commands sent on to another shard")                            \
    X(shard_loans, "times that a shard borrowed the keys of another one")                 \
    X(shard_holds, "commands that held several shards")                                   \
    X(transactions, "EXECs executed")                                                     \
    X(script_timeouts, "scripts ended for the time that they took")                       \
    X(script_reruns, "runs repeated as others had changed the scripts' rows")             \
    X(transaction_reruns, "runs of transactions repeated for more keys or nodes")         \
    X(atomic_reads_locked, "atomic reads that took locks, as their keys changed")         \
    X(lane_transactions, "transactions that lanes ran for waiting requests")              \
    X(lane_transaction_requests, "requests that were carried out in those")               \
    X(output_limit_disconnections, "clients closed for their output buffer")              \
    X(output_memory_disconnections, "clients closed as replies took too much memory")     \
    X(stranded_disconnections, "clients closed as the node was cut off or its disk hung") \
    X(client_output_bytes, "memory of replies that clients have not taken")               \
    X(query_limit_disconnections, "clients closed for their query buffer")                \
    X(protocol_errors, "clients closed for a protocol error")                             \
    X(scan_cursors_evicted, "SCANs that looked through a partition for their place")      \
    X(log_splices, "rows that a standalone node logged as a difference")                  \
    X(sweep_objects, "deleted or expired trees whose space was reclaimed")                \
    X(sweep_waiting, "those that are queued for it, or under way")                        \
    X(sweep_nodes, "tree nodes that were deleted with them")                              \
    X(sweep_passes, "searches for such trees that a shard has completed")                 \
    X(expired_subkeys, "expired fields of hashes that this node removed as their leader") \
    X(history_events, "events that this node's replicas added to histories")              \
    X(history_bytes, "size of the histories on this node, an estimate")                   \
    X(history_events_read, "events that CHANGES READ returned")                           \
    X(history_gaps, "calls of CHANGES that were answered HISTORYGONE")                    \
    X(reshard_rows, "rows that this node copied to spread a keyspace")                    \
    X(reshard_bytes, "their bytes")                                                       \
    X(reshard_switches, "attempts to spread a keyspace that it completed")                \
    X(reshard_cancels, "those that it cancelled")                                         \
    X(frames_dropped, "frames to peers that were not sent")                               \
    X(quorum_writes, "keys written in keyspaces of MODE quorum, coordinated here")        \
    X(quorum_reads, "keys read there")                                                    \
    X(quorum_repairs, "reads that brought replicas up to date first")                     \
    X(quorum_conflicts, "writes that came behind a later one of another node")            \
    X(quorum_conflicts_listed, "writes that CONFLICTS lists since, by this node")         \
    X(quorum_conflicts_dropped, "writes that it does not list, for lack of space")        \
    X(quorum_caught_up, "records that a replica had missed, and got later")               \
    X(siblings_stored, "times that a replica here stored a key with several values")      \
    X(siblings_read, "reads that found several values of a key")                          \
    X(siblings_refused, "VSETs refused because the key has too many values or bytes")     \
    X(pubsub_published, "messages published here")                                        \
    X(pubsub_dropped, "messages lost between this node and others")                       \
    X(pubsub_delivered, "messages given to subscribers here")                             \
    X(etcd_clients, "connections of the etcd port open now")                              \
    X(etcd_calls, "gRPC calls begun there")                                               \
    X(etcd_calls_failed, "those that ended with an error")                                \
    X(etcd_request_bytes, "memory of its requests and watchers")                          \
    X(etcd_watchers, "its watchers now")                                                  \
    X(etcd_watch_events, "events put into responses to them")                             \
    X(etcd_watch_reads, "reads of the store for watchers that were behind")               \
    X(turns, "turns of the shard's loop")                                                 \
    X(plain_connections, "connections accepted that speak no TLS")                        \
    X(tls_clients, "connections with TLS open now")                                       \
    X(tls_handshakes, "TLS handshakes with clients that were done")                       \
    X(tls_failed, "those that failed")                                                    \
    X(tls_expired, "those that failed for an expired certificate of the client")          \
    X(tls_late, "those that were not done in time")                                       \
    X(tls_plain, "plain connections refused where TLS is required")                       \
    X(socket_reads, "times that something was read from a client")                        \
    X(socket_writes, "times that something was written to a client")

struct shard_metrics {
#define X(name, text) uint64_t name;
    METRICS_TABLE(X)
#undef X
};

/* Acquire: some fields, such as the time of a report, say that others have been stored. */
static inline uint64_t metrics_read(const uint64_t *counter)
{
    return __atomic_load_n(counter, __ATOMIC_ACQUIRE);
}

/* Only by the owner. */
static inline void metrics_add(uint64_t *counter, uint64_t n)
{
    __atomic_store_n(counter, *counter + n, __ATOMIC_RELAXED);
}

static inline void metrics_sub(uint64_t *counter, uint64_t n)
{
    __atomic_store_n(counter, *counter - n, __ATOMIC_RELAXED);
}

/* *sum += *add, field by field. */
void metrics_sum(struct shard_metrics *sum, const struct shard_metrics *add);
/* Sets to zero what counts events; what shows a state now (connected, blocked) stays. */
void metrics_reset(struct shard_metrics *m);
