/* Settings of the whole cluster: what the cluster log keeps by name, read. One table: checking,
 * defaults and what CLUSTER GET shows come from it. A value that this version can't read, which
 * another one has set, counts as the default. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"
#include "cluster/state/cluster_state.h"
#include "node/timing.h"

/* X(NAME, name, kind, default, min, max, what it is for); durations in ms, and the smallest that
 * is not 0; the same of bytes. TIMEOUT: a duration that is never 0. SWITCH: yes is 1, no is 0.
 * EVENTS: node/event_classes.h. TEXT: printable UTF-8, whose value as a number is its length. */
#define CLUSTER_SETTING_TABLE(X)                                                                   \
    X(MOVES_PER_NODE, "moves-per-node", NUMBER, 2, 0, 64,                                          \
      "moves that one node sends or receives at a time; 0: none begin")                            \
    X(MOVES, "moves", NUMBER, 16, 0, 1024, "moves in the whole cluster at a time")                 \
    X(MOVE_RATE_BYTES, "move-rate-bytes", BYTES, 32 << 20, 64 << 10, UINT64_C(1) << 40,            \
      "bytes a second that one node sends of partitions which move or are rebuilt; 0: no limit. "  \
      "A copy that can't keep up with a strong partition's writes lifts the default, but not a "   \
      "value that was set")                                                                        \
    X(AUTO_REMOVE_AFTER, "auto-remove-after", DURATION, 0, 10000, 2592000000,                      \
      "a member that has been dead for this long is removed, if nothing loses its majority by "    \
      "that; 0: only CLUSTER REMOVE removes members")                                              \
    X(SCRUB_EVERY, "scrub-every", DURATION, 86400000, 60000, 31536000000,                          \
      "interval at which the replicas of each partition are compared; 0: only by CLUSTER SCRUB")   \
    X(SCRUB_RATE_BYTES, "scrub-rate-bytes", BYTES, 8 << 20, 64 << 10, UINT64_C(1) << 40,           \
      "bytes a second that one node compares of partitions which it leads; 0: no limit")           \
    X(CONFLICT_KEEP, "conflict-keep", DURATION, 86400000, 1000, 31536000000,                       \
      "how long CONFLICTS lists a write that lost to a concurrent one; 0: nothing new")            \
    X(CONFLICT_MAX_BYTES, "conflict-max-bytes", BYTES, 1 << 20, 1 << 10, UINT64_C(1) << 40,        \
      "bytes of such writes that each partition keeps; beyond, they are only counted")             \
    X(QUORUM_KEYSPACES, "quorum-keyspaces", SWITCH, 1, 0, 1,                                       \
      "whether keyspaces of MODE QUORUM may be created; existing ones stay")                       \
    X(FLUSH_STAMPS, "flush-stamps", SWITCH, 0, 0, 1,                                               \
      "has no effect: flushes of quorum keyspaces have a stamp with either value")                 \
    X(NOTIFY_KEYSPACE_EVENTS, "notify-keyspace-events", EVENTS, 0, 0, UINT32_MAX,                  \
      "which keyspace notifications are published; not set: each node's own setting applies")      \
    X(ELECTION_TIMEOUT, "election-timeout", TIMEOUT, TIMING_ELECTION_MS, TIMING_ELECTION_MS,       \
      TIMING_ELECTION_MS_MAX,                                                                      \
      "followers wait between one and two of these for a silent leader before they elect another") \
    X(LABEL, "name", TEXT, 0, 0, 64, "what the status page calls the cluster")                     \
    X(LEADER_ZONE, "leader-zone", TEXT, 0, 0, 31,                                                  \
      "the zone whose nodes lead all partitions that have a replica there; empty: all nodes lead") \
    X(BACKUP_PAUSE, "backup-pause", TIMEOUT, 100, 100, 4000,                                       \
      "how long a backup may pause writes; a third of election-timeout applies if that is longer") \
    X(SLOW_NODE_YIELDS, "slow-node-yields", SWITCH, 1, 0, 1,                                       \
      "whether a node that answers much later than the others gives up its leaderships")

enum cluster_setting_id {
#define X(NAME, ...) CLUSTER_SETTING_##NAME,
    CLUSTER_SETTING_TABLE(X)
#undef X
        CLUSTER_SETTING_COUNT
};

/* By name in any case; -1: there is none. */
int cluster_setting_find(struct slice name);
const char *cluster_setting_name(enum cluster_setting_id id);
/* ST_INVALID, ST_RANGE. */
int cluster_setting_parse(enum cluster_setting_id id, struct slice text, uint64_t *ret_value);
/* "a number between 0 and 64", for errors. */
void cluster_setting_allowed(enum cluster_setting_id id, char *to, size_t bytes);

/* As parse() reads it: "1d", "33554432". */
void cluster_setting_format(enum cluster_setting_id id, uint64_t value, char to[32]);

/* Whether the cluster's log says something of it. */
bool cluster_setting_given(const struct cluster_state *s, enum cluster_setting_id id);
/* What holds. */
uint64_t cluster_setting(const struct cluster_state *s, enum cluster_setting_id id);
/* The same of a TEXT; it belongs to the state. */
const char *cluster_setting_text(const struct cluster_state *s, enum cluster_setting_id id);
