/* What a backup gets of a partition's records (wire/backup_row.h): either the rows of clients'
 * keyspaces, or what transactions in progress are about to write. The rows that name the owners of
 * objects are left out: a restore finds those by the heads.
 *
 * backup_rows_put() runs on the thread that reads the image, so that a shard which serves clients
 * only passes pages on. One of them has one walk at a time, and is asked for another only between
 * two pages. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "store/record.h"

enum backup_part { BACKUP_PART_LOCKS, BACKUP_PART_ROWS };

struct backup_rows;

/* made_ms: rows that had expired by then are left out. trees: node_has_trees(). */
struct backup_rows *backup_rows_create(uint64_t made_ms, bool trees);
void backup_rows_free(void *rows);
/* changed: the walk is of what has changed since another image, so what is gone is said. */
void backup_rows_choose(struct backup_rows *rows, enum backup_part part, bool changed);
enum backup_part backup_rows_part(const struct backup_rows *rows);
/* For struct engine_image_options. ST_CORRUPT: a row of a transaction or of siblings is malformed.
 */
int backup_rows_put(void *rows, struct buffer *out, const struct record_op *op);
