/* A page shows the moment of its start, but its last key is known only at its end. So a put behind
 * the counted keys is noted meanwhile. It is added if the page reaches its key; else a later page
 * sees it. */
#include "store/engine_tally.h"

#include <stdlib.h>

#include "base/codec.h"
#include "base/mem.h"
#include "base/status.h"
#include "store/engine_private.h"

#define NOTED_BYTES_MAX (256u << 10) /* with more during one page, the tally stays unknown */

struct engine_part_tally {
    int64_t keys;
    uint64_t judged_ms; /* the last page's time */
    uint64_t until_ms;  /* the earliest expiry; 0: unknown */
    uint32_t generation;
    /* while it is counted */
    const struct engine_scan *scan;
    bool has_last;
    struct buffer last;  /* the last key counted */
    struct buffer noted; /* sized key, and a byte: 1 added, 0 removed */
};

static struct engine_part_tally *find(struct engine *e, uint32_t keyspace, unsigned partition)
{
    const struct engine_keyspace *k = engine_keyspace_find(e, keyspace);
    return k != NULL && partition < k->parts_count ? k->parts[partition] : NULL;
}

static struct engine_part_tally *make(struct engine *e, uint32_t keyspace, unsigned partition)
{
    struct engine_keyspace *k = engine_keyspace(e, keyspace);
    if (partition >= k->parts_count)
        k->parts = mem_realloc(k->parts, (partition + 1) * sizeof(struct engine_part_tally *));
    while (partition >= k->parts_count)
        k->parts[k->parts_count++] = NULL;
    if (k->parts[partition] == NULL)
        k->parts[partition] = mem_zalloc(sizeof(struct engine_part_tally));
    return k->parts[partition];
}

static void counting_end(struct engine_part_tally *t)
{
    t->scan = NULL;
    t->has_last = false;
    buffer_free(&t->last);
    buffer_free(&t->noted);
}

static void forget(struct engine_part_tally *t)
{
    t->until_ms = 0;
    counting_end(t);
}

static void expires_at(struct engine_part_tally *t, uint64_t expire_ms)
{
    if (expire_ms != 0 && expire_ms < t->until_ms)
        t->until_ms = expire_ms;
}

static bool is_counted(const struct engine_part_tally *t, struct slice key)
{
    return t->scan == NULL || (t->has_last && slice_compare(key, buffer_slice(&t->last)) <= 0);
}

/* A row that has expired by judged_ms was either not counted, or has ended the tally. */
void engine_tally_put(struct engine_part_tally *t, struct slice key,
                      const struct table_before *before, const struct record *after)
{
    if (t == NULL || t->until_ms == 0)
        return;
    if (before->known == TABLE_UNKNOWN || t->noted.len > NOTED_BYTES_MAX) {
        forget(t);
        return;
    }
    bool was =
        before->known == TABLE_LIVE && (before->expire_ms == 0 || before->expire_ms > t->judged_ms);
    bool is = record_live(after, t->judged_ms);
    if (is)
        expires_at(t, record_expiry(after));
    if (is == was)
        return;
    if (is_counted(t, key)) {
        t->keys += is ? 1 : -1;
    } else {
        buffer_append_sized(&t->noted, key);
        buffer_append_u8(&t->noted, is);
    }
}

int engine_tally_keys(struct engine *e, uint32_t keyspace, uint16_t partition, uint64_t now_ms,
                      uint64_t *ret_keys)
{
    const struct engine_part_tally *t = find(e, keyspace, partition);
    if (t == NULL || t->scan != NULL || now_ms >= t->until_ms || now_ms < t->judged_ms ||
        t->generation != engine_part(e, partition)->pub.generation)
        return ST_AGAIN;
    *ret_keys = (uint64_t)t->keys;
    return 0;
}

void engine_tally_page_begin(struct engine *e, const struct engine_scan *scan, uint64_t now_ms)
{
    struct engine_part_tally *t = make(e, scan->keyspace, (unsigned)scan->partition);
    const struct engine_part *part = engine_part(e, (uint16_t)scan->partition);
    if (t->scan == NULL && !scan->has_start && !part->forgetting) /* else old rows are still seen */
        *t = (struct engine_part_tally){
            .until_ms = ENGINE_NEVER_MS, .generation = part->pub.generation, .scan = scan};
    if (t->scan != scan)
        return;
    t->judged_ms = now_ms;
    buffer_clear(&t->noted);
}

void engine_tally_page_end(struct engine *e, const struct engine_scan *scan)
{
    struct engine_part_tally *t = find(e, scan->keyspace, (unsigned)scan->partition);
    if (t == NULL || t->scan != scan)
        return;
    t->keys += (int64_t)scan->row_count;
    for (uint64_t i = 0; i < scan->row_count; i++)
        expires_at(t, scan->rows[i].expire_ms);
    if (scan->more) {
        t->has_last = true;
        buffer_clear(&t->last);
        buffer_append_slice(&t->last, scan->rows[scan->row_count - 1].key);
    }
    struct slice noted = buffer_slice(&t->noted), key;
    for (; take_sized(&noted, &key); noted = slice_make(noted.data + 1, noted.len - 1))
        if (!scan->more || is_counted(t, key))
            t->keys += noted.data[0] ? 1 : -1;
    if (!scan->more)
        counting_end(t);
}

void engine_tally_release(struct engine *e, const struct engine_scan *scan)
{
    struct engine_part_tally *t = find(e, scan->keyspace, (unsigned)scan->partition);
    if (t != NULL && t->scan == scan)
        forget(t);
}

void engine_tallies_free(struct engine_keyspace *k)
{
    for (unsigned p = 0; p < k->parts_count; p++) {
        if (k->parts[p] != NULL)
            counting_end(k->parts[p]);
        free(k->parts[p]);
    }
    free(k->parts);
}
