/* The node: its shards, and what they share.
 *
 * What changes while it runs changes only while all shards are held (shard_acquire), so each shard
 * reads it without locks; the keyspace map is read with relaxed loads because a session may look
 * ahead while its shard is held, and must look again when `version` has moved before it executes.
 *
 * Recovery: node_create() with empty engines; node_load_meta() from the cold tier; node_replay()
 * for each record of the commit log in order; node_recovered(); then the shard threads start. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "log/identity.h"
#include "log/log.h"
#include "node/backups.h"
#include "node/large.h"
#include "node/load.h"
#include "node/metrics.h"
#include "node/pace.h"
#include "node/reshard_status.h"
#include "node/shard.h"
#include "node/size_limit.h"
#include "ring/member.h"
#include "ring/slot.h"

struct settings; /* node/config.h */
struct groups;   /* group/groups.h */

#define NODE_DBS                  16 /* keyspaces that SELECT has numbers for; the first places */
#define NODE_SPACES               64 /* places for keyspaces: the numbers', and of those with other names */
#define NODE_SPACE_NONE           UINT32_MAX /* the incarnation of a place that is empty */
#define NODE_SPACE_NAME_BYTES_MAX 64u
#define NODE_SPACE_TTL_MS_MAX     (UINT64_C(1000000000) * 1000) /* thirty-one years */
#define NODE_HISTORY_SECONDS_MAX  (366u * 24 * 3600)
#define NODE_NUMBER_MAX           32767 /* given to a keyspace with a name; the lowest is NODE_DBS */
#define NODE_SHARDS_MAX           64
/* The actor of all that a Raft group writes: its log says what came first, so it needs no life. */
#define NODE_ACTOR_GROUP 1

/* Keyspaces: the place is what sessions and commands carry (`db`), SELECT's number for the first
 * NODE_DBS, which are always there; id is that of the incarnation that its rows have, born an id
 * for the keyspace's whole life, so that who was in one that is gone is told, whatever is there
 * now. Stored whole, in log records (LOG_META) and in the cold tier under "keyspaces":
 *
 *   u8 format 6 | u64 version | u32 next_id | u8 NODE_DBS | NODE_DBS x u32 id
 *   | u8 n | n x (u8 place | u32 id | u32 born | u64 ttl_ms | u8 length | name | u16 home
 *                 | u16 number | u32 history | u32 seconds | size limit)
 *
 * where n are the named ones, and those of numbers with a TTL, a home, a history or a limit
 * (without a name). Format 5 has no limits, format 4 no histories either, format 3 no given
 * numbers, format 2 no homes, format 1 ends before n. An id below next_id that is not in the map is
 * dropped. */
struct node_keyspaces {
    uint64_t version;
    uint64_t sequence; /* odd while the map is being changed */
    uint32_t next_id;
    uint32_t id[NODE_SPACES];      /* NODE_SPACE_NONE: the place is empty */
    uint32_t born[NODE_SPACES];    /* 0: of a number */
    uint64_t ttl_ms[NODE_SPACES];  /* of keys written without a life of their own; 0: none */
    uint16_t home[NODE_SPACES];    /* of the incarnation (ring/slot.h) */
    uint16_t number[NODE_SPACES];  /* given by KEYSPACE ... DB (call/db_number.h); 0: none */
    uint32_t history[NODE_SPACES]; /* its id (call/history.h), from next_id too; 0: none */
    uint32_t history_seconds[NODE_SPACES];
    uint64_t histories; /* the places that have one, a bit each */
    uint64_t limited;   /* the places that have a size limit, a bit each */
    struct size_limit limit[NODE_SPACES];
    char name[NODE_SPACES][NODE_SPACE_NAME_BYTES_MAX + 1]; /* "": a number's, or empty */
};

/* What is said of a partition by who leads it, or by its replica here: hints, relaxed atomics. */
struct node_part {
    uint64_t bytes;                    /* of one replica, about */
    uint64_t sent, total, bytes_per_s; /* rows on their way to new replicas; total 0: none are */
    uint64_t moved_us;                 /* when that was said, monotonic */
    uint64_t led;                      /* 1: by a replica here */
    uint64_t
        leader; /* the node that leads, as the replica here knows; 0: it does not, or is none */
    /* An owner's replica knows no leader: this node's since then, 0: it does; that of another one,
     * by its place among the owners, when it last said so (NODE_LEADERLESS_US). Monotonic. */
    uint64_t leaderless_us, leaderless_told_us[RING_REPLICAS_MAX];
    uint64_t leader_found; /* 1: this node's replica has known one since it began */
    /* 1: this node's replica has had, once since the start, all that was committed when it found
     * its leader (of MODE quorum: all that a majority had). The others are of its shard alone. */
    uint64_t level, level_us, level_index;
    /* Owners whose replicas lack what was committed seconds ago, a bit each by their place, as the
     * leader said last; and how far the log was committed when the leader here looked. */
    uint64_t late, late_index, late_us;
    uint64_t late_news; /* is to be told so often yet */
    /* Of a quorum keyspace, as each owner says of itself: a bit each by their place where writes
     * are missing, and NODE_DOUBT_SHIFT above it where answered ones may be (after a power cut). */
    uint64_t lags;
    /* How many writes each of them lacks, and when that was said last (monotonic). */
    uint64_t lacks[RING_REPLICAS_MAX], lacks_us[RING_REPLICAS_MAX];
    uint64_t lacks_counted; /* a bit for each whose count is that of this node's replica */
    /* For which node deletes since a moment (wall time) stay on disk; when that was said last, and
     * since when this node's replica says it; 0: it does not. */
    uint64_t kept_for, kept_ms, kept_us, keeps_us;
    uint64_t replica; /* the id of this node's replica, once its rows are found; 0: none */
    uint64_t blank;   /* 1: this node is an owner, and its replica never had any of the data */
    /* Of the comparison of its replicas' rows (group/groups_scrub.c). */
    uint64_t scrub_leads;    /* 1: of MODE quorum, and the replica here is to lead that */
    uint64_t scrub_wanted;   /* asked for: it is tried, or told to who leads it, so often yet */
    uint64_t scrub_asked_ms; /* by a command here; wall time, as the next */
    uint64_t scrub_ms;       /* the last one ended then; 0: none is known of */
    uint64_t scrub_rows;     /* that it compared */
    uint64_t scrub_wrong;    /* replicas that it found to differ, */
    uint64_t scrub_node;     /* the last of them there; 0: no majority says who is right */
    uint64_t scrub_here;     /* enum node_scrub_here: who ended it tells the others */
    /* Of its shard alone (command/upkeep/history_upkeep.c): no `expired` event is due before that
     * time, as found in that term of the group. */
    uint64_t due_ms, due_term;
    struct node_heal {                                        /* cluster/driver/cluster_heal.c */
        uint64_t asked_us, sound_us, sound_node, sound_epoch; /* the other owners' last messages */
        struct node_said {
            uint64_t node, damaged_us, unfit_us, backlog_us;
        } said[RING_REPLICAS_MAX];                         /* by node, in no order */
        uint64_t step_us, lead_us, recheck_us, backlog_us; /* of its shard alone, as is: */
        bool damaged;
    } heal;
    struct node_recovery {        /* cluster/driver/cluster_recovery.c; of its shard alone */
        uint64_t applied, stalls; /* at the last report; reports since a write was applied */
        uint64_t healed_ms;       /* when damaged rows were last dropped; wall time */
        bool diverged;            /* at the last report */
    } recovery;
};

enum node_scrub_here { NODE_SCRUB_ELSEWHERE, NODE_SCRUB_UNTOLD, NODE_SCRUB_TOLD };
#define NODE_SCRUB_TRIES 5

/* Without a leader for so long is more than an election; others are told from then on, each second,
 * and forget it when they don't hear it again. */
#define NODE_LEADERLESS_US      5000000
#define NODE_LEADERLESS_TOLD_US 4000000
/* Of a replica that lacks entries for so long no majority is made up: who waits for its answer
 * waits until it has caught up. */
#define NODE_LATE_US     5000000
#define NODE_DOUBT_SHIFT 8
#define NODE_LATE_NEWS   3
#define NODE_LACKS_US    4000000 /* what was said of quorum keyspaces is taken for so so long */

/* SAVE, BGSAVE: filled by the caller, who keeps it until done ran on its shard's thread. */
struct node_snapshot {
    void (*done)(struct node_snapshot *snapshot, int st);
    struct shard *home;
    bool of_given_up; /* it has partitions that the cluster gave up, and is never pruned */
    char path[512];   /* where it was written, when st is 0 */
};

/* Facts of the process and the commit log, for INFO and STATUS. 0 and "" where unknown. */
struct node_process {
    uint64_t pid;
    unsigned tcp_port;
    uint64_t rss_bytes, rss_bytes_max; /* now, and at its highest */
    uint64_t used_bytes;   /* resident or swapped out, without what the allocator keeps unused */
    uint64_t memory_bytes; /* of the machine, or the control group's limit */
    uint64_t cpu_user_us, cpu_system_us;
    uint64_t shards_user_us, shards_system_us; /* a part of it: of the threads that run commands */
    uint64_t startup_bytes;                    /* used_bytes before there were data */
    uint64_t fragmented_bytes; /* unused, in the allocator's pages that are in use */
    uint64_t peer_messages_sent, peer_messages_received; /* to and from other nodes */
    uint64_t log_start_lsn, log_synced_lsn;
    /* Of the log's fdatasyncs. */
    uint64_t log_syncs, log_sync_us_total, log_sync_us_mean, log_sync_us_max;
    uint64_t log_sync_us_now;   /* so long one is under way; 0: none */
    uint64_t log_lines_dropped; /* log lines that nobody read or stored in time */
    char os[128];               /* as uname(1) says it */
    char allocator[32];         /* and its version */
    char executable[256];       /* path */
};

/* What the runtime does for commands; set before the shards start. */
struct users; /* acl/users.h */
struct node_hooks {
    void *ctx;
    /* Fills *process, which is all zero. NULL: nothing is known. From any shard's thread. */
    void (*process)(void *ctx, struct node_process *process);
    /* Whether the argon2id hash is of the password. Blocks for long: for background threads. */
    bool (*password_matches)(const char *hash, struct slice password);
    int (*snapshot)(void *ctx, struct node_snapshot *snapshot); /* ST_AGAIN: one is under way */
    /* Keeps the users over a restart, unless it has kept a later version. Blocks for a disk: for
     * background threads. NULL: nothing is kept. */
    int (*users_store)(void *ctx, uint64_t version, struct slice users);
    /* The same for any short value; the last call wins. */
    int (*meta_store)(void *ctx, const char *name, struct slice text);
    /* These are in force now, for threads that are no shards. On the first shard's. NULL: nobody
     * asks. */
    void (*users_changed)(void *ctx, struct users *users);
    /* The users that acl-file names now, and the same file written anew. Both wait for a disk.
     * NULL: the settings name no users. */
    int (*users_read)(void *ctx, struct users **ret_users, char *error, size_t error_bytes);
    int (*users_write)(void *ctx, const struct users *users, char *error, size_t error_bytes);
    int (*config_rewrite)(void *ctx, char *error, size_t error_bytes); /* waits for a disk */
    /* Whether the process can do what `fresh` says of this setting, before CONFIG SET makes it the
     * node's; else a negative status and why. All shards are held. NULL: it can. */
    int (*config_check)(void *ctx, struct settings *fresh, unsigned setting, char *error,
                        size_t error_bytes);
    /* Lines of INFO about other nodes and the groups, all shards being held; may be NULL. */
    void (*cluster_info)(void *ctx, struct buffer *out);
    /* A setting was changed by CONFIG SET, under the lock of node_config_lock. */
    void (*config_changed)(void *ctx);
};

struct node_options {
    struct settings *settings; /* the node's from now on to read; changed through CONFIG SET */
    unsigned shards;
    unsigned partitions;
    bool durable;                          /* there is a log */
    bool upgraded, field_ttls, unfinished; /* as the identity says */
    bool commit_on_sync;                   /* fsync always: a turn is committed when it is synced */
    uint64_t actor;     /* of dots; 0: each partition goes on with the one it had */
    uint64_t hlc_floor; /* the last reservation persisted: stamps are above it; 0: none */
    uint64_t hash_seed;
    uint64_t now_ms;
    uint64_t clock_kept; /* what `clock_kept` of struct node was before the restart; 0: not known */
};

enum node_audit { /* how the audit log is */
                  NODE_AUDIT_WELL,
                  NODE_AUDIT_FAILS,   /* it can't be written: lines wait, or are dropped */
                  NODE_AUDIT_REFUSES, /* it is required, and no more lines can wait */
};

/* Whether a client has to log in. NODE_DOOR_SETTING: if the setting `password` is not empty. */
enum node_door { NODE_DOOR_SETTING, NODE_DOOR_SHUT, NODE_DOOR_OPEN };

struct node {
    struct settings *settings;
    unsigned shards, partitions;
    /* Of engines and groups: with that of the cluster log, and those of further layers, behind the
     * partitions (ring/slot.h). What nobody uses costs nothing. */
    unsigned places;
    bool durable, commit_on_sync;
    bool upgraded;            /* atomic: node_upgraded() */
    bool field_ttls;          /* atomic: node_has_field_ttls() */
    bool finished;            /* atomic: node_upgrade_finished() */
    bool loading;             /* commands get -LOADING; atomic: node_loading() */
    const char *awaited_name; /* advertise-host, while the start waits for it; relaxed atomic */
    unsigned io_uring_shards; /* that serve clients with it; relaxed atomic */
    /* Data may grow by so many bytes, until the log ends there, before the disk's room is looked at
     * again. 0: what is left is kept for deletes, and for giving space back. Relaxed atomics. */
    uint64_t grow_bytes, grow_lsn;
    int64_t reserve_bytes; /* left for moves on a short disk (command/reserve.h); relaxed atomic */
    int clock_error;       /* why hlc_reserved could not be moved on, or 0; relaxed atomic */
    bool freed;            /* a delete was asked for since the disk last had room; relaxed atomic */
    bool disk_hung;        /* atomic: node_disk_hung() */
    bool unwritable;       /* atomic: node_unwritable() */
    bool deleted;          /* atomic: node_deleted() */
    bool renamed;          /* the data directory is no longer at its path; relaxed atomic */
    bool has_given_up;     /* there is a snapshot of_given_up; relaxed atomic */
    bool etcd_deleted;     /* the store that the etcd port served is gone; relaxed atomic */
    uint8_t audit;         /* enum node_audit; relaxed atomic */
    uint8_t door;          /* enum node_door; relaxed atomic, as is: */
    bool users_told; /* there are rules for users: who may log in is known to the shards alone */
    /* Files of the cold tier that are known to be damaged, and the number in the name of one
     * of them (0: not known). Relaxed atomics. */
    uint64_t damaged_files, damaged_file;
    uint64_t level0_files;      /* of the cold tier, as of the last second. Relaxed atomic */
    struct tier_damage *damage; /* the cold tier's; may be NULL */
    /* The keyspace whose transactions wait for one another in a lane here, and until when that is
     * told to the other members (route/lane/lane_advice.h). Relaxed atomics. */
    uint64_t spread_keyspace, spread_until_us;
    /* Until then it takes no leaderships (monotonic; relaxed atomic): it has given away all. */
    uint64_t yields_us;
    /* When a leadership was last lost here, and when one on trial was (group/group_trial.h); 0:
     * never. Monotonic; relaxed atomics. */
    uint64_t lead_lost_us, trial_failed_us;
    uint64_t stalled_us; /* sum of short stalls of the whole process; relaxed atomic */
    /* Shards that still apply what their log held at the start; such a node takes no leaderships
     * either (group/groups_catchup.c). Atomic. */
    unsigned applying;
    struct busy *busy; /* node/busy.h */
    uint64_t hash_seed, actor, hlc_floor;
    enum identity_log log_past; /* what a replay found; set before groups_recover() */
    uint64_t hlc_reserved; /* stamps stay below; moved on, once persisted, by node_hlc_reserved() */
    /* What the other nodes' clocks said of this one's (base/wall_judge.h): to be kept over a
     * restart. Relaxed atomic. */
    uint64_t clock_kept;
    /* The clock that the first shard goes by, less the monotonic one; 0: that shard hears no other
     * clock. Relaxed atomic. */
    int64_t clock_first_ms;
    struct node_keyspaces keyspaces;
    /* The newest map known to survive a power cut; and the one that will be it when the log is
     * synced up to the position, of shard 0's thread. */
    struct node_keyspaces keyspaces_durable, keyspaces_pending;
    uint64_t keyspaces_pending_lsn;
    /* The highest stamp of another node that was refused as it is not below hlc_reserved, which is
     * to be moved beyond it: node_stamp_want(). Relaxed atomic. */
    uint64_t stamp_wanted;
    /* The furthest of the shards' clocks (now_ms), about: see node_clock_ms(). */
    uint64_t clock_ms;
    uint64_t keyspaces_stored_version; /* what the cold tier has; under the truncation lock of
                                          src/runtime/run */
    /* Images of backups hold rows of keyspaces that may be dropped meanwhile: above 0 the cold
     * tier's compaction keeps those. Atomic. */
    uint64_t dropped_stay;
    struct node_hooks hooks;
    struct shard *shard[NODE_SHARDS_MAX];
    struct groups *groups[NODE_SHARDS_MAX]; /* set by groups_create(); NULL: none */
    struct cluster *cluster;                /* cluster/driver/cluster.h; NULL: none */
    /* Where the leader of each group was last seen, a node's id; relaxed atomics, a hint. As many
     * as places; 0: not known. */
    uint64_t *leader_hints;
    struct node_part *parts; /* as many */
    struct node_load loads[NODE_LOADS];
    struct refused *refused; /* node/refused.h */
    struct flush_events *flush_events;
    struct recovery_notes *recovery_notes;
    struct sizes *sizes;      /* node/sizes.h */
    uint64_t sizes_wanted_us; /* sizes_wanted() is 0 from then on; atomic */
    uint64_t sizes_measured;  /* the places that shards weigh, a bit each; atomic */
    struct large large;
    uint64_t kept_bytes; /* node/shares.h; relaxed atomic */
    /* By place: the writes that this node refused for the size limit. Relaxed atomics. */
    uint64_t size_refusals[NODE_SPACES];
    int ignored_policy; /* the maxmemory-policy that a persistent node was started with */
    struct reshard_status reshard;
    struct pace moves;  /* of the rows that are sent to replicas, as the cluster's setting says */
    struct pace scrubs; /* of the rows that are compared; so too */
    bool moves_given;   /* move-rate-bytes was set, so it is never lifted; relaxed atomic */
    /* The weight and number of entries that all shards keep (group/group_pins.h). Relaxed atomics.
     */
    uint64_t log_kept, log_kept_entries;
    struct log_holds *log_holds;
    uint64_t scrub_every_us;    /* each partition's; relaxed atomic; 0: only when asked for */
    uint32_t election_extra_ms; /* node/timing.h; relaxed atomic */
    int (*groups_replay)(struct groups *groups, const struct log_record *record);
    /* Told of each record of a partition that keeps its deletes, flushed or not. */
    void (*quorums_replay)(struct groups *groups, const struct record_op *op);
    struct shard_metrics metrics[NODE_SHARDS_MAX];
    struct shard_hits *hits;   /* node/hits.h; one for each shard */
    uint64_t replayed;         /* records of the log, so far */
    struct buffer libraries;   /* as a standalone node: node_libraries.h */
    uint64_t libraries_epoch;  /* atomic: cluster_libraries_note() */
    struct buffer plain_row;   /* see replay_plain(); empty but for the replay */
    int64_t keyspace_replayed; /* the highest that rows were found of */
    uint64_t start_wall_ms;
    struct node_backups backups; /* reported while it stood alone */
    uint64_t last_save_ms;       /* LASTSAVE; relaxed atomic */
    uint64_t saved_writes;       /* node_writes() when that snapshot was begun; relaxed atomic */
    int save_status;             /* of the last snapshot, whoever asked for it; relaxed atomic */
    uint64_t key_list_bytes;     /* of call/key_lists.c; relaxed atomic */
    char id[41];                 /* node id and run id, hexadecimal */
    char run_id[41];
    uint64_t tree_seed;    /* of new trees (types/README.md); relaxed atomic */
    uint64_t cluster_seed; /* from the cluster secret; set before any shard runs */
};

int node_create(const struct node_options *options, struct node **ret_node);
void node_free(struct node *node); /* not the shards, not the settings */

/* The log is being replayed. Once false is seen, all that replay made is seen too. */
static inline bool node_loading(const struct node *node)
{
    return __atomic_load_n(&node->loading, __ATOMIC_ACQUIRE);
}

/* It may hold collections: shard_upgrade_directory(). */
static inline bool node_upgraded(const struct node *node)
{
    return __atomic_load_n(&node->upgraded, __ATOMIC_ACQUIRE);
}

/* Whether this node may store and send what the last release does not know. A standalone node has
 * that from the creation of its directory, or from CLUSTER FINISH-UPGRADE. A member has it once it
 * has seen WIRE_FEATURE_RELEASE in its cluster's state. */
static inline bool node_upgrade_finished(const struct node *node)
{
    return __atomic_load_n(&node->finished, __ATOMIC_ACQUIRE);
}

/* It may hold hashes with field TTLs: shard_mark_row(). */
static inline bool node_has_field_ttls(const struct node *node)
{
    return __atomic_load_n(&node->field_ttls, __ATOMIC_ACQUIRE);
}

#define NODE_GROW_PART 3 /* grow_bytes is this part of the space that is left before -DISKFULL */

static inline bool node_disk_short(const struct node *node)
{
    return __atomic_load_n(&node->grow_bytes, __ATOMIC_RELAXED) == 0;
}

/* Signals a delete or a move, so that server_room_tick() may release reserved space. */
static inline void node_ask_reserve(struct node *node)
{
    /* read first, to keep the cache line shared */
    if (!__atomic_load_n(&node->freed, __ATOMIC_RELAXED))
        __atomic_store_n(&node->freed, true, __ATOMIC_RELAXED);
}

static inline bool node_has_reserve(const struct node *node)
{
    return __atomic_load_n(&node->reserve_bytes, __ATOMIC_RELAXED) > 0;
}

/* The disk is short, or writers wait until its room is looked at again (run/server_room.h). */
static inline bool node_disk_tight(const struct node *node)
{
    return node_disk_short(node) ||
           (__atomic_load_n(&node->grow_bytes, __ATOMIC_RELAXED) == UINT64_MAX &&
            __atomic_load_n(&node->grow_lsn, __ATOMIC_RELAXED) != UINT64_MAX);
}

/* Writes to the disk have been waiting for seconds: nothing can be acknowledged here. */
static inline bool node_disk_hung(const struct node *node)
{
    return __atomic_load_n(&node->disk_hung, __ATOMIC_RELAXED);
}

/* The data directory was deleted, so no restart finds what is written. This never ends. */
static inline bool node_deleted(const struct node *node)
{
    return __atomic_load_n(&node->deleted, __ATOMIC_RELAXED);
}

/* The cold tier is damaged or deleted: nothing is flushed, and no replica is rebuilt. */
static inline bool node_unwritable(const struct node *node)
{
    return __atomic_load_n(&node->unwritable, __ATOMIC_RELAXED) || node_deleted(node);
}

/* For one of these two reasons the node leads nothing, and counts for no majority. */
static inline bool node_disk_failed(const struct node *node)
{
    return node_disk_hung(node) || node_unwritable(node);
}

static inline struct shard *node_shard(struct node *node, unsigned i)
{
    return node->shard[i];
}

static inline unsigned node_shard_index(const struct node *node, uint16_t partition)
{
    return node->shards == 1 ? 0 : partition % node->shards;
}

/* The keyspace incarnation behind SELECT db, and the version to compare before executing. */
static inline uint32_t node_keyspace(const struct node *node, unsigned db)
{
    return __atomic_load_n(&node->keyspaces.id[db], __ATOMIC_RELAXED);
}

/* Acquire: ids and homes that are read after it are at least as new as this version. */
static inline uint64_t node_keyspaces_version(const struct node *node)
{
    return __atomic_load_n(&node->keyspaces.version, __ATOMIC_ACQUIRE);
}

static inline uint16_t node_home(const struct node *node, unsigned db)
{
    return __atomic_load_n(&node->keyspaces.home[db], __ATOMIC_RELAXED);
}

/* key_make_in() with the node's numbers. */
static inline struct key node_key(const struct node *node, unsigned db, struct slice bytes)
{
    return key_make_in(bytes, node_keyspace(node, db), node_home(node, db), node->partitions,
                       node->hash_seed);
}

/* Whether all incarnations so far have a keyspace for nodes (store/record.h). A standalone node
 * where this is false cannot store collections. */
static inline bool node_ids_fit(const struct node *node)
{
    return __atomic_load_n(&node->keyspaces.next_id, __ATOMIC_ACQUIRE) <= ROW_KEYSPACE_IDS;
}

/* Whether ids from ROW_KEYSPACE_NODES on are those of nodes here; else they are incarnations. */
static inline bool node_has_trees(const struct node *node)
{
    return node_upgraded(node) && node_ids_fit(node);
}

/* Whether a standalone node may make so many incarnations more. */
bool node_ids_left(const struct node *node, unsigned count);

/* Whether the id is in no map any more, or is that of such an incarnation's nodes. Any thread. */
bool node_keyspace_dropped(const struct node *node, uint32_t keyspace);
/* And will not be after a power cut either: only then may the cold tier forget its rows
 * (tier_policy), or a FLUSHDB that was not synced would come back undone in part. */
bool node_keyspace_gone(const struct node *node, uint32_t keyspace);
/* At the end of each of shard 0's turns: all changes of the map are in the log below lsn. */
void node_keyspaces_turn(struct node *node, uint64_t lsn, uint64_t synced_lsn);

/* The keyspace that is called so; -1: there is none. On a shard's thread that is not held. */
int node_space_find(const struct node *node, struct slice name);
/* Letters, digits, . _ : and -, and not too many. */
bool node_space_name_ok(struct slice name);
/* The name of what is in the place, "": nothing is. */
const char *node_space_name(const struct node *node, unsigned db, char number[4]);
/* The keyspace that was given this number, which is not 0; -1: there is none. */
int node_space_numbered(const struct node *node, unsigned number);
/* What events and INFO call a keyspace: its number if it has one, else its name. */
#define NODE_NUMBER_BYTES 6
const char *node_space_label(const struct node *node, unsigned db, char number[NODE_NUMBER_BYTES]);
static inline bool node_space_there(const struct node *node, unsigned db)
{
    return node_keyspace(node, db) != NODE_SPACE_NONE;
}

bool node_has_homes(const struct node *node);
/* For a new home: a partition of the shard that has fewest. */
uint16_t node_home_choose(const struct node *node);
/* Gives each numbered database a home, before the node has any key. Nothing is logged. */
void node_begin_with_homes(struct node *node);

/* With all shards held, on the thread of `s`. The change goes into the log of this turn. */
int node_space_create(struct node *node, struct shard *s, struct slice name, uint64_t ttl_ms,
                      uint16_t home, uint16_t number);
void node_space_renumber(struct node *node, struct shard *s, unsigned db, uint16_t number);
void node_space_ttl(struct node *node, struct shard *s, unsigned db, uint64_t ttl_ms);
/* seconds 0 ends the history. One that exists keeps its id. */
void node_space_history(struct node *node, struct shard *s, unsigned db, uint32_t seconds);
void node_space_limit(struct node *node, struct shard *s, unsigned db, struct size_limit limit);
void node_space_rehome(struct node *node, struct shard *s, unsigned db,
                       uint16_t home);                                 /* flushes */
void node_space_drop(struct node *node, struct shard *s, unsigned db); /* none of the numbers */
void node_flush_db(struct node *node, struct shard *s, unsigned db);
void node_flush_all(struct node *node, struct shard *s, uint64_t spared_dbs);
bool node_may_swap(const struct node *node, unsigned a, unsigned b); /* no history, equal limits */
void node_swap_db(struct node *node, struct shard *s, unsigned a, unsigned b);

/* In a cluster its log says what keyspaces there are; not written to this node's log. Rows of those
 * that are gone stay in the engines until route/retire.h lets them go. With all shards held, or
 * none live. The version of `to` is not looked at. After a restart `to` may be older than the
 * stored map: its next_id says which ids it can't know yet. */
void node_keyspaces_follow(struct node *node, const struct node_keyspaces *to);

/* The keyspace map as stored, with the libraries; ST_CORRUPT, ST_VERSION. */
void node_keyspaces_encode(const struct node *node, struct buffer *out);
int node_load_meta(struct node *node, struct slice stored);

/* A record that node_replay() gets soon; the bytes may be anything. */
void node_replay_coming(const struct node *node, const struct log_record *record);
/* One record of the log; the caller lets engines flush when they press (engine_pressure). */
int node_replay(struct node *node, uint64_t lsn, const struct log_record *record);
/* After the last record: actors and clocks are set for new writes. */
void node_recovered(struct node *node);

/* A reservation of the clock is durable (hlc_reserve); any thread. ~0 when nothing is kept. */
static inline void node_hlc_reserved(struct node *node, uint64_t bound)
{
    __atomic_store_n(&node->hlc_reserved, bound, __ATOMIC_RELAXED);
}

/* Any thread. A node that lost power goes on above its reservation, and so ahead of the others'. */
static inline void node_stamp_want(struct node *node, uint64_t stamp)
{
    if (stamp > __atomic_load_n(&node->stamp_wanted, __ATOMIC_RELAXED))
        __atomic_store_n(&node->stamp_wanted, stamp, __ATOMIC_RELAXED);
}

static inline uint64_t node_stamp_wanted(const struct node *node)
{
    return __atomic_load_n(&node->stamp_wanted, __ATOMIC_RELAXED);
}

/* What stamps are reserved ahead of: after the wall clock was set back the shards' clocks are ahead
 * of it, possibly for hours, and go on. Any thread; 0 before the first turn. */
static inline uint64_t node_clock_ms(const struct node *node)
{
    return __atomic_load_n(&node->clock_ms, __ATOMIC_RELAXED);
}

void node_metrics(const struct node *node, struct shard_metrics *ret_sum);
uint64_t node_writes(const struct node *node); /* since the start; any thread */
