/* Sends requests to another node and receives the results: the messages ASK and ANSWER. The server
 * side is rpc_serve.h. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "route/request.h"

struct front;
struct raft_message;
struct reach;
struct rpc;

/* `answered` gets each request's outcome, then `over` is called, after which the rpc is gone. */
struct rpc_owner {
    void (*answered)(struct rpc_owner *o, unsigned request, enum serve_outcome outcome,
                     uint64_t leader, struct slice result);
    void (*over)(struct rpc_owner *o);
};
struct rpc_terms {
    uint64_t due_us; /* the sender's deadline: no write starts later. 0: none */
    uint64_t writer; /* route_set_writer() */
    bool pass;       /* the node is to forward the requests to a leader that we can't reach */
    bool queues;     /* a script that arrives in time may queue; the node sends keepalives */
};
struct rpc *rpc_send(struct front *f, uint64_t node, const struct route_request *const *requests,
                     unsigned count, const struct rpc_terms *terms, struct rpc_owner *owner);
void rpc_ping(struct front *f, uint64_t node);
/* For a request that should not wait at its node: notes that node as late, if it is by now. */
void rpc_note_waiting(const struct rpc *x);
/* Returns when the node was last late, as it is behind a full link; 0 once it has recovered. Pings
 * a late node now and then, so that a caller that avoids it learns of that. */
uint64_t rpc_check_late(struct reach *r, uint64_t node);
bool rpc_broken(const struct rpc *x);        /* whether the link that carried it broke */
bool rpc_queues(const struct rpc *x);        /* whether the node recently reported it as queued */
uint64_t rpc_queued_us(const struct rpc *x); /* when it last did so; 0: never */
void rpc_drop(struct rpc *x);                /* stops waiting for the answer */
void rpc_abandon(struct rpc *x);             /* tells the node, which stops if it only reads */
void rpc_message(struct front *f, uint64_t from, const struct raft_message *message);
void rpc_free_all(struct reach *r); /* at shutdown; includes requests at other shards */
