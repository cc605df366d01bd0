/* CONFLICTS RESTORE: repeats a write that lost to a concurrent one. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/number.h"
#include "command/front_state.h"
#include "command/pending.h"
#include "relay/relay_private.h"
#include "replica/lost.h"
#include "ring/slot.h"
#include "route/reach.h"
#include "route/route.h"

struct restoring {
    struct call *call;
    struct route *route;
};

static void restoring_free(struct restoring *x)
{
    route_free(x->route);
    free(x);
}

static void on_restore_cancel(struct call *c)
{
    restoring_free(c->pending->impl);
}

static void on_restored(void *owner)
{
    struct restoring *x = owner;
    struct call *c = x->call;
    struct slice result = route_result(x->route, 0);
    if (route_outcome(x->route, 0) != ROUTE_DONE) {
        route_item_error(x->route, 0, c->reply);
        c->errors++;
    } else if (result.len > 0 && result.data[0] == '-') {
        reply_raw(c->reply, result.data, result.len);
        c->errors++;
    } else {
        reply_ok(c);
    }
    restoring_free(x);
    if (c->suspended)
        call_resume(c);
}

/* Sends an ordinary SET key value [PXAT milliseconds], or DEL key. */
void relay_restore(struct call *c, const struct lost *lost)
{
    const struct front *f = c->front;
    const struct record *r = &lost->record;
    char expiry[NUMBER_TEXT_MAX];
    bool deletes = r->flags & RECORD_TOMBSTONE, expires = record_expiry(r) != 0;
    struct slice argv[] = {
        slice_str(deletes ? "DEL" : "SET"), lost->key, r->value, slice_str("PXAT"), {0}};
    argv[4] = slice_make(expiry, number_format_u64(expiry, record_expiry(r)));
    struct machine_head head = {.op = MACHINE_RUN,
                                .version = 2,
                                .value_bytes_max = large_value_bytes_max(f->node),
                                .bulk_bytes_max = (uint64_t)f->settings->proto_max_bulk_len,
                                .dbs = UINT64_C(1) << c->db,
                                .spaces = &f->reach->spaces,
                                .commands = 1};
    struct restoring *x = mem_zalloc(sizeof(*x));
    struct buffer *out;
    unsigned partition = slot_partition(slot_of(lost->key), c->node->partitions);
    x->call = c;
    x->route = route_create(c->front);
    route_add(x->route,
              (uint16_t)slot_place(head.spaces->layer[c->db], partition, c->node->partitions), true,
              &out);
    machine_write_head(out, &head);
    machine_write_command(out, c->db, argv, deletes ? 2 : expires ? 5 : 3);
    route_added(x->route);
    route_last(x->route)->level = c->level;
    if (route_go(x->route, on_restored, x)) {
        on_restored(x);
        return;
    }
    c->pending->impl = x;
    call_suspend(c, on_restore_cancel);
}
