/* Requests for a whole partition of a quorum keyspace: scans, counts, and the check that the owners
 * know of a flush.
 *
 * This replica answers a scan from its own rows. Like a read of one replica, the scan may miss
 * writes that only others have. A replica that knows that it lacks writes redirects the scan to
 * another owner. If none can serve it, the scan is refused. It is also refused if fewer owners are
 * reachable than the level needs, because an isolated replica can't know what it lacks. At level
 * ONE the first replica always answers. */
#include <stdlib.h>

#include "base/bytes.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "group/quorums.h"
#include "machine/machine_bytes.h"
#include "node/timing.h"
#include "replica/lost.h"
#include "route/serve/serve_quorum.h"

void serve_outcome(struct serve_item *i, enum machine_outcome outcome)
{
    struct buffer *out = &i->batch->results;
    i->request.result_at = out->len;
    buffer_append_u8(out, (uint8_t)outcome);
    i->request.result_len = 1;
    serve_end(i, SERVE_DONE);
}

/* Whether the incarnation is current. If it was flushed or dropped, or this node does not know it
 * yet, ends the item so that the route retries. */
static bool stands(struct serve_item *i, uint32_t incarnation)
{
    const struct cluster_state *s = i->batch->front->reach->view->state;
    if (incarnation > cluster_state_keyspace_last(s))
        serve_end(i, SERVE_BUSY);
    else if (cluster_state_dropped(s, incarnation))
        serve_outcome(i, MACHINE_STALE); /* the route retries with the new incarnation */
    else
        return true;
    return false;
}

struct item_heard {
    struct serve_item *item;
    struct replica_read read;
};

void serve_heard_free(struct serve_item *i)
{
    if (i->heard == NULL)
        return;
    replica_read_cancel(NULL, &i->heard->read);
    free(i->heard);
    i->heard = NULL;
}

/* On success, all reachable owners know of the flush, and they are a majority. */
static void on_heard(struct replica_read *read, int st, const struct record *record)
{
    struct serve_item *i = container_of(read, struct item_heard, read)->item;
    struct serve_batch *b = i->batch;
    serve_heard_free(i);
    if (st == 0)
        serve_outcome(i, MACHINE_DONE);
    else
        serve_end(i, SERVE_BUSY);
    serve_advance(b);
}

/* Checks only the latest incarnation: an owner that knows of that flush knows of the earlier
 * ones. */
static void ask_heard(struct serve_item *i, struct quorum *q, const struct machine_opened *o)
{
    struct replica *r = quorum_replica(q);
    uint32_t last = 0;
    for (uint64_t dbs = o->dbs; dbs != 0; dbs &= dbs - 1) {
        unsigned db = (unsigned)__builtin_ctzll(dbs);
        last = o->spaces.incarnation[db] > last ? o->spaces.incarnation[db] : last;
    }
    if (!stands(i, last))
        return;
    i->heard = mem_zalloc(sizeof(*i->heard));
    i->heard->item = i;
    i->heard->read = (struct replica_read){
        .key = {.keyspace = last}, .need = REPLICA_MAJORITY, .heard = true, .done = on_heard};
    i->state = ITEM_READS;
    if (replica_read(r, &i->heard->read) == 0) {
        quorum_busy(q);
        return;
    }
    serve_heard_free(i);
    serve_end(i, SERVE_BUSY);
}

/* Whether more than half of the client's timeout is left. */
static bool is_early(const struct serve_item *i)
{
    const struct front *f = i->batch->front;
    uint64_t half_us = timing_command_us(f->node) / 2;
    return front_now_us(f) + half_us < i->batch->due_us;
}

/* Scans the writes that lost a conflict. All keyspaces share ROW_KEYSPACE_LOST, so the range is
 * limited to the client's. A replica that lacks writes still answers, since users run this right
 * after a network partition. */
static void scan_lost(struct serve_item *i, const struct machine_scan *asked, enum machine_op op,
                      uint32_t incarnation, uint64_t now_ms)
{
    struct machine_scan lost = *asked, *scan = &lost;
    uint8_t first[LOST_SPACE_BYTES] = {0}, behind[LOST_SPACE_BYTES] = {0};
    struct slice start = slice_make(first, sizeof(first)), end = slice_make(behind, sizeof(behind));
    bytes_put_be32(first, incarnation);
    bytes_put_be32(behind, incarnation + 1);
    if (!scan->has_start || slice_compare(scan->start, start) < 0) {
        scan->start = start;
        scan->start_exclusive = false;
    }
    if (!scan->has_end || slice_compare(scan->end, end) > 0)
        scan->end = end;
    scan->has_start = scan->has_end = true;
    serve_scan_begin(i, scan, op, ROW_KEYSPACE_LOST, now_ms);
}

/* Checks only the op byte (machine/machine.h), because nearly all requests are for keys. */
static bool is_whole(struct slice command)
{
    uint8_t op = command.len > 1 ? command.data[1] : 0;
    return op == MACHINE_SCAN || op == MACHINE_COUNT || op == MACHINE_CLOSE;
}

/* Whether the replica may answer a scan. If not, ends the item. */
static bool is_whole_here(struct serve_item *i, struct quorum *q, uint32_t keyspace,
                          uint32_t incarnation)
{
    struct replica *r = quorum_replica(q);
    struct replica_reach reach;
    unsigned need = serve_need(i, keyspace, incarnation, false);
    if (need <= 1 || PLANTED(level_scan_unchecked))
        return true;
    if (!replica_reach(r, serve_asks(i, need), &reach)) {
        serve_too_few(i, q, reach.needed, &reach);
        return false;
    }
    /* Being in sync with replicas that have lost writes proves nothing. */
    enum replica_hope hope = replica_hope(r, serve_asks(i, need), &reach);
    if (likely(hope == REPLICA_NOW && replica_was_level(r) && !replica_lacks(r)) ||
        PLANTED(level_scan_lacking))
        return true;
    if (hope != REPLICA_WAITS && front_now_us(i->batch->front) >= i->batch->due_us) {
        serve_end(i, SERVE_BUSY); /* the asker may just lack a clock reading (rpc_deadline.h) */
        return false;
    }
    if (hope == REPLICA_WAITS || !is_early(i)) {
        serve_lacking(i, q);
        return false;
    }
    i->request.leader = 0;
    serve_end(i, SERVE_MOVED);
    return false;
}

bool serve_whole(struct serve_item *i)
{
    if (likely(!is_whole(i->request.command)))
        return false;
    struct front *f = i->batch->front;
    struct groups *gs = f->node->groups[f->shard->id];
    struct quorum *q = gs != NULL ? quorums_find(gs, i->request.partition) : NULL;
    struct machine_opened o;
    struct machine_scan scan;
    enum machine_op op;
    uint32_t keyspace, incarnation;
    if (!serve_quorum_takes(i, q) || !machine_bytes_open(i->request.command, &o))
        return false; /* serve_quorum() handles these cases */
    if (o.op == MACHINE_CLOSE && o.dbs != 0) {
        ask_heard(i, q, &o);
        return true;
    }
    if (!machine_scan_open(i->request.command, &scan, &op, &keyspace, &incarnation))
        return false;
    if (!stands(i, incarnation) || (!scan.lost && !is_whole_here(i, q, keyspace, incarnation)))
        return true;
    if (scan.lost)
        scan_lost(i, &scan, op, incarnation, groups_now_ms(gs));
    else
        serve_scan_begin(i, &scan, op, incarnation, groups_now_ms(gs));
    return true;
}
