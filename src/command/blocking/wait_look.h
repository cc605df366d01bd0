/* What a key offers to the clients that wait for it (waits.h). */
#pragma once

#include "command/blocking/waits.h"
#include "store/cold_rows.h"

struct shard;

struct wait_offer {
    enum wait_news all;    /* for every waiter; if WAIT_NOTHING, see the rest */
    uint64_t elements;     /* of a list or sorted set, or undelivered entries of a group */
    struct stream_id last; /* of a stream; of etcd's store `ms` is the revision */
};

/* `record` is the key's, NULL if it is absent. A damaged collection is WAIT_READY for all, so that
 * their tries report it. false: nodes are on disk only, and were asked for by `cold`. */
bool wait_look(struct shard *shard, const struct key *key, const struct record *record,
               enum wait_kind kind, struct slice group, struct cold_rows *cold,
               struct wait_offer *ret_offer);
