/* How a lane logs an EXEC with INCRBYFLOAT whose writes are too large to be logged as rows.
 *
 * Replicas must not compute the sum (lane_request_floats()). So the entry has the EXEC's commands,
 * with `SET key sum KEEPTTL` in place of each INCRBYFLOAT, and without those that failed. Every
 * build applies that alike. The leader then puts its own replies into the entry's result.
 *
 * Results are those of MACHINE_EXEC (machine/machine.h).
 *
 * Not for a numbered request: replicas would keep the hash and the result of the changed commands.
 */
#pragma once

#include "route/lane/lane_request.h"

/* Appends the request's conditions and the changed commands to `out`, and returns the number of
 * commands. `ran` is the result of the lane's own run. `sums` gets what lane_floats_result() needs.
 */
uint32_t lane_floats_write(struct front *f, const struct lane_request *q, struct slice ran,
                           struct buffer *sums, struct buffer *out);
/* Appends the request's result, given that of its entry. */
void lane_floats_result(struct slice sums, struct slice applied, struct buffer *out);
