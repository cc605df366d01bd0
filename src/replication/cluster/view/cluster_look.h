/* Queries on a node's view, for status output and health checks: members' names, their
 * reachability, and the layers' replica counts. */
#pragma once

#include "cluster/view/cluster_view.h"
#include "node/config.h"
#include "ring/placement.h"

#define CLUSTER_ID_BYTES 41 /* 40 hex digits, like Redis node ids, plus the NUL */

const struct ring_member *cluster_look_self(const struct cluster_view *view);  /* NULL: none yet */
const char *cluster_look_name(const struct cluster_view *view, uint64_t node); /* "?" if unknown */
/* Returns a member's address for clients. That is 127.0.0.1 if the member runs on this machine and
 * accepts only local clients. */
const char *cluster_look_host(const struct cluster_view *view, const struct ring_member *m);
/* Returns the endpoint for Redis Cluster clients, per the setting advertise-endpoint. NULL means
 * that they should use the host they already know. */
const char *cluster_look_endpoint(const struct cluster_view *view, const struct ring_member *m,
                                  enum config_endpoint endpoint);
/* Returns all members sorted by name in natural order: n2 before n10. The caller frees the
 * array. */
const struct ring_member **cluster_look_sorted(const struct cluster_state *state,
                                               unsigned *ret_count);
const char *cluster_look_id(uint64_t node, char to[CLUSTER_ID_BYTES]);
const char *cluster_look_state(unsigned ring_state);
const char *cluster_look_reach(const struct cluster_view *view, uint64_t node);
/* Returns the reachability as a phrase to follow the node's name: "is dead", "is suspect". */
const char *cluster_look_reach_phrase(const struct cluster_view *view, uint64_t node);
const char *cluster_look_stage(unsigned ring_stage);
/* Returns why this node is not a member yet, or NULL if the reason is unknown. */
const char *cluster_look_awaited(const struct cluster_view *view);
/* Returns the reachability of `node`. This node itself is always alive. */
enum cluster_reach cluster_look_how(const struct cluster_view *view, uint64_t node);
/* Whether gossip shows `node` as alive, and the cluster log has not declared it dead. */
bool cluster_look_live(const struct cluster_view *view, uint64_t node);
/* The members that are neither alive nor suspect. One that gossip does not know has been down since
 * before this node started, or for very long. Valid as long as the view. */
struct ring_dead cluster_look_dead(const struct cluster_view *view);
/* Whether this node reaches a majority of the cluster log's voters, and so receives its updates. */
bool cluster_look_told(const struct cluster_view *view);
/* Returns the lowest replica count among the layer's partitions. */
unsigned cluster_look_owners(const struct cluster_view *view, unsigned layer);
/* Returns the layer's target replica count: the configured one, capped by the number of eligible
 * members. */
unsigned cluster_look_wanted(const struct cluster_view *view, unsigned layer);
/* Returns the name of the layer's first keyspace, or "?" if it has none. */
const char *cluster_look_keyspace(const struct cluster_view *view, unsigned layer);
