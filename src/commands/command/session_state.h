/* The internals of a session, for the files that parse, admit and run its commands, and for
 * handlers that use the connection (CMD_SESSION). Others use session.h. */
#pragma once

#include "acl/caller.h"
#include "command/backlog.h"
#include "command/failed_write.h"
#include "command/fetch.h"
#include "command/front_state.h"
#include "command/large_request.h"
#include "command/session.h"
#include "command/session_budget.h"
#include "command/shown_places.h"
#include "command/slow_client.h"
#include "store/cold_keys.h"
#include "wire/resp.h"

/* How many commands are parsed, and their keys prefetched, ahead of execution. The setting
 * pipelined-commands-max may lower this. */
#define BATCH_COMMANDS 32
/* How many uncommitted turns a session's replies can wait for separately. More share the last
 * gate. */
#define GATES 16
/* A session that is idle this long frees its buffers. */
#define IDLE_TRIM_US          2000000
#define CLIENT_NAME_BYTES_MAX 512
#define SESSION_ADDRESS_BYTES 112 /* the longest is a Unix socket's path with ":0" */

enum session_wait {
    WAIT_NONE,
    WAIT_FETCH,   /* cold keys */
    WAIT_HOLD,    /* other shards */
    WAIT_FORWARD, /* answers from other shards or nodes */
    WAIT_PENDING, /* an asynchronous command */
    WAIT_DELAY,   /* back-pressure */
    WAIT_PAUSE,   /* CLIENT PAUSE; front_unpause() ends it */
    WAIT_PUBLISH, /* pub/sub queue space, or the end of pattern matching */
    WAIT_KEYS,    /* a blocking command: blocking.h */
};

enum reply_mode { REPLIES_ON, REPLIES_OFF, REPLIES_SKIP_NEXT, REPLIES_SKIP };

struct request { /* a command taken from the parser */
    struct resp_command args;
    const struct command *command; /* NULL: unknown */
    int key_first, key_count;      /* in front->keys */
    bool keys_fit;                 /* no key is too long */
    uint8_t level;                 /* enum cluster_level, from AT ONE, AT TWO, ... */
    /* The command, or the one it wraps, is already in the audit log. A rerun must not log it
     * again. */
    bool noted, inner_noted;
    bool shown;     /* already sent to monitors */
    bool begun;     /* tracker_begin() has seen it */
    bool screened;  /* it needs admit_command(): it is unknown, or has a weight */
    uint8_t weight; /* how many requests it stands for as a sample (top_sampler.h); 0: none */
};

struct session_gate {
    uint64_t offset; /* output from this offset on waits until `turn` has committed */
    uint64_t turn;
};

struct block; /* blocking.c */
struct multi; /* multi_private.h */
struct user;  /* user.h */
struct request_needs;
struct gather; /* gather.h */

struct session {
    /* the connection */
    struct front *front;
    struct shard *shard;
    const struct session_host_ops *ops;
    void *host;
    struct list_node link;      /* front->sessions */
    struct list_node wait_link; /* front->delayed, paused */
    struct list_node doom_link; /* front->doomed */

    struct resp resp;
    struct backlog backlog;
    struct reply reply;
    struct request batch[BATCH_COMMANDS];
    unsigned batch_at, batch_len;

    struct session_gate gates[GATES];
    unsigned gate_first, gate_count;

    enum session_wait wait;
    uint64_t due_us;
    uint64_t
        unconfirmed_us; /* when it began to wait for a confirmed cluster state; 0: it has not */
    uint64_t libraries_since_us; /* when it began to wait in relay_functions.c, or 0 */
    uint64_t unknown_since_us;   /* when it began to wait for the cluster's state; 0: not waiting */
    uint64_t eviction_since_us;  /* when it began to wait in admit_size.c, or 0 */
    struct fetch *fetch;
    struct fetch_tries fetches; /* for the current command, whose keys may evict each other */
    struct gather *gather;      /* commands that run elsewhere, until all are answered */
    struct cold_keys cold;      /* the cold rows that the current command needs */
    uint64_t shards_wanted;     /* shards that the command needs besides those of its keys */
    uint64_t shards_busy;       /* shards that the command could not borrow */
    unsigned pings;             /* how many times the command has waited for a busy shard */
    bool wants_node;            /* the current script has called a command with CMD_ALL */
    struct call_script script;  /* state kept across reruns of the current command */
    bool keys_counted;          /* KEYSPACE ALTER runs again, after its keys were counted */
    bool password_shared;       /* CONFIG SET runs again, after the cluster has its password */
    bool script_sought;         /* other nodes were already asked for this EVALSHA's text */
    int fetch_error;            /* why the current command's keys could not be read */
    uint16_t script_window; /* in a cluster: how many scripts to send together; 0: not set yet */
    uint8_t txn_window;     /* the same for other transactions (relay_txns.h) */
    uint64_t contended_until_us; /* until then, its transactions go to their keyspace's lane */
    /* offset in `reply` after the last script that ran here as a transaction */
    uint64_t script_txn_reply_end;
    struct failed_write failed_write;
    struct shard_hold hold;
    struct large_request large;
    struct session_budget budget;
    struct slow_client slow;
    struct call_pending *pending;
    struct block *block; /* NULL unless the current command may block */
    bool running;        /* in session_run() */
    bool holding;        /* the current command holds the shards it needs */
    bool forwards; /* a borrowed shard had a cold key, so the next commands are forwarded instead */
    bool closing;  /* close once the queued output is sent */
    bool dead;     /* session_free() was called; destroyed once the pending hold is granted */
    bool killed;   /* the host was asked to close the connection */
    bool ended;    /* no more input comes */
    bool abandoned,
        abandoned_logged; /* abandoned.h: its commands are refused; the first is atomic */
    unsigned stalls_seen; /* front->stalls at the last abandoned_look() */
    bool protocol_error;
    bool write_slowed; /* the current command has had its back-pressure delay */

    /* what commands read and change */
    uint64_t id;
    unsigned db;
    uint32_t space; /* the `born` id of the named keyspace in use; 0: db is SELECT's number */
    const struct user *user; /* in front->users; `default` until it logs in */
    bool authenticated;
    bool unrestricted; /* logged in with all rights, not audited, and not tracking */
    bool internal;     /* permit_internal() */
    bool of_etcd_port; /* the server chose its keyspace: permit_etcd_port() */
    /* Decided by a cluster state that may be outdated (unconfirmed.h): */
    bool provisional_login, certificate_refused;
    uint16_t provisional_number; /* the number passed to SELECT; 0: none */
    bool peer_local, peer_unix, no_evict, no_touch;
    bool overfills;  /* see admit_size.h */
    uint8_t level;   /* CONSISTENCY: enum cluster_level */
    bool counts_own; /* DBSIZE counts only the slots that this node serves (cluster_client.h) */
    enum reply_mode reply_mode;
    struct multi *multi; /* NULL outside MULTI */
    struct list_head watches;
    struct list_head versions; /* struct watch_version */
    struct map *version_names; /* `versions` indexed by name, or NULL */
    unsigned versions_absent;  /* watched keys that were absent, and were not seen since */
    unsigned watch_count;
    uint64_t watch_bytes;
    /* The id set by SESSION (born_ms 0: none), and the current REQ's number (0: none). */
    uint64_t request_born_ms, request_salt, request_number;
    struct request_needs *request_needs; /* owned by alone.c; NULL until first used */
    uint64_t *touched;                   /* in a cluster: bitmap of the places used, or NULL */
    uint64_t *token; /* SESSION TOKEN: by place, the log index that reads must see; or NULL */
    struct shown_places shown; /* like `token`, for quorum keyspaces */
    const struct command *last_command;
    uint64_t created_us, active_us;
    uint64_t refused_us;    /* when it last got an error that strands it (stranded.h); 0: never */
    uint64_t soft_since_us; /* when the output went above the soft limit; 0: below */
    char *name, *lib_name, *lib_version; /* NULL: none */
    struct pubsub_client *pubsub;        /* pubsub.h; NULL: it never subscribed */
    bool subscribed;                     /* has at least one subscription */
    bool monitors;                       /* it has sent MONITOR: monitor.h */
    struct list_node monitor_link;
    struct tracker *tracker; /* tracker.h; NULL: none */
    int fd;
    char peer[SESSION_ADDRESS_BYTES], local[SESSION_ADDRESS_BYTES];
    struct caller caller; /* `user` and `peer`, for its scripts */
};

/* Whether a session that has OUTPUT_STEP_BYTES queued may queue more. */
static inline bool session_has_room(const struct session *s)
{
    return (s->ops->has_room == NULL || s->ops->has_room(s->host)) && session_budget_has_room(s);
}

void session_wake(struct session *s); /* resumes a parked session */
void session_park(struct session *s, enum session_wait wait);
void session_delay(struct session *s, uint64_t us);
void session_over_output(struct session *s); /* counts and logs a close at the output limit */
void session_kill(struct session *s);        /* closes at once, and drops queued output */
void session_gate_add(struct session *s, uint64_t offset, uint64_t turn);
void session_reset(struct session *s);                     /* RESET */
void session_touch(struct session *s, unsigned partition); /* for SESSION TOKEN */
void session_touch_all(struct session *s, uint64_t dbs); /* all partitions of the dbs in the mask */
/* Finishes a session_free() that had to wait for a pending hold. */
void session_destroy(struct session *s);
bool session_needs_auth(const struct session *s);
/* The client class whose output limits apply to the session. */
static inline enum config_client_class session_class(const struct session *s)
{
    return s->subscribed || s->monitors ? CLIENT_PUBSUB : CLIENT_NORMAL;
}
#define REMOVED_TEXT \
    "this node was removed from its cluster: stop it, and empty its data directory to join again"

/* The error for commands on keys after the session's keyspace was dropped. */
#define SPACE_GONE_TEXT                                                                 \
    "NOKEYSPACE the keyspace that this connection uses was dropped: SELECT or KEYSPACE" \
    " USE another"
bool session_space_gone(const struct session *s);
/* For CLIENT LIST: the number of the session's keyspace (see db_number_shown()). */
unsigned session_db_shown(const struct session *s);
/* For CLIENT SETNAME and HELLO SETNAME. An empty name clears it. Returns false after replying with
 * an error. */
bool session_set_name(struct call *c, struct slice name);
bool session_name_valid(struct call *c, struct slice name); /* else it replies the error */

/* The identity of the current numbered request. */
#define session_request(s)               \
    ((struct machine_request){           \
        .born_ms = (s)->request_born_ms, \
        .salt = (s)->request_salt,       \
        .number = (s)->request_number,   \
    })
#define session_set_request(s, q)                                        \
    ((s)->request_born_ms = (q)->born_ms, (s)->request_salt = (q)->salt, \
     (s)->request_number = (q)->number)
