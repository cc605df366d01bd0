/* MACHINE_PEEK: a partition's part in an atomic read without locks (route/txn/txn_peek.c).
 *
 * The request has the bytes of a LOCK (machine_txn.h), but is a read, and waits for locked keys as
 * any read does. The result is
 *
 *   u64 version | u32 count of puts | u64 the log's time
 *   | a record for each key with MACHINE_KEY_WANTED
 *
 * The second read of the same keys wants no records, and has the first one's count as its time. If
 * both get the same version, no key changed between them.
 *
 * The version is a hash over the stamps of the keys that exist. An absent key has no stamp, and may
 * have come and gone. For it the hash takes the leader's term, and whether a table in memory has
 * seen a put since the count. The table wrongly says yes if two other keys of a slot were put. */
#pragma once

#include "machine/machine_item.h"

/* With MACHINE_COLD the rows are in m->cold. With MACHINE_LOCKED the holder is in *locked. */
enum machine_outcome machine_peek(struct machine *m, struct group *g,
                                  const struct machine_opened *o, struct buffer *locked,
                                  struct buffer *out);
void machine_peek_free(struct machine *m);
