/* What log replay recovers for a replica besides its rows: the dots seen since it last saved its
 * state, and the keys of its latest records (latest.h).
 *
 * These keys let other replicas catch up without a scan of all rows. That matters after a power cut
 * of all nodes: each lacks the last second of another's writes, and serves no multi-replica reads
 * until it has them.
 *
 * The keys reach back as long as each saved state has the `follows` flag: it results from the
 * previous state and the records in between. The first state after a start never has the flag,
 * because the rows may have been ahead of the log. */
#pragma once

#include "replica/latest.h"

struct replay {
    struct dots seen; /* dots of the last saved state and of the records since */
    struct latest latest;
    bool lists;  /* a valid state was replayed, so later keys are added to `latest` */
    uint64_t id; /* the replica id in the last state */
};

void replay_init(struct replay *p, struct latest_pool *pool); /* pool: as in replica_start */
void replay_done(struct replay *p);

/* Call these in log order with the data of replica_ops.keep() and put(). It may be damaged. */
void replay_state(struct replay *p, struct slice state);
void replay_record(struct replay *p, const struct key *key, const struct record *record);
