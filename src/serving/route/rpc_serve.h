/* Runs other nodes' requests on this node's groups; see rpc_serve.c. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct front;
struct raft_message;
struct reach;

void rpc_serve(struct front *f, uint64_t from, const struct raft_message *ask);
void rpc_serve_tick(struct reach *r);
/* Whether any request is still unanswered. */
bool rpc_serve_busy(const struct reach *r);
void rpc_serve_stop(struct reach *r); /* abandons forwarded requests */
void rpc_serve_free_all(struct reach *r);
