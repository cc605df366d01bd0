/* For flush tests of a quorum keyspace: counts the rows that nodes store for an incarnation. */
#pragma once

#include "obedient_log.h"

static uint32_t incarnation(void)
{
    return cluster_state_keyspace(rig.state, slice_str("2"))->incarnation;
}

/* Counts a node's records of an incarnation, including deleted and expired ones. */
static unsigned rows_of(unsigned node, uint32_t keyspace)
{
    struct host *h = host_of(&rig, node);
    struct tier *tier = process_tier(h->on.p);
    unsigned count = 0;
    for (int k = 'a'; k <= 'z'; k++) {
        char name = (char)k;
        struct record record;
        BUFFER_AUTO struct buffer row = {0}, value = {0};
        struct key key =
            key_make(slice_make(&name, 1), keyspace, PARTITIONS, h->on.node->hash_seed);
        key.partition = (uint16_t)slot_place(1, key.partition, PARTITIONS);
        int st = engine_peek(h->on.engine, &key, &record); /* engine_get() may fill the cache */
        row_key_encode(&row, key.partition,
                       engine_partition(h->on.engine, key.partition)->generation, keyspace,
                       key.bytes);
        count += st == 0 ||
                 (st == ST_COLD && tier->ops->get(tier, buffer_slice(&row), false, &value) == 0);
    }
    return count;
}

static void until_gone(uint32_t keyspace)
{
    for (unsigned n = 0; rows_of(1, keyspace) + rows_of(2, keyspace) + rows_of(3, keyspace) > 0;
         n++) {
        assert_true(n < 300);
        rig_run(&rig, 100000);
    }
}
