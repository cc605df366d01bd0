#include "store/pace.h"

#include <sched.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#define STEP_BYTES (32u << 10) /* work between two chances to yield */
#define ROW_BYTES  128         /* fixed cost of a row, in bytes of work */
#define SHARE_PART 4
#define IDLE_US    500000 /* a longer gap between calls means that the thread was idle */

enum kind { UNKNOWN, URGENT, BACKGROUND };

static __thread struct {
    size_t bytes;
    enum kind kind;
    struct pace_share share;
} own;

static uint64_t clock_us(clockid_t clock)
{
    struct timespec t;
    clock_gettime(clock, &t);
    return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

bool pace_may_yield(struct pace_share *share, uint64_t wall_us, uint64_t ran_us)
{
    uint64_t passed_us = wall_us - share->wall_us;
    int64_t credit_us =
        share->credit_us + (int64_t)(ran_us - share->ran_us) * SHARE_PART - (int64_t)passed_us;
    if (passed_us > IDLE_US || credit_us > PACE_CREDIT_US)
        credit_us = PACE_CREDIT_US;
    else if (credit_us < -PACE_CREDIT_US)
        credit_us = -PACE_CREDIT_US;
    *share = (struct pace_share){.wall_us = wall_us, .ran_us = ran_us, .credit_us = credit_us};
    return credit_us > 0;
}

void pace_row(size_t bytes)
{
    own.bytes += bytes + ROW_BYTES;
    if (own.bytes < STEP_BYTES)
        return;
    own.bytes = 0;
    if (own.kind == UNKNOWN) { /* Linux has a priority for each thread */
        bool lower = getpriority(PRIO_PROCESS, 0) > getpriority(PRIO_PROCESS, (id_t)getpid());
        own.kind = lower ? BACKGROUND : URGENT;
    }
    if (own.kind == BACKGROUND &&
        pace_may_yield(&own.share, clock_us(CLOCK_MONOTONIC), clock_us(CLOCK_THREAD_CPUTIME_ID)))
        sched_yield();
}
