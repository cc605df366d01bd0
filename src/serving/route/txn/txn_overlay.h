/* The rows of a transaction at its coordinator, and its commands, which run on an overlay above
 * them. No partition sees a command: it gets what was written.
 *
 * A run may need rows that the bytes do not name: a key that a script or SORT has not declared, or
 * a node of a collection. Such a row is added, and the commands run again once it is known. A run
 * that misses a key takes it as absent and goes on, with its writes, so that one run finds as many
 * rows as it can. Such a run never commits.
 *
 * The commands may be the requests of several clients (txn_overlay_share()). A run may then leave
 * out the last requests, when it has taken its time or written much. */
#pragma once

#include "base/map.h"
#include "machine/machine_bytes.h"
#include "route/run_limits.h"

#define TXN_SHARED_BYTES (1u << 20) /* of writes, or of replies: then no further request runs */
#define TXN_SHARED_US    20000      /* the same for its time */

struct txn_row {
    struct key key;
    unsigned db;
    bool node;    /* of a collection; else it is a key */
    bool command; /* its record is needed; else it is only watched */
    bool bare;    /* its commands only ask whether it exists, so its value is not read */
    bool added;   /* no command declares it */
    bool copied;  /* key.bytes are an own copy; else they are in the transaction's bytes */
    bool locked;  /* a step was sent to lock it */
    bool asked;   /* by the step at hand */
    bool scouted; /* added by txn_overlay_scout(); of a node: and no real run has read it */
    bool known;
    bool whole;           /* a node whose whole subtree is being read: txn_overlay_descend() */
    struct record record; /* if known: what the partition said, in an own copy */
};

struct txn_request {    /* its conditions and commands follow those of the requests before it */
    enum machine_op op; /* MACHINE_RUN or MACHINE_EXEC */
    uint8_t version;
    unsigned conditions;
    uint32_t commands;
    bool retried;          /* after txn_apart() */
    struct caller *caller; /* of its scripts, as in struct call */
    uint64_t asker;        /* as in struct overlay_rows */
};

struct txn_overlay {
    struct machine *machine;
    struct front *front; /* whose interpreter runs scripts */
    struct machine_opened opened;
    struct buffer rows;    /* struct txn_row *, by partition */
    struct buffer arrived; /* struct txn_row *: inner nodes for txn_overlay_descend() */
    struct map *by_name;
    struct buffer name;
    uint64_t node_bytes; /* of the nodes that are known */
    uint64_t key_bytes;  /* of the values of the keys that are known */
    bool asks;           /* a command may ask for more rows, and may run for long */
    bool limited;        /* an EXEC is: it has a command that no entry may hold */
    bool frees;          /* see machine_frees() */
    bool fans_out;       /* it is one MGET, EXISTS, TOUCH or DEL */
    bool reads;          /* ... and not DEL */
    struct prng random;  /* each run begins with it */
    struct reruns reruns;

    struct caller *caller;            /* of scripts, unless it is shared */
    uint64_t asker;                   /* likewise */
    const struct txn_request *shared; /* NULL: all is one request */
    unsigned requests;                /* that run; a run may lower it, and so may the owner */

    bool moves_only; /* a disk is full: a request that adds data is refused (reserve.h) */
    bool scouted;    /* txn_overlay_scout() has added rows to this attempt */
    bool lists;      /* a script has called KEYS or SCAN in a home */

    /* What scripts have asked for besides rows. It is kept from one attempt to the next. */
    struct key_list *key_lists;
    struct census_memo *census;

    /* Of the last run. */
    struct overlay *writes;
    struct notices notices;           /* to be sent when the transaction has committed */
    unsigned complete;                /* requests before the first one that missed a row */
    char refusal[REFUSAL_EXEC_BYTES]; /* empty, or why it was stopped: an error's text */
};

/* Opens the bytes and notes their keys. The bytes stay until the end. spaces: they were made, or
 * renewed, with; of them the layers are taken. */
bool txn_overlay_open(struct txn_overlay *o, struct front *f, struct machine *m,
                      const struct machine_spaces *spaces, struct slice bytes);
/* The requests are borrowed. A run checks their conditions itself, by the stamps of the rows. Its
 * result is, for each request that ran, u32 length | a result of machine.h. */
void txn_overlay_share(struct txn_overlay *o, const struct txn_request *requests, unsigned count);
void txn_overlay_free(struct txn_overlay *o);
void txn_overlay_forget(struct txn_overlay *o); /* what was locked, read and written */
unsigned txn_overlay_count(const struct txn_overlay *o);
struct txn_row *txn_overlay_row(const struct txn_overlay *o, unsigned i);
unsigned txn_overlay_db(const struct txn_overlay *o, uint32_t incarnation); /* it must have one */
/* The record is copied. An absent row is a tombstone. */
void txn_overlay_know(struct txn_overlay *o, struct txn_row *row, const struct record *record);
/* After long runs, reading a whole subtree is cheaper than a run for each of its levels. This adds
 * the children of nodes that have just become known, if so. Returns whether it has added rows. */
bool txn_overlay_descend(struct txn_overlay *o);
/* Runs the commands at that time; the result is appended. false: a row is not known, or was added,
 * or there is a refusal. true: each row that was written is among the rows. */
bool txn_overlay_run(struct txn_overlay *o, uint64_t now_ms, struct buffer *result);
/* Before a shared transaction locks: runs its commands on hints (txn_hints.h), and adds the rows
 * that they ask for. That run is short and has no other effect. It makes no row known. */
void txn_overlay_scout(struct txn_overlay *o, uint64_t now_ms);
void txn_overlay_remember(const struct txn_overlay *o); /* updates the hints, once it is decided */
bool txn_overlay_writes(const struct txn_overlay *o);
bool txn_overlay_sets_ttl(const struct txn_overlay *o); /* the last run wrote a row that expires */
/* Whether the last run has put or deleted the row. */
bool txn_overlay_written(const struct txn_overlay *o, const struct txn_row *row,
                         struct record *ret_record);
/* The conditions on keys of the partition are appended; how many they are. */
unsigned txn_overlay_conditions(const struct txn_overlay *o, uint16_t partition,
                                struct buffer *out);

/* The bytes of tree nodes that a transaction may read. Read-ahead takes at most half of this. */
uint64_t txn_overlay_node_bytes_max(const struct txn_overlay *o);
