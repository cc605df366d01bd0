/* The log of one Raft group inside the node's commit log.
 *
 * Entries are LOG_ENTRY records: group, index and term in the header, payload
 *
 *   u8 type (enum raft_entry_type, + 0x80 for a copy) | data
 *
 * An entry replaces what the group's log had from its index on. A copy replaces nothing: it is an
 * entry written forward, so that the segment it stood in may go.
 *
 * Term and vote are LOG_HARDSTATE records, the last one counts: term in the header, payload
 *
 *   u8 format 1 | u8 flags | u64 vote | u64 commit | u64 replica | u64 birth
 *   | u64 base index | u64 base term | u64 base stamp | u64 last index
 *   | u32 length | configuration
 *
 * Format 2 has `u16 promise_ms` behind that (raft/read.c), and is written only while there is one.
 * A build that would not keep the promise can't read the record, and so does not start.
 *
 * flags: 1 all entries before this record are void, 2 the replica is gone from here, 4 it is
 * damaged and never comes back. The log went up to `last index` then: entries that nothing replaced
 * or voided since must be found, or the replica forgot what it had acknowledged. `replica` and
 * `birth` say whose vote it is: one replica in one life of one data directory. The base is where
 * the log begins: all up to its index is in the flushed rows, `configuration` was in force there,
 * and no command up to it has a stamp above its stamp.
 *
 * In memory is where each entry stands and its term; the data is read back when asked for, by a
 * work, a window of entries at a time: who asks for others waits until it is his turn, behind those
 * who asked before. A log that rests takes about 170 bytes and 24 an
 * entry.
 *
 * Retention: group_log_retain_lsn() is below all that a restart needs, and what was written forward
 * counts only once it is synced. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/list.h"
#include "base/work.h"
#include "log/log_batch.h"
#include "node/env.h"
#include "raft/raft.h"

#define GROUP_LOG_WINDOW_ENTRIES 128
#define GROUP_LOG_WINDOW_BYTES   (1u << 20) /* read at once; one entry may be larger */
#define GROUP_LOG_HOLE_MAX       (1u << 24) /* entries; more can't be missing in between */
#define GROUP_LOG_ASKS_MAX       16

struct group_log_entry {
    uint64_t lsn; /* 0: not written yet */
    uint64_t term;
    uint32_t bytes; /* of the data */
    uint8_t type;
};

struct group_log_state { /* what a LOG_HARDSTATE says, but for the configuration */
    uint64_t term, vote, commit;
    uint64_t replica, birth;
    uint64_t base_index, base_term, base_stamp;
    uint16_t promise_ms;
};

struct group_log;

struct group_log_owner { /* what the logs of a shard share */
    struct env *env;
    void (*loaded)(struct group_log *log, int st); /* inside a turn, never inside a call */
    uint64_t window_bytes, window_bytes_max;       /* held by large windows; 0: no limit */
    struct list_head waiting;                      /* windows that wait for that memory */
};

struct group_log_entries { /* of index first + i is list[skip + i] */
    uint64_t first;
    uint64_t bytes; /* data of all entries */
    uint32_t count, cap, skip;
    struct group_log_entry list[];
};

struct group_log_replayed;
struct group_log_window;

struct group_log {
    struct raft_reader reader; /* for the core */
    struct group_log_owner *owner;
    uint32_t group;
    bool found;   /* replay has seen a hardstate, and not the end of the replica */
    bool damaged; /* replay has seen what can't be */
    bool unfit;   /* the hardstate says: it is damaged for ever */
    bool grew;    /* since group_log_rest() */
    struct group_log_state state;
    const struct raft *raft;    /* once it is restored: knows the configuration at the base ... */
    struct raft_config *config; /* ... unless this is it. Both NULL: none */
    struct group_log_replayed *replayed; /* what only the start needs; NULL: nothing */
    struct group_log_entries *entries;   /* NULL: none */

    uint64_t state_lsn;                           /* 0: not written yet */
    uint64_t written_lsn;                         /* end of the batch that had the last record */
    uint64_t held_lsn, next_lsn, next_synced_lsn; /* retention, see group_log_retain_lsn */

    struct group_log_window *window;
};

void group_log_init(struct group_log *log, struct group_log_owner *owner, uint32_t group);
void group_log_free(struct group_log *log); /* not while busy */
bool group_log_busy(const struct group_log *log);

/* --- recovery --- */

/* A LOG_ENTRY or LOG_HARDSTATE of this group. ST_CORRUPT, ST_VERSION. */
int group_log_replay(struct group_log *log, const struct log_record *record);
/* After the last one: whether all is there behind the base. ST_CORRUPT. */
int group_log_check(const struct group_log *log);
/* The configuration in force at the base; empty: none. ST_CORRUPT is what replay makes of others.
 */
void group_log_config(const struct group_log *log, struct raft_config *ret_config);
/* All entries for raft_restore(), of commands without their data. What replay kept is freed; the
 * core, which stays as long as the log, answers for the configuration at the base from now on. */
int group_log_restore(struct group_log *log, struct raft *raft);
/* None of a command seen by replay is above; before group_log_restore(). */
uint64_t group_log_replayed_stamp(const struct group_log *log);

/* The stamp that the data of a command entry begins with (group/group_apply.c); 0: none. */
uint64_t group_log_stamp(struct slice data);

/* After group_log_check(), before group_log_restore(): the replica goes on in this life under
 * another id, with all entries that it has, and `config` in force behind them. The entry comes
 * first: found without the state it changes nothing that counts, and all of this is done again. */
void group_log_anew(struct group_log *log, struct log_batch *batch, uint64_t replica,
                    uint64_t birth, const struct raft_config *config);

/* --- writing, into the shard's batch --- */

void group_log_append(struct group_log *log, struct log_batch *batch,
                      const struct raft_entry *entry);
/* log->state and the configuration as they are. `reset` voids all entries, here too. */
void group_log_write_state(struct group_log *log, struct log_batch *batch, bool reset);
void group_log_write_end(struct group_log *log, struct log_batch *batch); /* it is gone */
/* The record, a view of log_batch_record(), was written; end_lsn: of its batch. */
void group_log_written(struct group_log *log, const struct log_record *record, uint64_t end_lsn);

/* All up to the index is in the flushed rows. It is in force with the next group_log_write_state().
 * config: in force there; NULL: as the core has it. */
void group_log_set_base(struct group_log *log, uint64_t index, uint64_t term, uint64_t stamp,
                        const struct raft_config *config);

/* --- reading --- */

uint64_t group_log_last(const struct group_log *log); /* index; the base's when empty */
uint64_t group_log_term(const struct group_log *log, uint64_t index); /* from the base on */
bool group_log_has(const struct group_log *log, uint64_t index, uint64_t term); /* the entry */
const struct group_log_entry *group_log_entry(const struct group_log *log, uint64_t index);
uint64_t group_log_bytes(const struct group_log *log); /* of the data of all entries */
/* As raft_reader.entries; owner->loaded() follows ST_AGAIN, once or more often until it is there.
 */
int group_log_entries(struct group_log *log, uint64_t first, uint64_t last, uint64_t bytes_max,
                      struct raft_entry *ret_entries, unsigned cap, unsigned *ret_count);
/* Whoever waited for what was loaded has looked at it: now others. Not while `keep_index` is wanted
 * again, if it is there; 0: none. */
void group_log_next_window(struct group_log *log, uint64_t keep_index);
void group_log_windows_go_on(struct group_log_owner *owner); /* call at the end of each turn */
/* How often in a row what was asked for last could not be read. */
unsigned group_log_failures(const struct group_log *log);
/* Gives back the memory of what was not used since the last call. */
void group_log_rest(struct group_log *log);

/* --- retention --- */

/* The log below is not needed. synced_lsn: of the commit log now. */
uint64_t group_log_retain_lsn(struct group_log *log, uint64_t synced_lsn);
/* Writes forward what stands below lsn, a window at a time: ST_AGAIN when entries are being read
 * for it, to be called again until it returns 0. It goes on at the entry *inout_index, which is 0
 * at first. Copied entries are counted in *inout_copied. */
int group_log_rewrite(struct group_log *log, struct log_batch *batch, uint64_t lsn,
                      uint64_t *inout_index, uint64_t *inout_copied);
/* At least so many bytes are written by the next such call; 0: nothing is to be written forward. */
uint64_t group_log_rewrite_bytes(const struct group_log *log, uint64_t lsn, uint64_t index);
