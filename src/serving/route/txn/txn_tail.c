#include "route/txn/txn_tail.h"

#include <stdlib.h>

#include "base/mem.h"
#include "command/front_state.h"
#include "machine/machine_txn.h"
#include "route/reach.h"
#include "route/route.h"

struct txn_tail {
    struct list_node link; /* reach.tails */
    struct front *front;
    struct route *route;
    struct machine_txn id;
    uint64_t time;
    enum txn_tail_kind kind;
    bool forgets; /* the route at hand is the last */
};

static void tail_free(struct txn_tail *t)
{
    list_remove(&t->link);
    route_free(t->route);
    free(t);
}

static void add(struct txn_tail *t, enum machine_op op, uint16_t partition)
{
    struct buffer *out;
    struct machine_head head = {
        .op = op,
        .version = 2,
        .value_bytes_max = MACHINE_VALUE_BYTES,
        .bulk_bytes_max = MACHINE_BULK_BYTES,
        .spaces = &t->front->reach->spaces,
    };
    route_add(t->route, partition, true, &out);
    machine_write_head(out, &head);
    machine_write_txn(out, &t->id, t->kind != TAIL_RELEASES ? MACHINE_TXN_COMMITS : 0, t->time,
                      NULL, 0);
    route_added(t->route);
}

static bool all_done(const struct txn_tail *t)
{
    for (unsigned i = 0; i < route_count(t->route); i++) {
        enum machine_outcome outcome;
        struct slice result = route_result(t->route, i);
        if (route_outcome(t->route, i) != ROUTE_DONE || machine_result(&result, &outcome) != 0 ||
            outcome != MACHINE_DONE)
            return false;
    }
    return true;
}

static void on_back(void *owner)
{
    struct txn_tail *t = owner;
    bool more = !t->forgets && t->kind == TAIL_COMMITS && all_done(t);
    while (more) {
        route_free(t->route);
        t->route = route_create(t->front);
        route_apart(t->route);
        route_raw(t->route);
        route_repeats(t->route);
        add(t, MACHINE_FORGET, t->id.home);
        t->forgets = true;
        if (!route_go(t->route, on_back, t))
            return;
        more = false;
    }
    tail_free(t);
}

void txn_tail(struct front *f, const struct machine_txn *id, uint64_t time, enum txn_tail_kind kind,
              const uint16_t *parts, unsigned count, uint64_t writer)
{
    struct txn_tail *t = mem_zalloc(sizeof(*t));
    t->front = f;
    t->id = *id;
    t->time = time;
    t->kind = kind;
    list_node_init(&t->link);
    list_push_back(&f->reach->tails, &t->link);
    t->route = route_create(f);
    route_set_writer(t->route, writer);
    route_apart(t->route);
    route_raw(t->route);
    route_repeats(t->route);
    for (unsigned i = 0; i < count; i++)
        add(t, MACHINE_RESOLVE, parts[i]);
    if (count == 0 || route_go(t->route, on_back, t))
        on_back(t);
}

void txn_tail_free_all(struct reach *r)
{
    for (struct list_node *node; (node = list_first(&r->tails)) != NULL;)
        tail_free(list_entry(node, struct txn_tail, link));
}
