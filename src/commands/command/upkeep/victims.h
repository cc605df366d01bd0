/* Deletes the keys that eviction has chosen, and announces them as `evicted`. A key stays if it has
 * been rewritten since, if a transaction has locked it, or if the delete fails.
 *
 * A leader proposes MACHINE_ROWS with the key's stamp as its condition, so logs hold only ordinary
 * deleted rows. A standalone node compares the stamp itself.
 *
 * Each replica needs the key's header for that. Where the leader has it on disk, it reads the
 * header first, in one small batch at a time. Thousands at once would delay the reads and the log
 * entries of other keyspaces for seconds. */
#pragma once

#include "command/upkeep/weighed.h"
#include "store/cold_rows.h"
#include "store/engine_page.h"

struct victims {
    const struct weighed *of;
    struct list_head cold, loading, pending; /* in each, the oldest first */
    struct cold_rows headers;                /* of `loading` */
    uint64_t bytes, memory_bytes;            /* their weight, and what they take here */
    uint64_t evicted;                        /* keys; the owner may reset it */
    struct buffer command;
    struct notices notices;
};

void victims_init(struct victims *all, const struct weighed *w);
void victims_done(struct victims *all);

bool victims_may_go(const struct weighed *w);
/* The key is of the i-th place, which this shard leads. */
void victims_add(struct victims *all, unsigned i, struct slice key,
                 struct engine_row_weight weight);
bool victims_are_many(const struct victims *all); /* no further page is to be added now */
bool victims_can_load(const struct victims *all);
void victims_load(struct victims *all); /* the next batch */
void victims_spare_cold(struct victims *all);
/* Stops waiting for deletes that have been pending for seconds. They may still be applied. */
void victims_give_up(struct victims *all);
