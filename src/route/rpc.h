/* Requests that travel to another node, and what comes back: the messages ASK and ANSWER. The other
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
    uint64_t due_us; /* the sender gives up then: no write is begun later. 0: whenever */
    bool pass;       /* the node is to pass the requests on to who leads: we don't reach that one */
    bool queues; /* a script that came in time may wait for others; the node says that it does */
};
struct rpc *rpc_send(struct front *f, uint64_t node, const struct route_request *const *requests,
                     unsigned count, const struct rpc_terms *terms, struct rpc_owner *owner);
void rpc_ping(struct front *f, uint64_t node);
bool rpc_broken(const struct rpc *x); /* the link that it went over broke */
bool rpc_queues(const struct rpc *x); /* the node said so a moment ago */
void rpc_drop(struct rpc *x);         /* no answer is waited for any more */
void rpc_message(struct front *f, uint64_t from, const struct raft_message *message);
void rpc_free_all(struct reach *r); /* at the end, with what other shards are at */
