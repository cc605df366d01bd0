/* Tracks how far quorum replicas lag, and which node blocks the purge of tombstones. Each owner
 * checks its own replica and reports to the other nodes. The results are in node->parts, and are
 * used only for display.
 *
 * Layout in MESSAGE_CLUSTER_SIZES, after the fields of cluster_sizes.c:
 *
 *   u16 n | n x (u16 partition | u64 node | u64 writes that it lacks)
 *   | u16 k | k x (u16 partition | u64 node that is waited for | u64 ms, wall time: deletes since
 *   then stay on disk)
 *
 * A row is sent every second while it applies, and expires when it is no longer sent. An owner
 * reports its own lag, and that of each unreachable owner whose state it knows. If it does not know
 * that state, as after a restart, it shows what the other owners report. */
#include "base/hlc.h"
#include "base/planted.h"
#include "cluster/driver/cluster_inner.h"
#include "cluster/status/cluster_hints.h"
#include "cluster/view/cluster_look.h"
#include "group/quorums.h"

#define COUNT_US  1000000
#define KEPT_US   60000000 /* a purge that is blocked for less time is not reported */
#define ROW_BYTES (2 + 8 + 8)

/* Returns NULL if place `p` does not belong to a quorum keyspace. */
const struct ring_row *cluster_lags_row(const struct cluster *c, unsigned p)
{
    const struct cluster_state *s = cluster_newest(c);
    unsigned partitions = c->shard->node->partitions;
    if (p == partitions || !cluster_state_is_quorum(s, slot_place_layer(p, partitions)))
        return NULL;
    return ring_map_row(cluster_state_map(s), slot_place_layer(p, partitions),
                        slot_place_partition(p, partitions));
}

/* --- a shard --- */

uint64_t cluster_lags_mask(const struct ring_row *row, uint64_t node)
{
    for (unsigned i = 0; row != NULL && i < row->owners.count; i++)
        if (row->owners.list[i].node == node)
            return (UINT64_C(1) | UINT64_C(1) << NODE_DOUBT_SHIFT) << i;
    return 0;
}

/* Publishes whether the local quorum replica lags or is doubtful. */
static void look_for_lag(struct cluster_shard *cs, unsigned place, const struct replica *r)
{
    const struct ring_row *row = cluster_view_row(cs->shard->view, place);
    struct node_part *part = &cs->shard->node->parts[place];
    uint64_t mask = cluster_lags_mask(row, cs->shard->view->self), was = get(&part->lags), now = 0;
    struct replica_status status;
    replica_status(r, &status);
    if (replica_lacks(r))
        now |= mask & ((UINT64_C(1) << NODE_DOUBT_SHIFT) - 1);
    if (!status.sure)
        now |= mask & ~((UINT64_C(1) << NODE_DOUBT_SHIFT) - 1);
    now |= was & ~mask;
    if (replica_was_level(r) && get(&part->level) == 0)
        set(&part->level, 1);
    if (now == was)
        return;
    set(&part->lags, now);
    set(&part->late_news, NODE_LATE_NEWS);
}

/* Counts the writes missing on the local replica and, by their last known state, on unreachable
 * owners. */
static void count_lacks(struct cluster_shard *cs, unsigned place, const struct replica *r)
{
    const struct cluster_view *view = cs->shard->view;
    const struct ring_row *row = cluster_view_row(view, place);
    struct node_part *part = &cs->shard->node->parts[place];
    uint64_t counted = 0;
    for (unsigned i = 0; row != NULL && i < row->owners.count; i++) {
        uint64_t node = row->owners.list[i].node;
        if (node != view->self && cluster_look_live(view, node))
            continue;
        uint64_t missing = replica_missing(r, row->owners.list[i].id);
        if (missing == REPLICA_MISSING_UNKNOWN)
            continue;
        set(&part->lacks[i], missing);
        set(&part->lacks_us[i], cs->shard->now_us);
        counted |= UINT64_C(1) << i;
    }
    set(&part->lacks_counted, counted);
}

static uint64_t node_of(const struct ring_row *row, uint64_t replica)
{
    for (unsigned i = 0; i < row->owners.count + row->other.count; i++) {
        bool owner = i < row->owners.count;
        const struct ring_replica *r =
            owner ? &row->owners.list[i] : &row->other.list[i - row->owners.count];
        if (r->id == replica)
            return r->node;
    }
    return 0;
}

static void look_who_keeps(struct cluster_shard *cs, unsigned place, const struct replica *r)
{
    const struct ring_row *row = cluster_view_row(cs->shard->view, place);
    struct node_part *part = &cs->shard->node->parts[place];
    uint64_t now_us = cs->shard->now_us, since_us = get(&part->keeps_us);
    uint64_t node = row != NULL ? node_of(row, replica_purge_awaits(r)) : 0;
    struct replica_status status;
    if (node == 0 || since_us == 0) {
        set(&part->keeps_us, node == 0 ? 0 : now_us);
        return;
    }
    if (now_us < since_us + KEPT_US)
        return;
    replica_status(r, &status);
    /* used if there never was a purge */
    uint64_t began_ms = cs->shard->now_ms - (now_us - since_us) / 1000;
    set(&part->kept_for, node);
    set(&part->kept_ms, status.purge != 0 ? hlc_wall_ms(status.purge) : began_ms);
    set(&part->kept_us, now_us);
}

void cluster_lags_look(struct cluster_shard *cs)
{
    const struct groups *gs = cs->shard->node->groups[cs->shard->id];
    bool counts = cs->shard->now_us >= cs->lags_us;
    struct quorum *q;
    if (counts)
        cs->lags_us = cs->shard->now_us + COUNT_US;
    for (uint32_t at = 0; (q = quorums_next(gs, &at)) != NULL;) {
        const struct replica *r = quorum_replica(q);
        if (r == NULL)
            continue;
        look_for_lag(cs, quorum_place(q), r);
        if (!counts)
            continue;
        count_lacks(cs, quorum_place(q), r);
        look_who_keeps(cs, quorum_place(q), r);
    }
}

/* --- the node --- */

static bool is_fresh(const struct cluster *c, const uint64_t *told_us)
{
    return get(told_us) != 0 && c->shard->now_us < get(told_us) + NODE_LACKS_US;
}

static void put_row(struct buffer *out, unsigned place, uint64_t node, uint64_t figure)
{
    buffer_append_u16(out, (uint16_t)place);
    buffer_append_u64(out, node);
    buffer_append_u64(out, figure);
}

/* Whether the local replica counted this owner's lag, as opposed to receiving a report. */
static bool is_counted(const struct node_part *part, unsigned owner)
{
    return get(&part->lacks_counted) >> owner & 1;
}

static unsigned put_lacks(const struct cluster *c, struct buffer *out)
{
    const struct node *node = c->shard->node;
    unsigned count = 0;
    size_t at = out->len;
    buffer_append_u16(out, 0);
    for (unsigned p = 0; p < node->places; p++) {
        const struct node_part *part = &node->parts[p];
        const struct ring_row *row = cluster_lags_row(c, p);
        if (cluster_lags_mask(row, c->options.self) == 0)
            continue; /* only owners report */
        for (unsigned i = 0; i < row->owners.count && count < UINT16_MAX; i++) {
            uint64_t owner = row->owners.list[i].node;
            if (get(&part->lacks[i]) == 0 || !is_fresh(c, &part->lacks_us[i]) ||
                (owner != c->options.self &&
                 (!is_counted(part, i) || cluster_look_live(c->view, owner))))
                continue;
            put_row(out, p, owner, get(&part->lacks[i]));
            count++;
        }
    }
    bytes_put_u16(out->data + at, (uint16_t)count);
    return count;
}

static unsigned put_kept(const struct cluster *c, struct buffer *out)
{
    const struct node *node = c->shard->node;
    unsigned count = 0;
    size_t at = out->len;
    buffer_append_u16(out, 0);
    for (unsigned p = 0; p < node->places && count < UINT16_MAX; p++) {
        const struct node_part *part = &node->parts[p];
        if (get(&part->keeps_us) == 0 || !is_fresh(c, &part->kept_us))
            continue;
        put_row(out, p, get(&part->kept_for), get(&part->kept_ms));
        count++;
    }
    bytes_put_u16(out->data + at, (uint16_t)count);
    return count;
}

unsigned cluster_lags_put(const struct cluster *c, struct buffer *out)
{
    unsigned lacks = put_lacks(c, out);
    return lacks + put_kept(c, out);
}

/* An owner's report of its own lag is always accepted. Its report of another owner is used only by
 * nodes that have no count of their own. */
static void lacks_heard(const struct cluster *c, uint64_t from, unsigned p, uint64_t node,
                        uint64_t writes)
{
    const struct ring_row *row = p < c->shard->node->places ? cluster_lags_row(c, p) : NULL;
    if (row == NULL)
        return;
    struct node_part *part = &c->shard->node->parts[p];
    bool owns = cluster_lags_mask(row, c->options.self) != 0;
    for (unsigned i = 0; i < row->owners.count; i++) {
        if (row->owners.list[i].node != node || node == c->options.self)
            continue;
        if (node != from && owns && (is_counted(part, i) || cluster_look_live(c->view, node)))
            continue;
        set(&part->lacks[i], writes);
        set(&part->lacks_us[i], c->shard->now_us);
    }
}

static void kept_heard(const struct cluster *c, unsigned p, uint64_t node, uint64_t since_ms)
{
    if (p >= c->shard->node->places || cluster_lags_row(c, p) == NULL)
        return;
    struct node_part *part = &c->shard->node->parts[p];
    if (get(&part->keeps_us) != 0)
        return; /* the local replica's value takes precedence */
    set(&part->kept_for, node);
    set(&part->kept_ms, since_ms);
    set(&part->kept_us, c->shard->now_us);
}

/* The body is untrusted input. */
void cluster_lags_heard(const struct cluster *c, uint64_t from, struct slice *inout_body)
{
    const uint8_t *lacks, *kept;
    unsigned lacks_count, kept_count;
    if (!take_rows(inout_body, ROW_BYTES, &lacks_count, &lacks) ||
        !take_rows(inout_body, ROW_BYTES, &kept_count, &kept)) {
        inout_body->len = 0; /* malformed */
        return;
    }
    for (unsigned i = 0; i < lacks_count; i++, lacks += ROW_BYTES)
        lacks_heard(c, from, bytes_get_u16(lacks), bytes_get_u64(lacks + 2),
                    bytes_get_u64(lacks + 10));
    for (unsigned i = 0; i < kept_count; i++, kept += ROW_BYTES)
        kept_heard(c, bytes_get_u16(kept), bytes_get_u64(kept + 2), bytes_get_u64(kept + 10));
}
