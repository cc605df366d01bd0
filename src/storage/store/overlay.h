/* A write buffer on top of the stored rows. Later commands see its writes. The writes are
 * eventually applied to the engine, all in one turn, or discarded.
 *
 * The overlay holds only written rows. Readers check it first, and then the engine or the rows that
 * a transaction received from partitions. Writes can be rolled back to a savepoint. Rows are
 * iterated in the order of their first write, so all replicas apply them in the same order. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/edit.h"
#include "store/record.h"

struct overlay;

struct overlay *overlay_create(void);
void overlay_free(struct overlay *o);  /* NULL is allowed */
void overlay_clear(struct overlay *o); /* empties the overlay for reuse */

/* Gets the last record written under the key, which may be a RECORD_TOMBSTONE. Returns false if the
 * key was not written. The value is valid until the key is written again. */
bool overlay_get(const struct overlay *o, const struct key *key, struct record *ret_record);
/* Copies key and record; record->value may be what overlay_get() returned. */
void overlay_put(struct overlay *o, const struct key *key, const struct record *record);

/* As overlay_put() of an edited string; `record` is the key's present one, here or below, and no
 * header. The string is copied at most once for each savepoint. */
void overlay_edit(struct overlay *o, const struct key *key, const struct record *record,
                  const struct edit *edit);

/* Savepoints form a stack. */
#define OVERLAY_SAVEPOINTS_MAX 4
void overlay_save(struct overlay *o); /* drops all savepoints, and sets one */
void overlay_push(struct overlay *o); /* adds a nested savepoint */
void overlay_undo(struct overlay *o); /* rolls back to the innermost savepoint, which stays */
void overlay_pop(struct overlay *o);  /* drops the innermost savepoint; keeps the writes */

/* `size_t at = 0; while (overlay_next(o, &at, &key, &record))` visits all that was written. */
bool overlay_next(const struct overlay *o, size_t *at, struct key *ret_key,
                  struct record *ret_record);
/* Like overlay_next(), for the rows written since the savepoint; there must be exactly one.
 * *ret_before is the overlay's record for the key at the savepoint, or NULL if it had none. */
bool overlay_next_saved(const struct overlay *o, size_t *at, struct key *ret_key,
                        struct record *ret_record, const struct record **ret_before);
uint64_t overlay_bytes(const struct overlay *o); /* size of the current keys and values */
/* Total bytes and number of all puts since the overlay was created or cleared. */
uint64_t overlay_put_bytes(const struct overlay *o);
uint64_t overlay_puts(const struct overlay *o);

/* --- patches ---
 *
 * A patch holds only the changed pieces of a string that is stored below, its base. The overlay
 * keeps no reference to the base, so callers pass it. The record of a patched key is a header
 * (record_is_header()). It counts in overlay_bytes() with its whole length, because applying it may
 * copy the string, and not in overlay_put_bytes(). A put replaces the patch. */

#define OVERLAY_PIECE_BYTES 64
#define OVERLAY_PIECES_MAX  32768 /* in one overlay; they take about 10 MB */

struct overlay_patch {
    uint32_t pieces;
    uint32_t begin, end; /* all bytes outside are those of the base */
};

/* Returns false, and does nothing, if the key was put or the pieces might become too many. */
bool overlay_patch(struct overlay *o, const struct key *key, const struct record *base,
                   const struct edit *edit);
bool overlay_has_patched(const struct overlay *o); /* since it was created or cleared */

/* The rest is for keys that have a patch. */
struct overlay_patch overlay_patch_of(const struct overlay *o, const struct key *key);
/* As edit_read() of the patched string. */
void overlay_patch_read(const struct overlay *o, const struct key *key, struct slice base,
                        uint64_t offset, size_t len, uint8_t *to);
/* The patched string, valid until the key is written. It is assembled once, and kept up to date. */
struct slice overlay_patch_whole(struct overlay *o, const struct key *key, struct slice base);
/* The patch as an edit of its base. Its runs are in `memory`, which must be empty. */
struct edit overlay_patch_edit(const struct overlay *o, const struct key *key,
                               struct buffer *memory);
