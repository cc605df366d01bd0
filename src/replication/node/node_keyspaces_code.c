/* Encodes and decodes the map of keyspaces, for the commit log and the cold tier. */
#include <string.h>

#include "base/bytes.h"
#include "base/reader.h"
#include "base/status.h"
#include "node/node_libraries.h"
#include "node/node_private.h"

#define KEYSPACES_FORMAT           6
#define KEYSPACES_FORMAT_HISTORIES 5
#define KEYSPACES_FORMAT_GIVEN     4
#define KEYSPACES_FORMAT_HOMES     3
#define KEYSPACES_FORMAT_HOMELESS  2
#define KEYSPACES_FORMAT_NUMBERS   1 /* only the numbered keyspaces, without TTLs */
#define KEYSPACES_HEADER_BYTES     (1 + 8 + 4 + 1)
#define SPACE_HEADER_BYTES         (1 + 4 + 4 + 8 + 1)

static bool space_told(const struct node_keyspaces *k, unsigned db)
{
    return db < NODE_DBS ? k->ttl_ms[db] != 0 || k->home[db] != SLOT_NO_HOME ||
                               k->history[db] != 0 || k->limit[db].bytes != 0
                         : k->id[db] != NODE_SPACE_NONE;
}

void node_keyspaces_encode(const struct node *node, struct buffer *out)
{
    node_libraries_encode(node, out);
    node_keyspaces_encode_map(node, out);
}

void node_keyspaces_encode_map(const struct node *node, struct buffer *out)
{
    const struct node_keyspaces *k = &node->keyspaces;
    uint32_t next_id = k->next_id; /* in a cluster, ids may be ahead of next_id (route/reach.c) */
    unsigned told = 0;
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        told += space_told(k, db);
        if (k->id[db] != NODE_SPACE_NONE && k->id[db] >= next_id)
            next_id = k->id[db] + 1;
    }
    uint8_t format = k->limited != 0                  ? KEYSPACES_FORMAT
                     : k->histories != 0              ? KEYSPACES_FORMAT_HISTORIES
                     : node_keyspaces_have_numbers(k) ? KEYSPACES_FORMAT_GIVEN
                     : node_has_homes(node)           ? KEYSPACES_FORMAT_HOMES
                     : told > 0                       ? KEYSPACES_FORMAT_HOMELESS
                                                      : KEYSPACES_FORMAT_NUMBERS;
    buffer_append_u8(out, format);
    buffer_append_u64(out, k->version);
    buffer_append_u32(out, next_id);
    buffer_append_u8(out, NODE_DBS);
    for (unsigned db = 0; db < NODE_DBS; db++)
        buffer_append_u32(out, k->id[db]);
    if (told > 0)
        buffer_append_u8(out, (uint8_t)told);
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        if (!space_told(k, db))
            continue;
        buffer_append_u8(out, (uint8_t)db);
        buffer_append_u32(out, k->id[db]);
        buffer_append_u32(out, k->born[db]);
        buffer_append_u64(out, k->ttl_ms[db]);
        buffer_append_u8(out, (uint8_t)strlen(k->name[db]));
        buffer_append_str(out, k->name[db]);
        if (format >= KEYSPACES_FORMAT_HOMES)
            buffer_append_u16(out, k->home[db]);
        if (format >= KEYSPACES_FORMAT_GIVEN)
            buffer_append_u16(out, k->number[db]);
        if (format >= KEYSPACES_FORMAT_HISTORIES) {
            buffer_append_u32(out, k->history[db]);
            buffer_append_u32(out, k->history_seconds[db]);
        }
        if (format == KEYSPACES_FORMAT)
            size_limit_append(out, k->limit[db]);
    }
}

/* Decodes the entries that follow the numbered keyspaces' ids. Returns false if they are
 * malformed. */
static bool spaces_decode(struct slice left, unsigned format, struct node_keyspaces *k)
{
    bool homes = format >= KEYSPACES_FORMAT_HOMES, numbers = format >= KEYSPACES_FORMAT_GIVEN;
    bool histories = format >= KEYSPACES_FORMAT_HISTORIES;
    size_t tail_bytes = sizeof(uint16_t) * (homes + numbers) + 2 * sizeof(uint32_t) * histories;
    if (left.len == 0)
        return false;
    unsigned told = left.data[0];
    left = slice_make(left.data + 1, left.len - 1);
    for (; told > 0; told--) {
        if (left.len < SPACE_HEADER_BYTES)
            return false;
        unsigned db = left.data[0];
        uint32_t id = bytes_get_u32(left.data + 1);
        size_t len = left.data[SPACE_HEADER_BYTES - 1];
        struct slice name = slice_make(left.data + SPACE_HEADER_BYTES, len);
        if (db >= NODE_SPACES || left.len - SPACE_HEADER_BYTES < len + tail_bytes ||
            (db < NODE_DBS ? len != 0 || id != k->id[db]
                           : k->id[db] != NODE_SPACE_NONE || !node_space_name_ok(name)))
            return false;
        k->id[db] = id;
        k->born[db] = bytes_get_u32(left.data + 5);
        k->ttl_ms[db] = bytes_get_u64(left.data + 9);
        memcpy(k->name[db], name.data, len);
        k->home[db] = homes ? bytes_get_u16(name.data + len) : SLOT_NO_HOME;
        k->number[db] = numbers ? bytes_get_u16(name.data + len + sizeof(uint16_t)) : 0;
        if (k->number[db] != 0 &&
            (db < NODE_DBS || k->number[db] < NODE_DBS || k->number[db] > NODE_NUMBER_MAX))
            return false;
        len += tail_bytes;
        k->history[db] = histories ? bytes_get_u32(name.data + len - 8) : 0;
        k->history_seconds[db] = histories ? bytes_get_u32(name.data + len - 4) : 0;
        if ((k->history[db] == 0) != (k->history_seconds[db] == 0) || k->history[db] >= k->next_id)
            return false;
        struct reader rest = {.left =
                                  slice_make(name.data + len, left.len - SPACE_HEADER_BYTES - len)};
        if (format == KEYSPACES_FORMAT)
            k->limit[db] = size_limit_read(&rest);
        if (rest.failed)
            return false;
        left = rest.left;
    }
    return left.len == 0;
}

int node_keyspaces_decode(const struct node *node, struct slice stored,
                          struct node_keyspaces *ret_keyspaces)
{
    if (stored.len < 1)
        return ST_CORRUPT;
    unsigned format = stored.data[0];
    if (format < KEYSPACES_FORMAT_NUMBERS || format > KEYSPACES_FORMAT)
        return ST_VERSION;
    size_t numbers = KEYSPACES_HEADER_BYTES + NODE_DBS * 4;
    if (stored.len < numbers || stored.data[13] != NODE_DBS)
        return ST_CORRUPT;
    struct node_keyspaces k = {
        .version = bytes_get_u64(stored.data + 1),
        .next_id = bytes_get_u32(stored.data + 9),
    };
    for (unsigned db = 0; db < NODE_SPACES; db++)
        k.id[db] = db < NODE_DBS ? bytes_get_u32(stored.data + KEYSPACES_HEADER_BYTES + db * 4)
                                 : NODE_SPACE_NONE;
    struct slice rest = slice_make(stored.data + numbers, stored.len - numbers);
    if (format == KEYSPACES_FORMAT_NUMBERS ? rest.len != 0 : !spaces_decode(rest, format, &k))
        return ST_CORRUPT;
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        if (db >= NODE_DBS && k.id[db] == NODE_SPACE_NONE)
            continue;
        if (!slot_home_valid(k.home[db], node->partitions))
            return ST_CORRUPT;
        if (k.id[db] >= k.next_id) /* an older build stored such maps in clusters */
            k.next_id = k.id[db] + 1;
        for (unsigned other = 0; other < db; other++)
            if (k.id[other] == k.id[db] || (k.number[db] != 0 && k.number[other] == k.number[db]))
                return ST_CORRUPT;
    }
    *ret_keyspaces = k;
    return 0;
}
