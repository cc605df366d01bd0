/* A session's part in CLIENT TRACKING: its options, which of its reads are tracked (tracker.c), and
 * the invalidations on their way to it (tracker_output.c).
 *
 * A session gets a tracker when it first tracks, or becomes the target of a REDIRECT, and keeps it
 * until it ends. Everything runs on the session's shard, unless it says that all shards are held.
 */
#pragma once

#include "command/session_state.h"
#include "command/tracking/own_writes.h"
#include "command/tracking/prefixes.h"
#include "command/tracking/redirect.h"

struct tracker_options {
    bool on, bcast, optin, optout, noloop;
    uint64_t redirect; /* the client that gets the invalidations; 0: this one */
};

struct tracker {
    struct session *session;
    struct tracker_options options;
    struct prefixes prefixes;
    struct list_node bcast_link;
    unsigned redirect_shard;
    bool redirect_broken;
    bool receives; /* it is or was the target of a REDIRECT */

    /* redirect.h's */
    struct redirect_seek seek;
    uint64_t redirect_node;     /* 0: this one */
    uint64_t redirect_sequence; /* counts its messages to other nodes */
    uint64_t redirect_sent_us;  /* of the first one since the last poll; 0: none */
    bool missed;                /* as a receiver, it must be told to drop all keys */
    uint64_t emptied_us;        /* when it was last told so */

    bool caching;     /* CLIENT CACHING was sent for the next command or transaction */
    bool caching_now; /* and for the current one */
    bool has_keys;    /* the shard's table may name this client */
    /* Bitmask of the keyspaces that it has used. With BCAST: those of the held keys. */
    uint64_t dbs;
    struct own_writes own;
    bool kept_own; /* since its last reply, a change of its own has left a key tracked */
    uint64_t uncertain_writes;
    uint64_t wait_until_us; /* of tracker_waits(); 0: it has needed no changes yet */

    /* tracker_output.c's */
    struct list_node busy_link;
    struct buffer held; /* keys that wait for this client's replies, each u32 length | key */
    bool held_all;
    uint64_t held_us;     /* since when */
    struct buffer queued; /* messages for this connection, each u32 length | keys; no keys: all */
    bool queued_broken;   /* and tracking-redir-broken */
};

static inline struct tracker_options tracker_options(const struct session *s)
{
    return s->tracker != NULL ? s->tracker->options : (struct tracker_options){0};
}

/* As CLIENT GETREDIR shows it. */
static inline int64_t tracker_redirect_shown(const struct session *s)
{
    return tracker_options(s).on ? (int64_t)s->tracker->options.redirect : -1;
}

/* In a cluster, makes the node ask the leaders for their changes. Returns true if the session was
 * parked until they have answered; the command is then executed again. */
bool tracker_waits(struct session *s);
/* Starts tracking or changes the options, with all shards held. `receiver` is the client of
 * options.redirect; NULL if there is none, or redirect_seek() has found it. Takes over `prefixes`.
 */
void tracker_start(struct session *s, struct tracker_options options, struct prefixes prefixes,
                   struct session *receiver);
/* These three accept a session without a tracker. */
void tracker_stop(struct session *s);
void tracker_free(struct session *s);
void tracker_user_changed(struct session *s);

/* Before a request is admitted: writes the invalidations that are due. */
void tracker_begin(struct session *s, struct request *q);
/* After it was admitted: tracks the keys that it will read. Returns false if it was parked. */
bool tracker_admit(struct session *s, const struct call *c);
/* The same for the command inside AT, RECEIPT or REQ. `local`: it is AT LOCAL. */
void tracker_admit_inner(struct session *s, const struct call *inner, bool local);
/* A write may or may not apply, now or later. So the client must hear of it. */
void tracker_write_uncertain(struct session *s);
/* A run of a script of the client `reader` makes its first call. */
void tracker_script_begin(uint64_t reader, struct front *f);
void tracker_script_write(uint64_t reader, const struct call *c);
/* It has read the keys of `c`. `in_time`: it will run again, or has written them itself. */
void tracker_script_read(uint64_t reader, const struct call *c, bool in_time);
/* Invalidates all keys, after the replies to the client's commands that are under way. */
void tracker_invalidate_all(struct tracker *t);
