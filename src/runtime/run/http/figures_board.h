/* A snapshot of the node's metrics, which HTTP requests read without waiting for any shard.
 *
 * Once a second a task visits each shard in turn, between two commands, and sums up their metrics.
 * The main thread then publishes the sum. While a shard is stalled the previous snapshot stays, and
 * at_us shows its age. A background thread measures the files. The main thread also records the
 * cluster's events each second, even if a shard is stalled. */
#pragma once

#include "admin/figures.h"
#include "base/histogram.h"
#include "command/stats/errors.h"
#include "node/hits.h"
#include "run/cluster/group_figures.h"

struct server;

struct figures_files { /* measured every ten seconds, or less often with many files */
    uint64_t log_bytes, cold_bytes, snapshot_bytes; /* snapshot_bytes excludes shared files */
    uint64_t open, open_max;                        /* file descriptors */
};

struct figures_keyspace {
    uint32_t incarnation;
    uint16_t home, number;
    uint64_t ttl_ms;
    uint64_t bytes; /* size of the keys and values on this node */
    struct size_limit limit;
    uint32_t history_s;
    uint64_t history_bytes; /* on this node */
    struct hits reads;      /* that this node served */
};

struct server_figures {
    uint64_t at_us; /* monotonic; 0: no snapshot yet, as the node is loading */
    struct figures node;
    struct group_sum groups;
    struct error_counts errors;
    uint64_t *calls;                                        /* by command id */
    char space[NODE_SPACES][NODE_SPACE_NAME_BYTES_MAX + 1]; /* names of node.db[]; "": none */
    struct figures_keyspace keyspaces[NODE_SPACES];         /* indexed like node.db[] */
    bool counted; /* no shard was loading: all keys are in the sums */
    struct histogram took_ns[FIGURES_CLASSES];
    uint64_t flush_failures;
    uint64_t free_bytes; /* free disk space */
    struct figures_files files;
};

struct cluster_events;
struct figures_board;
struct figures_recent;

struct figures_board *figures_board_create(struct server *server);
/* Call after the shard and executor threads have stopped. NULL is allowed. */
void figures_board_free(struct figures_board *b);
void figures_board_tick(struct figures_board *b); /* main thread, several times a second */
/* figures_board_look() locks the board and returns the last snapshot. The next two functions also
 * need that lock. Call figures_board_done() promptly: the main thread may be waiting. */
const struct server_figures *figures_board_look(struct figures_board *b);
const struct figures_recent *figures_board_recent(const struct figures_board *b);
const struct cluster_events *figures_board_events(const struct figures_board *b);
void figures_board_done(struct figures_board *b);
