/* What is left to be done of a transaction that is decided: each partition resolves, and then home
 * forgets the decision. Nobody waits for it; what fails is left to who meets the locks. */
#pragma once

#include <stdint.h>

#include "machine/machine_txn.h"

struct front;
struct machine_txn;
struct reach;

enum txn_tail_kind {
    TAIL_RELEASES, /* aborted, or given up before it could be committed */
    TAIL_COMMITS,  /* and home forgets it, when `parts` are all */
    TAIL_COMMITS_ONE,
};
void txn_tail(struct front *f, const struct machine_txn *id, uint64_t time, enum txn_tail_kind kind,
              const uint16_t *parts, unsigned count, uint64_t writer);
void txn_tail_free_all(struct reach *r);
