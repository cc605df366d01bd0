/* Who a data directory is: the small text file `torc.identity`, replaced atomically.
 *
 *     torc-identity <1 to 6>
 *     cluster=<32 hex digits>
 *     node=<16 hex digits>
 *     log=<16 hex digits>
 *     log-ready=<0 or 1>
 *     actor=<16 hex digits>
 *     boot=<up to 63 of [0-9a-z-]>
 *     clean=<0 or 1>
 *     durable=<0 or 1>
 *     clock=<16 hex digits>
 *     crc=<8 hex digits of the CRC-32C of all lines above>
 *
 * The first line ends in the format version; a newer one is refused before anything else is read.
 * All versions have the same lines. This build writes 5 while the directory is *unfinished*, so
 * that 0.7.0 still opens it, and else 6.
 *
 * Two marks say what else than strings the directory may hold. An *upgraded* one may hold
 * collections or keyspaces of one partition, and one with `field_ttls` also TTLs of hash fields:
 *
 *     neither     version 1, or from 3 on with "-v1" at the end of `boot`
 *     upgraded    version 2, or from 3 on with "-v2" there
 *     both        from version 3 on, without such a suffix
 *
 * Every line is there, once, in this order. It is saved when the process starts (clean=0) and when
 * it ends (clean=1), and whenever the clock's reservation is used up.
 *
 * The actor names this replica in one unbroken life (dots are actor and counter, and no dot may be
 * given twice). It is kept only when the past is provably complete: see identity_actor_fresh(). */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"
#include "log/disk.h"

#define IDENTITY_FILE       "torc.identity"
#define IDENTITY_BYTES_MAX  4096
#define IDENTITY_BOOT_BYTES 64
/* Stamps are reserved so far ahead of the clock, and anew when half of it is used. */
#define IDENTITY_CLOCK_AHEAD_MS 20000

struct identity {
    bool upgraded, field_ttls; /* neither goes back; the second implies the first */
    bool unfinished;           /* node_upgrade_finished() is false */
    uint8_t cluster_id[16];
    uint64_t node_id;
    uint64_t log_id;
    bool log_ready; /* an open of the log has succeeded: its segments must be there */
    uint64_t actor;
    char boot_id[IDENTITY_BOOT_BYTES]; /* of the operating system at the last start; "" unknown */
    bool clean;                        /* the last run ended in order, its log synced */
    bool durable;       /* every run with this actor acknowledged only what was synced */
    uint64_t clock_max; /* hybrid clock: no stamp above was given; start above */
};

enum identity_mark {
    IDENTITY_UPGRADED,
    IDENTITY_FIELD_TTLS,
    IDENTITY_FINISHED,
    IDENTITY_UNFINISHED
};
/* Returns false if it had that mark already. */
bool identity_mark(struct identity *id, enum identity_mark mark);

/* What is known at a start about the time since the last one. */
struct identity_past {
    const char *boot_id; /* now; "" unknown */
    bool log_torn;       /* recovery cut a torn tail */
    bool log_loss;       /* a loss was accepted, or a snapshot restored */
};

/* Whether the next run must take a fresh actor. The past is complete when the log lost nothing
 * that was handed out: the last run ended cleanly, or it was killed within the same boot (what was
 * written is in the page cache), or nothing ever left before it was synced. */
bool identity_actor_fresh(const struct identity *id, const struct identity_past *past);

/* What the log has of what was ever written to it. */
enum identity_log {
    IDENTITY_LOG_LOST,  /* its end may be gone, and what it had was answered */
    IDENTITY_LOG_CUT,   /* its end may be gone, but only what was synced was answered */
    IDENTITY_LOG_WHOLE, /* all: the last run ended in order, or was killed within the same boot */
};
enum identity_log identity_log(const struct identity *id, const struct identity_past *past);

/* The time at which a run starts: the wall clock, but not before the time that the last run's
 * reservation shows it has reached. Keys that had expired by then stay expired. */
uint64_t identity_clock_resume_ms(const struct identity *id, uint64_t wall_ms);
/* clock_max for the next run: enough for its first stamps. One that is ahead already (after a
 * crash) is moved on by little, so that quick restarts don't carry the clock away. */
uint64_t identity_clock_begin(const struct identity *id, uint64_t now_ms);
/* clock_max as it is to be while the process runs: ahead of now, and beyond `wanted`, by as little
 * as will do: who loses power goes on from there. */
uint64_t identity_clock_next(const struct identity *id, uint64_t now_ms, uint64_t wanted);

void identity_encode(struct buffer *out, const struct identity *id);
/* ST_CORRUPT: damaged or not an identity. ST_VERSION: a newer format. */
int identity_decode(struct slice text, struct identity *ret_id);

/* ST_NOTFOUND: a new directory. */
int identity_load(struct disk *disk, struct identity *ret_id);
int identity_save(struct disk *disk, const struct identity *id);
