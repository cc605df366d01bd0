#include "relay/changes_leaders.h"

#include "command/scan/changes_round.h"
#include "relay/route_layer.h"
#include "route/reach.h"

void changes_leaders_cancel(struct changes_round *round)
{
    route_free(round->route);
    round->route = NULL;
}

static void on_routed(void *owner)
{
    struct changes_round *round = owner;
    for (unsigned i = 0; i < round->count; i++)
        if (route_outcome(round->route, i) == ROUTE_DONE)
            buffer_append_slice(&round->parts[i].answer, route_result(round->route, i));
    changes_leaders_cancel(round);
    round->done(round);
}

void changes_leaders_ask(struct changes_round *round)
{
    struct front *f = round->front;
    const struct machine_head head = route_layer_head(f, MACHINE_CHANGES, UINT64_C(1) << round->db);
    unsigned layer = f->reach->spaces.layer[round->db];
    round->route = route_layer_create(f);
    route_hurries(round->route, round->due_us);
    for (const struct changes_part *p = round->parts; p < round->parts + round->count; p++) {
        struct buffer *out;
        route_add(round->route, (uint16_t)slot_place(layer, p->partition, f->node->partitions),
                  false, &out);
        machine_write_head(out, &head);
        history_ask_encode(out, &p->ask);
        route_added(round->route);
    }
    if (route_go(round->route, on_routed, round))
        on_routed(round);
}
