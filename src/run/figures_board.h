/* The node's figures for readers over HTTP, who hold no shard and wait for none.
 *
 * Once a second a sum goes from shard to shard: each adds its own between two commands. Then the
 * main thread publishes it. When a shard stands still, what was published before stays, and at_us
 * tells how old it is. Files are looked at by a background thread. The main thread also notes the
 * cluster's events each second, whether or not a shard is stalled. */
#pragma once

#include "admin/figures.h"
#include "base/histogram.h"
#include "command/stats/errors.h"
#include "run/group_figures.h"

struct server;

struct figures_files { /* looked at each ten seconds, or less often where they are many */
    uint64_t log_bytes, cold_bytes, snapshot_bytes; /* the last: that are nowhere else */
    uint64_t open, open_max;                        /* descriptors */
};

struct figures_keyspace {
    uint32_t incarnation;
    uint16_t home, number;
    uint64_t ttl_ms;
    uint64_t bytes; /* of keys and values on this node */
    uint32_t history_s;
    uint64_t history_bytes; /* on this node */
};

struct server_figures {
    uint64_t at_us; /* monotonic; 0: none yet, as the node loads */
    struct figures node;
    struct group_sum groups;
    struct error_counts errors;
    uint64_t *calls;                                        /* by command id */
    char space[NODE_SPACES][NODE_SPACE_NAME_BYTES_MAX + 1]; /* names of node.db[]; "": none */
    struct figures_keyspace keyspaces[NODE_SPACES];         /* the same ones */
    bool counted; /* no shard was loading: all keys are in the sums */
    struct histogram took_ns[FIGURES_CLASSES];
    uint64_t flush_failures;
    uint64_t free_bytes; /* of the disk */
    struct figures_files files;
};

struct cluster_events;
struct figures_board;
struct figures_recent;

struct figures_board *figures_board_create(struct server *server);
/* The threads of the shards and of the executor have ended. NULL is allowed. */
void figures_board_free(struct figures_board *b);
void figures_board_tick(struct figures_board *b); /* main thread, some times a second */
/* What was published last, until it is given back: soon, as the main thread may wait for that. */
const struct server_figures *figures_board_look(struct figures_board *b);
const struct figures_recent *figures_board_recent(const struct figures_board *b); /* so long, too */
const struct cluster_events *figures_board_events(const struct figures_board *b); /* likewise */
void figures_board_done(struct figures_board *b);
