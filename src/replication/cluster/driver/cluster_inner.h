/* Inside struct cluster (cluster/driver/cluster.h); included by its files only.
 *
 *   cluster.c          life, events, turns, pictures for the shards
 *   cluster_send.c     what any shard asks for, brought here
 *   cluster_gossip.c   what nodes say of themselves, and who is told to the links
 *   cluster_birth.c    alone, founding, joining
 *   cluster_waits.c    what a node waits for that is no member yet
 *   cluster_sought.c   which JOIN an address belongs to
 *   cluster_machine.c  the cluster log's machine, its row, the newest state
 *   cluster_ask.c      commands brought to the log, states brought to who lacks them
 *   cluster_spread.c   whether the others have a state
 *   cluster_trust.c    whether this node's state is current
 *   cluster_return.c   what it may do when the cluster has gone on without it
 *   cluster_floor.c    switches on the features that the gate waits for
 *   cluster_drive.c    what the log's leader proposes; the log's own replicas
 *   cluster_votes.c    which of the log's voters do not work
 *   cluster_verify.c   whether this node's replicas work, after a start
 *   cluster_rebuild_log.c, cluster_reseed.c  a new log after the loss of its majority
 *   cluster_sizes.c    how large partitions are, and how far moves
 *   cluster_slow.c     whether this node is slow
 *   cluster_lags.c     what replicas of quorum keyspaces lack
 *   cluster_recovery.c reports of copies, healing and stalled writes (struct cluster_shard)
 *   cluster_shard.c    replicas of data, moves (likewise)
 *   cluster_lead.c     who leads which partition (likewise)
 *   cluster_quorum.c   replicas of quorum keyspaces (likewise)
 *   cluster_vacant.c   frees the partitions that have moved away (likewise)
 *
 * All of it but the last five runs on one shard's thread. */
#pragma once

#include "base/map.h"
#include "base/sm.h"
#include "cluster/driver/cluster.h"
#include "cluster/driver/cluster_rebuild_log.h"
#include "cluster/driver/cluster_slow.h"
#include "cluster/driver/cluster_spread.h"
#include "node/node.h"
#include "node/recovery_notes.h"
#include "store/engine_size.h"
#include "wire/member_message.h"

#define CLUSTER_TURN_US     50000    /* it looks around so often; half as often when calm */
#define CLUSTER_APART_US    15000000 /* what keeps nodes apart is said again at least so often */
#define CLUSTER_PUBLISH_US  250000   /* pictures of peers alone are not newer than that */
#define CLUSTER_ASK_US      5000000  /* a command that is not in the log by then is given up */
#define CLUSTER_REFUSED_MAX 16       /* who was refused is remembered */
#define CLUSTER_INBOUND_MAX 64       /* commands of other nodes under way */

enum cluster_phase {
    CLUSTER_ALONE,
    CLUSTER_PROMISING,   /* the promise is being made durable */
    CLUSTER_FOUNDING,    /* promised; waits for the others' promises */
    CLUSTER_IDENTIFYING, /* the identity is being made durable */
    CLUSTER_MEMBER,
};

/* What a node says of itself in gossip (cluster_gossip.c). */
struct cluster_meta {
    bool joins, draining, disk_short, has_reserve, disk_hung, unwritable, clients_here, cut, slow;
    bool deleted, backs_off;
    bool has_data, looked; /* looked: it knows, since it sees others */
    bool unverified;
    uint8_t expect;
    uint64_t cluster;
    uint64_t seen, promised; /* hashes of sets of founders; 0: none */
    uint64_t features, birth;
    uint16_t client_port, etcd_port, weight, partitions;
    struct cluster_token_key token_key;
    char etcd_host[CLUSTER_ETCD_HOST_BYTES];
    struct cluster_founding founding;
    char name[CLUSTER_NAME_BYTES_MAX + 1];
};

struct cluster_known { /* a node as gossip has it */
    struct cluster_peer peer;
    uint64_t dead_us;         /* taken for dead since; 0: is not */
    uint64_t cut_us;          /* the link to it is known to be broken since; 0: it works */
    struct cluster_meta meta; /* name "": it said nothing that could be read */
    struct cluster_probes probes;
    struct message_cluster_report report; /* its last answer to a survey */
    uint16_t port;
    char host[RING_HOST_BYTES_MAX + 1];
    char zone[RING_ZONE_BYTES_MAX + 1];
};

struct cluster_sought { /* an address that a JOIN named, or that its name has */
    uint64_t id;        /* cluster_sought_id(); 0: the place is free */
    const char *why;    /* whoever is there was refused; NULL: was not */
    char address[RING_HOST_BYTES_MAX + 10];
};

struct cluster_refused { /* asked to be added, and can't be */
    uint64_t node, until_us;
};

struct cluster_votes { /* cluster_votes.c */
    struct cluster_idle_vote {
        uint64_t replica, since_us;
        bool replaces; /* the log has committed that it needs no other replica on that node */
        bool lasts;
    } idle[CLUSTER_VOTERS_MAX];
    unsigned count;
    uint64_t reported_us;
    uint64_t commits[2], sampled_us; /* the log's commit index at two samples, the older first */
};

struct cluster_inbound { /* a command that another node sent */
    struct cluster *of;
    struct list_node link;
    struct group_proposal entry;
    uint64_t from, id, due_us;
    bool ended; /* with `st` and `result`; the answer waits for a link */
    int st;
    struct buffer result;
};

enum cluster_inbox_kind {
    CLUSTER_INBOX_SEEK,
    CLUSTER_INBOX_SEEK_END,
    CLUSTER_INBOX_FOUND,
    CLUSTER_INBOX_FOUND_END,
};

struct cluster_inbox { /* what any shard asks for; freed when it was done */
    struct env_task task;
    struct list_node link;
    enum cluster_inbox_kind kind;
    struct buffer address;
};

struct cluster {
    struct cluster_options options; /* its texts are owned */
    struct shard *shard;
    uint32_t group; /* of the cluster log */
    struct env_timer timer;
    /* For cluster_send.c, which whoever has no cluster links without the rest. */
    void (*inbox_arrived)(struct cluster *c, struct cluster_inbox *in);
    void (*proposal_arrived)(struct cluster *c, struct cluster_proposal *p);
    void (*spread_arrived)(struct cluster *c, struct cluster_spread *w);
    void (*rebuild_arrived)(struct cluster *c, struct cluster_rebuild_log *r);
    bool awake; /* false: there is nobody else, and nothing to do */
    struct sm phase;
    uint64_t id; /* of the cluster; 0: none yet */
    enum cluster_origin origin;
    struct cluster_shard *shards[NODE_SHARDS_MAX];
    bool draining; /* atomic */

    /* alone, founding, joining */
    struct cluster_nodes founders;    /* promised to found with these; count 0: not */
    struct cluster_founding founding; /* as promised, else as it was told */
    bool founding_compared;           /* with what the cluster is */
    uint64_t promise_birth;
    bool promise_former; /* by a former life of the directory */
    bool joins, has_data, looked, grouped, found_wanted, holding;
    bool found_asked;              /* found_wanted by CLUSTER FOUND, whoever else is there */
    unsigned seeks;                /* JOINs under way */
    uint64_t kept_out_us;          /* something keeps it from whom it met since; 0: doesn't */
    uint64_t others_us, decide_us; /* somebody is there since; decide again then */
    uint64_t ready_us;             /* only joiners are there, and all are ready, since; 0: not */
    char silent[CLUSTER_SILENT_BYTES]; /* cluster_set_silent() */
    uint64_t seen;
    struct shard_hold hold;
    uint64_t removed_by; /* who said first that this node was removed; 0: nobody */
    bool refused_by_many, unfit;
    uint64_t version_refused_us; /* a link was, for its version, last; 0: never */
    bool misadvertised;          /* as of the last view */
    bool former_sought;          /* our address of the log was looked at */
    const char *said;            /* the last obstacle told, so as not to repeat it */
    const char *apart;           /* what keeps other nodes from this one; NULL: nothing */
    uint64_t apart_us;           /* said last */
    const char *met;             /* of struct cluster_view */
    uint64_t apart_at;           /* cluster_sought_at() of it */
    struct cluster_sought sought[CLUSTER_SOUGHT_MAX];
    unsigned sought_next;
    struct list_head inbox;

    /* the log's machine, and the newest state of whatever source */
    struct group_machine machine;
    struct cluster_state *log; /* as the log has it; NULL: to be read from its row */
    bool load_wanted, loading, damaged;
    bool applied; /* the state has changed, and the log does not say yet that this is committed */
    struct engine_wait load;
    struct buffer newest;
    uint64_t newest_epoch;
    uint64_t log_epoch;    /* of the state that its row last had; UINT64_MAX: not known */
    uint64_t stored_epoch; /* the row has it, where there is no replica of the log */
    uint64_t stored_index; /* of the partition, after that write */

    /* pictures */
    struct cluster_view *view; /* the last one */
    bool state_news, peer_news;
    uint64_t serial, publish_us, leader_hint;

    /* gossip */
    struct cluster_known *known; /* ascending by node, this one too */
    unsigned known_count;
    bool clock_ok;
    struct map64 *told; /* struct cluster_address, by node: where links were sent */
    struct buffer meta; /* what gossip was given */
    struct cluster_hostnames hostnames;

    /* cluster_slow.c */
    bool slow;
    uint64_t slow_until_us, probe_us;
    uint64_t busy_until_us;              /* atomic: some shard has lately had much CPU time */
    uint64_t stalls_read_us, stalled_us; /* when node.stalled_us was last read, and its value */
    unsigned stalled_percent;            /* of the time between the last two readings */

    /* cluster_lead.c */
    uint64_t back_off_us, back_off_until_us; /* the length and the end of the last back-off */

    /* states from others */
    uint64_t pulled_us, heard_epoch, heard_from;
    unsigned pull_next, pulls_unanswered;

    /* whether the newest state is current */
    enum cluster_trust trust;
    bool began_grouped, had_majority;
    uint64_t trust_serial; /* of the view that had_majority is from */
    uint64_t first_turn_us;
    struct {
        struct cluster_proposal proposal;
        bool busy;
        unsigned doublings; /* of its timeout */
        uint64_t epoch;     /* of its answer; 0: none */
    } probe;

    struct { /* cluster_return.c */
        bool listens, keeps;
        uint64_t listens_until_us;
        uint64_t admits_us; /* no node is admitted before then; 0: none has asked */
        uint64_t save_us;   /* the next snapshot is not before then */
        struct node_snapshot snapshot;
    } returned;

    struct { /* cluster_floor.c */
        struct cluster_proposal proposal;
        bool busy, barred;
        uint64_t asked;     /* the bit that is proposed; 0: a member's record is */
        uint64_t on, epoch; /* the log has said that these bits are on as of that epoch */
        uint64_t again_us;
        uint64_t told_us; /* since when it reaches a majority of the voters; 0: it does not */
    } floor;

    /* whether replicas work */
    struct cluster_votes votes;
    bool unverified;
    uint64_t unverified_until_us;
    struct { /* of the log */
        struct list_head requests;
        uint64_t led_us;           /* its replica here last knew a leader then */
        uint64_t ask_us, flush_us; /* the next survey and flush are not before then */
    } rebuild;

    /* commands for the log */
    struct list_head waiting; /* struct cluster_proposal */
    struct list_head inbound; /* struct cluster_inbound */
    struct list_head spreads; /* struct cluster_spread */
    unsigned inbound_count, ask_next;
    struct {
        uint64_t from, id;
    } seen_ids[CLUSTER_INBOUND_MAX]; /* a frame may come twice */
    unsigned seen_next;

    /* the leader's own */
    struct cluster_proposal repair; /* anybody's: the log's replica here is lost */
    bool repairing;
    struct group_proposal own;
    bool own_busy;
    uint64_t own_node, own_epoch;
    uint64_t drive_us, led_us; /* led: the log since; 0: does not */
    uint64_t hand_us;          /* the log's leadership is handed on again then */
    uint64_t idle_epoch;       /* nothing was to be done in it, or what was to be was refused */
    bool idle_kept_votes;      /* ... but votes could not move then */
    uint64_t idle_dead;        /* ... and this was the hash of the dead members */
    struct recovery_list held; /* the moves that its last plan held back for damaged rows */
    uint64_t planned_us;
    struct cluster_refused refused[CLUSTER_REFUSED_MAX];
    unsigned refused_next;
    uint64_t tell_us, told_sizes_us; /* moves and sizes: told next; sizes were told then */
    uint64_t told_load_us;
    uint64_t load_members_us; /* since when the cluster has had load_members members */
    unsigned load_members;
    uint64_t unnamed_us; /* the state does not name this node's replica of the log since; 0: does */
};

struct cluster_shard {
    uint64_t active_us; /* the cluster's state changed then, or a group was not idle */
    uint64_t looked_us;
    bool calm; /* for a while since active_us: partitions are checked less often */
    struct cluster *of;
    struct shard *shard;
    struct env_timer timer;
    bool changed, soon, draining;
    bool verified;         /* atomic; cluster_verify.c */
    unsigned coming, seen; /* moves that bring this node a replica: last time, so far */
    uint64_t next_us, lead_us;
    struct cluster_leads *leads; /* cluster_lead.c's; NULL: nothing was looked at yet */
    struct cluster_slot *slots;  /* proposals under way */
    struct engine_size size;
    bool sizing;
    uint64_t size_us;     /* measured again then */
    uint64_t size_hot;    /* in memory alone when the measuring began */
    uint64_t lags_us;     /* what replicas lack is counted again then */
    uint64_t recovery_us; /* the next report of recoveries is due then */
    bool recovery_told;   /* the last one had notes */
    uint64_t vacant_us;   /* no vacant place is cleared before then; 0: none was checked yet */
    uint64_t return_us;   /* until then, partitions that return wait for a backup; 0: none has */

    uint64_t replica_max; /* atomic: the highest id seen here while the state was unconfirmed */

    uint64_t sampled_us, ran_us; /* when its CPU time was last read, and that time */
};

/* --- cluster.c --- */

static inline struct groups *cluster_groups(const struct cluster *c)
{
    return c->shard->node->groups[c->shard->id];
}
/* Its replica of the cluster log; NULL: none here. */
static inline struct group *cluster_group(const struct cluster *c)
{
    return groups_find(cluster_groups(c), c->group);
}
/* 0: the state knows this life of the directory, and replicas above *ret_lost may begin here; those
 * up to it were here and are lost. ST_AGAIN: it does not know it yet. */
int cluster_lost_below(const struct cluster_state *s, uint64_t self, const struct groups *gs,
                       uint32_t group, uint64_t *ret_lost);
static inline const struct cluster_state *cluster_newest(const struct cluster *c)
{
    return c->view->state;
}
/* The newest state is that of the cluster which this node was of before it founded anew. */
static inline bool cluster_former(const struct cluster *c)
{
    uint64_t id = cluster_state_id(cluster_newest(c));
    return id != 0 && id != c->id;
}
void cluster_wake(struct cluster *c); /* a turn soon, and from now on */
void cluster_removed_for_good(struct cluster *c);
void cluster_say(struct cluster *c, const char *name, const char *text);
/* All shards are held: each has a new picture from here on. */
void cluster_publish_held(struct cluster *c);
uint64_t cluster_log_leader(const struct cluster *c); /* node; 0: not known */

/* --- cluster_gossip.c --- */

const struct cluster_known *cluster_known_node(const struct cluster *c, uint64_t node);
static inline bool cluster_known_there(const struct cluster_known *k)
{
    return k->peer.reach == CLUSTER_ALIVE || k->peer.reach == CLUSTER_SUSPECT;
}
/* Whether the members that gossip finds have no link with this node, and its advertised address is
 * not one that it listens on. The address alone proves nothing: the node may be behind NAT. */
bool cluster_misadvertised(const struct cluster *c);
void cluster_meta_tell(struct cluster *c);  /* gossip gets what is true now */
void cluster_peers_tell(struct cluster *c); /* the links, too */
void cluster_told_free(struct cluster *c);

/* --- cluster_birth.c --- */

/* JOIN and CLUSTER FOUND begin, and end. */
void cluster_birth_asked(struct cluster *c, enum cluster_inbox_kind kind);
extern const struct sm_state CLUSTER_PHASES[CLUSTER_MEMBER + 1];
uint64_t cluster_founders_hash(const struct cluster *c, const struct cluster_nodes *founders);
int cluster_promise_read(struct cluster *c, struct slice bytes);
/* Whether this node and all that it sees are empty, have no cluster, and were told to join. Peers
 * with `expect` do not count. */
bool cluster_birth_only_joiners(const struct cluster *c);
/* Whether that is so, and this node keeps them from bootstrapping. */
bool cluster_birth_unready(const struct cluster *c);
void cluster_birth_recovered(struct cluster *c);
void cluster_birth_turn(struct cluster *c);

/* --- cluster_waits.c --- */

/* What this node waits for, which is no member yet; "": nothing that is known. */
void cluster_waits(const struct cluster *c, char text[CLUSTER_WAITS_BYTES]);
extern const char cluster_awaited[]; /* the obstacle that this tells more of */

/* --- cluster_sought.c --- */

void cluster_sought_end(struct cluster *c); /* forgets them when no JOIN is under way */
/* Which JOIN the address belongs to; 0: none, or several. */
uint64_t cluster_sought_at(const struct cluster *c, struct slice address);
/* Keeps why whoever is there was refused; false: no JOIN named that address. */
bool cluster_sought_refused(struct cluster *c, struct slice address, const char *why);

/* --- cluster_machine.c --- */

struct key cluster_row_key(const struct cluster *c);
void cluster_machine_init(struct cluster *c);
void cluster_machine_free(struct cluster *c);
void cluster_machine_turn(struct cluster *c); /* reads the row, writes it where there is no log */
void cluster_machine_load(struct cluster *c); /* reads it only: at a start */
/* A state; an older one is dropped. */
void cluster_newest_take(struct cluster *c, struct slice bytes, uint64_t epoch);
/* Marks the data directory for the state's features. Call it before the state is stored or used. */
void cluster_mark_directory(struct cluster *c, const struct cluster_state *s);

/* --- cluster_ask.c --- */

void cluster_asks_turn(struct cluster *c);
void cluster_asks_free(struct cluster *c);
void cluster_pull_turn(struct cluster *c);
void cluster_tell_state(struct cluster *c, uint64_t node);
void cluster_tell_refusal(struct cluster *c, uint64_t node, const struct cluster_result *result);
void cluster_proposal_arrived(struct cluster *c, struct cluster_proposal *p);

/* --- cluster_spread.c --- */

void cluster_spread_arrived(struct cluster *c, struct cluster_spread *w);
/* The member has that epoch, or a later one. */
void cluster_spread_heard(struct cluster *c, uint64_t from, uint64_t epoch);
void cluster_spread_turn(struct cluster *c);

/* --- cluster_trust.c --- */

void cluster_trust_turn(struct cluster *c);

/* --- cluster_return.c --- */

void cluster_return_turn(struct cluster *c);
unsigned cluster_return_gate(const struct cluster *c, const struct cluster_view *view);
/* Whether the log's only voter is here, and may be an older copy: it must take no command. */
bool cluster_return_log_behind(const struct cluster *c);
/* Whether the log's leader may admit a node now. Call it only when one asks. */
bool cluster_return_admits(struct cluster *c);
/* Whether this node has to keep its replicas when it goes by that state. */
bool cluster_return_keeps(const struct cluster *c, const struct cluster_state *news);

/* --- cluster_floor.c --- */

void cluster_floor_turn(struct cluster *c);

/* --- cluster_votes.c --- */

void cluster_votes_turn(struct cluster *c);
void cluster_votes_heard(struct cluster *c, struct slice body); /* any body of CLUSTER_SIZES */
/* Returns NULL unless the log's leader reports that this replica's vote does not work. */
const struct cluster_idle_vote *cluster_votes_idle(const struct cluster *c, uint64_t replica);

/* --- cluster_verify.c --- */

void cluster_verify_look(struct cluster_shard *cs);
void cluster_verify_turn(struct cluster *c);
/* --- cluster_rebuild_log.c --- */

void cluster_rebuild_log_arrived(struct cluster *c, struct cluster_rebuild_log *r);
void cluster_rebuild_log_message(struct cluster *c, uint64_t from, const struct raft_message *m);
void cluster_rebuild_log_turn(struct cluster *c);
void cluster_rebuild_log_free(struct cluster *c);

/* --- cluster_reseed.c --- */

/* Returns true if this node is the voter of a seed, and has yet to start the log. */
bool cluster_reseed_turn(struct cluster *c);
void cluster_reseed_start(struct cluster *c);            /* a failure leaves it to be tried again */
bool cluster_reseed_started(const struct cluster *c);    /* the state is a seed, of a log here */
bool cluster_reseed_stored(const struct cluster *c);     /* it is flushed, and no log is here */
bool cluster_reseed_has_former(const struct cluster *c); /* a replica of a log that was rebuilt */
/* Whether this node is between two logs, so that it must neither begin a replica nor drive one. */
bool cluster_reseed_holds(const struct cluster *c);
bool cluster_reseed_hides(const struct cluster *c, uint64_t node); /* it is not sent the state */
/* Of a newer state: whether it is of a log that was rebuilt without this node. */
bool cluster_reseed_excludes(const struct cluster *c, const struct cluster_state *news);
/* Of a newer state: whether it is a seed whose base is older than this node's state. */
bool cluster_reseed_refuses(const struct cluster *c, const struct cluster_state *news);

/* --- cluster_sizes.c --- */

void cluster_sizes_turn(struct cluster *c);
void cluster_sizes_heard(struct cluster *c, uint64_t from, struct slice body);
void cluster_sizes_measure(struct cluster_shard *cs);
/* row: NULL when the partition is placed nowhere; g: the replica here, or NULL. */
void cluster_sizes_look(struct cluster_shard *cs, unsigned partition, const struct ring_row *row,
                        const struct group *g);
/* The same of a quorum keyspace; blank: this node's replica has lost its rows, and no other one has
 * them. */
void cluster_sizes_blank(struct cluster_shard *cs, unsigned place, bool blank);

/* --- cluster_lags.c --- */

void cluster_lags_look(struct cluster_shard *cs);
unsigned cluster_lags_put(const struct cluster *c, struct buffer *out); /* how many rows */
/* Moves *inout_body behind what it has read. */
void cluster_lags_heard(const struct cluster *c, uint64_t from, struct slice *inout_body);

/* --- cluster_recovery.c --- */

void cluster_recovery_look(struct cluster_shard *cs);

/* --- cluster_loads_exchange.c --- */

unsigned cluster_loads_put(struct cluster *c, struct buffer *out); /* whether it is time to tell */
bool cluster_loads_urgent(const struct cluster *c); /* new members have yet to get the hostnames */
void cluster_loads_heard(struct cluster *c, uint64_t from, struct slice body);
/* Updates the default of cluster-command-bytes-max. */
void cluster_loads_limit(struct cluster *c, const struct cluster_state *state);
/* NULL: the place is not of a quorum keyspace. */
const struct ring_row *cluster_lags_row(const struct cluster *c, unsigned place);
/* The bits in node_part.lags of the owner on that node; 0: it is none. */
uint64_t cluster_lags_mask(const struct ring_row *row, uint64_t node);

/* --- cluster_drive.c --- */

void cluster_drive_turn(struct cluster *c);

/* --- cluster_anew.c --- */

void cluster_anew_tell_lacks(struct cluster *c); /* the state is still the former cluster's */

/* --- cluster_lead.c --- */

/* What makes a replica a worse leader, the least first. A slow node serves late, but a replica with
 * a backlog serves nothing until it has applied that. */
enum cluster_handicap { HANDICAP_NONE, HANDICAP_SLOW, HANDICAP_BACKLOG, HANDICAP_UNABLE };
/* Of the node's replica of a group that is led here. Never HANDICAP_UNABLE. */
enum cluster_handicap cluster_lead_handicap(const struct shard *s, const struct group *g,
                                            uint64_t node);
/* Whether the node's replica may be handed the leadership now. */
bool cluster_is_well(const struct cluster_shard *cs, const struct group *g, uint64_t node,
                     uint64_t replica);
void cluster_lead_turn(struct cluster_shard *cs); /* before partitions are looked at */
/* Begins a back-off if a leadership on trial was lost. Call on the cluster log's shard. */
void cluster_lead_back_off(struct cluster *c);
/* The partition is led here. true: it is being handed on. */
bool cluster_lead_on(struct cluster_shard *cs, unsigned place, const struct ring_row *row,
                     struct group *g);
void cluster_lead_free(struct cluster_shard *cs);
/* From this node, which is not able to lead, to anybody of the set who is well, from the first one
 * on. */
bool cluster_lead_away(struct cluster_shard *cs, struct group *g, const struct ring_set *owners,
                       unsigned first);
/* The same if this node is slow or its replica has a backlog, but only to one that is better off.
 */
bool cluster_lead_yield(struct cluster_shard *cs, struct group *g, const struct ring_set *owners,
                        unsigned first);

/* --- cluster_shard.c --- */

/* Does nothing while a proposal for the partition is under way, or too many others are. */
void cluster_shard_propose(struct cluster_shard *cs, unsigned partition,
                           const struct cluster_command *command);
/* Proposes the next stage of the row's move. */
void cluster_shard_step(struct cluster_shard *cs, unsigned partition, const struct ring_row *row,
                        enum ring_stage stage);

/* --- cluster_survivor.c --- */

/* The row is in RING_REBUILD; g: the replica here, or NULL. false: the replica is to be destroyed
 * or begun as in any other stage. */
bool cluster_survivor_look(struct cluster_shard *cs, unsigned place, const struct ring_row *row,
                           struct group *g);

/* --- cluster_quorum.c --- */

/* true: the partition moves, and this node may have to bring that on. */
bool cluster_quorum_look(struct cluster_shard *cs, unsigned place);
/* Whether this node is the first owner that is up. It has the duties of a single owner. */
bool cluster_quorum_is_first(const struct cluster_view *view, const struct ring_row *row);
