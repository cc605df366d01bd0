/* Whether this machine's wall clock is wrong, judged by those of the other nodes.
 *
 * All clocks are given as a wall clock less our own monotonic one, in ms. That difference does not
 * change when our wall clock is stepped, so what the others showed is good evidence after they have
 * gone. The "truth" is that difference for the clocks of the majority.
 *
 * Rules
 * - A majority tells the truth: it is our own clock when more than half of all nodes agree with it,
 *   and the others' median when more than half of the clocks heard differ from ours on the same
 *   side; of two the earlier, so that no key dies early.
 * - Whoever goes away takes nothing back: the truth stands until a majority tells it anew.
 * - Our clock is bad when it is further from the truth than is allowed. It is good again when a
 *   majority agrees with it, or when it was put right by the difference that was measured.
 * - Clocks run at different rates, so old evidence is less exact. The older it is, the larger a
 *   difference has to be to make a good clock bad. Age alone never makes a bad clock good.
 * - A step is no drift: a good clock that jumps away from the truth is bad, however old that is.
 * - What others showed before such a step does not confirm the new time. They may have been set
 *   right since, and clocks that are wrong one after the other are no majority.
 * - A clock that was bad has no voice: against it one other clock is enough.
 * - Doubt: before any majority was heard, two clocks may differ. Neither is called bad then, and
 * the earlier one is the time: no key dies early that is there already. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct wall_judge { /* zeroed: nothing is known */
    bool alone;     /* there is no other node */
    bool known;     /* a majority told the truth */
    bool doubt;     /* not known, and truth_ms is the earliest of the clocks heard */
    bool bad;
    bool awaits; /* bad until a majority tells the truth, whatever our clock shows */
    bool heard;  /* lately, another clock that its node takes to be right, or that agrees */
    int64_t truth_ms;
    int64_t off_ms;     /* our clock less the truth when it was found to be bad */
    uint64_t told_us;   /* monotonic: when a majority told the truth */
    int64_t own_ms;     /* our clock at the last look, */
    uint64_t looked_us; /* ... and when that was; 0: never */
};

/* The others' clocks as heard lately (they are sorted in place), of `members` nodes, this one among
 * them. `agree` further ones are known to be off by their own nodes, and agree with ours: they
 * count for it, but none such counts against it. So when all clocks are set, one after the other,
 * the new time is that of the majority as soon as more than half have it. */
void wall_judge_hear(struct wall_judge *j, uint64_t now_us, int64_t own_ms, int64_t *others_ms,
                     size_t count, size_t agree, size_t members, int64_t skew_ms);
/* Compares our clock with the truth again; call it before wall_judge_hear(), too. true: the clock
 * was stepped to a wrong time since the last look. The caller then forgets the clocks that it has
 * heard and that agree with that time. */
bool wall_judge_stepped(struct wall_judge *j, uint64_t now_us, int64_t own_ms, int64_t skew_ms);
/* The same, for a caller that keeps no other clocks. Whether ours is good. */
bool wall_judge_look(struct wall_judge *j, uint64_t now_us, int64_t own_ms, int64_t skew_ms);
/* The clock to go by, after a look: ours, unless it is bad or in doubt. */
int64_t wall_judge_time(const struct wall_judge *j, int64_t own_ms);
/* Nothing but our own clock speaks for that time: it may be hours off. */
bool wall_judge_unheard(const struct wall_judge *j);

/* --- over a restart --- */

#define CLOCK_KEPT_NONE 0
/* The judgement as one number that can be kept. It means something in the same boot of the machine
 * only: the monotonic clock begins anew with the next one. */
uint64_t wall_judge_keep(const struct wall_judge *j);
struct wall_judge wall_judge_resume(uint64_t kept, uint64_t now_us);
/* Whether the one says something else than the other: no file is written for a few ms. */
bool wall_judge_kept_differs(uint64_t kept, uint64_t before);
bool wall_judge_kept_bad(uint64_t kept, int64_t own_ms, int64_t *ret_off_ms);
/* The number for another boot of the machine, for a clock that was bad by off_ms: it may have been
 * put right meanwhile, or not. The earlier of the two is taken for the truth until a majority tells
 * it. */
uint64_t wall_judge_kept_anew(int64_t off_ms, int64_t own_ms);
