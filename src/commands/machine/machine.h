/* The state machine of replicated partitions: what an entry's commands mean.
 *
 * The node that a client talks to makes the bytes (machine_write_*), the group's leader proposes
 * them as they are, every replica applies them with the handlers that a node alone runs. So what is
 * in the bytes, the rows and the entry's stamp is all that a result depends on: limits that are
 * settings travel with the command, time is the entry's, and nothing here looks at a session, a
 * setting or a clock. The same bytes with OP_RUN, OP_VERSIONS ... are run as reads (machine_read).
 *
 *   u8 format 1 | u8 op | u8 version of the reply protocol | u8 flags
 *   | MACHINE_LIMITS: u64 value_bytes_max | u64 bulk_bytes_max
 *   | MACHINE_REQUEST: u64 born_ms | u64 salt | u64 number | u64 hash | u32 length | result
 *   | u8 n | n x (u8 db | u32 keyspace | u32 incarnation [| u64 ttl_ms] [| u16 home])
 *                every db that is named below; MACHINE_TTLS: with its TTL, for what is written
 *                without a life of its own; MACHINE_HOMES: with its home (ring/slot.h)
 *   | u16 conditions, or u32 with MACHINE_LARGE | u32 commands
 *   | MACHINE_CALLER: u32 length | whose rights its scripts have (route/lane/lane_request.h)
 *   | conditions x (u8 db | u64 0 or MACHINE_TOLD | u64 stamp | u32 length | key)
 *   | commands x (u8 db | u32 argc | argc x (u32 length | bytes))
 *
 * and behind the head of OP_SCAN:
 *
 *   u8 flags | u64 limit_rows | u64 limit_bytes | u32 length | start | u32 length | end
 *   | SCAN_CURSOR: u64 cursor
 *
 * A result: u8 enum machine_outcome | for OP_RUN the reply; for OP_EXEC each command's reply as
 * u32 length | bytes; for OP_VERSIONS of each condition u64 0 | u64 stamp; for OP_SCAN
 * u8 enum machine_more | u32 n | n x (u32 length | key | u32 length | value); for OP_COUNT u64
 * keys. With SCAN_KEYS a string's value is empty, and a collection's is its type, one byte.
 *
 * Incarnations: each write names the keyspace's incarnation that it is for. A flush of the keyspace
 * ends with an OP_CLOSE entry in each group, behind which the older incarnations are refused
 * (MACHINE_STALE), so that no write lands where nobody looks any more. What is closed is a row of
 * the partition.
 *
 * Older rows stay on each replica until its groups have closed them (retire.h); but those of a
 * keyspace that was dropped may be there on one replica and not on another. So an entry with a
 * command (OP_RUN, OP_EXEC) is of one incarnation: what it makes of such rows is seen by nobody.
 * Commands of two databases are transactions (machine_txn.h), whose writes travel as they are.
 *
 * Conditions (WATCH): a key's version is its record's stamp, that of the entry, 0 when nothing
 * lives there. Entries are seen as a whole and have stamps that only grow, so that is enough.
 * Whether a tombstone is still kept differs between replicas, so it is not looked at: what came and
 * went is for watch_absent.c to notice.
 *
 * Requests: a write that names a client's session and a number is carried out once, and answered as
 * it was the first time when it comes again (machine_request.c). The last two fields are a
 * transaction's, which knows its result before it commits.
 *
 * Collections: replicas never run their handlers. Such commands have the flag MACHINE_LANE: the
 * leader runs them (route/lane/lane.h) and logs what they wrote (machine_writes.h). An entry that
 * has one is refused (enum machine_way).
 *
 * Bytes that make no sense, or come from a version to come, have a result that says so. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "call/place.h"
#include "group/group.h"

/* Logs and messages hold these numbers, so none is changed or used again. */
enum machine_op {
    MACHINE_RUN = 1,  /* one command */
    MACHINE_EXEC = 2, /* several, each with its own reply */
    MACHINE_VERSIONS = 3,
    MACHINE_CLOSE = 4, /* n keyspaces: incarnations below those named are closed */
    MACHINE_TICK = 5,  /* brings nothing but its time */
    MACHINE_SCAN = 6,  /* a read of many rows, of the one db named; serve.c carries it out */
    MACHINE_COUNT = 7, /* the same: how many live */
    /* of transactions over several partitions (machine_txn.h) */
    MACHINE_LOCK = 8,
    MACHINE_INTENT = 9,
    MACHINE_COMMIT = 10,
    MACHINE_PUSH = 11,
    MACHINE_RESOLVE = 12,
    MACHINE_FORGET = 13,
    MACHINE_INDEX = 14, /* a read: how far the log is applied */
    /* 15 is retired */
    MACHINE_BACKUP = 16,    /* no entry: a step of BACKUP BEGIN (route/backup/serve_backup.h) */
    MACHINE_SESSIONS = 17,  /* u64 ms: sessions end that were begun before it (requests.h) */
    MACHINE_ROWS = 19,      /* machine_writes.h */
    MACHINE_LOCK_MORE = 21, /* these two: machine_txn.h */
    MACHINE_NODES = 22,
    MACHINE_PEEK = 23,   /* a read (machine_peek.h) */
    MACHINE_RECALL = 24, /* a read: what the partition remembers of a numbered request */
    MACHINE_WAIT = 25,   /* a read that is answered when a key has news (route/wait_bytes.h) */
    /* No entry; opened as MACHINE_RUN. A numbered try of a blocking command, of which no earlier
     * copy can arrive later. So it need not be remembered if it writes nothing. */
    MACHINE_FIRST_TRY = 26,
    MACHINE_SWEEP = 27,   /* sweep_step.h */
    MACHINE_HISTORY = 28, /* these two: machine_history.h */
    MACHINE_EXPIRED = 29,
    MACHINE_CHANGES = 30, /* a read of a history (history_read.h) */
    MACHINE_FILL = 31,    /* these four: machine_reshard.h */
    MACHINE_FILLED = 32,
    MACHINE_SEAL = 33,
    MACHINE_UNSEAL = 34,
};

enum machine_flags {
    MACHINE_LIMITS = 1,
    MACHINE_TTLS = 2,
    MACHINE_REQUEST = 4,
    MACHINE_HOMES = 8,
    MACHINE_LANE = 16, /* of RUN and EXEC: no entry, a lane runs it */
    MACHINE_CALLER = 32,
    MACHINE_SPREAD =
        64, /* with MACHINE_LANE: its keys are of any partitions (route/lane/lane_txn.h) */
    MACHINE_LARGE = 128, /* the number of conditions is a u32 */
};
enum machine_scan_flags {
    SCAN_START = 1,
    SCAN_END = 2,
    SCAN_EXCLUSIVE = 4,
    SCAN_REVERSE = 8,
    SCAN_KEYS = 16,
    SCAN_LOST = 32, /* in a quorum keyspace: of what lost against concurrent writes */
    SCAN_STRINGS = 64,
    SCAN_CURSOR = 128,
};

#define MACHINE_FORMAT      1
#define MACHINE_VALUE_BYTES (UINT64_C(64) << 20) /* the limits where none are named */
#define MACHINE_BULK_BYTES  (UINT64_C(512) << 20)

enum machine_outcome {
    MACHINE_DONE = 0,
    MACHINE_STALE,  /* not applied: an incarnation is closed */
    MACHINE_BROKEN, /* not applied: a condition does not hold */
    MACHINE_BAD,    /* not applied: the bytes; an error reply follows */
    MACHINE_LATE,   /* a read: the time of a row is over, but the group's time is not there yet */
    MACHINE_COLD,   /* a read: rows must be fetched; no bytes follow */
    MACHINE_LOCKED, /* not applied, or not served: keys are locked; u64 node | u64 stamp
                     * | u16 shard of the transaction | u16 its home follow */
    MACHINE_NEW,    /* a read: it names a newer incarnation than the group has heard of */
    MACHINE_GONE,   /* not applied: the transaction has nothing here (any more) */
    MACHINE_SAID,  /* COMMIT, not applied: the request was carried out before; its result follows */
    MACHINE_SHOWN, /* as DONE, of a quorum keyspace; ends with what was shown (route_shown.h) */
    MACHINE_TYPED, /* not applied: it needs the lane, as one of its keys holds a collection */
};

/* Whether a command may be in an entry. Of several commands the highest counts. */
enum machine_way {
    MACHINE_BY_ENTRY,
    MACHINE_BY_ENTRY_ON_STRINGS, /* on a collection: MACHINE_TYPED */
    MACHINE_BY_LANE,             /* replicas refuse it */
};

static inline enum machine_way machine_way_of(const struct command *cmd)
{
    if (likely(!(cmd->flags & (CMD_LANE | CMD_NODES))))
        return MACHINE_BY_ENTRY;
    return cmd->flags & CMD_LANE ? MACHINE_BY_LANE : MACHINE_BY_ENTRY_ON_STRINGS;
}

/* The way of a new request. A SET that compares takes the lane, as in an entry that is a syntax
 * error. Early releases did log it, so replicas judge entries by machine_way_of(). */
static inline enum machine_way machine_way_with(const struct command *cmd, const struct slice *argv,
                                                int argc)
{
    if (argc > 4 && cmd->does == DO_set && command_set_compares(argv, argc))
        return MACHINE_BY_LANE;
    return machine_way_of(cmd);
}

/* A key of the database, with its partition: machine_key_place() makes a place of that. */
struct key machine_key_make(const struct node *node, const struct machine_spaces *spaces,
                            unsigned db, struct slice bytes);

/* A numbered request of a client's session. The session is named by the moment at which it was
 * begun and by chance. */
struct machine_request {
    uint64_t born_ms, salt, number; /* number 0: none */
    uint64_t hash;                  /* of its commands; a COMMIT's */
    struct slice result;            /* a COMMIT's */
    bool result_long;               /* and it is too long to be remembered */
};

#define MACHINE_REQUEST_LIFE_MS    3600000 /* of a session, from its begin */
#define MACHINE_REQUEST_KEPT_BYTES 4096    /* of results, of one session in one partition */
#define MACHINE_REQUEST_NUMBER_MAX INT64_MAX

/* In the first condition's `counter`: who proposed the entry tells subscribers itself. */
#define MACHINE_TOLD           1

#define MACHINE_CONDITIONS_MAX UINT16_MAX /* without MACHINE_LARGE */

struct machine_condition {
    unsigned db;
    struct slice key;
    uint64_t counter, stamp;
};

struct history;
struct machine;

int machine_create(struct shard *shard, struct machine **ret_machine);
void machine_free(struct machine *m);
struct group_machine *machine_group(struct machine *m);

/* --- bytes, written in this order (machine_bytes.c) --- */

struct machine_head {
    enum machine_op op;
    uint8_t version;
    uint64_t value_bytes_max, bulk_bytes_max;
    uint64_t dbs; /* a bit each that is named */
    const struct machine_spaces *spaces;
    struct machine_request request;
    unsigned conditions, commands; /* that follow */
    bool lane, spread, first_try;
    bool large;          /* required for more than MACHINE_CONDITIONS_MAX conditions */
    struct slice caller; /* empty: none */
};
void machine_write_head(struct buffer *out, const struct machine_head *head);
void machine_write_condition(struct buffer *out, const struct machine_condition *condition);
void machine_write_command(struct buffer *out, unsigned db, const struct slice *argv, int argc);
/* The databases that the keys of a command given in `db` are of: a bit each. */
uint64_t machine_dbs_of(const struct machine_spaces *spaces, unsigned db,
                        uint64_t targets /* db_targets() */);

enum machine_more { MACHINE_ALL, MACHINE_MORE, MACHINE_LIMIT /* of bytes: no rows */ };
struct machine_scan {
    struct slice start, end;
    bool has_start, has_end, start_exclusive, reverse, keys_only, strings_only, lost;
    uint64_t limit_rows, limit_bytes;
    /* For SCAN in a home: the leader keeps the last key under its cursor. If there is no start and
     * it has the key of `cursor`, the rows begin with that key, even if it was deleted. */
    bool has_cursor;
    uint64_t cursor;
    unsigned db; /* set by machine_scan_open() */
};
void machine_write_scan(struct buffer *out, const struct machine_scan *scan);
/* OP_SCAN or OP_COUNT, and of which keyspace. false: it is neither, or makes no sense. */
bool machine_scan_open(struct slice command, struct machine_scan *ret_scan, enum machine_op *ret_op,
                       uint32_t *ret_keyspace, uint32_t *ret_incarnation);

/* Makes all incarnations what they are now, in place. *ret_changed: something was older.
 * ST_NOTFOUND: a keyspace is gone. ST_AGAIN: one has another home, so the keys are elsewhere. */
int machine_renew(uint8_t *bytes, size_t len, const struct machine_spaces *spaces,
                  bool *ret_changed);

static inline void machine_send_to_lane(uint8_t *bytes) /* in place, after MACHINE_TYPED */
{
    bytes[3] |= MACHINE_LANE;
}

static inline void machine_make_entry(uint8_t *bytes) /* in place: route/lane/lane_strings.h */
{
    bytes[3] &= (uint8_t)~MACHINE_LANE;
}

static inline void machine_mark_repeat(uint8_t *bytes) /* in place, after an unknown outcome */
{
    if (bytes[1] == MACHINE_FIRST_TRY)
        bytes[1] = MACHINE_RUN;
}

/* Whether a command (no step of a transaction) does nothing but delete, close or bring time: there
 * is room kept for it when the disk is full. */
bool machine_frees(struct machine *m, struct group *g, struct slice command);

/* The head of a result. ST_PROTOCOL when there is none. */
int machine_result(struct slice *result, enum machine_outcome *ret_outcome);

/* --- reads, at who leads the group --- */

/* Runs a read on the rows as they are; the result is appended. MACHINE_COLD, MACHINE_LATE and
 * MACHINE_NEW: it is to be run again when the rows (machine_each_row), the time, or what
 * machine_write_close() makes, are there. `local`: as this replica has them, whatever they are
 * called elsewhere by now; only MACHINE_COLD then, what is over by the clock is not there, and
 * locks are not looked at. `seed`: of random picks; with the same one a rerun meets the same nodes.
 */
enum machine_outcome machine_read(struct machine *m, struct group *g, struct slice command,
                                  bool local, uint64_t seed, struct buffer *result);
/* Whether the read may take as long as a script. */
bool machine_reads_nodes(struct machine *m, const struct group *g, struct slice command);
void machine_write_close(struct buffer *out, struct slice command);
/* The rows that a read looks at: those that it names, and those that it met when machine_read()
 * ended with MACHINE_COLD just now. */
void machine_each_row(struct machine *m, struct group *g, struct slice command,
                      void (*row)(void *ctx, const struct key *key), void *ctx);
/* Whether the incarnation may be read: MACHINE_DONE, MACHINE_STALE, MACHINE_NEW, MACHINE_COLD;
 * MACHINE_LOCKED: it is open, but some keys of the partition are locked. */
enum machine_outcome machine_open(struct group *g, uint32_t keyspace, uint32_t incarnation);

/* Handlers read and write a group's rows through these. */
extern const struct call_place_ops machine_place_ops;
