/* Parting: a node that met a cluster, or another node, and won't be of it after all. It says
 * goodbye and forgets them, so that nothing comes of it later; both can meet anew.
 *
 * Whoever misses the goodbye goes on writing to the node by its id, and is told again. Who looks
 * for somebody at its address names no id: that is a new meeting. */
#include "member/member_private.h"

/* It has to beat the incarnation that the packet itself may introduce. */
static void say_goodbye(struct member_core *c, struct out *o)
{
    const struct member *self = &c->self->m;
    struct member_message goodbye = {.code = MEMBER_MESSAGE_DEAD,
                                     .dead = {self->id, self->boot, self->incarnation, self->id}};
    member_out_put(c, o, &goodbye);
    member_out_send(c, o);
}

/* What is said from now on beats the goodbye. */
static void be_anew(struct member_core *c)
{
    c->self->described = ++c->self->m.incarnation;
}

int member_part(struct member_core *c)
{
    while (c->order_len > 0) {
        struct peer *p = c->order[0];
        struct out o;
        if (member_peer_active(p)) {
            member_out_begin(c, &o, p);
            say_goodbye(c, &o);
        }
        member_peer_remove(c, p);
    }
    be_anew(c);
    c->cluster = 0;
    c->joined = false;
    c->apart = true;
    heap_remove(&c->timers, &c->join_timer.node);
    c->clock = (struct wall_judge){0};
    if (c->clock_bad) { /* it was compared with theirs */
        c->clock_bad = false;
        member_out_action(c, MEMBER_ACTION_CLOCK);
    }
    return 0;
}

bool member_part_missed(struct member_core *c, const struct datagram *d)
{
    struct out o;
    if (!c->apart)
        return false;
    if (d->head.to == 0) {
        c->apart = false;
        return false;
    }
    if (member_packet_says(d, MEMBER_MESSAGE_DEAD))
        return true; /* perhaps its own goodbye: two who part would go on for ever */
    member_out_reply(c, &o, &d->head, NULL);
    say_goodbye(c, &o);
    be_anew(c);
    return true;
}
