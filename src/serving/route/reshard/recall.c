#include "route/reshard/recall.h"

#include "base/planted.h"
#include "machine/requests.h"
#include "ring/slot.h"
#include "route/route_private.h"

int recall_place(const struct reach *r, unsigned db, const struct machine_request *q)
{
    const struct cluster_keyspace *k = cluster_view_db(r->view, db);
    if (k == NULL || k->former_home == SLOT_NO_HOME ||
        q->born_ms > k->sealed_ms + REQUESTS_AHEAD_MS_MAX)
        return -1;
    return (int)slot_place(k->layer, slot_home_partition(k->former_home),
                           r->front->node->partitions);
}

void recall_add(struct route *questions, uint16_t place, const struct machine_opened *o)
{
    struct buffer *out;
    struct machine_head head = {
        .op = MACHINE_RECALL,
        .version = 2,
        .value_bytes_max = MACHINE_VALUE_BYTES,
        .bulk_bytes_max = MACHINE_BULK_BYTES,
        .request = o->request,
    };
    head.request.hash = machine_request_hash(o);
    route_add(questions, place, false, &out);
    machine_write_head(out, &head);
    route_added(questions);
}

struct route *recall_questions(struct route *r)
{
    struct route *questions = NULL;
    for (unsigned n = 0; n < route_item_count(r) && !PLANTED(reroute_home_unasked); n++) {
        struct route_item *i = route_item_of(r, n);
        struct machine_opened o;
        if (i->state == ITEM_ENDED || !i->request.numbered || !i->request.write)
            continue;
        CHECK(machine_bytes_open(slice_make(r->bytes.data + i->at, i->request.command.len), &o));
        int place = recall_place(r->reach, (unsigned)__builtin_ctzll(o.dbs), &o.request);
        /* A first try has no earlier copy, and a transaction asks by itself. */
        if (place < 0 || place == i->request.partition || o.first_try || o.spread)
            continue;
        if (questions == NULL) {
            questions = route_create(r->reach->front);
            route_apart(questions); /* their order does not matter */
            route_hurries(questions, r->hurry_us);
        }
        recall_add(questions, (uint16_t)place, &o);
        i->recalls = true;
    }
    return questions;
}

void recall_take(struct route *r, const struct route *questions)
{
    route_hurries(r, questions->due_us);
    for (unsigned n = 0, asked = 0; n < route_item_count(r); n++) {
        struct route_item *i = route_item_of(r, n);
        if (!i->recalls)
            continue;
        if (route_outcome(questions, asked) != ROUTE_DONE) {
            i->request.partition = route_partition(questions, asked); /* for the error's text */
            route_item_end(r, i, ROUTE_UNREACHED);
        } else if (route_result(questions, asked).len > 0) {
            route_item_done(r, i, 0, route_result(questions, asked));
        }
        i->ended_before = i->state == ITEM_ENDED;
        asked++;
    }
}
