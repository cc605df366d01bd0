/* MACHINE_WAIT at the leader. The item starts like any read. Then it sleeps among the shard's waits
 * (command/blocking/waits.h) until a key wakes it or it times out.
 *
 * Meanwhile its batch is in reach.sleeping_batches, which only the slow tick visits. So waits do
 * not slow other requests. A wait replaces the same client's earlier wait for the partition, which
 * could otherwise steal a wake-up from other clients. */
#pragma once

#include <stdint.h>

struct group;
struct reach;
struct serve_item;

#define SERVE_WAITS_MAX 262144 /* per shard; a client whose wait is refused polls */

void serve_wait(struct serve_item *i, struct group *g);
void serve_wait_stop(struct serve_item *i); /* does nothing if the item is not waiting */
/* Ends the waits that have timed out, or whose group this shard no longer leads. */
void serve_wait_tick(struct reach *r, uint64_t now_us);
