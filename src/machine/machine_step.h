/* The bytes of a transaction's steps (machine_txn.h), as machine_lock.c reads them. machine_step.c
 * also writes them. */
#pragma once

#include "machine/machine_private.h"

struct step { /* a step's bytes, opened */
    struct machine_txn txn;
    uint8_t flags;
    uint64_t time;
    struct slice partitions;
    struct reader rest; /* conditions, keys */
};

struct lock_key {
    unsigned db; /* of a step only */
    uint32_t keyspace, incarnation;
    uint8_t flags;
    struct slice key, value;
    uint64_t expire_ms;
};

bool step_open(const struct machine_opened *o, struct step *ret_step);
/* Whether its conditions and keys make sense in this group. */
bool step_sound(const struct machine *m, const struct group *g, const struct machine_opened *o,
                const struct step *s);
/* Of a sound step. Afterwards r is where the keys begin. */
void step_skip_conditions(const struct machine_opened *o, struct reader *r);
bool step_next_key(struct reader *r, const struct machine_opened *o, struct lock_key *ret_key);
bool step_next_row_key(struct reader *r, struct lock_key *ret_key); /* of a row T */

bool step_is_node(const struct lock_key *k);
struct key step_data_key(const struct machine *m, const struct group *g, uint32_t incarnation,
                         struct slice bytes);
/* The row that it names: a key's, or a node. */
struct key step_row_key(const struct machine *m, const struct group *g, const struct lock_key *k);
/* Appends to a result. record NULL: the row is absent. */
void step_write_record(struct buffer *out, const struct record *record);
