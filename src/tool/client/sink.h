/* Writes many keys to a server through one pipeline, bounded in requests and in bytes. Each write
 * carries a mark of its caller, and every answer, in order, comes back to him with it.
 *
 * An error about one key goes to the caller. One that no other write would escape, such as a full
 * disk, ends the run. After a temporary error or a lost connection (client/retry.h), the sink sends
 * the writes again from the first that failed, in order, so the last one for a key still wins.
 *
 * - A list or stream starts again at its first step. The sink keeps SINK_BYTES_MAX of its answered
 *   steps; a longer one is refused, or the caller reads it again.
 * - A sibling whose outcome is unknown is refused, since it could be added twice.
 * - Without client->retries, a lost connection ends the run.
 *
 * In a keyspace with SIBLINGS a write adds its value to those of the key. The reply to the first
 * SET tells whether it is one, so that needs no right beyond writing. */
#pragma once

#include "client/client.h"
#include "client/entry.h"

#define SINK_REQUESTS_MAX    1024 /* unanswered */
#define SINK_KEY_SHOWN_BYTES 200
#define SINK_BYTES_MAX       ((size_t)8 << 20)

/* What the caller wants to know again: where in his source the record was. */
struct sink_mark {
    uint64_t line;
    struct input_place behind;
    char key[SINK_KEY_SHOWN_BYTES]; /* for a person, where there are no lines; or "" */
};

/* Sets mark->key: quoted, and cut where it is long. */
void sink_mark_key(struct sink_mark *mark, struct slice key);

struct sink_ops {
    void (*stored)(void *ctx, const struct sink_mark *mark);
    void (*refused)(void *ctx, const struct sink_mark *mark, struct slice error);
    /* Optional. Replaces stored() if the reply is null: the write's condition did not hold. */
    void (*skipped)(void *ctx, const struct sink_mark *mark);
    /* Optional. Prepares a new connection, before writes are sent again. */
    int (*reconnected)(void *ctx, struct failure *failure);
};

struct sink;

struct sink *sink_create(struct client *client, const struct sink_ops *ops, void *ctx);
void sink_free(struct sink *sink);
/* The caller can read its records again. So one that is too long to be sent again is not refused:
 * the call fails with ST_CLOSED, and all unanswered records are forgotten. */
void sink_set_rereading(struct sink *sink);

/* From now on nothing is sent. predict() answers each command: with an error's text in *error, or
 * with nothing for success. Not for sink_put_parts(). */
typedef int (*sink_predict)(void *ctx, size_t argc, const struct slice *argv, struct buffer *error,
                            struct failure *failure);
void sink_set_dry(struct sink *sink, sink_predict predict, void *ctx);

struct sink_write {
    struct slice key, value;
    int64_t ttl_ms;        /* 0: none */
    int64_t expires_at_ms; /* 0: none; else since 1970, instead of ttl_ms */
    bool for_good;         /* none, whatever the keyspace gives to what has none */
    bool uncounted;        /* stored() does not hear of it */
};

/* Queues one write; waits only while the pipeline is full. */
int sink_put(struct sink *sink, const struct sink_write *write, const struct sink_mark *mark,
             struct failure *failure);
/* Whether writes so far have shown that the client's current keyspace has SIBLINGS. */
bool sink_adds_siblings(const struct sink *sink);
/* As sink_put(), for a value that is too long for one command: SET, and SETRANGE for each
 * further part. Where the server `evicts`, that is APPEND, whose reply shows a lost key. Others may
 * read it half written. If a part is refused, or the key is evicted or expires between two parts,
 * it is deleted. */
int sink_put_parts(struct sink *sink, const struct sink_write *write, size_t part_bytes,
                   bool evicts, const struct sink_mark *mark, struct failure *failure);
/* As sink_put(), but atomically leaves an existing key and its TTL alone. Only for strong
 * keyspaces, and not for ttl_ms. */
int sink_put_missing(struct sink *sink, const struct sink_write *write,
                     const struct sink_mark *mark, struct failure *failure);
/* Queues any other command. counts: stored() hears of it; refused() always does. */
int sink_command(struct sink *sink, size_t argc, const struct slice *argv, bool counts,
                 const struct sink_mark *mark, struct failure *failure);

/* A record of several commands: each is a step, and sink_end_steps() follows the last. The caller
 * gets one answer, after all steps: stored, or refused with the first error. */
int sink_step(struct sink *sink, size_t argc, const struct slice *argv, struct failure *failure);
void sink_end_steps(struct sink *sink, const struct sink_mark *mark);
/* These two concern the open record, right after sink_finish(). */
void sink_spoil(struct sink *sink, struct slice error);
bool sink_is_spoiled(const struct sink *sink);
/* How many steps of stored records were answered with an empty array. */
uint64_t sink_empty_replies(const struct sink *sink);

/* Waits for all answers. */
int sink_finish(struct sink *sink, struct failure *failure);
/* If -OOM has ended the run: drops the outstanding answers, and deletes a key that may be stored in
 * part. */
void sink_abandon_key(struct sink *sink, struct slice key);
/* Forgets what is unanswered, to begin anew on another connection. */
void sink_reset(struct sink *sink);
