/* The checker of the workload `replica`. It sees all replicas and all replies, and compares each
 * reply with what was promised before.
 *
 * The PROMISED state of a key is the merge of all writes that were acknowledged or read at QUORUM.
 * A promise ends when all replicas that held it lose it in power cuts (never with fsync always). It
 * also ends when the floor passes a later DEL, acknowledged or not, which all replicas then have.
 *
 * A replica is "sure" if it can't have lost writes. For the failures see CHECKS in
 * replica_check.c. */
#pragma once

#include "replica/dots.h"
#include "sim/replica/replica_meaning.h"
#include "sim/world/world.h"

#define CHECK_KEYS_MAX 8u
#define CHECK_SET_MIN  1000 /* SET values are multiples of this; a remainder comes from INCR */

struct replica_check;

/* A key's promises when a request begins. The request must not miss them. */
struct check_mark {
    const struct meaning *promised;
    unsigned ended;
};

struct replica_check *check_new(struct world *w, struct arena *a, bool always);
void check_free(struct replica_check *c);

struct check_mark check_mark(const struct replica_check *c, unsigned key);

/* Checks and registers a record that a replica has written to its log. */
void check_record(struct replica_check *c, unsigned key, const struct meaning *m);

/* An acknowledged write. record: the key's resulting state at the coordinator. rows: what each
 * replica holds durably. sure: for each replica, true if it can't have lost writes. */
struct check_answer {
    unsigned key, has;
    bool quorum;
    const struct meaning *record;
    struct check_mark mark;
    const struct meaning *const *rows;
    const bool *sure;
    unsigned count;
};
void check_wrote(struct replica_check *c, const struct check_answer *answer);
/* Checks the result `m` of an INCR or EXPIRE at QUORUM that began at `mark`. m is NULL if it found
 * nothing to change. now_ms is the time of the clock that is furthest ahead. */
void check_built(struct replica_check *c, unsigned key, const struct meaning *m,
                 struct check_mark mark, uint64_t now_ms);
/* Checks the result `m` of a read at QUORUM that began at `mark`. */
void check_shown(struct replica_check *c, unsigned key, const struct meaning *m,
                 struct check_mark mark);
/* check_saw() adds to `saw` a record that one client has read or written at QUORUM. check_session()
 * checks that a later read by that client, at any replica and level, covers `saw`. */
void check_saw(const struct replica_check *c, unsigned key, const struct meaning *m,
               struct check_mark *saw);
void check_session(struct replica_check *c, unsigned key, const struct meaning *m,
                   struct check_mark saw);
/* Checks that a replica's durable `row` covers the record `m` that it has shown. */
void check_held(struct replica_check *c, unsigned key, const struct meaning *m,
                const struct meaning *row);
/* Checks that a refused SET of this value had no effect. */
void check_refused(struct replica_check *c, unsigned key, int64_t value);

/* Call after a power cut. `left` is the merge of the key's rows on all replicas. */
void check_power_cut(struct replica_check *c, unsigned key, const struct meaning *left);
void check_floor(struct replica_check *c, uint64_t floor);
/* Checks that the owners have the same writes below the floor. Call when it has risen. seen: the
 * version vector of each sure owner. */
void check_below(struct replica_check *c, const struct dots *const *seen, unsigned owners);
/* Checks that a write that is new to a sure replica is above that replica's `floor`. */
void check_new_to(struct replica_check *c, unsigned replica, const struct meaning *m,
                  uint64_t floor);

/* Checks that the replica's rows contain or supersede each write in `seen`. */
void check_seen(struct replica_check *c, unsigned replica, const struct dots *seen,
                const struct meaning *const *rows, unsigned keys);
/* Checks the key's final state `m`. added: the sum of all increments that were requested. */
void check_end(struct replica_check *c, unsigned key, const struct meaning *m, int64_t added);
