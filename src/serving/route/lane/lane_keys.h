/* KEYS and SCAN of a script in the lane of a home (lane.h).
 *
 * A run that asks for names stops with LANE_LISTS. The leader then collects them (call/key_lists.h)
 * while other requests go on, and the script runs again.
 *
 * A batch's conditions name keys, so they would miss one that is created between the run and its
 * entry. Therefore a run gets names only if the lane was drained, and if no transaction has locks
 * in the partition. Its batch is always logged, so a key that it took for expired stays so at the
 * next leader.
 *
 * The lists belong to the item, and to one term of the leader: a follower may install a snapshot,
 * whose rows no list would notice. */
#pragma once

#include "call/key_lists.h"

struct group;
struct serve_item;

/* key_lists_get() on the item's lists, which it creates at the first call. */
int lane_keys_get(struct serve_item *i, const struct group *g, const struct key_query *query,
                  struct key_page *ret_page);
/* For an item with lists. Returns true if it now waits for names or for locks, after which it
 * enters the lane again. */
bool lane_keys_wait(struct serve_item *i, struct group *g);
void lane_keys_free(struct serve_item *i); /* also of an item without lists */
