/* One replica of a Raft group that replicates a partition: the Raft core (src/protocols/raft), its
 * log inside the node's commit log (group/group_log.h), and the partition's rows in the shard's
 * engine.
 *
 * Invariants
 * - An entry is applied whole within one turn, when all rows that it touches are in memory: so no
 *   flush ever holds a part of it, and engine_partition.index, which flushes with the rows, is the
 *   Raft index applied. A restart goes on right behind it.
 * - What is applied depends on the entries and the rows alone: stamps and expiry are judged by the
 *   stamp that the leader put into the entry, never by a clock.
 * - A damaged replica answers nothing and sends nothing: GROUP_STOPPED.
 *
 * Everything here runs on the shard's thread inside a turn; callbacks come from groups_turn()
 * (group/groups.h), never from inside the call that asked. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/edit.h"
#include "base/list.h"
#include "base/slice.h"
#include "raft/raft.h"
#include "store/key.h"
#include "store/record.h"

struct group;

#define GROUP_COMMANDS_MAX      4096        /* of one entry */
#define GROUP_COMMAND_BYTES_MAX (72u << 20) /* of one command */

/* --- the state machine --- */

/* One application of a command, or the look ahead before it. */
struct group_apply {
    struct group *group;
    uint64_t index;    /* of the entry; a read: applied so far */
    uint64_t term;     /* of the entry */
    uint64_t stamp;    /* of the entry */
    uint64_t now_ms;   /* its wall time */
    unsigned position; /* of the command in the entry */
    unsigned missing;  /* rows being fetched */
    bool damaged; /* the machine found rows that the log can't have led to: the replica stops */
    bool marked;  /* the machine's, from one prepare() to the later ones of the entry */
};

#define GROUP_GUESSES_MAX 4

/* What commands mean. Both functions depend on nothing but the command and the rows. */
struct group_machine {
    /* Calls group_need() for each row that apply() will look at or write. */
    void (*prepare)(struct group_machine *machine, struct group_apply *apply, struct slice command);
    /* Never fails: a command that makes no sense has a result that says so. */
    void (*apply)(struct group_machine *machine, struct group_apply *apply, struct slice command,
                  struct buffer *result);
    /* May be NULL. The rows are others than what was applied so far: the replica began, was found
     * at a start, or has installed a snapshot. Not the place to look at them yet. */
    void (*loaded)(struct group_machine *machine, struct group *group);
    /* May be NULL. Hashes of rows that the command probably needs, to prefetch. Returns how many.
     */
    unsigned (*guess)(struct group_machine *machine, const struct group *g, struct slice command,
                      uint64_t ret_hashes[GROUP_GUESSES_MAX]);
};

void group_need(struct group_apply *apply, const struct key *key);
/* The live record: 0 or ST_NOTFOUND. Valid until the next put of that key. */
int group_get(struct group_apply *apply, const struct key *key, struct record *ret_record);
/* The same for a command that reads it: a hit or a miss (engine_get()). */
int group_get_read(struct group_apply *apply, const struct key *key, struct record *ret_record);
void group_put(struct group_apply *apply, const struct key *key, struct slice value,
               uint64_t expire_ms); /* 0: never */
/* The same for what record_make() made. */
void group_write(struct group_apply *apply, const struct key *key, const struct record *record);
/* Edits a string. `base` is record_make() of its present value and expiry. */
void group_edit(struct group_apply *apply, const struct key *key, const struct record *base,
                const struct edit *edit);
void group_delete(struct group_apply *apply, const struct key *key);

/* Whether this replica proposed the entry, and still leads: of all that apply it one at most did.
 * For what is to happen once. */
bool group_applies_own(const struct group_apply *apply);
/* While a command is applied whose proposal waits here: its `writer`. Otherwise 0. */
uint64_t group_applying_writer(const struct group *g);

/* A key of the group's partition, whatever slot its bytes would have. The same bytes in the same
 * keyspace must not be used in another partition too: rows in memory are found without it. */
struct key group_key(const struct group *g, uint32_t keyspace, struct slice bytes);

/* --- commands and reads --- */

/* What becomes of a proposal. Embedded in the caller's object, which lives until done or
 * group_cancel(). */
struct group_proposal {
    /* 0: applied, with the machine's result. ST_CLOSED: surely never applied (not the leader, or
     * another entry took its place): send it to the leader. ST_LIMIT: too much under way,
     * ST_AGAIN: leadership is being handed away, ST_NOSPACE: the disk is full; all surely not
     * applied. ST_UNCERTAIN: may be applied or not. */
    void (*done)(struct group_proposal *p, int st, struct slice result);
    uint64_t stamp;  /* of the entry that it was applied with */
    uint64_t writer; /* for group_applying_writer(); not logged */
    /* the group's; index: of the entry, from done() */
    struct list_node link;
    uint64_t index, term;
    unsigned position;
    int st;
    size_t result_at, result_len;
};

/* The command becomes part of this turn's entry. ST_CLOSED, ST_LIMIT (too large), ST_AGAIN (such
 * as while memory is full until more is flushed): refused, done will not be called. */
int group_propose(struct group *g, struct group_proposal *p, struct slice command);
/* The time that an entry proposed now would get, by which rows live or are over. */
uint64_t group_now_ms(const struct group *g);
/* Whether this replica leads, and has since before that moment of the log's time: of all replicas
 * one at most says so, whenever it is asked. */
bool group_led_at(const struct group *g, uint64_t ms);
/* false: it does not lead. Else the log's time passes that moment once the clock has, by an entry
 * if nothing is written: to be asked again until it has. */
bool group_time_comes(struct group *g, uint64_t ms);
/* Entries from now on get that time or a later one, so that who saw rows expired by it elsewhere
 * does not find them alive here. No effect when it is far ahead of the clock. */
void group_reach_time(struct group *g, uint64_t stamp);
void group_cancel(struct group_proposal *p); /* done will not be called; the outcome is unknown */

/* A linearizable read: when done(0) runs, the rows are at least as new as all that was answered
 * before group_read(). ST_CLOSED: not leader. Embedded like a proposal. */
struct group_read {
    void (*done)(struct group_read *r, int st);
    /* the group's */
    struct list_node link;
    struct group *group; /* that it waits in */
    uint64_t id, index;
};
int group_read(struct group *g, struct group_read *r); /* ST_CLOSED, ST_LIMIT */
/* The same at once, where a lease lets it: a read that was asked for before now_us (monotonic, not
 * the turn's begin: that may be before the read) may look at the rows until the turn's end. */
bool group_read_now(const struct group *g, uint64_t now_us);
void group_read_cancel(struct group_read *r);
/* It leads, and has applied all that leaders before it committed. */
bool group_settled(const struct group *g);
/* How far the rows may be behind what others were answered: for how long no leader has said that
 * they are not. About: a message's way is not in it. ST_NOTFOUND: not known. */
int group_staleness(const struct group *g, uint64_t now_us, uint64_t *ret_us);
/* From done(), or whenever a read may be stale. ST_NOTFOUND; ST_COLD: engine_fetch() and again;
 * ST_AGAIN, on a leader: the row's time has come, but the log's has not: group_read() and again. */
int group_look(struct group *g, const struct key *key, struct record *ret_record);
int group_look_read(struct group *g, const struct key *key,
                    struct record *ret_record); /* so, too */

/* --- the replica --- */

enum group_state {
    GROUP_RUNNING,
    GROUP_STOPPED, /* damaged: must be destroyed and added anew under another id */
    GROUP_ORPHAN,  /* its directory is a copy or was restored: the same */
};

struct group_status {
    enum group_state state;
    int error;              /* why it stopped */
    uint64_t id;            /* of the replica */
    uint64_t applied_stamp; /* of the last command applied */
    uint64_t flushed_index, log_bytes;
    bool installing;  /* its rows are about to be replaced by a snapshot's or a repair's */
    bool blocked;     /* it applies nothing, and so takes no writes, until its rows are repaired */
    int repair_error; /* why this node could not store the last repair; 0: it could, or had none */
    struct raft_status raft;
};
void group_status(const struct group *g, struct group_status *ret_status);
const struct raft_config *group_config(const struct group *g); /* in force */
uint32_t group_id(const struct group *g);
bool group_leads(const struct group *g);
uint64_t group_applied(const struct group *g); /* the index that the rows are of */
/* Where a client should ask: the leader's node, 0 when unknown. */
uint64_t group_leader_node(const struct group *g);
/* How many rows were read or written since the last call: a measure of load. */
uint32_t group_take_rows_used(struct group *g);

/* Of the members of a group that is led here, how many hold the log up to an index durably, as far
 * as is known. */
void group_holders(const struct group *g, uint64_t index, unsigned *ret_holders,
                   unsigned *ret_members);

/* The rows on their way to a replica that needs a snapshot. */
struct group_sending {
    uint64_t sent, total; /* total: about */
    uint64_t bytes_per_s; /* so far */
};
bool group_sending(const struct group *g, uint64_t to, struct group_sending *ret_sending);

/* Leader only; as RAFT_CHANGE and RAFT_TRANSFER. ST_AGAIN also while a group of one syncs what it
 * has before it takes others in. */
int group_change(struct group *g, const struct raft_config *config);
int group_transfer(struct group *g, uint64_t to);
/* A transfer to a replica that an operator chose: raft_status.pinned tells the new leader so. */
int group_transfer_pinned(struct group *g, uint64_t to);

/* --- standing still, for images of several groups at one moment (route/backup/serve_backup.h) ---
 */

/* A leader that proposes nothing. What comes meanwhile waits for group_release(), or is refused
 * with ST_AGAIN where it is much; reads go on. Embedded in the caller's object. */
struct group_hold {
    /* 0: all of its log is applied, and what was applied is in the commit log: the engine may
     * freeze its rows here. ST_CLOSED: it leads no more. */
    void (*still)(struct group_hold *h, int st);
    uint64_t term, index; /* of the last entry, from still() on */
    /* the group's */
    struct list_node link;
    uint32_t group;
};
/* Also of one that is held by the same caller, to have still() called again. ST_CLOSED: it does not
 * lead, or has not yet applied what leaders before it committed. */
int group_hold(struct group *g, struct group_hold *h);
/* still() will not be called any more. g NULL: there is none any more. */
void group_release(struct group *g, struct group_hold *h);

/* Whether a leader on that node would keep the leadership: one whose clock is off hands it on. True
 * when nothing is known of its clock. */
bool group_clock_fits(const struct group *g, uint64_t node);

/* Whether it runs, and has been its group's only voter since it was opened or created here. */
bool group_always_alone(const struct group *g);
/* The group has gone on without this replica, which is an older copy: it stops. */
void group_outdated(struct group *g);
/* Who read a row and found it damaged says so: the replica stops. */
void group_damaged(struct group *g, int st);
/* The next start counts all that is applied here as committed, also while no other replica is
 * heard. false: the log has no room for that now. */
bool group_keep_commit(struct group *g);
/* The core, to be looked at only; NULL unless running. */
const struct raft *group_raft(const struct group *g);
