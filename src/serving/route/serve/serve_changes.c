/* MACHINE_CHANGES at the leader (call/history_read.h). It does not wait for locks: the writes of
 * a transaction get their events when they are resolved. */
#include <stdlib.h>

#include "base/mem.h"
#include "call/history_read.h"
#include "machine/machine_history.h"
#include "route/serve/serve_private.h"

struct item_changes {
    struct history_read read;
    struct serve_item *item;
    uint64_t term;
};

void serve_changes_free(struct serve_item *i)
{
    if (likely(i->changes == NULL))
        return;
    history_read_cancel(&i->changes->read);
    free(i->changes);
    i->changes = NULL;
}

/* A former leader may have lost its rows during the read. That must not be reported as a gap in the
 * history. */
static void answer(struct serve_item *i)
{
    const struct group *g = serve_group(i);
    if (g != NULL && group_leads(g) && raft_term(group_raft(g)) == i->changes->term)
        serve_answer(i, MACHINE_DONE, buffer_slice(&i->changes->read.answer));
    else
        serve_moved(i, g);
    serve_changes_free(i);
}

static void on_read(struct history_read *r)
{
    struct serve_item *i = container_of(r, struct item_changes, read)->item;
    answer(i);
    serve_advance(i->batch);
}

void serve_changes(struct serve_item *i, struct group *g)
{
    struct machine_opened o;
    struct machine_gate gate;
    struct history_ask ask;
    if (!machine_bytes_open(i->request.command, &o) || __builtin_popcountll(o.dbs) != 1 ||
        !history_ask_decode(o.rest.left, &ask)) {
        serve_answer(i, MACHINE_BAD, slice_str("-ERR the request is malformed\r\n"));
        return;
    }
    CHECK(machine_gate_look(g, &gate) == 0); /* machine_read() has just read the gate */
    unsigned db = (unsigned)__builtin_ctzll(o.dbs);
    struct item_changes *x = i->changes = mem_alloc(sizeof(*x));
    *x = (struct item_changes){
        .read = {.shard = i->batch->front->shard,
                 .place = i->request.partition,
                 .history = machine_history_find(&gate, o.spaces.keyspace[db]),
                 .incarnation = o.spaces.incarnation[db],
                 .drains = gate.drains,
                 .now_ms = group_now_ms(g),
                 .ask = ask,
                 .done = on_read},
        .item = i,
        .term = raft_term(group_raft(g)),
    };
    i->state = ITEM_SCANS;
    if (history_read_go(&x->read))
        answer(i);
}
