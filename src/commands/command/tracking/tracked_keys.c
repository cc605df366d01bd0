#include "command/tracking/tracked_keys.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

#define BUCKETS ((size_t)1 << 18)

void tracked_keys_init(struct tracked_keys *t)
{
    *t = (struct tracked_keys){0};
    list_init(&t->all);
    list_init(&t->cleared);
}

void tracked_keys_done(struct tracked_keys *t)
{
    list_splice_back(&t->cleared, &t->all);
    tracked_keys_sweep(t, UINT64_MAX);
    free(t->buckets);
}

bool tracked_keys_may_have(const struct tracked_keys *t, uint64_t hash)
{
    struct tracked_key **buckets = __atomic_load_n(&t->buckets, __ATOMIC_SEQ_CST);
    return buckets != NULL && __atomic_load_n(&buckets[hash % BUCKETS], __ATOMIC_SEQ_CST) != NULL;
}

struct tracked_key *tracked_keys_find(const struct tracked_keys *t, uint64_t hash,
                                      struct slice name)
{
    struct tracked_key *k = t->buckets != NULL ? t->buckets[hash % BUCKETS] : NULL;
    while (k != NULL && (k->hash != hash || !slice_equal(slice_make(k->name, k->len), name)))
        k = k->next;
    return k;
}

struct tracked_key *tracked_keys_oldest(const struct tracked_keys *t)
{
    return list_empty(&t->all) ? NULL : list_entry(list_first(&t->all), struct tracked_key, link);
}

uint64_t tracked_keys_bytes(const struct tracked_keys *t)
{
    return t->bytes + (t->buckets != NULL ? BUCKETS * sizeof(void *) : 0);
}

static uint64_t key_bytes(const struct tracked_key *k)
{
    return sizeof(*k) + k->len + k->cap * sizeof(*k->readers);
}

static void set_size(struct tracked_keys *t, uint64_t count, uint64_t bytes)
{
    __atomic_store_n(&t->count, count, __ATOMIC_RELAXED);
    __atomic_store_n(&t->bytes, bytes, __ATOMIC_RELAXED);
}

static struct tracked_key *key_create(struct tracked_keys *t, uint64_t hash, struct slice name)
{
    if (t->buckets == NULL)
        __atomic_store_n(&t->buckets, mem_zalloc(BUCKETS * sizeof(void *)), __ATOMIC_SEQ_CST);
    struct tracked_key **bucket = &t->buckets[hash % BUCKETS];
    struct tracked_key *k = mem_alloc(sizeof(*k) + name.len);
    *k = (struct tracked_key){.next = *bucket, .hash = hash, .cap = 1, .len = (uint32_t)name.len};
    k->readers = &k->first_reader;
    memcpy(k->name, name.data, name.len);
    list_node_init(&k->link);
    __atomic_store_n(bucket, k, __ATOMIC_SEQ_CST);
    set_size(t, t->count + 1, t->bytes + key_bytes(k));
    tracked_keys_sweep(t, 1); /* so cleared keys are freed as fast as new ones come */
    return k;
}

static void key_free(struct tracked_key *k)
{
    if (k->cap > 1)
        free(k->readers);
    free(k);
}

static void readers_make_room(struct tracked_keys *t, struct tracked_key *k,
                              const struct map64 *clients)
{
    uint32_t kept = 0;
    CHECK(t->readers >= k->count);
    for (uint32_t i = 0; i < k->count; i++)
        if (map64_get(clients, k->readers[i]) != NULL)
            k->readers[kept++] = k->readers[i];
    t->readers -= k->count - kept;
    k->count = kept;
    if (kept <= k->cap / 2)
        return;
    size_t bytes = k->cap * sizeof(*k->readers);
    k->readers = mem_realloc(k->cap > 1 ? k->readers : mem_dup(k->readers, bytes), 2 * bytes);
    k->cap *= 2;
    set_size(t, t->count, t->bytes + bytes);
}

bool tracked_keys_add(struct tracked_keys *t, uint64_t hash, struct slice name, uint64_t reader,
                      const struct map64 *clients)
{
    struct tracked_key *k = tracked_keys_find(t, hash, name);
    if (k == NULL)
        k = key_create(t, hash, name);
    list_remove(&k->link);
    list_push_back(&t->all, &k->link);
    for (uint32_t i = 0; i < k->count; i++)
        if (k->readers[i] == reader)
            return false;
    if (k->count == k->cap)
        readers_make_room(t, k, clients);
    k->readers[k->count++] = reader;
    t->readers++;
    return true;
}

void tracked_keys_remove(struct tracked_keys *t, struct tracked_key *k, uint32_t at)
{
    CHECK(at < k->count);
    k->readers[at] = k->readers[--k->count];
    t->readers--;
    if (k->count > 0)
        return;
    struct tracked_key **from = &t->buckets[k->hash % BUCKETS];
    while (*from != k)
        from = &(*from)->next;
    __atomic_store_n(from, k->next, __ATOMIC_RELAXED);
    CHECK(t->bytes >= key_bytes(k));
    set_size(t, t->count - 1, t->bytes - key_bytes(k));
    list_remove(&k->link);
    key_free(k);
}

void tracked_keys_clear(struct tracked_keys *t)
{
    if (t->count <= BUCKETS / 64) {
        list_foreach (node, &t->all) {
            uint64_t hash = list_entry(node, struct tracked_key, link)->hash;
            __atomic_store_n(&t->buckets[hash % BUCKETS], NULL, __ATOMIC_RELAXED);
        }
    } else {
        for (size_t i = 0; i < BUCKETS; i++)
            __atomic_store_n(&t->buckets[i], NULL, __ATOMIC_RELAXED);
    }
    list_splice_back(&t->cleared, &t->all);
    set_size(t, 0, 0);
    t->readers = 0;
}

bool tracked_keys_sweep(struct tracked_keys *t, uint64_t most)
{
    for (struct list_node *node; most > 0 && (node = list_pop_front(&t->cleared)) != NULL; most--)
        key_free(list_entry(node, struct tracked_key, link));
    return !list_empty(&t->cleared);
}
