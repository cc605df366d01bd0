#include "backup/backup_page.h"

#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "backup/packed.h"
#include "base/codec.h"
#include "base/hash.h"
#include "types/head.h"

#define LEVEL         1 /* zstd level; fast enough to keep up with the rows */
#define BYTES_MIN     (2u << 20)
#define BYTES_MORE    (6u << 20) /* average bytes of a page beyond BYTES_MIN */
#define BYTES_MAX     (24u << 20)
#define ID_BYTES      (BACKUP_PAGE_ID_CHARS / 2)
#define NAME_BYTES    (sizeof(BACKUP_PAGES "ab/") + BACKUP_PAGE_ID_CHARS)
#define ROW_BYTES_MAX ((uint64_t)80 << 20) /* the longest key and value */
#define FORM_SHIFT    30

_Static_assert(BACKUP_FORMS_END == 1u << (32 - FORM_SHIFT), "every form in a page is known");

/* --- sums --- */

static uint64_t value_hash(uint32_t seed, const struct backup_item *item)
{
    const struct slice value = item->value;
    const uint8_t *object = item->form == BACKUP_HEAD ? head_object(value) : NULL;
    if (object == NULL)
        return hash_murmur3(seed + (item->form == BACKUP_HEAD), value.data, value.len);
    size_t before = (size_t)(object - value.data);
    if (head_is_etcd(value)) /* a restore raises its revision; its nodes are compared */
        return hash_murmur3(seed, value.data, before);
    return hash_murmur3((uint32_t)hash_murmur3(seed, value.data, before),
                        object + HEAD_OBJECT_BYTES, value.len - before - HEAD_OBJECT_BYTES);
}

static uint64_t item_hash(const struct backup_item *item)
{
    uint64_t hash = hash_murmur3((uint32_t)item->key.len, item->key.data, item->key.len);
    hash ^= value_hash((uint32_t)hash, item);
    return hash_murmur3((uint32_t)(item->expire_ms >> 32) ^ (uint32_t)item->expire_ms, &hash,
                        sizeof(hash));
}

void backup_sum_add(struct backup_sum *sum, const struct backup_item *item)
{
    if (item->form == BACKUP_NODE)
        return;
    uint64_t hash = item_hash(item);
    if (item->expire_ms != 0 || (item->form == BACKUP_HEAD && head_due_ms(item->value) != 0)) {
        sum->expiring_rows++;
        sum->expiring_hash += hash;
        return;
    }
    sum->rows++;
    sum->bytes += item->key.len + item->value.len;
    sum->hash += hash;
}

void backup_sum_join(struct backup_sum *sum, const struct backup_sum *more)
{
    sum->rows += more->rows;
    sum->bytes += more->bytes;
    sum->hash += more->hash;
    sum->expiring_rows += more->expiring_rows;
    sum->expiring_hash += more->expiring_hash;
}

bool backup_sum_equal(const struct backup_sum *a, const struct backup_sum *b)
{
    return a->rows == b->rows && a->bytes == b->bytes && a->hash == b->hash &&
           a->expiring_rows == b->expiring_rows && a->expiring_hash == b->expiring_hash;
}

/* --- rows --- */

void backup_longest_add(struct backup_longest *longest, uint64_t key_bytes, uint64_t value_bytes)
{
    if (key_bytes > longest->key_bytes)
        longest->key_bytes = key_bytes;
    if (value_bytes > longest->value_bytes)
        longest->value_bytes = value_bytes;
}

void backup_longest_add_item(struct backup_longest *longest, const struct backup_item *item)
{
    if (item->form != BACKUP_NODE)
        backup_longest_add(longest, item->key.len, item->form != BACKUP_HEAD ? item->value.len : 0);
}

void backup_page_add(struct buffer *rows, const struct backup_item *item)
{
    buffer_append_u64(rows, item->expire_ms);
    buffer_append_u32(rows, (uint32_t)item->key.len | (uint32_t)item->form << FORM_SHIFT);
    buffer_append_slice(rows, item->key);
    buffer_append_u32(rows, (uint32_t)item->value.len);
    buffer_append_slice(rows, item->value);
}

bool backup_page_ends(const struct buffer *rows, const struct backup_item *last)
{
    if (rows->len < BYTES_MIN)
        return false;
    uint64_t chance = hash_murmur3(0, last->key.data, last->key.len) % BYTES_MORE;
    return rows->len >= BYTES_MAX || chance < last->key.len + last->value.len;
}

bool backup_page_next(struct slice *rows, struct backup_item *ret_item)
{
    struct backup_item item = {0};
    struct slice left = *rows;
    uint32_t word, value_len;
    if (!take_u64(&left, &item.expire_ms) || !take_u32(&left, &word) ||
        !take_bytes(&left, word % (1u << FORM_SHIFT), &item.key) || !take_u32(&left, &value_len) ||
        !take_bytes(&left, value_len, &item.value))
        return false;
    item.form = (enum backup_form)(word >> FORM_SHIFT);
    *rows = left;
    *ret_item = item;
    return true;
}

/* --- pages --- */

static void name_rows(const struct store *s, struct slice rows, char id[BACKUP_PAGE_ID_CHARS + 1])
{
    uint8_t hash[ID_BYTES];
    const uint8_t *key = store_names_key(s);
    crypto_generichash(hash, sizeof(hash), rows.data, rows.len, key,
                       key != NULL ? STORE_KEY_BYTES : 0);
    sodium_bin2hex(id, BACKUP_PAGE_ID_CHARS + 1, hash, sizeof(hash));
}

static void object_name(const char *id, char name[NAME_BYTES])
{
    snprintf(name, NAME_BYTES, BACKUP_PAGES "%.2s/%s", id, id);
}

int backup_page_list(struct store *s, struct failure *failure, struct store_list *ret_there)
{
    return store_list(s, BACKUP_PAGES, failure, ret_there);
}

int backup_page_pack(const struct store *s, struct slice rows, struct failure *failure,
                     struct backup_page *inout_page, struct buffer *packed)
{
    name_rows(s, rows, inout_page->id);
    int st = packed_put(rows, LEVEL, failure, packed);
    inout_page->stored_bytes = packed->len;
    return st;
}

bool backup_page_is_stored(struct store *s, const struct store_list *there,
                           const struct backup_page *page, struct slice packed)
{
    BUFFER_AUTO struct buffer stored = {0};
    struct failure ignored; /* the page is written again, which reports a store that fails */
    char name[NAME_BYTES];
    object_name(page->id, name);
    const struct store_object *same = store_list_find(there, name);
    return same != NULL && same->bytes == packed.len &&
           store_get(s, name, &ignored, &stored) == 0 && slice_equal(buffer_slice(&stored), packed);
}

int backup_page_put(struct store *s, const struct backup_page *page, struct buffer *packed,
                    struct failure *failure)
{
    char name[NAME_BYTES];
    object_name(page->id, name);
    return store_put_later(s, name, packed, failure);
}

int backup_page_put_as(struct store *s, const char *name, struct slice rows,
                       struct failure *failure, struct backup_page *inout_page)
{
    BUFFER_AUTO struct buffer packed = {0};
    int st = backup_page_pack(s, rows, failure, inout_page, &packed);
    return st == 0 ? store_put_later(s, name, &packed, failure) : st;
}

int backup_page_check(const struct store_list *there, const struct backup_page *page,
                      const char *keyspace, struct failure *failure)
{
    char name[NAME_BYTES];
    object_name(page->id, name);
    const struct store_object *o = store_list_find(there, name);
    if (o == NULL)
        return failure_set(failure, ST_NOTFOUND,
                           "rows of keyspace %s, partition %u, are missing: there is no %s.",
                           keyspace, page->partition, name);
    if (o->bytes != page->stored_bytes)
        return failure_set(failure, ST_CORRUPT,
                           "rows of keyspace %s, partition %u, are damaged: %s has another length.",
                           keyspace, page->partition, name);
    return 0;
}

int backup_page_get_as(struct store *s, const char *name, const struct backup_page *page,
                       struct failure *failure, struct buffer *rows)
{
    BUFFER_AUTO struct buffer packed = {0};
    char id[BACKUP_PAGE_ID_CHARS + 1] = "";
    buffer_clear(rows);
    int st = store_get(s, name, failure, &packed);
    if (st < 0)
        return st;
    if (packed_open(buffer_slice(&packed), BYTES_MAX + ROW_BYTES_MAX, rows) == 0)
        name_rows(s, buffer_slice(rows), id);
    if (strcmp(id, page->id) == 0)
        return 0;
    return failure_set(failure, ST_CORRUPT, "%s is not what was written.", name);
}

int backup_page_get(struct store *s, const struct backup_page *page, const char *keyspace,
                    struct failure *failure, struct buffer *rows)
{
    char name[NAME_BYTES];
    struct failure why;
    object_name(page->id, name);
    int st = backup_page_get_as(s, name, page, &why, rows);
    if (st < 0 && st != ST_CORRUPT)
        return failure_set(failure, st, "rows of keyspace %s, partition %u, can't be read: %.400s",
                           keyspace, page->partition, why.text);
    if (st == 0)
        return 0;
    return failure_set(failure, ST_CORRUPT,
                       "rows of keyspace %s, partition %u, are damaged: %s is not what was "
                       "written. The next backup writes it again, if the rows are the same then.",
                       keyspace, page->partition, name);
}
