#include "base/lookup.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

#define PART_SLOTS_MIN 4

/* A table with linear probing. A removed item leaves the tombstone GONE, so that readers keep
 * probing. An array that fills up with tombstones is replaced. */
struct lookup_slot {
    uint64_t hash; /* written before the item */
    void *item;    /* NULL: never used */
};

struct lookup_part {
    struct lookup_waste_link waste;
    size_t mask, used, live; /* `used` includes tombstones; readers may access only `mask` */
    struct lookup_slot slots[];
};

static char gone;
#define GONE ((void *)&gone)

void lookup_waste_add(struct lookup_waste *waste, struct lookup_waste_link *link)
{
    if (!waste->shared) {
        free(link);
        return;
    }
    link->next = waste->first;
    waste->first = link;
    waste->count++;
}

void lookup_waste_free(struct lookup_waste *waste)
{
    while (waste->first != NULL) {
        struct lookup_waste_link *link = waste->first;
        waste->first = link->next;
        free(link);
    }
    waste->count = 0;
}

static unsigned part_of(uint64_t hash)
{
    return (unsigned)(hash >> 56) % LOOKUP_PARTS;
}

static struct lookup_part *part_make(size_t slots)
{
    struct lookup_part *part = mem_zalloc(sizeof(*part) + slots * sizeof(part->slots[0]));
    part->mask = slots - 1;
    return part;
}

void lookup_free(struct lookup *l)
{
    for (unsigned i = 0; i < LOOKUP_PARTS; i++)
        free(l->parts[i]);
    *l = (struct lookup){0};
}

void *lookup_find(const struct lookup *l, uint64_t hash, lookup_same_fn *same, const void *key)
{
    const struct lookup_part *part = __atomic_load_n(&l->parts[part_of(hash)], __ATOMIC_ACQUIRE);
    if (part == NULL)
        return NULL;
    for (size_t i = hash & part->mask;; i = (i + 1) & part->mask) {
        void *item = __atomic_load_n(&part->slots[i].item, __ATOMIC_ACQUIRE);
        if (item == NULL)
            return NULL;
        if (item != GONE && __atomic_load_n(&part->slots[i].hash, __ATOMIC_RELAXED) == hash &&
            same(item, key))
            return item;
    }
}

/* *at has the part in its upper 32 bits, and the slot in the lower 32. */
void *lookup_next(const struct lookup *l, size_t *at)
{
    for (size_t p = *at >> 32; p < LOOKUP_PARTS; p++, *at = p << 32) {
        const struct lookup_part *part = __atomic_load_n(&l->parts[p], __ATOMIC_ACQUIRE);
        for (size_t i = *at & UINT32_MAX; part != NULL && i <= part->mask; i++) {
            void *item = __atomic_load_n(&part->slots[i].item, __ATOMIC_ACQUIRE);
            if (item == NULL || item == GONE)
                continue;
            *at = p << 32 | (i + 1);
            return item;
        }
    }
    return NULL;
}

static void slot_fill(struct lookup_slot *slot, uint64_t hash, void *item)
{
    __atomic_store_n(&slot->hash, hash, __ATOMIC_RELAXED);
    __atomic_store_n(&slot->item, item, __ATOMIC_RELEASE);
}

/* Returns a rehashed copy that is at most half full. */
static struct lookup_part *part_renew(const struct lookup_part *old)
{
    size_t slots = PART_SLOTS_MIN;
    while (old != NULL && slots < (old->live + 1) * 2)
        slots *= 2;
    struct lookup_part *part = part_make(slots);
    for (size_t i = 0; old != NULL && i <= old->mask; i++) {
        const struct lookup_slot *slot = &old->slots[i];
        if (slot->item == NULL || slot->item == GONE)
            continue;
        size_t to = slot->hash & part->mask;
        while (part->slots[to].item != NULL)
            to = (to + 1) & part->mask;
        part->slots[to] = *slot;
        part->used++;
        part->live++;
    }
    return part;
}

void lookup_add(struct lookup *l, uint64_t hash, void *item, struct lookup_waste *waste)
{
    struct lookup_part **place = &l->parts[part_of(hash)], *part = *place;
    if (part == NULL || (part->used + 1) * 4 > (part->mask + 1) * 3) {
        struct lookup_part *fresh = part_renew(part);
        __atomic_store_n(place, fresh, __ATOMIC_RELEASE);
        if (part != NULL)
            lookup_waste_add(waste, &part->waste);
        part = fresh;
    }
    size_t i = hash & part->mask;
    while (part->slots[i].item != NULL && part->slots[i].item != GONE)
        i = (i + 1) & part->mask;
    part->used += part->slots[i].item == NULL;
    part->live++;
    slot_fill(&part->slots[i], hash, item);
    __atomic_store_n(&l->count, l->count + 1, __ATOMIC_RELEASE);
}

void lookup_remove(struct lookup *l, uint64_t hash, const void *item, struct lookup_waste *waste)
{
    struct lookup_part **place = &l->parts[part_of(hash)], *part = *place;
    CHECK(part != NULL);
    size_t i = hash & part->mask;
    while (part->slots[i].item != item) {
        CHECK(part->slots[i].item != NULL);
        i = (i + 1) & part->mask;
    }
    part->live--;
    __atomic_store_n(&l->count, l->count - 1, __ATOMIC_RELEASE);
    if (part->live == 0) { /* free an empty part, so that the index shrinks */
        __atomic_store_n(place, NULL, __ATOMIC_RELEASE);
        lookup_waste_add(waste, &part->waste);
        return;
    }
    __atomic_store_n(&part->slots[i].item, GONE, __ATOMIC_RELEASE);
    if (part->live * 8 > part->mask + 1 || part->mask + 1 == PART_SLOTS_MIN)
        return;
    __atomic_store_n(place, part_renew(part), __ATOMIC_RELEASE);
    lookup_waste_add(waste, &part->waste);
}
