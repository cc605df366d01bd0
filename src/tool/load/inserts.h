/* Tracks which keys a load inserts, and which can be read. Inserts finish in any order, so only the
 * keys below the first unstored one count as readable. Thread-safe.
 *
 * Exception: a key that is INSERTS_AHEAD_MAX behind the newest counts as readable, stored or
 * not. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define INSERTS_AHEAD_MAX (1u << 20)
#define INSERTS_BETWEEN   15 /* new keys between two retries */

struct inserts;

/* Inserts keys `first` to `last` - 1; lower keys exist already. retries: retry failed inserts, but
 * rarely enough that the keys of a server that is down don't crowd out the others. */
struct inserts *inserts_create(uint64_t first, uint64_t last, bool retries);
void inserts_free(struct inserts *inserts); /* NULL is allowed */

/* Returns false if no key is left. */
bool inserts_begin(struct inserts *inserts, uint64_t *ret_key);
void inserts_end(struct inserts *inserts, uint64_t key, bool stored);

uint64_t inserts_there(const struct inserts *inserts);  /* keys 0 to this - 1 can be read */
uint64_t inserts_stored(const struct inserts *inserts); /* all stored keys, even beyond a gap */
