#include "transfer/follow/names.h"

#include <sys/random.h>

#include "base/check.h"

#define OVERHEAD_BYTES 96 /* of the map and the allocator */

void names_add(struct names *n, struct slice name)
{
    static char present;
    if (n->map == NULL) {
        uint64_t seed;
        CHECK(getrandom(&seed, sizeof(seed), 0) == sizeof(seed));
        n->map = map_create(seed);
    }
    if (n->bytes >= NAMES_BYTES_MAX)
        n->has_overflowed |= !names_has(n, name);
    else if (map_put(n->map, name, &present) == NULL)
        n->bytes += name.len + OVERHEAD_BYTES;
}

void names_remove(struct names *n, struct slice name)
{
    if (n->map != NULL && map_remove(n->map, name) != NULL)
        n->bytes -= name.len + OVERHEAD_BYTES;
}

bool names_has(const struct names *n, struct slice name)
{
    return n->map != NULL && map_get(n->map, name) != NULL;
}

size_t names_count(const struct names *n)
{
    return n->map != NULL ? map_count(n->map) : 0;
}

bool names_next(const struct names *n, size_t *at, struct slice *ret_name)
{
    void *present;
    return n->map != NULL && map_next(n->map, at, ret_name, &present);
}

void names_move(struct names *n, struct names *from, size_t at)
{
    for (struct slice name; names_next(from, &at, &name);)
        names_add(n, name);
    n->has_overflowed |= from->has_overflowed;
    names_clear(from);
}

void names_clear(struct names *n)
{
    map_free(n->map);
    *n = (struct names){0};
}
