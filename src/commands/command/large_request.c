#include "command/large_request.h"

#include <inttypes.h>

#include "base/logger.h"
#include "command/atomic/multi.h"
#include "command/session_state.h"
#include "command/stats/limit_errors.h"

#define PROGRESS_US    5000000
#define PROGRESS_BYTES (5u << 20)
#define TICK_US_MAX    1000000 /* of a longer interval, the rest is a stall of the shard */

#define TOO_SLOW_TEXT                                                                        \
    "ERR a large request arrived at less than 1 MiB/s while others waited: it was not run. " \
    "Send it faster, or in smaller commands"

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
    s->large = (struct large_request){
        .state = LARGE_ARRIVES, .since_us = now_us, .bytes = bytes, .slow_bytes = bytes};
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
    if (q->state == LARGE_DELAYED) {
        q->state = LARGE_ARRIVES;
        q->since_us = front_now_us(s->front);
    }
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

void large_request_tick(struct session *s, uint64_t now_us)
{
    struct large_request *q = &s->large;
    if (likely(q->state != LARGE_ARRIVES))
        return;
    if (large_slot_wanted(&s->front->node->large.request, now_us))
        q->slow_us += now_us - q->since_us < TICK_US_MAX ? now_us - q->since_us : TICK_US_MAX;
    q->since_us = now_us;
    if (q->bytes >= q->slow_bytes + PROGRESS_BYTES) {
        q->slow_bytes = q->bytes;
        q->slow_us = 0;
    }
    if (q->slow_us < PROGRESS_US)
        return;
    log_event(LOG_NOTICE, "client_closed",
              "reason=slow-large-request id=%" PRIu64 " address=%s bytes=%" PRIu64, s->id, s->peer,
              q->bytes);
    large_request_end(s);
    reply_write_error(&s->reply, slice_str(TOO_SLOW_TEXT));
    limit_errors_note(s, slice_str(TOO_SLOW_TEXT), NULL, NULL, 0);
    s->closing = true;
    s->ops->wake(s->host);
}
