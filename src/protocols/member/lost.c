/* Finds members again that are suspect or dead, so that an outage ends when the network returns.
 * Probes are too slow for that: they skip the dead, and an outage stretches their period.
 *
 *   us ──suspect or dead, ping──▶ lost member
 *   us ◀──ack, its refutation──── lost member
 *
 * One lost member is pinged each probe interval, in turn. So this costs a node one datagram an
 * interval, however many are lost and for however long. The others need not wait for their turn:
 * each is pinged when a link to it comes up. */
#include "base/planted.h"
#include "member/member_private.h"

static bool is_lost(const struct peer *p)
{
    return p->m.state == MEMBER_SUSPECT || p->m.state == MEMBER_DEAD;
}

/* Without rumours: each is sent only a few times, and the receiver may be dead. */
static void ping(struct member_core *c, struct peer *p)
{
    struct member_message held = member_rumour_message(p);
    struct member_message m = {.code = MEMBER_MESSAGE_PING, .ping = {c->counter}};
    struct out o;
    member_out_begin(c, &o, p);
    member_out_put(c, &o, &held);
    member_out_put(c, &o, &m);
    member_out_send(c, &o);
}

void member_lost_begin(struct member_core *c)
{
    if (!heap_contains(&c->lost_timer.node) && !PLANTED(member_lost_given_up))
        member_timer_arm(c, &c->lost_timer, c->limits.probe_interval_ms * MS_US);
}

void member_lost_period(struct member_core *c, struct member_timer *timer)
{
    for (size_t looked = 0; looked < c->order_len; looked++) {
        c->lost_at = (c->lost_at + 1) % c->order_len;
        struct peer *p = c->order[c->lost_at];
        if (is_lost(p) && !p->displaced) {
            ping(c, p);
            member_lost_begin(c);
            return;
        }
    }
}

void member_lost_displaced(struct member_core *c, struct slice address)
{
    for (size_t i = 0; i < c->order_len; i++)
        c->order[i]->displaced |= slice_equal(c->order[i]->m.address, address);
}

/* After a start the node may know no member yet. Then its seeds are tried again, after a moment in
 * which other links come up too. */
void member_lost_linked(struct member_core *c, uint64_t node)
{
    struct peer *p = member_peer_find(c, node);
    uint64_t soon_us = c->limits.gossip_interval_ms * MS_US;
    if (p != NULL && p != c->self && is_lost(p))
        ping(c, p);
    if (p == NULL && heap_contains(&c->join_timer.node) &&
        c->join_timer.node.key > member_now_us(c) + soon_us)
        member_timer_arm(c, &c->join_timer, soon_us);
}
