/* What a partition does for a transaction over several of them: two-phase commit, each step a
 * command in the log of its group.
 *
 *   LOCK     all its keys here are free: they are locked; the answer is the records that the
 *            coordinator wants, or that a condition does not hold: it is to be released then. What
 *            it writes may come along.
 *   LOCK_MORE  the same for further keys, where it has locks already
 *   NODES    no entry, but a read: nodes of the collections that it has locked
 *   INTENT   what it writes here, kept until it is decided
 *   COMMIT   at its home, the lowest partition that its commands name keys of: the decision. Its
 *            writes there take effect.
 *   PUSH     at its home, from who waits for its locks: aborted, unless it is committed
 *   RESOLVE  the decision is carried out: writes or none, and the locks are gone
 *   FORGET   at its home: all have resolved, nobody will ask for the decision
 *
 * The lock on a key covers the nodes of its collection, and the row that names their owner. Steps
 * name such a row by the key's database and MACHINE_KEY_NODE, so a flush closes head and nodes
 * together.
 *
 * A transaction is named by node, stamp and shard of its coordinator, and never again. Its stamp's
 * time ends it: MACHINE_TXN_LIFE_MS later it is locked and committed nowhere, so nothing has to be
 * remembered about one that was aborted for longer than that. Where a partition's time is so far
 * ahead of its coordinator's (a clock was, for a moment), LOCK says so, and it begins anew with a
 * stamp beyond.
 *
 * Behind the head of machine.h:
 *
 *   u64 node | u64 stamp | u16 shard | u16 home | u8 flags | u64 time
 *   | u16 n | n x u16 partition       COMMIT: who must resolve, besides home
 *   | conditions
 *   | commands x (u8 db | u8 flags | u32 length | key | [u64 expire_ms | u32 length | value])
 *
 * Results, in which a record is u8 enum machine_found | u64 expire_ms | u32 length | value:
 *
 *   LOCK, LOCK_MORE  u64 stamp | a record for each key with MACHINE_KEY_WANTED
 *                    | the u64 stamp of each of them
 *   NODES            a record for each of the first keys, at least one
 *   PUSH, RESOLVE    u8
 *
 * The other steps but FORGET get MACHINE_GONE when the transaction is over; LOCK then with
 * u64 stamp, the partition's time, where that ended it.
 */
#pragma once

#include "base/reader.h"
#include "machine/machine.h"

#define MACHINE_TXN_LIFE_MS        600000
#define MACHINE_TXN_COORDINATED_US 30000000 /* its coordinator gives up then, at the latest */
#define MACHINE_TXN_NAME_BYTES     (8 + 8 + 2)
#define MACHINE_TXN_BYTES_MAX      ((60u << 20)) /* keys and writes in one partition: one row */
#define MACHINE_NODES_MAX          1024          /* that one NODES asks for */
#define MACHINE_NODES_BYTES        (1u << 20)    /* of its result: then no further node is added */

struct machine_txn {
    uint64_t node, stamp;
    uint16_t shard, home;
};

enum machine_txn_flags {
    MACHINE_TXN_WAITS = 1,   /* LOCK: who serves it waits until the keys are free */
    MACHINE_TXN_COMMITS = 2, /* RESOLVE */
    MACHINE_TXN_FREES = 4,   /* LOCK: it does nothing but delete */
    MACHINE_TXN_MOVES = 8,   /* LOCK: it commits only if it is a move (reserve.h) */
    MACHINE_TXN_LONG = 16,   /* LOCK: its result may be as long as the reply of a read */
    MACHINE_TXN_SHORT = 128, /* PEEK: a long result is MACHINE_BAD */
};

enum machine_key_flags {
    MACHINE_KEY_WANTED = 1, /* the record */
    MACHINE_KEY_PUT = 2,    /* the value follows */
    MACHINE_KEY_DELETE = 4,
    MACHINE_KEY_TYPED = 8, /* the value is the head of a collection */
    MACHINE_KEY_NODE = 16, /* a row of the database's keyspace of nodes; it has no lock */
    /* With WANTED: the record of any key is an empty string. */
    MACHINE_KEY_BARE = 32,
};

enum machine_found { MACHINE_ABSENT, MACHINE_FOUND, MACHINE_FOUND_TYPED };

static inline bool machine_op_locks(unsigned op)
{
    return op == MACHINE_LOCK || op == MACHINE_LOCK_MORE;
}

void machine_write_txn(struct buffer *out, const struct machine_txn *txn, uint8_t flags,
                       uint64_t time, const uint16_t *partitions, unsigned count);
struct machine_txn_key {
    unsigned db;
    uint8_t flags;
    struct slice key, value;
    uint64_t expire_ms;
};
void machine_write_txn_key(struct buffer *out, const struct machine_txn_key *key);

/* Takes a record off a result. An absent row is a tombstone. false: it is malformed. */
bool machine_txn_take_record(struct reader *r, struct record *ret_record);

/* --- of bytes that are on their way --- */

/* Whether they are of a transaction's step, and which; the head is trusted no further. */
bool machine_txn_open(struct slice command, enum machine_op *ret_op, struct machine_txn *ret_txn,
                      uint8_t *ret_flags, uint64_t *ret_time);
/* The holder in a MACHINE_LOCKED result, behind its first byte. */
bool machine_txn_holder(struct slice result, struct machine_txn *ret_txn);
static inline bool machine_txn_same(const struct machine_txn *a, const struct machine_txn *b)
{
    return a->node == b->node && a->stamp == b->stamp && a->shard == b->shard;
}
/* Whether the keys of a command, or of a LOCK, are free at this leader: MACHINE_DONE, MACHINE_COLD
 * (not known without disk), MACHINE_LOCKED. */
enum machine_outcome machine_holder(struct machine *m, struct group *g, struct slice command,
                                    struct machine_txn *ret_holder);
/* Whether the transaction holds locks in the group: 0, ST_NOTFOUND, or ST_COLD (not known). */
int machine_txn_look(struct group *g, const struct machine_txn *txn);

/* --- rows of transactions, for who looks after those that were left --- */

enum machine_row_kind { MACHINE_ROW_DECISION = 'D', MACHINE_ROW_LOCK = 'L', MACHINE_ROW_TXN = 'T' };
/* The range of a partition's rows of a kind: [start, end), keyspace ROW_KEYSPACE_LOCKS. */
void machine_row_range(uint16_t partition, enum machine_row_kind kind, uint8_t start[3],
                       uint8_t end[3]);
/* Of a TXN or DECISION row. */
bool machine_row_txn(struct slice key, struct slice value, struct machine_txn *ret_txn);
/* Of a TXN: what it writes once it is committed. false: the row makes no sense. */
struct machine_row_write {
    uint32_t incarnation; /* for a node, that of its head */
    bool deletes;
    bool typed; /* the value is a head */
    bool node;  /* the row is of keyspace incarnation + ROW_KEYSPACE_NODES */
    struct slice key, value;
    uint64_t expire_ms; /* 0: never */
};
bool machine_row_writes(struct slice value,
                        void (*write)(void *ctx, const struct machine_row_write *w), void *ctx);
/* Of a DECISION: who must resolve; false: an abort. */
bool machine_row_decision(struct slice value, uint64_t *ret_time, struct slice *ret_partitions);

#define MACHINE_LOCK_NAME_BYTES 256
/* The row that says who has locked the key. */
struct key machine_lock_key(const struct group *g, const struct key *key,
                            uint8_t bytes[MACHINE_LOCK_NAME_BYTES]);
