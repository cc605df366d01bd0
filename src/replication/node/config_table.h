/* The settings, one row each: torc.conf, the flags, the environment, CONFIG GET/SET, `torcd --help`
 * and docs/reference/settings.md all come from here.
 *
 * X(kind, field, name, alias, default, min, max, choices, when, help)
 *   kind     BOOL, INT, BYTES, SECONDS, MILLIS (a bare number counts in that unit), ENUM, TEXT,
 *            SECRET, OUTPUT_LIMITS, EVENTS (node/event_classes.h)
 *   alias    the name Redis has for it, or NULL; both are accepted and both are shown
 *   min, max of the number; of the length for TEXT and SECRET
 *   choices  of an ENUM, in the order of its C enum; `a|b=c`: c is another word for b
 *   when     LIVE (CONFIG SET changes it), START (at start only), BIRTH (when the data directory is
 *            made; later it must agree with it) */
#pragma once

#define SETTING_OF_ENCODINGS "no effect, for programs that tune the encodings of Redis"

#define SETTINGS_TABLE(X)                                                                          \
    X(INT, port, "port", NULL, "7400", 0, 65535, NULL, START,                                      \
      "TCP port for clients; 0 lets the system choose one, or with unixsocket opens none")         \
    X(TEXT, address, "address", "bind", "127.0.0.1 -::1", 1, 1024, NULL, START,                    \
      "addresses to listen on, separated by spaces; * for all; those with a leading - are "        \
      "optional")                                                                                  \
    X(TEXT, unixsocket, "unixsocket", NULL, "", 0, 1024, NULL, START,                              \
      "path of a Unix socket for clients, at most 107 bytes; it has logins, but no TLS; empty: "   \
      "none")                                                                                      \
    X(TEXT, unixsocketperm, "unixsocketperm", NULL, "0", 1, 8, NULL, START,                        \
      "mode of the socket's file in octal, such as 770; 0: as the umask allows")                   \
    X(INT, peer_port, "peer-port", NULL, "7401", 0, 65535, NULL, START,                            \
      "port for other nodes, TCP and UDP; 0 lets the system choose one")                           \
    X(TEXT, peer_address, "peer-address", NULL, "", 0, 1024, NULL, START,                          \
      "addresses to listen on for other nodes, as in address; empty: all with a cluster-secret, "  \
      "else only those of this machine")                                                           \
    X(SECRET, cluster_secret, "cluster-secret", NULL, "", 0, 512, NULL, START,                     \
      "secret by which the nodes of a cluster recognize one another, the same on all; empty: "     \
      "only nodes of this account on this machine are connected")                                  \
    X(TEXT, cluster_secret_file, "cluster-secret-file", NULL, "", 0, 1024, NULL, START,            \
      "file whose first line is the cluster-secret; empty: none")                                  \
    X(ENUM, tls, "tls", NULL, "off", 0, 0, "off=no|optional|required=yes", LIVE,                   \
      "TLS on the client port: optional serves plain clients too")                                 \
    X(TEXT, tls_cert_file, "tls-cert-file", NULL, "", 0, 1024, NULL, LIVE,                         \
      "this node's certificate in PEM, followed by any intermediate certificates; a renewed one "  \
      "is loaded within 30 s")                                                                     \
    X(TEXT, tls_key_file, "tls-key-file", NULL, "", 0, 1024, NULL, LIVE,                           \
      "key of the certificate, in PEM, without a password; empty: it is in tls-cert-file")         \
    X(TEXT, tls_ca_cert_file, "tls-ca-cert-file", NULL, "", 0, 1024, NULL, LIVE,                   \
      "certificates of the CAs, in PEM, that sign those of clients")                               \
    X(ENUM, tls_auth_clients, "tls-auth-clients", NULL, "no", 0, 0, "no|optional|yes", LIVE,       \
      "whether clients have to show a certificate of tls-ca-cert-file; optional: one that is "     \
      "shown must be valid")                                                                       \
    X(ENUM, tls_auth_clients_user, "tls-auth-clients-user", NULL, "off", 0, 0, "off|CN", LIVE,     \
      "CN: the common name of a client's certificate names its user, and no password is needed")   \
    X(ENUM, peer_tls, "peer-tls", NULL, "off", 0, 0, "off=no|optional|required=yes", LIVE,         \
      "TLS for links to other nodes; optional: with the nodes that have it. CONFIG SET switches "  \
      "between optional and required; on and off need a restart")                                  \
    X(TEXT, peer_tls_ca_cert_file, "peer-tls-ca-cert-file", NULL, "", 0, 1024, NULL, LIVE,         \
      "certificates of the CAs, in PEM, that sign those of nodes; empty: those of "                \
      "tls-ca-cert-file")                                                                          \
    X(ENUM, peer_tls_expired, "peer-tls-expired", NULL, "accept", 0, 0, "accept|refuse", LIVE,     \
      "whether other nodes may show a certificate that has expired: they also authenticate with "  \
      "the cluster-secret")                                                                        \
    X(BYTES, peer_output_bytes_max, "peer-output-bytes-max", NULL, "32mb", 1 << 20, INT64_MAX,     \
      NULL, START,                                                                                 \
      "messages that wait to be sent to one node; further ones are dropped, and Raft sends them "  \
      "again later. Unless it is given, at most a 16th of the machine's memory")                   \
    X(BYTES, pubsub_peer_bytes, "pubsub-peer-bytes", NULL, "64mb", 1 << 20, 64 << 20, NULL, START, \
      "messages of publishers that wait to be sent to one node, behind all others; further ones "  \
      "are dropped, and PUBLISH refuses a longer message. Unless it is given, at most a 16th of "  \
      "the machine's memory")                                                                      \
    X(BYTES, peer_input_bytes_max, "peer-input-bytes-max", NULL, "64mb", 1 << 20, INT64_MAX, NULL, \
      START,                                                                                       \
      "messages from other nodes that wait for the shards; beyond it no more are read until half " \
      "of them are done. Unless it is given, at most a 16th of the machine's memory or maxmemory") \
    X(INT, http_port, "http-port", NULL, "7402", 0, 65535, NULL, START,                            \
      "port for probes, metrics and the status page, where http-address is set; 0 lets the "       \
      "system choose one")                                                                         \
    X(TEXT, http_address, "http-address", NULL, "", 0, 1024, NULL, START,                          \
      "addresses to serve HTTP on, as in address; empty: none. From other machines everything "    \
      "but the probes /livez, /readyz and /healthz needs HTTPS and a login")                       \
    X(INT, etcd_port, "etcd-port", NULL, "2379", 0, 65535, NULL, START,                            \
      "port for clients of etcd's API, where etcd-address is set; 0 lets the system choose one")   \
    X(TEXT, etcd_address, "etcd-address", NULL, "", 0, 1024, NULL, START,                          \
      "addresses to serve etcd's API on, as in address; empty: none")                              \
    X(TEXT, etcd_keyspace, "etcd-keyspace", NULL, "etcd", 1, 64, NULL, START,                      \
      "keyspace of the store that etcd's API serves; torc etcd init makes both")                   \
    X(SECONDS, etcd_history, "etcd-history", NULL, "0", 0, INT32_MAX, NULL, LIVE,                  \
      "compact revisions of etcd's store that are older than this; 0: only when a client asks")    \
    X(MILLIS, peer_timeout, "peer-timeout", NULL, "10000", 3000, 600000, NULL, START,              \
      "close a link to another node that has read or answered nothing for this long")              \
    X(TEXT, join, "join", NULL, "", 0, 2000, NULL, START,                                          \
      "nodes to join, as host:port (client or peer port), separated by commas or spaces; with "    \
      "expect or this node's client address: the nodes to bootstrap; also spelled seeds, peers")   \
    X(INT, expect, "expect", NULL, "0", 0, 64, NULL, START,                                        \
      "for new nodes: bootstrap a cluster when exactly this many nodes with this setting have "    \
      "found one another (at most 5); 0: join an existing cluster, or be a single node")           \
    X(ENUM, mode, "mode", NULL, "strong", 0, 0, "strong|quorum", START,                            \
      "for new nodes that bootstrap a cluster (expect): the mode of keyspaces 0 to 15. quorum: "   \
      "without leaders, and writes go on while nodes are down; at bootstrap, read-quorum or "      \
      "write-quorum implies it. A node that joins a cluster can't change the mode")                \
    X(INT, replicas, "replicas", NULL, "0", 0, 7, NULL, START,                                     \
      "for new nodes that bootstrap a cluster: replicas of each key in keyspaces 0 to 15; "        \
      "0: 3")                                                                                      \
    X(INT, read_quorum, "read-quorum", NULL, "0", 0, 7, NULL, START,                               \
      "for new nodes with mode quorum: how many replicas answer a read; 0: a majority")            \
    X(INT, write_quorum, "write-quorum", NULL, "0", 0, 7, NULL, START,                             \
      "for new nodes with mode quorum: how many replicas answer a write; 0: a majority")           \
    X(MILLIS, election_timeout, "election-timeout", NULL, "300", 300, 60000, NULL, START,          \
      "for a node that bootstraps a cluster, alone or with others: how long followers wait for a " \
      "silent leader. An existing cluster keeps its value: CLUSTER SET changes it")                \
    X(TEXT, advertise_host, "advertise-host", NULL, "", 0, 253, NULL, START,                       \
      "host name or address that other nodes and cluster clients use for this node; a name is "    \
      "waited for at the start, and looked up again every few seconds; empty: taken from "         \
      "peer-address, or from the route to the other nodes")                                        \
    X(ENUM, advertise_endpoint, "advertise-endpoint", "cluster-preferred-endpoint-type", "ip", 0,  \
      0, "ip|hostname|unknown-endpoint", LIVE,                                                     \
      "what clients of Redis Cluster and Sentinel are told to connect to: the nodes' addresses, "  \
      "their names (advertise-host; the address of a node without one), or, for the former "       \
      "only, the host that they know already and the port of the node")                            \
    X(ENUM, redis_mode, "redis-mode", NULL, "cluster", 0, 0, "cluster|standalone", START,          \
      "what a cluster is to Redis clients; the same on all nodes. standalone: one Redis, and a "   \
      "new cluster or data directory keeps each of keyspaces 0 to 15 in one partition")            \
    X(ENUM, redis_version, "redis-version", NULL, "7.0", 0, 0, "7.0|7.4", START,                   \
      "the version of Redis that Torc reports, and follows where replies have changed; the same "  \
      "on all nodes. Newer commands work with either")                                             \
    X(TEXT, sentinel_names, "sentinel-names", NULL, "mymaster", 0, 1024, NULL, LIVE,               \
      "master names by which Sentinel clients ask for this cluster, separated by spaces; the "     \
      "same on all nodes")                                                                         \
    X(BOOL, sentinel_login, "sentinel-login", NULL, "yes", 0, 0, NULL, LIVE,                       \
      "whether SENTINEL needs a login like other commands; no: clients that have no password "     \
      "for their Sentinels may ask for the nodes' addresses, and subscribe to +switch-master")     \
    X(TEXT, zone, "zone", NULL, "", 0, 31, NULL, START,                                            \
      "what fails together with this node, such as a rack or a data centre: replicas go to "       \
      "different zones; letters, digits, . _ and -")                                               \
    X(INT, weight, "weight", NULL, "100", 0, 2000, NULL, START,                                    \
      "this node's share of the data when it joins, in hundredths of an ordinary share; 0: none")  \
    X(INT, virtual_nodes, "virtual-nodes", NULL, "0", 0, 3000, NULL, START,                        \
      "weight in other units: this node's virtual nodes on the consistent hashing ring when it "   \
      "joins, 150 for an ordinary share; yes: 150; 0: as weight says")                             \
    X(MILLIS, cluster_timeout, "cluster-timeout", NULL, "5000", 100, 600000, NULL, LIVE,           \
      "how long a command waits for a partition that has no leader or whose leader does not "      \
      "answer. Unless it is given, it grows with the cluster's election-timeout")                  \
    X(BYTES, cluster_command_bytes_max, "cluster-command-bytes-max", NULL, "8mb", 1 << 20,         \
      64 << 20, NULL, LIVE,                                                                        \
      "longest command, transaction or value in a cluster. Unless it is given, it grows to a "     \
      "32nd of the smallest member's memory or maxmemory, at most 64mb. Lower it for links "       \
      "below 1 Gbit/s. A script or transaction writes at most 60mb to a partition")                \
    X(TEXT, data_dir, "data-dir", "dir", "./torc-data", 1, 1024, NULL, START,                      \
      "directory of the commit log, the cold tier and the node's identity")                        \
    X(TEXT, node_id, "node-id", NULL, "", 0, 64, NULL, BIRTH,                                      \
      "name of this node: letters, digits, . _ and -; empty: one is generated")                    \
    X(ENUM, fsync, "fsync", "appendfsync", "always", 0, 0, "always|everysec|never=no", START,      \
      "when a write is synced to disk: before its reply, once a second, or when the system "       \
      "decides")                                                                                   \
    X(BOOL, persistence, "persistence", NULL, "yes", 0, 0, NULL, START,                            \
      "keep data on disk; no: in memory only, gone at exit")                                       \
    X(BOOL, appendonly, "appendonly", NULL, "yes", 0, 0, NULL, START,                              \
      "as in Redis: no, together with an empty save, switches persistence off, but only on a "     \
      "single node that has no data yet")                                                          \
    X(INT, shards, "shards", NULL, "0", 0, 64, NULL, START,                                        \
      "threads that run commands, each for a part of the keys; 0: one on up to two cores, else "   \
      "one less than there are cores, but at most one for each 128mb of memory")                   \
    X(INT, partitions, "partitions", NULL, "256", 1, 16384, NULL, BIRTH,                           \
      "partitions of the key space, a power of two")                                               \
    X(INT, dbs, "dbs", "databases", "16", 16, 16, NULL, START,                                     \
      "numbered keyspaces that SELECT knows")                                                      \
    X(BYTES, maxmemory, "maxmemory", NULL, "0", 0, INT64_MAX, NULL, LIVE,                          \
      "memory target of the process; without persistence: memory for keys; "                       \
      "0: 7/16 of the machine's for tables and caches")                                            \
    X(ENUM, maxmemory_policy, "maxmemory-policy", NULL, "noeviction", 0, 0,                        \
      "noeviction|allkeys-lru|allkeys-lfu|allkeys-random|volatile-lru|volatile-lfu|"               \
      "volatile-random|volatile-ttl",                                                              \
      LIVE, "without persistence: which keys are evicted when memory is full")                     \
    X(BYTES, table_memory, "table-memory", NULL, "0", 0, INT64_MAX, NULL, START,                   \
      "memory for writes that are not in the cold tier (rocks/ in data-dir) yet, at least 8mb a "  \
      "shard; 0: a share of maxmemory, or an eighth of the machine's")                             \
    X(BYTES, cache_memory, "cache-memory", NULL, "0", 0, INT64_MAX, NULL, START,                   \
      "memory for cached records; 0: a share of maxmemory, or a quarter of the machine's")         \
    X(BYTES, block_cache_memory, "block-cache-memory", NULL, "0", 0, INT64_MAX, NULL, START,       \
      "memory for the cold tier's blocks; 0: a share of maxmemory, or 1/16 of the machine's")      \
    X(BYTES, log_segment_bytes, "log-segment-bytes", NULL, "64mb", 16 << 20, 1 << 30, NULL, START, \
      "size of one file of the commit log")                                                        \
    X(BYTES, log_bytes_max, "log-bytes-max", NULL, "0", 0, INT64_MAX, NULL, START,                 \
      "size that the commit log is kept below by flushing it; files kept for reuse take up to "    \
      "three quarters of it more; 0: four times table-memory, from 1gb to 2gb. A quarter of it "   \
      "is kept for absent replicas. While a replica catches up, the log can exceed it")            \
    X(INT, io_threads, "io-threads", NULL, "0", 0, 64, NULL, START,                                \
      "background threads that read from the cold tier; 0: two a core")                            \
    X(ENUM, io_backend, "io-backend", NULL, "auto", 0, 0, "auto|epoll|io_uring", START,            \
      "system calls for clients' connections; io_uring needs fewer. auto: io_uring, where the "    \
      "kernel lets this process use it")                                                           \
    X(INT, max_clients, "max-clients", "maxclients", "10000", 1, 1000000, NULL, LIVE,              \
      "connections at a time; further ones get an error and are closed. Unless it is given, at "   \
      "most one for each 64kb of the machine's memory")                                            \
    X(SECONDS, timeout, "timeout", NULL, "0", 0, INT32_MAX, NULL, LIVE,                            \
      "close a client that is idle for this long; 0: never")                                       \
    X(BOOL, close_stranded_clients, "close-stranded-clients", NULL, "yes", 0, 0, NULL, LIVE,       \
      "whether a node that is cut off, or whose disk hangs, closes the connections that it "       \
      "can't serve; only in clusters of three or more")                                            \
    X(SECONDS, tcp_keepalive, "tcp-keepalive", NULL, "300", 0, 32767, NULL, LIVE,                  \
      "probe silent connections after this long; 0: never")                                        \
    X(INT, tcp_backlog, "tcp-backlog", NULL, "511", 1, 65535, NULL, START,                         \
      "connections that may wait to be accepted")                                                  \
    X(BYTES, query_buffer_bytes, "query-buffer-bytes", "client-query-buffer-limit", "1gb",         \
      1 << 20, INT64_MAX, NULL, LIVE,                                                              \
      "longest incomplete request of a client; a client that exceeds it is closed")                \
    X(OUTPUT_LIMITS, output_limits, "client-output-buffer-limit", NULL,                            \
      "normal 1gb 256mb 60 slave 256mb 64mb 60 pubsub 32mb 8mb 60", 0, 0, NULL, LIVE,              \
      "replies that a client has not read: class, hard limit, soft limit, seconds above the "      \
      "soft limit; then the client is closed")                                                     \
    X(BYTES, client_output_memory, "client-output-memory", NULL, "0", 0, INT64_MAX, NULL, LIVE,    \
      "memory for replies that clients have not read, in total; beyond it clients that "           \
      "read are slowed, others closed; 0: a sixth of the machine's, up to 1gb; or an eighth, if "  \
      "that is more")                                                                              \
    X(BYTES, proto_max_bulk_len, "proto-max-bulk-len", NULL, "512mb", 1 << 20, INT64_MAX, NULL,    \
      LIVE, "longest argument that the protocol accepts")                                          \
    X(BYTES, key_bytes_max, "key-bytes-max", NULL, "64kb", 1, 65536, NULL, LIVE,                   \
      "longest key that can be written; longer ones that exist can be read and deleted")           \
    X(BYTES, value_bytes_max, "value-bytes-max", NULL, "64mb", 1, 64 << 20, NULL, LIVE,            \
      "longest value. Unless it is given, at most a sixteenth of the machine's memory")            \
    X(INT, pipelined_commands_max, "pipelined-commands-max", NULL, "128", 1, 65536, NULL, LIVE,    \
      "commands of one client that are executed before others get their turn, or wait for other "  \
      "shards; further ones wait unread")                                                          \
    X(BOOL, pipeline_reorder, "pipeline-reorder", NULL, "no", 0, 0, NULL, LIVE,                    \
      "in a cluster, a pipelined EXEC or script with keys of one partition keeps its order only "  \
      "within that partition, so that many share a round trip")                                    \
    X(BYTES, multi_bytes_max, "multi-bytes-max", NULL, "64mb", 1 << 16, INT64_MAX, NULL, LIVE,     \
      "arguments queued by one MULTI. Unless it is given, at most an eighth of the machine's "     \
      "memory")                                                                                    \
    X(INT, pubsub_patterns_max, "pubsub-patterns-max", NULL, "100000", 0, 100000000, NULL, LIVE,   \
      "patterns of PSUBSCRIBE that a node keeps; a further one gets an error")                     \
    X(INT, pubsub_subscriptions_max, "pubsub-subscriptions-max", NULL, "10000000", 0, INT32_MAX,   \
      NULL, LIVE,                                                                                  \
      "subscriptions to channels and patterns that a node keeps, of all clients together. "        \
      "Unless it is given, they also must fit in an eighth of the machine's memory")               \
    X(EVENTS, notify_keyspace_events, "notify-keyspace-events", NULL, "", 0, 0, NULL, LIVE,        \
      "which keyspace notifications are published, in Redis' letters: KEA for all; empty: "        \
      "none. In a cluster CONFIG SET sets it for all nodes")                                       \
    X(SECRET, password, "password", "requirepass", "", 0, 512, NULL, LIVE,                         \
      "password that AUTH asks for, or its hash as torcd --hash-password prints it; empty: "       \
      "none. A cluster has one for all nodes")                                                     \
    X(TEXT, acl_file, "acl-file", "aclfile", "", 0, 1024, NULL, START,                             \
      "file of users, a line each: user NAME RULE ...; ACL LOAD reads it again, and ACL SAVE "     \
      "writes it; empty: none")                                                                    \
    X(BOOL, emergency_login, "emergency-login", NULL, "no", 0, 0, NULL, START,                     \
      "for when no user can change users: a client on this machine that knows the setting "        \
      "password may log in as default with all permissions, whatever the ACL rules say")           \
    X(TEXT, disabled_commands, "disabled-commands", NULL, "", 0, 2000, NULL, START,                \
      "commands that clients and scripts can't use at this node, separated by spaces; "            \
      "rename-command in a redis.conf adds one")                                                   \
    X(BOOL, protected_mode, "protected-mode", NULL, "yes", 0, 0, NULL, LIVE,                       \
      "without a password only clients on this machine are served")                                \
    X(ENUM, log_level, "log-level", "loglevel", "notice", 0, 0,                                    \
      "debug|info=verbose|notice|warning=warn|error=nothing", LIVE,                                \
      "lines below this level are not logged")                                                     \
    X(TEXT, log_file, "log-file", "logfile", "", 0, 1024, NULL, START,                             \
      "file for log lines; empty: standard error")                                                 \
    X(TEXT, audit_log_file, "audit-log-file", NULL, "", 0, 1024, NULL, START,                      \
      "file for the audit log, a JSON line for each event; empty: none")                           \
    X(TEXT, audit_log, "audit-log", NULL, "auth,admin,denied", 1, 64, NULL, START,                 \
      "what the audit log records, separated by commas: auth (logins), admin (commands of "        \
      "@admin), denied (what users were refused), write, read")                                    \
    X(ENUM, audit_log_keys, "audit-log-keys", NULL, "yes", 0, 0, "no|hash|yes", START,             \
      "keys in the audit log: as they are, as the first half of their SHA-256, or not at all")     \
    X(BOOL, audit_log_required, "audit-log-required", NULL, "no", 0, 0, NULL, START,               \
      "refuse audited logins and commands while the audit log can't be written, "                  \
      "instead of leaving lines out")                                                              \
    X(SECONDS, acl_stale_max, "acl-stale-max", NULL, "0", 0, INT32_MAX, NULL, LIVE,                \
      "in a cluster: refuse commands of users without all permissions once this node may have "    \
      "missed changes to users for this long; 0: only AT LOCAL, after 60 s")                       \
    X(MILLIS, script_time_max, "script-time-max", "busy-reply-threshold", "5000", 1, 60000, NULL,  \
      LIVE, "a script that runs for longer is ended, and has no effect")                           \
    X(BYTES, script_memory_max, "script-memory-max", NULL, "256mb", 16 << 20, INT64_MAX, NULL,     \
      LIVE,                                                                                        \
      "memory of all scripts together; one that needs more is ended, and has no effect. "          \
      "Unless it is given, at most an eighth of the machine's")                                    \
    X(BYTES, script_cache_bytes, "script-cache-bytes", NULL, "64mb", 1 << 20, INT64_MAX, NULL,     \
      LIVE,                                                                                        \
      "texts of scripts that are kept for EVALSHA. Unless it is given, at most a 32nd of "         \
      "the machine's memory, and for those of EVAL a 32nd of maxmemory")                           \
    X(INT, slowlog_log_slower_than, "slowlog-log-slower-than", NULL, "10000", -1, INT64_MAX, NULL, \
      LIVE, "commands that took longer (microseconds) go to SLOWLOG; -1: none")                    \
    X(INT, tracking_table_max_keys, "tracking-table-max-keys", NULL, "1000000", 0, INT64_MAX,      \
      NULL, LIVE,                                                                                  \
      "keys that CLIENT TRACKING remembers; above that, or above 128 MiB, the oldest are "         \
      "invalidated. 0: only 128 MiB applies. Unless it is given, they also take at most a 32nd "   \
      "of the machine's memory or maxmemory")                                                      \
    X(INT, slowlog_max_len, "slowlog-max-len", NULL, "128", 0, 100000, NULL, LIVE,                 \
      "entries that SLOWLOG keeps")                                                                \
    X(MILLIS, latency_monitor_threshold, "latency-monitor-threshold", NULL, "0", 0, INT32_MAX,     \
      NULL, LIVE, "events slower than this go to LATENCY; 0: none")                                \
    X(SECONDS, snapshot_every, "snapshot-every", NULL, "0", 0, INT32_MAX, NULL, LIVE,              \
      "interval between snapshots; 0: only by SAVE and BGSAVE")                                    \
    X(SECONDS, cold_rewrite_after, "cold-rewrite-after", NULL, "604800", 0, INT32_MAX, NULL, LIVE, \
      "rewrite files of the cold tier that are this old and may hold expired or deleted keys, so " \
      "that their space comes back; 0: only when the disk is running full")                        \
    X(TEXT, snapshot_dir, "snapshot-dir", NULL, "", 0, 1024, NULL, START,                          \
      "directory of snapshots, on the data directory's file system; empty: data-dir/snapshots")    \
    X(INT, snapshot_keep, "snapshot-keep", NULL, "3", 1, 1000, NULL, LIVE,                         \
      "snapshots kept; older ones are removed")                                                    \
    X(ENUM, enable_debug_command, "enable-debug-command", NULL, "no", 0, 0, "no|local|yes", START, \
      "which clients may use DEBUG: none, those on this machine, all")                             \
    X(BOOL, debug_tiny_nodes, "debug-tiny-nodes", NULL, "no", 0, 0, NULL, LIVE,                    \
      "for tests: collections get tiny tree nodes; etcd's API gets a tiny ring of events, tiny "   \
      "pages and buffers, and compacts sooner; short strings are edited in place")                 \
    X(MILLIS, max_clock_skew, "max-clock-skew", NULL, "500", 1, 60000, NULL, START,                \
      "a node whose clock differs by more from the majority's accepts no writes")                  \
    X(BOOL, accept_moved_data, "accept-moved-data", NULL, "no", 0, 0, NULL, START,                 \
      "start a cluster node from a data directory that was copied or moved: only when the "        \
      "original never runs again")                                                                 \
    X(BOOL, found_anew, "found-anew", NULL, "no", 0, 0, NULL, START,                               \
      "bootstrap a new one-node cluster from this node's data: a restored snapshot, or the last "  \
      "surviving node; works once for a directory")                                                \
    X(BOOL, accept_corrupt_log, "accept-corrupt-log", NULL, "no", 0, 0, NULL, START,               \
      "start although the commit log is damaged: everything after the damage is LOST")             \
    X(BOOL, ignore_redis_files, "ignore-redis-files", NULL, "no", 0, 0, NULL, START,               \
      "start a new single node empty, although a dump or log of Redis is in its directory")        \
    X(BOOL, heal_damage, "heal-damage", NULL, "yes", 0, 0, NULL, START,                            \
      "in a cluster, rebuild what a damaged table or blob file held from the other replicas, "     \
      "and remove the file")                                                                       \
    X(SECONDS, shutdown_timeout, "shutdown-timeout", NULL, "10", 0, 3600, NULL, LIVE,              \
      "how long a shutdown waits for clients to read their replies")                               \
    X(TEXT, save, "save", NULL, "", 0, 0, NULL, LIVE,                                              \
      "always empty, for programs that ask: each write is logged; see snapshot-every")             \
    X(INT, hash_max_listpack_entries, "hash-max-listpack-entries", "hash-max-ziplist-entries",     \
      "512", 0, INT64_MAX, NULL, LIVE, SETTING_OF_ENCODINGS)                                       \
    X(BYTES, hash_max_listpack_value, "hash-max-listpack-value", "hash-max-ziplist-value", "64",   \
      0, INT64_MAX, NULL, LIVE, SETTING_OF_ENCODINGS)                                              \
    X(INT, list_max_listpack_size, "list-max-listpack-size", "list-max-ziplist-size", "-2",        \
      INT32_MIN, INT32_MAX, NULL, LIVE, SETTING_OF_ENCODINGS)                                      \
    X(INT, list_compress_depth, "list-compress-depth", NULL, "0", 0, INT32_MAX, NULL, LIVE,        \
      SETTING_OF_ENCODINGS)                                                                        \
    X(INT, set_max_intset_entries, "set-max-intset-entries", NULL, "512", 0, INT64_MAX, NULL,      \
      LIVE, SETTING_OF_ENCODINGS)                                                                  \
    X(INT, set_max_listpack_entries, "set-max-listpack-entries", NULL, "128", 0, INT64_MAX, NULL,  \
      LIVE, SETTING_OF_ENCODINGS)                                                                  \
    X(BYTES, set_max_listpack_value, "set-max-listpack-value", NULL, "64", 0, INT64_MAX, NULL,     \
      LIVE, SETTING_OF_ENCODINGS)                                                                  \
    X(INT, zset_max_listpack_entries, "zset-max-listpack-entries", "zset-max-ziplist-entries",     \
      "128", 0, INT64_MAX, NULL, LIVE, SETTING_OF_ENCODINGS)                                       \
    X(BYTES, zset_max_listpack_value, "zset-max-listpack-value", "zset-max-ziplist-value", "64",   \
      0, INT64_MAX, NULL, LIVE, SETTING_OF_ENCODINGS)                                              \
    X(INT, stream_node_max_entries, "stream-node-max-entries", NULL, "100", 0, INT64_MAX, NULL,    \
      LIVE, SETTING_OF_ENCODINGS)                                                                  \
    X(BYTES, stream_node_max_bytes, "stream-node-max-bytes", NULL, "4096", 0, INT64_MAX, NULL,     \
      LIVE, SETTING_OF_ENCODINGS)                                                                  \
    X(BYTES, hll_sparse_max_bytes, "hll-sparse-max-bytes", NULL, "3000", 0, INT64_MAX, NULL, LIVE, \
      SETTING_OF_ENCODINGS)
