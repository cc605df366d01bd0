/* Waits for answers that are late because a shard is busy (node/busy.h): a remote one, or the local
 * one, which has then not read its messages. So a busy local shard also extends the wait for a
 * remote one that is dead, by at most the cap. Deadlines for beginning a write never move. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "node/busy.h"

/* After a shard's long run, the time for the entries that it has delayed to commit. */
#define EXCUSE_COMMIT_US UINT64_C(1000000)

struct reach;

/* Whether this shard, or the shard of `node` that has `group`, was busy in the last within_us. Only
 * the time up to one cap after due_us counts. `node` may be this node, and `group` BUSY_ANY. */
bool excuse_shard(const struct reach *r, uint64_t node, uint32_t group, uint64_t due_us,
                  uint64_t within_us);
/* The same for any replica of a strong partition. Requests to quorum replicas go elsewhere. */
bool excuse_partition(const struct reach *r, uint16_t partition, uint64_t due_us,
                      uint64_t within_us);
/* Whether a busy shard explains why the node owes answers (reach_unheard()). */
bool excuse_silence(const struct reach *r, uint64_t node);
