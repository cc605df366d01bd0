/* Whole nodes of a cluster in simulated processes: shard, groups and the cluster's driver as torcd
 * has them, over a gossip that is the simulation's: everybody in it hears of everybody, a little
 * later, and takes for dead who has been down for a while. What runs on top is the caller's. */
#pragma once

#include "base/list.h"
#include "cluster/driver/cluster.h"
#include "cluster/driver/retention.h"
#include "command/front.h"
#include "machine/machine.h"
#include "node/config.h"
#include "node/node.h"
#include "sim/member/member_world.h"
#include "sim/node/cluster_holds.h"
#include "sim/world/process.h"

#define CLUSTER_SIM_NODES      8
#define CLUSTER_SIM_SHARDS     4
#define CLUSTER_SIM_PARTITIONS 64

struct cluster_sim;
struct grpc_port;
struct reshard_watch;

struct cluster_part { /* a shard of it */
    struct cluster_host *host;
    struct env env; /* of all but the first, which has the process' */
    struct engine *engine;
    struct shard *shard;
    struct groups *groups;
    struct cluster_shard *cluster_shard;
    struct machine *commands; /* where commands run */
    struct front *front;
    struct cluster_view *view; /* to be handed to it */
    struct env_task *mail, *mail_last;
    struct retention_shard retention;
    bool unheld;
};

struct cluster_host { /* one life of a process */
    struct process *p;
    struct cluster_sim *sim;
    struct settings *settings;
    struct node *node;
    struct cluster_part parts[CLUSTER_SIM_SHARDS];
    unsigned shards;
    /* the first one's, which has the cluster log */
    struct shard *shard;
    struct groups *groups;
    struct cluster *cluster;
    const struct env_ops *ops; /* of the environment, under the tap */
    struct env_ops tapped;
    bool told[CLUSTER_SIM_NODES + 1]; /* where links go */
    bool log_open, recovered, draining;
    bool late;           /* the turn was found to be long */
    uint64_t sampled_us; /* the CPU time that busy_look() is told */
    bool drained;        /* it was, and is given no leadership in this life */
    uint64_t identify, identify_us, promise_us, upkeep_us;
    struct retention retention;
    struct retention_drops drops;
    uint64_t tick_us;
    struct buffer promise;
    bool promising;
    struct buffer map; /* of keyspaces, to be stored once the log is synced up to there */
    uint64_t map_version, map_lsn;
    struct list_head requests; /* the caller's */
    struct front_group *fronts;
    struct grpc_port *port; /* on the first shard; NULL: none */
    struct list_head conns; /* sim/node/cluster_conn.h */
    /* sim/node/cluster_watch.h: epochs of the members of groups that it leads, 0: it does not */
    uint64_t led[CLUSTER_SIM_PARTITIONS], watched_lsn;
    /* sim/node/cluster_clearing.h: the index of each vacant place at the last turn, else 0 */
    uint64_t vacant_index[CLUSTER_SIM_PARTITIONS];
    struct cluster_holds holds;
};

struct cluster_sim_limits { /* of each node; they may be lower than torcd would accept */
    unsigned value_bytes, command_bytes; /* value-bytes-max, cluster-command-bytes-max */
    unsigned script_ms, script_bytes;    /* script-time-max, script-memory-max */
};

struct cluster_sim {
    /* set by the caller */
    struct world *world;
    struct net *net;
    struct group_machine *machine; /* of data */
    unsigned partitions;
    unsigned shards;         /* 0: one. So many that the cluster log's partition is of the first */
    unsigned slow_us;        /* of what is made durable beside log and tier, about */
    uint64_t log_keep_bytes; /* of each group behind a flush, for who lags: else a snapshot */
    uint64_t log_bytes_max;  /* that setting, with all that follows it; 0: the log is cut early */
    uint64_t uncommitted_bytes_max; /* of Raft's limits; 0: more than clients write */
    uint64_t cache_bytes;           /* of each shard; 0: enough for all rows */
    uint64_t sizes_us;              /* of cluster_options; 0: nodes send no reports */
    bool heals;                     /* tiers have a tier_damage (sim/world/tier.h) */
    bool probes;                    /* nodes look for a slow one, as in torcd */
    bool tiny_nodes;                /* the setting debug-tiny-nodes */
    bool reorders;                  /* the setting pipeline-reorder */
    const char *etcd_keyspace;      /* that setting; NULL: nodes have no gRPC port */
    bool clock_reserved;            /* stamps are reserved ahead, as on real disks */
    bool commands;    /* no `machine`: nodes have sessions, and apply what torcd applies */
    bool backed_up;   /* a caller makes backups: sim/node/cluster_holds.h checks them */
    bool sync_always; /* replies wait for syncs; as the processes' option says */
    struct member_world
        *members; /* who tells nodes whether their clocks are right; NULL: all are */
    void (*stopping)(struct cluster_host *h); /* its requests get no answer; may be NULL */
    void (*turned)(struct cluster_host *h);   /* its gRPC port may have output */
    void (*said)(struct cluster_sim *s, unsigned node, const char *name, const char *text);
    void *ctx;
    unsigned budget_bytes;            /* node/budget.h; 0: no limit */
    struct cluster_sim_limits limits; /* all 0: the defaults */
    struct reshard_watch *reshard;    /* NULL: no home spreads */

    struct prng prng;
    struct process *p[CLUSTER_SIM_NODES + 1];
    struct world_event tick;
    uint64_t watched;         /* sim/node/cluster_watch.h: the newest epoch looked at */
    struct cluster_sim_past { /* sim/node/cluster_clearing.h: of each partition */
        struct ring_set owners;
        bool forked; /* rebuilt or renewed, so indexes of former replicas mean nothing */
        bool left_out[CLUSTER_SIM_NODES + 1]; /* of a rebuild, and taken for dead since */
    } past[CLUSTER_SIM_PARTITIONS];
    /* durable, of each node */
    uint64_t cluster[CLUSTER_SIM_NODES + 1];
    uint64_t birth[CLUSTER_SIM_NODES + 1]; /* of its directory; 0: process_birth() */
    struct buffer promised[CLUSTER_SIM_NODES + 1];
    unsigned expect[CLUSTER_SIM_NODES + 1]; /* its settings */
    struct cluster_founding founding[CLUSTER_SIM_NODES + 1];
    bool join[CLUSTER_SIM_NODES + 1];
    bool accepts_moved[CLUSTER_SIM_NODES + 1];   /* the setting accept-moved-data */
    unsigned join_list[CLUSTER_SIM_NODES + 1];   /* the nodes that its `join` names, a bit each */
    uint64_t unannounced[CLUSTER_SIM_NODES + 1]; /* features that it hides, as an older build */
    bool views_held[CLUSTER_SIM_NODES + 1];      /* its shards get no newer view meanwhile */
    /* gossip */
    bool in[CLUSTER_SIM_NODES + 1]; /* hears and is heard */
    bool unmet[CLUSTER_SIM_NODES + 1]
              [CLUSTER_SIM_NODES + 1]; /* the first does not know the second */
    struct buffer meta[CLUSTER_SIM_NODES + 1];
    struct cluster_sim_clock { /* what the node knew of its clock, and when */
        uint64_t kept;
        int64_t own_ms;
        unsigned boot;
    } clock[CLUSTER_SIM_NODES + 1];
    uint64_t down_us[CLUSTER_SIM_NODES + 1];
    unsigned unseen; /* cut off, so that gossip takes it for dead soon; 0: none */
    bool unheard[CLUSTER_SIM_NODES + 1][CLUSTER_SIM_NODES + 1]; /* [who][whom], though others do */
    uint64_t linked_us[CLUSTER_SIM_NODES + 1][CLUSTER_SIM_NODES + 1]; /* likewise: last heard */
};

extern const struct process_app cluster_app; /* its ctx is the cluster_sim */

void cluster_sim_begin(struct cluster_sim *s);
/* Gives the nodes a tiny budget in a quarter of the seeds. Call before they start. */
void cluster_sim_draw_budget(struct cluster_sim *s);
void cluster_sim_end(struct cluster_sim *s); /* the processes are the caller's, freed before */

static inline struct groups *cluster_host_groups(struct cluster_host *h, uint32_t partition)
{
    return h->parts[partition % h->shards].groups;
}

/* It was told that it is no member any more. */
static inline bool cluster_sim_removed(const struct cluster_host *h)
{
    return h->shard->view != NULL && h->shard->view->removed;
}

bool cluster_sim_runs(const struct cluster_sim *s, unsigned node); /* its process is up */
/* NULL unless it is up, has recovered and does not wait for its disk. */
struct cluster_host *cluster_sim_host(struct cluster_sim *s, unsigned node);
/* The same, or it stands still: connections to it are made, and what they bring is read later. */
struct cluster_host *cluster_sim_life(struct cluster_sim *s, unsigned node);
const struct cluster_state *cluster_sim_state(struct cluster_sim *s, unsigned node);
/* The newest that anybody has; NULL: none is founded. */
const struct cluster_state *cluster_sim_newest(struct cluster_sim *s);
/* NULL: all is at rest: members active, rows settled with their replicas and no others, led, and
 * known to everybody. Else what is not. members 0: however many there are. */
const char *cluster_sim_unsettled(struct cluster_sim *s, unsigned members);
void cluster_sim_describe(struct cluster_sim *s, struct buffer *out);
void cluster_sim_note(struct cluster_sim *s); /* the same, into the trace */
/* The net is blocked between it and most others of the cluster. */
bool cluster_sim_cut_off(const struct cluster_sim *s, unsigned node);
/* The host that leads the partition's group, NULL: nobody does. */
struct cluster_host *cluster_sim_leader(struct cluster_sim *s, unsigned partition);
/* A row as this host has it, its tier asked where it is not in memory: ST_NOTFOUND, or appended. */
int cluster_sim_row(struct cluster_host *h, const struct key *key, struct buffer *out);
/* With its counter and stamp before it, which are the same everywhere, too. */
int cluster_sim_row_whole(struct cluster_host *h, const struct key *key, struct buffer *out);
