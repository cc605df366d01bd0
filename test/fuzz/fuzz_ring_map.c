/* Hostile maps: nothing is read beyond the bytes; what is accepted satisfies the map's invariants
 * and is the one encoding of what it says. */
#include <stdlib.h>

#include "base/check.h"
#include "base/status.h"
#include "ring/map.h"
#include "ring/map_code.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_set(const struct ring_map *map, const struct ring_set *set)
{
    CHECK(set->count <= RING_REPLICAS_MAX);
    for (unsigned i = 0; i < set->count; i++) {
        CHECK(set->list[i].id != 0);
        CHECK(ring_map_member(map, set->list[i].node) != NULL);
        for (unsigned j = 0; j < i; j++)
            CHECK(set->list[i].id != set->list[j].id && set->list[i].node != set->list[j].node);
    }
}

static void check_map(const struct ring_map *map)
{
    unsigned count;
    const struct ring_member *members = ring_map_members(map, &count);
    for (unsigned i = 0; i < count; i++) {
        CHECK(members[i].id > (i == 0 ? 0 : members[i - 1].id));
        CHECK(members[i].epoch > 0 && members[i].epoch <= ring_map_epoch(map));
        CHECK(!ring_map_removed(map, members[i].id));
    }
    for (unsigned layer = 0; layer < ring_map_layers(map); layer++) {
        for (unsigned i = 0; i < ring_map_partitions(map); i++) {
            const struct ring_row *row = ring_map_row(map, layer, i);
            CHECK(row->epoch <= ring_map_epoch(map));
            CHECK(row->epoch > 0 || row->owners.count == 0); /* both: its layer was cleared */
            CHECK((row->stage == RING_SETTLED) == (row->other.count == 0));
            check_set(map, &row->owners);
            check_set(map, &row->other);
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    BUFFER_AUTO struct buffer again = {0};
    struct ring_map *map;
    if (ring_map_decode(slice_make(data, size), &map) == 0) {
        check_map(map);
        ring_map_encode(&again, map);
        CHECK(slice_equal(buffer_slice(&again), slice_make(data, size)));
        ring_map_free(map);
    }
    return 0;
}
