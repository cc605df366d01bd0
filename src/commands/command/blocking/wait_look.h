/* Checks whether a key has anything for the clients that wait for it (waits.h). */
#pragma once

#include "command/blocking/waits.h"
#include "store/cold_rows.h"

struct shard;

struct wait_offer {
    enum wait_news all;    /* result for every waiter; if WAIT_NOTHING, the fields below apply */
    uint64_t elements;     /* size of a list or sorted set, or a group's undelivered entries */
    struct stream_id last; /* a stream's last id; for etcd's store, `ms` is the revision */
};

/* `record` is the key's record, or NULL if absent. A damaged collection is WAIT_READY for all
 * waiters, so that their tries report it. Returns false if tree nodes are cold; `cold` is then
 * fetching them. */
bool wait_look(struct shard *shard, const struct key *key, const struct record *record,
               enum wait_kind kind, struct slice group, struct cold_rows *cold,
               struct wait_offer *ret_offer);
