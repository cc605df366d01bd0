/* Reads and writes of parts of a string. On a long string they cost as much as the parts: the table
 * changes it in place, and logs and write buffers hold only what has changed. A short string is
 * rewritten whole. The result is the same either way, so replicas need not agree on the way. */
#pragma once

#include "base/edit.h"
#include "call/call.h"

#define CALL_EDIT_BYTES_MIN      (64u << 10) /* a string is long from here on */
#define CALL_EDIT_TINY_BYTES_MIN 16          /* with debug-tiny-nodes */

struct call_string {
    const struct key *key;
    bool found;
    uint64_t len;         /* 0 if it was not found */
    struct record record; /* not for handlers: it may be a header */
};

/* As call_read(), but a string that this script or transaction has edited may come as a header. */
int call_read_unassembled(struct call *c, const struct key *key, struct record *ret_record);
/* As call_read_string(). false: the handler returns. */
bool call_string_open(struct call *c, const struct key *key, struct call_string *ret_string);
/* Copies `len` bytes from `offset` on. Bytes past the end are zeros. */
void call_string_read(struct call *c, const struct call_string *s, uint64_t offset, size_t len,
                      uint8_t *to);
/* A part that lies within the string. It may be in call_scratch(). */
struct slice call_string_part(struct call *c, const struct call_string *s, uint64_t offset,
                              size_t len);
/* What to ask call_has_room() for before the edit. It is never more than the string's new length.
 */
uint64_t call_string_room(const struct call *c, const struct call_string *s,
                          const struct edit *edit);
/* Edits or creates the string, which keeps its expiry. It uses call_scratch(), and `s` is outdated
 * afterwards. */
void call_string_edit(struct call *c, const struct call_string *s, const struct edit *edit,
                      enum event event);
/* Replaces the string `old`, from call_read(), and keeps its expiry. If the length stays and few
 * bytes differ, a single node logs only those, even of a short string. It never upgrades the data
 * directory for that, since an upgrade prevents a rollback. */
void call_string_replace(struct call *c, const struct key *key, const struct record *old,
                         struct slice value, enum event event);
