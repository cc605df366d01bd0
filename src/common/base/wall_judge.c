#include "base/wall_judge.h"

#include <stdlib.h>

#include "base/planted.h"

#define RATE_PERCENT  5 /* the largest assumed difference between clock rates */

#define KEPT_BAD      1u
#define KEPT_AWAITS   2u
#define KEPT_BITS     2

#define KEPT_APART_MS UINT64_C(50)

static int by_value(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return x < y ? -1 : x > y;
}

static void tell(struct wall_judge *j, uint64_t now_us, int64_t truth_ms)
{
    j->known = true;
    j->doubt = j->awaits = false;
    j->truth_ms = truth_ms;
    j->told_us = now_us;
}

/* Returns how far two clocks may have drifted apart since `since_us`. */
static int64_t drift_ms(uint64_t since_us, uint64_t now_us)
{
    uint64_t age_us = now_us > since_us ? now_us - since_us : 0;
    return (int64_t)(age_us / 1000 * RATE_PERCENT / 100);
}

/* A bad local clock has no vote. So a minority can set the truth if it matches the known truth, or
 * if we know only that our clock was bad. */
static bool outvoted(const struct wall_judge *j, uint64_t now_us, const int64_t *others_ms,
                     size_t count, int64_t skew_ms)
{
    if (!j->bad || count == 0 || PLANTED(clock_verdict_dropped))
        return false;
    int64_t apart_ms = llabs(others_ms[(count - 1) / 2] - j->truth_ms);
    return j->awaits || apart_ms <= skew_ms + drift_ms(j->told_us, now_us);
}

void wall_judge_hear(struct wall_judge *j, uint64_t now_us, int64_t own_ms, int64_t *others_ms,
                     size_t count, size_t agree, size_t members, int64_t skew_ms)
{
    size_t ahead = 0, behind = 0;
    if (members <= 1) { /* a sole node's clock counts as right, however it is stepped */
        *j = (struct wall_judge){.alone = true};
        return;
    }
    j->alone = false;
    j->heard = count + agree > 0;
    for (size_t i = 0; i < count; i++) {
        ahead += others_ms[i] - own_ms > skew_ms;
        behind += own_ms - others_ms[i] > skew_ms;
    }
    qsort(others_ms, count, sizeof(*others_ms), by_value);
    if (2 * (1 + count - ahead - behind + agree) > members) {
        tell(j, now_us, own_ms);
        j->bad = false;
    } else if (2 * behind > count + 1 || 2 * ahead > count + 1 ||
               outvoted(j, now_us, others_ms, count, skew_ms)) {
        tell(j, now_us, others_ms[(count - 1) / 2]);
    } else if (PLANTED(clock_verdict_dropped)) {
        *j = (struct wall_judge){0};
    } else if (!j->known) {
        j->doubt = ahead + behind > 0;
        j->truth_ms = j->doubt && others_ms[0] < own_ms ? others_ms[0] : own_ms;
    }
    wall_judge_look(j, now_us, own_ms, skew_ms);
}

bool wall_judge_stepped(struct wall_judge *j, uint64_t now_us, int64_t own_ms, int64_t skew_ms)
{
    bool stepped =
        j->looked_us != 0 && llabs(own_ms - j->own_ms) > skew_ms + drift_ms(j->looked_us, now_us);
    j->own_ms = own_ms;
    j->looked_us = now_us;
    if (!j->known || j->awaits)
        return false;
    int64_t off_ms = own_ms - j->truth_ms, most_ms = skew_ms;
    if (j->bad || !stepped)
        most_ms += drift_ms(j->told_us, now_us);
    if (j->bad && most_ms > skew_ms + llabs(j->off_ms) / 2)
        most_ms = skew_ms + llabs(j->off_ms) / 2;
    bool bad = llabs(off_ms) > most_ms;
    if (bad && !j->bad)
        j->off_ms = off_ms;
    j->bad = bad;
    return stepped && bad && !PLANTED(clock_step_confirmed_by_past);
}

bool wall_judge_look(struct wall_judge *j, uint64_t now_us, int64_t own_ms, int64_t skew_ms)
{
    wall_judge_stepped(j, now_us, own_ms, skew_ms);
    return !j->bad;
}

int64_t wall_judge_time(const struct wall_judge *j, int64_t own_ms)
{
    if (j->doubt)
        return j->truth_ms < own_ms ? j->truth_ms : own_ms;
    return j->bad ? j->truth_ms : own_ms;
}

bool wall_judge_unheard(const struct wall_judge *j)
{
    return !j->alone && !j->known && !j->heard;
}

static uint64_t keep(int64_t truth_ms, unsigned bits)
{
    bool fits = truth_ms > 0 && truth_ms < INT64_MAX >> KEPT_BITS;
    return fits ? (uint64_t)truth_ms << KEPT_BITS | bits : CLOCK_KEPT_NONE;
}

uint64_t wall_judge_keep(const struct wall_judge *j)
{
    if (!j->known)
        return CLOCK_KEPT_NONE;
    return keep(j->truth_ms, (j->bad ? KEPT_BAD : 0) | (j->awaits ? KEPT_AWAITS : 0));
}

struct wall_judge wall_judge_resume(uint64_t kept, uint64_t now_us)
{
    if (kept == CLOCK_KEPT_NONE)
        return (struct wall_judge){0};
    return (struct wall_judge){
        .known = true,
        .bad = (kept & KEPT_BAD) != 0,
        .awaits = (kept & KEPT_AWAITS) != 0,
        .truth_ms = (int64_t)(kept >> KEPT_BITS),
        .told_us = now_us,
    };
}

bool wall_judge_kept_differs(uint64_t kept, uint64_t before)
{
    uint64_t apart = kept > before ? kept - before : before - kept;
    return ((kept ^ before) & ((1u << KEPT_BITS) - 1)) != 0 || apart > KEPT_APART_MS << KEPT_BITS;
}

bool wall_judge_kept_bad(uint64_t kept, int64_t own_ms, int64_t *ret_off_ms)
{
    *ret_off_ms = kept == CLOCK_KEPT_NONE ? 0 : own_ms - (int64_t)(kept >> KEPT_BITS);
    return (kept & KEPT_BAD) != 0;
}

uint64_t wall_judge_kept_anew(int64_t off_ms, int64_t own_ms)
{
    return keep(off_ms > 0 ? own_ms - off_ms : own_ms, KEPT_BAD | KEPT_AWAITS);
}
