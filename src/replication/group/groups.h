/* The Raft groups of one shard: they share a clock, the shard's batch in the commit log, one fsync,
 * and one frame a turn to each peer.
 *
 * Life: groups_create() before the log is replayed; groups_replay() for each of its LOG_ENTRY and
 * LOG_HARDSTATE records; groups_recover() behind the last one (and node_recovered()); then turns:
 * shard_turn_begin(), messages, proposals and reads, groups_turn(), shard_turn_end(). A group's id
 * is the place of the partition that it replicates (ring/slot.h). */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "group/group.h"
#include "node/node.h"
#include "node/shard.h"

struct groups;

/* What a peer's build may be sent. Each includes those before it. */
enum groups_fit {
    GROUPS_FIT_STATE,    /* the cluster's state, which tells it to exit; its frames are dropped */
    GROUPS_FIT_REQUESTS, /* all but Raft's messages */
    GROUPS_FIT_LOG,      /* those of the cluster log */
    GROUPS_FIT_ALL,
};

/* What groups ask of the cluster that their node is in, as far as this shard knows it. */
struct groups_cluster {
    unsigned (*members)(const struct shard *s);             /* 0: not known */
    bool (*draining)(const struct shard *s, uint64_t node); /* it gives its leaderships away */
    bool (*hung)(const struct shard *s, uint64_t node);     /* its disk does not answer */
    bool (*deleted)(const struct shard *s, uint64_t node);  /* node_deleted(), as gossip says */
    bool (*there)(const struct shard *s, uint64_t node);    /* it may answer */
    bool (*slow)(const struct shard *s, uint64_t node);     /* it answers late */
    bool (*gone)(const struct shard *s, uint64_t node);     /* taken for dead, for good */
    bool (*lost)(const struct shard *s, uint64_t node);     /* its messages are dropped */
    bool (*dropped)(const struct shard *s, uint32_t keyspace);
    bool (*heard)(const struct shard *s, uint32_t keyspace);   /* of it, dropped or not */
    const char *(*name)(const struct shard *s, uint64_t node); /* NULL: no member */
    /* No keyspace or incarnation that was heard of is above this one. */
    uint32_t (*spaces)(const struct shard *s);
    /* cluster/state/cluster_flushes.h, for a partition's place */
    uint32_t (*flushed)(const struct shard *s, uint32_t place, uint64_t stamp);
    uint32_t (*outlived)(const struct shard *s, uint32_t place, uint32_t incarnation,
                         uint64_t *ret_stamp);
    /* What lost against a concurrent write is listed for so long, in so many bytes a partition. */
    void (*conflicts)(const struct shard *s, uint64_t *ret_keep_ms, uint64_t *ret_bytes_max);
    enum groups_fit (*fit)(const struct shard *s, uint64_t node);
    /* Asks the other owners to prefer another leader to this replica, for some seconds. */
    void (*tell_backlog)(const struct shard *s, unsigned place);
    bool (*hands_over)(const struct shard *s, struct group *g); /* group_transfer_to_fit() */
    /* This node has started, and may lack replicas that it had. */
    bool (*unverified)(const struct shard *s);
    /* as in struct raft_links */
    void (*rivals)(const struct shard *s, uint32_t place, struct raft_config *ret_rivals);
};

/* If some replica is damaged, slow or has a backlog, begins a transfer to the best one that is
 * ready. Returns false if none began: the caller then chooses by itself. */
bool group_transfer_to_fit(struct group *g);

struct groups_options {
    struct shard *shard;
    struct group_machine *machine;     /* of all groups but the cluster log's */
    struct group_machine *log_machine; /* of the group node->partitions; NULL: there is none */
    const struct groups_cluster *of;   /* NULL: nothing is known of the cluster */
    /* A message between nodes (wire/messages.def), and the map's epoch in each frame; may be NULL.
     */
    void (*message)(void *ctx, uint64_t from, const struct raft_message *message);
    void (*epoch)(void *ctx, uint64_t from, uint64_t epoch);
    void *ctx;
    uint64_t cluster, node; /* who we are; cluster 0: not yet known, no groups either */
    /* Of the data directory: not shared by a copy of it, nor by one that was restored, nor by
     * itself before a loss of log was accepted. Replicas found under another birth don't come back
     * as their former selves. */
    uint64_t birth;
    struct raft_limits limits;
    /* Flushed entries are kept for followers that are behind (group/group_pins.h): so many bytes by
     * each group, and more from a pool of the node. Without a pool, a follower holds any amount
     * while it makes progress. */
    uint64_t log_keep_bytes, log_pool_bytes;
};

int groups_create(const struct groups_options *options, struct groups **ret_groups);
void groups_free(struct groups *gs); /* no work may be under way */

/* Before groups_recover(), when the log's recovery decides about it. */
uint64_t groups_birth(const struct groups *gs);
void groups_set_birth(struct groups *gs, uint64_t birth);
int groups_replay(struct groups *gs, const struct log_record *record);
/* Before groups_recover(): each replica goes on as the only one of its group, whoever the others
 * were, with all entries that are in its log; its id is `replicas` and the group's. 0: not. */
void groups_set_anew(struct groups *gs, uint64_t replicas);
int groups_recover(struct groups *gs);

/* A replica of the group here. With an empty config it waits to be added by a leader; else `config`
 * is what the group begins with, the same at each founder. id: of the replica, never used before.
 * ST_EXISTS; ST_AGAIN: what was here before is being removed; ST_DENIED: the id was destroyed here;
 * ST_NOSPACE. */
int groups_add(struct groups *gs, uint32_t group, uint64_t id, const struct raft_config *config);
/* The same for a partition that was written without a group until now: its replica begins behind
 * what was written, as if a snapshot of that had been installed, with `config` in force. Inside a
 * turn, and nothing is written to the partition without the group from now on. */
int groups_adopt(struct groups *gs, uint32_t group, uint64_t id, const struct raft_config *config);
/* Forgets the replica and its log; its rows stay until the place is cleared (group_heal.h). */
int groups_destroy(struct groups *gs, uint32_t group);

/* The last replica of the group that was destroyed here, 0: none. Of a group without a replica here
 * the log keeps it, whatever is cut off: no older picture brings it back. */
uint64_t groups_gone(const struct groups *gs, uint32_t group);

struct group *groups_find(const struct groups *gs, uint32_t group); /* NULL: none here */

/* The same among the shard's groups. A standalone node has none. */
static inline struct group *groups_find_on(const struct shard *s, uint32_t group)
{
    const struct groups *gs = s->node->groups[s->id];
    return gs != NULL ? groups_find(gs, group) : NULL;
}

/* All groups, ascending by id: `*at` from 0. NULL at the end. */
struct group *groups_next(struct groups *gs, uint32_t *at);

/* A frame from a peer. Anything may be in it. */
void groups_message(struct groups *gs, struct slice frame);

/* A message between nodes leaves with this turn's frame to that node. From the shard's thread. */
void groups_tell(struct groups *gs, uint64_t node, const struct raft_message *message);
/* A frame of its own, behind all others (env's send_behind()). false: it is dropped. */
bool groups_tell_behind(struct groups *gs, uint64_t node, const struct raft_message *message);
void groups_set_epoch(struct groups *gs, uint64_t epoch); /* what frames say of the map */
uint64_t groups_epoch_heard(const struct groups *gs);     /* the highest in frames of others */
uint64_t groups_frame_epoch(const struct groups *gs);     /* that of the frame being read */
/* The cluster's election timeout (node/timing.h). From the shard's thread, also between turns. */
void groups_set_timeout(struct groups *gs, uint32_t election_ms);
/* Which replicas do not stand for election, a bit each. */
enum groups_gate {
    GROUPS_GATE_PARTITIONS = 1, /* all but the cluster log's */
    GROUPS_GATE_SOLE = 2,       /* those that are their partitions' only voters */
    GROUPS_GATE_SOLE_LOG = 4,   /* the cluster log's, if it is the only voter */
    GROUPS_GATE_SHUT = 8,       /* all; leaders resign, and no replica gets Raft's messages */
};
void groups_set_gate(struct groups *gs, unsigned gate); /* like groups_set_timeout() */
/* The cluster's id when it was 0 at groups_create(). */
void groups_set_cluster(struct groups *gs, uint64_t cluster);

/* In each turn, last before shard_turn_end(): what is due, durable or proposed goes on; messages
 * leave; callbacks run. Asks env for another turn itself when it has more to do. */
void groups_turn(struct groups *gs);

/* All groups rely on pulses: none has had a write or an election lately (raft/bond.h). */
bool groups_idle(struct groups *gs);

/* There are replicas here, or ends of such that the log has to keep: the next two are of use. */
bool groups_any(const struct groups *gs);
/* The log below is not needed by the groups; at most engine_flushed_lsn() is to be cut anyway. */
uint64_t groups_retain_lsn(struct groups *gs);
/* Writes forward what keeps the log from being cut up to lsn, in the turns that follow, and gives
 * up on followers that are behind it. What is not flushed yet stays: flush first. */
void groups_rewrite(struct groups *gs, uint64_t lsn);

/* The time by which rows live: this node's wall clock, or that of the majority when it is off. */
uint64_t groups_now_ms(struct groups *gs);
/* The same, but a shard that hears no other node goes by the first shard. 0: neither hears one. */
uint64_t groups_heard_ms(struct groups *gs);
/* The latest time that a partition with a replica on this shard goes by. It is ahead of
 * groups_now_ms() after all clocks were set back. Without replicas: the shard's own time. */
uint64_t groups_logs_now_ms(struct groups *gs);
/* This node's clock is off: it must not lead by it, nor stamp what others are to take. */
bool groups_clock_bad(struct groups *gs);
/* That node's clock is so far behind the time, as far as it was heard lately. */
bool groups_clock_behind(struct groups *gs, uint64_t node, uint64_t ms);
/* Whether a majority's clocks have confirmed that time. */
bool groups_clock_known(const struct groups *gs);
/* By how much the rates of two nodes' monotonic clocks may differ. */
unsigned groups_drift_percent(const struct groups *gs);

struct groups_counters {
    uint64_t groups, leading;
    uint64_t frames_out, messages_out, bytes_out;
    uint64_t frames_in, messages_in;
    uint64_t dropped_cluster, dropped_group, dropped_malformed; /* what came and was not for us */
    uint64_t dropped_room; /* what came while the log had no room */
    uint64_t elections, entries, commands, applied, reads, copied; /* copied: entries, forward */
    uint64_t snapshots_sent, snapshots_installed, stopped;
    uint64_t sessions_evicted; /* always 0; INFO keeps the field for programs that read it */
    uint64_t scrubs, scrub_rows, scrub_differences; /* comparisons of replicas that it led */
    uint64_t scrub_unread; /* of the differences: replicas of quorum keyspaces with damaged rows */
};
void groups_counters(const struct groups *gs, struct groups_counters *ret_counters);
