#include "command/slow_client.h"

#include <inttypes.h>

#include "base/logger.h"
#include "base/planted.h"
#include "command/pending.h"
#include "command/session_state.h"
#include "command/stats/limit_errors.h"

#define SECOND_US   UINT64_C(1000000)
#define PATIENCE_US (5 * SECOND_US)
#define BYTES_PER_S (1u << 20)
#define TICK_US_MAX SECOND_US /* of a longer interval, the rest is a stall of the shard */

#define TOO_SLOW_TEXT                                                                        \
    "ERR a large request arrived at less than 1 MiB/s while others waited: it was not run. " \
    "Send it faster, or in smaller commands"

static bool sends(const struct session *s)
{
    return s->large.state == LARGE_ARRIVES ||
           (session_state(s) == SESSION_IDLE && s->budget.input_bytes != 0 && !s->budget.copied);
}

static bool reads(const struct session *s)
{
    bool awaits_commit = s->gate_count > 0 && s->gates[s->gate_first].offset <= s->reply.sent;
    bool unfinished = s->wait == WAIT_PENDING && s->pending->output_start <= s->reply.sent;
    return reply_pending(&s->reply) > 0 && !awaits_commit && !unfinished;
}

static bool is_in_the_way(const struct session *s, uint64_t now_us)
{
    const struct large *large = &s->front->node->large;
    if (s->large.state == LARGE_ARRIVES && large_slot_wanted(&large->request, now_us))
        return true;
    return s->budget.overdraws && large_slot_wanted(&large->overdraft, now_us) &&
           (sends(s) || (reads(s) && session_may_evict(s)));
}

static void log_closed(const struct session *s, const char *reason, uint64_t bytes)
{
    log_event(LOG_NOTICE, "client_closed", "reason=%s id=%" PRIu64 " address=%s bytes=%" PRIu64,
              reason, s->id, s->peer, bytes);
}

static void refuse(struct session *s)
{
    log_closed(s, "slow-large-request", s->budget.arrived_bytes);
    large_request_end(s);
    reply_write_error(&s->reply, slice_str(TOO_SLOW_TEXT));
    limit_errors_note(s, slice_str(TOO_SLOW_TEXT), NULL, NULL, 0);
    s->closing = true;
    s->ops->wake(s->host);
}

bool slow_client_tick(struct session *s, uint64_t now_us)
{
    struct slow_client *q = &s->slow;
    if (likely(!s->budget.overdraws && s->large.state != LARGE_ARRIVES))
        return true;
    uint64_t moved = s->budget.arrived_bytes + s->reply.sent;
    uint64_t earned_us =
        moved > q->moved_bytes ? (moved - q->moved_bytes) * SECOND_US / BYTES_PER_S : 0;
    bool in_the_way = q->looked_us != 0 && is_in_the_way(s, now_us);
    if (in_the_way)
        q->spent_us += now_us - q->looked_us < TICK_US_MAX ? now_us - q->looked_us : TICK_US_MAX;
    q->spent_us -= earned_us < q->spent_us ? earned_us : q->spent_us;
    q->looked_us = now_us;
    q->moved_bytes = moved;
    if (!in_the_way || q->spent_us < PATIENCE_US || PLANTED(budget_slow_holder_stays))
        return true;
    if (sends(s)) {
        refuse(s);
        return true;
    }
    log_closed(s, "slow-large-reply", reply_pending(&s->reply));
    metrics_add(&s->front->node->metrics[s->shard->id].output_memory_disconnections, 1);
    return false;
}
