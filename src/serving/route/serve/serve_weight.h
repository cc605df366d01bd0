/* Weighs a write at the leader before it is proposed (machine/machine_weight.h).
 *
 * - The write waits for the headers of its cold keys, and for the entries of earlier leaders.
 * - One that no member may apply is refused whole, unless its number was answered before.
 * - A very heavy one takes the slot for large entries (group/group_large.h).
 * - The values that a batch's writes answer with are limited, as those of its reads are. Further
 *   writes are SERVE_BUSY. Further LOCKs are answered as if they had met a lock. Their coordinator
 *   then locks one partition at a time, and so can stop when it holds too much. */
#pragma once

#include "machine/machine_weight.h"
#include "route/serve/serve.h"

/* Returns false if the item waits or has ended. Else the caller frees ret_weight->weight. */
bool serve_weigh(struct serve_item *i, struct group *g, struct machine_weight *ret_weight);
/* Whether a write of this weight needs the slot. */
bool serve_is_heavy(const struct serve_item *i, uint64_t bytes);
