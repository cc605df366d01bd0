#include "command/gather.h"

#include "command/blocking/blocking.h"
#include "command/dispatch.h"

void gather_begin(struct gather *g, const struct gather_ops *ops, struct session *s)
{
    *g = (struct gather){.ops = ops, .front = s->front, .session = s, .commands = g->commands};
    reply_init(&g->home);
    g->home.version = s->reply.version;
    g->home.pending_max = s->reply.pending_max;
    s->gather = g;
}

static void command_add(struct gather *g, const struct gather_command *command)
{
    buffer_append(&g->commands, command, sizeof(*command));
}

enum verdict gather_add(struct gather *g, const struct call *c, uint32_t item)
{
    struct session *s = g->session;
    command_add(
        g, &(struct gather_command){.command = c->command, .item = item, .muted = s->reply.muted});
    s->last_command = c->command;
    dispatch_muted(s);
    return VERDICT_GATHERED;
}

struct reply *gather_home_reply(struct gather *g)
{
    g->home.muted = g->session->reply.muted;
    return &g->home;
}

void gather_home_done(struct gather *g, const struct call *c)
{
    command_add(g, &(struct gather_command){
                       .command = c->command, .at_home = true, .home_end = g->home.written});
    if (c->gate > g->home_gate)
        g->home_gate = c->gate;
}

/* --- replies --- */

/* Passes the available replies to the session, in order. Returns false if one is still missing. */
static bool take_replies(struct gather *g)
{
    struct session *s = g->session;
    const struct gather_command *commands = (const struct gather_command *)g->commands.data;
    size_t count = g->commands.len / sizeof(*commands);
    uint64_t start = s->reply.written;
    s->reply.exceeded |= g->home.exceeded;
    bool muted = s->reply.muted;
    enum reply_mode mode = s->reply_mode;
    for (; g->taken < count; g->taken++) {
        const struct gather_command *command = &commands[g->taken];
        s->reply.muted = command->muted;
        if (command->at_home)
            reply_move(&s->reply, &g->home, command->home_end);
        else if (!g->ops->reply(g, command))
            break;
    }
    s->reply.muted = muted;
    if (unlikely(s->reply_mode != mode)) /* by CLIENT REPLY in an EXEC, which ends its gather */
        dispatch_muted(s);
    if (unlikely(s->budget.active ||
                 reply_pending(&s->reply) > g->front->node->large.budget.small_bytes)) {
        s->budget.granted &= s->reply.written == start;
        session_budget_reserve(s, 0);
        session_budget_count(s);
    }
    if (g->home_gate != 0)
        session_gate_add(s, start, g->home_gate);
    return g->taken == count;
}

/* Returns false if some replies are still missing. */
static bool finish(struct gather *g)
{
    struct session *s = g->session;
    struct reply_mark mark = reply_mark(&s->reply);
    if (!take_replies(g))
        return false;
    s->gather = NULL;
    reply_free(&g->home);
    g->ops->end(g);
    if (unlikely(s->block != NULL))
        blocking_replied(s, mark); /* a blocking try is the only command in its gather */
    uint64_t most = s->reply.pending_max;
    if (s->reply.exceeded || (most > 0 && reply_pending(&s->reply) > most)) {
        session_over_output(s);
        session_kill(s);
    }
    return true;
}

static void pause_for_output(struct gather *g)
{
    g->paused = true;
    g->session->ops->wake(g->session->host); /* there is output */
    gather_output_sent(g->session);
}

void gather_back(struct gather *g)
{
    struct session *s = g->session;
    if (s == NULL) {
        g->ops->end(g);
    } else if (finish(g)) {
        session_wake(s);
    } else {
        pause_for_output(g);
    }
}

void gather_output_sent(struct session *s)
{
    struct gather *g = s->gather;
    if (likely(g == NULL) || !g->paused || reply_pending(&s->reply) >= OUTPUT_PAUSE_BYTES)
        return;
    if (reply_pending(&s->reply) >= OUTPUT_STEP_BYTES && !session_has_room(s))
        return;
    g->paused = false;
    if (g->wanted_bytes != 0)
        session_budget_wait(s, g->wanted_bytes);
    else
        g->ops->resume(g);
}

/* --- sending --- */

bool gather_send(struct session *s)
{
    struct gather *g = s->gather;
    bool answered = g->ops->send(g);
    if (answered && finish(g))
        return true;
    session_park(s, WAIT_FORWARD);
    if (answered) {
        CHECK(g->wanted_bytes != 0); /* so it is not resumed from here */
        pause_for_output(g);
    }
    return false;
}

void gather_cancel(struct session *s)
{
    struct gather *g = s->gather;
    if (g == NULL)
        return;
    s->gather = NULL;
    g->session = NULL;
    list_remove(&s->budget.link);
    reply_free(&g->home);
    g->ops->end(g);
}
