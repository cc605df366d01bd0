/* Decodes the steps of a transaction (machine_txn.h) for machine_lock.c. machine_step.c also has
 * the encoders. */
#pragma once

#include "machine/machine_private.h"

struct step { /* a decoded step */
    struct machine_txn txn;
    uint8_t flags;
    uint64_t time;
    struct slice partitions;
    struct reader rest; /* conditions, keys */
};

struct lock_key {
    unsigned db; /* set only by step_next_key() */
    uint32_t keyspace, incarnation;
    uint8_t flags;
    struct slice key, value;
    uint64_t expire_ms;
};

bool step_open(const struct machine_opened *o, struct step *ret_step);
/* Whether the step's conditions and keys are valid for this group. */
bool step_sound(const struct machine *m, const struct group *g, const struct machine_opened *o,
                const struct step *s);
/* Advances r to the keys. The step must have passed step_sound(). */
void step_skip_conditions(const struct machine_opened *o, struct reader *r);
bool step_next_key(struct reader *r, const struct machine_opened *o, struct lock_key *ret_key);
/* Decodes the next key of a transaction's 'T' row (machine_txn.h). */
bool step_next_row_key(struct reader *r, struct lock_key *ret_key);

bool step_is_node(const struct lock_key *k);
struct key step_data_key(const struct machine *m, const struct group *g, uint32_t incarnation,
                         struct slice bytes);
/* The key of the row that `k` names: a user's key or a tree node. */
struct key step_row_key(const struct machine *m, const struct group *g, const struct lock_key *k);
/* Appends the record of `k` to a step's result. `record` is NULL for an absent row. */
void step_write_record(struct buffer *out, const struct lock_key *k, const struct record *record);
