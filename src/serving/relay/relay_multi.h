/* Pipelined MULTIs of a home, or of one partition each with pipeline-reorder (relay_reorder.h).
 * They travel with their connection's adjacent requests, instead of waiting for a commit each.
 *
 * Each EXEC remains one request, with its own limits and outcome. The route keeps the order within
 * a partition, which in a home is that of all requests. The replies to MULTI and to the queued
 * commands wait in the gather. At EXEC the queue moves from the session to the relay, which counts
 * it in the node's budget until the relay ends.
 *
 * An EXEC travels alone if it
 * - has a script, or a command that has no key or uses another database
 * - is long, numbered or tracked, or depends on WATCH
 * - is shown by MONITOR, whose lines would be out of order.
 * It also waits for earlier scripts of its partition, which may queue for longer than its timeout.
 *
 * The leader may refuse one request and run the next. So a push waits for earlier EXECs, and an
 * EXEC with a push waits for earlier writes that have none.
 *
 * The requests of a relay share one timeout. So EXECs go in windows, as scripts do, and the time
 * that one window took gives the size of the next. */
#pragma once

#include "relay/relay_private.h"

/* Whether the command is a part of such a MULTI, and need not wait for what was gathered. */
bool relay_multi_joins(struct session *s, const struct call *c);
/* Ends the session's MULTI, whose request was added. The answer then owns the queue. */
void relay_multi_detach(struct relay *y, struct relay_answer *answer);
void relay_multi_took(struct relay *y, uint64_t took_us);
/* Frees the queues that got no reply, and releases the budget. */
void relay_multi_end(struct relay *y);
