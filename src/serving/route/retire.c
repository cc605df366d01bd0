#include "route/retire.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/planted.h"
#include "cluster/state/cluster_flushes.h"
#include "command/front_state.h"
#include "group/groups.h"
#include "group/quorums.h"
#include "machine/machine_gate.h"
#include "ring/slot.h"
#include "route/reach.h"

enum retire_state {
    RETIRE_RESTS,
    /* Until no group takes anything for what is old. Those led here are closed whatever other
     * leaders do: they may wait for this one. */
    RETIRE_CLOSES,
    RETIRE_FLUSHES, /* then what they have applied */
};

struct retire {
    struct front *front;
    enum retire_state state;
    struct machine_spaces spaces; /* by which it closes, or has closed last */
    uint64_t epoch;               /* of the view that they are of */
    unsigned place;               /* looked at next */
    bool waits;                   /* for another node to close one before it */
    uint64_t lsn;
    bool hurries;        /* the engine was asked to flush, so that there is room soon */
    struct buffer gone;  /* u32 each: to leave the engine */
    size_t gone_closing; /* bytes of it that were there when this was begun */
    bool gone_more;      /* it has grown since then */
    struct engine_wait fetch;
    struct group_proposal close;
    bool fetching, closing;
};

static void go_on(struct retire *x);

static void on_fetched(struct engine_wait *wait, int st)
{
    struct retire *x = container_of(wait, struct retire, fetch);
    x->fetching = false;
    if (st == 0)
        go_on(x); /* else at the next tick */
}

static void on_closed(struct group_proposal *p, int st, struct slice result)
{
    struct retire *x = container_of(p, struct retire, close);
    x->closing = false;
    if (st == 0)
        go_on(x);
}

/* The databases of the group's layer. */
static uint64_t dbs_of(const struct retire *x, unsigned layer)
{
    uint64_t dbs = 0;
    for (unsigned db = 0; db < NODE_SPACES; db++)
        if (x->spaces.keyspace[db] != 0 && x->spaces.layer[db] == layer)
            dbs |= UINT64_C(1) << db;
    return dbs;
}

static void close_old(struct retire *x, struct group *g, uint64_t dbs)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct machine_head head = {
        .op = MACHINE_CLOSE,
        .version = 2,
        .value_bytes_max = MACHINE_VALUE_BYTES,
        .bulk_bytes_max = MACHINE_BULK_BYTES,
        .dbs = dbs,
        .spaces = &x->spaces,
    };
    machine_write_head(&bytes, &head);
    x->close.done = on_closed;
    list_node_init(&x->close.link);
    x->closing = group_propose(g, &x->close, buffer_slice(&bytes)) == 0;
}

/* Whether the group has closed all that is old. If not: what is needed for it is under way, or is
 * another node's to do. */
static bool has_closed(struct retire *x, struct group *g)
{
    uint64_t dbs = dbs_of(x, slot_place_layer(group_id(g), x->front->node->partitions));
    for (uint64_t left = dbs; left != 0; left &= left - 1) {
        unsigned db = (unsigned)__builtin_ctzll(left);
        enum machine_outcome open =
            x->spaces.incarnation[db] <= x->spaces.keyspace[db]
                ? MACHINE_DONE /* the first: nothing is older */
                : machine_open(g, x->spaces.keyspace[db], x->spaces.incarnation[db]);
        if (open == MACHINE_COLD) {
            uint8_t bytes[2];
            struct key key = machine_gate_key(g, bytes);
            x->fetching = true;
            engine_fetch(x->front->shard->engine, &key, &x->fetch);
            return false;
        }
        if (open == MACHINE_NEW) {
            if (group_leads(g))
                close_old(x, g, dbs);
            return false;
        }
    }
    return true;
}

/* Also for what was flushed since this was begun: it is for the next time, which is as soon. */
static void hurry(struct retire *x)
{
    if (x->hurries || x->gone.len == 0)
        return;
    x->hurries = true;
    shard_flush(x->front->shard);
}

static bool owns(const struct cluster_view *view, unsigned place)
{
    const struct ring_row *row = cluster_view_row(view, place);
    return row != NULL && (ring_set_has_node(&row->owners, view->self) ||
                           ring_set_has_node(&row->other, view->self));
}

/* Whether an incarnation that is to go has had a flush with a stamp in the place's layer. */
static bool may_outlive(const struct retire *x, unsigned place)
{
    unsigned layer = slot_place_layer(place, x->front->node->partitions);
    uint64_t stamp;
    for (size_t at = 0; at < x->gone.len; at += 4)
        if (cluster_outlived(x->front->reach->view->state, layer, bytes_get_u32(x->gone.data + at),
                             &stamp) != 0)
            return true;
    return false;
}

/* Replicas of MODE quorum move what outlives a flush before its rows go; soon after a start some
 * may not be there yet. */
static bool any_moves(const struct retire *x)
{
    const struct shard *s = x->front->shard;
    const struct cluster_view *view = x->front->reach->view;
    struct groups *gs = s->node->groups[s->id];
    bool moves = false;
    for (unsigned place = 0; gs != NULL && place < s->node->places; place++) {
        if (place == s->node->partitions || !cluster_view_quorum(view, place) ||
            node_shard_index(s->node, (uint16_t)place) != s->id)
            continue;
        struct quorum *q = quorums_find(gs, place);
        moves |= q != NULL ? quorum_moves(q) : owns(view, place) && may_outlive(x, place);
    }
    return moves;
}

static void go_on(struct retire *x)
{
    struct shard *s = x->front->shard;
    struct node *node = s->node;
    struct groups *gs = node->groups[s->id];
    x->waits |= any_moves(x);
    for (; x->place < node->places; x->place++) {
        struct group *g = gs != NULL && x->place != node->partitions &&
                                  node_shard_index(node, (uint16_t)x->place) == s->id
                              ? groups_find(gs, x->place)
                              : NULL;
        /* One that has stopped never goes on with its rows. */
        if (g == NULL || group_raft(g) == NULL || has_closed(x, g))
            continue;
        if (x->fetching || x->closing)
            return;
        x->waits = true;
    }
    if (x->waits) { /* at the next tick, from the begin */
        x->waits = false;
        x->place = 0;
        return;
    }
    x->state = RETIRE_FLUSHES;
    x->lsn = s->lsn;
    x->hurries = false;
    hurry(x);
}

static bool is_current(const struct machine_spaces *spaces, uint32_t incarnation)
{
    for (unsigned db = 0; db < NODE_SPACES; db++)
        if (spaces->keyspace[db] != 0 && spaces->incarnation[db] == incarnation)
            return true;
    return false;
}

/* What was flushed since this was begun is for the next time, whether or not the view had it then:
 * the groups may still write it. So is what is another database's by now. */
static void let_go(struct retire *x)
{
    bool trees = cluster_state_has_trees(x->front->reach->view->state);
    size_t kept = 0;
    for (size_t at = 0; at < x->gone.len; at += 4) {
        uint32_t incarnation = bytes_get_u32(x->gone.data + at);
        if (at < x->gone_closing && !is_current(&x->spaces, incarnation)) {
            engine_drop_keyspace(x->front->shard->engine, incarnation);
            if (trees && incarnation < ROW_KEYSPACE_IDS)
                engine_drop_keyspace(x->front->shard->engine, incarnation + ROW_KEYSPACE_NODES);
            continue;
        }
        bytes_put_u32(x->gone.data + kept, incarnation);
        kept += 4;
    }
    x->gone.len = kept;
}

static struct retire *retire_of(struct reach *r)
{
    if (r->retire == NULL) {
        r->retire = mem_zalloc(sizeof(*r->retire));
        r->retire->front = r->front;
        r->retire->fetch.done = on_fetched;
        list_node_init(&r->retire->fetch.link);
    }
    return r->retire;
}

void retire_incarnation(struct reach *r, uint32_t incarnation)
{
    if (PLANTED(machine_flushed_dropped))
        engine_drop_keyspace(r->front->shard->engine, incarnation);
    node_ask_reserve(r->front->node);
    buffer_append_u32(&retire_of(r)->gone, incarnation);
    r->retire->gone_more = true;
}

void retire_tick(struct front *f)
{
    struct reach *r = f->reach;
    struct retire *x = retire_of(r);
    struct shard *s = f->shard;
    if (x->state == RETIRE_RESTS) {
        uint64_t epoch = cluster_state_epoch(r->view->state);
        if (x->epoch != 0 && !x->gone_more &&
            memcmp(&x->spaces, &r->spaces, sizeof(x->spaces)) == 0) {
            x->epoch = epoch;
            __atomic_store_n(&s->retired_epoch, epoch, __ATOMIC_RELEASE);
            return;
        }
        x->spaces = r->spaces;
        x->gone_closing = x->gone.len;
        x->gone_more = false;
        x->epoch = epoch;
        x->place = 0;
        x->state = RETIRE_CLOSES;
    }
    if (x->state == RETIRE_CLOSES && !x->fetching && !x->closing)
        go_on(x);
    if (x->state != RETIRE_FLUSHES)
        return;
    hurry(x);
    if (engine_flushed_lsn(s->engine) < x->lsn)
        return;
    let_go(x);
    x->state = RETIRE_RESTS;
    __atomic_store_n(&s->retired_epoch, x->epoch, __ATOMIC_RELEASE);
}

void retire_free(struct reach *r)
{
    struct retire *x = r->retire;
    if (x == NULL)
        return;
    if (x->fetching)
        engine_fetch_cancel(r->front->shard->engine, &x->fetch);
    if (x->closing)
        group_cancel(&x->close);
    buffer_free(&x->gone);
    free(x);
    r->retire = NULL;
}
