#include "route/push_order.h"

#include "base/planted.h"
#include "route/route_private.h"

void push_order_set(struct route *r, unsigned item, bool awaited, bool follows)
{
    route_item_of(r, item)->awaited = awaited;
    route_item_of(r, item)->follows = route_item_of(r, item)->depends = follows;
    r->reorder |= follows;
}

static void refuse(struct route *r, struct route_item *push)
{
    push->follows = false;
    if (push->unsure)
        route_item_end(r, push, ROUTE_UNCERTAIN);
    else
        route_item_refuse(r, push, "-" PUSH_ORDER_TEXT "\r\n");
}

/* A write that is rerouted takes its pushes along. */
static bool has_failed(const struct route_item *write)
{
    return write->state == ITEM_ENDED && write->request.outcome != ROUTE_DONE &&
           write->request.outcome != ROUTE_REHOMED;
}

/* A push travels with the writes of its own partition. But a leader that is deposed may have
 * proposed those, and hand only the push back. And if all are lost, only numbered ones are resent.
 */
static bool lost_its_write(const struct route *r, unsigned item)
{
    const struct route_item *push = route_item_of(r, item);
    for (unsigned n = 0; n < item && !(push->unsure && PLANTED(push_repeats_alone)); n++) {
        const struct route_item *write = route_item_of(r, n);
        if (write->awaited && has_failed(write) && (push->tries > 0 || write->ended_before) &&
            write->request.partition == push->request.partition)
            return !PLANTED(push_follows_failure);
    }
    return false;
}

/* A push also waits for later writes that are in flight, so that all pushes go in one round. */
bool push_order_allows(struct route *r, unsigned item)
{
    struct route_item *push = route_item_of(r, item);
    bool elsewhere = false, waits = false;
    if (lost_its_write(r, item)) {
        refuse(r, push);
        return false;
    }
    if (!push->follows)
        return true;
    for (unsigned n = 0; n < route_item_count(r); n++) {
        const struct route_item *write = route_item_of(r, n);
        if (!write->awaited || write->request.partition == push->request.partition)
            continue;
        if (n < item && has_failed(write) && !PLANTED(push_follows_failure)) {
            refuse(r, push);
            return false;
        }
        elsewhere |= n < item;
        waits |= n < item ? write->state != ITEM_ENDED : write->state == ITEM_SENT;
    }
    if (elsewhere && waits)
        return false;
    push->follows = false;
    if (elsewhere)
        route_set_due(r); /* each round gets the full timeout */
    return true;
}

void push_order_give_up(struct route *r)
{
    for (unsigned n = 0; n < route_item_count(r); n++)
        if (route_item_of(r, n)->follows && route_item_of(r, n)->state == ITEM_WAITS)
            refuse(r, route_item_of(r, n));
}
