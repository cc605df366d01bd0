/* Inside of the state machine of partitions; included by machine*.c and txn*.c.
 *
 *   machine.c        the commands of an entry, applied
 *   machine_read.c   reads, which make no entry
 *   machine_item.c   one command: decoded, and run by its handler
 *   machine_rows.c   how a handler reads and writes a group's rows
 *   machine_writes.c the rows that a lane has written, applied
 *   machine_bytes.c  machine.h's bytes, written and opened
 *   machine_gate.c   a partition's gate: what is closed, and whether anything is locked
 *   machine_history.c   the histories that it names, and their `expired` events
 *   machine_request.c   numbered requests, carried out once
 *   machine_lock.c   the partition's part in transactions over several
 *   machine_step.c   the bytes of their steps */
#pragma once

#include "base/bytes.h"
#include "base/check.h"
#include "base/reader.h"
#include "command/machine_txn.h"
#include "node/node.h"
#include "store/cold_keys.h"

/* --- reading: all of it may be anything --- */

struct machine_opened { /* a head that was read, and what follows */
    uint8_t op, version;
    uint64_t value_bytes_max, bulk_bytes_max;
    struct machine_request request; /* number 0: none */
    uint64_t dbs;
    unsigned conditions;
    uint32_t commands;
    bool lane, spread, first_try;
    struct slice caller;
    struct reader rest;           /* [what a transaction is], conditions, then commands */
    struct machine_spaces spaces; /* last: it is large, and zero but for `dbs` */
};
bool machine_bytes_open(struct slice bytes, struct machine_opened *ret_opened);
/* The same, but faster, into what is zero or was last filled by this function. */
bool machine_bytes_reopen(struct slice bytes, struct machine_opened *inout_opened);
bool machine_next_condition(struct reader *r, struct machine_condition *ret_condition);

/* --- machine.c --- */

struct machine_item { /* a command that was read; argv and keys are in the machine */
    const struct command *command;
    unsigned db;
    const struct slice *argv;
    int argc;
};

struct machine_gate {
    uint32_t txns;      /* transactions that hold locks here */
    uint32_t decisions; /* kept here, of commits */
    bool drains;        /* some of those transactions may still add events from before a flush */
    struct slice closed;
    struct slice histories; /* machine_history.h */
};

struct machine {
    struct group_machine base;
    struct shard *shard;
    struct reply reply;
    struct buffer scratch, argv, keys; /* struct slice, struct call_key */
    struct cold_keys cold;             /* what the last read met on disk only */
    enum machine_way way;              /* of the commands that machine_each_need() saw last */
    /* What apply() need not read again. Bytes are known by their address, so this is of use only in
     * the call of the group in which they were read. */
    const uint8_t *prepared;      /* the command that prepare() found sound last; NULL: none */
    struct machine_opened opened; /* its head, */
    struct machine_gate gate;     /* and the gate: nothing was applied since */
    struct {
        const uint8_t *at;
        struct slice rest; /* behind it */
        struct machine_item item;
    } last; /* the item that argv and keys are of; at NULL: none */
};

static inline uint64_t machine_version_of(int st, const struct record *record)
{
    return st == 0 ? record->stamp : 0;
}

/* Asks for the keys of conditions and commands, and their locks. */
void machine_need_keys(struct machine *m, struct group_apply *apply,
                       const struct machine_opened *o);
/* Whether the incarnation is open and no key is locked; else the result is appended. */
bool machine_admitted(struct machine *m, struct group_apply *apply, const struct machine_opened *o,
                      struct machine_gate *gate, struct buffer *out);
/* Whether the conditions, which r is at, hold. */
bool machine_conditions_hold(struct machine *m, struct group_apply *apply,
                             const struct machine_opened *o, struct reader *r);

/* --- machine_item.c --- */

/* From a key's partition to its place: in the group's layer, or, g NULL, in that of its keyspace.
 * false: it is of another partition than the group. */
bool machine_key_place(const struct node *node, const struct group *g,
                       const struct machine_spaces *spaces, unsigned db, struct key *inout_key);
/* false: the database is not named, or the key is of another partition; g NULL: of any. */
bool machine_key_in(const struct machine *m, const struct group *g, const struct machine_opened *o,
                    unsigned db, struct slice bytes, struct key *ret_key);
/* The next command with its keys. false: it makes no sense here. */
bool machine_next_item(struct machine *m, const struct group *g, const struct machine_opened *o,
                       struct reader *r, struct machine_item *ret_item);
/* Runs the handler; the reply is in m->reply. */
void machine_run_item(struct machine *m, struct call_place *place, const struct machine_item *i,
                      uint64_t now_ms, struct call *ret_call);
/* Moves what was replied behind what is in *out. */
void machine_reply_move(struct machine *m, struct buffer *out);
void machine_reply_drop(struct machine *m);
void machine_result_bad(struct buffer *out);

typedef void machine_need_fn(void *ctx, const struct key *key);
/* The rows that conditions and commands need. false: it makes no sense, and needs nothing. */
bool machine_each_need(struct machine *m, const struct group *g, const struct machine_opened *o,
                       machine_need_fn *need, void *ctx);
bool machine_is_sound(struct machine *m, const struct group *g, const struct machine_opened *o);

/* --- machine_gate.c --- */

struct key machine_gate_key(const struct group *g, uint8_t bytes[2]);
struct key machine_gate_key_of(const struct shard *s, uint16_t place, uint8_t bytes[2]);
void machine_gate_get(struct group_apply *apply, struct machine_gate *ret_gate);
int machine_gate_look(struct group *g, struct machine_gate *ret_gate); /* 0, ST_COLD */
void machine_gate_encode(struct buffer *out, const struct machine_gate *gate);
void machine_gate_decode(struct slice value, struct machine_gate *ret_gate);
void machine_gate_put(struct group_apply *apply, const struct machine_gate *gate);
void machine_gate_count(struct group_apply *apply, int txns, int decisions);
/* Whether it names an incarnation newer than the gate has heard of; `follow` closes the older. */
bool machine_gate_news(const struct machine_gate *gate, const struct machine_opened *o);
void machine_gate_follow(struct group_apply *apply, struct machine_gate *gate,
                         const struct machine_opened *o);
void machine_gate_close(struct group_apply *apply, const struct machine_opened *o);
bool machine_gate_open(const struct machine_gate *gate, const struct machine_opened *o);
bool machine_gate_open_one(const struct machine_gate *gate, uint32_t keyspace,
                           uint32_t incarnation);
/* Whether the write or lock must wait until the gate has drained. */
bool machine_gate_holds_back(const struct machine_gate *gate, const struct machine_opened *o);
void machine_result_held_back(struct buffer *out); /* MACHINE_LOCKED, without a holder */
/* For planted bugs: whether this is one of each nth replicas. */
bool machine_each_nth(const struct group *g, unsigned n);

/* --- machine_request.c --- */

/* The rows that a numbered request needs. */
void machine_request_prepare(struct group_apply *apply, const struct machine_request *q);
/* What names the commands of RUN or EXEC, without conditions and incarnations. */
uint64_t machine_request_hash(const struct machine_opened *o);
void machine_request_end(struct group_apply *apply, uint64_t before_ms); /* requests_end() */
enum machine_verdict {
    MACHINE_FRESH, /* to be carried out, then kept; nothing is appended */
    MACHINE_TWICE, /* what was answered the first time is appended */
    MACHINE_NEVER, /* not to be carried out: a result that says why is appended */
};
enum machine_verdict machine_request_judge(struct group_apply *apply,
                                           const struct machine_request *q, uint64_t hash,
                                           struct buffer *out);
/* result: with its head. */
void machine_request_keep(struct group_apply *apply, const struct machine_request *q, uint64_t hash,
                          struct slice result, bool result_long);

/* --- machine_lock.c --- */

#define MACHINE_LOCK_NAME_BYTES 256

bool machine_lock_is(unsigned op); /* an operation of transactions */
/* events: writes may have some, so their keys are read. */
void machine_lock_prepare(struct machine *m, struct group_apply *apply,
                          const struct machine_opened *o, bool events);
/* For group_machine.guess: the transaction's rows, and the lock of its first key. */
unsigned machine_lock_guess(const struct group *g, const struct machine_opened *o,
                            uint64_t ret_hashes[GROUP_GUESSES_MAX - 1]);
void machine_lock_apply(struct machine *m, struct group_apply *apply,
                        const struct machine_opened *o, struct buffer *out);
/* Whether the step names a head or a node. */
bool machine_lock_has_types(struct slice command);
/* MACHINE_NODES. With MACHINE_COLD the rows are in m->cold. */
enum machine_outcome machine_read_nodes(struct machine *m, struct group *g,
                                        const struct machine_opened *o, struct buffer *out);
/* Whether a command's keys are locked, at apply. true: the holder is appended to *out. */
bool machine_locked(struct machine *m, struct group_apply *apply, const struct machine_opened *o,
                    struct buffer *out);
/* The row that says who has locked the key. */
struct key machine_lock_key(const struct group *g, const struct key *key,
                            uint8_t bytes[MACHINE_LOCK_NAME_BYTES]);
/* The keys of a command, or of a LOCK, as rows are now. MACHINE_DONE: free; MACHINE_LOCKED: the
 * holder is appended to *out (may be NULL); MACHINE_COLD. */
enum machine_outcome machine_look_locks(struct machine *m, struct group *g,
                                        const struct machine_opened *o, struct buffer *out);
