#include "cluster/view/cluster_look.h"

#include <ctype.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "ring/slot.h"

/* --- names --- */

const char *cluster_look_id(uint64_t node, char to[CLUSTER_ID_BYTES])
{
    snprintf(to, CLUSTER_ID_BYTES, "%040" PRIx64, node);
    return to;
}

const struct ring_member *cluster_look_self(const struct cluster_view *view)
{
    return ring_map_member(cluster_state_map(view->state), view->self);
}

const char *cluster_look_name(const struct cluster_view *view, uint64_t node)
{
    const struct cluster_member *m = cluster_state_member(view->state, node);
    return m == NULL ? "?" : m->name;
}

/* Natural order: runs of digits compare by numeric value. */
static int compare_names(const char *a, const char *b)
{
    while (*a != '\0' && *b != '\0') {
        bool numbers = isdigit((unsigned char)*a) && isdigit((unsigned char)*b);
        size_t x = numbers ? strspn(a, "0") : 0, y = numbers ? strspn(b, "0") : 0;
        size_t m = numbers ? strspn(a + x, "0123456789") : 1;
        size_t n = numbers ? strspn(b + y, "0123456789") : 1;
        int order = m != n ? (m < n ? -1 : 1) : memcmp(a + x, b + y, m);
        if (order != 0)
            return order;
        a += x + m;
        b += y + n;
    }
    return (*a != '\0') - (*b != '\0');
}

struct named {
    const struct ring_member *member;
    const char *name;
};

static int compare_named(const void *left, const void *right)
{
    const struct named *a = left, *b = right;
    int order = compare_names(a->name, b->name);
    return order != 0 ? order : strcmp(a->name, b->name); /* breaks ties such as "n01" and "n1" */
}

const struct ring_member **cluster_look_sorted(const struct cluster_state *state,
                                               unsigned *ret_count)
{
    const struct ring_member *members = ring_map_members(cluster_state_map(state), ret_count);
    unsigned count = *ret_count;
    const struct ring_member **sorted = mem_alloc((count + 1) * sizeof(*sorted));
    MEM_AUTO struct named *all = mem_alloc((count + 1) * sizeof(*all));
    for (unsigned i = 0; i < count; i++)
        all[i] = (struct named){&members[i], cluster_state_member(state, members[i].id)->name};
    qsort(all, count, sizeof(*all), compare_named);
    for (unsigned i = 0; i < count; i++)
        sorted[i] = all[i].member;
    return sorted;
}

const char *cluster_look_host(const struct cluster_view *view, const struct ring_member *m)
{
    const struct cluster_peer *peer = cluster_view_peer(view, m->id);
    const struct ring_member *self = cluster_look_self(view);
    bool here = self != NULL && strcmp(m->host, self->host) == 0;
    return here && peer != NULL && peer->clients_here ? "127.0.0.1" : m->host;
}

const char *cluster_look_endpoint(const struct cluster_view *view, const struct ring_member *m,
                                  enum config_endpoint endpoint)
{
    const char *name = cluster_hostname(&view->hostnames, m->id);
    if (endpoint == ENDPOINT_UNKNOWN)
        return NULL;
    return endpoint == ENDPOINT_HOSTNAME && name[0] != '\0' ? name : cluster_look_host(view, m);
}

const char *cluster_look_state(unsigned ring_state)
{
    static const char *const names[] = {[0] = "unknown",
                                        [RING_JOINING] = "joining",
                                        [RING_ACTIVE] = "active",
                                        [RING_LEAVING] = "leaving",
                                        [RING_REMOVING] = "removing"};
    return names[ring_state <= RING_REMOVING ? ring_state : 0];
}

const char *cluster_look_reach(const struct cluster_view *view, uint64_t node)
{
    static const char *const names[] = {
        [CLUSTER_UNKNOWN] = "unknown", [CLUSTER_ALIVE] = "alive", [CLUSTER_SUSPECT] = "suspect",
        [CLUSTER_DEAD] = "dead",       [CLUSTER_LEFT] = "left",
    };
    return names[cluster_look_how(view, node)];
}

const char *cluster_look_reach_phrase(const struct cluster_view *view, uint64_t node)
{
    static const char *const phrases[] = {
        [CLUSTER_UNKNOWN] = "is in an unknown state",
        [CLUSTER_ALIVE] = "is alive",
        [CLUSTER_SUSPECT] = "is suspect",
        [CLUSTER_DEAD] = "is dead",
        [CLUSTER_LEFT] = "has shut down (left)",
    };
    enum cluster_reach how = cluster_look_how(view, node);
    return how == CLUSTER_ALIVE && cluster_view_unwritable(view, node) ? "can't write"
                                                                       : phrases[how];
}

const char *cluster_look_stage(unsigned ring_stage)
{
    static const char *const names[] = {
        [RING_SETTLED] = "settled",       [RING_LEARN] = "learn",       [RING_JOINT] = "joint",
        [RING_WRITE_BOTH] = "write both", [RING_READ_NEW] = "read new", [RING_CLEANUP] = "cleanup",
        [RING_REBUILD] = "rebuild",
    };
    return names[ring_stage <= RING_REBUILD ? ring_stage : 0];
}

/* --- reachability --- */

const char *cluster_look_awaited(const struct cluster_view *view)
{
    return view->waits[0] != '\0' ? view->waits : view->trouble;
}

enum cluster_reach cluster_look_how(const struct cluster_view *view, uint64_t node)
{
    if (node == view->self)
        return CLUSTER_ALIVE;
    const struct cluster_peer *peer = cluster_view_peer(view, node);
    return peer == NULL || peer->reach > CLUSTER_LEFT ? CLUSTER_UNKNOWN : peer->reach;
}

bool cluster_look_live(const struct cluster_view *view, uint64_t node)
{
    const struct ring_member *m = ring_map_member(cluster_state_map(view->state), node);
    return cluster_look_how(view, node) == CLUSTER_ALIVE &&
           (m == NULL || m->state != RING_REMOVING);
}

static bool is_dead(const void *ctx, uint64_t node)
{
    const struct cluster_view *view = ctx;
    enum cluster_reach how = cluster_look_how(view, node);
    return how != CLUSTER_ALIVE && how != CLUSTER_SUSPECT &&
           cluster_state_member(view->state, node) != NULL;
}

static bool takes_nothing(const void *view, uint64_t node)
{
    return is_dead(view, node) || cluster_view_unwritable(view, node);
}

struct ring_dead cluster_look_dead(const struct cluster_view *view)
{
    return (struct ring_dead){.is = is_dead, .ctx = view, .takes_nothing = takes_nothing};
}

bool cluster_look_told(const struct cluster_view *view)
{
    uint64_t epoch;
    const struct ring_set *voters = cluster_state_voters(view->state, &epoch);
    unsigned heard = 0;
    for (unsigned i = 0; i < voters->count; i++) {
        uint64_t node = voters->list[i].node;
        const struct cluster_peer *peer = cluster_view_peer(view, node);
        enum cluster_reach how = cluster_look_how(view, node);
        heard += (how == CLUSTER_ALIVE || how == CLUSTER_SUSPECT) &&
                 (peer == NULL || !peer->unlinked); /* the cluster log needs a link */
    }
    return voters->count == 0 || 2 * heard > voters->count;
}

unsigned cluster_look_owners(const struct cluster_view *view, unsigned layer)
{
    unsigned partitions = ring_map_partitions(cluster_state_map(view->state)), least = UINT_MAX;
    for (unsigned i = 0; i < partitions; i++) {
        const struct ring_row *row = cluster_view_row(view, slot_place(layer, i, partitions));
        if (row == NULL)
            return 0;
        unsigned count = row->owners.count;
        if (row->stage != RING_SETTLED && row->other.count < count)
            count = row->other.count;
        least = count < least ? count : least;
    }
    return least == UINT_MAX ? 0 : least;
}

const char *cluster_look_keyspace(const struct cluster_view *view, unsigned layer)
{
    unsigned count;
    const struct cluster_keyspace *list = cluster_state_keyspaces(view->state, &count);
    for (unsigned i = 0; i < count; i++) {
        if (list[i].layer == layer)
            return list[i].name;
    }
    return "?";
}

unsigned cluster_look_wanted(const struct cluster_view *view, unsigned at)
{
    unsigned count, eligible = 0;
    const struct ring_map *map = cluster_state_map(view->state);
    const struct ring_member *members = ring_map_members(map, &count);
    const struct ring_layer *layer = ring_map_layer(map, at);
    for (unsigned i = 0; i < count; i++)
        eligible += ring_member_eligible(&members[i]);
    if (layer == NULL)
        return 0;
    return layer->replicas < eligible ? layer->replicas : eligible;
}
