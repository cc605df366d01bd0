/* What a node's view says of the cluster, for people and for judging its health: members by what
 * they are called, how they are heard, and what a layer is to have. */
#pragma once

#include "cluster/cluster_view.h"
#include "node/config.h"

#define CLUSTER_ID_BYTES 41 /* 40 hexadecimal digits, as Redis' node ids; and the end */

const struct ring_member *cluster_look_self(const struct cluster_view *view);  /* NULL: none yet */
const char *cluster_look_name(const struct cluster_view *view, uint64_t node); /* "?": no member */
/* Where clients find a member: its address, but for one that listens to clients of its own machine
 * only, which is this one. */
const char *cluster_look_host(const struct cluster_view *view, const struct ring_member *m);
/* What clients of Redis Cluster are to connect to (the setting advertise-endpoint): NULL, where
 * that is a host they know already. */
const char *cluster_look_endpoint(const struct cluster_view *view, const struct ring_member *m,
                                  enum config_endpoint endpoint);
/* All members in the order of their names, numbers in them by their value: n2 before n10. The array
 * is the caller's to free(3). */
const struct ring_member **cluster_look_sorted(const struct cluster_state *state,
                                               unsigned *ret_count);
const char *cluster_look_id(uint64_t node, char to[CLUSTER_ID_BYTES]);
const char *cluster_look_state(unsigned ring_state);
const char *cluster_look_reach(const struct cluster_view *view, uint64_t node);
/* The same state for a sentence that begins with the node: "is dead", "is suspect". */
const char *cluster_look_reach_phrase(const struct cluster_view *view, uint64_t node);
const char *cluster_look_stage(unsigned ring_stage);
/* What this node waits for that is no member yet, or what keeps it out; NULL: it is not known. */
const char *cluster_look_awaited(const struct cluster_view *view);
/* How this node hears another: itself is alive. */
enum cluster_reach cluster_look_how(const struct cluster_view *view, uint64_t node);
/* Heard, and not taken for dead by the cluster log. */
bool cluster_look_live(const struct cluster_view *view, uint64_t node);
/* A majority of the members with the cluster log is heard, so that what it says comes here. */
bool cluster_look_told(const struct cluster_view *view);
/* How many replicas each partition of the layer has at least. */
unsigned cluster_look_owners(const struct cluster_view *view, unsigned layer);
/* Replicas that a partition of the layer is to have now: as many as wanted, or as there are members
 * for them. */
unsigned cluster_look_wanted(const struct cluster_view *view, unsigned layer);
/* The first keyspace that has its rows in the layer; "?": none. */
const char *cluster_look_keyspace(const struct cluster_view *view, unsigned layer);
