#include "types/sample.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/map.h"
#include "types/hash_ttl.h"

uint64_t sample_begin(struct sample *s, struct collection *c, uint64_t count, bool distinct)
{
    uint64_t all = hash_ttl_live_count(c);
    if (all == 0 || (distinct && count > all))
        count = all;
    *s = (struct sample){.collection = c, .left = count, .distinct = distinct};
    return count;
}

void sample_free(struct sample *s)
{
    buffer_free(&s->ranks);
    map64_free(s->moved);
}

static uint64_t rank_at(const struct sample *s, uint64_t position)
{
    void *moved = s->moved != NULL ? map64_get(s->moved, position) : NULL;
    return moved != NULL ? (uintptr_t)moved - 1 : position;
}

static uint64_t draw(struct sample *s)
{
    struct tree_rows *rows = s->collection->nodes.rows;
    uint64_t undrawn = collection_count(s->collection) - s->ranks.len / sizeof(uint64_t);
    uint64_t position = rows->ops->random(rows) % undrawn, rank = rank_at(s, position);
    s->left--;
    if (!s->distinct)
        return rank;
    buffer_append(&s->ranks, &rank, sizeof(rank));
    if (s->left > 0 || hash_ttl_is_due(&s->collection->nodes)) {
        if (s->moved == NULL)
            s->moved = map64_create(0);
        map64_put(s->moved, position, (void *)(uintptr_t)(rank_at(s, undrawn - 1) + 1));
    }
    return rank;
}

bool sample_next(struct sample *s, struct element *ret_element)
{
    struct nodes *n = &s->collection->nodes;
    while (s->left > 0 && !n->rows->stopped) {
        if (!collection_at(s->collection, draw(s), ret_element))
            continue;
        if (!head_has_ttls(&n->head) || !hash_ttl_has_expired(n, ret_element->member))
            return true;
        if (++s->left + s->ranks.len / sizeof(uint64_t) > collection_count(s->collection) &&
            s->distinct)
            return nodes_corrupt(n, 0); /* more fields have expired than were counted */
    }
    return false;
}

static int descending(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x < y) - (x > y);
}

void sample_remove(struct sample *s)
{
    uint64_t *ranks = (uint64_t *)(void *)s->ranks.data;
    size_t count = s->ranks.len / sizeof(*ranks);
    CHECK(s->distinct);
    if (count == 0 || s->collection->nodes.rows->stopped)
        return;
    qsort(ranks, count, sizeof(*ranks), descending);
    for (size_t i = 0; i < count; i++)
        collection_remove(s->collection, ranks[i], 1);
    s->left = 0;
    buffer_clear(&s->ranks);
}
