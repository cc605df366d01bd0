#include "grpc/ranges.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/mem.h"

void ranges_init(struct ranges *r, uint64_t seed)
{
    *r = (struct ranges){
        .keys = map_create(seed), .prefixes = map_create(seed), .named_others = map_create(seed)};
    list_init(&r->others);
}

void ranges_free(struct ranges *r)
{
    CHECK(map_count(r->keys) + map_count(r->prefixes) + map_count(r->named_others) == 0);
    map_free(r->keys);
    map_free(r->prefixes);
    map_free(r->named_others);
}

static bool is_unbounded(struct slice end)
{
    return end.len == 1 && end.data[0] == 0;
}

static bool is_prefix(struct slice key, struct slice end)
{
    return key.len > 0 && key.len == end.len && key.len <= RANGES_PREFIX_BYTES_MAX &&
           memcmp(key.data, end.data, key.len - 1) == 0 &&
           end.data[end.len - 1] == key.data[key.len - 1] + 1;
}

/* range->bytes holds: key | end | u32 length of the key. */
static struct range *range_create(struct ranges *r, struct slice key, struct slice end)
{
    size_t len = key.len + end.len;
    struct range *range = mem_zalloc(sizeof(*range) + len + 4);
    memcpy(range->bytes, key.data, key.len);
    memcpy(range->bytes + key.len, end.data, end.len);
    bytes_put_u32(range->bytes + len, (uint32_t)key.len);
    range->key = slice_make(range->bytes, key.len);
    range->end = slice_make(range->bytes + key.len, end.len);
    range->map = end.len == 0 ? r->keys : is_prefix(key, end) ? r->prefixes : r->named_others;
    range->name = range->map == r->named_others ? slice_make(range->bytes, len + 4) : range->key;
    list_init(&range->idle);
    list_node_init(&range->link);
    return range;
}

struct range *ranges_ref(struct ranges *r, struct slice key, struct slice end)
{
    struct range *range = range_create(r, key, end), *known = map_get(range->map, range->name);
    if (known != NULL) {
        free(range);
        known->refs++;
        return known;
    }
    range->refs = 1;
    map_put(range->map, range->name, range);
    if (range->map == r->prefixes)
        r->lengths[key.len]++;
    else if (range->map == r->named_others)
        list_push_back(&r->others, &range->link);
    return range;
}

void ranges_unref(struct ranges *r, struct range *range)
{
    if (--range->refs > 0)
        return;
    CHECK(list_empty(&range->idle));
    if (range->map == r->prefixes)
        r->lengths[range->key.len]--;
    map_remove(range->map, range->name);
    list_remove(&range->link);
    free(range);
}

bool ranges_is_empty(struct slice key, struct slice end)
{
    return end.len > 0 && !is_unbounded(end) && slice_compare(key, end) >= 0;
}

bool ranges_has(const struct range *range, struct slice key)
{
    if (range->end.len == 0)
        return slice_equal(key, range->key);
    return slice_compare(key, range->key) >= 0 &&
           (is_unbounded(range->end) || slice_compare(key, range->end) < 0);
}

void ranges_find(const struct ranges *r, struct slice key,
                 void (*found)(struct range *range, int64_t revision), int64_t revision)
{
    struct range *range = map_get(r->keys, key);
    if (range != NULL)
        found(range, revision);
    for (size_t len = 1; len <= key.len && len <= RANGES_PREFIX_BYTES_MAX; len++)
        if (r->lengths[len] > 0 &&
            (range = map_get(r->prefixes, slice_make(key.data, len))) != NULL)
            found(range, revision);
    list_foreach (node, &r->others) {
        range = list_entry(node, struct range, link);
        if (ranges_has(range, key))
            found(range, revision);
    }
}
