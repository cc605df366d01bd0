/* What one replica of the workload `replica` stands on: a log, the rows that it makes, a clock for
 * stamps. It is what the core's caller owes it (src/replica/replica.h), and never more than that.
 *
 * The log survives kill -9 up to `written`, and a power cut up to `synced`; what of the rest is
 * still there is random. Rows are what the log says. Those put before the last flush may have to be
 * fetched, and the answer comes some steps later. What has left the disk does not come back,
 * whatever the log loses. */
#pragma once

#include "base/hlc.h"
#include "base/prng.h"
#include "replica/latest.h"
#include "replica/replica.h"
#include "sim/replica/replica_meaning.h"
#include "store/tier_keep.h"

#define REPLICA_KEYS      3u
#define REPLICA_LOST_MAX  253u /* rows of the conflict ledger; then nothing more is listed */
#define REPLICA_ROWS_MAX  (REPLICA_KEYS + REPLICA_LOST_MAX)
#define REPLICA_HOSTS_MAX 5u
#define REPLICA_PLACE     9u
#define REPLICA_KEYSPACE  4u
#define REPLICA_IDS       8u /* of one move; those of a host are the same modulo this */

struct replica_rig;

enum host_entry_kind { HOST_PUT, HOST_KEEP, HOST_FLUSH, HOST_PURGE };

struct host_entry {
    enum host_entry_kind kind;
    unsigned key;
    int before;     /* the last put of the key before this one; -1: none. Of a purge: rows that were
                     * put later stay */
    uint64_t puts;  /* the core's number of it */
    uint64_t stamp; /* of a flush: the highest in it; of a purge: its floor */
    unsigned keys;  /* of a purge: bits of those whose rows go, */
    uint64_t wall_ms; /* ... and when */
    struct record record;
    const struct meaning *meaning;
    struct slice state;
};

struct host_fetch {
    struct replica_fetch *fetch;
    unsigned key;
    uint64_t at; /* step */
};

struct host_walk;

struct replica_host {
    struct replica_rig *rig;
    unsigned i;
    struct replica *core; /* NULL: none here */
    uint64_t id;
    struct ring_row row; /* as it is known here */
    bool newcomer;       /* the others had the partition before */
    struct prng random;

    struct host_entry *log;
    int count, cap, written, synced;
    int newest[REPLICA_ROWS_MAX]; /* those of the ledger stand behind the keys */
    bool in_memory[REPLICA_ROWS_MAX];
    uint64_t frozen, freezes;
    struct tier_keep keep;
    uint64_t purged;                    /* the highest floor by which a row has left the disk */
    uint64_t flushed[REPLICA_ROWS_MAX]; /* the highest stamp of the flush that had the row last */
    bool unflushed[REPLICA_ROWS_MAX];
    uint64_t puts, durable; /* numbers of the core's */
    enum replica_past past; /* what the next start has to say */

    struct hlc clock;
    bool
        reserves_late; /* stamps of others beyond the reservation are refused until the next turn */
    uint64_t reserve_to; /* the highest refused */
    int64_t skew_ms;

    struct host_fetch fetches[REPLICA_LATE_MAX];
    unsigned fetches_count;
    struct host_walk *walks;
    struct prng turns; /* when pages are made */
    bool gives;        /* the core waits for its turn to look up rows, */
    uint64_t give_us;  /* ... until then */
    struct latest_pool latest;
    struct buffer lent; /* what get() returned: overwritten when it is not valid any more */
};

void host_init(struct replica_host *h, struct replica_rig *rig, unsigned i);
void host_free(struct replica_host *h);

void host_start(struct replica_host *h); /* the core, from what the log has */
void host_end(struct replica_host *h);   /* the replica is one no more, and its rows go */
void host_lose_disk(struct replica_host *h);
void host_kill(struct replica_host *h); /* kill -9 */
void host_power_cut(struct replica_host *h);

void host_turn(struct replica_host *h); /* what was put is written to the log, and the core told */
void host_sync(struct replica_host *h);
void host_flush(struct replica_host *h);
void host_step(struct replica_host *h); /* ticks, and answers from the disk, that are due */

/* What a key holds; `durable`: what it would hold if all that may be lost now were. */
const struct meaning *host_row(const struct replica_host *h, unsigned key, bool durable);
const struct record *host_record(const struct replica_host *h, unsigned key);
/* The record put under this dot; NULL: there is none. */
const struct meaning *host_written(const struct replica_host *h, unsigned key,
                                   const struct version_base *dot);
/* Its ledger has this record of the key as one that lost. */
bool host_lists(const struct replica_host *h, unsigned key, const struct record *record);
/* Both list the same. */
bool host_lists_as(const struct replica_host *a, const struct replica_host *b);
struct key host_key(unsigned key);
uint64_t host_wall_ms(const struct replica_host *h);
bool host_sure(const struct replica_host *h);
