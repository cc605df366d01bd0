/* An engine for tests of the command layer: a plain map, with keys that can be made cold. Defines
 * all of store/engine.h, so the real one is not linked. Include it in one file of a test. */
#pragma once

#include <stdlib.h>

#include "base/map.h"
#include "base/mem.h"
#include "base/status.h"
#include "ring/slot.h"
#include "store/engine.h"
#include "store/engine_ahead.h"
#include "store/engine_keyspaces.h"
#include "store/engine_limit.h"
#include "store/engine_page.h"
#include "store/engine_sieve.h"
#include "store/engine_tally.h"

#ifndef FAKE_PARTITIONS_MAX
#define FAKE_PARTITIONS_MAX 16384
#endif
#define FAKE_PARTITIONS 256 /* of the nodes that fake_env.h makes */

struct fake_row {
    struct record record;
    uint8_t *bytes;
    bool cold;
    unsigned asks;
};

struct engine {
    uint64_t cache_bytes; /* only reported; 0: no limit */
    struct map *rows;     /* u32 keyspace | key -> struct fake_row */
    bool loses_sieves;    /* each run of a search gets a new ticket */
    uint64_t tickets;
    struct engine_partition *partitions;
    struct list_head fetches;
    struct engine_scan *scan; /* waiting for fake_engine_work() */
    bool defer_scans;
    unsigned scan_turns; /* a waiting scan ends in so many turns; 0: never by itself */
    unsigned pressure;
    int flush_error;
    int fetch_status; /* what fetches end with */
    uint64_t fetched;
    uint64_t values_fetched; /* fetches without header_only */
    unsigned cold_asks;      /* others fetch a cold key after it was asked for so often; 0: never */
    unsigned counts_unknown; /* the number of keys is not known until so many counts */
    struct map *touched;     /* fake_engine_all_cold(): keys fetched or put since; else NULL */
    uint32_t tiered;         /* newer keyspaces have nothing on disk */
    struct engine_stats stats;
};

struct fake_fetch {
    struct list_node link;
    struct engine_wait *wait;
    struct fake_row *row;
    struct buffer name;
    bool header_only;
};

static struct slice fake_name(struct buffer *out, uint32_t keyspace, struct slice key)
{
    buffer_clear(out);
    buffer_append_u32(out, keyspace);
    buffer_append_slice(out, key);
    return buffer_slice(out);
}

static struct fake_row *fake_row(struct engine *e, const struct key *key)
{
    BUFFER_AUTO struct buffer name = {0};
    return map_get(e->rows, fake_name(&name, key->keyspace, key->bytes));
}

int engine_create(const struct engine_options *options, struct engine **ret_engine)
{
    struct engine *e = mem_zalloc(sizeof(*e));
    e->rows = map_create(1);
    e->partitions = mem_zalloc(FAKE_PARTITIONS_MAX * sizeof(*e->partitions));
    list_init(&e->fetches);
    *ret_engine = e;
    return 0;
}

void engine_free(struct engine *e)
{
    size_t at = 0;
    struct slice key;
    void *value;
    while (map_next(e->rows, &at, &key, &value)) {
        free(((struct fake_row *)value)->bytes);
        free(value);
    }
    struct list_node *node;
    while ((node = list_pop_front(&e->fetches)) != NULL) {
        buffer_free(&list_entry(node, struct fake_fetch, link)->name);
        free(list_entry(node, struct fake_fetch, link));
    }
    map_free(e->rows);
    map_free(e->touched);
    free(e->partitions);
    free(e);
}

struct engine_partition *engine_partition(struct engine *e, uint16_t partition)
{
    return &e->partitions[partition];
}

void engine_prefetch(struct engine *e, uint64_t hash)
{
}

void engine_prefetch_record(struct engine *e, uint64_t hash)
{
}

static void fake_touch(struct engine *e, struct slice name)
{
    if (e->touched != NULL)
        map_put(e->touched, name, e);
}

/* In `touched`, a key maps to the engine, or to this if only its header was fetched. */
static char fake_header;

static bool fake_is_string(const struct fake_row *row)
{
    return row != NULL && (row->record.flags & ~RECORD_EXPIRES) == 0;
}

static bool fake_untouched(struct engine *e, const struct key *key)
{
    BUFFER_AUTO struct buffer name = {0};
    if (e->touched == NULL || key->keyspace > e->tiered)
        return false;
    const void *state = map_get(e->touched, fake_name(&name, key->keyspace, key->bytes));
    return state == NULL || (state == &fake_header && !key->header_only);
}

int engine_get(struct engine *e, const struct key *key, struct record *ret_record)
{
    struct fake_row *row = fake_row(e, key);
    if (fake_untouched(e, key))
        return ST_COLD;
    if (row == NULL)
        return ST_NOTFOUND;
    if (row->cold && (e->cold_asks == 0 || ++row->asks <= e->cold_asks))
        return ST_COLD;
    row->cold = false;
    *ret_record = row->record;
    if (key->header_only && fake_is_string(row)) /* however short, so that a misuse shows */
        ret_record->value.data = NULL;
    return 0;
}

int engine_peek(struct engine *e, const struct key *key, struct record *ret_record)
{
    return engine_get(e, key, ret_record);
}

int engine_look(struct engine *e, const struct key *key, struct record *ret_record)
{
    return engine_get(e, key, ret_record);
}

uint64_t engine_table_bytes(const struct engine *e)
{
    return 8u << 20;
}

uint64_t engine_ahead_bytes_max(const struct engine *e)
{
    return 1u << 20;
}

int engine_look_bounded(struct engine *e, const struct key *key, unsigned *tier_reads,
                        struct record *ret_record)
{
    return engine_get(e, key, ret_record);
}

/* It evicts nothing by itself, so no search needs a sieve. */
void engine_cache_recall(struct engine *e, unsigned rounds)
{
}

uint64_t engine_sieve_cache_bytes(const struct engine *e)
{
    return e->cache_bytes != 0 ? e->cache_bytes : UINT64_MAX;
}

int engine_sieve(struct engine *e, struct sieve_search *search, const struct key *key,
                 unsigned *tier_reads)
{
    if (!e->loses_sieves)
        return 0;
    e->tickets += !search->looked;
    search->looked = true;
    CHECK(e->tickets < 10000);
    memcpy(search->ticket, &e->tickets, sizeof(search->ticket));
    return ST_COLD;
}

bool engine_sieve_begin(struct engine *e, const struct key *ticket)
{
    return false;
}

void engine_sieve_wait(struct engine *e, const struct key *ticket, struct engine_wait *wait)
{
}

void engine_fetch(struct engine *e, const struct key *key, struct engine_wait *wait)
{
    struct fake_fetch *fetch = mem_zalloc(sizeof(*fetch));
    fetch->wait = wait;
    fetch->header_only = key->header_only;
    e->values_fetched += !key->header_only;
    fetch->row = fake_row(e, key);
    fake_name(&fetch->name, key->keyspace, key->bytes);
    list_push_back(&e->fetches, &fetch->link);
}

bool engine_reads_ahead(const struct engine *e)
{
    return true;
}

bool engine_fetches_much(const struct engine *e)
{
    return false;
}

void engine_fetch_ahead(struct engine *e, const struct key *key, struct engine_wait *wait)
{
    engine_fetch(e, key, wait);
}

void engine_fetch_cancel(struct engine *e, struct engine_wait *wait)
{
    list_foreach_safe (node, spare, &e->fetches) {
        struct fake_fetch *fetch = list_entry(node, struct fake_fetch, link);
        if (fetch->wait != wait)
            continue;
        list_remove(node);
        buffer_free(&fetch->name);
        free(fetch);
    }
}

void engine_put(struct engine *e, const struct key *key, const struct record *record)
{
    BUFFER_AUTO struct buffer name = {0};
    struct fake_row *row = fake_row(e, key);
    fake_touch(e, fake_name(&name, key->keyspace, key->bytes));
    if (row == NULL) {
        row = mem_zalloc(sizeof(*row));
        map_put(e->rows, buffer_slice(&name), row);
    }
    uint8_t *old = row->bytes;
    row->bytes = mem_dup(record->value.data, record->value.len);
    row->record = *record;
    row->record.value = slice_make(row->bytes, record->value.len);
    row->cold = false;
    free(old);
}

void engine_edit(struct engine *e, const struct key *key, struct record *record,
                 const struct edit *edit)
{
    size_t len = edit_length(edit, record->value.len);
    MEM_AUTO uint8_t *value = mem_alloc(len);
    edit_apply(value, record->value, edit);
    record->value = slice_make(value, len);
    engine_put(e, key, record);
    *record = fake_row(e, key)->record;
}

uint64_t engine_active_bytes(struct engine *e, const struct key *key)
{
    return 0;
}

static int fake_order(const void *a, const void *b)
{
    return slice_compare(((const struct engine_row *)a)->key, ((const struct engine_row *)b)->key);
}

static bool fake_in_range(const struct engine_scan *scan, struct slice key)
{
    if (scan->has_start) {
        int order = slice_compare(key, scan->start);
        if (order < 0 || (order == 0 && scan->start_exclusive))
            return false;
    }
    return !scan->has_end || slice_compare(key, scan->end) < 0;
}

static void fake_scan_run(struct engine *e, struct engine_scan *scan)
{
    size_t at = 0, count = 0;
    uint64_t bytes = 0;
    struct slice name;
    void *value;
    struct engine_row *rows = mem_alloc((map_count(e->rows) + 1) * sizeof(*rows));
    while (map_next(e->rows, &at, &name, &value)) {
        const struct fake_row *row = value;
        uint32_t keyspace;
        memcpy(&keyspace, name.data, sizeof(keyspace));
        struct slice key = slice_make(name.data + 4, name.len - 4);
        if (scan->partition >= 0 &&
            slot_partition(slot_of(key), FAKE_PARTITIONS) != scan->partition)
            continue;
        if (keyspace == scan->keyspace && record_live(&row->record, scan->now_ms) &&
            fake_in_range(scan, key) && !(scan->strings_only && record_typed(&row->record)))
            rows[count++] = (struct engine_row){key, row->record.value, row->record.expire_ms,
                                                record_type(&row->record)};
    }
    qsort(rows, count, sizeof(*rows), fake_order);
    for (size_t i = 0; scan->reverse && i < count / 2; i++) {
        struct engine_row swap = rows[i];
        rows[i] = rows[count - 1 - i];
        rows[count - 1 - i] = swap;
    }
    scan->more = count > scan->limit_rows;
    scan->row_count = scan->more ? scan->limit_rows : count;
    scan->rows = rows;
    for (uint64_t i = 0; i < scan->row_count; i++)
        bytes += rows[i].key.len + (scan->keys_only ? 0 : rows[i].value.len);
    scan->done(scan, scan->row_count > 1 && bytes > scan->limit_bytes ? ST_LIMIT : 0);
}

void engine_scan(struct engine *e, struct engine_scan *scan)
{
    scan->impl = e;
    if (e->defer_scans)
        e->scan = scan;
    else
        fake_scan_run(e, scan);
}

void engine_scan_page(struct engine *e, struct engine_scan *scan, uint64_t dead_max)
{
    engine_scan(e, scan);
}

void engine_scan_free(struct engine_scan *scan)
{
    struct engine *e = scan->impl;
    if (e == NULL) /* it never ran */
        return;
    if (e->scan == scan)
        e->scan = NULL;
    free(scan->rows);
    scan->rows = NULL;
}

static double fake_count(struct engine *e, struct engine_count *count)
{
    double expiries_ms = 0;
    size_t at = 0;
    struct slice name;
    void *value;
    while (map_next(e->rows, &at, &name, &value)) {
        const struct fake_row *row = value;
        uint32_t keyspace;
        memcpy(&keyspace, name.data, sizeof(keyspace));
        if (keyspace != count->keyspace || !record_live(&row->record, count->now_ms))
            continue;
        count->keys++;
        count->keys_expiring += (row->record.flags & RECORD_EXPIRES) != 0;
        expiries_ms += (double)row->record.expire_ms;
    }
    return expiries_ms;
}

double engine_expiries_ms(struct engine *e, uint32_t keyspace)
{
    struct engine_count count = {.keyspace = keyspace};
    return fake_count(e, &count);
}

void engine_count(struct engine *e, struct engine_count *count)
{
    e->counts_unknown -= e->counts_unknown > 0;
    fake_count(e, count);
    count->done(count, 0);
}

void engine_count_cancel(struct engine *e, struct engine_count *count)
{
}

int engine_count_known(struct engine *e, uint32_t keyspace, uint64_t *ret_keys,
                       uint64_t *ret_expiring)
{
    struct engine_count count = {.keyspace = keyspace};
    if (e->counts_unknown > 0)
        return ST_AGAIN;
    fake_count(e, &count);
    *ret_keys = count.keys;
    *ret_expiring = count.keys_expiring;
    return 0;
}

void engine_count_soon(struct engine *e, uint32_t keyspace)
{
}

void engine_expiry_watch(struct engine *e, struct engine_expiry *x)
{
}

/* It has no generations, so nothing is logged as a splice. */
struct shared_bytes *engine_value_block(struct engine *e, const struct key *key, struct slice value)
{
    return NULL;
}

int engine_peek_base(struct engine *e, const struct key *key, struct record *ret_record)
{
    return ST_NOTFOUND;
}

int engine_load(struct engine *e, const struct key *key, struct record *ret_record)
{
    return engine_look(e, key, ret_record);
}

void engine_warm(struct engine *e)
{
}

void engine_count_estimate(struct engine *e, uint32_t keyspace, uint64_t *ret_keys,
                           uint64_t *ret_expiring)
{
    *ret_keys = *ret_expiring = 0;
}

int engine_random(struct engine *e, uint32_t keyspace, uint64_t random, uint64_t now_ms,
                  struct buffer *out)
{
    return ST_COLD;
}

void engine_drop_keyspace(struct engine *e, uint32_t keyspace)
{
}

uint32_t engine_keyspace_next(const struct engine *e, uint32_t behind)
{
    return 0;
}

bool engine_turn(struct engine *e, uint64_t lsn, uint64_t now_ms)
{
    struct engine_scan *scan = e->scan;
    if (scan == NULL || e->scan_turns == 0 || --e->scan_turns > 0)
        return false;
    e->scan = NULL;
    fake_scan_run(e, scan);
    return false;
}

void engine_flush(struct engine *e, uint64_t lsn)
{
}

bool engine_flushed(const struct engine *e)
{
    return true;
}

bool engine_idle(const struct engine *e)
{
    return true;
}

uint64_t engine_flushed_lsn(const struct engine *e)
{
    return 0;
}

int64_t engine_keyspace_highest(const struct engine *e, unsigned half)
{
    return -1;
}

void engine_note_use(struct engine *e, const struct key *key)
{
}

bool engine_weighs(const struct engine *e, uint32_t keyspace)
{
    return false;
}

unsigned engine_pressure(const struct engine *e)
{
    return e->pressure;
}

int engine_flush_error(const struct engine *e)
{
    return e->flush_error;
}

uint64_t engine_flush_failures(const struct engine *e)
{
    return 0;
}

void engine_keep_deleted(struct engine *e, uint16_t partition, uint64_t purge_stamp)
{
}

bool engine_keeps_deleted(const struct engine *e, uint16_t partition)
{
    return false;
}

void engine_stats(const struct engine *e, struct engine_stats *ret_stats)
{
    *ret_stats = e->stats;
}

/* --- what tests do with it --- */

/* Finishes what runs in the background. */
static inline void fake_engine_work(struct engine *e)
{
    struct list_node *node;
    while ((node = list_pop_front(&e->fetches)) != NULL) {
        struct fake_fetch *fetch = list_entry(node, struct fake_fetch, link);
        struct engine_wait *wait = fetch->wait;
        if (fetch->row != NULL && e->fetch_status == 0)
            fetch->row->cold = false;
        if (!fetch->header_only || !fake_is_string(fetch->row))
            fake_touch(e, buffer_slice(&fetch->name));
        else if (e->touched != NULL && map_get(e->touched, buffer_slice(&fetch->name)) == NULL)
            map_put(e->touched, buffer_slice(&fetch->name), &fake_header);
        buffer_free(&fetch->name);
        free(fetch);
        e->fetched++;
        wait->done(wait, e->fetch_status);
    }
    struct engine_scan *scan = e->scan;
    e->scan = NULL;
    if (scan != NULL)
        fake_scan_run(e, scan);
}

/* From now on every key, there or not, is cold until it is fetched or put; but for those of
 * keyspaces with a number above `tiered`, which are new. */
static inline void fake_engine_all_cold(struct engine *e, uint32_t tiered)
{
    map_free(e->touched);
    e->touched = map_create(1);
    e->tiered = tiered;
}

static inline void fake_engine_chill(struct engine *e)
{
    size_t at = 0;
    struct slice name;
    void *value;
    while (map_next(e->rows, &at, &name, &value))
        ((struct fake_row *)value)->cold = true;
}
