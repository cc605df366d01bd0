/* A call: one command being executed, and all a handler may use.
 *
 * A handler is `void cmd_xxx(struct call *c)`. It runs on the thread of c->shard, inside a turn,
 * and does all its reads before its first write. call_read() may say ST_COLD: the handler returns
 * at once; what it replied is taken back, the keys are fetched, and it runs again from the start.
 * After a write it must not fail. Arity is checked before; room for writing was asked for; a
 * command of several keys or with CMD_ATOMIC is one log record.
 *
 * argv and what call_read() returned are valid until the handler returns (the record: until its key
 * is written). Only commands with CMD_SESSION may touch c->session. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "acl/caller.h"
#include "base/buffer.h"
#include "base/check.h"
#include "base/prng.h"
#include "base/slice.h"
#include "base/status.h"
#include "call/events.h"
#include "catalog/command.h"
#include "node/node.h"
#include "wire/reply.h"

struct cold_keys;
struct front;
struct session;
struct call_pending;
struct call_place;
struct tree_rows;
struct user;

struct call_key {
    struct key key;
    int arg; /* index in argv */
};

enum call_wrap { /* what goes around the reply, on a node that stands alone (alone.c) */
                 WRAP_NONE,
                 WRAP_STALENESS,
                 WRAP_RECEIPT,
                 WRAP_REQUEST,
};

struct call_script { /* of a script or a command on collections, however often it runs again */
    uint64_t ns;     /* so long so far */
    uint64_t seed;   /* of a script's random numbers; 0: none yet, and the next two are not set */
    struct prng first, next; /* the random numbers of collections: at a run's start, and now */
    uint64_t ahead_bytes;    /* types/tree_ahead.h */
    struct key_list *lists;  /* key_lists.h */
    uint64_t *audited;       /* in an EXEC: that field of the queued command that runs */
    /* NULL unless the session is on another shard. */
    const struct session_client *client;
    bool rehearsed; /* the real run of an EXEC that has passed its rehearsal */
};
/* c->script->next, which a run that is not part of an EXEC begins at `first`. */
struct prng *call_script_random(struct call *c);
void call_script_clear(struct call_script *script);
static inline void call_script_end(struct call_script *script)
{
    if (unlikely((script->ns | script->seed) != 0 || script->lists != NULL))
        call_script_clear(script);
}

struct call {
    const struct command *command;
    const struct slice *argv;
    int argc;
    unsigned db;
    uint64_t now_ms;
    struct node *node;
    struct shard *shard;
    struct front *front;     /* of that shard */
    struct session *session; /* NULL where it runs away from the client's home */
    struct reply *reply;
    uint64_t client_id;

    struct call_key *keys; /* as the table says */
    int key_count;
    uint8_t level;              /* enum cluster_level: how many replicas answer, in MODE QUORUM */
    struct call_script *script; /* NULL: in a transaction of a cluster */
    struct notices *notices;    /* for call_event(); NULL: nobody wants events */
    struct cold_keys *cold; /* keys that were cold, those of earlier runs too; NULL: nobody asks */

    /* All from here on is 0 in most calls, and cleared in one go. */
    uint64_t held;                /* other shards that are held or borrowed for it; a bit each */
    struct call_pending *pending; /* of a command that may end later, else NULL */
    struct call_place *place;     /* in a replicated partition (place.h); NULL: this node's rows */
    const struct caller *caller;  /* of a script; NULL: its calls are neither checked nor audited */
    struct tree_rows *trees;      /* while a handler with CMD_NODES runs (call_collection.h) */
    void *state;                  /* such a handler's own; free(3)d at the end */
    uint64_t request;             /* WRAP_REQUEST: its number */
    enum call_wrap wrap;

    /* results */
    int status;              /* ST_COLD: run again when the keys are here; or */
    uint32_t count_keyspace; /* ST_AGAIN: when this one's keys are counted */
    unsigned errors;         /* error replies */
    uint64_t gate;           /* the shard's turn the reply has to wait for; 0: none */
    uint64_t shards_wanted;  /* ST_AGAIN: run again with these held, too; a bit each */
    bool found_more;      /* ST_COLD, ST_AGAIN: of a row or shard that was not asked for before */
    bool suspended;       /* the reply comes later */
    bool parked;          /* the handler has parked the session: run again when it is woken */
    bool short_of_memory; /* CMD_NODES: a reply above budget_reply_bytes() ends as ST_LIMIT */
    bool in_exec, in_script;
    bool reads_parts; /* its place's read() may give a header, and the bytes by read_part() */
    bool looks;       /* its place's read() is for later: no hit or miss */
};

/* --- arguments --- */

static inline struct slice call_arg(const struct call *c, int i)
{
    return c->argv[i];
}
bool call_arg_is(const struct call *c, int i, const char *word); /* any case */
/* Replies "value is not an integer or out of range" and returns false. */
bool call_arg_i64(struct call *c, int i, int64_t *ret_value);
/* Also within [min, max]; `error` NULL: Redis' usual texts. */
bool call_arg_range(struct call *c, int i, int64_t min, int64_t max, const char *error,
                    int64_t *ret_value);

/* The key at argv[i], a key position by the table. */
const struct key *call_key_slow(struct call *c, int i);
static inline const struct key *call_key(struct call *c, int i)
{
    return c->key_count > 0 && c->keys[0].arg == i ? &c->keys[0].key : call_key_slow(c, i);
}

/* A key in another database than the call's. */
struct key call_key_in(struct call *c, unsigned db, struct slice bytes);

/* A buffer for the handler's use, empty; at most one at a time. Valid until the handler returns. */
struct buffer *call_scratch(struct call *c);

const char *call_name(const struct call *c);
uint64_t call_value_bytes_max(const struct call *c);
uint64_t call_bulk_bytes_max(const struct call *c);         /* proto-max-bulk-len */
bool call_in_entry(const struct call *c);                   /* each replica runs it, from the log */
const struct settings *call_settings(const struct call *c); /* what data depends on is above */
/* Whether to behave as Redis 7.4 where it differs from 7.0. Never in a log entry, whose result must
 * not depend on a setting. */
bool call_redis_74(const struct call *c);

/* --- data --- */

/* Whether the command may use the keys of another shard as its own. */
static inline bool call_holds(const struct call *c, unsigned shard)
{
    return (c->held >> shard & 1) != 0;
}

/* ST_OK, ST_NOTFOUND, ST_COLD; counts hits and misses of read-only commands, and tells of misses.
 */
int call_read(struct call *c, const struct key *key, struct record *ret_record);
/* The same for a command that takes only strings. ST_INVALID: WRONGTYPE is replied. */
int call_read_string(struct call *c, const struct key *key, struct record *ret_record);
/* As call_read(), but of a string's value only the length may be used. */
int call_read_header(struct call *c, const struct key *key, struct record *ret_record);
/* One of the command's keys, marked header_only if that is all that the command reads. */
static inline struct key call_key_needed(const struct call *c, const struct key *key)
{
    return command_reads_headers(c->command, c->argv, c->argc) ? key_for_header(key) : *key;
}
/* Whether the handler returns after a read with this status. */
static inline bool call_ends(int st)
{
    return unlikely(st != 0) && st != ST_NOTFOUND;
}
/* As call_read(), without counting or telling. */
int call_look(struct call *c, const struct key *key, struct record *ret_record);
/* The shard's hits and misses. What a run has counted is undone if it is to run again. */
struct call_counts {
    uint64_t hits, misses;
};
struct call_counts call_counts(const struct call *c);
void call_counts_undo(const struct call *c, struct call_counts before);
/* Whether all of the command's keys are in memory: for one that looks at several before it replies.
 * false: the handler returns; an MGET that can never fit is refused then. */
bool call_resident(struct call *c);
/* Also tombstones and expired records, uncounted. */
int call_read_any(struct call *c, const struct key *key, struct record *ret_record);
/* For a handler whose writes may be longer than its arguments, asked before the first of them and
 * before anything is replied: `bytes`: of all the values that it puts. Replies and returns false
 * when the disk is full. */
bool call_has_room(struct call *c, uint64_t bytes);
const char *call_room_refusal(struct call *c, uint64_t bytes); /* NULL, or that reply */
/* Puts a string. The event is what subscribers are told of it. */
void call_put(struct call *c, const struct key *key, struct slice value, uint64_t expire_ms,
              enum event event);
/* The same for what record_make() made, which may be the head of a collection. */
void call_write(struct call *c, const struct key *key, const struct record *record,
                enum event event);
void call_delete(struct call *c, const struct key *key, enum event event);

/* Tells subscribers what else was done to the key; behind the write. */
static inline void call_event(struct call *c, enum event event, const struct key *key)
{
    if (unlikely(c->notices != NULL) && event != EVENT_NONE)
        notices_event(c->notices, event, key);
}

/* Counts a hit or a miss, and tells of a miss, for a key that a write reads as its source.
 * Does nothing in read-only commands, where call_read() does that. */
void call_source_read(struct call *c, const struct key *key, bool found);

/* The life of a key that is written without one of its own: the keyspace's TTL. 0: for good. */
uint64_t call_expiry_slow(const struct call *c);
static inline uint64_t call_expiry(const struct call *c)
{
    if (likely(c->place == NULL && c->node->keyspaces.ttl_ms[c->db] == 0))
        return 0;
    return call_expiry_slow(c);
}
/* Of one that is written by a part: it keeps the life that it had, also none. */
static inline uint64_t call_expiry_kept(const struct call *c, bool found, const struct record *old)
{
    return found ? record_expiry(old) : call_expiry(c);
}

/* --- replies --- */

static inline void reply_ok(struct call *c)
{
    reply_write_ok(c->reply);
}
static inline void reply_status(struct call *c, const char *text)
{
    reply_write_status(c->reply, text);
}
static inline void reply_int(struct call *c, int64_t value)
{
    reply_write_int(c->reply, value);
}
static inline void reply_bulk(struct call *c, struct slice bytes)
{
    reply_write_bulk(c->reply, bytes);
}
static inline void reply_text(struct call *c, const char *text)
{
    reply_write_bulk(c->reply, slice_str(text));
}
static inline void reply_null(struct call *c)
{
    reply_write_null(c->reply);
}
static inline void reply_array(struct call *c, uint64_t count)
{
    reply_write_array(c->reply, count);
}
static inline void reply_map(struct call *c, uint64_t pairs)
{
    reply_write_map(c->reply, pairs);
}
static inline void reply_set(struct call *c, uint64_t count)
{
    reply_write_set(c->reply, count);
}
static inline void reply_verbatim(struct call *c, struct slice text)
{
    reply_write_verbatim(c->reply, text);
}
static inline void reply_null_array(struct call *c)
{
    reply_write_null_array(c->reply);
}
void reply_double(struct call *c, double value);
void reply_error(struct call *c, const char *format, ...) __attribute__((format(printf, 2, 3)));
void reply_wrong_type(struct call *c);
void reply_syntax_error(struct call *c);
void reply_not_integer(struct call *c);
void reply_arity_error(struct call *c);
/* HELP of a container: lines from the table. */
void reply_help(struct call *c);
