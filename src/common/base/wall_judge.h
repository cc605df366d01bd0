/* Decides whether this machine's wall clock is wrong, by comparing it with the other nodes'.
 *
 * Each clock is given as its wall time minus our monotonic time, in ms. Another node's offset does
 * not change when our wall clock is stepped, so it remains evidence after that node is gone. The
 * "truth" is the offset of the majority's clocks.
 *
 * Rules
 * - A majority sets the truth. It is our clock if more than half of all nodes agree with it. It is
 *   the others' median if more than half of the sampled clocks differ from ours in one direction.
 *   Of two medians the earlier counts, so that no key expires early.
 * - The truth remains valid when nodes go down, until a majority sets it again.
 * - Our clock is bad if it is further from the truth than the allowed skew. It is good again when a
 *   majority agrees with it, or when it is corrected by the measured difference.
 * - Clocks drift, so the older the evidence, the larger a difference must be to make a good clock
 *   bad. Age alone never makes a bad clock good.
 * - A step gets no drift allowance: a clock that jumps away from the truth, however old, is bad.
 * - Samples from before a step don't confirm the new time. Those clocks may have been corrected
 *   since, and clocks that are wrong at different times are not a majority.
 * - A bad clock has no vote: one other clock outvotes it.
 * - Doubt: if clocks differ before there was any majority, none counts as bad. The earliest is
 *   used, so that no existing key expires early. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A thread that is paused between its reads of the wall clock and the monotonic one sees a step
 * that did not happen. So if their difference has changed by more than this, read both again. */
#define WALL_REREAD_MS 20

struct wall_judge { /* zeroed: nothing is known */
    bool alone;     /* there is no other node */
    bool known;     /* a majority has set the truth */
    bool doubt;     /* clocks differ without a majority; truth_ms is the earliest */
    bool bad;
    bool awaits; /* bad until a majority sets the truth, whatever our clock shows */
    bool heard;  /* there is a recent sample of a clock that is good, or agrees with ours */
    int64_t truth_ms;
    int64_t off_ms;     /* our clock minus the truth when it was found to be bad */
    uint64_t told_us;   /* monotonic: when the truth was last set */
    int64_t own_ms;     /* our clock at the last check */
    uint64_t looked_us; /* monotonic time of the last check; 0: never */
};

/* Judges by recent samples of the other clocks, and sorts `others_ms` in place. `members` includes
 * this node. `agree` counts further clocks that match ours, but that their own nodes consider bad.
 * Such clocks can vote for ours, never against it. So if all clocks are set one by one, the new
 * time wins once more than half have it. */
void wall_judge_hear(struct wall_judge *j, uint64_t now_us, int64_t own_ms, int64_t *others_ms,
                     size_t count, size_t agree, size_t members, int64_t skew_ms);
/* Compares our clock with the truth again; also call it before wall_judge_hear(). Returns true if
 * the clock was stepped to a wrong time since the last check. The caller must then discard the
 * samples that agree with the new time. */
bool wall_judge_stepped(struct wall_judge *j, uint64_t now_us, int64_t own_ms, int64_t skew_ms);
/* Like wall_judge_stepped(), for a caller without samples. Returns true if our clock is good. */
bool wall_judge_look(struct wall_judge *j, uint64_t now_us, int64_t own_ms, int64_t skew_ms);
/* Returns the clock to use after a check: ours, unless it is bad or in doubt. */
int64_t wall_judge_time(const struct wall_judge *j, int64_t own_ms);
/* Whether there is no evidence from other nodes yet, so that our clock may be hours off. */
bool wall_judge_unheard(const struct wall_judge *j);

/* --- across a restart --- */

#define CLOCK_KEPT_NONE 0
/* Encodes the judgement as one number to store. It is valid only until the machine reboots, which
 * resets the monotonic clock. */
uint64_t wall_judge_keep(const struct wall_judge *j);
struct wall_judge wall_judge_resume(uint64_t kept, uint64_t now_us);
/* Whether two judgements differ enough to rewrite the file. A few ms don't count. */
bool wall_judge_kept_differs(uint64_t kept, uint64_t before);
bool wall_judge_kept_bad(uint64_t kept, int64_t own_ms, int64_t *ret_off_ms);
/* Returns the judgement to use after a reboot, for a clock that was wrong by off_ms. It may or may
 * not have been corrected since. The earlier of the two possible times is the truth until a
 * majority sets it. */
uint64_t wall_judge_kept_anew(int64_t off_ms, int64_t own_ms);
