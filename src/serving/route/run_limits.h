/* Limits on the total of many commands that run in one turn, in a lane or at a transaction's
 * coordinator. Each command also has its own limits (call_collection.h).
 *
 * Time is the thread's CPU time, so a busy machine does not count against a run, unless the stall
 * would cause an election (call_stall_us_max()). */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "call/refusal.h"

struct front;

struct run_clock {
    const struct front *front;
    uint64_t begin_us, begin_ran_us;
    uint64_t before_ns; /* of an EXEC: what its commands had spent when the count began */
    unsigned commands;  /* of an EXEC: how many have run */
    bool counts;
};

/* Reading the thread's clock is slow. Unless `exact`, the count begins only when a run has lasted
 * for some milliseconds, which most never do. */
struct run_clock run_clock_make(const struct front *f, bool exact);
/* Whether the run has taken longer than `us`. */
bool run_clock_past(struct run_clock *clock, uint64_t us);

/* Short commands do not time themselves. So call this after each command of an EXEC: at intervals
 * it raises call_place.spent_ns to the EXEC's own run time. */
void run_clock_spend(struct run_clock *clock, uint64_t *spent_ns);

/* What a request keeps from one run to the next. A zeroed struct is that of a new request. */
struct reruns {
    uint64_t ahead_bytes; /* types/tree_ahead.h */
    uint64_t ran_us;      /* the time of all runs but the first, which reads no clock */
    unsigned runs;
};

#define RERUNS_TEXT                                                                               \
    "ERR The command ran for longer than script-time-max, as it had to restart to get its keys. " \
    "It has changed nothing. Do less at a time, or raise script-time-max"

/* Call these around each run. reruns_end() takes the result of reruns_begin(), and returns the time
 * that it has counted. */
uint64_t reruns_begin(const struct reruns *r, const struct front *f);
uint64_t reruns_end(struct reruns *r, const struct front *f, uint64_t begin_us);
/* Whether the reruns have used script-time-max. The request is then refused with RERUNS_TEXT. */
bool reruns_exhausted(const struct reruns *r, const struct front *f);

/* Call after each command of an EXEC; `refused` has its refusal, if any. Returns true, with the
 * reply's text in `error`, if the EXEC must be undone. A NULL clock means no time limit. */
bool run_exec_aborts(const struct refusal *refused, struct run_clock *clock, size_t reply_bytes,
                     char error[REFUSAL_EXEC_BYTES]);
