/* The port, its clients and their calls, for the files of this folder. */
#pragma once

#include "command/session_state.h"
#include "etcd/commands.h"
#include "etcd/proto.h"
#include "grpc/pool.h"
#include "node/refused.h"

#define GRPC_TICK_MS      ETCD_UPKEEP_MS
#define GRPC_TICKS_PER_S  (1000 / GRPC_TICK_MS)
#define GRPC_SECRET_BYTES 32
/* The first etcd 3.5 release whose progress requests kube-apiserver trusts. */
#define ETCD_VERSION "3.5.13"

enum grpc_code {
    GRPC_OK = 0,
    GRPC_UNKNOWN = 2,
    GRPC_INVALID_ARGUMENT = 3,
    GRPC_DEADLINE_EXCEEDED = 4,
    GRPC_NOT_FOUND = 5,
    GRPC_PERMISSION_DENIED = 7,
    GRPC_RESOURCE_EXHAUSTED = 8,
    GRPC_FAILED_PRECONDITION = 9,
    GRPC_UNIMPLEMENTED = 12,
    GRPC_INTERNAL = 13,
    GRPC_UNAVAILABLE = 14,
    GRPC_UNAUTHENTICATED = 16,
};

/* These must match etcd's messages, because clients compare them. */
#define TOO_MANY_TEXT  "etcdserver: too many requests"
#define NO_LEADER_TEXT "etcdserver: no leader"
#define DENIED_TEXT    "etcdserver: permission denied"
#define STOPPED_TEXT   "etcdserver: server stopped"

enum { REPLY_REVISION, REPLY_BODY, REPLY_CURSOR };    /* indexes in an ETCD reply */
enum { TXN_CONDITIONS = 1, TXN_THEN, TXN_OTHERWISE }; /* field numbers in Txn */

struct grpc_port {
    struct front *front;
    struct shard_metrics *metrics;
    struct pool_set pools;
    struct pool upkeep_pool;
    struct pool_asker upkeep;
    bool upkeep_writes;    /* the command under way is UPKEEP, not DUE */
    unsigned upkeep_pause; /* ticks until upkeep resumes after an error */
    bool store_seen;       /* the store has existed since this node started */
    bool upkeep_expects;   /* store_seen, as of when the command under way was sent */
    struct watches *watches;
    struct list_head clients;
    struct list_head deferred; /* calls whose command is sent again at the next tick */
    struct env_timer timer;
    uint64_t ticks;
    uint64_t bytes;      /* memory used by requests and watchers */
    struct users *users; /* the user table that streaming calls were last checked against */
    /* Keys for signing tokens: */
    uint8_t cluster_secret[GRPC_SECRET_BYTES], standalone_secret[GRPC_SECRET_BYTES];
    bool secret_is_own;
    bool draining;
    bool provisional; /* some client or call may have its `provisional` flag set */
};

enum grpc_pool { POOL_READS, POOL_LOCAL_READS, POOL_WRITES, POOL_LOGINS, POOL_COUNT };

struct grpc_client {
    struct grpc_port *port;
    const struct grpc_host_ops *ops;
    void *host;
    struct list_node link;
    struct list_head calls;
    struct list_head large;   /* calls that wait for the window of a large request */
    struct list_head waiters; /* for locks; see lock_waiter_leave() */
    struct pool pools[POOL_COUNT];
    uint64_t bytes;        /* memory used by requests and watchers */
    uint64_t large_bytes;  /* part of `bytes`: large requests that were granted a window */
    uint64_t output_bytes; /* size of unsent responses */
    char *certified;       /* name of the user that its certificate logs in; NULL: none */
    bool peer_local, tls, closed, admitted;
    bool lingers;     /* the host has freed it, but `waiters` still use its sessions */
    bool provisional; /* its certificate was refused, based on a user table that may be stale */
    char peer[SESSION_ADDRESS_BYTES], local[SESSION_ADDRESS_BYTES];
};

struct grpc_method {
    const char *path;
    /* Handles a request. In a unary call `message` stays valid; in a streaming call, only until
     * take() returns. */
    void (*take)(struct grpc_call *call, struct slice message);
    void (*done)(struct pool_asker *asker, struct resp_reply *reply);
    uint32_t bytes_max; /* size limit for a request message */
    unsigned streams;   /* limit on a streaming call's commands in flight; 0: unary */
    enum etcd_call call;
    bool is_public;     /* needs no login, so call->user is NULL */
    bool admits_guests; /* the same without a token, but protected mode applies */
};

struct grpc_call {
    struct grpc_client *client;
    struct grpc_port *port;
    const struct grpc_method *method;  /* NULL: unknown, and the call is finished */
    const struct gateway_route *route; /* NULL: the call is gRPC */
    unsigned http_status;
    struct env_timer deadline; /* the gateway's; a gRPC client cancels its call itself */
    void *stream;
    struct list_node link, large_link, deferred_link;
    struct user *user;
    struct pool_asker asker;
    struct watch_stream *watch;
    struct lock_waiter *waiter;
    int64_t woken_at; /* see watch_await() */

    struct buffer in;
    size_t in_taken;
    struct buffer unzipped; /* the current message, if it was compressed */
    bool gzip;
    bool oversized; /* the rest of the request is discarded, and then it is refused */
    size_t large;   /* size of the large message that was granted a window, with prefix; or 0 */
    struct slice request; /* a unary call's message; data is NULL until it arrives */
    struct buffer out;
    size_t out_sent;
    struct buffer body; /* a response being assembled from pages */
    uint64_t counted, counted_out, counted_body;
    unsigned age_s, incomplete_s, unread_s;

    enum grpc_pool pool;
    bool needs_leader, ended, finished;
    bool provisional; /* the login is provisional; see command/unconfirmed.h */
    enum grpc_code code;
    char *text;
};

static inline const struct settings *grpc_settings(const struct grpc_port *port)
{
    return __atomic_load_n(&port->front->node->settings, __ATOMIC_ACQUIRE);
}

/* Whether the call may stay open for as long as its client likes. */
static inline bool grpc_call_is_lasting(const struct grpc_call *call)
{
    return !call->finished && (call->method->streams > 0 || call->watch != NULL);
}

/* --- port.c --- */

/* Memory accounting for requests and watchers. Returns false if `bytes` more would exceed a
 * limit. */
bool grpc_client_fits(const struct grpc_client *client, uint64_t bytes);
/* The same for a short request, which also fits when long ones have used up the total. */
bool grpc_client_fits_short(const struct grpc_client *client, uint64_t bytes);
void grpc_client_count(struct grpc_client *client, int64_t bytes);
void grpc_client_count_output(struct grpc_client *client, int64_t out, int64_t body);
bool grpc_port_has_room(const struct grpc_port *port);       /* below client-output-memory */
bool grpc_client_is_full(const struct grpc_client *client);  /* too much unsent output */
bool grpc_client_has_room(const struct grpc_client *client); /* neither limit is reached */
/* Whether a power cut could lose acknowledged writes, whose revisions would then be reused. */
bool grpc_port_is_unsafe(const struct grpc_port *port);
bool grpc_port_lost_store(const struct grpc_port *port); /* it was seen, and is gone now */

/* --- call.c --- */

void grpc_call_pump(struct grpc_call *call);           /* processes buffered request messages */
bool grpc_call_has_room(const struct grpc_call *call); /* its unsent output is below the limit */
void grpc_call_count(struct grpc_call *call);          /* recounts memory after `body` changes */
/* A response is a header and the fields that are appended to call->out between these two. */
size_t grpc_reply_begin(struct grpc_call *call, int64_t revision);
void grpc_reply_end(struct grpc_call *call, size_t begun);
/* Build a unary call's large response page by page, then send it without another copy. */
void grpc_reply_add_page(struct grpc_call *call, struct slice fields);
void grpc_reply_pages(struct grpc_call *call, int64_t revision);
/* Finishes the call, unless it is already finished. Frees call->watch. */
void grpc_call_finish(struct grpc_call *call, enum grpc_code code, const char *text);
void grpc_call_refuse(struct grpc_call *call, enum etcd_error error);
/* Records a limit that the port enforces itself, outside any command. */
void grpc_call_exceeded(const struct grpc_call *call, enum refused_limit limit);
void grpc_call_fail(struct grpc_call *call, const struct resp_reply *error);
bool grpc_error_is_transient(const struct resp_reply *error); /* its status is Unavailable */
/* Schedules a retry after a transient error. As in etcd, a call waits for the node to start and,
 * unless needs_leader is set, for a leader. A unary call waits some seconds, a watch without limit.
 * Returns false if the call must fail with `error`. */
bool grpc_call_defer(struct grpc_call *call, const struct resp_reply *error);
void grpc_call_resume(struct grpc_call *call);
void grpc_call_tick(struct grpc_call *call); /* call once a second */

/* --- methods.c --- */

const struct grpc_method *grpc_method_find(struct slice path); /* NULL: none */
/* The error message for an unsupported method, which suggests an alternative. */
const char *grpc_method_instead(struct slice path);

/* --- members.c --- */

void grpc_put_header(const struct grpc_port *port, struct buffer *out, int64_t revision);
uint64_t grpc_store_leader(const struct grpc_port *port); /* 0: this node knows none */
void grpc_put_members(const struct grpc_client *client, struct buffer *out);
void grpc_put_status(const struct grpc_port *port, struct buffer *out, int64_t revision);

/* --- login.c --- */

void grpc_login_secret(struct grpc_port *port, struct slice secret, bool is_own);
void grpc_login_certificate(struct grpc_client *client, const char *name);
/* Authenticates the call: sets call->user, or finishes the call with an error. */
void grpc_login_call(struct grpc_call *call, struct slice token, struct slice authorization);
void grpc_login_take(struct grpc_call *call, struct slice message);
void grpc_login_done(struct pool_asker *asker, struct resp_reply *reply);
/* After users have changed: ends the streaming calls that their users may no longer make. */
void grpc_login_follow(struct grpc_port *port);
/* Whether the call's user may run that command now. */
bool grpc_login_may(const struct grpc_call *call, const struct slice *argv, int argc);
