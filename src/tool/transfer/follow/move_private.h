/* The state of a move, and the parts that move.c drives. */
#pragma once

#include <signal.h>

#include "client/interrupt.h"
#include "client/now.h"
#include "transfer/follow/mirror.h"
#include "transfer/follow/receiver.h"
#include "transfer/follow/rounds.h"

/* A batch costs a commit in each partition, so small ones are wasteful. */
#define BATCH_EVERY_MS  100
#define REPORT_EVERY_MS 1000
#define QUIET_MS        100 /* without a write, before a move ends as equal */
#define POLL_MS         5

struct move {
    const struct args *args;
    struct address_url url;
    struct redis_source *source; /* for questions; the receiver has its own connection */
    struct receiver receiver;
    struct mirror mirror;
    struct buffer unparsed; /* the stream from the applied offset on */
    struct command_words scratch;
    struct masters *masters; /* for the rounds and --verify; or NULL */
    struct rounds rounds;
    bool follows_keys;
    uint64_t xdelex_calls; /* of the source, before its snapshot */
    uint64_t backlog_ms;   /* move_note_backlog() */
    bool has_fallen_behind;

    /* The main thread blocks while a server hangs, so the watchdog reports the lag then. */
    pthread_t watchdog;
    _Atomic bool is_watched;
    _Atomic bool asks_source;
    bool lacks_info; /* the source forbids INFO */
    bool lacks_sync; /* Torc refuses WAITAOF */

    pthread_mutex_t lock;                             /* guards the rest while the watchdog runs */
    uint64_t keys, writes, lost_replies, progress_ms; /* move_note_progress() */
    uint64_t mark, mark_ms; /* an offset of the source that is not applied yet, and its time */
    uint64_t complete_ms;   /* all that the source had at this time is applied */
    uint64_t reported_ms;
    bool reported_equal;
};

/* Set once the first copy is loaded. A signal then clears it, and does not interrupt the move. */
extern volatile sig_atomic_t move_is_following;

static inline int move_pause_until(uint64_t until_ms, struct failure *failure)
{
    uint64_t now = now_ms();
    if (now < until_ms)
        interrupt_poll(NULL, 0, (int)(until_ms - now));
    return interrupt_pending() ? failure_set(failure, ST_AGAIN, "interrupted.") : 0;
}

static inline uint64_t move_received(const struct move *m)
{
    return m->receiver.snapshot_offset + m->receiver.stream.bytes;
}

/* --- move_report.c --- */

/* Prints "state: text", or a line of JSON. */
__attribute__((format(printf, 4, 5))) void move_report(struct move *m, const char *state,
                                                       uint64_t lag_bytes, const char *format, ...);
/* Copies the mirror's counts for reports. */
void move_note_progress(void *ctx);
/* took_ms: to apply all that was waiting. A move catches up only if that gets shorter each time. */
void move_note_backlog(struct move *m, uint64_t took_ms);
void move_warn_of_backlog(struct move *m);
void *move_report_stalls(void *ctx); /* the watchdog's thread */

/* --- move_replica.c, in the order of the calls --- */

/* ST_DENIED with receiver.has_failed: the source refuses a replica. */
int move_replica_request(struct move *m, struct failure *failure);
int move_replica_load(struct move *m, struct failure *failure);
/* Follows until a signal, and then catches up. Returns 0 if Torc equals the source. */
int move_replica_copy(struct move *m, struct failure *failure);

/* --- move_keys.c --- */

/* `reason` completes "the source ...". If this fails, nothing has been written. */
int move_keys_begin(struct move *m, const char *reason, struct failure *failure);
/* Like move_replica_copy(). */
int move_keys_copy(struct move *m, struct failure *failure);
