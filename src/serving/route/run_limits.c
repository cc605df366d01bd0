#include "route/run_limits.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/planted.h"
#include "call/limits.h"
#include "command/atomic/eval.h"
#include "command/front_state.h"

#define UNCOUNTED_US             10000
#define SPEND_COMMANDS           32 /* of an EXEC, between two readings of the clock */
#define EXEC_REPLY_MEBIBYTES_MAX 64

static uint64_t ran_us(const struct front *f)
{
    struct env *env = f->shard->env;
    return env->ops->ran_us != NULL ? env->ops->ran_us(env) : front_now_us(f);
}

struct run_clock run_clock_make(const struct front *f, bool exact)
{
    return (struct run_clock){.front = f,
                              .begin_us = front_now_us(f),
                              .begin_ran_us = exact ? ran_us(f) : 0,
                              .counts = exact};
}

/* Returns the elapsed time, and begins the count once that is long enough. */
static uint64_t clock_update(struct run_clock *clock)
{
    uint64_t lasted_us = front_now_us(clock->front) - clock->begin_us;
    if (!clock->counts && lasted_us >= UNCOUNTED_US) {
        clock->begin_us = front_now_us(clock->front);
        clock->begin_ran_us = ran_us(clock->front);
        clock->counts = true;
    }
    return lasted_us;
}

bool run_clock_past(struct run_clock *clock, uint64_t us)
{
    uint64_t lasted_us = clock_update(clock);
    return clock->counts && lasted_us > us && ran_us(clock->front) - clock->begin_ran_us > us;
}

void run_clock_spend(struct run_clock *clock, uint64_t *spent_ns)
{
    if (!clock->counts)
        clock->before_ns = *spent_ns;
    if (likely(++clock->commands % SPEND_COMMANDS != 0))
        return;
    if (!clock->counts) {
        clock_update(clock);
        return;
    }
    uint64_t ns = clock->before_ns + (ran_us(clock->front) - clock->begin_ran_us) * 1000;
    if (ns > *spent_ns)
        *spent_ns = ns;
}

uint64_t reruns_begin(const struct reruns *r, const struct front *f)
{
    return r->runs > 0 ? ran_us(f) : 0;
}

uint64_t reruns_end(struct reruns *r, const struct front *f, uint64_t begin_us)
{
    uint64_t took_us = r->runs++ > 0 ? ran_us(f) - begin_us : 0;
    r->ran_us += took_us;
    return took_us;
}

bool reruns_exhausted(const struct reruns *r, const struct front *f)
{
    const struct settings *settings = __atomic_load_n(&f->node->settings, __ATOMIC_ACQUIRE);
    return r->ran_us > (uint64_t)settings->script_time_max * 1000;
}

static bool refuse(char refusal[REFUSAL_EXEC_BYTES], const char *what, uint64_t limit,
                   const char *unit)
{
    snprintf(refusal, REFUSAL_EXEC_BYTES,
             REFUSAL_EXEC_TEXT "%s than %" PRIu64 " %s. Use smaller ones", what, limit, unit);
    return true;
}

static bool exec_exceeds(struct run_clock *clock, bool refused, size_t reply_bytes,
                         char refusal[REFUSAL_EXEC_BYTES])
{
    if (reply_bytes > (size_t)EXEC_REPLY_MEBIBYTES_MAX << 20)
        return refuse(refusal, "its replies are longer", EXEC_REPLY_MEBIBYTES_MAX, "MiB");
    if (clock == NULL)
        return false;
    const struct call c = {.node = clock->front->node, .shard = clock->front->shard};
    uint64_t us_max = call_time_ns_max(&c) / 1000;
    uint64_t before_us = clock->before_ns / 1000;
    if (refused && before_us >= us_max)
        return false; /* a command that has used up the limit by itself keeps its own error */
    return (run_clock_past(clock, before_us < us_max ? us_max - before_us : 0) ||
            front_now_us(clock->front) - clock->begin_us > call_stall_us_max(&c)) &&
           refuse(refusal, "it ran for longer", us_max / 1000, "ms");
}

bool run_exec_aborts(const struct refusal *refused, struct run_clock *clock, size_t reply_bytes,
                     char error[REFUSAL_EXEC_BYTES])
{
    if (exec_exceeds(clock, refused->kind != REFUSAL_NONE, reply_bytes, error))
        return true;
    if (PLANTED(limits_exec_goes_on))
        return false;
    if (refused->kind != REFUSAL_NONE)
        refusal_exec_text(refused, error);
    return refused->kind != REFUSAL_NONE;
}
