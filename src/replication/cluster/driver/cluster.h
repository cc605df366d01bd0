/* A node's part in a cluster: finds the others, founds or joins, follows the cluster log, and makes
 * what the log says true here: replicas come and go, groups change their members, step by step.
 *
 *   struct cluster         one a node, on the shard that has the cluster log's partition
 *   struct cluster_shard   one a shard: makes its groups what the view says
 *
 * The cluster log is the Raft group of partition number node->partitions, behind all data; its
 * state (cluster/state/cluster_state.h) is a row of that partition, written anew by each command.
 * Up to five members vote in it. The others (and those who lag) ask any member for the state when
 * gossip or an answer names an epoch that they don't have: it is a snapshot, so asking once is
 * enough.
 *
 * Each part does only what it can see to be safe, again and again, and may die between any two
 * steps:
 *   - the leader of the cluster log proposes what cluster_next_move() names, members that ask to be
 *     added, and members' facts that changed;
 *   - who leads the group of a partition that moves changes its configuration as the stage says and
 *     proposes the next stage when that is committed;
 *   - everybody adds the replicas that rows name for it, and destroys those that no row names.
 *
 * Standing alone: until it is of a cluster a node has no groups, and its data is written as
 * ever. When the first other node joins, it founds the cluster with itself as the only member: each
 * partition becomes a group of one voter that begins behind what was written (groups_adopt()).
 *
 * Founding together (expect n): each node tells in gossip whom it sees that founds too. When those
 * are exactly n, it promises durably to found with exactly this set; when all n have said that they
 * promised the same set each begins the cluster log with it. A promise is never taken back: a
 * founder that is lost before leaves the others waiting, which they say. Cluster id: a hash of the
 * set.
 *
 * Founding anew, of what one member has (a snapshot, or the last one that is left): the directory
 * has ids of another cluster and node from then on, so no former member is heard, or taken for it.
 * At the start each replica makes itself the only one of its group (groups_set_anew()): what its
 * log holds counts, committed or not. The state is still the former cluster's, and while it is
 * nothing is driven by it, but for one command: CLUSTER_ANEW makes it this cluster's, with this
 * node as the only member. A partition that has no replica here keeps its row: it has no leader,
 * and says so, instead of being empty. Killed anywhere in between, the next start goes on
 * (host/datadir.h remembers). */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/list.h"
#include "base/slice.h"
#include "cluster/state/cluster_founding.h"
#include "cluster/view/cluster_view.h"
#include "group/groups.h"

struct cluster;
struct cluster_shard;

/* What gossip says of one node, this one too. meta: what cluster_meta() of that node said. */
struct cluster_gossip {
    struct cluster_peer peer;
    uint64_t there_us;    /* it surely was there then, as others say, too; 0: never */
    uint64_t linked_us;   /* so long the links to and from it worked; 0: there are to be none */
    struct slice address; /* "host:port" of the peers' port */
    struct slice zone, meta;
};

enum cluster_own { CLUSTER_OWN_NOT, CLUSTER_OWN_PEERS, CLUSTER_OWN_CLIENTS /* their port */ };

/* What the world does for the cluster; called on its shard's thread, carried out later, in order.
 * In simulation the simulator's. */
struct cluster_hooks {
    void *ctx;
    /* Frames to that node go there from now on. */
    void (*set_peer)(void *ctx, uint64_t node, struct slice host, uint16_t peer_port);
    void (*forget_peer)(void *ctx, uint64_t node);
    /* Gossip says this of us from now on. */
    void (*set_meta)(void *ctx, struct slice meta);
    /* Look for others at these addresses (MEMBER_JOIN). asked: until give_up(). */
    void (*seek)(void *ctx, const struct slice *addresses, unsigned count, bool asked);
    /* We are of this cluster: links, datagrams and the identity on disk. Then
     * cluster_identified(). */
    void (*identify)(void *ctx, uint64_t cluster);
    /* Durable: the file "cluster-promise" holds this from now on, then cluster_promised(). Empty:
     * there is no such file any more, nobody need be told. */
    void (*promise)(void *ctx, struct slice bytes);
    /* The new picture is for all shards: each gets cluster_shard_view(), with a reference of its
     * own, on its thread or while it is held. Takes over one reference. */
    void (*publish)(void *ctx, struct cluster_view *view);
    void (*event)(void *ctx, const char *name, const char *text); /* for the log */
    /* The cluster uses what this build does not know: it must end, and says so. May be NULL. */
    void (*unfit)(void *ctx, const char *text);
    /* From any thread: whether who dials this address finds this node itself. May be NULL. */
    enum cluster_own (*own)(void *ctx, struct slice address);
    /* An address that was asked for is of no use. May be NULL. */
    void (*give_up)(void *ctx, struct slice address);
    /* Gossip forgets all others, and says goodbye to them (MEMBER_PART). May be NULL. */
    void (*part)(void *ctx);
};

struct cluster_options {
    struct shard *shard; /* has partition node->partitions */
    struct cluster_hooks hooks;
    uint64_t self, birth;
    uint64_t cluster; /* as the identity says; 0: of none yet */
    const char *name, *host, *zone;
    const char *hostname; /* "": none, or NULL (cluster/view/cluster_hostnames.h) */
    uint16_t client_port, peer_port, weight;
    uint16_t etcd_port; /* 0: it serves none */
    bool clients_here;  /* it listens to clients of its own machine only */
    struct cluster_token_key token_key;
    char etcd_host[CLUSTER_ETCD_HOST_BYTES]; /* as in struct cluster_peer */
    uint16_t version_min, version_max;
    uint64_t features;
    unsigned expect;    /* found with so many; 0: don't */
    uint64_t list_hash; /* of the list of peers that implies `expect`; 0: none */
    struct cluster_founding founding;
    uint64_t sizes_us;    /* how often partitions are measured, and told about; 0: never */
    bool probes;          /* it looks for slow members: cluster/driver/cluster_slow.h */
    bool may_be_copy;     /* the setting accept-moved-data */
    bool join;            /* ask to be added, when somebody answers */
    const char *join_at;  /* at which addresses, for people; may be NULL */
    uint64_t anew;        /* as groups_set_anew() was told; 0: not founding anew */
    uint64_t anew_node;   /* which member of the former cluster this was */
    struct slice promise; /* what was promised in an earlier life; empty: nothing */
};

int cluster_create(const struct cluster_options *options, struct cluster **ret_cluster);
void cluster_free(struct cluster *c);
struct group_machine *cluster_machine(struct cluster *c); /* of the cluster log's group */

/* After replay and groups_recover(): the state as the rows have it. */
int cluster_recovered(struct cluster *c);
/* Before that: a name that was known before the start. */
void cluster_hostname_known(struct cluster *c, uint64_t node, struct slice name);
/* Then: whether it stands alone, and has data of its own. */
bool cluster_has_data(const struct cluster *c);

/* --- events, on its shard's thread, inside a turn --- */

void cluster_gossip(struct cluster *c, const struct cluster_gossip *all, unsigned count,
                    bool clock_ok);
/* Before each cluster_gossip(): an address of `join` that is neither this node's nor that of a live
 * peer, for people; "": there is none. A name that does not resolve is silent too. */
#define CLUSTER_SILENT_BYTES 120
void cluster_set_silent(struct cluster *c, const char *address);
/* This node has another address; gossip says so next. Also before cluster_recovered(). */
void cluster_set_host(struct cluster *c, const char *host);
/* Says in a node's own meta whether its disk hangs, without its shard's thread: that may be waiting
 * for the disk. */
void cluster_meta_set_hung(uint8_t *meta, size_t len, bool hung);
/* A message whose code is none of Raft's and which is for the cluster (MESSAGE_CLUSTER_...). */
void cluster_message(struct cluster *c, uint64_t from, const struct raft_message *message);
void cluster_heard_epoch(struct cluster *c, uint64_t from, uint64_t epoch); /* a frame's head */
/* Gossip or a link was refused by a member because this node was removed. */
void cluster_removed_by(struct cluster *c, uint64_t node);
/* A link was refused, here or there, because the versions of the protocol are too far apart. */
void cluster_version_refused(struct cluster *c);
/* What keeps other nodes from this one, said again while it does: for people. Static. Found out at
 * that address. */
void cluster_kept_apart(struct cluster *c, const char *text, struct slice address);
/* A node that was removed from this cluster was met there, and refused: of interest to who JOINs
 * it. */
void cluster_met_removed(struct cluster *c, struct slice address);
/* What JOIN asked for has this address: what is learned there is for that JOIN. */
void cluster_sought(struct cluster *c, struct slice asked, struct slice address);
void cluster_identified(struct cluster *c);
void cluster_promised(struct cluster *c);
void cluster_turn(struct cluster *c); /* in each turn, before groups_turn() */

/* --- on each shard --- */

int cluster_shard_create(struct cluster *c, struct shard *s, struct cluster_shard **ret_shard);
void cluster_shard_free(struct cluster_shard *cs);
/* Takes the view over; an older one than it has is dropped. */
void cluster_shard_view(struct cluster_shard *cs, struct cluster_view *view);
void cluster_shard_turn(struct cluster_shard *cs); /* as cluster_turn() */

/* --- for commands, on any shard's thread --- */

/* A command of the cluster log (cluster_command_encode). done runs later on the same shard: st 0:
 * *result is the log's own answer, which may be a refusal; ST_CLOSED: nobody leads the log, surely
 * not applied; ST_UNCERTAIN: may be applied or not. Embedded; lives until done. */
struct cluster_proposal {
    void (*done)(struct cluster_proposal *p, int st, const struct cluster_result *result);
    void *orphan; /* freed if the node stops before done; may be NULL */
    /* the cluster's */
    struct env_task task;
    struct list_node link;
    struct shard *home;
    struct buffer command;
    struct cluster_result result;
    struct group_proposal entry;
    uint64_t id, due_us, retry_us, asked; /* asked: a node that was sent it; 0: nobody now */
    int st;
};
void cluster_propose(struct shard *s, struct cluster_proposal *p, struct slice command);

/* JOIN host:port: looks for others there; a node without data that stands alone then joins the
 * other, and lets the other join else. From any shard's thread. */
void cluster_seek(struct shard *s, struct slice address);
/* Once for each cluster_seek(), when nothing comes of it, or all did. A node that then is wanted by
 * nobody parts from whom it met: nothing comes of it later. */
void cluster_seek_end(struct shard *s, struct slice address);
/* Whether the address, in numbers, is this node's own. */
enum cluster_own cluster_own_address(struct shard *s, struct slice address);
/* Found a cluster of this node alone, now (before others are let in). `end`: not any more.
 * Returns NULL, or why this node must not; a static text. */
const char *cluster_found_alone(struct shard *s, bool end);

/* Stop soon: leaderships go to others. true: none are left here. On each shard. */
bool cluster_shard_drain(struct cluster_shard *cs);
