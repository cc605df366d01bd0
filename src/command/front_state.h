/* What the sessions of one shard share, and what the fronts of a node do: open to the files that
 * take, admit and run commands, and to the layers above. Others use front.h. */
#pragma once

#include "base/list.h"
#include "call/host.h"
#include "command/access/denials.h"
#include "command/front.h"
#include "command/pubsub/notices.h"
#include "command/stats/errors.h"
#include "command/stats/timing.h"
#include "node/config.h"
#include "ring/slot.h"

#define SETTINGS_RETIRED 64

/* Snapshots taken by commands (how the last one ended: node->save_status); relaxed atomics, for
 * INFO only. */
struct front_saves {
    uint64_t started_ms; /* 0: none is under way */
    uint64_t done, took_ms;
};

/* What INFO compares its counters with, to say what happens in a second. Held shards only. */
struct front_rates {
    uint64_t at_us, commands, input_bytes, output_bytes; /* when last looked at */
    uint64_t commands_per_s, input_per_s, output_per_s;  /* as found then */
};

struct front_blocking {         /* blocking.c's */
    struct list_head all;       /* struct block */
    struct list_head unblocked; /* ... by CLIENT UNBLOCK, until the turn's end */
    struct list_head trips;     /* relay/wait_shards.c's */
    struct buffer numbers;      /* blocking_numbers.c's */
    /* When all waits were last compared with their databases: */
    uint64_t version;
    const struct cluster_view *view;
    const struct wait_transport *transport;
};

struct front_group {
    struct node *node;
    struct eval_group *eval;               /* eval.c's */
    uint64_t monitored;                    /* atomic: the shards that have monitors, a bit each */
    struct monitor_inbox *monitor_inboxes; /* monitor.c's, by shard */
    struct front *fronts[NODE_SHARDS_MAX];
    const struct gather_ops *shards;    /* commands for other shards; NULL: there are none */
    const struct scatter_ops *scatter;  /* scans and counts over the shards */
    const struct wait_transport *waits; /* of blocked clients, on a standalone node */
    const struct relay_ops *relay;      /* NULL: never of a cluster */
    const struct sweep_ops *sweep;      /* NULL: nothing is swept */
    uint64_t next_slowlog_id;           /* relaxed atomic, as are: */
    uint64_t next_client_id;
    uint64_t watches;                  /* of all sessions */
    uint64_t pubsub_serial;            /* of the last message published */
    struct users *users;               /* at first, and when they were changed here last: users.h */
    uint64_t users_version;            /* atomic: how often they were stored */
    uint64_t users_start_epoch;        /* of the users stored before the start; 0: not known */
    uint64_t audit_serial;             /* atomic: lines of the audit log */
    uint64_t deadline_offset_us;       /* atomic: route/rpc_deadline.c's; 0: not drawn yet */
    uint64_t heartbeat_us, resumed_us; /* atomic: abandoned.c's; resumed: after a pause */
    bool sentinel_asked, sentinel_refused; /* atomic: sentinel.h; each has happened */
    bool begins_clustered;                 /* the node starts as a member, or to become one */
    struct front_saves saves;
    struct front_rates rates;
    /* What CONFIG SET replaced: kept for a while, because threads that are not held meanwhile (the
     * main thread's timer) may be looking. A ring. */
    struct settings *retired[SETTINGS_RETIRED];
    unsigned retired_next;
};

struct front {
    struct call_host host;
    struct front_group *group;
    struct shard *shard;
    struct node *node;
    const struct settings *settings; /* of the node, looked up at each session_run() */

    struct list_head sessions;    /* by id */
    struct list_head delayed;     /* sessions that wait for their due_us */
    struct list_head paused;      /* ... for the end of CLIENT PAUSE */
    struct list_head doomed;      /* ... to be closed at the turn's end */
    struct list_head forwarded;   /* parts of other shards' sessions that wait here for room */
    struct list_head outbox;      /* parts that wait to be sent to another shard */
    struct list_head spare_parts; /* of relay/shards.c */
    unsigned spare_part_count;
    struct env_timer timer;
    uint64_t pause_until_us; /* monotonic; 0: no pause */
    bool pause_all;
    bool pause_changed;         /* the timer has to follow */
    uint64_t part_bytes;        /* front_share_output() */
    bool draining;              /* front_drain() */
    uint64_t ran_us;            /* abandoned.c's: the shard last ran then, */
    unsigned stalls;            /* ... and has stalled so often */
    int64_t reserve_used_bytes; /* by moves, since memory is full: reserve.h */
    uint64_t no_room_us; /* admit.c's: deletes have found no room since then; 0: they find some */

    struct call_key *keys; /* of the batch at hand */
    int key_count, key_cap;
    const struct session *keys_of; /* whose batch; NULL: nobody's */
    unsigned keys_db;
    uint64_t keys_version; /* node_keyspaces_version() they were made with */

    struct map *watched;   /* watch.c's: keys of this shard that sessions watch */
    unsigned watches_gone; /* atomic: watches to be swept */
    struct waits *waits;   /* waits.c's, for keys of this shard; NULL: there were none yet */
    struct front_blocking blocking;
    unsigned changes_pollers;    /* admin/changes.c's: blocked readers of several partitions, */
    uint64_t changes_poll_us;    /* ... and when the next reader may poll */
    struct command_stats *stats; /* by command id */
    struct error_counts errors;
    struct timing timing;
    struct slowlog *slowlog;        /* slowlog.c's */
    struct scan_cursors *scans;     /* scan.c's */
    struct pubsub *pubsub;          /* pubsub.h */
    struct eval *eval;              /* eval.c's; NULL: no script was seen here */
    struct sweep *sweep;            /* sweep.c's */
    struct history_upkeep *history; /* history_upkeep.c's; NULL: there was none yet */
    struct backup *backups;         /* route/backup_images.h's; NULL: none */
    struct reach *reach;            /* reach.h; NULL: the node stands alone */
    const uint16_t *homes;          /* by db: the node's, in a cluster reach's */
    const uint8_t *layers;          /* reach's: of the map, by db; NULL: the first one of all */
    struct notices notices;         /* events that wait for the turn's end; shard->notices */
    struct engine_expiry expiry;    /* notices_expiry.c's */
    uint64_t born_ms;               /* wall time */
    int64_t cluster_events; /* reach's: the events that the cluster wants; -1: it says nothing */
    bool clustered;         /* as of the share at hand: keys are reached through groups */
    /* As of the share at hand, commands for other shards or nodes; NULL: all run here. */
    const struct gather_ops *elsewhere;
    struct users *users;  /* of this shard's sessions: permit.h */
    uint64_t users_epoch; /* of the cluster's state that they are from; 0: the node's own */
    /* Since then changes of users may not have come here: too few members with the cluster log are
     * heard. Monotonic; 0: they come. */
    uint64_t rights_since_us;
    uint8_t trust;        /* enum cluster_trust, of the view that it follows */
    uint8_t audits;       /* enum audit_class, a bit each */
    struct user *nobody;  /* whose user is gone */
    struct user *rescuer; /* whom the setting emergency-login lets in, with all rights */
    struct denials denials;
    struct list_head auth_waiting;   /* auth.c's */
    struct auth_check *auth_running; /* NULL: none */
};

/* A key as commands look for it: node_key(), and in a cluster in the keyspace's layer. There
 * the home is that of this shard's view, as in the heads of its commands. */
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
void front_timer_by(struct front *f, uint64_t due_us); /* fires then at the latest */

static inline uint64_t front_now_us(const struct front *f)
{
    return f->shard->env->ops->now_mono_us(f->shard->env);
}

static inline uint64_t front_wall_ms(const struct front *f)
{
    return f->shard->env->ops->now_wall_ms(f->shard->env);
}
