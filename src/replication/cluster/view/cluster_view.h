/* The cluster as this node knows it: what the cluster log says, at some epoch, and what gossip says
 * of who is there. A picture that never changes once it is published: each shard has the newest
 * that it was given (shard->view) and keeps what it looks at by a reference.
 *
 * An old map is no danger: requests carry the epoch that they were routed by, and groups know
 * their own configuration. For old users and keyspaces see command/unconfirmed.h. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/hash.h"
#include "cluster/state/cluster_state.h"
#include "cluster/view/cluster_hostnames.h"

struct node; /* node/node.h */
struct raft_config;
struct node_keyspaces;

/* How a member looks from here: unreachable is a hint, only the cluster log removes. */
enum cluster_reach { CLUSTER_UNKNOWN, CLUSTER_ALIVE, CLUSTER_SUSPECT, CLUSTER_DEAD, CLUSTER_LEFT };

/* Why a node that is no member can't become one as it is. */
enum cluster_bar {
    CLUSTER_BAR_NONE,
    CLUSTER_BAR_DATA, /* it has data of its own */
    CLUSTER_BAR_PARTITIONS,
    CLUSTER_BAR_NAME, /* a member has that */
    CLUSTER_BAR_REMOVED,
    CLUSTER_BAR_REDIS_MODE,
};

/* What one JOIN asks for, by cluster_sought_id(). */
#define CLUSTER_SOUGHT_MAX 16 /* addresses of all that are under way */

struct cluster_refusal {
    uint64_t id;     /* of the JOIN */
    const char *why; /* static; NULL: nobody was refused there */
};

static inline uint64_t cluster_sought_id(struct slice address)
{
    return hash_bytes(0, address.data, address.len) | 1; /* not 0 */
}

#define CLUSTER_TOKEN_KEY_BYTES 12 /* all that gossip has left beside the longest name */
#define CLUSTER_ETCD_HOST_BYTES 46 /* an IP address as text, with its terminator */

/* What a node without a cluster secret signs the etcd port's tokens with. No client may see it. */
struct cluster_token_key {
    bool present;
    uint8_t bytes[CLUSTER_TOKEN_KEY_BYTES];
};

struct cluster_peer {
    uint64_t node;
    uint64_t boot;
    uint64_t features; /* that the process of that boot knows; 0: it has not said */
    uint64_t heard_us; /* monotonic, 0: never */
    int64_t clock_ahead_ms;
    uint16_t version_min, version_max; /* of the peers' protocol */
    uint16_t etcd_port;                /* 0: it serves none */
    uint8_t reach;                     /* enum cluster_reach */
    bool clock_known;
    bool draining;     /* takes no leaderships: about to stop, or just started */
    bool slow;         /* leads only what no other can: cluster/driver/cluster_slow.h */
    bool entering;     /* has not stored the cluster's id yet, and drops its frames until then */
    bool disk_short;   /* what is left of its disk is kept for deletes */
    bool has_reserve;  /* but moves go on there: command/reserve.h */
    bool disk_hung;    /* its disk does not answer: it is there, and acknowledges nothing */
    bool unwritable;   /* disk_hung is set because its store is damaged: node_unwritable() */
    bool deleted;      /* unwritable is set because its data directory is gone: node_deleted() */
    bool backs_off;    /* leader balancing hands it nothing: cluster/driver/cluster_lead.c */
    bool cut;          /* it does not hear some node that is there: their link is broken */
    bool unlinked;     /* that is so of this node and it */
    bool unverified;   /* has just started, and may lack writes: cluster/driver/cluster_verify.c */
    bool vote_idle;    /* its vote in the cluster log does not work now: cluster_votes.c there */
    bool vote_stuck;   /* ... and has not for seconds */
    bool clients_here; /* it listens to clients of its own machine only, at 127.0.0.1 */
    uint8_t bar;       /* enum cluster_bar */
    uint64_t sought;   /* the JOIN that named its address; 0: none, or several */
    struct cluster_token_key token_key;
    char etcd_host[CLUSTER_ETCD_HOST_BYTES]; /* where etcd_port is bound; "": all, or unknown */
};

/* Whether the state has what the cluster log decided without this node: cluster_trust.c. */
enum cluster_trust {
    CLUSTER_CONFIRMED,
    CLUSTER_STARTING,    /* not known yet; lasts at most half of cluster-timeout */
    CLUSTER_UNCONFIRMED, /* not known, and the node serves by the state that it has */
};

/* How this process came to be a member. */
enum cluster_origin { CLUSTER_JOINED, CLUSTER_FOUNDED, CLUSTER_RESTARTED };

#define CLUSTER_WAITS_BYTES 150

struct cluster_view {
    unsigned refs; /* atomic */
    uint64_t self;
    uint64_t serial;  /* of later pictures greater */
    uint64_t cluster; /* 0: of none (yet) */
    /* Data is read and written through groups: of a cluster, or waits to found or join one. */
    bool grouped;
    uint64_t log_leader; /* node that leads the cluster log as far as known; 0: nobody */
    bool clock_ok;       /* the wall clock is within max-clock-skew of the majority's */
    bool removed;        /* this node was removed from the cluster: it serves nothing */
    bool said_removed;   /* one member says so: no new node is admitted or served */
    bool unverified;     /* as in struct cluster_peer, of this node */
    bool keeps_replicas; /* none is destroyed: cluster/driver/cluster_return.c */
    uint8_t gate;        /* enum groups_gate; likewise */
    uint8_t trust;       /* enum cluster_trust */
    uint8_t origin;      /* enum cluster_origin */
    bool disk_short;     /* that of any other node is */
    const char *trouble; /* what keeps this node out, for people; NULL: nothing. Static */
    char waits[CLUSTER_WAITS_BYTES]; /* what it waits for, while it is no member; "": not known */
    uint64_t trouble_at; /* the JOIN whose address that was met at; 0: it concerns all */
    const char *met;     /* why who was met where JOIN looks can't come in; the same */
    struct cluster_refusal refused[CLUSTER_SOUGHT_MAX]; /* likewise, of single JOINs */
    const struct cluster_state *state; /* owned; cluster_state_id() == 0: not known yet */
    uint32_t election_ms; /* the cluster's; this node's own setting until the state is known */
    bool quorum_first;    /* the first layer, that of keyspaces 0 to 15, is of MODE QUORUM */
    unsigned peer_count;
    struct cluster_peer *peers; /* owned; ascending by node, this one too */
    struct cluster_hostnames hostnames;
};

struct cluster_view *cluster_view_ref(struct cluster_view *view); /* NULL gives NULL */
void cluster_view_unref(struct cluster_view *view);               /* any thread */

const struct cluster_peer *cluster_view_peer(const struct cluster_view *view, uint64_t node);

static inline bool cluster_view_slow(const struct cluster_view *view, uint64_t node)
{
    const struct cluster_peer *peer = cluster_view_peer(view, node);
    return peer != NULL && peer->slow;
}

static inline bool cluster_view_unwritable(const struct cluster_view *view, uint64_t node)
{
    const struct cluster_peer *peer = cluster_view_peer(view, node);
    return peer != NULL && peer->unwritable;
}

/* Whether data may grow in a group with these members: a majority of them are there and have room
 * on their disks. With fewer it would end with no majority that can take anything, deletes neither.
 * For `moves` the reserve of a peer counts as room. True if no member lacks room. */
bool cluster_view_grows(const struct cluster_view *view, const struct raft_config *config,
                        bool own_short, bool moves);
/* How many of these owners may take data that grows: all but those that are surely away, or have no
 * room on their disks. */
unsigned cluster_view_roomy(const struct cluster_view *view, const struct ring_set *owners,
                            bool own_short);

/* Data is read and written through groups. Else the node stands alone. */
static inline bool cluster_view_clustered(const struct cluster_view *view)
{
    return view != NULL && view->grouped;
}

/* The owners of a partition, of any layer: by its place (ring/slot.h). NULL: nobody, or it is none.
 */
const struct ring_row *cluster_view_row(const struct cluster_view *view, unsigned place);
/* All places that may have a row are below; 0: nothing is known. */
unsigned cluster_view_places(const struct cluster_view *view);
/* Whether all partitions of all keyspaces have owners: those of a new layer get them a moment after
 * the keyspace is there. */
bool cluster_view_owned(const struct cluster_view *view);
/* The place is of a layer of keyspaces of MODE QUORUM: its replicas are no Raft group, so nobody
 * leads it. false of a place that no layer has. */
bool cluster_view_quorum(const struct cluster_view *view, unsigned place);
/* The same, for each request: in most clusters the first layer is strong, and most keys are there.
 */
static inline bool cluster_view_is_quorum(const struct cluster_view *view, unsigned place,
                                          unsigned partitions)
{
    return place < partitions ? view->quorum_first : cluster_view_quorum(view, place);
}
/* What a session's db means: of SELECT's numbers the keyspace with that name. NULL: none. */
const struct cluster_keyspace *cluster_view_db(const struct cluster_view *view, unsigned db);
/* What keyspaces there are, for node_keyspaces_follow(); whether they are others than the node goes
 * by. A number whose keyspace was dropped stays as it was: who asks the view finds that there is
 * none. */
bool cluster_view_keyspaces(const struct cluster_view *view, const struct node *node,
                            struct node_keyspaces *ret_keyspaces);

/* What groups ask (group/groups.h), answered by their shard's view. */
extern const struct groups_cluster cluster_of_groups;
