#include "route/lane/lane_keys.h"

#include <stdlib.h>

#include "base/hlc.h"
#include "base/mem.h"
#include "machine/machine_gate.h"
#include "route/serve/serve_private.h"

struct lane_keys {
    struct key_list *lists;
    unsigned collecting;    /* how many of them are being collected */
    uint64_t replica, term; /* the leadership under which they were begun */
};

int lane_keys_get(struct serve_item *i, const struct group *g, const struct key_query *query,
                  struct key_page *ret_page)
{
    struct group_status status;
    group_status(g, &status);
    if (i->lane.keys == NULL)
        i->lane.keys = mem_zalloc(sizeof(*i->lane.keys));
    struct lane_keys *k = i->lane.keys;
    CHECK(k->collecting == 0);
    if (k->replica != status.id || k->term != status.raft.term)
        key_lists_free(&k->lists);
    k->replica = status.id;
    k->term = status.raft.term;
    struct key_query live = *query;
    live.past_ms = hlc_wall_ms(status.applied_stamp);
    return key_lists_get(&k->lists, i->batch->front->shard, &live, ret_page);
}

/* Undoes serve_scan_block(). */
static void admit_locks(struct serve_item *i)
{
    serve_part(i)->scans -= i->scans;
    i->scans = false;
}

static void on_collected(void *owner)
{
    struct serve_item *i = owner;
    if (--i->lane.keys->collecting > 0)
        return;
    i->state = ITEM_WAITS;
    serve_advance(i->batch);
}

bool lane_keys_wait(struct serve_item *i, struct group *g)
{
    struct lane_keys *k = i->lane.keys;
    struct machine_gate gate;
    k->collecting = key_lists_waiting(k->lists);
    if (k->collecting > 0) {
        admit_locks(i);
        i->state = ITEM_SCANS;
        key_lists_begin(k->lists, on_collected, i);
        return true;
    }
    if (machine_gate_look(g, &gate) != 0 || gate.txns == 0)
        return false;
    serve_scan_block(i);
    return true;
}

void lane_keys_free(struct serve_item *i)
{
    if (i->lane.keys == NULL)
        return;
    admit_locks(i);
    key_lists_free(&i->lane.keys->lists);
    free(i->lane.keys);
    i->lane.keys = NULL;
}
