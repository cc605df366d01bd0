/* Chooses each partition's preferred leader, so that leaderships are spread as evenly as the owners
 * allow. It is a pure function of the map, so nodes with the same map agree without messages.
 *
 * A partition is led by its first owner, unless that owner would lead more than its share. Shares
 * are proportional to the members' weights, over all layers together. No chain of handovers between
 * owners can improve the result.
 *
 * With a zone, a partition that has eligible owners in that zone is led by one of them. */
#pragma once

#include <stdint.h>

#include "ring/map.h"

/* `layers` is the bit set of the layers to include. ret_owners gets an entry for each place
 * (ring/slot.h) of all layers: the leader's index among the row's owners, or 0 if there are
 * none. `zone` may be empty. */
void ring_leaders(const struct ring_map *map, unsigned layers, const char *zone,
                  uint8_t *ret_owners);
