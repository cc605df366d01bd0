/* Rows of a backup, as BACKUP READ returns them, concatenated (little endian):
 *
 *   u8 kind + 16 x form | u32 space | u64 expire_ms, 0: never | u32 length | key | u32 length
 *   | value
 *
 * Builds without collections know only form 0, and fail on any other.
 * A head with field TTLs travels as form 15, so that older tools fail instead of writing a backup
 * of too low a format.
 *
 * A multi-partition transaction may be in progress at the time of the backup. Each of its
 * partitions then has its pending writes, and one has the decision if it was committed. The
 * backup's reader applies the writes of committed transactions over the rows, and drops the
 * others. */
#pragma once

#include <stdbool.h>

#include "base/buffer.h"

enum backup_row_kind {
    BACKUP_ROW = 1,  /* a live key */
    BACKUP_PUT,      /* a transaction's write; the key begins with the transaction's name */
    BACKUP_DELETE,   /* a transaction's delete, keyed like BACKUP_PUT */
    BACKUP_DECISION, /* the key is the name of a transaction that was committed */
    BACKUP_GONE,     /* in an incremental read: a key that no longer exists */
    BACKUP_KINDS_END,
};

/* These numbers are stored in backup pages (backup/backup_page.h). */
enum backup_form {
    BACKUP_STRING,
    BACKUP_HEAD, /* the head of a collection (types/head.h) */
    /* A collection's tree node (types/nodes.h). It has its head's `space`, and follows all keys of
     * the partition. */
    BACKUP_NODE,
    BACKUP_SIBLINGS, /* the concurrent values of a key: n x (u64 expire_ms | u32 length | value) */
    BACKUP_FORMS_END,
};

#define BACKUP_TXN_BYTES 18 /* length of a transaction's name */

struct backup_row {
    enum backup_row_kind kind;
    enum backup_form form;
    uint32_t space; /* the incarnation of a keyspace, as BACKUP BEGIN names it */
    uint64_t expire_ms;
    struct slice key, value;
    bool field_ttls; /* of BACKUP_HEAD */
};

void backup_row_put(struct buffer *out, const struct backup_row *row);
/* Consumes the first row of *in. Returns ST_NOTFOUND at the end, and ST_PROTOCOL if malformed. */
int backup_row_take(struct slice *in, struct backup_row *ret_row);

/* Encode and decode one value of a BACKUP_SIBLINGS row. Decoding returns false at the end or on
 * malformed input, and then leaves *in unchanged. */
void backup_sibling_put(struct buffer *out, struct slice value, uint64_t expire_ms);
bool backup_sibling_take(struct slice *in, struct slice *ret_value, uint64_t *ret_expire_ms);
