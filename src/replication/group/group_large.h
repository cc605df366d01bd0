/* Large entries and messages of groups (node/large.h).
 *
 * - The leaders of a node have one large entry under way at a time.
 * - If the cache evicts rows while an entry waits for others, it stops evicting until that entry is
 *   applied. So an entry may need more rows than the cache holds. Meanwhile no other group of the
 *   shard fetches any, and no other shard stops evicting.
 * - A large message has a frame of its own, which the receiver passes to its shard without a copy.
 *   Messages that are resent anyway are dropped while their link is full, which keeps room for
 *   requests and answers. */
#pragma once

#include "group/group.h"

struct groups;

/* Whether Raft would take another command from this leader now. */
bool group_has_room(const struct group *g);
/* Call in the turn that proposes a large command. Returns false if the caller has to try again:
 * the earliest deadline goes first. The claim ends when the log as of this turn is applied, or with
 * the leadership. */
bool group_claim_large(struct group *g, uint64_t due_us);

/* Whether a large message to that node should wait for those before it. */
bool groups_link_is_full(const struct groups *gs, uint64_t node);
