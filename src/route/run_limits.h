/* Limits of many commands that run in one turn, in a lane or at a transaction's coordinator. Each
 * command keeps its own limits (call_collection.h); these are of their sum.
 *
 * Time is that of the thread's processor, so a busy machine does not count against a run, until
 * that would cause an election (call_stall_us_max()). */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "call/refusal.h"

struct front;

struct run_clock {
    const struct front *front;
    uint64_t begin_us, begin_ran_us;
    bool counts;
};

/* Reading the thread's clock is slow. Unless `exact`, the count begins only when a run has lasted
 * for some milliseconds, which most never do. */
struct run_clock run_clock_make(const struct front *f, bool exact);
/* Whether the run has taken more than that. */
bool run_clock_past(struct run_clock *clock, uint64_t us);

/* After a command of an EXEC, which may have been `refused`. true: the EXEC is to be undone, and
 * `error` has the text of its reply. clock NULL: its time has no limit. */
bool run_exec_aborts(const struct refusal *refused, struct run_clock *clock, size_t reply_bytes,
                     char error[REFUSAL_EXEC_BYTES]);
