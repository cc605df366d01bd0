#include "store/tier_keep.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/hlc.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "store/record.h"
#include "store/tier.h"

#define FORMAT     1
#define PARTITIONS (UINT16_MAX + 1u)

void tier_keep_done(struct tier_keep *k)
{
    free(k->kept);
    *k = (struct tier_keep){0};
}

/* --- purge stamps --- */

static uint64_t *kept_make(struct tier_keep *k)
{
    uint64_t *kept = __atomic_load_n(&k->kept, __ATOMIC_ACQUIRE);
    if (kept != NULL)
        return kept;
    uint64_t *made = mem_zalloc(PARTITIONS * sizeof(*made));
    if (__atomic_compare_exchange_n(&k->kept, &kept, made, false, __ATOMIC_ACQ_REL,
                                    __ATOMIC_ACQUIRE))
        return made;
    free(made); /* another thread won the race */
    return kept;
}

void tier_keep_set(struct tier_keep *k, uint16_t partition, uint64_t purge_stamp)
{
    uint64_t now = ~purge_stamp;
    if (now == 0 && __atomic_load_n(&k->kept, __ATOMIC_ACQUIRE) == NULL)
        return;
    uint64_t before = __atomic_exchange_n(&kept_make(k)[partition], now, __ATOMIC_ACQ_REL);
    if ((before == 0) != (now == 0))
        __atomic_add_fetch(&k->changes, 1, __ATOMIC_ACQ_REL);
}

uint64_t tier_keep_purge(const struct tier_keep *k, uint16_t partition)
{
    if (__atomic_load_n(&k->unread, __ATOMIC_ACQUIRE))
        return 0;
    const uint64_t *kept = __atomic_load_n(&k->kept, __ATOMIC_ACQUIRE);
    return kept == NULL ? TIER_PURGE_ALL : ~__atomic_load_n(&kept[partition], __ATOMIC_ACQUIRE);
}

/* --- the meta row --- */

bool tier_keep_changed(const struct tier_keep *k, struct buffer *out, uint64_t *ret_changes)
{
    uint64_t changes = __atomic_load_n(&k->changes, __ATOMIC_ACQUIRE);
    if (changes == __atomic_load_n(&k->stored, __ATOMIC_ACQUIRE))
        return false;
    buffer_append_u8(out, FORMAT);
    for (unsigned p = 0; p < PARTITIONS; p++) {
        if (!tier_keeps(k, (uint16_t)p))
            continue;
        bytes_put_u16(buffer_reserve(out, 2), (uint16_t)p);
        out->len += 2;
    }
    *ret_changes = changes;
    return true;
}

void tier_keep_stored(struct tier_keep *k, uint64_t changes)
{
    __atomic_store_n(&k->stored, changes, __ATOMIC_RELEASE);
}

int tier_keep_load(struct tier_keep *k, struct slice stored)
{
    if (stored.len > 0 && stored.data[0] != FORMAT)
        return ST_VERSION;
    if (stored.len > 0 && stored.len % 2 == 0)
        return ST_CORRUPT;
    for (size_t at = 1; at < stored.len; at += 2)
        tier_keep_set(k, bytes_get_u16(stored.data + at), 0);
    __atomic_store_n(&k->stored, k->changes, __ATOMIC_RELEASE);
    __atomic_store_n(&k->unread, false, __ATOMIC_RELEASE);
    return 0;
}

/* --- rows --- */

bool tier_may_forget(const struct tier_keep *k, const struct tier_policy *policy, struct slice row,
                     struct slice value)
{
    uint16_t partition;
    uint32_t generation, keyspace;
    struct slice key;
    struct record record;
    if (row_key_decode(row, &partition, &generation, &keyspace, &key) != 0 ||
        keyspace == ROW_KEYSPACE_META)
        return false;
    if (keyspace == ROW_KEYSPACE_LOST && key.len >= 4) /* dropped with the keyspace in its key */
        keyspace = bytes_get_be32(key.data);
    if (policy->keyspace_dropped != NULL && policy->keyspace_dropped(policy->ctx, keyspace))
        return true;
    if (value.len == 0 || !(value.data[0] & (RECORD_TOMBSTONE | RECORD_EXPIRES)) ||
        record_decode(value, &record) != 0)
        return false;
    uint64_t purge = tier_keep_purge(k, partition);
    if (PLANTED(quorum_expired_purged) && record.flags & RECORD_EXPIRES)
        purge = TIER_PURGE_ALL;
    if (purge == 0 || (purge != TIER_PURGE_ALL &&
                       (record.stamp > purge || record_expiry(&record) > hlc_wall_ms(purge))))
        return false;
    if (record.flags & RECORD_TOMBSTONE)
        return policy->purge_tombstones != NULL && policy->purge_tombstones(policy->ctx);
    return policy->purge_before_ms != NULL &&
           record.expire_ms < policy->purge_before_ms(policy->ctx);
}
