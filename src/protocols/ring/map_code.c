/* The map's codec: see map_code.h. */
#include "ring/map_code.h"

#include <string.h>

#include "base/bytes.h"
#include "base/reader.h"
#include "base/status.h"
#include "ring/map_private.h"
#include "ring/slot.h"

#define MAP_FORMAT 1
#define ROW_FIRST  0x80

/* --- encoding --- */

static void put_text(struct buffer *out, const char *text)
{
    size_t length = strlen(text);
    buffer_append_u8(out, (uint8_t)length);
    buffer_append(out, text, length);
}

static void put_member(struct buffer *out, const struct ring_member *m)
{
    buffer_append_u64(out, m->id);
    buffer_append_u64(out, m->epoch);
    buffer_append_u16(out, m->weight);
    buffer_append_u16(out, m->client_port);
    buffer_append_u16(out, m->peer_port);
    buffer_append_u8(out, m->state);
    put_text(out, m->zone);
    put_text(out, m->host);
}

static void put_set(struct buffer *out, const struct ring_set *set)
{
    buffer_append_u8(out, set->count);
    for (unsigned i = 0; i < set->count; i++) {
        buffer_append_u64(out, set->list[i].id);
        buffer_append_u64(out, set->list[i].node);
    }
}

static void put_survey(struct buffer *out, const struct ring_survey *survey)
{
    buffer_append_u8(out, survey->reported);
    buffer_append_u8(out, survey->best);
    buffer_append_u64(out, survey->term);
    buffer_append_u64(out, survey->commit);
    buffer_append_u64(out, survey->commit_term);
    buffer_append_u64(out, survey->last_index);
    buffer_append_u64(out, survey->last_term);
}

static void put_members(struct buffer *out, const struct ring_map *map)
{
    buffer_append_u16(out, (uint16_t)map->member_count);
    for (unsigned i = 0; i < map->member_count; i++)
        put_member(out, &map->members[i]);
    buffer_append_u16(out, (uint16_t)map->removed_count);
    for (unsigned i = 0; i < map->removed_count; i++) {
        buffer_append_u64(out, map->removed[i].id);
        buffer_append_u64(out, map->removed[i].epoch);
    }
}

static void put_rows(struct buffer *out, const struct ring_map *map)
{
    size_t head = out->len;
    uint32_t count = 0;
    buffer_append_u32(out, 0);
    for (unsigned layer = 0; layer < map->layer_count; layer++) {
        for (unsigned i = 0; i < map->partitions; i++) {
            const struct ring_row *row = &map->rows[layer][i];
            if (row->epoch == 0)
                continue;
            buffer_append_u8(out, (uint8_t)layer);
            buffer_append_u16(out, (uint16_t)i);
            buffer_append_u64(out, row->epoch);
            buffer_append_u8(out, row->stage | (row->first ? ROW_FIRST : 0));
            put_set(out, &row->owners);
            put_set(out, &row->other);
            if (row->stage == RING_REBUILD)
                put_survey(out, &row->survey);
            count++;
        }
    }
    bytes_put_u32(out->data + head, count);
}

void ring_map_encode(struct buffer *out, const struct ring_map *map)
{
    buffer_append_u8(out, MAP_FORMAT);
    buffer_append_u8(out, 0);
    buffer_append_u16(out, (uint16_t)map->partitions);
    buffer_append_u64(out, 0);
    buffer_append_u64(out, map->epoch);
    buffer_append_u64(out, map->forgotten);
    put_members(out, map);
    buffer_append_u8(out, (uint8_t)map->layer_count);
    for (unsigned i = 0; i < map->layer_count; i++) {
        buffer_append_u64(out, map->layers[i].epoch);
        buffer_append_u8(out, map->layers[i].mode);
        buffer_append_u8(out, map->layers[i].replicas);
    }
    put_rows(out, map);
}

/* --- decoding --- */

/* to is zeroed and has room for most + 1. A zero in the text would make two encodings of it. */
static void get_text(struct reader *r, char *to, unsigned most)
{
    struct slice text = reader_take(r, reader_u8(r));
    if (text.len == 0)
        return;
    if (text.len > most || memchr(text.data, 0, text.len) != NULL)
        r->failed = true;
    else
        memcpy(to, text.data, text.len);
}

static void get_set(struct reader *r, struct ring_set *set)
{
    unsigned count = reader_u8(r);
    if (count > RING_REPLICAS_MAX) {
        r->failed = true;
        return;
    }
    set->count = (uint8_t)count;
    for (unsigned i = 0; i < count; i++) {
        set->list[i].id = reader_u64(r);
        set->list[i].node = reader_u64(r);
    }
}

static void get_survey(struct reader *r, struct ring_survey *survey)
{
    survey->reported = reader_u8(r);
    survey->best = reader_u8(r);
    survey->term = reader_u64(r);
    survey->commit = reader_u64(r);
    survey->commit_term = reader_u64(r);
    survey->last_index = reader_u64(r);
    survey->last_term = reader_u64(r);
}

static bool epoch_valid(const struct ring_map *map, uint64_t epoch)
{
    return epoch > 0 && epoch <= map->epoch;
}

static bool get_members(struct ring_map *map, struct reader *r)
{
    unsigned count = reader_u16(r);
    uint64_t last = 0;
    if (count > RING_MEMBERS_MAX)
        return false;
    for (unsigned i = 0; i < count; i++) {
        struct ring_member m = {.id = reader_u64(r)};
        m.epoch = reader_u64(r);
        m.weight = reader_u16(r);
        m.client_port = reader_u16(r);
        m.peer_port = reader_u16(r);
        m.state = reader_u8(r);
        get_text(r, m.zone, RING_ZONE_BYTES_MAX);
        get_text(r, m.host, RING_HOST_BYTES_MAX);
        if (r->failed || m.id <= last || !ring_member_valid(&m) || !epoch_valid(map, m.epoch))
            return false;
        last = m.id;
        ring_map_insert_member(map, &m);
    }
    return true;
}

static bool get_removed(struct ring_map *map, struct reader *r)
{
    unsigned count = reader_u16(r);
    uint64_t last = map->forgotten;
    if (count > RING_REMOVED_MAX)
        return false;
    for (unsigned i = 0; i < count; i++) {
        struct ring_removed removed = {.id = reader_u64(r)};
        removed.epoch = reader_u64(r);
        if (r->failed || removed.id == 0 || removed.epoch < last ||
            !epoch_valid(map, removed.epoch) || ring_map_removed(map, removed.id) ||
            ring_map_member(map, removed.id) != NULL)
            return false;
        last = removed.epoch;
        ring_map_remember_removed(map, removed);
    }
    return true;
}

static bool get_layers(struct ring_map *map, struct reader *r)
{
    unsigned count = reader_u8(r);
    if (count > RING_LAYERS_MAX)
        return false;
    for (unsigned i = 0; i < count; i++) {
        struct ring_layer layer = {.epoch = reader_u64(r)};
        layer.mode = reader_u8(r);
        layer.replicas = reader_u8(r);
        if (r->failed || !ring_layer_valid(layer.mode, layer.replicas) ||
            !epoch_valid(map, layer.epoch))
            return false;
        ring_map_make_layer(map, layer);
    }
    return true;
}

static bool get_rows(struct ring_map *map, struct reader *r)
{
    uint32_t count = reader_u32(r);
    uint64_t next = 0; /* the first place that may come */
    for (uint32_t i = 0; i < count; i++) {
        unsigned layer = reader_u8(r), partition = reader_u16(r);
        struct ring_row row = {.epoch = reader_u64(r)};
        uint8_t stage = reader_u8(r);
        row.stage = stage & (uint8_t)~ROW_FIRST;
        row.first = (stage & ROW_FIRST) != 0;
        get_set(r, &row.owners);
        get_set(r, &row.other);
        if (row.stage == RING_REBUILD)
            get_survey(r, &row.survey);
        uint64_t place = (uint64_t)layer * PARTITIONS_MAX + partition;
        if (r->failed || layer >= map->layer_count || partition >= map->partitions ||
            place < next || !epoch_valid(map, row.epoch) ||
            !ring_row_valid(map, map->layers[layer].mode, &row))
            return false;
        map->rows[layer][partition] = row;
        next = place + 1;
    }
    return true;
}

int ring_map_decode(struct slice bytes, struct ring_map **ret_map)
{
    struct reader r = {.left = bytes};
    uint8_t format = reader_u8(&r), zero = reader_u8(&r);
    if (r.failed)
        return ST_PROTOCOL;
    if (format != MAP_FORMAT)
        return ST_VERSION;
    unsigned partitions = reader_u16(&r);
    uint64_t reserved = reader_u64(&r), epoch = reader_u64(&r), forgotten = reader_u64(&r);
    if (r.failed || zero != 0 || reserved != 0 || !slot_partitions_valid(partitions) ||
        epoch > RING_EPOCH_MAX || forgotten > epoch)
        return ST_PROTOCOL;
    struct ring_map *map = ring_map_create(partitions);
    map->epoch = epoch;
    map->forgotten = forgotten;
    if (!get_members(map, &r) || !get_removed(map, &r) || !get_layers(map, &r) ||
        !get_rows(map, &r) || r.failed || r.left.len > 0) {
        ring_map_free(map);
        return ST_PROTOCOL;
    }
    *ret_map = map;
    return 0;
}
