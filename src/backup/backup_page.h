/* Pages of backups: rows of one keyspace in one partition, in the order of their keys, compressed
 * (zstd). Named by what they hold, so that equal pages are stored once, whatever backup they are
 * of.
 *
 *   rows x (u64 expire_ms, 0: never | u32 length + 2^30 x form | key | u32 length | value)
 *
 * Numbers are little endian. Forms are those of wire/backup_row.h; that of a string is 0. A page of
 * a backup has either keys, or nodes of collections. Nodes count as no keys, and are in no sum.
 *
 * Where a page ends depends on the keys around it, and not on how many rows are before: so a row
 * that comes or goes changes one page or two. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "objstore/store.h"
#include "wire/backup_row.h"

#define BACKUP_PAGE_ID_CHARS 64 /* BLAKE2b-256 of the rows, in hexadecimal digits */

/* Of keys, in any order and however they are split: equal rows have equal sums. Those that expire
 * are counted apart, as they may be gone when somebody looks again. The object id in a head is left
 * out, as a restore gives it another. Siblings count as the string that a trial makes of them. */
struct backup_sum {
    uint64_t rows, bytes, hash;
    uint64_t expiring_rows, expiring_hash;
};

struct backup_item {
    enum backup_form form;
    struct slice key, value;
    uint64_t expire_ms; /* 0: never */
    bool gone;          /* there is no such key; only where changes are told */
};

static inline bool backup_item_expired(const struct backup_item *item, uint64_t now_ms)
{
    return item->expire_ms != 0 && item->expire_ms <= now_ms;
}

struct backup_longest { /* of some keys and strings */
    uint64_t key_bytes, value_bytes;
};

void backup_longest_add(struct backup_longest *longest, uint64_t key_bytes, uint64_t value_bytes);
void backup_longest_add_item(struct backup_longest *longest, const struct backup_item *item);

void backup_sum_add(struct backup_sum *sum, const struct backup_item *item);
void backup_sum_join(struct backup_sum *sum, const struct backup_sum *more);
bool backup_sum_equal(const struct backup_sum *a, const struct backup_sum *b);

void backup_page_add(struct buffer *rows, const struct backup_item *item);
/* Whether the page ends behind that row. */
bool backup_page_ends(const struct buffer *rows, const struct backup_item *last);

struct backup_page {
    unsigned partition;
    char id[BACKUP_PAGE_ID_CHARS + 1];
    uint64_t rows, stored_bytes; /* rows: those that are keys */
    bool nodes;
};

/* All that the store has, as the two below want to know it. */
int backup_page_list(struct store *s, struct failure *failure, struct store_list *ret_there);
/* Takes the pages that are noted as damaged out of *there, so that they are stored anew. */
int backup_page_distrust(struct store *s, struct store_list *there, struct failure *failure,
                         struct store_list *ret_notes);
/* Removes the page's note, if it is among `notes`: it was stored anew, and synced. A note that
 * stays costs only another write. */
void backup_page_mended(struct store *s, const struct store_list *notes,
                        const struct backup_page *page);
/* Whether that object below BACKUP_DAMAGED is the note of a page that is not there. */
bool backup_page_note_is_stale(const struct store_list *there, const char *note);
/* Compresses the rows into *packed, which is empty before. *inout_page gets its id and size. Any
 * thread may call this. */
int backup_page_pack(const struct store *s, struct slice rows, struct failure *failure,
                     struct backup_page *inout_page, struct buffer *packed);
/* Stores what was packed, by store_put_later(), unless the same is there. *ret_new: bytes that are
 * written. */
int backup_page_put(struct store *s, const struct store_list *there, const struct backup_page *page,
                    struct buffer *packed, struct failure *failure, uint64_t *ret_new);
/* Both in one, under a name that is given: written anew in any case. */
int backup_page_put_as(struct store *s, const char *name, struct slice rows,
                       struct failure *failure, struct backup_page *inout_page);
int backup_page_get_as(struct store *s, const char *name, const struct backup_page *page,
                       struct failure *failure, struct buffer *rows);
/* Whether it is there, as long as it was; what is in it is not looked at. */
int backup_page_check(const struct store_list *there, const struct backup_page *page,
                      const char *keyspace, struct failure *failure);
/* The rows of a page, whole and undamaged, or a failure that names the partition and keyspace. One
 * that is damaged is noted in the store, where that can be written to. */
int backup_page_get(struct store *s, const struct backup_page *page, const char *keyspace,
                    struct failure *failure, struct buffer *rows);
/* Takes the first row off *rows. False at the end. */
bool backup_page_next(struct slice *rows, struct backup_item *ret_item);
