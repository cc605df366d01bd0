#include "call/etcd_notes.h"

#include <stdlib.h>

#include "base/mem.h"
#include "call/place.h"
#include "group/group.h"

#define STORES_MAX 8 /* a further store replaces the least recently used one */

struct led_store {
    uint8_t object[HEAD_OBJECT_BYTES];
    uint64_t term; /* 0 on a standalone node */
    struct lease_notes notes;
};

struct led_stores {
    struct shard_leases base;
    struct led_store recent[STORES_MAX]; /* the most recently used one first */
};

static void stores_free(struct shard_leases *base)
{
    struct led_stores *all = container_of(base, struct led_stores, base);
    for (size_t i = 0; i < STORES_MAX; i++)
        buffer_free(&all->recent[i].notes.sorted);
    free(all);
}

static struct lease_notes *notes_in(struct shard *shard, const uint8_t *object, uint64_t term)
{
    if (shard->leases == NULL) {
        struct led_stores *all = mem_zalloc(sizeof(*all));
        all->base.free = stores_free;
        shard->leases = &all->base;
    }
    struct led_store *recent = container_of(shard->leases, struct led_stores, base)->recent;
    size_t i = 0;
    while (i < STORES_MAX - 1 && memcmp(recent[i].object, object, HEAD_OBJECT_BYTES) != 0)
        i++;
    struct led_store store = recent[i];
    if (memcmp(store.object, object, HEAD_OBJECT_BYTES) != 0 || store.term != term) {
        buffer_free(&store.notes.sorted);
        store = (struct led_store){.term = term};
        memcpy(store.object, object, HEAD_OBJECT_BYTES);
    }
    memmove(recent + 1, recent, i * sizeof(store));
    recent[0] = store;
    return &recent[0].notes;
}

struct lease_notes *etcd_notes_of(const struct call *c, const struct open_key *store)
{
    struct shard *shard = c->shard;
    struct group_status status = {0};
    if (c->place == NULL)
        shard = node_shard(c->node, node_shard_index(c->node, store->key->partition));
    else if (c->place->group != NULL && group_settled(c->place->group))
        group_status(c->place->group, &status);
    else
        return NULL;
    return notes_in(shard, store->collection.nodes.head.object, status.raft.term);
}
