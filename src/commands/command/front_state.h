/* State shared by a shard's sessions (struct front) and by a node's fronts (struct front_group).
 * For the files that parse, admit and run commands, and the layers above. Others use front.h. */
#pragma once

#include "base/list.h"
#include "call/host.h"
#include "command/access/denials.h"
#include "command/access/password_start.h"
#include "command/front.h"
#include "command/pubsub/notices.h"
#include "command/stats/errors.h"
#include "command/stats/rates.h"
#include "command/stats/timing.h"
#include "command/stranded.h"
#include "node/config.h"
#include "ring/slot.h"

#define SETTINGS_RETIRED 64

/* Statistics of snapshots taken by commands: relaxed atomics, for INFO only. The last snapshot's
 * result is in node->save_status. */
struct front_saves {
    uint64_t started_ms; /* 0: none is under way */
    uint64_t done, took_ms;
};

struct front_blocking {         /* owned by blocking.c */
    struct list_head all;       /* struct block */
    struct list_head unblocked; /* blocks ended by CLIENT UNBLOCK; handled at the turn's end */
    struct list_head trips;     /* owned by relay/wait_shards.c */
    struct buffer numbers;      /* owned by blocking_numbers.c */
    /* The state against which follow_keyspaces() last checked the waits: */
    uint64_t version;
    const struct cluster_view *view;
    const struct wait_transport *transport;
};

struct front_tracking {     /* command/tracking/tracking.h; all atomic */
    unsigned clients;       /* that have tracking on */
    unsigned readers;       /* that need the changes of other nodes */
    uint64_t sure_until_us; /* then a leader's report is overdue (route/nodes/tracking_nodes.h) */
};

struct front_group {
    struct node *node;
    struct eval_group *eval;               /* owned by eval.c */
    uint64_t monitored;                    /* atomic: bitmask of the shards with monitors */
    struct monitor_inbox *monitor_inboxes; /* one per shard; owned by monitor.c */
    struct front *fronts[NODE_SHARDS_MAX];
    const struct gather_ops *shards;             /* forwards commands to other shards; NULL: none */
    const struct scatter_ops *scatter;           /* scans and counts over the shards */
    const struct wait_transport *waits;          /* for blocked clients on a standalone node */
    const struct relay_ops *relay;               /* NULL: the node can never be in a cluster */
    const struct sweep_ops *sweep;               /* NULL: nothing is swept */
    const struct field_expiry_ops *field_expiry; /* set if `sweep` is */
    uint64_t next_slowlog_id;                    /* this and the next three are relaxed atomics */
    uint64_t next_client_id;
    uint64_t watches;            /* total over all sessions */
    uint64_t pubsub_serial;      /* serial number of the last published message */
    uint64_t denial_ids;         /* atomic: the next id of an entry of ACL LOG */
    struct users *users;         /* the initial users, or the last local change: users.h */
    uint64_t users_version;      /* atomic: how many times the users were stored */
    uint64_t users_start_epoch;  /* epoch of the users loaded at startup; 0: unknown */
    uint64_t audit_serial;       /* atomic: counts the audit log's lines */
    uint64_t deadline_offset_us; /* atomic: see route/rpc_deadline.c; 0: not chosen yet */
    uint64_t backlog_bytes;      /* atomic: the memory of all sessions' backlogs (backlog.h) */
    bool backlog_turn;           /* atomic: a session has backlog.has_turn */
    uint64_t heartbeat_us, resumed_us; /* atomic: last heartbeat, end of last pause (abandoned.c) */
    /* atomic: whether SENTINEL was ever received, and ever refused (sentinel.h) */
    bool sentinel_asked, sentinel_refused;
    uint64_t sentinel_kept;    /* atomic: the master's id, with redis-mode standalone */
    uint64_t member_client_id; /* ids in a cluster begin here: client_id.h */
    bool begins_clustered;     /* the node starts as a member, or to become one */
    struct password_start password;
    struct front_saves saves;
    struct front_tracking tracking;
    struct rates rates;
    /* A ring of the settings that CONFIG SET replaced. They are kept for a while, because threads
     * that are not held (the main thread's timer) may still read them. */
    struct settings *retired[SETTINGS_RETIRED];
    unsigned retired_next;
};

struct front {
    struct call_host host;
    struct front_group *group;
    struct shard *shard;
    struct node *node;
    const struct settings *settings; /* the node's settings, reloaded at each session_run() */

    struct list_head sessions;       /* by id */
    struct list_head delayed;        /* sessions that wait for their due_us */
    struct list_head paused;         /* sessions that wait for the end of CLIENT PAUSE */
    struct list_head budget_waiters; /* sessions that wait for the budget, oldest first */
    uint64_t budget_moved_us;        /* when that queue began, or its oldest session last went on */
    uint64_t budget_least_bytes;     /* the least that a session in it wants */
    uint64_t budget_dropped_bytes;   /* of the last reply that had no room; a guess if it is long */
    uint64_t budget_kept_bytes;   /* of the budget, which did not drain in the last wait for that */
    struct list_head doomed;      /* sessions to be closed at the turn's end */
    struct list_head forwarded;   /* parts from other shards that wait here until they may write */
    struct list_head outbox;      /* parts (command batches) to be sent to another shard */
    uint64_t hurried_turn;        /* the last turn that sent, ran or received a hurried part */
    struct list_head spare_parts; /* free list of relay/shards.c */
    unsigned spare_part_count;
    struct env_timer timer;
    uint64_t pause_until_us; /* monotonic; 0: no pause */
    bool pause_all;
    bool pause_changed;         /* the timer must be rearmed */
    uint64_t part_bytes;        /* front_share_output() */
    bool draining;              /* front_drain() */
    uint64_t ran_us;            /* when the shard last ran (abandoned.c) */
    unsigned stalls;            /* how many times the shard has stalled (abandoned.c) */
    int64_t reserve_used_bytes; /* used by moves since memory became full: reserve.h */
    uint64_t no_room_us;        /* since when deletes have lacked disk space, or 0 (admit.c) */

    struct call_key *keys; /* the keys of the current batch */
    int key_count, key_cap;
    const struct session *keys_of; /* the session that `keys` belongs to, or NULL */
    unsigned keys_db;
    uint64_t keys_version; /* node_keyspaces_version() when `keys` was built */

    struct map *watched;   /* this shard's watched keys (watch.c) */
    unsigned watches_gone; /* atomic: watches to be swept */
    struct waits *waits;   /* waits for this shard's keys (waits.c); NULL until first used */
    struct front_blocking blocking;
    struct stranded stranded;
    unsigned changes_pollers;    /* blocked readers of several partitions (admin/changes.c) */
    uint64_t changes_poll_us;    /* when the next CHANGES reader may poll */
    struct command_stats *stats; /* by command id */
    struct error_counts errors;
    struct timing timing;
    struct slowlog *slowlog;        /* owned by slowlog.c */
    struct top_sampler *top;        /* NULL unless TOP was sent lately */
    struct scan_cursors *scans;     /* owned by scan.c */
    struct pubsub *pubsub;          /* pubsub.h */
    struct tracking *tracking;      /* tracking.h */
    bool tracks;                    /* `tracking` is awake */
    struct eval *eval;              /* owned by eval.c; NULL until first used */
    struct sweep *sweep;            /* owned by sweep.c */
    struct history_upkeep *history; /* owned by history_upkeep.c; NULL until a history exists */
    struct backup *backups;         /* route/backup/backup_images.h; NULL: none */
    struct reach *reach;            /* reach.h; NULL on a standalone node */
    const uint16_t *homes;          /* home by db; points into `node`, or `reach` in a cluster */
    const uint8_t *layers;          /* layer by db; points into `reach`. NULL: all in layer 0 */
    struct notices notices;         /* events that wait for the turn's end; shard->notices */
    struct notices early_events;    /* of incarnations that the view lacks so far (notices.h) */
    uint32_t early_above;           /* the view's last incarnation when they were held */
    struct engine_expiry expiry;    /* owned by notices_expiry.c */
    bool expired_events;            /* notices_expiry_watch() */
    uint64_t born_ms;               /* wall time of the front's creation */
    int64_t cluster_events;         /* cluster-wide notify-keyspace-events; -1: not set */
    bool clustered; /* keys are accessed through groups; updated when a session runs */
    /* Forwards commands to other shards or nodes; NULL: all run here. Updated when a session
     * runs. */
    const struct gather_ops *elsewhere;
    struct users *users;  /* this shard's snapshot of the users: permit.h */
    uint64_t users_epoch; /* the cluster epoch of `users`; 0: they are local to the node */
    /* Monotonic time since which changes to users may have been missed, because too few members of
     * the cluster log are reachable. 0: none are being missed. */
    uint64_t rights_since_us;
    uint8_t trust;        /* enum cluster_trust of the current view */
    bool gated;           /* cluster_gate_closed() of that view */
    uint8_t audits;       /* bitmask of enum audit_class */
    struct user *nobody;  /* placeholder for sessions whose user was deleted */
    struct user *rescuer; /* the user for emergency-login, with all rights */
    struct denials denials;
    struct list_head auth_waiting;   /* owned by auth.c */
    struct auth_check *auth_running; /* NULL: none */
};

/* Builds a command's key like node_key(). In a cluster the key is placed in its keyspace's layer,
 * and the home comes from this shard's view, as in the requests that the shard encodes. */
static inline struct key front_key(const struct front *f, unsigned db, struct slice bytes)
{
    uint16_t home = __atomic_load_n(&f->homes[db], __ATOMIC_RELAXED);
    struct key key = key_make_in(bytes, node_keyspace(f->node, db), home, f->node->partitions,
                                 f->node->hash_seed);
    if (unlikely(f->layers != NULL))
        key.partition = (uint16_t)slot_place(f->layers[db], key.partition, f->node->partitions);
    return key;
}

void front_pause(struct front *f, uint64_t until_us, bool all);
void front_unpause(struct front *f);
void front_timer_by(struct front *f, uint64_t due_us); /* makes the timer fire by due_us */

static inline uint64_t front_now_us(const struct front *f)
{
    return f->shard->env->ops->now_mono_us(f->shard->env);
}

static inline uint64_t front_wall_ms(const struct front *f)
{
    return f->shard->env->ops->now_wall_ms(f->shard->env);
}
