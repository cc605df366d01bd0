#include "route/lane/lane_strings.h"

#include <string.h>

#include "call/history.h"
#include "route/lane/lane_request.h"
#include "route/serve/serve_private.h"

#define SHORT_BYTES 512 /* a request up to this size is copied to the stack */

bool lane_strings_may_skip(struct slice request)
{
    struct machine_opened o;
    if (!machine_bytes_open(request, &o) || o.op != MACHINE_RUN || o.spread)
        return false;
    reader_u8(&o.rest);  /* db */
    reader_u32(&o.rest); /* argc */
    struct slice name = reader_bytes(&o.rest);
    const struct command *cmd = o.rest.failed ? NULL : command_find(name);
    return cmd != NULL && machine_way_of(cmd) == MACHINE_BY_ENTRY_ON_STRINGS;
}

/* Besides a lane, only a former leader or the holder of a key's lock can have put a collection
 * into an entry that is not applied yet. */
static bool may_be_overwritten(const struct serve_item *i, struct group *g)
{
    struct machine *m = i->batch->front->reach->machine;
    struct machine_txn holder;
    return !group_settled(g) || (!serve_part(i)->clean &&
                                 machine_holder(m, g, i->request.command, &holder) != MACHINE_DONE);
}

/* Only a lane logs whole values for a history, and admits a move when space is short. */
static bool needs_rows(struct front *f, struct group *g, const struct lane_request *q)
{
    return history_of(f->shard, q->db).id != 0 || (f->node->keyspaces.limited >> q->db & 1) ||
           node_disk_tight(f->node) || !serve_may_grow(f, g, RESERVE_ADDS, 0);
}

/* Whether each key of the command decoded last is known to be a string or absent, also after
 * the lane's batch. Adds those that are on disk to m->cold. */
static bool has_only_strings(const struct reach *r, struct group *g)
{
    struct machine *m = r->machine;
    const struct call_key *keys = (const struct call_key *)(const void *)m->keys.data;
    bool only = true;
    for (size_t k = 0; k < m->keys.len / sizeof(*keys); k++) {
        const struct key header = key_for_header(&keys[k].key);
        struct record record;
        if (header.partition != group_id(g) || lane_writes_collection(r, &keys[k].key))
            return false;
        int st = group_look(g, &header, &record);
        if (st == ST_COLD)
            cold_keys_add(&m->cold, &header);
        only &= st == ST_NOTFOUND || (st == 0 && !record_typed(&record));
    }
    return only;
}

/* The sender's bytes keep the flag, as it may send them to another leader. */
static void serve_as_entry(struct serve_item *i, struct group *g)
{
    BUFFER_AUTO struct buffer memory = {0};
    const struct slice sent = i->request.command;
    uint8_t room[SHORT_BYTES];
    uint8_t *entry = sent.len <= sizeof(room) ? room : buffer_reserve(&memory, sent.len);
    memcpy(entry, sent.data, sent.len);
    machine_make_entry(entry);
    i->request.command = slice_make(entry, sent.len);
    serve_plain(i, g);
    i->request.command = sent;
}

/* An item enters the lane only as its connection's first unfinished one. Until then it waits, and
 * serve_advance() begins it again. */
static void enter_with_followers(struct serve_item *i)
{
    struct serve_batch *b = i->batch;
    bool first = true;
    for (struct serve_item *other = b->items; other < b->items + b->count; other++) {
        if (other->request.partition != i->request.partition)
            continue;
        if (other < i)
            first &= other->state == ITEM_ENDED;
        else if (other->state == ITEM_WAITS)
            lane_mark_item(other);
    }
    if (first)
        lane_enter(i);
}

void lane_strings_serve(struct serve_item *i, struct group *g)
{
    struct front *f = i->batch->front;
    struct machine *m = f->reach->machine;
    struct lane_request q;
    if (unlikely(m->cold.count > 0))
        cold_keys_clear(&m->cold);
    if (lane_request_open(f, i->request.command, &q) && q.way == MACHINE_BY_ENTRY_ON_STRINGS &&
        i->request.write && !needs_rows(f, g, &q) && has_only_strings(f->reach, g) &&
        !may_be_overwritten(i, g)) {
        serve_as_entry(i, g);
    } else if (m->cold.count > 0 && !i->lane.fetched) {
        i->lane.fetched = true;
        serve_fetch_keys(i, &m->cold);
    } else {
        enter_with_followers(i);
    }
}
