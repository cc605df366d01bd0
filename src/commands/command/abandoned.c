#include "command/abandoned.h"

#include <inttypes.h>

#include "base/logger.h"
#include "base/planted.h"
#include "cluster/view/cluster_view.h"
#include "command/session_state.h"
#include "node/timing.h"

/* An idle shard has several turns a second, so a longer gap is a stall. Reads the real clock, not
 * the turn's cached time, because the stall may have begun during this turn. */
static void count_stall(struct front *f)
{
    uint64_t now_us = front_now_us(f);
    f->stalls += now_us - f->ran_us >= timing_command_us(f->node);
    f->ran_us = now_us;
}

void abandoned_turn_end(struct front *f)
{
    count_stall(f);
}

void abandoned_heartbeat(struct front_group *group, uint64_t now_us)
{
    uint64_t last_us = __atomic_load_n(&group->heartbeat_us, __ATOMIC_ACQUIRE);
    if (last_us != 0 && now_us >= last_us + timing_command_us(group->node))
        __atomic_store_n(&group->resumed_us, now_us, __ATOMIC_RELAXED);
    __atomic_store_n(&group->heartbeat_us, now_us, __ATOMIC_RELEASE);
}

/* Whether a pause of the process ended in the last `us`. A shard may run before the first heartbeat
 * after the pause. */
static bool was_paused(const struct front *f, uint64_t us)
{
    uint64_t last_us = __atomic_load_n(&f->group->heartbeat_us, __ATOMIC_ACQUIRE);
    uint64_t resumed_us = __atomic_load_n(&f->group->resumed_us, __ATOMIC_RELAXED);
    return f->ran_us >= last_us + timing_command_us(f->node) ||
           (resumed_us != 0 && resumed_us + us > f->ran_us);
}

void abandoned_suspect(struct session *s)
{
    s->stalls_seen = s->front->stalls - 1;
}

void abandoned_mark(struct session *s)
{
    __atomic_store_n(&s->abandoned, true, __ATOMIC_RELAXED);
}

void abandoned_look(struct session *s)
{
    struct front *f = s->front;
    count_stall(f);
    if (likely(s->stalls_seen == f->stalls) || PLANTED(serve_abandoned_commands))
        return;
    s->stalls_seen = f->stalls;
    uint64_t left_us = s->ops->left_us != NULL ? s->ops->left_us(s->host) : 0;
    if (left_us >= timing_command_us(f->node) &&
        (cluster_view_clustered(f->shard->view) || was_paused(f, left_us)))
        abandoned_mark(s);
}

const char *abandoned_refusal(struct session *s)
{
    if (!s->abandoned_logged)
        log_event(LOG_WARNING, "commands_dropped", "id=%" PRIu64 " address=%s text=%s", s->id,
                  s->peer, "the client closed its connection while this node was paused");
    s->abandoned_logged = true;
    return "TRYAGAIN this node was paused for longer than cluster-timeout, and the client has "
           "closed the connection: the command was not carried out";
}
