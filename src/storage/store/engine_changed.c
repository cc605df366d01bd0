/* Lists the keys written in each frozen generation, so that an incremental image can find the
 * changes since an earlier image without reading all rows (engine_image_since()).
 *
 * The flush thread builds the list after flushing the generation, so puts cost nothing extra.
 * Deletes are listed like other puts. Other removals need no entry: the earlier image already has
 * the expiry time of expired rows, and dropped keyspaces are not needed. Replacing a partition's
 * rows changes its generation, which the caller of engine_image_since() checks.
 *
 * engine_note_changed() frees the lists that are no longer needed. Above the memory limit the
 * oldest lists are freed too, and their changes become unknown. */
#include <stdlib.h>

#include "base/bytes.h"
#include "base/mem.h"
#include "store/engine_image.h"
#include "store/engine_private.h"

#define SHARE 8 /* the lists may use up to 1/SHARE of table_bytes */

struct engine_changed {
    struct list_node link; /* in e->changed, oldest first */
    uint64_t sequence;     /* the generation's sequence number */
    bool cut;              /* the names exceeded the limit and were discarded */
    struct buffer names;   /* u32 length | u32 keyspace (big endian) | key; by partition */
    struct changed_part {
        uint16_t partition;
        size_t end; /* end offset in `names`; a part starts where the previous one ends */
    } * parts;
    unsigned parts_count;
};

void engine_changed_free(struct engine_changed *c)
{
    if (c == NULL)
        return;
    list_remove(&c->link);
    buffer_free(&c->names);
    free(c->parts);
    free(c);
}

/* --- on the flush thread --- */

static void add(struct engine_changed *c, const struct key *key)
{
    if (c->parts_count == 0 || c->parts[c->parts_count - 1].partition != key->partition) {
        c->parts = mem_realloc(c->parts, (c->parts_count + 1) * sizeof(*c->parts));
        c->parts[c->parts_count++].partition = key->partition;
    }
    buffer_append_u32(&c->names, (uint32_t)key->bytes.len + 4);
    bytes_put_be32(buffer_reserve(&c->names, 4), key->keyspace);
    c->names.len += 4;
    buffer_append_slice(&c->names, key->bytes);
    c->parts[c->parts_count - 1].end = c->names.len;
}

void engine_changed_collect(struct engine_generation *g)
{
    if (!g->noted || g->table == NULL)
        return;
    uint64_t count = table_frozen_count(g->table), max = g->e->options.table_bytes / SHARE;
    struct engine_changed *c = mem_zalloc(sizeof(*c));
    list_node_init(&c->link);
    c->sequence = g->sequence;
    for (uint64_t i = 0; i < count && !c->cut; i++) {
        struct key key;
        struct record record;
        table_frozen_row(g->table, i, &key, &record);
        if (key.keyspace < ROW_KEYSPACE_OWN_FIRST)
            add(c, &key);
        c->cut = c->names.len > max;
    }
    if (c->cut)
        buffer_free(&c->names);
    g->changed = c;
}

/* --- on the engine's own thread --- */

static struct engine_changed *oldest(struct engine *e)
{
    return list_entry(list_first(&e->changed), struct engine_changed, link);
}

static uint64_t bytes_of(const struct engine_changed *c)
{
    return sizeof(*c) + c->parts_count * sizeof(*c->parts) + c->names.len;
}

static void drop_oldest(struct engine *e)
{
    struct engine_changed *c = oldest(e);
    if (c->sequence > e->changed_after) /* else a later generation has no list */
        e->changed_after = c->sequence;
    e->changed_bytes -= bytes_of(c);
    engine_changed_free(c);
}

void engine_changed_visible(struct engine *e, struct engine_generation *g)
{
    struct engine_changed *c = g->changed;
    g->changed = NULL;
    if (c == NULL)
        return;
    list_push_back(&e->changed, &c->link);
    e->changed_bytes += bytes_of(c);
    while (!list_empty(&e->changed) &&
           (c->cut || !e->notes_changed || e->changed_bytes > e->options.table_bytes / SHARE)) {
        bool last = list_first(&e->changed) == &c->link;
        drop_oldest(e);
        if (last)
            return;
    }
}

void engine_note_changed(struct engine *e, bool note, uint64_t since)
{
    if (note && !e->notes_changed)
        e->changed_after = e->sequence; /* generations from here on have lists */
    e->notes_changed = note;
    while (!list_empty(&e->changed) && (!note || oldest(e)->sequence <= since))
        drop_oldest(e);
}

void engine_changed_done(struct engine *e)
{
    while (!list_empty(&e->changed))
        drop_oldest(e);
}

bool engine_changed_names(const struct engine *e, uint16_t partition, uint64_t after,
                          uint64_t up_to, struct buffer *out)
{
    if (!e->notes_changed || after < e->changed_after)
        return false;
    list_foreach (node, &e->changed) {
        const struct engine_changed *c = list_entry(node, struct engine_changed, link);
        size_t from = 0;
        for (unsigned i = 0; i < c->parts_count && c->sequence > after && c->sequence <= up_to;
             from = c->parts[i++].end)
            if (c->parts[i].partition == partition)
                buffer_append(out, c->names.data + from, c->parts[i].end - from);
    }
    return true;
}

struct slice *engine_changed_split(struct slice names, size_t *ret_count)
{
    size_t count = 0;
    for (size_t at = 0; at < names.len; count++)
        at += 4 + bytes_get_u32(names.data + at);
    struct slice *all = mem_alloc((count + 1) * sizeof(*all));
    const uint8_t *at = names.data;
    for (size_t i = 0; i < count; i++) {
        all[i] = slice_make(at + 4, bytes_get_u32(at));
        at += 4 + all[i].len;
    }
    *ret_count = count;
    return all;
}

static int by_name(const void *a, const void *b)
{
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

size_t engine_changed_sort(struct slice *names, size_t count)
{
    size_t kept = 0;
    qsort(names, count, sizeof(*names), by_name);
    for (size_t i = 0; i < count; i++)
        if (kept == 0 || !slice_equal(names[kept - 1], names[i]))
            names[kept++] = names[i];
    return kept;
}
