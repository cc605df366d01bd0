/* Inside of the callers (cluster_callers.h); included by cluster_callers*.c.
 *
 *   cluster_callers.c          their life, whom they ask, and the last word
 *   cluster_callers_ask.c      what they ask, and what of it is recorded
 *   cluster_callers_answer.c   what they make of the answers
 *   cluster_callers_backup.c   one that makes backups, and looks at all of them */
#pragma once

#include "sim/check/history.h"
#include "sim/check/linear.h"
#include "sim/check/serial.h"
#include "sim/cluster/general/cluster_callers.h"
#include "sim/node/cluster_conn.h"

#define THINK_MEAN_US 30000
#define PATIENCE_US   12000000 /* longer than cluster-timeout */
#define SINGLES       32
#define ROWS          3 /* the last is counted, the others written */
#define ROW_KEYS      3
#define ACCOUNTS      8
#define ROW_ID        100 /* of the first, in the history */
#define HISTORY_MAX   200000
#define TXNS_MAX      100000
#define NUMBER_CHARS  6  /* of one entry of a list */
#define FLUSH_EVERY   40 /* requests, about */
#define SCRIPT_EVERY  3  /* requests that a script can make as well */
#define PIPELINE      3  /* requests */
#define SAID_BYTES    512
#define SESSION_CHARS 32
#define REPEATS_MAX   20 /* of a request of which nobody knows what became of it */
#define NAMES         (SINGLES + ROWS * ROW_KEYS + ACCOUNTS + SERIAL_LISTS)

enum kind {
    KIND_GET,
    KIND_SET,
    KIND_DEL,
    KIND_INCR,
    KIND_SWAP, /* WATCH one key, and set it */
    KIND_ROW_SET,
    KIND_ROW_SWAP,
    KIND_ROW_GET,
    KIND_ROW_PEEK, /* one key of it */
    KIND_ROW_INCR,
    KIND_MOVE,
    KIND_SUM,
    KIND_APPEND,
    KIND_LOOK, /* at all lists */
    KINDS,     /* that are drawn */
    KIND_FLUSH = KINDS,
};

struct callers_backup;

struct sim_caller {
    struct cluster_callers *of;
    unsigned id;
    struct world_event event;
    struct cluster_conn conn;
    enum kind kind;
    bool busy, second; /* second: the part of a swap that writes */
    bool refused;      /* a reply before the last one was an error */
    unsigned replies;  /* that are still to come */
    uint64_t key;      /* in the history */
    unsigned partition;
    int64_t value;
    size_t op, txn;
    int64_t seen;          /* by a swap, before it writes */
    unsigned ops;          /* a flush's: op and those behind it, one for each key and row */
    bool noted;            /* op is in the history */
    bool inside, entering; /* of its session, and of the keyspace that all is in, if they are */
    bool finds;            /* a script finds the list that it reads: callers_list_found() */
    unsigned piped;        /* replies of a pipeline that come before the last, which is op's */
    int64_t counted;       /* the highest of them so far */
    /* Requests with a number: until somebody says what became of it, one is sent again. */
    char session[SESSION_CHARS + 1]; /* empty: none yet */
    uint64_t number;
    bool numbered, owed, repeated; /* what is under way: owed is what is to be sent again */
    unsigned repeats, said_replies;
    char said[SAID_BYTES];
    /* A swap that was answered is sent once more now and then, and has the same answer. */
    enum proof { PROOF_NONE, PROOF_DONE, PROOF_ABORTED } proof;
};

struct cluster_callers {
    struct cluster_sim *sim;
    struct prng random;
    struct history history;
    struct serial_txn *txns;
    size_t txn_count;
    uint32_t *last[SERIAL_LISTS]; /* as the audit read them */
    size_t last_count[SERIAL_LISTS];
    struct sim_caller callers[CLUSTER_CALLERS];
    unsigned alone;
    bool apart;
    bool flushes, numbers, lossy;
    bool beside; /* other clients: no FLUSHALL */
    struct prng flush_random, number_random, script_random;
    uint64_t clock, done;
    int64_t next_value;
    bool quiet, auditing;
    unsigned audit; /* steps done */
    uint64_t served, all;
    uint32_t kinds;                /* bits: done since the mark */
    struct callers_backup *backup; /* NULL: nobody makes any */
};

/* --- cluster_callers.c --- */

unsigned callers_partition(const struct cluster_callers *c, unsigned single);
bool callers_is_common(unsigned account);
void caller_succeeded(struct sim_caller *a, int64_t result);
void caller_refused(struct sim_caller *a); /* it did not happen, and won't */
void caller_unknown(struct sim_caller *a); /* it happened, will happen, or not */
void caller_over(struct sim_caller *a);    /* nobody will ever say */

/* --- cluster_callers_ask.c --- */

/* The operation begins now for each key and row; returns the first one's id, the others follow. */
size_t callers_note_all(struct cluster_callers *c, struct linear_op op);
void caller_say(struct sim_caller *a, unsigned replies, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void caller_ask(struct sim_caller *a); /* a->kind */
void caller_ask_single(struct sim_caller *a, unsigned key);
void caller_ask_row(struct sim_caller *a, unsigned row, unsigned key);
/* The part of a swap that writes: unless what was watched has changed. */
void caller_swap(struct sim_caller *a, int64_t seen);
/* One of the two lists that it does not append to, by the entries of the lower one that it does. */
unsigned callers_list_found(uint8_t appends, uint32_t entries);
void caller_repeat(struct sim_caller *a); /* what is owed */
void caller_prove(struct sim_caller *a);  /* what was answered */

/* --- cluster_callers_answer.c --- */

void caller_wrong(struct sim_caller *a, const char *checker, const char *what,
                  const struct resp_reply *r);
void caller_answered(struct sim_caller *a, const struct resp_reply *r); /* the last reply */
void caller_piped(struct sim_caller *a, const struct resp_reply *r);    /* one before it */
/* The numbers in a list, the caller's to free(3); returns how many. */
size_t callers_list_read(struct slice list, uint32_t **ret_numbers);

/* --- cluster_callers_backup.c --- */

bool callers_backup_busy(const struct cluster_callers *c);
void callers_backup_free(struct cluster_callers *c);
