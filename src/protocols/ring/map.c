#include "ring/map.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "ring/map_private.h"
#include "ring/slot.h"

struct ring_map *ring_map_create(unsigned partitions)
{
    CHECK(slot_partitions_valid(partitions));
    struct ring_map *map = mem_zalloc(sizeof(*map));
    map->partitions = partitions;
    return map;
}

void ring_map_free(struct ring_map *map)
{
    if (map == NULL)
        return;
    for (unsigned i = 0; i < map->layer_count; i++)
        free(map->rows[i]);
    free(map->members);
    free(map->removed);
    free(map);
}

/* --- looking --- */

uint64_t ring_map_epoch(const struct ring_map *map)
{
    return map->epoch;
}

unsigned ring_map_partitions(const struct ring_map *map)
{
    return map->partitions;
}

const struct ring_member *ring_map_members(const struct ring_map *map, unsigned *ret_count)
{
    *ret_count = map->member_count;
    return map->members;
}

/* Where the member is, or would be. */
static unsigned member_place(const struct ring_map *map, uint64_t id)
{
    unsigned low = 0, high = map->member_count;
    while (low < high) {
        unsigned middle = (low + high) / 2;
        if (map->members[middle].id < id)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

const struct ring_member *ring_map_member(const struct ring_map *map, uint64_t id)
{
    unsigned at = member_place(map, id);
    return at < map->member_count && map->members[at].id == id ? &map->members[at] : NULL;
}

unsigned ring_map_removed_count(const struct ring_map *map)
{
    return map->removed_count;
}

bool ring_map_removed(const struct ring_map *map, uint64_t id)
{
    for (unsigned i = 0; i < map->removed_count; i++) {
        if (map->removed[i].id == id)
            return true;
    }
    return false;
}

unsigned ring_map_layers(const struct ring_map *map)
{
    return map->layer_count;
}

const struct ring_layer *ring_map_layer(const struct ring_map *map, unsigned layer)
{
    return layer < map->layer_count ? &map->layers[layer] : NULL;
}

static struct ring_row *find_row(const struct ring_map *map, unsigned layer, unsigned partition)
{
    if (layer >= map->layer_count || partition >= map->partitions)
        return NULL;
    return &map->rows[layer][partition];
}

const struct ring_row *ring_map_row(const struct ring_map *map, unsigned layer, unsigned partition)
{
    return find_row(map, layer, partition);
}

uint64_t ring_set_replica(const struct ring_set *set, uint64_t node)
{
    for (unsigned i = 0; i < set->count; i++) {
        if (set->list[i].node == node)
            return set->list[i].id;
    }
    return 0;
}

bool ring_set_has_node(const struct ring_set *set, uint64_t node)
{
    for (unsigned i = 0; i < set->count; i++) {
        if (set->list[i].node == node)
            return true;
    }
    return false;
}

/* --- what makes sense --- */

bool ring_member_valid(const struct ring_member *m)
{
    return m->id != 0 && m->weight <= RING_WEIGHT_MAX && m->state >= RING_JOINING &&
           m->state <= RING_REMOVING && memchr(m->zone, 0, sizeof(m->zone)) != NULL &&
           memchr(m->host, 0, sizeof(m->host)) != NULL;
}

bool ring_layer_valid(uint8_t mode, unsigned replicas)
{
    return (mode == RING_STRONG || mode == RING_QUORUM) && replicas >= 1 &&
           replicas <= RING_REPLICAS_MAX;
}

bool ring_set_valid(const struct ring_map *map, const struct ring_set *set)
{
    if (set->count == 0 || set->count > RING_REPLICAS_MAX)
        return false;
    for (unsigned i = 0; i < set->count; i++) {
        if (set->list[i].id == 0 || ring_map_member(map, set->list[i].node) == NULL)
            return false;
        for (unsigned j = 0; j < i; j++) {
            if (set->list[i].id == set->list[j].id || set->list[i].node == set->list[j].node)
                return false;
        }
    }
    return true;
}

bool ring_sets_agree(const struct ring_set *a, const struct ring_set *b)
{
    for (unsigned i = 0; i < a->count; i++) {
        for (unsigned j = 0; j < b->count; j++) {
            if (a->list[i].id == b->list[j].id && a->list[i].node != b->list[j].node)
                return false;
        }
    }
    return true;
}

static bool sets_same(const struct ring_set *a, const struct ring_set *b)
{
    unsigned same = 0;
    for (unsigned i = 0; i < a->count; i++) {
        for (unsigned j = 0; j < b->count; j++)
            same += a->list[i].id == b->list[j].id;
    }
    return same == a->count && same == b->count;
}

static bool rebuild_valid(const struct ring_map *map, const struct ring_row *row)
{
    if (row->first || !ring_set_valid(map, &row->owners) || !ring_set_valid(map, &row->other) ||
        row->other.count != row->owners.count || row->survey.best > row->owners.count ||
        row->survey.reported >> row->owners.count != 0)
        return false;
    for (unsigned i = 0; i < row->owners.count; i++) {
        if (row->other.list[i].node != row->owners.list[i].node ||
            row->other.list[i].id >= row->owners.list[i].id)
            return false;
    }
    return true;
}

bool ring_row_valid(const struct ring_map *map, uint8_t mode, const struct ring_row *row)
{
    if (row->stage == RING_REBUILD)
        return mode == RING_STRONG && rebuild_valid(map, row);
    if (row->owners.count == 0) /* of a layer that was cleared */
        return row->stage == RING_SETTLED && row->other.count == 0 && !row->first;
    if (!ring_stage_valid(mode, row->stage) || !ring_set_valid(map, &row->owners))
        return false;
    if (row->stage == RING_SETTLED)
        return row->other.count == 0;
    if (row->first && row->stage != RING_LEARN && row->stage != RING_WRITE_BOTH)
        return false;
    return ring_set_valid(map, &row->other) && ring_sets_agree(&row->owners, &row->other) &&
           !sets_same(&row->owners, &row->other);
}

/* The stages of a move, in their order, from SETTLED to SETTLED. */
#define STAGES 5
static const uint8_t paths[2][STAGES] = {
    {RING_SETTLED, RING_LEARN, RING_JOINT, RING_CLEANUP, RING_SETTLED},
    {RING_SETTLED, RING_WRITE_BOTH, RING_READ_NEW, RING_CLEANUP, RING_SETTLED},
};

static const uint8_t *path_of(uint8_t mode)
{
    return paths[mode == RING_QUORUM];
}

bool ring_stage_valid(uint8_t mode, uint8_t stage)
{
    return memchr(path_of(mode), stage, STAGES) != NULL;
}

/* --- changing --- */

void ring_map_begin(struct ring_map *map)
{
    CHECK(map->epoch < RING_EPOCH_MAX);
    map->epoch++;
}

void ring_map_jump(struct ring_map *map, uint64_t epochs)
{
    CHECK(map->epoch <= RING_EPOCH_MAX - epochs);
    map->epoch += epochs;
    for (unsigned layer = 0; layer < ring_map_layers(map); layer++)
        for (unsigned i = 0; i < map->partitions; i++)
            if (map->layers[layer].mode == RING_STRONG && map->rows[layer][i].owners.count > 0)
                map->rows[layer][i].epoch = map->epoch;
}

void ring_map_insert_member(struct ring_map *map, const struct ring_member *m)
{
    unsigned at = member_place(map, m->id);
    if (at == map->member_count || map->members[at].id != m->id) {
        CHECK(map->member_count < RING_MEMBERS_MAX);
        map->members = mem_realloc(map->members, (map->member_count + 1) * sizeof(*map->members));
        memmove(&map->members[at + 1], &map->members[at],
                (map->member_count++ - at) * sizeof(*map->members));
    }
    map->members[at] = *m;
}

static bool delete_member(struct ring_map *map, uint64_t id)
{
    unsigned at = member_place(map, id);
    if (at == map->member_count || map->members[at].id != id)
        return false;
    struct ring_member *place = &map->members[at];
    memmove(place, place + 1, (--map->member_count - at) * sizeof(*place));
    return true;
}

void ring_map_remember_removed(struct ring_map *map, struct ring_removed removed)
{
    if (map->removed_count == RING_REMOVED_MAX) {
        map->forgotten = map->removed[0].epoch;
        memmove(map->removed, map->removed + 1, --map->removed_count * sizeof(map->removed[0]));
    }
    map->removed = mem_realloc(map->removed, (map->removed_count + 1) * sizeof(*map->removed));
    map->removed[map->removed_count++] = removed;
}

void ring_map_make_layer(struct ring_map *map, struct ring_layer layer)
{
    CHECK(map->layer_count < RING_LAYERS_MAX);
    map->rows[map->layer_count] = mem_zalloc(map->partitions * sizeof(struct ring_row));
    map->layers[map->layer_count++] = layer;
}

int ring_map_put_member(struct ring_map *map, const struct ring_member *member)
{
    if (!ring_member_valid(member))
        return ST_INVALID;
    if (ring_map_removed(map, member->id))
        return ST_DENIED;
    if (ring_map_member(map, member->id) == NULL && map->member_count == RING_MEMBERS_MAX)
        return ST_LIMIT;
    struct ring_member stamped = *member;
    stamped.epoch = map->epoch;
    ring_map_insert_member(map, &stamped);
    return 0;
}

int ring_map_remove_member(struct ring_map *map, uint64_t id)
{
    if (ring_map_member(map, id) == NULL)
        return ST_NOTFOUND;
    for (unsigned layer = 0; layer < map->layer_count; layer++) {
        for (unsigned i = 0; i < map->partitions; i++) {
            const struct ring_row *row = &map->rows[layer][i];
            if (ring_set_has_node(&row->owners, id) || ring_set_has_node(&row->other, id))
                return ST_AGAIN;
        }
    }
    delete_member(map, id);
    ring_map_remember_removed(map, (struct ring_removed){.id = id, .epoch = map->epoch});
    return 0;
}

int ring_map_add_layer(struct ring_map *map, uint8_t mode, unsigned replicas, unsigned *ret_layer)
{
    if (!ring_layer_valid(mode, replicas))
        return ST_INVALID;
    if (map->layer_count == slot_layers(map->partitions, RING_LAYERS_MAX))
        return ST_LIMIT;
    *ret_layer = map->layer_count;
    ring_map_make_layer(
        map, (struct ring_layer){.epoch = map->epoch, .mode = mode, .replicas = (uint8_t)replicas});
    return 0;
}

int ring_map_set_replicas(struct ring_map *map, unsigned layer, unsigned replicas)
{
    if (layer >= map->layer_count)
        return ST_NOTFOUND;
    if (!ring_layer_valid(map->layers[layer].mode, replicas))
        return ST_INVALID;
    map->layers[layer].replicas = (uint8_t)replicas;
    map->layers[layer].epoch = map->epoch;
    return 0;
}

/* The id of the replica that the node has; 0: none. */
static uint64_t replica_at(const struct ring_row *row, uint64_t node)
{
    for (unsigned i = 0; i < row->owners.count; i++)
        if (row->owners.list[i].node == node)
            return row->owners.list[i].id;
    for (unsigned i = 0; i < row->other.count; i++)
        if (row->other.list[i].node == node)
            return row->other.list[i].id;
    return 0;
}

int ring_map_alone(struct ring_map *map, uint64_t node, uint64_t self, uint64_t replicas)
{
    const struct ring_member *found = ring_map_member(map, node);
    if (found == NULL)
        return ST_NOTFOUND;
    struct ring_member member = *found;
    member.id = self;
    member.epoch = map->epoch;
    member.state = RING_ACTIVE;
    member.client_port = member.peer_port = 0;
    if (member.weight == 0)
        member.weight = RING_WEIGHT_ONE;
    map->member_count = 0;
    ring_map_insert_member(map, &member);
    for (unsigned layer = 0; layer < map->layer_count; layer++) {
        for (unsigned i = 0; i < map->partitions; i++) {
            struct ring_row *row = &map->rows[layer][i];
            uint64_t id = replicas + slot_place(layer, i, map->partitions);
            uint64_t own = replica_at(row, node);
            if (map->layers[layer].mode == RING_QUORUM && own != 0)
                id = own; /* it finds its rows by that, and begins a new life */
            if (row->owners.count > 0)
                *row = (struct ring_row){.epoch = map->epoch,
                                         .owners = {.count = 1, .list = {{id, self}}}};
        }
    }
    return 0;
}

int ring_map_clear(struct ring_map *map, unsigned layer)
{
    if (layer >= map->layer_count)
        return ST_NOTFOUND;
    for (unsigned i = 0; i < map->partitions; i++) {
        if (map->rows[layer][i].owners.count > 0)
            map->rows[layer][i] = (struct ring_row){.epoch = map->epoch};
    }
    return 0;
}

int ring_map_place(struct ring_map *map, unsigned layer, unsigned partition,
                   const struct ring_set *owners)
{
    struct ring_row *row = find_row(map, layer, partition);
    if (row == NULL)
        return ST_NOTFOUND;
    if (row->owners.count > 0)
        return ST_EXISTS;
    if (!ring_set_valid(map, owners))
        return ST_INVALID;
    *row = (struct ring_row){.epoch = map->epoch, .first = true, .owners = *owners};
    return 0;
}

int ring_map_renew(struct ring_map *map, unsigned layer, unsigned partition,
                   const struct ring_set *owners)
{
    struct ring_row *row = find_row(map, layer, partition);
    if (row == NULL || row->owners.count == 0)
        return ST_NOTFOUND;
    if (!ring_set_valid(map, owners))
        return ST_INVALID;
    *row = (struct ring_row){.epoch = map->epoch, .first = true, .owners = *owners};
    return 0;
}

void ring_map_rebuild(struct ring_map *map, unsigned layer, unsigned partition,
                      const struct ring_set *survivors, const struct ring_set *fenced)
{
    struct ring_row *row = find_row(map, layer, partition);
    struct ring_row rebuilt = {
        .epoch = map->epoch, .stage = RING_REBUILD, .owners = *fenced, .other = *survivors};
    CHECK(row != NULL);
    CHECK(ring_row_valid(map, map->layers[layer].mode, &rebuilt));
    *row = rebuilt;
}

void ring_map_shrink(struct ring_map *map, unsigned layer, unsigned partition,
                     const struct ring_set *owners, const struct ring_set *other)
{
    struct ring_row *row = find_row(map, layer, partition);
    struct ring_row shrunk = {.epoch = map->epoch, .owners = owners->count > 0 ? *owners : *other};
    CHECK(row != NULL && map->layers[layer].mode != RING_STRONG);
    if (other->count > 0 && !sets_same(&shrunk.owners, other)) {
        shrunk.stage = row->stage;
        shrunk.other = *other;
    }
    CHECK(shrunk.owners.count > 0 && ring_row_valid(map, map->layers[layer].mode, &shrunk));
    *row = shrunk;
}

void ring_map_survey(struct ring_map *map, unsigned layer, unsigned partition,
                     const struct ring_survey *survey)
{
    struct ring_row *row = find_row(map, layer, partition);
    CHECK(row != NULL);
    row->survey = *survey;
    row->epoch = map->epoch;
    CHECK(rebuild_valid(map, row));
}

int ring_map_move(struct ring_map *map, unsigned layer, unsigned partition,
                  const struct ring_set *to, bool keeps_first)
{
    struct ring_row *row = find_row(map, layer, partition);
    if (row == NULL || row->owners.count == 0)
        return ST_NOTFOUND;
    if (row->stage != RING_SETTLED)
        return ST_EXISTS;
    struct ring_row moving = {.epoch = map->epoch,
                              .stage = path_of(map->layers[layer].mode)[1],
                              .first = row->first && keeps_first,
                              .owners = row->owners,
                              .other = *to};
    if (!ring_row_valid(map, map->layers[layer].mode, &moving))
        return ST_INVALID;
    *row = moving;
    return 0;
}

bool ring_map_may_step(const struct ring_map *map, unsigned layer, unsigned partition,
                       enum ring_stage stage)
{
    const struct ring_row *row = find_row(map, layer, partition);
    if (row == NULL)
        return false;
    if (row->stage == RING_REBUILD)
        return stage == RING_SETTLED && ring_row_surveyed(row) && row->survey.best != 0;
    const uint8_t *path = path_of(map->layers[layer].mode);
    unsigned at = 1;
    while (at < STAGES - 1 && path[at] != row->stage)
        at++;
    if (at == STAGES - 1) /* SETTLED: no step leads out of it, ring_map_move() does */
        return false;
    return path[at + 1] == stage || (path[at - 1] == stage && row->stage != RING_CLEANUP);
}

int ring_map_step(struct ring_map *map, unsigned layer, unsigned partition, enum ring_stage stage)
{
    struct ring_row *row = find_row(map, layer, partition);
    if (row == NULL)
        return ST_NOTFOUND;
    if (!ring_map_may_step(map, layer, partition, stage))
        return ST_INVALID;
    row->stage = (uint8_t)stage;
    row->survey = (struct ring_survey){0};
    row->epoch = map->epoch;
    row->first &= stage == RING_SETTLED; /* back: else somebody leads */
    if (stage == RING_CLEANUP) {
        struct ring_set old = row->owners;
        row->owners = row->other;
        row->other = old;
    }
    if (stage == RING_SETTLED)
        row->other = (struct ring_set){0};
    return 0;
}
