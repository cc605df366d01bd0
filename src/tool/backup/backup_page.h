/* A backup page holds rows of one keyspace and partition, in key order, compressed by zstd. Pages
 * are named by a hash of their contents, so all backups share one copy of equal pages.
 *
 *   rows x (u64 expire_ms, 0: never | u32 length + 2^30 x form | key | u32 length | value)
 *
 * Numbers are little endian. Forms are defined in wire/backup_row.h; a string has form 0. A page of
 * a backup holds either keys or tree nodes of collections. Nodes don't count as keys or in sums.
 *
 * Page boundaries depend on the nearby keys, not on the number of preceding rows. So adding or
 * removing a row changes one or two pages. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "objstore/store.h"
#include "wire/backup_row.h"

#define BACKUP_PAGE_ID_CHARS 64 /* BLAKE2b-256 of the rows, in hexadecimal digits */

/* A checksum over keys, independent of their order and of page boundaries. Keys with a TTL are
 * summed separately, since they may expire before a comparison. A head's object id is excluded,
 * since a restore assigns a new one. Siblings count as the one string that a trial restore
 * writes. */
struct backup_sum {
    uint64_t rows, bytes, hash;
    uint64_t expiring_rows, expiring_hash;
};

struct backup_item {
    enum backup_form form;
    struct slice key, value;
    uint64_t expire_ms; /* 0: never */
    bool gone;          /* the key was deleted; only set when reading changes */
};

static inline bool backup_item_expired(const struct backup_item *item, uint64_t now_ms)
{
    return item->expire_ms != 0 && item->expire_ms <= now_ms;
}

struct backup_longest { /* maximum lengths of keys and of string values */
    uint64_t key_bytes, value_bytes;
};

void backup_longest_add(struct backup_longest *longest, uint64_t key_bytes, uint64_t value_bytes);
void backup_longest_add_item(struct backup_longest *longest, const struct backup_item *item);

void backup_sum_add(struct backup_sum *sum, const struct backup_item *item);
void backup_sum_join(struct backup_sum *sum, const struct backup_sum *more);
bool backup_sum_equal(const struct backup_sum *a, const struct backup_sum *b);

void backup_page_add(struct buffer *rows, const struct backup_item *item);
/* Whether the page should end after the row `last`. */
bool backup_page_ends(const struct buffer *rows, const struct backup_item *last);

struct backup_page {
    unsigned partition;
    char id[BACKUP_PAGE_ID_CHARS + 1];
    uint64_t rows, stored_bytes; /* rows counts keys, not tree nodes */
    bool nodes;
};

/* Lists the stored pages, for the `there` argument of the functions below. */
int backup_page_list(struct store *s, struct failure *failure, struct store_list *ret_there);
/* Compresses the rows into *packed, which is empty before. *inout_page gets its id and size. Any
 * thread may call this. */
int backup_page_pack(const struct store *s, struct slice rows, struct failure *failure,
                     struct backup_page *inout_page, struct buffer *packed);
/* Whether the page is in `there`, and reads back as `packed`. Any thread may call this. */
bool backup_page_is_stored(struct store *s, const struct store_list *there,
                           const struct backup_page *page, struct slice packed);
/* Stores a packed page by store_put_later(). */
int backup_page_put(struct store *s, const struct backup_page *page, struct buffer *packed,
                    struct failure *failure);
/* Packs and stores a page under the given name, even if it exists. */
int backup_page_put_as(struct store *s, const char *name, struct slice rows,
                       struct failure *failure, struct backup_page *inout_page);
int backup_page_get_as(struct store *s, const char *name, const struct backup_page *page,
                       struct failure *failure, struct buffer *rows);
/* Checks that the page exists and has the expected size. Does not read it. */
int backup_page_check(const struct store_list *there, const struct backup_page *page,
                      const char *keyspace, struct failure *failure);
/* Reads and verifies a page's rows. A failure names the partition and keyspace. */
int backup_page_get(struct store *s, const struct backup_page *page, const char *keyspace,
                    struct failure *failure, struct buffer *rows);
/* Takes the first row off *rows. False at the end. */
bool backup_page_next(struct slice *rows, struct backup_item *ret_item);
