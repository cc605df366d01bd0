/* The cluster's latest flushes and dropped keyspaces, for the status page. The client's node adds
 * them (command/access/flush_log.h). They are only for display, and are not stored. Any thread may
 * call these functions.
 *
 * With its load, a member sends all events of the last hour that it knows. So a node that was down
 * learns them too. They follow the records of node/refused.h and have the same shape:
 *
 *   each:  u8 255 | u64 at_ms | u64 0 | u32 0 | u32 length | text */
#pragma once

#include "base/buffer.h"

#define FLUSH_EVENTS_MAX     20 /* older events are dropped */
#define FLUSH_EVENTS_SENT_MS 3600000

struct flush_event {
    uint64_t at_ms; /* wall time at which the command began */
    char text[320]; /* a sentence without the final period; may be invalid UTF-8 */
};

struct flush_events *flush_events_create(void); /* release it with free() */

/* Cuts a long text, and ignores an event that is already listed. */
void flush_events_add(struct flush_events *e, uint64_t at_ms, struct slice text);
/* Copies the events, newest first, and returns their number. */
unsigned flush_events_list(struct flush_events *e, struct flush_event ret_list[FLUSH_EVENTS_MAX]);

void flush_events_encode(struct flush_events *e, uint64_t wall_ms, struct buffer *out);
/* Takes any bytes. Skips other records, and events more than an hour from `wall_ms`. */
void flush_events_decode(struct flush_events *e, uint64_t wall_ms, struct slice bytes);
