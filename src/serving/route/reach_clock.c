/* The wall clock used for write deadlines with older builds (rpc_deadline.h). */
#include "command/front_state.h"
#include "route/reach.h"

#define WALL_SET_MS  100      /* a larger change is a step: slewing does less in a minute */
#define WALL_NEWS_US 60000000 /* time for all members to measure a stepped clock again */

uint64_t reach_wall_ms(const struct reach *r)
{
    struct env *env = r->front->shard->env;
    return env->ops->now_wall_us != NULL ? env->ops->now_wall_us(env) / 1000
                                         : env->ops->now_wall_ms(env);
}

static int64_t ahead_ms(const struct reach *r)
{
    uint64_t now_us = front_now_us(r->front);
    return (int64_t)reach_wall_ms(r) - (int64_t)(now_us / 1000);
}

static bool changed(const struct reach *r)
{
    int64_t change_ms = ahead_ms(r) - r->wall_ahead_ms;
    return change_ms > WALL_SET_MS || change_ms < -WALL_SET_MS;
}

bool reach_clock_steady(struct reach *r)
{
    uint64_t now_us = front_now_us(r->front);
    /* Check twice: preemption between the two clock reads also looks like a step. */
    if (unlikely(changed(r)) && changed(r)) {
        if (r->wall_ahead_ms != 0)
            r->wall_set_us = now_us;
        r->wall_ahead_ms = ahead_ms(r);
    }
    return r->wall_set_us == 0 || now_us - r->wall_set_us > WALL_NEWS_US;
}
