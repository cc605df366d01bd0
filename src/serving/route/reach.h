/* What a shard knows of its cluster for commands: the view, who led which partition last, which
 * nodes answer. Made when the shard's view first says that the node is of a cluster; a node that
 * stands alone has none.
 *
 *   session ─▶ relay ─▶ route ─▶ serve      groups of this node, whichever shard
 *                         └────▶ rpc        other nodes: rpc_serve ─▶ serve
 *
 *   relay   a session's commands: makes requests of them, and replies of the answers
 *   route   requests, each until it is answered, wherever its leader is by then, or time is over
 *   rpc     requests that are carried to another node and back
 *   serve   requests at the groups that are led here */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/map.h"
#include "cluster/state/cluster_numbers.h"
#include "cluster/view/cluster_view.h"
#include "command/front_state.h"
#include "command/sentinel.h"
#include "machine/machine.h"
#include "route/lane/lane_advice.h"
#include "route/logins_store.h"
#include "route/nodes/libraries_lease.h"
#include "route/password_follow.h"
#include "route/reach_confirm.h"

#define REACH_TICK_US      10000
#define REACH_SLOW_TICK_US 100000  /* for the waits of blocked clients */
#define REACH_TXN_SWEEP_US 200000  /* transactions that were left are looked for */
#define REACH_SILENT_US    400000  /* a node that owes an answer for so long is not asked first */
#define REACH_HEARD_US     2000000 /* it may still be about to answer */
#define REACH_PING_US      100000  /* and is pinged so often, from half of that on */
#define REACH_SWEEP_US     20000   /* leaders are told to other shards so often */
#define REACH_IDLE_US      1000000 /* the period of both sweeps while all groups are idle */
#define REACH_LAG_US       100000  /* before its time is over, what waits for a replica says so */
#define REACH_INCOMING_MAX 65536   /* messages of other nodes at a time; beyond: SERVE_BUSY */
#define REACH_SPARES_MAX   256     /* routes and relays kept for the next ones, each */
#define REACH_SPARE_BYTES  4096    /* of a buffer that is kept with them */
#define REACH_WINDOW       4096    /* ids of rpcs that are remembered, of one shard of one node */
#define REACH_TELL_US      500000  /* no new id came for so long: who gives an old one is told so */

struct recent;

struct reach_window {
    uint64_t highest, moved_us; /* since when that is the highest */
    uint64_t seen[REACH_WINDOW / 64];
};

struct reach_peer { /* another node */
    uint64_t node;
    unsigned owed;            /* answers */
    bool mute;                /* it owed one for too long, and has not been heard since */
    uint64_t silent_since_us; /* it has owed something since then and has not been heard */
    uint64_t pinged_us;
    uint64_t confirmed_id;          /* reach_confirm.c's: an rpc that it has answered */
    uint64_t clock, clock_heard_us; /* rpc_deadline.c's: its deadline clock; when that was heard */
    bool idle;                      /* pubsub_idle.c's: it has no subscribers, */
    unsigned idle_turns;            /* turns with something for it since it was asked */
    uint64_t idle_asked_us, idle_said_us;
    uint32_t survey_mute_link; /* survey.c's: it is mute on this link; 0: on none */
    uint64_t survey_mute_us;   /* when it timed out, or was last asked since */

    struct reach_window *windows[NODE_SHARDS_MAX]; /* of its shards' rpcs */
    uint64_t long_answer_us;                       /* when its last long answer came; 0: never */

    uint64_t timed_id, timed_us;     /* rpc.c's: the ping whose round trip is timed; 0: none */
    uint64_t late_us;                /* when an answer was last late; 0: it has recovered */
    uint64_t overdue_id, overdue_us; /* the request that was last seen overdue, and when */
};

struct reach_part {            /* of a partition that is led here, as to transactions */
    uint64_t term, steps;      /* of transactions, proposed here */
    uint64_t swept;            /* the applied index at which the sweep last looked */
    struct buffer young;       /* txn_push.c's: transactions that have just taken their locks */
    unsigned locking;          /* LOCKs proposed, not yet applied */
    unsigned unlocking;        /* the same of the other steps */
    unsigned scans;            /* that wait until nothing is locked */
    uint64_t scans_us;         /* one at least since then */
    unsigned lanes_first;      /* lanes that hold back plain writes and LOCKs (lane.h) */
    uint64_t lane_moved_us;    /* a lane last began or finished something */
    uint64_t missed_until_us;  /* until then, it has recently not answered a transaction */
    uint64_t lingers_until_us; /* until then, a transaction counts as slow to unlock */
    bool clean;                /* the sweep found nothing, and no step was proposed since */
    struct reach_shown *shown; /* route_shown.c's, of a quorum keyspace; NULL: nothing yet */
};

struct reach {
    struct front *front;
    struct machine *machine;   /* for reads */
    struct cluster_view *view; /* the one looked at last */
    bool clustered;
    bool events_brought; /* this node's own setting of events was given to the cluster */
    bool users_asked;    /* the node's users are being proposed */
    bool users_first;    /* this node was the cluster's only member */
    struct password_follow password;
    struct logins_store logins;
    uint64_t self;
    struct machine_spaces spaces;
    uint64_t quorum;                             /* databases of MODE QUORUM: a bit each */
    struct cluster_numbers numbers[NODE_SPACES]; /* of those */
    bool had_homes;     /* some keyspace has a home, or has spread from one */
    uint64_t looked_us; /* the clock in this session's share of the turn: for leases */
    struct reach_confirm confirm;
    struct libraries_lease lease;

    struct recent *recent;   /* what commands took that went through groups */
    struct list_head routes; /* struct route: of this front, under way */
    /* Of commands that are over: a write makes one of each, with all their buffers. */
    struct list_head spare_routes, spare_relays; /* struct route, struct relay */
    unsigned spare_routes_count, spare_relays_count;
    struct buffer body;      /* of a message, while it is made */
    struct buffer published; /* pubsub_nodes.c's: for the other nodes, not yet on its way */
    unsigned published_count;
    unsigned published_turns; /* how many, each soon after the one before */
    uint64_t published_us;    /* the last of them */
    uint64_t published_left_us;
    struct env_timer published_timer;
    struct buffer held; /* pubsub_idle.c's: the same, for those without subscribers */
    unsigned held_count;
    struct env_timer held_timer;
    struct pubsub_backlog *backlog;     /* NULL: nothing waited yet */
    struct map64 *tracking_streams;     /* tracking_nodes.c's, by node; NULL: none */
    struct tracking_listener *listener; /* the same file's; NULL: none */
    struct map64 *surveys;              /* struct survey, by id: those that wait */
    uint64_t survey_last;
    struct list_head scripts_sought; /* script_nodes.c's */
    struct list_head batches;        /* struct serve_batch: that run here */
    /* Waits of blocked clients that are under way, apart from the other routes and batches. */
    struct list_head sleeping_routes, sleeping_batches;
    struct map64 *waits_by_client; /* serve_wait.c's */
    unsigned sleepers;             /* ... in sleeping_batches */
    uint64_t slow_tick_us;         /* when both lists are visited next */
    struct list_head incoming;     /* struct incoming: of other nodes */
    struct map64 *rpcs;            /* struct rpc, by id: of this front, not yet answered */
    struct map64 *peers;           /* struct reach_peer, by node */
    unsigned refresh_next; /* rpc_deadline.c's: the place among the view's peers to go on from */
    uint64_t rpc_last;
    uint64_t rpc_twice;         /* ids up to this one may be another life's too; 0: none */
    unsigned unsent;            /* of them, answered, but there is no link for that */
    bool answered_long;         /* until then, reads do not check their link for room */
    uint64_t large_strings[8];  /* hashes of keys that were lately extended (relay/relay.c) */
    unsigned answering;         /* struct incoming */
    unsigned queued;            /* of them, whose askers hear now and then that they wait */
    struct list_head txns;      /* struct txn: coordinated here */
    uint64_t txn_bytes;         /* the memory that recent ones have needed (txn_room.c) */
    uint64_t no_crowd_until_us; /* txn_note_stall() */
    struct map64 *lanes;        /* lane.c's */
    struct map64 *lane_txns;    /* lane_txn.c's */
    struct txn_hints *hints;
    struct list_head tails;   /* struct txn_tail: decided, being resolved */
    struct list_head pushes;  /* struct txn_push */
    struct list_head blocked; /* struct serve_item: of this shard's groups, wait for locks */
    struct reach_part *parts; /* by place */
    struct sweep *sweep;      /* txn_push.c's */
    struct retire *retire;    /* retire.c's */
    struct reshard *reshard;  /* reshard.c's */
    enum reshard_step reshard_step;
    struct list_head stills; /* serve_backup.c's: leaders of this shard that stand still */
    struct long_replies *long_replies;
    struct lane_advice advice[NODE_SPACES]; /* by database */
    struct sentinel_watch sentinel;         /* of the first shard: sentinel_announce() */
    struct env_timer sweep_timer;
    uint64_t late_stamp; /* the last given beyond the clock to a transaction */
    unsigned pushing;
    unsigned push_asks; /* of them, that wait for a coordinator's word */
    uint64_t swept_us;  /* leaders were looked at */
    struct env_timer timer;
};

/* Whether the node is of a cluster, by the shard's view; then f->reach is there. */
bool reach_look(struct front *f);
void reach_free(struct front *f);
struct reach_peer *reach_peer(struct reach *r, uint64_t node);
/* Whether the group is that of its partition still, as far as is known here. A layer that lost its
 * last keyspace is cleared, and its places are given to other groups when it is used again: who has
 * not heard of it may lead the old one, which takes nothing that is kept. */
bool reach_group_stands(const struct reach *r, const struct group *g);
/* Whether something came lately from this node, however busy it is. */
bool reach_heard(const struct reach *r, uint64_t node);
/* Whether nothing comes from this node: an answer that it owes may never come. */
bool reach_unheard(struct reach *r, uint64_t node);
/* Whether it is of no use to ask this node first. One that has said goodbye still answers what it
 * was asked. */
bool reach_silent(struct reach *r, uint64_t node);
/* At each turn's end: what this shard's groups know of their leaders is for all shards. */
void reach_turn_end(struct front *f);
/* The databases that scripts may use: strong ones that have a number. */
uint64_t reach_script_dbs(const struct reach *r);
/* The leader of the partition's group was seen there. */
void reach_learn(struct front *f, uint16_t partition, uint64_t node);
/* Whether what was sent over that link may be lost by now (env's link()). */
uint32_t reach_link(const struct reach *r, uint64_t node);
void reach_busy(struct reach *r);       /* the tick is needed */
uint64_t reach_due_us(struct front *f); /* from now on, cluster-timeout */

/* Empties a buffer, and keeps its memory unless that is much. */
static inline void reach_buffer_rest(struct buffer *b)
{
    if (b->cap > REACH_SPARE_BYTES)
        buffer_free(b);
    buffer_clear(b);
}
