/* Sessions that run commands for the port. A session has one batch under way (command/gather.h), so
 * a pool has a queue and a few sessions. An idle session takes the next commands of one user.
 *
 * Sessions are made when they are needed, and freed when they have been idle for a while. Each
 * first selects the keyspace of the setting etcd-keyspace, which takes no right of the user. */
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
    struct list_head runnable; /* struct pool */
    struct list_head replying; /* ... that may have replies */
};

struct pool_options {
    unsigned sessions_max, batch_max;
    bool logs_in; /* its commands are AUTH, and need no keyspace */
    const char *peer, *local;
    bool peer_local;
};

struct pool {
    struct pool_set *set;
    struct pool_options options;
    struct list_head queue;
    struct list_node run_link, reply_link;
    struct pool_session *sessions[POOL_SESSIONS_MAX];
    bool paused;
};

/* Embedded in what sends commands. Those that it queues in a row are answered in order. */
struct pool_asker {
    /* Once for each command, never from inside pool_ask(). It may keep reply->items[i].data, by
     * setting that to NULL. */
    void (*done)(struct pool_asker *asker, struct resp_reply *reply);
    struct list_head commands;
    unsigned count; /* of commands that wait for `done` */
};

void pool_set_init(struct pool_set *set, struct front *front,
                   const struct grpc_port_options *options);
void pool_set_free(struct pool_set *set);
void pool_set_run(struct pool_set *set);
void pool_set_collect(struct pool_set *set);

void pool_init(struct pool *pool, struct pool_set *set, const struct pool_options *options);
void pool_free(struct pool *pool);               /* its askers are cancelled; not from a `done` */
void pool_pause(struct pool *pool, bool paused); /* while paused it begins no batch */
void pool_tick(struct pool *pool);               /* each second */

void pool_asker_init(struct pool_asker *asker,
                     void (*done)(struct pool_asker *, struct resp_reply *));
/* Copies the words. `user` stays valid until the reply; NULL: the port itself asks. */
void pool_ask(struct pool *pool, struct pool_asker *asker, const struct user *user,
              const struct slice *argv, unsigned argc);
void pool_cancel(struct pool_asker *asker); /* what a session has taken still runs */
