#include "cluster/view/cluster_hostnames.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

/* Returns the node's index, or its insertion point. */
static unsigned place_of(const struct cluster_hostnames *names, uint64_t node)
{
    unsigned low = 0, high = names->count;
    while (low < high) {
        unsigned middle = (low + high) / 2;
        if (names->list[middle].node < node)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static bool is_at(const struct cluster_hostnames *names, unsigned place, uint64_t node)
{
    return place < names->count && names->list[place].node == node;
}

const char *cluster_hostname(const struct cluster_hostnames *names, uint64_t node)
{
    unsigned place = place_of(names, node);
    return is_at(names, place, node) ? names->list[place].name : "";
}

/* Allows underscores, because container names have them. */
static bool name_ok(struct slice name)
{
    for (size_t i = 0; i < name.len; i++)
        if (!isalnum(name.data[i]) && memchr("-._", name.data[i], 3) == NULL)
            return false;
    return name.len <= RING_HOST_BYTES_MAX;
}

bool cluster_hostname_set(struct cluster_hostnames *names, uint64_t node, struct slice name)
{
    unsigned place = place_of(names, node);
    bool known = is_at(names, place, node);
    if (!name_ok(name) || (!known && names->count == RING_MEMBERS_MAX) ||
        slice_equal(slice_str(known ? names->list[place].name : ""), name))
        return false;
    if (!known) {
        names->list = mem_realloc(names->list, (names->count + 1) * sizeof(*names->list));
        memmove(names->list + place + 1, names->list + place,
                (names->count - place) * sizeof(*names->list));
        names->count++;
    }
    struct cluster_hostname *h = &names->list[place];
    *h = (struct cluster_hostname){.node = node};
    if (name.len > 0)
        memcpy(h->name, name.data, name.len);
    return true;
}

struct cluster_hostnames cluster_hostnames_copy(const struct cluster_hostnames *names)
{
    struct cluster_hostnames copy = {
        .count = names->count, .heard = names->heard, .told = names->told};
    if (names->count > 0) {
        copy.list = mem_alloc(names->count * sizeof(*copy.list));
        memcpy(copy.list, names->list, names->count * sizeof(*copy.list));
    }
    return copy;
}

void cluster_hostnames_free(struct cluster_hostnames *names)
{
    free(names->list);
    *names = (struct cluster_hostnames){0};
}
