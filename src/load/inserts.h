/* Which keys a load inserts, and which of them can be read. Inserts end in any order, so only the
 * keys below the first one that is not stored yet count as there. Any thread may call these.
 *
 * Not guaranteed: a key that INSERTS_AHEAD_MAX later ones have passed counts as there, stored or
 * not. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define INSERTS_AHEAD_MAX (1u << 20)
#define INSERTS_BETWEEN   15 /* new keys between two that are tried again */

struct inserts;

/* Keys below `first` are there; none from `last` on is inserted. retries: the key of an insert that
 * has failed is tried again, but so seldom that keys of a server that is away do not crowd out the
 * others. */
struct inserts *inserts_create(uint64_t first, uint64_t last, bool retries);
void inserts_free(struct inserts *inserts); /* NULL is allowed */

/* false: no key is left. */
bool inserts_begin(struct inserts *inserts, uint64_t *ret_key);
void inserts_end(struct inserts *inserts, uint64_t key, bool stored);

uint64_t inserts_there(const struct inserts *inserts);  /* keys 0 to this - 1 can be read */
uint64_t inserts_stored(const struct inserts *inserts); /* how many, also behind a gap */
