/* The environment of one replica in the workload `replica`: a log, the rows derived from it, and a
 * clock for stamps. It gives the core only the guarantees that src/protocols/replica/replica.h
 * requires.
 *
 * The log survives kill -9 up to `written`, and a power cut up to `synced`; a random prefix of the
 * rest survives, too. Rows put before the last flush may need a fetch, which completes some steps
 * later. Rows that were purged from disk stay gone, whatever the log loses. */
#pragma once

#include "base/hlc.h"
#include "base/prng.h"
#include "replica/latest.h"
#include "replica/replica.h"
#include "sim/replica/replica_meaning.h"
#include "store/tier_keep.h"

#define REPLICA_KEYS      3u
#define REPLICA_LOST_MAX  253u /* conflict ledger rows; further conflicts are not listed */
#define REPLICA_ROWS_MAX  (REPLICA_KEYS + REPLICA_LOST_MAX)
#define REPLICA_HOSTS_MAX 5u
#define REPLICA_PLACE     9u
#define REPLICA_KEYSPACE  4u
#define REPLICA_IDS       8u /* replica ids per move; a host's ids are equal modulo this */

struct replica_rig;

enum host_entry_kind { HOST_PUT, HOST_KEEP, HOST_FLUSH, HOST_PURGE };

struct host_entry {
    enum host_entry_kind kind;
    unsigned key;
    /* A log index. Put: the key's previous put, or -1. Purge: rows that were put after this index
     * stay. */
    int before;
    uint64_t puts;    /* the core's count of puts at this entry */
    uint64_t stamp;   /* flush: its highest stamp; purge: its floor */
    unsigned keys;    /* purge: a bit for each key that it may drop */
    uint64_t wall_ms; /* purge: its time */
    struct record record;
    const struct meaning *meaning;
    struct slice state;
};

struct host_fetch {
    struct replica_fetch *fetch;
    unsigned key;
    uint64_t at; /* the step at which the fetch completes */
};

struct host_walk;

struct replica_host {
    struct replica_rig *rig;
    unsigned i;
    struct replica *core; /* NULL: the host has no replica */
    uint64_t id;
    struct ring_row row; /* this host's view of the partition's owners */
    bool newcomer;       /* the replica was added by a move */
    struct prng random;

    struct host_entry *log;
    int count, cap, written, synced;
    int newest[REPLICA_ROWS_MAX]; /* log index of each row, or -1; keys first, then the ledger */
    bool in_memory[REPLICA_ROWS_MAX];
    uint64_t frozen, freezes;
    struct tier_keep keep;
    uint64_t purged;                    /* the highest floor at which a row was purged */
    uint64_t flushed[REPLICA_ROWS_MAX]; /* the highest stamp in each row's last flush */
    bool unflushed[REPLICA_ROWS_MAX];
    uint64_t puts, durable; /* the core's puts so far, and how many are durable */
    enum replica_past past; /* passed to the core at the next start */

    struct hlc clock;
    bool reserves_late;  /* remote stamps beyond the reservation are refused until the next turn */
    uint64_t reserve_to; /* the highest stamp refused */
    int64_t skew_ms;

    struct host_fetch fetches[REPLICA_LATE_MAX];
    unsigned fetches_count;
    struct host_walk *walks;
    struct prng turns; /* randomizes the timing of pages */
    bool gives;        /* the core waits for a call of replica_give() */
    uint64_t give_us;  /* when replica_give() is due */
    struct latest_pool latest;
    struct buffer lent; /* bytes returned by get(); poisoned once they are invalid */
};

void host_init(struct replica_host *h, struct replica_rig *rig, unsigned i);
void host_free(struct replica_host *h);

void host_start(struct replica_host *h); /* creates the core from the log */
void host_end(struct replica_host *h);   /* removes the replica and its rows */
void host_lose_disk(struct replica_host *h);
void host_kill(struct replica_host *h); /* kill -9 and restart */
void host_power_cut(struct replica_host *h);

void host_turn(struct replica_host *h); /* writes puts to the log, and notifies the core */
void host_sync(struct replica_host *h);
void host_flush(struct replica_host *h);
void host_step(struct replica_host *h); /* runs the ticks and disk reads that are due */

/* Returns the key's state. With `durable`, ignores the puts that may still be lost. */
const struct meaning *host_row(const struct replica_host *h, unsigned key, bool durable);
const struct record *host_record(const struct replica_host *h, unsigned key);
/* The record put under this dot; NULL: there is none. */
const struct meaning *host_written(const struct replica_host *h, unsigned key,
                                   const struct version_base *dot);
/* Returns true if the host's conflict ledger lists this record of the key. */
bool host_lists(const struct replica_host *h, unsigned key, const struct record *record);
/* Returns true if both hosts' conflict ledgers have the same entries. */
bool host_lists_as(const struct replica_host *a, const struct replica_host *b);
struct key host_key(unsigned key);
uint64_t host_wall_ms(const struct replica_host *h);
bool host_sure(const struct replica_host *h);
