/* Encodes a partition's records for a backup (wire/backup_row.h): either the rows of client
 * keyspaces, or the pending writes of open transactions. The owner rows of objects are omitted: a
 * restore derives them from the heads.
 *
 * backup_rows_put() runs on the thread that reads the image, so the shard only forwards finished
 * pages. A struct backup_rows serves one scan at a time, and may switch scans only between
 * pages. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "store/record.h"

enum backup_part { BACKUP_PART_LOCKS, BACKUP_PART_ROWS };

struct backup_rows;

/* made_ms: rows that had expired by then are left out. trees: node_has_trees(). */
struct backup_rows *backup_rows_create(uint64_t made_ms, bool trees);
void backup_rows_free(void *rows);
/* changed: the scan covers the changes since another image, so it also reports deleted keys. */
void backup_rows_choose(struct backup_rows *rows, enum backup_part part, bool changed);
enum backup_part backup_rows_part(const struct backup_rows *rows);
/* For struct engine_image_options. ST_CORRUPT: a row of a transaction or of siblings is malformed.
 */
int backup_rows_put(void *rows, struct buffer *out, const struct record_op *op);
