/* The checker of the workload `replica`. It sees all replicas and all answers, and compares each
 * answer with what was promised before.
 *
 * Of each key it keeps what was PROMISED: all that was acknowledged at QUORUM, or shown by a read
 * at QUORUM, merged. A promise ends when a power cut of all that held it has lost it (never with
 * fsync always), or below the floor, by a DEL that all replicas know of, acknowledged or not.
 *
 * What it reports: see CHECKS in replica_check.c. */
#pragma once

#include "replica/dots.h"
#include "sim/replica/replica_meaning.h"
#include "sim/world/world.h"

#define CHECK_KEYS_MAX 8u
#define CHECK_SET_MIN  1000 /* values that are set are multiples of it; the rest was added */

struct replica_check;

/* The moment at which something begins: what it must not miss. */
struct check_mark {
    const struct meaning *promised;
    unsigned ended;
};

struct replica_check *check_new(struct world *w, struct arena *a, bool always);
void check_free(struct replica_check *c);

struct check_mark check_mark(const struct replica_check *c, unsigned key);

/* A record that stands in the log of some replica. */
void check_record(struct replica_check *c, unsigned key, const struct meaning *m);

/* A write was answered: `record` is what it made of the key at its coordinator. rows: what each
 * replica holds durably; sure: whether it may have forgotten nothing. */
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
/* INCR or EXPIRE at QUORUM, begun at `mark`, made this; NULL: it found nothing to change. now_ms:
 * by the latest clock. */
void check_built(struct replica_check *c, unsigned key, const struct meaning *m,
                 struct check_mark mark, uint64_t now_ms);
/* A read at QUORUM that began at `mark` shows this. */
void check_shown(struct replica_check *c, unsigned key, const struct meaning *m,
                 struct check_mark mark);
/* What one client was shown or wrote at QUORUM: `saw` gets more, and a later read of that client,
 * at any replica and level, shows no less. */
void check_saw(const struct replica_check *c, unsigned key, const struct meaning *m,
               struct check_mark *saw);
void check_session(struct replica_check *c, unsigned key, const struct meaning *m,
                   struct check_mark saw);
/* A replica that shows something holds it as durably as is promised: `row`. */
void check_held(struct replica_check *c, unsigned key, const struct meaning *m,
                const struct meaning *row);
/* A SET of this value was refused, surely without effect. */
void check_refused(struct replica_check *c, unsigned key, int64_t value);

/* What is left of a key after a power cut, at all replicas together. */
void check_power_cut(struct replica_check *c, unsigned key, const struct meaning *left);
void check_floor(struct replica_check *c, uint64_t floor);
/* The floor has risen. seen: of each owner that may have forgotten nothing. */
void check_below(struct replica_check *c, const struct dots *const *seen, unsigned owners);
/* A replica that may have forgotten nothing takes what it has not seen; `floor` is its own. */
void check_new_to(struct replica_check *c, unsigned replica, const struct meaning *m,
                  uint64_t floor);

/* A replica has seen only what it holds, or what was beaten by what it holds. */
void check_seen(struct replica_check *c, unsigned replica, const struct dots *seen,
                const struct meaning *const *rows, unsigned keys);
/* What all replicas have in the end. added: by all increments that were ever asked for. */
void check_end(struct replica_check *c, unsigned key, const struct meaning *m, int64_t added);
