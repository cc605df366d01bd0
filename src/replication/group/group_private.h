/* Inside a group; included by group*.c only.
 *
 *   group.c           one replica: its memory, its work in a turn, its status
 *   group_start.c     how a replica starts: new, adopted, or after a restart
 *   group_step.c      events to the Raft core, and its actions carried out
 *   group_durable.c   which part of the log is durable
 *   group_compact.c   log compaction
 *   group_apply.c     entries: made of commands, applied
 *   group_large.c     large entries and messages
 *   group_weight.c    entries closed by the memory that applying them takes
 *   group_prefetch.c  memory of several groups, asked for ahead
 *   group_hold.c      leaders that stand still for a moment
 *   group_read.c      linearizable reads
 *   group_pins.c      followers that catch up: the log that is kept, the pace of writers
 *   group_export.c    rows sent to a replica that is behind or damaged
 *   group_snapshot.c  rows installed in place of the log
 *   group_repair.c    rows installed in place of damaged ones
 *   group_scrub*.c    rows compared with those of the other replicas
 *   groups.c          all groups of a shard: replicas come and go, turns, ticks
 *   groups_log.c      what the log is kept for, and written anew
 *   groups_messages.c messages from and to other nodes
 *   groups_pulse.c    pulses, which replace the heartbeats of idle groups
 *   groups_clock.c    the time by which rows live, and who may lead with its clock
 *   quorums.c         the replicas of quorum keyspaces, which share turns and frames with the
 * groups
 *
 * Nothing here calls back into the outside but from groups_turn(), when no list of actions is being
 * walked and no entry is half applied. */
#pragma once

#include "base/heap.h"
#include "base/hlc.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/wall_judge.h"
#include "group/group_log.h"
#include "group/groups.h"
#include "node/node.h"
#include "store/cold_rows.h"
#include "store/engine_export.h"
#include "store/engine_install.h"
#include "wire/frame.h"

#define GROUP_MARKS_MAX          8
#define GROUP_HEARD              3
#define GROUP_ENTRY_BYTES_SOFT   (1u << 20) /* of one entry, unless one command is larger */
#define GROUP_APPLY_ENTRIES_TURN 512        /* of one group */
#define GROUP_APPLY_BYTES_TURN   (4u << 20)
#define GROUP_ENTRY_FORMAT_FIRST 1      /* an entry of a later one upgrades the data directory */
#define GROUP_UPKEEP_US          500000 /* between calls of group_upkeep() */
#define GROUP_ENTRY_HEAD_BYTES   (1 + 8 + 4)
#define GROUP_STAMP_MAX          ((uint64_t)1 << 63) /* of an entry: the year 6429 */
#define GROUP_COMMAND_HEAD_BYTES (8 + 8 + 4)
#define GROUP_EXPORTS_MAX        2       /* streams to followers at a time; others wait */
#define GROUP_HAND_ON_US         5000000 /* a leader whose clock is off tries to find an heir so often */
#define GROUP_REACH_MS_MAX       500 /* a time further ahead of the clock is not reached for */
#define GROUP_CLOCK_REFUSED_US \
    1000000                        /* no time could be had: for so long rows live on meanwhile */
#define GROUP_READ_FAILURES_MAX 10 /* in a row, of the same place: then the replica stops */

struct group_mark { /* all up to seq is durable when the log is synced up to lsn */
    uint64_t seq, lsn;
    bool config; /* a configuration is among it */
};

struct group_large {
    uint64_t claim_index; /* holds the slot until this is applied; 0: not; UINT64_MAX: unproposed */
    uint64_t rows_index;  /* the entry that waits for rows; 0: none */
    uint64_t evictions;   /* the cache's count when that began */
    bool keeps_rows;
    bool yields_rows; /* another shard has the slot for rows, so the fetches are not urged */
};

struct group_growth {
    struct map64 *young, *old; /* NULL: no notes */
    uint64_t old_index;        /* the entries that `old` is about end here */
};

struct group_export;
struct group_install;

/* What only a replica with something under way needs. One that rests has group_resting, which is
 * never written to. */
struct group_work {
    struct group *group;

    /* durability */
    struct group_mark marks[GROUP_MARKS_MAX]; /* oldest first */
    unsigned marks_count;
    uint64_t unwritten_seq; /* in the batch; 0: none */
    bool unwritten_config;
    struct list_node sync_link; /* in groups.unsynced: waits for the log's sync */
    uint64_t sync_first_lsn;    /* what was counted as durable before ends here */

    /* entries */
    struct buffer entry; /* in the making */
    unsigned entry_count;
    uint64_t entry_weight;
    uint64_t entry_edits, entry_edits_weight; /* group_weight.c: the string that it edits last, */
    unsigned entry_edits_count;               /* and entry_count after that */
    uint64_t stamp_min;                       /* of entries: group_reach_time() */
    struct list_head queued;   /* struct group_proposal, of the entry in the making */
    struct list_head waiting;  /* ... with index and term; ascending, of each term */
    struct list_head barriers; /* struct group_proposal: group_barrier.h */
    struct cold_rows rows;     /* that the next entry waits for */
    unsigned half;             /* planted entry_half_applied: commands applied in an earlier turn */
    uint64_t clock_refused_us; /* a time could not be proposed then */
    uint64_t hand_us;          /* leadership is handed on no sooner: group_clock_hand_on() */
    uint64_t rewrite_lsn;      /* the log is being written forward up to there; 0: it is not */
    uint64_t rewrite_index;    /* entries below it are done */
    struct group_large large;
    struct group_growth growth;

    /* reads */
    struct list_head reads;       /* struct group_read, asked */
    struct list_head reads_ready; /* with their index */
    uint32_t reads_count;         /* in both */
};
extern const struct group_work group_resting;

/* What few replicas ever need. */
struct group_rare {
    /* Where those are who spoke last and whom the configuration does not (yet) name. */
    struct group_heard {
        uint64_t id, node;
    } heard[GROUP_HEARD];
    unsigned heard_next;
    bool heard_lately; /* since the last upkeep */
    struct group_export *exports[GROUP_EXPORTS_MAX];
    struct group_pins *pins;
    struct group_install *install;
    uint64_t install_from_us; /* after a failure: no chunk is taken before */
    struct group_repair *repair;
    struct group_scrub *scrub;
};

struct group {
    struct groups *of;
    struct shard *shard;
    struct raft *raft; /* NULL unless running */
    struct group_work *work;
    struct group_rare *rare; /* NULL: nothing of it */
    uint32_t id;
    uint16_t partition;
    uint8_t state;        /* enum group_state */
    uint8_t row_failures; /* since an entry was applied */
    int error;
    bool leads, doomed; /* doomed: destroyed, while work is under way */
    bool sync_first;    /* a group of one that takes in others: from now on as if it were more */
    bool clock_wanted;
    bool loaded;          /* entries were read back */
    bool resting;         /* the disk failed to read: tried again at the next upkeep */
    bool pressed;         /* the table has no room for what is to be applied */
    bool held;            /* nothing is proposed: group_hold.c */
    bool always_alone;    /* group_always_alone() */
    bool pinning : 1;     /* the last transfer was begun by group_transfer_pinned() */
    bool transferred : 1; /* a transfer of this leadership was begun */
    uint16_t trial;       /* upkeeps that are left of this leadership's trial: group_trial.h */
    uint32_t rows_used;   /* group_take_rows_used() */
    /* Of unapplied entries in memory: group_backlog_shed(). 32 bits keep an idle replica below
     * 1 KiB. */
    uint32_t backlog_bytes;
    struct group_log log;
    struct heap_node due;  /* in groups.due, by raft_due_us() */
    struct list_node link; /* in groups.busy: something to do in groups_turn(); in groups.doomed */

    uint64_t commit, applied;
    uint64_t applied_term;  /* of the last entry applied in this life; 0: none */
    uint64_t term_after_ms; /* the time of the log when that term began */
    uint64_t applied_stamp; /* of the last command entry applied */
    uint64_t log_stamp;     /* none in the log is above */
    uint64_t log_us;        /* the monotonic clock when its time came */
    /* Of this leader's first entry with a stamp, 0: not yet proposed; or of a later one that reads
     * wait for, as they found a row whose time is over (clock_wanted: not yet proposed). */
    uint64_t clock_index;
};

/* What a peer's clock says, less our monotonic clock: its frames tell when they left, and those
 * that took the least time say it best. Over two windows, so that old ones are forgotten. */
struct groups_peer_clock {
    int64_t best_ms, before_ms;
    uint64_t end_us; /* of the window; 0: none yet */
    bool off;        /* as it says itself */
};

struct groups_peer {
    uint64_t node, used_us;
    uint64_t large_hash, large_us; /* the last large message of a quorum replica */
    enum groups_fit fit;           /* as of the first message in `frame` */
    struct groups_peer_clock clock;
    struct frame_writer frame;
    struct list_node link; /* in groups.peers_full */
};

/* Places whose rows are cleared in one step. */
struct groups_clears {
    struct engine_install *install; /* they are going; else they are being collected */
    uint16_t *list;                 /* ascending once they go */
    size_t count;
    bool *listed; /* by place; NULL: none has been yet */
};

struct groups {
    struct groups_options options;
    struct raft_excuses excuses;
    struct raft_links links;
    struct shard *shard;
    struct shard_written written;
    struct env_timer timer;
    struct group **by_id; /* NULL where there is none */
    uint32_t by_id_count;
    struct group **sorted;
    unsigned count;
    struct heap due;
    struct list_head busy, unsynced, doomed;
    struct groups_clears clears;
    uint64_t synced_lsn;   /* seen */
    uint32_t heartbeat_ms; /* at the default election timeout */
    bool retime;           /* the limits changed, and the replicas are yet to be told */
    bool regate;           /* the same for the gate */
    uint8_t gate;          /* enum groups_gate */
    uint64_t frame_epoch;
    uint64_t read_last; /* number given to a read */
    struct group_log_owner log_owner;
    uint64_t step_us;          /* the time of steps, while many are made at once; 0: the clock's */
    uint32_t waited_ms;        /* the current frame had arrived this long before step_us */
    struct list_head finished; /* struct group_proposal with their results */
    struct list_head reads_finished; /* struct group_read that failed */
    struct map64 *peers;
    struct groups_pair **pairs; /* ascending by node and shard */
    unsigned pair_count;
    uint64_t pulse_us; /* next */
    struct wall_judge clock;
    uint64_t clock_us; /* judged then */
    bool clock_told;   /* a log line said that it is off */
    struct list_head peers_full;
    struct raft_actions actions;
    const struct group_apply *applying; /* NULL: no command is being applied */
    const struct group *keeper;         /* only its entry may fetch rows (group_large.h); or NULL */
    uint64_t reads_before;              /* engine_inline_reads() at the end of the last turn */
    uint64_t backlog_reads;             /* of those since, the ones by group_backlog_ask() */
    uint64_t backlog_bytes;             /* of all groups */
    struct buffer result;
    struct wire_refusals refusals;
    struct groups_counters counters;
    uint64_t epoch;       /* of the map, for frames */
    uint64_t epoch_heard; /* the highest in frames of others */
    uint64_t upkeep_us;   /* next */
    uint64_t rewrite_lsn; /* all logs are written forward up to there, one at a time; 0: not */
    uint32_t rewrite_group, rewrite_next; /* the one under way; where to go on */
    bool stepping, in_turn, sync_wanted;
    bool pressed;              /* some group is */
    bool flush_wanted;         /* rows that a log begins behind are to be flushed */
    uint64_t flush_us;         /* not again before */
    struct list_head holds;    /* struct group_hold, not yet still */
    struct list_head paced;    /* struct group_export that waits to open, or for node->moves */
    struct list_head exports;  /* struct group_export that is open */
    struct list_head installs; /* struct group_install, in the order of their first chunks */
    unsigned repairs;          /* copies that damaged replicas have asked for */
    /* Comparisons of rows (group/group_scrub.h): replicas that take part; those whose rows are to
     * be frozen at this turn's end; the partition whose comparison is led here, else the last one.
     */
    unsigned scrubs;
    struct list_head scrub_marked;
    uint32_t scrub_group;
    bool scrub_leads, scrub_more; /* more: one has ended, another may be waiting */
    uint64_t scrub_look_us, scrub_next_us, scrub_asked_us; /* asked: for the last one in turn */
    uint64_t anew;                                         /* groups_set_anew() */
    struct map64 *gone; /* by group: the last replica that was destroyed here; see groups_gone() */
    struct quorums *quorums;
    uint64_t *catchup; /* by group: where its log ended at the start; NULL: all that is applied */
    uint32_t catchup_count;
};

/* --- groups.c --- */

static inline struct group_machine *group_machine(const struct group *g)
{
    const struct groups_options *o = &g->of->options;
    return g->partition == g->shard->node->partitions ? o->log_machine : o->machine;
}

static inline void group_rows_loaded(struct group *g)
{
    struct group_machine *machine = group_machine(g);
    if (machine->loaded != NULL)
        machine->loaded(machine, g);
}

void groups_busy(struct groups *gs, struct group *g); /* it has something to do in the next pass */
void groups_send(struct groups *gs, uint64_t node, const struct raft_message *message);
/* Whether `bytes` more may go into the batch; writes it first when it is full. */
bool groups_room(struct groups *gs, uint64_t bytes);

void groups_show_replica(struct groups *gs, uint32_t place, uint64_t id); /* node_part.replica */
struct group *groups_doomed(struct groups *gs, uint32_t id); /* destroyed, its end not synced yet */
void groups_timer(struct groups *gs, uint64_t due_us);       /* a turn is run then */

/* --- groups_catchup.c --- */

void groups_catchup_begin(struct groups *gs); /* all are recovered */
void groups_catchup_look(struct groups *gs);  /* now and then: whether it is over */
void groups_catchup_end(struct groups *gs);

/* --- quorums.c, quorums_places.c, quorum_open.c --- */

void quorums_create(struct groups *gs);
void quorums_free(struct groups *gs);
void quorums_replay(struct groups *gs, const struct record_op *op);
/* What was in the place is gone; and whether that is so, and nothing new has begun there. */
void quorums_cleared(struct groups *gs, uint32_t place);
bool quorums_is_clear(struct groups *gs, uint32_t place);
/* What a partition keeps that is cleared because its replica's own state is lost: a start knows by
 * it that something was here. Else 0. */
uint64_t quorums_lost(struct groups *gs, uint32_t place);
void quorums_recover(struct groups *gs);
void quorums_message(struct groups *gs, uint64_t from, const struct raft_message *message);
void quorums_turn(struct groups *gs);
void quorums_retime(struct groups *gs); /* the election timeout changed */
uint64_t quorums_due_us(const struct groups *gs);
bool quorums_any(const struct groups *gs);
bool quorums_busy(const struct groups *gs); /* they have more to do in the next turn */

/* --- groups_log.c --- */

void groups_written(struct shard_written *w, const struct log_batch *batch, uint64_t end_lsn);
void groups_note_gone(struct groups *gs, const struct group *g); /* its replica is the last one */
void groups_note_durable(struct groups *gs, const struct group *g);
bool groups_ending(const struct groups *gs, uint32_t group);
void groups_ends_free(struct groups *gs);
void groups_rewrite_next(struct groups *gs);
bool groups_rewrite_idle(struct groups *gs);

/* --- groups_clear.c --- */

int groups_clear(struct groups *gs, uint16_t partition);          /* ST_AGAIN until it is empty */
bool groups_clearing(const struct groups *gs, uint32_t place);    /* or about to */
bool groups_damaged(const struct groups *gs, uint16_t partition); /* its present rows are */
void groups_clears_turn(struct groups *gs);
void groups_clears_free(struct groups *gs);

/* --- groups_messages.c --- */

void groups_flush(struct groups *gs);       /* all outboxes */
void groups_peer_forget(struct groups *gs); /* one that nothing was sent to for long */
void groups_peers_free(struct groups *gs);

/* --- groups_pulse.c --- */

void groups_pulse_turn(struct groups *gs); /* before the ticks */
uint64_t groups_pulse_due_us(const struct groups *gs);
void groups_pulse_message(struct groups *gs, uint64_t node, const struct raft_message *m);
void groups_pairs_break(struct groups *gs);
void groups_pairs_free(struct groups *gs); /* after the groups */
void group_bind_offer(struct group *g, uint64_t node, const struct raft_message *heartbeat);
void group_bind_message(struct group *g, uint64_t node, const struct raft_message *m);
void group_bound_message(struct group *g, uint64_t node, const struct raft_message *m);

/* --- groups_clock.c --- */

uint64_t groups_clock_stamp(struct groups *gs); /* for a frame that leaves now */
void groups_clock_heard(struct groups *gs, uint64_t node, uint64_t stamp, uint64_t arrived_us);
void groups_wall_judge(struct groups *gs); /* by what was heard so far */
void groups_clock_turn(struct groups *gs); /* ... now and then */
/* The time by which writes of quorum keyspaces are stamped; 0: nobody confirms this node's clock
 * now, and it may be hours ahead. Stamps go on from the last one then. */
uint64_t groups_stamp_ms(struct groups *gs);
/* What the time was when the monotonic clock showed that. Where clocks differ, and no majority has
 * told which is right, the latest counts. False: nobody confirms this node's clock. */
bool groups_clock_then(struct groups *gs, uint64_t then_us, uint64_t *ret_ms);
/* Some other node was heard lately, be its clock right or not. */
bool groups_clock_any(const struct groups *gs);
void group_clock_hand_on(
    struct group *g); /* if so, to a node whose clock is right, if there is one */
/* Steps down if the clock seems off and answers are overdue, as behind a saturated link. */
void group_clock_resign(struct group *g);
/* That stamp is in the log. */
void group_time_moved(struct group *g, uint64_t stamp);

/* --- group.c --- */

static inline struct engine_partition *group_engine_partition(const struct group *g)
{
    return engine_partition(g->shard->engine, g->partition);
}

/* Its work, to be written to. */
static inline struct group_work *group_awake(struct group *g)
{
    if (g->work != &group_resting)
        return g->work;
    struct group_work *w = g->work = mem_zalloc(sizeof(*w));
    w->group = g;
    list_node_init(&w->sync_link);
    list_init(&w->queued);
    list_init(&w->barriers);
    list_init(&w->waiting);
    list_init(&w->reads);
    list_init(&w->reads_ready);
    return w;
}

struct group *group_new(struct groups *gs, uint32_t id);
struct group_rare *group_rare(struct group *g);
void group_log_loaded(struct group_log *log, int st);
void group_free(struct group *g);
void group_stop(struct group *g, int st, const char *why);  /* damaged */
void group_rest(struct group *g, int st, const char *what); /* a read failed, it may go next time */
/* A read of that generation has met damage. Returns true if this node heals it. */
bool group_damage_marked(struct group *g, uint32_t generation);
/* One pass of what it has to do. False: nothing was. */
void group_pass(struct group *g);
void group_upkeep(struct group *g);
void group_end(struct group *g); /* answers all that waits: it is going away */

/* --- group_start.c --- */

int group_open(struct group *g); /* after the log is replayed */
int group_found(struct group *g, uint64_t replica, const struct raft_config *config);
int group_adopt(struct group *g, uint64_t replica, const struct raft_config *config);

/* --- group_step.c --- */

/* One event to the core, its actions carried out. */
int group_step(struct group *g, struct raft_event *event);
void group_heard(struct group *g, uint64_t id, uint64_t node);

/* --- group_durable.c --- */

void group_written(struct group *g, const struct log_record *record, uint64_t end_lsn);
bool group_must_sync(const struct group *g);
void group_persisted(struct group *g); /* tells the core what has become durable */

/* --- group_compact.c --- */

void group_compact(struct group *g);
void group_forget_below(struct group *g, uint64_t lsn);

/* --- group_apply.c --- */

void group_flush_entry(struct group *g);         /* what is queued becomes an entry */
bool group_barrier_waits(const struct group *g); /* for entries that are not applied yet */
void group_proposed(struct group *g, uint64_t index);
/* Sets the marks that the entry's format stands for. Call it before the entry is logged. */
void group_mark_directory(struct group *g, struct slice entry);
void group_apply_ready(struct group *g);
void group_proposals_end(struct group *g, int queued_st, int waiting_st);
void group_proposals_passed(struct group *g, uint64_t index); /* a snapshot went past them */
void group_finish(struct group *g, struct group_proposal *p, int st);
void group_deliver(struct groups *gs); /* callbacks of proposals and reads */

/* The time by which rows expire after an entry with that stamp: not a millisecond later, as more
 * entries of the same one may follow, for which the rows still live. 1, not 0: no clock ever. */
static inline uint64_t group_judge_ms(uint64_t stamp)
{
    return hlc_wall_ms(stamp) > 0 ? hlc_wall_ms(stamp) : 1;
}

/* --- group_large.c --- */

void group_rows_awaited(struct group *g); /* by the next entry */
void group_large_pass(struct group *g);
void group_large_end(struct group *g);
/* Returns false if the large message is to be dropped. */
bool groups_large_leaves(struct groups *gs, struct groups_peer *peer, const struct raft_message *m);

static inline bool group_large_busy(const struct group *g)
{
    return unlikely((g->work->large.claim_index | g->work->large.rows_index) != 0);
}

/* The length of the message's field that may be large. */
static inline size_t groups_payload_bytes(const struct raft_message *m)
{
    switch (m->code) {
    case MESSAGE_APPEND:
        return m->append.entries.bytes.len;
    case MESSAGE_ASK:
        return m->ask.body.len;
    case MESSAGE_ANSWER:
        return m->answer.body.len;
    case MESSAGE_Q_WRITE:
        return m->q_write.op.len;
    case MESSAGE_Q_WROTE:
        return m->q_wrote.op.len;
    case MESSAGE_Q_VALUE:
        return m->q_value.op.len;
    case MESSAGE_Q_ROWS:
        return m->q_rows.ops.len;
    default:
        return 0;
    }
}

/* --- group_weight.c --- */

void group_growth_pass(struct group *g);
void group_growth_end(struct group *g);

static inline bool group_grows(const struct group *g)
{
    return unlikely(g->work->growth.young != NULL || g->work->growth.old != NULL);
}

/* --- group_hold.c --- */

void groups_holds_turn(struct groups *gs); /* behind the last pass */

/* --- group_read.c --- */

void group_read_ready(struct group *g, uint64_t id, uint64_t index);
void group_read_failed(struct group *g, uint64_t id);
bool group_reads_serve(struct group *g); /* callbacks; true when one ran */
void group_reads_end(struct group *g);
void group_reads_lose(struct group *g); /* confirmed, not yet served, and it leads no more */

/* --- group_scrub.c, group_scrub_lead.c --- */

bool group_scrub_holds(const struct group *g); /* nothing is applied until the turn's end */
void group_scrub_applied(struct group *g);     /* as far as it goes now */
void group_scrub_pass(struct group *g);
void group_scrub_upkeep(struct group *g);
void group_scrub_message(struct group *g, uint64_t node, const struct raft_message *m);
void group_scrub_end(struct group *g);
bool group_scrub_wants_entry(const struct group *g); /* any will do */
void group_scrub_proposed(struct group *g, uint64_t index);
bool group_scrub_fits(const struct group *g); /* it may lead a comparison now */
void group_scrub_begin(struct group *g);
void groups_scrub_freeze(struct groups *gs);
uint64_t groups_scrub_due_us(const struct groups *gs); /* UINT64_MAX: nothing waits */

/* --- groups_scrub.c --- */

struct scrub_found {
    uint64_t rows;       /* compared */
    unsigned wrong;      /* replicas that differed */
    uint64_t wrong_node; /* of one of them; 0: nobody knows who is right */
    bool stays;          /* until somebody does something: it is not compared again soon */
    bool all;            /* no replica was left out */
};

void groups_scrub_note(struct groups *gs, uint32_t partition, const struct scrub_found *found);
/* None is led here any more. whole: the next one may begin at once. */
void groups_scrub_over(struct groups *gs, bool whole);
void groups_scrub_turn(struct groups *gs);

/* --- group_export.c --- */

struct group_exported {
    bool snapshot;        /* the core has asked for one */
    uint64_t index;       /* of the rows, at least; UINT64_MAX: none are being read yet */
    uint64_t sent, total; /* equal once the last chunk is read */
    bool waits;           /* for this node's disk, or for move-rate-bytes */
};

void group_export_snapshot(struct group *g, uint64_t to, uint64_t stream, uint64_t offset);
/* REPAIR_WANT or REPAIR_OVER. ST_AGAIN: the receiver has to wait; ST_NOTFOUND: it gets nothing. */
int group_export_repair(struct group *g, uint64_t node, const struct raft_message *m);
struct group_exported group_exported(const struct group *g, uint64_t to);
void group_exports_pass(struct group *g);
void group_exports_sweep(struct group *g, bool all); /* all: also those that are in use */
bool group_exports_busy(const struct group *g);
void groups_paced(struct groups *gs); /* exports whose time has come go on in the next pass */
uint64_t groups_paced_us(const struct groups *gs); /* it comes then; UINT64_MAX: none waits */

/* --- group_snapshot.c --- */

/* The steps that a snapshot and a repair share. After the last one the rows are at `index`. */
void group_rows_feed(struct group *g, struct engine_install *rows, uint64_t offset,
                     struct slice data);
void group_rows_finish(struct group *g, struct engine_install *rows, uint64_t index,
                       uint64_t index_term, const struct raft_config *config);
void group_rows_replaced(struct group *g, uint64_t index);
/* The pause after this node has failed to store a copy. The next may fail too, and makes the
 * leader keep more log. */
uint64_t group_rows_pause_us(const struct group *g, uint64_t began_us);

void group_snapshot_store(struct group *g, uint64_t from, const struct raft_snapshot_chunk *chunk);
/* These cover exports and repairs, too. */
void group_snapshot_pass(struct group *g);
void group_snapshot_upkeep(struct group *g);
bool group_snapshot_rests(const struct group *g); /* nothing is sent, installed or pinned */
bool group_snapshot_busy(const struct group *g);  /* work is under way */
void group_snapshot_end(struct group *g);
bool group_snapshot_installing(const struct group *g); /* its rows are about to be replaced */
/* What the last installed snapshot says of its place in the log. ST_NOTFOUND; ST_CORRUPT */
int group_snapshot_meta(struct group *g, struct group_log_state *inout_state,
                        struct raft_config *ret_config);
