/* Pipelined MULTIs of a home. They travel with their connection's adjacent requests, instead of
 * waiting for a commit each.
 *
 * Each EXEC remains one request, with its own limits and outcome. All requests of such a relay are
 * for the home's partition, so the route keeps their order. The replies to MULTI and to the queued
 * commands wait in the gather. At EXEC the queue moves from the session to the relay, which counts
 * it in the node's budget until the relay ends.
 *
 * An EXEC travels alone if it
 * - has a script, or a command that has no key or uses another database
 * - is long, numbered or tracked, or depends on WATCH
 * - is shown by MONITOR, whose lines would be out of order.
 * It also waits for earlier scripts, which may queue for longer than its timeout. */
#pragma once

#include "relay/relay_private.h"

/* Whether the command is a part of such a MULTI, and need not wait for what was gathered. */
bool relay_multi_joins(struct session *s, const struct call *c);
/* Ends the session's MULTI, whose request was added. The answer then owns the queue. */
void relay_multi_detach(struct relay *y, struct relay_answer *answer);
/* Frees the queues that got no reply, and releases the budget. */
void relay_multi_end(struct relay *y);
