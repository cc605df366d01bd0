/* Sessions that run commands for the port. A session has one batch under way (command/gather.h), so
 * a pool has a queue and a few sessions. An idle session takes the next commands of one user.
 *
 * Sessions are made when they are needed, and freed when they have been idle for a while. Each
 * first selects the keyspace of the setting etcd-keyspace, which needs no permission of the
 * user. */
#pragma once

#include "base/list.h"
#include "grpc/grpc.h"
#include "wire/resp_reply.h"

#define POOL_SESSIONS_MAX 4

struct user;

struct pool_set { /* what the pools of a port share */
    struct front *front;
    struct grpc_port_options options;
    struct user *own;          /* the user of the port's own commands */
    struct list_head runnable; /* pools with work for the next turn */
    struct list_head replying; /* pools that may have replies */
};

struct pool_options {
    unsigned sessions_max, batch_max;
    bool logs_in; /* its commands are AUTH, and need no keyspace */
    const char *peer, *local;
    bool peer_local;
    const bool *severed; /* see struct grpc_client_options */
};

struct pool {
    struct pool_set *set;
    struct pool_options options;
    struct list_head queue;
    struct list_node run_link, reply_link;
    struct pool_session *sessions[POOL_SESSIONS_MAX];
    bool paused;
};

/* Embedded in each object that sends commands. Commands that it queues consecutively are answered
 * in order. */
struct pool_asker {
    /* Called once per command, never from inside pool_ask(). The callback may take ownership of
     * reply->items[i].data by setting it to NULL. */
    void (*done)(struct pool_asker *asker, struct resp_reply *reply);
    struct list_head commands;
    unsigned count; /* number of unanswered commands */
};

void pool_set_init(struct pool_set *set, struct front *front,
                   const struct grpc_port_options *options);
void pool_set_free(struct pool_set *set);
void pool_set_run(struct pool_set *set);
void pool_set_collect(struct pool_set *set);

void pool_init(struct pool *pool, struct pool_set *set, const struct pool_options *options);
/* Cancel the pool's askers first. Must not be called from done(). */
void pool_free(struct pool *pool);
void pool_pause(struct pool *pool, bool paused); /* a paused pool starts no batch */
void pool_tick(struct pool *pool);               /* call once a second */

void pool_asker_init(struct pool_asker *asker,
                     void (*done)(struct pool_asker *, struct resp_reply *));
/* Queues a command, copying argv. `user` must stay valid until the reply; NULL means the port's own
 * user. */
void pool_ask(struct pool *pool, struct pool_asker *asker, const struct user *user,
              const struct slice *argv, unsigned argc);
void pool_cancel(struct pool_asker *asker); /* commands already fed to a session still run */
bool pool_is_running(const struct pool_asker *asker); /* its oldest command has been fed */
