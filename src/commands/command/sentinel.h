/* Each node also acts as a Redis Sentinel, so that plain clients find a node that serves.
 *
 * Any node serves all keys, so the "master" is only the node that such clients use. It is the
 * member that has been running longest, among those that are reachable and have no known fault.
 * That needs no state and no agreement: nodes with the same view name the same master, and a
 * restarted node does not take the clients back. Nodes may disagree for a while, which is harmless.
 *
 * With redis-mode standalone the master is the leader of database 0's home, which saves a hop. A
 * change of master makes clients reconnect. So a node keeps a master without a fault until another
 * member has led for SENTINEL_STEADY_US. After a fault it announces nothing until the home has a
 * new leader, for SENTINEL_ELECTION_US at most. A client that asks meanwhile gets a serving member.
 *
 * A node that does not serve (cluster/status/cluster_serving.h) names no master, and clients ask
 * the next. Each node notifies only its own subscribers of a change, as a Sentinel does. */
#pragma once

#include "acl/rights.h"
#include "call/call.h"
#include "cluster/status/cluster_health.h"

#define SENTINEL_HOST_BYTES  256
#define SENTINEL_ELECTION_US 3000000
#define SENTINEL_STEADY_US \
    15000000 /* outlasts a temporary handover (cluster/driver/cluster_lead.c) */

struct sentinel_address {
    char host[SENTINEL_HOST_BYTES];
    unsigned port; /* 0: no address */
};

struct sentinel_watch {
    struct sentinel_address announced;
    uint64_t wanted, wanted_since_us; /* the member that becomes master if nothing changes */
    uint64_t election_due_us;         /* a master with a fault is replaced by then */
    bool owed; /* clients may have been sent elsewhere, so even the same master is announced */
};

/* Iterates over the names in the setting sentinel-names. Returns false at the end. */
bool sentinel_name_next(const char **inout_rest, struct slice *ret_name);

/* The next three functions require that the node has its cluster's state. */
struct sentinel_address sentinel_address_of(const struct front *f, const struct ring_member *m);
/* Whether clients may be sent to the member, as far as this node knows. */
bool sentinel_is_up(const struct front *f, const struct ring_member *m);
/* Returns NULL if this node is not serving. */
const struct ring_member *sentinel_master(const struct front *f);

/* Publishes +switch-master if the master has a new address. Called periodically, on one
 * shard of a node in a cluster. Subscribers of patterns get it only after some client has sent
 * SENTINEL to this node: other programs may subscribe to `*`. */
void sentinel_announce(struct front *f, struct sentinel_watch *w);

/* Whether the setting sentinel-login lets a connection run the command without a login. */
bool sentinel_admits_guest(const struct session *s, const struct call *c);
/* Whether sentinel-login lets a connection subscribe to the channel or pattern without a login.
 * Such a connection receives only the messages of SENTINEL_CHANNEL. */
bool sentinel_guest_subscribes(const struct session *s, struct slice name, bool pattern);
/* The command was refused for lack of a login. If it is SENTINEL, that is logged once: most
 * libraries only report that they found no master. */
void sentinel_note_refused(struct session *s, const struct command *cmd);
