/* Which partitions have damaged rows in the cold tier. The tier finds them (rocks/rocks_heal.h),
 * and the shards have their replicas rebuilt (cluster/driver/cluster_heal.h).
 *
 * All fields are atomic. Nothing is stored: after a restart the damage is found again, and a
 * partition may be rebuilt a second time. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define TIER_DAMAGE_CURRENT UINT32_MAX /* the shard replaces it by its generation + 1 */

struct tier_damage_part {
    uint32_t below; /* earlier generations are damaged. The shard sets 0 once it has reached it */
    /* Generation + 1 of the rows that the tier is to read through, and of those that it could. */
    uint32_t check, sound;
};

struct tier_damage {
    bool member;          /* of a cluster; nothing heals on a standalone node */
    bool used;            /* some partition was damaged or checked since the start */
    bool failing;         /* damage keeps coming */
    uint64_t unused_blob; /* a damaged file that stays, but has no rows; its reader sets 0 */
    struct tier_damage_part parts[UINT16_MAX];
};

#define DAMAGE_GET(field)        __atomic_load_n(&(field), __ATOMIC_SEQ_CST)
#define DAMAGE_SET(field, value) __atomic_store_n(&(field), value, __ATOMIC_SEQ_CST)

static inline bool tier_damage_heals(const struct tier_damage *d)
{
    return d && DAMAGE_GET(d->member);
}

/* That generation of the partition, or an earlier one, is damaged. */
static inline void tier_damage_mark(struct tier_damage *d, unsigned partition, uint32_t generation)
{
    uint32_t *below = &d->parts[partition].below, was = 0;
    uint32_t now = generation + (generation != TIER_DAMAGE_CURRENT);
    while (was < now && !__sync_bool_compare_and_swap(below, was, now))
        was = DAMAGE_GET(*below);
    DAMAGE_SET(d->used, true);
}
