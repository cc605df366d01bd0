/* MACHINE_PEEK: a partition's part in an atomic read without locks (route/txn_peek.c).
 *
 * The request has the bytes of a LOCK (machine_txn.h), but is a read, and waits for locked keys as
 * any read does. The result is
 *
 *   u64 version | u64 the log's time | a record for each key with MACHINE_KEY_WANTED
 *
 * If two reads of the same keys get the same version, no key changed between them. The version is a
 * hash over the stamps of the keys that exist. An absent key has no stamp, and may have come and
 * gone. For it the hash takes the leader's term and a count of puts, from a table in memory whose
 * counters are shared by many keys. So then a version may also change without a reason. */
#pragma once

#include "machine/machine_item.h"

/* With MACHINE_COLD the rows are in m->cold. With MACHINE_LOCKED the holder is in *locked. */
enum machine_outcome machine_peek(struct machine *m, struct group *g,
                                  const struct machine_opened *o, struct buffer *locked,
                                  struct buffer *out);
void machine_peek_free(struct machine *m);
