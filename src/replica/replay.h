/* What a start learns of a replica from its log, beside the rows: which dots it has seen since it
 * kept its state last, and the keys of its latest records (latest.h).
 *
 * With these keys it can give others what they have missed without a look at all of its rows. After
 * a power cut of all nodes each lacks the last second of some other, and nobody serves reads of
 * several replicas before that has come.
 *
 * The keys go back as far as each state says that it follows from the one before it by the
 * records between them. The first one after a start never does: rows may have been ahead of the
 * log. */
#pragma once

#include "replica/latest.h"

struct replay {
    struct dots seen; /* of the last state, and of the records since */
    struct latest latest;
    bool lists;  /* there was a state, and what comes behind it is listed */
    uint64_t id; /* of that state */
};

void replay_init(struct replay *p, struct latest_pool *pool); /* pool: as in replica_start */
void replay_done(struct replay *p);

/* In the order of the log: what replica_ops.keep() and put() were given. Both may be damaged. */
void replay_state(struct replay *p, struct slice state);
void replay_record(struct replay *p, const struct key *key, const struct record *record);
