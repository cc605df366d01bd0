/* Evicts keys of one keyspace, in the partitions that one shard leads.
 *
 * A hand passes over them in key order, lap after lap. A key's last use is the later of its stamp
 * and its last read (store/read_times.h). Each lap samples that time among the keys that it leaves.
 * The next lap evicts keys that were among the oldest third, and have not been used since. So an
 * eviction scans three to four rows, and the first lap frees nothing. Nor does the first visit to a
 * partition that this shard has begun to lead, since its reads went elsewhere. Both exceptions end
 * after two seconds without a victim: a long first lap then goes by its samples so far.
 *
 * Under an LFU policy only the times of reads differ: those of keys that are read often lie in the
 * future.
 *
 * Under a volatile policy the hand learns where a partition's keys with a TTL begin and end. It
 * passes the other keys in between, as many in a round as the shard's time allows.
 *
 * A shard may hold only keys that are in use. So it pauses while its victims would be younger
 * than those of the oldest shard (node/sizes.h). A shard that may not evict, or has failed to for
 * three seconds, reports the lowest age, so that the others do not wait for it.
 *
 * Nothing is evicted while clients are paused or the keyspace spreads. */
#pragma once

#include "command/upkeep/weighed.h"
#include "node/sizes.h"
#include "store/weight_sum.h"

struct eviction;

struct eviction *eviction_create(const struct weighed *w); /* `w` outlives it */
void eviction_free(struct eviction *x);

/* Takes this shard's part of a round, in place of what is left of the last one. `led` is what the
 * shard has reported as evictable. */
void eviction_round(struct eviction *x, struct sizes_pace pace, struct weight_total led);
bool eviction_is_ready(const struct eviction *x); /* for a step; false for NULL */
void eviction_step(struct eviction *x);
uint64_t eviction_take_count(struct eviction *x);   /* keys evicted since the last call */
uint64_t eviction_age_ms(const struct eviction *x); /* for sizes_report_begin() */
