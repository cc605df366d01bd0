/* MACHINE_WAIT at the leader. The item begins as any read does. Then it sleeps among the shard's
 * waits (command/blocking/waits.h) until a key has news or its time is over.
 *
 * Its batch rests in reach.sleeping_batches meanwhile, which only the slow tick visits. So waits
 * cost other requests nothing. A wait replaces the same client's earlier one for the partition,
 * which would take a wake-up from other clients. */
#pragma once

#include <stdint.h>

struct group;
struct reach;
struct serve_item;

#define SERVE_WAITS_MAX 262144 /* of a shard; a client whose wait is refused polls */

void serve_wait(struct serve_item *i, struct group *g);
void serve_wait_stop(struct serve_item *i); /* of any item */
/* Ends the waits whose time is over, or whose group is no longer led here. */
void serve_wait_tick(struct reach *r, uint64_t now_us);
