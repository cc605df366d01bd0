#include "command/large_request.h"

#include "command/atomic/multi.h"
#include "command/session_state.h"

void large_request_end(struct session *s)
{
    if (s->large.state != LARGE_NONE && s->large.state != LARGE_WAITS)
        large_slot_give(&s->front->node->large.request);
    s->large = (struct large_request){0};
}

static enum session_state admit(struct session *s, uint64_t bytes)
{
    uint64_t now_us = front_now_us(s->front);
    if (s->large.state == LARGE_NONE)
        s->large = (struct large_request){.state = LARGE_WAITS, .since_us = now_us};
    if (!large_slot_take(&s->front->node->large.request, s->large.since_us, now_us)) {
        session_delay(s, LARGE_POLL_US);
        return SESSION_BLOCKED;
    }
    s->large = (struct large_request){.state = LARGE_ARRIVES, .bytes = bytes};
    s->slow = (struct slow_client){0};
    s->active_us = now_us;
    return SESSION_IDLE;
}

enum session_state large_request_step(struct session *s, enum session_state state)
{
    struct large_request *q = &s->large;
    uint64_t above = s->front->node->large.above_bytes;
    uint64_t bytes = multi_bytes(s) + resp_incomplete_bytes(&s->resp);
    bool is_large = bytes + resp_awaited_bytes(&s->resp) > above;
    bool is_next = bytes < q->bytes / 2; /* a pipelined request has to queue again */
    bool blocks = s->block != NULL || s->wait == WAIT_PENDING;        /* perhaps for ever */
    bool is_delayed = s->wait == WAIT_DELAY || s->wait == WAIT_PAUSE; /* it has yet to run */
    if (q->state == LARGE_DELAYED)
        q->state = LARGE_ARRIVES;
    if (q->state == LARGE_ARRIVES && state == SESSION_BLOCKED && !blocks)
        q->state = is_delayed ? LARGE_DELAYED : LARGE_RUNS;
    else if (q->state == LARGE_RUNS || !is_large || is_next || s->closing || blocks)
        large_request_end(s);
    if (q->state == LARGE_ARRIVES)
        q->bytes = bytes;
    else if (is_large && state == SESSION_IDLE && s->front->clustered)
        return admit(s, bytes);
    return state;
}
