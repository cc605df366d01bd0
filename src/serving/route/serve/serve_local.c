/* AT LOCAL in a strong keyspace: a read of this node's own replica, whether or not that leads. */
#include "base/planted.h"
#include "group/group_heal.h"
#include "machine/machine_gate.h"
#include "machine/machine_reshard.h"
#include "route/serve/serve_private.h"
#include "route/serve/serve_quorum.h"

#define CREATED_US 100000 /* the longest wait for the replica to be created */

static const struct machine_txn nobody;

/* The local read waits for its replica, as long as its sender does. */
static void item_behind(struct serve_item *i)
{
    if (front_now_us(i->batch->front) >= i->request.index_due_us)
        serve_refuse(i, SERVE_BEHIND_TEXT);
    else
        serve_block(i, &nobody); /* the next tick looks again */
}

/* Whether a local read waits, because its keyspace has spread and the replica has not applied the
 * last page. This shard's view may be older than that of the sender's shard. */
static bool item_awaits_pages(struct serve_item *i, struct group *g)
{
    const struct cluster_view *view = i->batch->front->reach->view;
    struct machine_opened o;
    if (likely(!i->batch->front->reach->had_homes) || !machine_bytes_open(i->request.command, &o) ||
        o.dbs == 0 || o.op == MACHINE_FILLED || PLANTED(reroute_read_precedes_pages))
        return false;
    unsigned db = (unsigned)__builtin_ctzll(o.dbs);
    const struct cluster_keyspace *k = cluster_view_db(view, db);
    if (k == NULL || k->id != o.spaces.keyspace[db] || o.spaces.home[db] != SLOT_NO_HOME ||
        (k->former_home == SLOT_NO_HOME && k->home == SLOT_NO_HOME))
        return false;
    int st = machine_filled(g, k->id, o.spaces.incarnation[db]);
    if (st == ST_COLD) {
        uint8_t gate[2], counter[MACHINE_FILL_KEY_BYTES];
        const struct key rows[] = {machine_gate_key(g, gate), machine_fill_key(g, k->id, counter)};
        struct cold_keys cold = {0};
        for (size_t n = 0; n < ARRAY_SIZE(rows); n++)
            cold_keys_add(&cold, &rows[n]);
        serve_fetch_keys(i, &cold);
        cold_keys_clear(&cold);
    } else if (st != 0) {
        item_behind(i);
    }
    return st != 0;
}

/* After found-anew, a spread cancels if no replica here has its switch (reshard_pages.h). A replica
 * that has data but can't serve must not count as absent then. */
static bool probe_must_wait(const struct serve_item *i, const struct group *g,
                            const struct group_status *status)
{
    struct machine_opened o;
    return (status->state != GROUP_RUNNING || group_applied(g) > 0) &&
           machine_bytes_open(i->request.command, &o) && o.op == MACHINE_FILLED;
}

void serve_local(struct serve_item *i, struct group *g)
{
    struct serve_batch *b = i->batch;
    struct front *f = b->front;
    struct group_status status;
    if (g != NULL)
        group_status(g, &status);
    /* A new replica votes once it has caught up. Until then its keys would read as absent. */
    bool filled = g != NULL && raft_config_votes(group_config(g), status.id);
    if (!filled && serve_awaits_replica(i, CREATED_US))
        return; /* a view that has just come is acted on at the end of the turn */
    if (!filled || status.state != GROUP_RUNNING) {
        if (g != NULL && probe_must_wait(i, g, &status))
            serve_refuse(i, SERVE_BEHIND_TEXT);
        else
            serve_refuse(i, "NOREPLICA this node has no replica of the key's partition");
        return;
    }
    if (unlikely(status.installing)) {
        serve_block(i, &nobody); /* old and new rows are mixed for a moment */
        return;
    }
    if (unlikely(group_applied(g) < i->request.index || !group_readable(g))) {
        item_behind(i);
        return;
    }
    if (item_awaits_pages(i, g) || serve_rests(i, g) || serve_lacks_room(i))
        return;
    uint64_t behind_us = UINT64_MAX;
    size_t at = b->results.len;
    group_staleness(g, front_now_us(f), &behind_us);
    switch (serve_run_read(i, g, true)) {
    case MACHINE_COLD:
        b->results.len = at;
        serve_fetch(i, g);
        return;
    case MACHINE_DONE:
        buffer_append_u64(&b->results, behind_us);
        break;
    default:
        break;
    }
    i->request.result_at = at;
    i->request.result_len = b->results.len - at;
    serve_end(i, SERVE_DONE);
}
