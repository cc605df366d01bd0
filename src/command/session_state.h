/* A session as the files see it that take, admit and run its commands, and handlers that look at
 * the connection (CMD_SESSION). Others use session.h. */
#pragma once

#include "acl/caller.h"
#include "command/front_state.h"
#include "command/session.h"
#include "command/shown_places.h"
#include "store/cold_keys.h"
#include "wire/resp.h"

/* Commands parsed, and their keys prefetched, ahead of being executed: no more than these, and no
 * more than pipelined-commands-max. */
#define BATCH_COMMANDS 32
/* Turns not yet committed that replies wait for, each on its own; more share the last. */
#define GATES 16
/* An idle session gives its buffers back after so long. */
#define IDLE_TRIM_US          2000000
#define CLIENT_NAME_BYTES_MAX 512
#define SESSION_ADDRESS_BYTES 64

enum session_wait {
    WAIT_NONE,
    WAIT_FETCH,   /* cold keys */
    WAIT_HOLD,    /* other shards */
    WAIT_FORWARD, /* answers from elsewhere */
    WAIT_PENDING, /* the command ends later */
    WAIT_DELAY,   /* back-pressure */
    WAIT_PAUSE,   /* CLIENT PAUSE; front_unpause() ends it */
    WAIT_PUBLISH, /* room for messages, or until all who get one are found */
    WAIT_KEYS,    /* a blocking command: blocking.h */
};

enum reply_mode { REPLIES_ON, REPLIES_OFF, REPLIES_SKIP_NEXT, REPLIES_SKIP };

struct request { /* a command taken from the parser */
    struct resp_command args;
    const struct command *command; /* NULL: unknown */
    int key_first, key_count;      /* in front->keys */
    bool keys_fit;                 /* none is too long */
    uint8_t level;                 /* of AT one, two ...: enum cluster_level */
    /* It is in the audit log, and so is the one inside: it may be executed again. */
    bool noted, inner_noted;
    bool shown; /* to monitors */
};

struct session_gate {
    uint64_t offset; /* bytes of output from here on wait for ... */
    uint64_t turn;
};

struct block; /* blocking.c */
struct multi; /* multi_private.h */
struct user;  /* user.h */
struct fetch; /* fetch.c */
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
    struct reply reply;
    struct request batch[BATCH_COMMANDS];
    unsigned batch_at, batch_len;

    struct session_gate gates[GATES];
    unsigned gate_first, gate_count;

    enum session_wait wait;
    uint64_t due_us;
    uint64_t unknown_since_us; /* waits so long for its cluster to be known; 0: it does not */
    struct fetch *fetch;
    struct gather *gather;     /* commands that run elsewhere, until all are answered */
    unsigned fetch_rounds;     /* of the command at hand: its keys push one another out of memory */
    struct cold_keys cold;     /* of the command at hand: what it met on disk only */
    uint64_t shards_wanted;    /* ... of the shards that are not its keys' */
    uint64_t shards_busy;      /* ... those that it could not borrow */
    unsigned pings;            /* ... how often it has waited for one of these */
    bool wants_node;           /* ... a script has called a command with CMD_ALL */
    struct call_script script; /* ... */
    bool keys_counted;         /* KEYSPACE ALTER runs again, after its keys were counted */
    bool script_sought;        /* ... the text that it names, at other nodes */
    int fetch_error;           /* why the keys of the command at hand could not be read */
    uint16_t script_window;    /* in a cluster: scripts that may travel together; 0: none did yet */
    uint64_t contended_until_us;   /* in a cluster: its transactions go to their keyspace's lane */
    uint64_t script_txn_reply_end; /* in `reply`: of the last script that was a transaction here */
    struct shard_hold hold;
    struct call_pending *pending;
    struct block *block; /* the command at hand may block; NULL: it does not */
    bool running;        /* in session_run() */
    bool holding;        /* the command at hand has the shards it needs */
    bool forwards; /* it met a cold key of a borrowed shard: its next commands go to their shards */
    bool closing;  /* after what is queued was sent */
    bool dead;     /* freed; only the hold is waited for */
    bool killed;   /* the host was told to close */
    bool ended;    /* no more input comes */
    bool abandoned, abandoned_logged; /* abandoned.h: its commands are refused */
    unsigned stalls_seen;             /* ... front->stalls at the last look */
    bool protocol_error;
    bool write_slowed; /* the command at hand has waited its delay */

    /* what commands read and change */
    uint64_t id;
    unsigned db;
    uint32_t space; /* born of the keyspace with a name that it uses; 0: db is SELECT's number */
    const struct user *user; /* in front->users; `default` until it logs in */
    bool authenticated;
    bool unrestricted; /* ... its user may do everything, and nobody wants to know what it does */
    bool internal;     /* permit_internal() */
    bool of_etcd_port; /* the server chose its keyspace: permit_etcd_port() */
    /* Decided by a cluster state that may be outdated (unconfirmed.h): */
    bool provisional_login, certificate_refused;
    uint16_t provisional_number; /* given to SELECT; 0: none */
    bool peer_local, no_evict, no_touch;
    uint8_t level;   /* CONSISTENCY: enum cluster_level */
    bool counts_own; /* DBSIZE is of the slots that this node serves (cluster_client.h) */
    enum reply_mode reply_mode;
    struct multi *multi; /* MULTI was said */
    struct list_head watches;
    struct list_head versions; /* struct watch_version */
    struct map *version_names; /* the same, by name; NULL: none */
    unsigned versions_absent;  /* of keys that were not there, and were not seen since */
    unsigned watch_count;
    uint64_t watch_bytes;
    /* SESSION: begun at 0: none is named; number: of the REQ at hand, 0: none */
    uint64_t request_born_ms, request_salt, request_number;
    struct request_needs *request_needs; /* alone.c's; NULL: none yet */
    uint64_t *touched;                   /* in a cluster: places asked, a bit each; NULL: none */
    uint64_t *token;           /* SESSION TOKEN: by place, the index to be seen; NULL: none */
    struct shown_places shown; /* the same of quorum keyspaces */
    const struct command *last_command;
    uint64_t created_us, active_us;
    uint64_t soft_since_us;              /* above the soft output limit since then; 0: below */
    char *name, *lib_name, *lib_version; /* NULL: none */
    struct pubsub_client *pubsub;        /* pubsub.h; NULL: it never subscribed */
    bool subscribed;                     /* to something now */
    bool monitors;                       /* it has sent MONITOR: monitor.h */
    struct list_node monitor_link;
    int fd;
    char peer[SESSION_ADDRESS_BYTES], local[SESSION_ADDRESS_BYTES];
    struct caller caller; /* `user` and `peer`, for its scripts */
};

/* Whether a session that has OUTPUT_STEP_BYTES queued may queue more. */
static inline bool session_has_room(const struct session *s)
{
    return s->ops->has_room == NULL || s->ops->has_room(s->host);
}

void session_wake(struct session *s); /* what it waited for has happened */
void session_park(struct session *s, enum session_wait wait);
void session_delay(struct session *s, uint64_t us);
void session_over_output(struct session *s); /* counts and logs that it is closed for that */
void session_kill(struct session *s);        /* close at once, what is queued unsent */
void session_gate_add(struct session *s, uint64_t offset, uint64_t turn);
void session_reset(struct session *s);                     /* RESET */
void session_touch(struct session *s, unsigned partition); /* for SESSION TOKEN */
void session_touch_all(struct session *s, uint64_t dbs);   /* of the databases: a bit each */
/* Frees what session_free() had to leave for a hold to come. */
void session_destroy(struct session *s);
bool session_needs_auth(const struct session *s);
/* Whose output limits it has. */
static inline enum config_client_class session_class(const struct session *s)
{
    return s->subscribed || s->monitors ? CLIENT_PUBSUB : CLIENT_NORMAL;
}
#define REMOVED_TEXT \
    "this node was removed from its cluster: stop it, and empty its data directory to join again"

/* The keyspace that it uses was dropped: what asks for its keys is refused. */
#define SPACE_GONE_TEXT                                                                 \
    "NOKEYSPACE the keyspace that this connection uses was dropped: SELECT or KEYSPACE" \
    " USE another"
bool session_space_gone(const struct session *s);
/* For CLIENT LIST: the number of its keyspace, or the place of one that has none. */
unsigned session_db_shown(const struct session *s);
/* CLIENT SETNAME, HELLO SETNAME: empty takes the name away. false: refused, the reply is written.
 */
bool session_set_name(struct call *c, struct slice name);

/* The request at hand, of a numbered one. */
#define session_request(s)               \
    ((struct machine_request){           \
        .born_ms = (s)->request_born_ms, \
        .salt = (s)->request_salt,       \
        .number = (s)->request_number,   \
    })
#define session_set_request(s, q)                                        \
    ((s)->request_born_ms = (q)->born_ms, (s)->request_salt = (q)->salt, \
     (s)->request_number = (q)->number)
