/* A page shows the moment of its start, but its last key is known only at its end. So a put behind
 * the counted keys is noted meanwhile. It is added if the page reaches its key; else a later page
 * sees it. */
#include "store/engine_tally.h"

#include <stdlib.h>

#include "base/codec.h"
#include "base/hlc.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "store/engine_page.h"
#include "store/engine_private.h"

#define NOTED_BYTES_MAX (1u << 20) /* with more during one page, that page does not count */
#define LOWEST_CALLS    4

/* In a tally of keys each weighs 1, and none expires. */
struct tally {
    bool follows; /* it is known, or being counted */
    uint32_t generation;
    struct weight_sum sum;
    uint64_t lowest_bytes[LOWEST_CALLS]; /* after each engine_tally_lowest(), the latest first */
    /* while it is counted */
    const struct engine_scan *scan;
    bool has_last;
    struct buffer last;  /* the last key counted */
    struct buffer noted; /* sized key, and a struct weight_change */
};

struct engine_part_tally {
    struct tally keys, weight;
    uint64_t judged_ms;    /* the time of the last page of `keys` */
    uint64_t until_ms;     /* the earliest expiry among them */
    uint64_t memory_bytes; /* its part of engine_weights.memory_bytes */
    struct engine_keyspace *of;
};

struct engine_weights {
    engine_head_weight *weigh_head;
    uint64_t replaced_bytes; /* the weight of the head that the current put replaces */
    uint64_t stamp;          /* the highest that was put */
    uint64_t memory_bytes;   /* of the partitions, when each was last asked for its weight */
    struct read_times reads;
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
    k->parts[partition]->of = k;
    return k->parts[partition];
}

static struct engine_weights *weights_of(const struct engine *e, uint32_t keyspace)
{
    const struct engine_keyspace *k =
        engine_may_weigh(e, keyspace) ? engine_keyspace_find(e, keyspace) : NULL;
    return k != NULL ? k->weights : NULL;
}

static void counting_end(struct tally *t)
{
    t->scan = NULL;
    t->has_last = false;
    buffer_free(&t->last);
    buffer_free(&t->noted);
}

static void forget(struct tally *t)
{
    t->follows = false;
    weight_sum_clear(&t->sum);
    counting_end(t);
}

static bool is_known(struct engine *e, const struct tally *t, uint16_t partition)
{
    return t->follows && t->scan == NULL &&
           t->generation == engine_part(e, partition)->pub.generation;
}

static void expires_at(struct engine_part_tally *p, uint64_t expire_ms)
{
    if (expire_ms != 0 && expire_ms < p->until_ms)
        p->until_ms = expire_ms;
}

/* --- puts --- */

static bool is_counted(const struct tally *t, struct slice key)
{
    return t->scan == NULL || (t->has_last && slice_compare(key, buffer_slice(&t->last)) <= 0);
}

static void change(struct tally *t, struct slice key, int64_t bytes, uint64_t end_ms)
{
    const struct weight_change c = {bytes, end_ms};
    if (is_counted(t, key)) {
        weight_sum_change(&t->sum, c);
    } else if (t->noted.len <= NOTED_BYTES_MAX) {
        buffer_append_sized(&t->noted, key);
        buffer_append(&t->noted, &c, sizeof(c));
    }
}

/* A row that has expired by judged_ms was either not counted, or has ended the tally. */
static void put_key(struct engine_part_tally *p, struct slice key,
                    const struct table_before *before, const struct record *after)
{
    bool was =
        before->known == TABLE_LIVE && (before->expire_ms == 0 || before->expire_ms > p->judged_ms);
    bool is = record_live(after, p->judged_ms);
    if (is)
        expires_at(p, record_expiry(after));
    if (is != was)
        change(&p->keys, key, is ? 1 : -1, 0);
}

static uint64_t note_lowest(struct tally *t)
{
    uint64_t bytes = t->sum.lasting.bytes + t->sum.expiring.bytes;
    if (bytes < t->lowest_bytes[0])
        t->lowest_bytes[0] = bytes;
    return bytes;
}

/* An expired row may have lost its value, but its bucket has ended. */
static void put_weight(struct engine_part_tally *p, struct slice key,
                       const struct table_before *before, const struct record *after)
{
    struct engine_weights *w = p->of->weights;
    bool deletes = after->flags & RECORD_TOMBSTONE;
    if (before->known == TABLE_LIVE && (deletes || !PLANTED(tally_keeps_replaced))) {
        uint64_t bytes =
            before->typed ? w->replaced_bytes : engine_key_weight(key, before->value_bytes);
        change(&p->weight, key, -(int64_t)bytes, weight_end_ms(before->stamp, before->expire_ms));
    }
    if (!deletes) {
        uint64_t bytes = record_typed(after) ? w->weigh_head(key, after->value)
                                             : engine_key_weight(key, after->value.len);
        change(&p->weight, key, (int64_t)bytes, weight_end_ms(after->stamp, record_expiry(after)));
    }
    note_lowest(&p->weight);
    if (after->stamp > w->stamp)
        w->stamp = after->stamp;
}

void engine_tally_replaced(struct engine *e, const struct key *key, struct slice head)
{
    struct engine_weights *w = weights_of(e, key->keyspace);
    if (w != NULL)
        w->replaced_bytes = w->weigh_head(key->bytes, head);
}

void engine_tally_put(struct engine_part_tally *p, struct slice key,
                      const struct table_before *before, const struct record *after)
{
    if (p == NULL)
        return;
    if (before->known == TABLE_UNKNOWN && (p->keys.follows || p->weight.follows)) {
        forget(&p->keys);
        forget(&p->weight);
    }
    if (p->keys.follows)
        put_key(p, key, before, after);
    if (p->weight.follows)
        put_weight(p, key, before, after);
}

/* --- results --- */

int engine_tally_keys(struct engine *e, uint32_t keyspace, uint16_t partition, uint64_t now_ms,
                      uint64_t *ret_keys)
{
    const struct engine_part_tally *p = find(e, keyspace, partition);
    if (p == NULL || !is_known(e, &p->keys, partition) || now_ms >= p->until_ms ||
        now_ms < p->judged_ms)
        return ST_AGAIN;
    *ret_keys = p->keys.sum.lasting.keys;
    return 0;
}

const struct weight_sum *engine_tally_weight(struct engine *e, uint32_t keyspace,
                                             uint16_t partition, uint64_t now_ms)
{
    struct engine_part_tally *p = find(e, keyspace, partition);
    if (p == NULL || p->of->weights == NULL)
        return NULL;
    p->of->weights->memory_bytes -= p->memory_bytes;
    p->memory_bytes = sizeof(*p) + weight_sum_memory(&p->weight.sum);
    p->of->weights->memory_bytes += p->memory_bytes;
    uint64_t log_ms = engine_part(e, partition)->pub.judge_ms;
    weight_sum_expire(&p->weight.sum, log_ms > now_ms ? log_ms : now_ms);
    return is_known(e, &p->weight, partition) ? &p->weight.sum : NULL;
}

uint64_t engine_tally_lowest(struct engine *e, uint32_t keyspace, uint16_t partition)
{
    struct engine_part_tally *p = find(e, keyspace, partition);
    CHECK(p != NULL);
    uint64_t *all = p->weight.lowest_bytes, bytes = note_lowest(&p->weight), lowest = bytes;
    for (unsigned i = LOWEST_CALLS; i-- > 0;) {
        lowest = all[i] < lowest ? all[i] : lowest;
        all[i] = i > 0 ? all[i - 1] : bytes;
    }
    return lowest;
}

/* --- pages --- */

static struct tally *tally_for(struct engine_part_tally *p, const struct engine_scan *scan)
{
    return scan->weigh_head != NULL ? &p->weight : &p->keys;
}

void engine_tally_page_begin(struct engine *e, const struct engine_scan *scan, uint64_t now_ms)
{
    if (scan->weigh_head != NULL && !engine_weighs(e, scan->keyspace))
        return;
    struct engine_part_tally *p = make(e, scan->keyspace, (unsigned)scan->partition);
    struct tally *t = tally_for(p, scan);
    const struct engine_part *part = engine_part(e, (uint16_t)scan->partition);
    if (t->scan == NULL && !scan->has_start && !part->forgetting) { /* else old rows are seen */
        forget(t);
        *t = (struct tally){.follows = true, .generation = part->pub.generation, .scan = scan};
    }
    if (t->scan != scan)
        return;
    buffer_clear(&t->noted);
    if (t == &p->keys) {
        p->judged_ms = now_ms;
        p->until_ms = scan->has_start ? p->until_ms : ENGINE_NEVER_MS;
    }
}

static void add_row(struct engine_part_tally *p, struct tally *t, const struct engine_row *row)
{
    struct weight_change c = {.bytes = 1};
    if (t == &p->keys) {
        expires_at(p, row->expire_ms);
    } else {
        const struct engine_row_weight w = engine_row_weight(row);
        c = (struct weight_change){(int64_t)w.bytes, weight_end_ms(w.stamp, row->expire_ms)};
    }
    weight_sum_change(&t->sum, c);
}

int engine_tally_page_end(struct engine *e, const struct engine_scan *scan)
{
    struct engine_part_tally *p = find(e, scan->keyspace, (unsigned)scan->partition);
    struct tally *t = p != NULL ? tally_for(p, scan) : NULL;
    if (t == NULL || t->scan != scan)
        return ST_CLOSED;
    if (t->noted.len > NOTED_BYTES_MAX) {
        if (t == &p->weight)
            return ST_AGAIN;
        forget(t);
        return ST_CLOSED;
    }
    for (uint64_t i = 0; i < scan->row_count; i++)
        add_row(p, t, &scan->rows[i]);
    if (scan->more) {
        t->has_last = true;
        buffer_clear(&t->last);
        buffer_append_slice(&t->last, scan->rows[scan->row_count - 1].key);
    }
    struct slice noted = buffer_slice(&t->noted), key;
    for (struct weight_change c; take_sized(&noted, &key);) {
        memcpy(&c, noted.data, sizeof(c));
        noted = slice_make(noted.data + sizeof(c), noted.len - sizeof(c));
        if (!scan->more || is_counted(t, key))
            weight_sum_change(&t->sum, c);
    }
    if (!scan->more)
        counting_end(t);
    return 0;
}

void engine_tally_release(struct engine *e, const struct engine_scan *scan)
{
    struct engine_part_tally *p = find(e, scan->keyspace, (unsigned)scan->partition);
    if (p != NULL && tally_for(p, scan)->scan == scan)
        forget(tally_for(p, scan));
}

/* --- weighed keyspaces --- */

static void weights_free(struct engine_keyspace *k)
{
    for (unsigned p = 0; p < k->parts_count; p++) {
        if (k->parts[p] == NULL)
            continue;
        forget(&k->parts[p]->weight);
        k->parts[p]->memory_bytes = 0;
    }
    if (k->weights != NULL)
        read_times_clear(&k->weights->reads);
    free(k->weights);
    k->weights = NULL;
}

void engine_weigh(struct engine *e, uint32_t keyspace, engine_head_weight *weigh_head)
{
    if (engine_weighs(e, keyspace))
        weights_free(engine_keyspace(e, keyspace));
    if (weigh_head != NULL) {
        struct engine_weights *w = engine_keyspace(e, keyspace)->weights = mem_zalloc(sizeof(*w));
        w->weigh_head = weigh_head;
    }
    e->weighed = 0;
    list_foreach (node, &e->keyspaces) {
        const struct engine_keyspace *k = list_entry(node, struct engine_keyspace, link);
        e->weighed |= (uint64_t)(k->weights != NULL) << k->id % 64;
    }
    engine_heads_watch(e, e->heads);
}

bool engine_weighs(const struct engine *e, uint32_t keyspace)
{
    return weights_of(e, keyspace) != NULL;
}

void engine_note_use(struct engine *e, const struct key *key)
{
    if (unlikely(e->keyspace_last == NULL || e->keyspace_last->id != key->keyspace))
        e->keyspace_last = engine_keyspace_find(e, key->keyspace);
    struct engine_weights *w = e->keyspace_last != NULL ? e->keyspace_last->weights : NULL;
    if (w == NULL)
        return;
    uint64_t put_ms = hlc_wall_ms(w->stamp);
    read_times_note(&w->reads, key->hash, 1 + (put_ms > e->now_ms ? put_ms : e->now_ms));
}

struct read_times *engine_read_times(struct engine *e, uint32_t keyspace)
{
    struct engine_weights *w = weights_of(e, keyspace);
    return w != NULL ? &w->reads : NULL;
}

uint64_t engine_weights_memory(const struct engine *e)
{
    uint64_t bytes = 0;
    list_foreach (node, &e->keyspaces) {
        const struct engine_keyspace *k = list_entry(node, struct engine_keyspace, link);
        if (k->weights != NULL)
            bytes += k->weights->memory_bytes + read_times_memory(&k->weights->reads);
    }
    return bytes;
}

void engine_tallies_free(struct engine_keyspace *k)
{
    weights_free(k);
    for (unsigned p = 0; p < k->parts_count; p++) {
        if (k->parts[p] != NULL)
            forget(&k->parts[p]->keys);
        free(k->parts[p]);
    }
    free(k->parts);
}
