/* Routes that pause, so that long results are handed over before more are asked for. See
 * route_may_pause().
 *
 * An item is deferred if its leader's batch had its share of results, or if the node's budget has
 * no room for its result. It was surely not applied, or is a read, so it keeps its order like any
 * item that is sent again. Its wait counts against no timeout. */
#include <stdio.h>

#include "command/front_state.h"
#include "route/route_private.h"

#define AHEAD_PART 4 /* of the longest reply: results that may wait for an earlier item's */

static struct budget *budget_of(const struct route *r)
{
    return &r->reach->front->node->large.budget;
}

void route_may_pause(struct route *r, bool overdraws)
{
    r->may_pause = true;
    r->overdraws = overdraws;
}

void route_patient(struct route *r)
{
    r->patient = true;
}

static void defer(struct route *r, struct route_item *i)
{
    i->state = ITEM_WAITS;
    i->part = NULL;
    i->deferred = r->may_pause;
    i->tries += i->request.write && i->tries == 0; /* push_order.c must see that it was sent */
    r->pausing = r->may_pause;
}

/* A read that is sent again must not see a later write of its pipeline. */
static bool precedes_write(const struct route *r, const struct route_item *i)
{
    const struct route_item *end = route_item_of(r, route_item_count(r));
    for (const struct route_item *later = i + 1; later < end; later++)
        if (later->request.write && later->request.partition == i->request.partition)
            return true;
    return false;
}

bool route_defers(struct route *r, struct route_part *part, struct route_item *i,
                  enum serve_outcome outcome, size_t bytes)
{
    uint64_t small_bytes = budget_of(r)->small_bytes;
    if (outcome == SERVE_BUSY && part->result_bytes > small_bytes) {
        defer(r, i);
        return true;
    }
    if (outcome != SERVE_DONE || !r->may_pause || i->request.write)
        return false;
    /* Once a result is dropped, later reads must not pass it. */
    bool lacks_room =
        part->drops || (r->results.len + bytes > budget_room(budget_of(r)) && !r->overdraws);
    if (!lacks_room || precedes_write(r, i))
        return false;
    part->drops = true;
    r->dropped_bytes += bytes;
    defer(r, i);
    return true;
}

bool route_pauses(struct route *r)
{
    bool sent = false, sendable = false;
    for (unsigned n = 0; n < route_item_count(r); n++) {
        const struct route_item *i = route_item_of(r, n);
        sent |= i->state == ITEM_SENT;
        sendable |= i->state == ITEM_WAITS && n < route_item_count(r) - r->held_back;
    }
    r->pausing |= !sent && !sendable;
    if (r->rehomed) { /* all that is left ends now, for another route */
        r->pausing = false;
        r->held_back = 0;
    }
    return r->pausing && !sent;
}

bool route_is_paused(const struct route *r)
{
    return r->over && r->left > 0;
}

bool route_has_ended(const struct route *r, unsigned item, unsigned count)
{
    for (unsigned n = item; n < item + count; n++)
        if (route_item_of(r, n)->state != ITEM_ENDED)
            return false;
    return true;
}

uint64_t route_release(struct route *r, unsigned taken)
{
    struct buffer kept = {0};
    bool frees = false;
    for (unsigned n = 0; n < taken; n++) {
        frees |= route_item_of(r, n)->request.result_len > 0;
        route_item_of(r, n)->request.result_at = route_item_of(r, n)->request.result_len = 0;
    }
    for (unsigned n = taken; frees && n < route_item_count(r); n++) {
        struct slice result = route_result(r, n);
        route_item_of(r, n)->request.result_at = kept.len;
        buffer_append_slice(&kept, result);
    }
    if (frees) {
        buffer_free(&r->results);
        r->results = kept;
        route_count_memory(r);
    }
    return r->dropped_bytes;
}

/* Only one command has results among the first `needed` items, since earlier ones were released. */
static void refuse_long_reply(struct route *r, unsigned needed, uint64_t most)
{
    char text[sizeof(LARGE_REPLY_TEXT) + 16];
    uint64_t bytes = 0;
    for (unsigned n = 0; n < needed; n++)
        bytes += route_item_of(r, n)->request.result_len;
    if (bytes <= most)
        return;
    snprintf(text, sizeof(text), "-" LARGE_REPLY_TEXT "\r\n", (unsigned)(most >> 20));
    for (struct route_item *i = route_item_of(r, 0); i < route_item_of(r, needed); i++)
        if (i->state == ITEM_WAITS && !i->request.write)
            route_item_refuse(r, i, text);
}

bool route_resume(struct route *r, unsigned needed)
{
    unsigned count = route_item_count(r);
    uint64_t most = large_reply_bytes_max(r->reach->front->node, true);
    bool hoards = r->results.len > most / AHEAD_PART || budget_is_full(budget_of(r));
    CHECK(r->over);
    r->held_back = hoards ? count - needed : 0;
    r->pausing = false;
    r->dropped_bytes = r->hurry_us = 0;
    route_set_due(r);
    for (unsigned n = 0; n < count; n++) {
        route_item_of(r, n)->deferred = n >= count - r->held_back;
        route_item_of(r, n)->request.index_due_us = r->due_us - REACH_LAG_US;
    }
    refuse_long_reply(r, needed, most);
    return route_begin(r);
}
