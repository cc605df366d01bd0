/* Cluster health, fault tolerance and advice. STATUS, CLUSTER STATUS, CLUSTER PLAN, CLUSTER
 * SAFE-TO-STOP and CLUSTER REMOVE all use this one assessment.
 *
 * It is a pure function of a view and of this node's partition state. A member counts toward a
 * majority while it can acknowledge writes: it is reachable, the cluster log has not declared it
 * dead, its disk answers, and its replica is not seconds behind. A partition is served when it has
 * such a majority and a leader. It can grow only if a majority also has free disk space.
 *
 * Gossip takes seconds to detect a failure, but the links to a dead process close at once. So fault
 * tolerance also discounts members without a link. Health uses gossip only, so a reconnect does not
 * change it. Fault tolerance also discounts replicas that are lost, those of a node that has just
 * started, and votes that don't work in the cluster log.
 *
 *   ok        everything is served, and there is no fault
 *   degraded  everything is served, but there is a fault
 *   down      something is not served, or not to clients of this node
 *
 * All functions except cluster_health() need a view that has the cluster's members. */
#pragma once

#include "base/buffer.h"
#include "cluster/view/cluster_view.h"
#include "node/env.h"
#include "node/node.h"
#include "node/recovery_notes.h"

#define CLUSTER_REASONS_MAX   8
#define CLUSTER_STEPS_MAX     16
#define CLUSTER_COMMAND_BYTES (CLUSTER_NAME_BYTES_MAX + 40)

struct cluster_facts {
    const struct cluster_view *view;
    const struct node *node; /* for the state of the local disk and of the partitions */
    uint64_t now_us, wall_ms;
    int flush_error;   /* error from flushing tables to the local disk; 0: none, or unknown */
    struct env *links; /* If set, members without a link count as down (cluster_look_risky()). */
};

/* --- members and partitions (cluster_facts.c) --- */

bool cluster_acks(const struct cluster_facts *f, uint64_t node); /* `node` can acknowledge writes */
bool cluster_disk_failed(const struct cluster_facts *f, uint64_t node); /* hung or unwritable */
bool cluster_disk_hung(const struct cluster_facts *f, uint64_t node);
bool cluster_unwritable(const struct cluster_facts *f, uint64_t node); /* node_unwritable() */
bool cluster_deleted(const struct cluster_facts *f, uint64_t node);    /* node_deleted() */
bool cluster_cut(const struct cluster_facts *f, uint64_t node); /* `node` has a broken link */
bool cluster_disk_full(const struct cluster_facts *f, uint64_t node);
/* Returns how far another member's clock is ahead of this node's (negative: behind). Returns 0 if
 * message delays could explain the offset, or if this node's clock is wrong. */
int64_t cluster_clock_far_ms(const struct cluster_facts *f, uint64_t node);

/* Whether the replicas in row->other vote, so that both sets need a majority. */
bool cluster_row_joint(const struct ring_row *row);
/* Whether the partition, or the cluster log, has a majority that can acknowledge writes, not
 * counting the node `without` (0: count all). cluster_row_grows() also requires free disk space. */
bool cluster_row_acks(const struct cluster_facts *f, unsigned place, const struct ring_row *row,
                      uint64_t without);
bool cluster_row_grows(const struct cluster_facts *f, unsigned place, const struct ring_row *row,
                       uint64_t without);
bool cluster_log_acks(const struct cluster_facts *f, uint64_t without);
/* Whether the cluster log has certainly lost its majority, so that a change would wait in vain.
 * Voters that are only suspect, unlinked or unknown count as up: they may answer in time. */
bool cluster_log_lost(const struct cluster_facts *f);
/* Whether gossip shows `node` as alive although there is no link to it. Needs f->links. */
bool cluster_unlinked(const struct cluster_facts *f, uint64_t node);
/* Returns a bit mask, by owner index, of replicas that must catch up before they can
 * acknowledge. */
uint64_t cluster_late_owners(const struct cluster_facts *f, unsigned place);
/* The same of Raft replicas that their nodes no longer have, until new ones have replaced them. */
uint64_t cluster_lost_owners(const struct cluster_facts *f, unsigned place,
                             const struct ring_row *row);
/* Whether the node has restarted, and its replicas are not known to work yet. Both may be NULL. */
bool cluster_unverified(struct env *links, const struct cluster_peer *peer);
/* Returns a bit mask, by owner index, of doubtful quorum replicas: those that may have lost
 * acknowledged writes. They accept new writes, but take no part in reads of several replicas. */
uint64_t cluster_doubtful(const struct cluster_facts *f, unsigned place);
/* Whether the partition has a leader, judging by its owners' reports. */
bool cluster_row_led(const struct cluster_facts *f, unsigned place, const struct ring_row *row);

/* Returns the partition's leader, or 0 if it is unknown or down. ours: the caller may access the
 * partition's shard, so the local replica is asked. Otherwise the last report is used. */
uint64_t cluster_leader(const struct cluster_facts *f, unsigned place, bool ours);

/* Whether the partition is not served and no reachable member has any of its data. Only the return
 * of its owners can bring it back. */
bool cluster_row_gone(const struct cluster_facts *f, unsigned place, const struct ring_row *row);
/* Whether it would be gone but for a move's replicas, of which this node has one. */
bool cluster_row_abandoned(const struct cluster_facts *f, unsigned place,
                           const struct ring_row *row);
/* Whether the local replica has seen no leader since it started. There is no grace period. */
bool cluster_row_unsure(const struct cluster_facts *f, unsigned place, const struct ring_row *row);
/* Whether this node has a replica that has been leaderless for NODE_LEADERLESS_US. */
bool cluster_row_stuck(const struct cluster_facts *f, unsigned place, const struct ring_row *row);

/* --- fault tolerance (cluster_risk.c) --- */

/* What would not be served if one member failed now, or was stopped. */
struct cluster_risk {
    uint64_t draining; /* another member that accepts no leaderships; 0: none */
    /* partitions left without a writable majority; place of the first */
    unsigned partitions, first;
    unsigned own; /* those of `partitions` of which the member has a voting replica */
    /* partitions with a majority but no leader now; place of the first */
    unsigned leaderless, unled;
    bool log;       /* the cluster log would have no majority */
    uint64_t heals; /* the member is up, and has the only whole copy for that node; 0: none */
};

static inline bool cluster_risk_none(const struct cluster_risk *r)
{
    return r->draining == 0 && r->partitions == 0 && r->leaderless == 0 && !r->log && r->heals == 0;
}

/* Returns a node with damaged rows of which `node`, up or down, has the only whole copy within
 * reach. Returns 0 if there is none. */
uint64_t cluster_last_copy(const struct node *here, uint64_t now_us, uint64_t node);
/* Fills in one risk per member, in the map's order. `f` comes from cluster_look_risky(). */
void cluster_risks(const struct cluster_facts *f, struct cluster_risk *ret_risks);
/* "without node n1, 256 partitions have no majority (first: partition 0 of keyspace 0)" */
void cluster_risk_text(const struct cluster_facts *f, uint64_t node,
                       const struct cluster_risk *risk, char text[CLUSTER_REASON_BYTES]);

/* --- replicas of quorum keyspaces (cluster_lacks.c) --- */

struct cluster_lack {
    uint64_t writes; /* writes that a member's replicas are known to be missing */
    unsigned partitions;
};
struct cluster_lack cluster_lacks(const struct cluster_facts *f, uint64_t node);
/* Returns a metric from the member's last load report, or -1 if it is unknown. */
int64_t cluster_load(const struct cluster_facts *f, uint64_t node, enum node_load_field field);
/* Returns the member's last load report, or NULL if there is no recent one. */
const struct node_load *cluster_load_of(const struct cluster_facts *f, uint64_t node);
/* Appends each member's count of writes that lost a conflict, or nothing if there are none. */
void cluster_conflicts_say(const struct cluster_facts *f, struct buffer *out);

struct cluster_kept {
    uint64_t node, since_ms; /* tombstones since `since_ms` (wall time) are kept for `node` */
    unsigned partitions;     /* partitions affected; 0: tombstones are purged normally */
};
/* Returns the node that has blocked the purge of tombstones for the longest time. */
struct cluster_kept cluster_kept(const struct cluster_facts *f);
/* Format cluster_lacks() and cluster_kept() as sentences. Return false if there is no problem. */
bool cluster_lack_text(const struct cluster_facts *f, uint64_t node,
                       char text[CLUSTER_REASON_BYTES]);
bool cluster_kept_text(const struct cluster_facts *f, char text[CLUSTER_REASON_BYTES]);

/* --- health --- */

/* Counts of partitions by condition, over all layers in use. */
struct cluster_tally {
    unsigned count, placed, moving, fewer, without_majority, without_leader;
    unsigned without_rows; /* quorum partitions whose data no replica has */
    unsigned least, most;  /* lowest and highest target replica count */
    unsigned lost;         /* bit mask of layers in which a partition has no majority */
    /* bit mask of layers in which a partition has a majority but stays leaderless */
    unsigned unled;
    unsigned late;      /* a live replica has to catch up */
    unsigned unsure;    /* this node has found no leader since it started */
    unsigned full;      /* a majority is up, but too few replicas have free disk space */
    unsigned gone;      /* no replica is left (cluster_row_gone()) */
    unsigned doubtful;  /* a live quorum replica may have lost acknowledged writes in a power cut */
    uint64_t lags_at;   /* a node with a doubtful replica */
    uint64_t waits_for; /* an unreachable owner of a doubtful partition; 0: none */
    unsigned lacking;   /* served with all replicas up, but one is missing writes */
    bool isolated;      /* this node has no link to any other (cluster_isolated()) */
    unsigned unreached; /* served by other nodes, but not through this isolated one */
    unsigned differing; /* the last scrub found replicas that differ */
    unsigned stalled;   /* led and with a majority, but writes have failed for seconds */
};

/* Partitions that clients of this node can't use. */
static inline unsigned cluster_unserved(const struct cluster_tally *t)
{
    return t->without_majority + t->without_leader + t->without_rows + t->unreached;
}

struct cluster_advice {
    char text[CLUSTER_REASON_BYTES];     /* a sentence without the final period */
    char command[CLUSTER_COMMAND_BYTES]; /* performs the step, on any node; "": no command */
    uint64_t node;                       /* the node concerned; 0: no particular one */
};

struct cluster_health {
    const char *word; /* "ok", "degraded", "down" */
    bool stands; /* the first reason states its own impact, so it is printed without a prefix */
    unsigned reason_count, step_count;
    unsigned outage; /* if down: the index of the first reason for that, or 0 if it was omitted */
    unsigned reasons_omitted, steps_omitted; /* if not 0, the list's last entry gives this count */
    char reasons[CLUSTER_REASONS_MAX + 1][CLUSTER_REASON_BYTES];
    struct cluster_advice steps[CLUSTER_STEPS_MAX + 1]; /* what to do, the most urgent first */
    struct cluster_tally tally;
    struct cluster_risk *risks;    /* owned; one per member, in map order; NULL: not assessed */
    struct recovery_list recovery; /* owned; empty if the risks are not assessed */
};

/* On a standalone node, checks only local state such as the disk and loading. `links` is used for
 * the risks, and to detect isolation and TLS failures. */
void cluster_health(const struct cluster_facts *f, struct env *links,
                    struct cluster_health *ret_health);
void cluster_health_done(struct cluster_health *h); /* frees what it owns */
/* Whether the member at this index of the map is up, and everything would be served without it. `f`
 * comes from cluster_look_risky(). */
bool cluster_may_fail(const struct cluster_facts *f, const struct cluster_health *h,
                      unsigned member);
/* Appends a summary of a sentence or two: the state, its reason, and the next step. */
void cluster_health_say(const struct cluster_facts *f, const struct cluster_health *h,
                        struct buffer *out);
/* What to do about a keyspace whose transactions wait for one another. */
void cluster_advise_spread(const struct cluster_keyspace *k, char text[CLUSTER_REASON_BYTES]);
/* Fills in h->steps (cluster_advice.c). Called by cluster_health(). */
void cluster_advise(const struct cluster_facts *f, struct env *links, struct cluster_health *h);
