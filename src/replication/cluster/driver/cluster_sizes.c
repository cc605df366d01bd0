/* How large partitions are, how far their rows are on the way to new replicas, and whether they
 * have a leader: each shard looks at what it holds, and tells the other nodes; what is known here
 * is in node->parts, and shown by commands. Nothing is decided by it, and what is lost is told
 * again.
 *
 * A message of MESSAGE_CLUSTER_SIZES, little endian:
 *
 *   u8 format 1 | u16 n | n x (u16 partition | u64 bytes)
 *   | u16 m | m x (u16 partition | u64 sent | u64 total | u64 bytes a second)
 *   | u16 s | s x (u16 partition | u64 ms ago | u64 rows | u64 differing | u64 node)
 *   | u16 w | w x u16 partition
 *   | u16 l | l x u16 partition
 *   | u16 b | b x (u16 partition | u16 owners, a bit each by their place)
 *   | what cluster_lags.c adds | what cluster_loads_exchange.c adds
 *
 * Of a partition of a quorum keyspace each owner tells the last of these for itself alone, with a
 * second bit NODE_DOUBT_SHIFT above the first.
 *
 * Moves once a second, sizes each options.sizes_us; from each node to each other, of partitions
 * that it leads: so all of a round is one line a partition and node. So are the last comparisons of
 * replicas' rows (s), which each node tells that it ended; and where a command asked for one (w),
 * until it is heard of. Once a second, too, each owner says of which partitions it has known no
 * leader for some time (l).
 *
 * Leaders tell which replicas are late (b): a change some times at once, and all with the sizes. So
 * nodes without a replica, too, know who leads.
 *
 * What is bad stands until it is known to be over. Who said that a partition has no leader and can
 * no longer be heard is taken to say so on; a difference between replicas is told on by all who
 * know of it, as whoever found it may be gone; that a replica is late ends when a leader says so.
 */
#include "base/bytes.h"
#include "cluster/driver/cluster_heal.h"
#include "cluster/driver/cluster_inner.h"
#include "cluster/driver/cluster_size_copies.h"
#include "cluster/driver/cluster_slow.h"
#include "cluster/status/cluster_hints.h"
#include "group/quorums.h"
#include "node/recovery_notes.h"
#include "node/sizes.h"
#include "wire/sizes_formats.h"

#define TELL_US       1000000
#define LEVEL_US      1000000
#define SCRUB_BYTES   (2 + 4 * 8)
#define SCRUB_SAME_MS 2000 /* what is told on takes its time: it is no later comparison */
/* Longer than one is told to be wanted. */
#define SCRUB_LATELY_MS ((NODE_SCRUB_TRIES + 2) * TELL_US / 1000)
#define SIZE_MAX_BYTES  (UINT64_C(1) << 56) /* more is no size */

/* --- a shard --- */

static void set_move(struct node_part *part, const struct group_sending *all, uint64_t now_us)
{
    set(&part->sent, all->sent);
    set(&part->bytes_per_s, all->bytes_per_s);
    set(&part->total, all->total);
    set(&part->moved_us, now_us);
}

static void look_for_leader(struct cluster_shard *cs, struct node_part *part,
                            const struct ring_row *row, const struct group *g)
{
    uint64_t leader = g != NULL ? group_leader_node(g) : 0;
    if (get(&part->leader) != leader)
        set(&part->leader, leader);
    bool missing = row != NULL && ring_set_has_node(&row->owners, cs->shard->view->self) &&
                   (g == NULL || group_leader_node(g) == 0);
    bool blank = missing && (g == NULL || raft_config_voters(group_config(g)) == 0);
    if (missing != (get(&part->leaderless_us) != 0))
        set(&part->leaderless_us, missing ? cs->shard->now_us : 0);
    if (g == NULL || group_leader_node(g) != 0)
        set(&part->leader_found, g != NULL);
    if (blank != (get(&part->blank) != 0))
        set(&part->blank, blank);
}

/* A leader's first messages name how far it has committed, so a moment is left for them. */
static void look_for_level(const struct cluster_shard *cs, struct node_part *part,
                           const struct group *g)
{
    struct group_status status;
    uint64_t now_us = cs->shard->now_us;
    if (get(&part->level) != 0 || group_leader_node(g) == 0)
        return;
    if (part->level_us == 0)
        part->level_us = now_us;
    if (!group_leads(g) && now_us - part->level_us < LEVEL_US)
        return;
    group_status(g, &status);
    /* A rebuild may shorten the log. */
    if (part->level_index == 0 || status.raft.leader_commit < part->level_index)
        part->level_index = status.raft.leader_commit;
    if (group_leads(g) || (!status.installing && status.raft.applied >= part->level_index))
        set(&part->level, 1);
}

void cluster_sizes_blank(struct cluster_shard *cs, unsigned place, bool blank)
{
    struct node_part *part = &cs->shard->node->parts[place];
    if (blank == (get(&part->blank) != 0))
        return;
    set(&part->blank, blank);
    set(&part->leaderless_us, blank ? cs->shard->now_us : 0);
}

/* By the leader. Who has all that was committed when it looked last is not late; who lacks some of
 * it NODE_LATE_US later is, until he has it. */
static void look_for_late(const struct cluster_shard *cs, struct node_part *part,
                          const struct ring_row *row, const struct group *g)
{
    uint64_t now_us = cs->shard->now_us, was = get(&part->late), late = 0;
    struct raft_status status;
    if (part->late_us == 0) { /* it leads from now on: what was said before stands until it knows */
        raft_status(group_raft(g), &status);
        part->late_index = status.commit;
        part->late_us = now_us;
        set(&part->late_news, NODE_LATE_NEWS);
        return;
    }
    bool over = now_us - part->late_us >= NODE_LATE_US;
    for (unsigned i = 0; i < row->owners.count; i++) {
        uint64_t match, heard_us, bit = UINT64_C(1) << i;
        bool other = row->owners.list[i].node != cs->shard->view->self;
        if (other && (over || (was & bit) != 0) &&
            raft_progress(group_raft(g), row->owners.list[i].id, &match, &heard_us) == 0 &&
            match < part->late_index)
            late |= bit;
    }
    if (over) {
        raft_status(group_raft(g), &status);
        part->late_index = status.commit;
        part->late_us = now_us;
    }
    if (late == was)
        return;
    set(&part->late, late);
    set(&part->late_news, NODE_LATE_NEWS);
}

void cluster_sizes_look(struct cluster_shard *cs, unsigned partition, const struct ring_row *row,
                        const struct group *g)
{
    struct node_part *part = &cs->shard->node->parts[partition];
    struct group_sending all = {0}, one;
    bool leads = row != NULL && g != NULL && group_leads(g);
    if (get(&part->led) != leads)
        set(&part->led, leads);
    look_for_leader(cs, part, row, g);
    if (g != NULL)
        look_for_level(cs, part, g);
    if ((row == NULL || row->owners.count < 2) && get(&part->scrub_wrong) != 0)
        set(&part->scrub_wrong, 0); /* nothing is left that could differ */
    if (leads && group_raft(g) != NULL)
        look_for_late(cs, part, row, g);
    else
        part->late_us = 0;
    if (!leads || (row->stage == RING_SETTLED && get(&part->total) == 0))
        return;
    for (unsigned i = 0; i < row->other.count && row->stage != RING_CLEANUP; i++) {
        if (!group_sending(g, row->other.list[i].id, &one))
            continue;
        all.sent += one.sent;
        all.total += one.total;
        all.bytes_per_s += one.bytes_per_s;
    }
    set_move(part, &all, cs->shard->now_us);
}

static bool is_ours(const struct cluster_view *view, unsigned place)
{
    const struct ring_row *row =
        cluster_view_clustered(view) ? cluster_view_row(view, place) : NULL;
    return row != NULL && ring_set_has_node(&row->owners, view->self);
}

/* What is in memory alone is counted as if it were spread evenly. */
static void measured(struct engine_size *size, const uint64_t *bytes, unsigned count)
{
    struct cluster_shard *cs = container_of(size, struct cluster_shard, size);
    struct node *node = cs->shard->node;
    struct groups *gs = node->groups[cs->shard->id];
    struct groups_counters counters;
    struct engine_stats stats;
    cs->sizing = false;
    engine_stats(cs->shard->engine, &stats);
    groups_counters(gs, &counters);
    /* What was flushed meanwhile may be in neither: better counted twice until next time. */
    uint64_t hot = stats.table_bytes + stats.frozen_bytes;
    hot = hot < cs->size_hot ? cs->size_hot : hot;
    hot = counters.groups == 0 ? 0 : hot / counters.groups;
    bool missing = false;
    for (unsigned i = 0; i < count; i++) {
        unsigned p = cs->shard->id + i * node->shards;
        bool ours = is_ours(cs->shard->view, p);
        if (p != node->partitions &&
            (groups_find(gs, p) != NULL || (ours && cluster_view_quorum(cs->shard->view, p))))
            set(&node->parts[p].bytes, bytes[i] + hot);
        else
            missing |=
                ours || (p < node->partitions && cluster_view_row(cs->shard->view, p) == NULL);
    }
    if (missing) /* a cluster begins: its groups are being made */
        cs->size_us = cs->shard->now_us + TELL_US;
}

void cluster_sizes_measure(struct cluster_shard *cs)
{
    uint64_t every_us = cs->of->options.sizes_us, now_us = cs->shard->now_us;
    if (every_us == 0 || cs->sizing || now_us < cs->size_us ||
        cs->shard->id >= cs->shard->node->partitions)
        return;
    struct engine_stats stats;
    engine_stats(cs->shard->engine, &stats);
    cs->size_hot = stats.table_bytes + stats.frozen_bytes;
    cs->size_us = now_us + every_us;
    cs->sizing = true;
    cs->size.done = measured;
    engine_size(cs->shard->engine, &cs->size);
}

/* --- the node --- */

/* Of a partition without a leader the first owner that is up tells the size. */
static bool is_first_of_quorum(const struct cluster *c, unsigned p)
{
    const struct ring_row *row = cluster_lags_row(c, p);
    return row != NULL && cluster_quorum_is_first(c->view, row);
}

static unsigned put_sizes(const struct cluster *c, struct buffer *out)
{
    const struct node *node = c->shard->node;
    unsigned count = 0;
    size_t at = out->len;
    buffer_append_u16(out, 0);
    for (unsigned p = 0; p < node->places; p++) {
        const struct node_part *part = &node->parts[p];
        if (get(&part->bytes) == 0 || (!get(&part->led) && !is_first_of_quorum(c, p)))
            continue;
        buffer_append_u16(out, (uint16_t)p);
        buffer_append_u64(out, get(&part->bytes));
        count++;
    }
    bytes_put_u16(out->data + at, (uint16_t)count);
    return count;
}

static unsigned put_moves(const struct node *node, struct buffer *out)
{
    unsigned count = 0;
    size_t at = out->len;
    buffer_append_u16(out, 0);
    for (unsigned p = 0; p < node->places; p++) {
        const struct node_part *part = &node->parts[p];
        if (!get(&part->led) || get(&part->total) == 0)
            continue;
        buffer_append_u16(out, (uint16_t)p);
        buffer_append_u64(out, get(&part->sent));
        buffer_append_u64(out, get(&part->total));
        buffer_append_u64(out, get(&part->bytes_per_s));
        count++;
    }
    bytes_put_u16(out->data + at, (uint16_t)count);
    return count;
}

static unsigned put_scrubs(const struct cluster *c, bool all, struct buffer *out)
{
    const struct node *node = c->shard->node;
    unsigned count = 0;
    size_t at = out->len;
    buffer_append_u16(out, 0);
    for (unsigned p = 0; p < node->places; p++) {
        struct node_part *part = &node->parts[p];
        uint64_t here = get(&part->scrub_here), ended_ms = get(&part->scrub_ms);
        bool again = here == NODE_SCRUB_TOLD || get(&part->scrub_wrong) > 0;
        if (here != NODE_SCRUB_UNTOLD && !(all && again))
            continue;
        if (here == NODE_SCRUB_UNTOLD)
            set(&part->scrub_here, NODE_SCRUB_TOLD);
        buffer_append_u16(out, (uint16_t)p);
        buffer_append_u64(out, c->shard->now_ms > ended_ms ? c->shard->now_ms - ended_ms : 0);
        buffer_append_u64(out, get(&part->scrub_rows));
        buffer_append_u64(out, get(&part->scrub_wrong));
        buffer_append_u64(out, get(&part->scrub_node));
        count++;
    }
    bytes_put_u16(out->data + at, (uint16_t)count);
    return count;
}

/* Whether replicas are compared by the one here. */
static bool scrubs_here(const struct node_part *part)
{
    return get(&part->led) || get(&part->scrub_leads);
}

/* A request from here is repeated until the leader no longer takes it for a late repeat of an
 * earlier one. */
static unsigned put_wanted(const struct cluster *c, struct buffer *out)
{
    const struct node *node = c->shard->node;
    unsigned count = 0;
    size_t at = out->len;
    buffer_append_u16(out, 0);
    for (unsigned p = 0; p < node->places; p++) {
        struct node_part *part = &node->parts[p];
        uint64_t times = get(&part->scrub_wanted);
        uint64_t asked_ms = get(&part->scrub_asked_ms);
        bool unanswered =
            asked_ms > get(&part->scrub_ms) && c->shard->now_ms - asked_ms < 2 * SCRUB_LATELY_MS;
        if ((times == 0 && !unanswered) || scrubs_here(part))
            continue;
        set(&part->scrub_wanted, times - (times > 0));
        buffer_append_u16(out, (uint16_t)p);
        count++;
    }
    bytes_put_u16(out->data + at, (uint16_t)count);
    return count;
}

static unsigned put_leaderless(const struct cluster *c, struct buffer *out)
{
    const struct node *node = c->shard->node;
    unsigned count = 0;
    size_t at = out->len;
    buffer_append_u16(out, 0);
    for (unsigned p = 0; p < node->places; p++) {
        uint64_t since_us = get(&node->parts[p].leaderless_us);
        if (since_us == 0 || c->shard->now_us < since_us + NODE_LEADERLESS_US)
            continue;
        buffer_append_u16(out, (uint16_t)p);
        count++;
    }
    bytes_put_u16(out->data + at, (uint16_t)count);
    return count;
}

static unsigned put_late(const struct cluster *c, bool all, struct buffer *out)
{
    const struct node *node = c->shard->node;
    unsigned count = 0;
    size_t at = out->len;
    buffer_append_u16(out, 0);
    for (unsigned p = 0; p < node->places; p++) {
        struct node_part *part = &node->parts[p];
        uint64_t news = get(&part->late_news), late = get(&part->late);
        if (news == 0 && !all)
            continue;
        if (!get(&part->led)) {
            uint64_t mask = cluster_lags_mask(cluster_lags_row(c, p), c->options.self);
            if (mask == 0)
                continue;
            late = get(&part->lags) & mask;
        }
        if (news > 0)
            set(&part->late_news, news - 1);
        buffer_append_u16(out, (uint16_t)p);
        buffer_append_u16(out, (uint16_t)late);
        count++;
    }
    bytes_put_u16(out->data + at, (uint16_t)count);
    return count;
}

/* Who told that a partition has no leader, and has no link to this node any more, can't be heard to
 * say so again: that is no sign that it has one. */
static void keep_leaderless(const struct cluster *c)
{
    const struct node *node = c->shard->node;
    struct env *env = c->shard->env;
    uint64_t now_us = c->shard->now_us;
    const struct ring_map *map = cluster_state_map(cluster_newest(c));
    for (unsigned p = 0; map != NULL && env->ops->link != NULL && p < node->places; p++) {
        for (unsigned i = 0; i < RING_REPLICAS_MAX; i++) {
            uint64_t *told_us = &node->parts[p].leaderless_told_us[i];
            if (get(told_us) == 0 || now_us >= get(told_us) + NODE_LEADERLESS_TOLD_US)
                continue;
            const struct ring_row *row = ring_map_row(map, slot_place_layer(p, node->partitions),
                                                      slot_place_partition(p, node->partitions));
            if (row != NULL && i < row->owners.count &&
                env->ops->link(env, row->owners.list[i].node) == 0)
                set(told_us, now_us);
        }
    }
}

void cluster_sizes_turn(struct cluster *c)
{
    uint64_t now_us = c->shard->now_us;
    if (c->options.sizes_us == 0 || sm_state(&c->phase) != CLUSTER_MEMBER ||
        (now_us < c->tell_us && !cluster_loads_urgent(c)))
        return;
    BUFFER_AUTO struct buffer body = {0};
    unsigned count = 0, said = 0;
    c->tell_us = now_us + TELL_US;
    buffer_append_u8(&body, SIZES_FORMAT_PARTITIONS);
    bool all = now_us - c->told_sizes_us >= c->options.sizes_us;
    if (all) {
        c->told_sizes_us = now_us;
        said = put_sizes(c, &body);
    } else {
        buffer_append_u16(&body, 0);
    }
    said += put_moves(c->shard->node, &body);
    said += put_scrubs(c, all, &body);
    said += put_wanted(c, &body);
    said += put_leaderless(c, &body);
    said += put_late(c, all, &body);
    said += cluster_lags_put(c, &body);
    said += cluster_loads_put(c, &body);
    cluster_loads_limit(c, cluster_newest(c));
    const struct ring_map *map = cluster_state_map(cluster_newest(c));
    const struct ring_member *members = map != NULL ? ring_map_members(map, &count) : NULL;
    struct raft_message m = {.code = MESSAGE_CLUSTER_SIZES, .group = c->group};
    m.cluster_sizes.body = buffer_slice(&body);
    keep_leaderless(c);
    for (unsigned i = 0; i < count && said > 0; i++) {
        const struct cluster_known *k = cluster_known_node(c, members[i].id);
        if (k != NULL && cluster_known_there(k))
            groups_tell(cluster_groups(c), members[i].id, &m);
    }
}

static void scrub_heard(const struct cluster *c, const uint8_t *at)
{
    const struct node *node = c->shard->node;
    unsigned p = bytes_get_u16(at);
    uint64_t ago_ms = bytes_get_u64(at + 2), now_ms = c->shard->now_ms;
    struct node_part *part = p < node->places ? &node->parts[p] : NULL;
    if (part == NULL || ago_ms >= now_ms || now_ms - ago_ms < get(&part->scrub_ms))
        return; /* a later one is known */
    bool known = now_ms - ago_ms < get(&part->scrub_ms) + SCRUB_SAME_MS &&
                 bytes_get_u64(at + 10) == get(&part->scrub_rows) &&
                 bytes_get_u64(at + 18) == get(&part->scrub_wrong) &&
                 bytes_get_u64(at + 26) == get(&part->scrub_node);
    if (known && get(&part->scrub_here) != NODE_SCRUB_ELSEWHERE)
        return; /* it was found here */
    if (!known) {
        set(&part->scrub_ms, now_ms - ago_ms);
        set(&part->scrub_rows, bytes_get_u64(at + 10));
        set(&part->scrub_wrong, bytes_get_u64(at + 18));
        set(&part->scrub_node, bytes_get_u64(at + 26));
        set(&part->scrub_here, NODE_SCRUB_ELSEWHERE);
    }
    if (!scrubs_here(part))
        set(&part->scrub_wanted, known ? get(&part->scrub_wanted) : 0);
    else if (get(&part->scrub_wrong) > 0 && get(&part->scrub_node) != 0)
        set(&part->scrub_wanted, NODE_SCRUB_TRIES); /* that replica, once it is rebuilt */
}

/* Asked for several times, lest it is lost: once it was done that is enough. */
static void wanted_heard(const struct cluster *c, unsigned p)
{
    const struct node *node = c->shard->node;
    struct node_part *part = p < node->places ? &node->parts[p] : NULL;
    if (part != NULL && scrubs_here(part) && get(&part->scrub_wanted) == 0 &&
        c->shard->now_ms > get(&part->scrub_ms) + SCRUB_LATELY_MS)
        set(&part->scrub_wanted, NODE_SCRUB_TRIES);
}

static void leaderless_heard(const struct cluster *c, uint64_t from, unsigned p)
{
    const struct node *node = c->shard->node;
    const struct ring_map *map = cluster_state_map(cluster_newest(c));
    if (p >= node->places || p == node->partitions)
        return;
    const struct ring_row *row = ring_map_row(map, slot_place_layer(p, node->partitions),
                                              slot_place_partition(p, node->partitions));
    for (unsigned i = 0; row != NULL && i < row->owners.count; i++) {
        if (row->owners.list[i].node == from)
            set(&node->parts[p].leaderless_told_us[i], c->shard->now_us);
    }
}

static void leader_heard(const struct node *node, uint64_t from, unsigned p)
{
    if (p < node->places && !get(&node->parts[p].led))
        set(&node->leader_hints[p], from);
}

static void late_heard(const struct cluster *c, uint64_t from, const uint8_t *at)
{
    const struct node *node = c->shard->node;
    unsigned p = bytes_get_u16(at);
    const struct ring_row *row = p < node->places ? cluster_lags_row(c, p) : NULL;
    if (row != NULL) {
        uint64_t mask = cluster_lags_mask(row, from);
        set(&node->parts[p].lags,
            (get(&node->parts[p].lags) & ~mask) | (bytes_get_u16(at + 2) & mask));
        return;
    }
    if (p < node->places && !get(&node->parts[p].led))
        set(&node->parts[p].late, bytes_get_u16(at + 2));
    leader_heard(node, from, p);
}

static bool is_member(struct cluster *c, uint64_t node)
{
    return cluster_state_member(cluster_newest(c), node) != NULL;
}

static void on_partitions(struct cluster *c, uint64_t from, struct slice body)
{
    struct node *node = c->shard->node;
    const uint8_t *sizes, *moves, *scrubs, *wanted, *leaderless, *late;
    unsigned size_count, move_count, scrub_count, wanted_count, leaderless_count, late_count;
    if (!is_member(c, from))
        return;
    body = slice_make(body.data + 1, body.len - 1);
    if (!take_rows(&body, 2 + 8, &size_count, &sizes) ||
        !take_rows(&body, 2 + 3 * 8, &move_count, &moves) ||
        !take_rows(&body, SCRUB_BYTES, &scrub_count, &scrubs) ||
        !take_rows(&body, 2, &wanted_count, &wanted) ||
        !take_rows(&body, 2, &leaderless_count, &leaderless) ||
        !take_rows(&body, 4, &late_count, &late))
        return;
    for (unsigned i = 0; i < size_count; i++) {
        unsigned p = bytes_get_u16(sizes + i * (2 + 8));
        uint64_t bytes = bytes_get_u64(sizes + i * (2 + 8) + 2);
        if (p < node->places && bytes < SIZE_MAX_BYTES)
            set(&node->parts[p].bytes, bytes);
        leader_heard(node, from, p);
    }
    for (unsigned i = 0; i < move_count; i++, moves += 2 + 3 * 8) {
        unsigned p = bytes_get_u16(moves);
        const struct group_sending s = {.sent = bytes_get_u64(moves + 2),
                                        .total = bytes_get_u64(moves + 10),
                                        .bytes_per_s = bytes_get_u64(moves + 18)};
        if (p < node->places && !get(&node->parts[p].led) && s.total < SIZE_MAX_BYTES &&
            s.sent <= s.total && s.bytes_per_s < SIZE_MAX_BYTES)
            set_move(&node->parts[p], &s, c->shard->now_us);
    }
    for (unsigned i = 0; i < scrub_count; i++)
        scrub_heard(c, scrubs + i * SCRUB_BYTES);
    for (unsigned i = 0; i < wanted_count; i++)
        wanted_heard(c, bytes_get_u16(wanted + i * 2));
    for (unsigned i = 0; i < leaderless_count; i++)
        leaderless_heard(c, from, bytes_get_u16(leaderless + i * 2));
    for (unsigned i = 0; i < late_count; i++)
        late_heard(c, from, late + i * 4);
    cluster_lags_heard(c, from, &body);
    cluster_loads_heard(c, from, body);
}

static void on_recovery(struct cluster *c, uint64_t from, struct slice body)
{
    if (is_member(c, from))
        recovery_notes_decode(c->shard->node->recovery_notes, from, c->shard->now_us, body);
}

static void on_keyspace(struct cluster *c, uint64_t from, struct slice body)
{
    if (!is_member(c, from))
        return;
    sizes_hear(c->shard->node, body, false, c->shard->now_us);
    cluster_size_copies_send(c->shard, from, body);
}

static void on_votes(struct cluster *c, uint64_t from, struct slice body)
{
    if (is_member(c, from))
        cluster_votes_heard(c, body);
}

/* Anything may be in the body. A number that is listed twice does not compile. */
void cluster_sizes_heard(struct cluster *c, uint64_t from, struct slice body)
{
    switch (body.len > 0 ? body.data[0] : 0) {
#define FORMAT(number, NAME, reader) \
    case SIZES_FORMAT_##NAME:        \
        reader(c, from, body);       \
        break;
#include "wire/sizes_formats.def"
#undef FORMAT
    default:
        break;
    }
}
