/* The port, its clients and their calls, for the files of this folder. */
#pragma once

#include "command/session_state.h"
#include "etcd/commands.h"
#include "etcd/proto.h"
#include "grpc/pool.h"

#define GRPC_TICK_MS      ETCD_UPKEEP_MS
#define GRPC_TICKS_PER_S  (1000 / GRPC_TICK_MS)
#define GRPC_SECRET_BYTES 32

enum grpc_code {
    GRPC_OK = 0,
    GRPC_UNKNOWN = 2,
    GRPC_INVALID_ARGUMENT = 3,
    GRPC_DEADLINE_EXCEEDED = 4,
    GRPC_PERMISSION_DENIED = 7,
    GRPC_RESOURCE_EXHAUSTED = 8,
    GRPC_FAILED_PRECONDITION = 9,
    GRPC_UNIMPLEMENTED = 12,
    GRPC_INTERNAL = 13,
    GRPC_UNAVAILABLE = 14,
    GRPC_UNAUTHENTICATED = 16,
};

/* etcd's texts, which clients compare. */
#define TOO_MANY_TEXT  "etcdserver: too many requests"
#define NO_LEADER_TEXT "etcdserver: no leader"
#define DENIED_TEXT    "etcdserver: permission denied"
#define STOPPED_TEXT   "etcdserver: server stopped"

struct grpc_port {
    struct front *front;
    struct shard_metrics *metrics;
    struct pool_set pools;
    struct pool upkeep_pool;
    struct pool_asker upkeep;
    bool upkeep_writes;    /* the command under way is UPKEEP, not DUE */
    unsigned upkeep_pause; /* ticks */
    struct watches *watches;
    struct list_head clients;
    struct list_head deferred; /* calls whose command is sent again at the next tick */
    struct env_timer timer;
    uint64_t ticks;
    uint64_t bytes;      /* of requests and watchers */
    struct users *users; /* by which the rights of streaming calls were checked */
    /* The keys of tokens: */
    uint8_t cluster_secret[GRPC_SECRET_BYTES], standalone_secret[GRPC_SECRET_BYTES];
    bool secret_is_own;
    bool draining;
    bool provisional; /* some client or call may be */
};

enum grpc_pool { POOL_READS, POOL_LOCAL_READS, POOL_WRITES, POOL_LOGINS, POOL_COUNT };

struct grpc_client {
    struct grpc_port *port;
    const struct grpc_host_ops *ops;
    void *host;
    struct list_node link;
    struct list_head calls;
    struct list_head large; /* calls that wait for the window of a large request */
    struct pool pools[POOL_COUNT];
    uint64_t bytes;        /* of requests and watchers */
    uint64_t large_bytes;  /* of these, large requests that have their window */
    uint64_t output_bytes; /* of responses that are not sent */
    char *certified;       /* the user of its certificate; NULL: none */
    bool peer_local, tls, closed, admitted;
    bool provisional; /* its certificate was refused by users that may be outdated */
    char peer[SESSION_ADDRESS_BYTES], local[SESSION_ADDRESS_BYTES];
};

struct grpc_method {
    const char *path;
    /* A unary call keeps its message. That of a streaming call is valid until this returns. */
    void (*take)(struct grpc_call *call, struct slice message);
    void (*done)(struct pool_asker *asker, struct resp_reply *reply);
    uint32_t bytes_max; /* of a message */
    unsigned streams;   /* so many of its commands may be under way; 0: it is unary */
    enum etcd_call call;
    bool is_public; /* it has no user, and runs no command */
};

struct grpc_call {
    struct grpc_client *client;
    struct grpc_port *port;
    const struct grpc_method *method; /* NULL: unknown, and the call is finished */
    void *stream;
    struct list_node link, large_link, deferred_link;
    struct user *user;
    struct pool_asker asker;
    struct watch_stream *watch;

    struct buffer in;
    size_t in_taken;
    size_t large;         /* the next message with its prefix, if it has got a window for that */
    struct slice request; /* of a unary call, in `in`; data NULL: it has not come */
    struct buffer out;
    size_t out_sent;
    struct buffer body; /* of a response that is put together from pages */
    uint64_t counted, counted_out, counted_body;
    unsigned age_s, incomplete_s, unread_s;

    enum grpc_pool pool;
    bool needs_leader, ended, finished;
    bool provisional; /* its login is: command/unconfirmed.h */
    enum grpc_code code;
    char *text;
};

static inline const struct settings *grpc_settings(const struct grpc_port *port)
{
    return __atomic_load_n(&port->front->node->settings, __ATOMIC_ACQUIRE);
}

/* --- port.c --- */

/* For requests and watchers. false: a limit refuses so many more bytes. */
bool grpc_client_fits(const struct grpc_client *client, uint64_t bytes);
void grpc_client_count(struct grpc_client *client, int64_t bytes);
void grpc_client_count_output(struct grpc_client *client, int64_t out, int64_t body);
bool grpc_port_has_room(const struct grpc_port *port);       /* in client-output-memory */
bool grpc_client_is_full(const struct grpc_client *client);  /* of its own unsent responses */
bool grpc_client_has_room(const struct grpc_client *client); /* by both limits */
/* A power cut could lose acknowledged writes, and then their revisions would be given again. */
bool grpc_port_is_unsafe(const struct grpc_port *port);

/* --- call.c --- */

void grpc_call_pump(struct grpc_call *call);           /* takes the messages that it can */
bool grpc_call_has_room(const struct grpc_call *call); /* its own output is short enough for more */
void grpc_call_count(struct grpc_call *call);          /* after `body` has changed */
/* A response is a header and the fields that are appended to call->out between these two. */
size_t grpc_reply_begin(struct grpc_call *call, int64_t revision);
void grpc_reply_end(struct grpc_call *call, size_t begun);
/* The same for a unary call's long response, which is not copied again. */
void grpc_reply_add_page(struct grpc_call *call, struct slice fields);
void grpc_reply_pages(struct grpc_call *call, int64_t revision);
/* Ends the call, unless it has ended. Frees call->watch. */
void grpc_call_finish(struct grpc_call *call, enum grpc_code code, const char *text);
void grpc_call_refuse(struct grpc_call *call, enum etcd_error error);
void grpc_call_fail(struct grpc_call *call, const struct resp_reply *error);
/* As etcd does, a call waits for a node that is starting and, unless it needs a leader, for one:
 * a unary call for some seconds, a watch without limit. false: it is to fail with that error. */
bool grpc_call_defer(struct grpc_call *call, const struct resp_reply *error);
void grpc_call_resume(struct grpc_call *call);
void grpc_call_tick(struct grpc_call *call); /* each second */

/* --- methods.c --- */

const struct grpc_method *grpc_method_find(struct slice path); /* NULL: none */
const char *grpc_method_instead(struct slice path);            /* what to use in its place */

/* --- members.c --- */

void grpc_put_header(const struct grpc_port *port, struct buffer *out, int64_t revision);
void grpc_put_members(const struct grpc_client *client, struct buffer *out);
void grpc_put_status(const struct grpc_port *port, struct buffer *out, int64_t revision);

/* --- login.c --- */

void grpc_login_secret(struct grpc_port *port, struct slice secret, bool is_own);
void grpc_login_certificate(struct grpc_client *client, const char *name);
void grpc_login_call(struct grpc_call *call, struct slice token); /* sets its user, or ends it */
void grpc_login_take(struct grpc_call *call, struct slice message);
void grpc_login_done(struct pool_asker *asker, struct resp_reply *reply);
/* After users have changed: ends the streaming calls that their users may no longer make. */
void grpc_login_follow(struct grpc_port *port);
/* Whether the call's user may run that command now. */
bool grpc_login_may(const struct grpc_call *call, const struct slice *argv, int argc);
