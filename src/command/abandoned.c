#include "command/abandoned.h"

#include <inttypes.h>

#include "base/logger.h"
#include "base/planted.h"
#include "command/session_state.h"
#include "node/timing.h"

/* An idle shard has several turns a second, so a longer gap is a stall. The clock is read afresh:
 * the stall may have begun in the middle of this turn. */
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

void abandoned_suspect(struct session *s)
{
    s->stalls_seen = s->front->stalls - 1;
}

void abandoned_look(struct session *s)
{
    struct front *f = s->front;
    count_stall(f);
    if (likely(s->stalls_seen == f->stalls) || PLANTED(serve_abandoned_commands))
        return;
    s->stalls_seen = f->stalls;
    s->abandoned |=
        s->ops->left_us != NULL && s->ops->left_us(s->host) >= timing_command_us(f->node);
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
