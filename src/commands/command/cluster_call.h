/* How commands look at the cluster: the view of the shard at hand, nodes by what people call them,
 * who leads what as far as this node knows, and what can be served with the nodes that are heard.
 *
 * All of it is this node's picture: who leads is a hint, who is heard is gossip. */
#pragma once

#include "call/call.h"
#include "cluster/status/cluster_health.h"
#include "cluster/view/cluster_look.h"

/* The view that this call looks at, good until the handler returns. NULL: the node stands alone,
 * and that is replied. */
const struct cluster_view *cluster_look(struct call *c);
bool cluster_look_clustered(const struct call *c);
/* Whether clients are told of a Redis Cluster: the node is clustered, and redis-mode shows it. */
bool cluster_look_shown(const struct call *c);
/* Whether redis-mode refuses this command, as one of Redis Cluster. If so, the error is replied.
 * cluster_look() includes this check. */
bool cluster_look_refused(struct call *c);
bool cluster_look_known(const struct call *c); /* and what the cluster log says is known */
/* The member that argv[i] names: by its exact name, its address, or at least eight digits of its id
 * or generated name; "myself" is this node. A chosen name has no short forms, so a repeated command
 * for a member that is gone takes no other. NULL: replied that there is none, or more than one. */
const struct ring_member *cluster_look_named(struct call *c, const struct cluster_view *view,
                                             int i);
/* The same for any word. It appends `hint` to the error. */
const struct ring_member *cluster_look_hinted(struct call *c, const struct cluster_view *view,
                                              struct slice called, const char *hint);
/* The same, but replies nothing. */
const struct ring_member *cluster_look_find(const struct cluster_view *view, struct slice called);
/* The one member whose client or peer address is "host:port"; NULL: none. No name is resolved. */
const struct ring_member *cluster_look_at(const struct cluster_view *view, struct slice address);
/* Appends argv[host] and argv[port] as "host:port". false: there is no number at `port`. */
bool cluster_arg_address(struct call *c, int host, int port, struct buffer *out);
/* The node that leads the partition's group as far as known here; 0: not known. Looks at groups of
 * held shards; of others it has hints. */
uint64_t cluster_look_leader(const struct call *c, unsigned partition);
/* About how many bytes a replica of it has, as far as known here; 0: not known, or none. */
uint64_t cluster_look_bytes(const struct call *c, unsigned partition);
/* To whom clients are sent: the leader if it is an owner, else the first live owner, else the first
 * of them. 0: nobody owns it. */
uint64_t cluster_look_server(const struct call *c, const struct cluster_view *view,
                             unsigned partition);
/* What health is judged by (command/cluster_health.h). */
struct cluster_facts cluster_look_facts(const struct call *c);
struct cluster_facts cluster_look_risky(const struct call *c); /* for what may fail */
/* The same of all who ask; with all shards held. */
void cluster_look_health(struct call *c, struct cluster_health *ret_health);
/* The partition has a majority that can acknowledge, and a leader. */
bool cluster_look_served(const struct call *c, unsigned place, const struct ring_row *row);
/* A pair of a map in a reply. */
static inline void reply_field(struct call *c, const char *name, const char *text)
{
    reply_text(c, name);
    reply_text(c, text);
}
static inline void reply_field_int(struct call *c, const char *name, int64_t value)
{
    reply_text(c, name);
    reply_int(c, value);
}
static inline void reply_field_bool(struct call *c, const char *name, bool value)
{
    reply_text(c, name);
    reply_int(c, value);
}
