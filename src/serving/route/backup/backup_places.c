#include "route/backup/backup_places.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/mem.h"
#include "cluster/state/cluster_numbers.h"
#include "cluster/status/cluster_health.h"
#include "cluster/view/cluster_look.h"
#include "replica/dots.h"
#include "ring/slot.h"
#include "route/backup/serve_backup.h"
#include "route/reach.h"
#include "route/route.h"

#define HEAD_BYTES (1 + 8) /* an answer starts with outcome and node id */

void backup_places_free(struct backup_places *p)
{
    free(p->items);
    *p = (struct backup_places){0};
}

/* --- finding the participants --- */

/* How many of the N owners must take part: N-W+1, for the smallest W of the layer's keyspaces. */
static unsigned needed_of(const struct cluster_state *state, unsigned layer, unsigned owners)
{
    unsigned count, needed = 1;
    const struct cluster_keyspace *all = cluster_state_keyspaces(state, &count);
    for (unsigned i = 0; i < count; i++) {
        unsigned write = all[i].layer == layer ? cluster_numbers(state, &all[i]).write : 0;
        if (write > 0 && owners + 1 > write + needed)
            needed = owners + 1 - write;
    }
    return needed;
}

static bool is_there(const struct reach *r, uint64_t node)
{
    const struct cluster_peer *peer = cluster_view_peer(r->view, node);
    return node == r->self || (peer != NULL && peer->reach == CLUSTER_ALIVE);
}

static unsigned count_there(const struct reach *r, const struct ring_set *set)
{
    unsigned there = 0;
    for (unsigned i = 0; i < set->count; i++)
        there += is_there(r, set->list[i].node);
    return there;
}

static bool is_down(const struct reach *r, unsigned layer, unsigned place)
{
    const struct cluster_facts facts = {
        .view = r->view, .node = r->front->node, .now_us = front_now_us(r->front)};
    const struct ring_row *row = cluster_view_row(r->view, place);
    if (row == NULL || !cluster_row_led(&facts, place, row))
        return true;
    if (!cluster_state_is_quorum(r->view->state, layer))
        return !cluster_row_acks(&facts, place, row, 0);
    unsigned there = count_there(r, &row->owners);
    if (row->stage != RING_SETTLED)
        return there < row->owners.count || count_there(r, &row->other) < row->other.count;
    return there < needed_of(r->view->state, layer, row->owners.count);
}

static bool add_owners(struct backup_places *p, const struct reach *r, unsigned layer,
                       unsigned partition, char why[BACKUP_WHY_BYTES])
{
    const struct cluster_state *state = r->view->state;
    unsigned place = slot_place(layer, partition, r->front->node->partitions), there = 0;
    const struct ring_row *row = cluster_view_row(r->view, place);
    const char *keyspace = cluster_look_keyspace(r->view, layer);
    if (row == NULL || row->stage != RING_SETTLED) {
        snprintf(why, BACKUP_WHY_BYTES,
                 "TRYAGAIN partition %u of keyspace %s is moving: CLUSTER MOVES shows the "
                 "progress. " BACKUP_PARTIAL_ADVICE,
                 partition, keyspace);
        return false;
    }
    unsigned needed = needed_of(state, layer, row->owners.count);
    for (unsigned i = 0; i < row->owners.count; i++) {
        uint64_t node = row->owners.list[i].node;
        if (!is_there(r, node))
            continue;
        p->items[p->count++] = (struct backup_place){.place = (uint16_t)place,
                                                     .quorum = true,
                                                     .needed = (uint8_t)needed,
                                                     .epoch = row->epoch,
                                                     .node = node};
        there++;
    }
    if (there >= needed)
        return true;
    snprintf(why, BACKUP_WHY_BYTES,
             "TRYAGAIN keyspace %s: partition %u has %u of %u replicas available, and needs %u to "
             "have every acknowledged write. " BACKUP_PARTIAL_ADVICE,
             keyspace, partition, there, row->owners.count, needed);
    return false;
}

bool backup_places_find(struct backup_places *p, const struct reach *r, bool partial,
                        char why[BACKUP_WHY_BYTES])
{
    unsigned partitions = r->front->node->partitions;
    unsigned layers = cluster_state_layers(r->view->state);
    unsigned most = (unsigned)__builtin_popcount(layers) * partitions * RING_REPLICAS_MAX;
    bool found = true;
    backup_places_free(p);
    p->items = mem_alloc(most * sizeof(*p->items));
    for (; layers != 0; layers &= layers - 1) {
        unsigned layer = (unsigned)__builtin_ctz(layers);
        bool quorum = cluster_state_is_quorum(r->view->state, layer);
        for (unsigned n = 0; n < partitions && found; n++) {
            if (partial && is_down(r, layer, slot_place(layer, n, partitions)))
                p->left_out++;
            else if (quorum)
                found = add_owners(p, r, layer, n, why);
            else
                p->items[p->count++] = (struct backup_place){
                    .place = (uint16_t)slot_place(layer, n, partitions), .reads = true};
        }
    }
    if (found && p->count == 0)
        snprintf(why, BACKUP_WHY_BYTES,
                 "CLUSTERDOWN all partitions are down: there is nothing to back up");
    return found && p->count > 0;
}

bool backup_places_moved(const struct backup_places *p, const struct reach *r)
{
    for (unsigned i = 0; i < p->count; i++) {
        const struct backup_place *item = &p->items[i];
        const struct ring_row *row = item->quorum ? cluster_view_row(r->view, item->place) : NULL;
        if (item->quorum && (row == NULL || row->epoch != item->epoch))
            return true;
    }
    return false;
}

/* --- answers --- */

static unsigned run_end(const struct backup_places *p, unsigned first)
{
    unsigned end = first + 1;
    while (end < p->count && p->items[end].place == p->items[first].place)
        end++;
    return end;
}

/* Returns a failed item that the backup needs among one place's items [first, end), or -1. */
static int find_needed_failure(const struct backup_places *p, const struct route *r, unsigned first,
                               unsigned end)
{
    unsigned done = 0;
    int failed = -1;
    for (unsigned i = first; i < end; i++) {
        if (route_outcome(r, i) == ROUTE_DONE)
            done++;
        else if (p->items[i].reads)
            return (int)i;
        else
            failed = (int)i;
    }
    return done < p->items[first].needed ? failed : -1;
}

int backup_places_answered(struct backup_places *p, const struct route *r)
{
    unsigned kept = 0;
    for (unsigned first = 0, end; first < p->count; first = end) {
        end = run_end(p, first);
        int failed = find_needed_failure(p, r, first, end);
        if (failed >= 0)
            return failed;
    }
    for (unsigned i = 0; i < p->count; i++) {
        if (route_outcome(r, i) != ROUTE_DONE)
            continue;
        p->items[kept] = p->items[i];
        p->items[kept++].asked = i;
    }
    p->count = kept;
    return -1;
}

void backup_places_put_seen(struct buffer *out, const struct dots *seen)
{
    struct dots told = {0};
    struct dots part = *seen; /* a shallow copy that shares the actors */
    bool more = !dots_whole(seen);
    if (more && part.count == DOTS_ACTORS_MAX)
        part.count--; /* leaves a slot for the actor of BACKUP_DOT_MORE */
    dots_copy(&told, &part);
    if (more)
        dots_add(&told, BACKUP_DOT_MORE);
    dots_encode(out, &told);
    dots_free(&told);
}

static struct slice dots_of(const struct route *r, unsigned item)
{
    struct slice result = route_result(r, item);
    return result.len < HEAD_BYTES ? slice_make(NULL, 0)
                                   : slice_make(result.data + HEAD_BYTES, result.len - HEAD_BYTES);
}

/* Returns an owner in [first, end) that has seen the writes of all the others, or -1. The first
 * candidate rotates with the place. */
static int choose(const struct backup_places *p, const struct route *r, unsigned first,
                  unsigned end)
{
    struct dots all = {0};
    unsigned exact = 0; /* owners whose dots list all their writes */
    int chosen = -1;
    for (unsigned pass = 0; pass < 2; pass++)
        for (unsigned n = 0; n < end - first && chosen < 0; n++) {
            unsigned i = first + (n + p->items[first].place) % (end - first);
            struct dots own = {0};
            if (dots_decode(dots_of(r, p->items[i].asked), &own) != 0)
                continue;
            if (pass == 0) {
                dots_merge(&all, &own);
                exact += !dots_has(&own, BACKUP_DOT_MORE);
            } else {
                /* Writes that an owner's dots omit are sure to be only in its own image. */
                bool enough = exact + dots_has(&own, BACKUP_DOT_MORE) >= p->items[first].needed;
                dots_add(&own, BACKUP_DOT_MORE);
                chosen = enough && dots_cover(&own, &all) ? (int)i : -1;
            }
            dots_free(&own);
        }
    dots_free(&all);
    return chosen;
}

int backup_places_choose(struct backup_places *p, const struct route *r)
{
    for (unsigned first = 0, end; first < p->count; first = end) {
        end = run_end(p, first);
        if (!p->items[first].quorum) {
            struct slice result = route_result(r, p->items[first].asked);
            p->items[first].node = result.len >= HEAD_BYTES ? bytes_get_u64(result.data + 1) : 0;
            continue;
        }
        int chosen = choose(p, r, first, end);
        if (chosen < 0)
            return (int)first;
        p->items[chosen].reads = true;
    }
    return -1;
}
