/* The sweep deletes the nodes of trees whose head has gone. DEL, SET and expiry touch only the
 * head, so they take the same time for a collection of any size.
 *
 * Each shard sweeps the partitions that it leads, or on a standalone node all of its own:
 *
 *   1. An object is queued when the engine removes its head. The queue is only a hint: it is
 *      bounded, is not stored, and misses heads that were on disk only. So every ten minutes a pass
 *      queues all objects, by their rows (types/nodes.h); more often when disk space is low.
 *   2. If no live head names the object, a step marks it dead (machine/sweep_step.h). From then on
 *      no command reads or writes its nodes.
 *   3. Further steps delete the nodes that a scan finds, and with the last of them the object's
 *      row. So after a crash or an election the next pass finds the remaining nodes.
 *
 * Steps are deletes, so they go on when the disk is full. The sweep takes a twentieth of the
 * shard's time, and half of it while garbage is made faster than that removes it. It does not rest
 * while a node without persistence waits for the memory. */
#pragma once

#include <stdbool.h>

#include "store/record.h"

struct field_expiry;
struct front;
struct front_group;

/* Fronts call the sweep through this table, so that programs without a sweep need not link
 * groups. */
struct sweep_ops {
    void (*turn_end)(struct front *f);
    void (*pass_soon)(struct front *f);
    void (*free)(struct front *f);
};

/* The sweep drives route/field_expiry.h, once the node may have field TTLs. */
struct field_expiry_ops {
    struct field_expiry *(*create)(struct front *f);
    void (*turn_end)(struct field_expiry *x);
    /* As in struct engine_heads, for a head with TTLs. */
    void (*replaced)(struct field_expiry *x, const struct key *key, struct slice head,
                     const struct record *next);
    void (*free)(struct field_expiry *x);
};

/* Whether the front's shard sweeps the place, which is one of its own. */
bool sweep_leads(const struct front *f, unsigned place);

void sweep_install(struct front_group *group); /* call before creating the first front */
