/* Reads the rows of a home into pages, while clients write them (reshard.h).
 *
 * A scan passes the keys and then the tree nodes, at move-rate-bytes. Rows that are written
 * meanwhile are noted, and read again (reshard_noted.h). Rows go out whole, and absent ones as
 * deletes. No row is read again while a scan is pending, so a later page never has an older value.
 *
 * A tree node goes to the partition of the key in its object's 'O' row, behind a copy of that row.
 * Objects that are dead, or that a restore has open, are skipped. RENAME gives an object to a key
 * of another partition, and perhaps back. So the copy's id is a digest of the old id and the 'O'
 * row's stamp, and a put of that row copies the object again. The sweep deletes the earlier copy.
 */
#pragma once

#include "route/reshard/reshard_noted.h"

struct reshard_copy;

/* Both `noted` and `pages` must outlive it. */
struct reshard_copy *reshard_copy_create(struct reshard_noted *noted, struct reshard_pages *pages);
void reshard_copy_free(struct reshard_copy *c);
/* Copies a limited number of rows, unless the pages are full. Returns true if the scan and the
 * round have ended. */
bool reshard_copy_step(struct reshard_copy *c);
