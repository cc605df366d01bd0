/* A write buffer above rows: what commands write here is seen by those that follow them, and put
 * into the engine later, all in one turn, or never.
 *
 * It holds what was written and nothing else. Who reads looks here first, then at the rows below:
 * in the engine, or where a transaction keeps what partitions sent. A savepoint takes back what was
 * written behind it. Rows come out in the order in which they were first written, so all replicas
 * put them alike. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "store/record.h"

struct overlay;

struct overlay *overlay_create(void);
void overlay_free(struct overlay *o);  /* NULL is allowed */
void overlay_clear(struct overlay *o); /* and its memory serves again */

/* What was written last under the key, deletes too (RECORD_TOMBSTONE). false: nothing was. The
 * value is valid until the key is written again. */
bool overlay_get(const struct overlay *o, const struct key *key, struct record *ret_record);
/* Copies key and record; record->value may be what overlay_get() returned. */
void overlay_put(struct overlay *o, const struct key *key, const struct record *record);

/* Savepoints form a stack. */
#define OVERLAY_SAVEPOINTS_MAX 4
void overlay_save(struct overlay *o); /* drops all savepoints, and sets one */
void overlay_push(struct overlay *o); /* sets one inside the others */
void overlay_undo(struct overlay *o); /* goes back to the innermost one, which stays */
void overlay_pop(struct overlay *o);  /* drops the innermost one, and keeps what was written */

/* `size_t at = 0; while (overlay_next(o, &at, &key, &record))` visits all that was written. */
bool overlay_next(const struct overlay *o, size_t *at, struct key *ret_key,
                  struct record *ret_record);
/* The same for what was written behind the only savepoint. *ret_before is what the overlay had
 * under the key at the savepoint; NULL: nothing. */
bool overlay_next_saved(const struct overlay *o, size_t *at, struct key *ret_key,
                        struct record *ret_record, const struct record **ret_before);
uint64_t overlay_bytes(const struct overlay *o); /* of the keys and values that it holds */
/* Of all that was ever put since it was made or cleared, and how often that was. */
uint64_t overlay_put_bytes(const struct overlay *o);
uint64_t overlay_puts(const struct overlay *o);
