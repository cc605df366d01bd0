/* Imports a large hash, set or sorted set as finished tree nodes. Its trees are ordered by hash, so
 * ordinary commands would read and write a random leaf for each element.
 *
 *   1. The first elements go by ordinary commands (part.h), and a copy of them is kept. Most keys
 *      end here. These commands also prove the user's rights, and apply the keyspace's TTL.
 *   2. If the server accepts RESTOREROWS (handlers/restore_rows.c), the key is deleted, and further
 *      elements are only collected (spool.h).
 *   3. At the key's end they are sorted, and sent as tree nodes and a head.
 *
 * A row that is unusual, such as a long element or an invalid score, brings step 3 forward. That
 * row and the rest go by ordinary commands, so the server judges them. If TMPDIR fills up,
 * the collected elements go by ordinary commands too. */
#pragma once

#include "transfer/part.h"

struct bulk;

/* `client` is that of the sink. NULL, as for a dry run: everything goes by ordinary commands. */
struct bulk *bulk_create(struct client *client, struct sink *sink);
void bulk_free(struct bulk *b); /* NULL is allowed */

/* Like part_store(). The first part of a key discards what is held of an unfinished key. */
int bulk_store(struct bulk *b, struct slice key, const struct entry_view *entry,
               const struct sink_mark *mark, struct failure *failure);
