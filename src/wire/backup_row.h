/* Rows of a backup, as BACKUP READ gives them, one behind the other (little endian):
 *
 *   u8 kind + 16 x form | u32 space | u64 expire_ms, 0: never | u32 length | key | u32 length
 *   | value
 *
 * Builds without collections know only form 0, and fail on a row of another one.
 *
 * A transaction over several partitions that was in progress at the backup's moment has its writes
 * in each of them, and in one, if it was committed, the decision. Whoever puts a backup together
 * takes the writes of those that were decided, in place of the rows, and leaves out the others. */
#pragma once

#include <stdbool.h>

#include "base/buffer.h"

enum backup_row_kind {
    BACKUP_ROW = 1,  /* a key that lives */
    BACKUP_PUT,      /* a transaction's write; the key begins with its name */
    BACKUP_DELETE,   /* likewise */
    BACKUP_DECISION, /* the key is the name of a transaction that was committed */
    BACKUP_GONE,     /* a key that does not live any more, among those that have changed */
    BACKUP_KINDS_END,
};

/* The numbers are stored, in pages (backup/backup_page.h). */
enum backup_form {
    BACKUP_STRING,
    BACKUP_HEAD,     /* of a collection (types/head.h) */
    BACKUP_NODE,     /* types/nodes.h; in the space of its head, behind all keys of the partition */
    BACKUP_SIBLINGS, /* the concurrent values of a key: n x (u64 expire_ms | u32 length | value) */
    BACKUP_FORMS_END,
};

#define BACKUP_TXN_BYTES 18 /* the name of a transaction */

struct backup_row {
    enum backup_row_kind kind;
    enum backup_form form;
    uint32_t space; /* the incarnation of a keyspace, as BACKUP BEGIN names it */
    uint64_t expire_ms;
    struct slice key, value;
};

void backup_row_put(struct buffer *out, const struct backup_row *row);
/* Takes the first row off *in. ST_NOTFOUND at the end, ST_PROTOCOL: it is none. */
int backup_row_take(struct slice *in, struct backup_row *ret_row);

/* One value in a row of BACKUP_SIBLINGS. false: there is none left, or *in is malformed and stays.
 */
void backup_sibling_put(struct buffer *out, struct slice value, uint64_t expire_ms);
bool backup_sibling_take(struct slice *in, struct slice *ret_value, uint64_t *ret_expire_ms);
