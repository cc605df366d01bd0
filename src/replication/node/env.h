/* env: all that a shard may know of the world. Implemented by src/runtime/run for real and by the
 * simulator.
 *
 * Cores see no socket, clock, thread or random device but through here. Functions that can't fail
 * return their value; nothing here blocks. Callbacks come on the shard's own thread, never from
 * inside the call that asked for them. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/heap.h"
#include "base/work.h"
#include "log/identity.h"
#include "log/log.h"

struct env;
struct shard;

/* Something to run on another shard's thread: embedded in the sender's object, which lives on until
 * it has run. */
struct env_task {
    void (*run)(struct env_task *task, struct shard *on);
    struct env_task *next; /* the mailbox's */
};

struct env_timer {
    void (*fire)(struct env_timer *timer);
    uint64_t due_us; /* monotonic */
    struct heap_node node;
    bool armed;
};

/* The long frames, which travel in parts, between this node and another one. */
struct env_backlog {
    uint64_t bytes;    /* not sent yet */
    uint64_t moved_us; /* when a part last left or arrived; monotonic */
};

/* How the links between this node and another one do as to TLS. */
enum env_tls {
    ENV_TLS_FINE,  /* they have it, or are to have none */
    ENV_TLS_PLAIN, /* they have none yet, and carry data */
    ENV_TLS_CUT,   /* the other node takes none, and this one no data without */
    /* A certificate is refused; a plain link that was there goes on. */
    ENV_TLS_FAILS,   /* this node refuses that of the other one */
    ENV_TLS_REFUSED, /* the other one that of this node */
};

struct env_ops {
    uint64_t (*now_mono_us)(struct env *env);
    uint64_t (*now_wall_ms)(struct env *env);
    uint64_t (*now_wall_us)(
        struct env *env);                /* of this moment, not of the turn; NULL: ms will do */
    uint64_t (*ran_us)(struct env *env); /* this thread's processor time; NULL: not known */
    uint64_t (*random)(struct env *env);
    /* Writes the batch to the commit log (not yet synced); the caller empties it, log_batch_lsn()
     * tells where its records are. On failure the log is broken: nothing of this batch may be
     * acknowledged, and the env ends the process. */
    int (*persist)(struct env *env, struct log_batch *batch, uint64_t *ret_lsn);
    /* Saves the identity with that mark (log/identity.h), and waits for the disk. On failure the
     * env ends the process. NULL: no identity is kept. */
    void (*upgrade)(struct env *env, enum identity_mark mark);
    /* Position the log is synced to. When it moves, shard_synced() is called. */
    uint64_t (*synced_lsn)(struct env *env);
    /* Asks for a sync of all that was persisted so far, soon and whatever the policy. */
    void (*sync)(struct env *env);
    /* Reads the record at lsn back (log/log.h). Blocks: only from the run() of a work. */
    int (*log_read)(struct env *env, uint64_t lsn, struct buffer *scratch,
                    struct log_record *ret_record);
    /* Fire and forget: the frame may be lost, doubled or overtaken. Copied. */
    void (*send)(struct env *env, uint64_t node, struct slice frame);
    /* The same, behind all that send() was given, for what nobody waits for: it overtakes nothing.
     * false: it is dropped. NULL: as send(). */
    bool (*send_behind)(struct env *env, uint64_t node, struct slice frame);
    struct env_backlog (*backlog)(struct env *env, uint64_t node); /* NULL: there is none */
    /* 0: no link to that node stands now, frames to it are lost; else a number that is another one
     * once that link is broken, with what was under way on it perhaps lost. NULL: not known. */
    uint32_t (*link)(struct env *env, uint64_t node);
    /* The boot number of the process that the link leads to; 0: none stands. NULL: not known. */
    uint64_t (*link_boot)(struct env *env, uint64_t node);
    uint16_t (*link_version)(struct env *env, uint64_t node); /* likewise, its protocol version */
    enum env_tls (*tls)(struct env *env, uint64_t node);      /* NULL: fine */
    /* true: the log surely takes one record of `bytes` more, beside SHARD_BATCH_BYTES_MAX that the
     * batch may hold already, and keeps that for this shard until it is written or log_room is
     * called again; 0 gives back what is left. */
    bool (*log_room)(struct env *env, uint64_t bytes);
    /* Why log_room() last said no: ST_NOSPACE, ST_AGAIN (room is being made), or the error that
     * kept a segment from being made. NULL: always ST_NOSPACE. */
    int (*log_lack)(struct env *env);
    void (*work)(struct env *env, struct work *work);
    void (*timer)(struct env *env, struct env_timer *timer, uint64_t due_us); /* arms or moves it */
    void (*timer_cancel)(struct env *env, struct env_timer *timer);
    /* End of what was written to the log by all shards so far. */
    uint64_t (*log_end_lsn)(struct env *env);
    /* To the mailbox of another shard. false: full; the caller parks what waits on it and tries
     * again later. Never false for control tasks, which are few by their nature (one a hold). */
    bool (*post)(struct env *env, unsigned shard, struct env_task *task, bool control);
    /* Wakes the thread of a shard that was held and is not any more. */
    void (*unhold)(struct env *env, unsigned shard);
    /* The latch of a shard's keys (shard_loan.h); all three NULL: no shard lends them. `latch`
     * waits until the monotonic clock shows until_us at most; 0: not at all. With `wake` the shard
     * gets a turn soon. `wanted`: whether a thread waits for one of these latches, a bit each. */
    bool (*latch)(struct env *env, unsigned shard, uint64_t until_us);
    void (*unlatch)(struct env *env, unsigned shard, bool wake);
    bool (*wanted)(struct env *env, uint64_t shards);
    /* Ends the process as SHUTDOWN does (finish, flush, exit 0), or at once when broken. */
    void (*shutdown)(struct env *env, bool now);
};

struct env {
    const struct env_ops *ops;
};

static inline struct env_backlog env_backlog(struct env *env, uint64_t node)
{
    return env->ops->backlog != NULL ? env->ops->backlog(env, node) : (struct env_backlog){0};
}
