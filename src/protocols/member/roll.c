/* The roll call: finds many failures at once. Probes alone are slow at that. Each survivor probes
 * one member a period, and takes the silence of dead helpers for its own bad health, which
 * stretches the period up to eightfold.
 *
 * A call begins when a helper is silent, or two members are suspect. Its rounds are a probe timeout
 * apart:
 *
 *   0   ping all members
 *   1   ping the silent ones again
 *   2   ping them a third time, and ask k members that have answered to ping each
 *   3   suspect those that are still silent, and tell k members that have answered
 *
 * A call ends without a verdict if fewer than two members are silent, if none has answered, or if
 * many answer only late. This node or the network may then be at fault, and probes decide. So a
 * verdict has more evidence than a failed probe, and the suspicion lasts as long as any other.
 *
 * The pause between calls grows with the cluster, so their average traffic does not. It is shorter
 * after a call that nearly all have answered, since more failures may follow the first. A call uses
 * only the messages of probes. */
#include "member/member_private.h"

#define ROUND_INDIRECT     2
#define ROUND_VERDICT      3
#define SILENT_MIN         2
#define PROMPT_PER_LATE    8 /* with fewer prompt answers for each late one, packets are lost */
#define PAUSE_PERIODS      4 /* and one more for each MEMBERS_PER_PERIOD */
#define MEMBERS_PER_PERIOD 4
#define SHORT_PER_PAUSE    4

static bool is_silent(const struct member_core *c, const struct peer *p)
{
    return member_peer_active(p) && p->m.there_us < c->roll.began_us &&
           p->life_us < c->roll.began_us;
}

static bool has_answered(const struct member_core *c, const struct peer *p, uint64_t arg)
{
    return p->m.state == MEMBER_ALIVE && p->m.heard_us >= c->roll.began_us;
}

/* Without rumours: each is sent only a few times, and the receiver may be dead. */
static void send_one(struct member_core *c, struct peer *to, struct member_message m)
{
    struct out o;
    member_out_begin(c, &o, to);
    member_out_put(c, &o, &m);
    member_out_send(c, &o);
}

static void ask(struct member_core *c, struct peer *p)
{
    struct peer *helpers[HELPERS_MAX];
    uint64_t sequence = c->roll.sequence ^ p->m.id;
    unsigned count =
        c->roll.round == ROUND_INDIRECT ? member_probe_helpers(c, has_answered, 0, helpers) : 0;
    send_one(c, p, (struct member_message){.code = MEMBER_MESSAGE_PING, .ping = {sequence}});
    for (unsigned i = 0; i < count; i++)
        send_one(c, helpers[i],
                 (struct member_message){.code = MEMBER_MESSAGE_PING_REQ,
                                         .ping_req = {sequence, p->m.id}});
}

/* Returns the member that has answered and whose id is next after `id`, cyclically; NULL: none. */
static struct peer *next_answered(const struct member_core *c, uint64_t id)
{
    struct peer *next = NULL;
    for (size_t i = 0; i < c->order_len; i++) {
        struct peer *p = c->order[i];
        if (has_answered(c, p, 0) && (next == NULL || p->m.id - id - 1 < next->m.id - id - 1))
            next = p;
    }
    return next;
}

/* Gossip goes to suspects too, so with many of them too few confirmations would arrive. Each
 * survivor tells the next k, and so hears from k. */
static void suspect(struct member_core *c, struct peer *p)
{
    struct member_message m = {.code = MEMBER_MESSAGE_SUSPECT,
                               .suspect = {p->m.id, p->m.boot, p->m.incarnation, c->self->m.id}};
    struct peer *to = c->self;
    member_fact_suspect(c, &m.suspect);
    send_one(c, p, m);
    for (unsigned i = 0; i < c->limits.indirect_probes && i < c->roll.prompt; i++) {
        if ((to = next_answered(c, to->m.id)) == NULL)
            return;
        send_one(c, to, m);
    }
}

static uint64_t pause_us(const struct member_core *c)
{
    uint64_t periods = PAUSE_PERIODS + member_count_active(c) / MEMBERS_PER_PERIOD;
    return periods * c->limits.probe_interval_ms * MS_US;
}

static bool goes_on(struct member_core *c)
{
    unsigned silent = 0, answered = 0;
    for (size_t i = 0; i < c->order_len; i++) {
        silent += is_silent(c, c->order[i]);
        answered += member_peer_active(c->order[i]) && c->order[i]->m.there_us >= c->roll.began_us;
    }
    if (c->roll.round == 1)
        c->roll.prompt = answered;
    unsigned late = answered > c->roll.prompt ? answered - c->roll.prompt : 0;
    if (c->roll.prompt == 0 || late * PROMPT_PER_LATE > c->roll.prompt)
        return false;
    if (silent < SILENT_MIN)
        c->roll.next_us = member_now_us(c) + pause_us(c) / SHORT_PER_PAUSE;
    return silent >= SILENT_MIN;
}

static void run_round(struct member_core *c, struct member_timer *timer)
{
    c->roll.next_us = member_now_us(c) + pause_us(c);
    if (c->roll.round == 0)
        c->roll.began_us = member_now_us(c);
    else if (!goes_on(c))
        return;
    for (size_t i = 0; i < c->order_len; i++) {
        if (is_silent(c, c->order[i]))
            (c->roll.round == ROUND_VERDICT ? suspect : ask)(c, c->order[i]);
    }
    if (c->roll.round++ < ROUND_VERDICT)
        member_timer_arm(c, timer, c->limits.probe_timeout_ms * MS_US);
}

void member_roll_call(struct member_core *c)
{
    if (member_count_active(c) < ROLL_MEMBERS_MIN || member_now_us(c) < c->roll.next_us ||
        heap_contains(&c->roll.timer.node))
        return;
    c->roll = (struct roll){.timer.fire = run_round, .sequence = prng_u64(&c->prng)};
    member_timer_arm(c, &c->roll.timer, 0);
}

void member_roll_ack(struct member_core *c, uint64_t sequence)
{
    struct peer *p = member_peer_find(c, sequence ^ c->roll.sequence);
    if (p != NULL && is_silent(c, p))
        p->m.there_us = c->roll.began_us; /* a helper got this ack */
}
