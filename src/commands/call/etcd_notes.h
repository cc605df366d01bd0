/* Each shard keeps the lease notes (etcd/lease_notes.h) of the last few stores that it has led. */
#pragma once

#include "call/call_collection.h"
#include "etcd/lease_notes.h"

/* Returns the notes of an existing store. Returns NULL where the handler may see old rows, or runs
 * away from the store's shard: on a follower, or in a transaction outside the partition's lane. */
struct lease_notes *etcd_notes_of(const struct call *c, const struct open_key *store);
