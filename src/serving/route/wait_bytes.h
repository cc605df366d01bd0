/* A wait (command/blocking/waits.h) as a request to its partition's leader. It is a read, and is
 * not logged.
 *
 *   head of MACHINE_WAIT, with one database (machine/machine.h)
 *   | a condition for each row: u8 db | u64 after.ms | u64 after.seq | u32 length | key
 *   | u8 enum wait_kind | u64 since_us | u64 client | u32 limit_ms | u32 length | group
 *
 * The result has a u8 enum wait_news for each row. */
#pragma once

#include "command/blocking/waits.h"
#include "machine/machine.h"

#define WAIT_LEADERS_US 2000000 /* the longest that a leader keeps a wait */

struct wait_terms {
    uint64_t client;   /* unique in the cluster */
    uint32_t limit_ms; /* after this time the leader answers without a wake-up */
};

void wait_bytes_write(struct buffer *out, const struct machine_spaces *spaces, unsigned db,
                      const struct wait *w, struct wait_terms terms);
/* The caller frees the result with free(3). Returns NULL unless the bytes are a valid wait for
 * `g`. */
struct wait *wait_bytes_open(const struct machine *m, const struct group *g, struct slice bytes,
                             struct wait_terms *ret_terms);

void wait_bytes_write_news(struct buffer *out, const struct wait *w);
bool wait_bytes_take_news(struct slice result, struct wait *w); /* false if malformed */

static inline bool wait_bytes_is(struct slice command)
{
    return command.len > 1 && command.data[1] == MACHINE_WAIT;
}
