/* The facts that health is judged by: which members can acknowledge writes, and which partitions
 * have a majority and a leader. Declared in cluster_health.h. */
#include <stdlib.h>

#include "cluster/state/cluster_private.h"
#include "cluster/status/cluster_health.h"
#include "cluster/view/cluster_look.h"
#include "group/groups.h"
#include "group/quorums.h"
#include "ring/slot.h"

#define CLOCK_FAR_MS 10000

bool cluster_disk_failed(const struct cluster_facts *f, uint64_t node)
{
    const struct cluster_peer *peer = cluster_view_peer(f->view, node);
    return node == f->view->self ? node_disk_failed(f->node) : peer != NULL && peer->disk_hung;
}

bool cluster_unwritable(const struct cluster_facts *f, uint64_t node)
{
    const struct cluster_peer *peer = cluster_view_peer(f->view, node);
    return node == f->view->self ? node_unwritable(f->node) : peer != NULL && peer->unwritable;
}

bool cluster_deleted(const struct cluster_facts *f, uint64_t node)
{
    const struct cluster_peer *peer = cluster_view_peer(f->view, node);
    return node == f->view->self ? node_deleted(f->node) : peer != NULL && peer->deleted;
}

bool cluster_disk_hung(const struct cluster_facts *f, uint64_t node)
{
    return cluster_disk_failed(f, node) && !cluster_unwritable(f, node);
}

int64_t cluster_clock_far_ms(const struct cluster_facts *f, uint64_t node)
{
    const struct cluster_peer *peer = cluster_view_peer(f->view, node);
    bool known = f->view->clock_ok && node != f->view->self && peer != NULL && peer->clock_known;
    return known && llabs(peer->clock_ahead_ms) >= CLOCK_FAR_MS ? peer->clock_ahead_ms : 0;
}

bool cluster_disk_full(const struct cluster_facts *f, uint64_t node)
{
    const struct cluster_peer *peer = cluster_view_peer(f->view, node);
    return node == f->view->self ? node_disk_short(f->node) : peer != NULL && peer->disk_short;
}

/* A member that reports a broken link counts as linked: it is up, and the broken link may be the
 * one to this node. */
static bool is_linked(const struct cluster_facts *f, uint64_t node)
{
    return f->links == NULL || f->links->ops->link == NULL || node == f->view->self ||
           cluster_cut(f, node) || f->links->ops->link(f->links, node) != 0;
}

bool cluster_acks(const struct cluster_facts *f, uint64_t node)
{
    return cluster_look_live(f->view, node) && !cluster_disk_failed(f, node) && is_linked(f, node);
}

bool cluster_cut(const struct cluster_facts *f, uint64_t node)
{
    const struct cluster_peer *peer = cluster_view_peer(f->view, node);
    return peer != NULL && peer->cut;
}

/* Whether `set` has a working majority. A leader must reach its majority directly. So broken links
 * don't matter while some owner reaches all others. If `without` is the only such owner, they cost
 * one more replica. roomy: count only nodes with free disk space. */
static bool set_stands(const struct cluster_facts *f, const struct ring_set *set, uint64_t late,
                       uint64_t without, bool roomy)
{
    unsigned stand = 0, cut = 0;
    for (unsigned i = 0; i < set->count; i++) {
        uint64_t node = set->list[i].node;
        bool stands = node != without && (late >> i & 1) == 0 && cluster_acks(f, node) &&
                      !(roomy && cluster_disk_full(f, node));
        stand += stands;
        cut += stands && cluster_cut(f, node);
    }
    if (without != 0 && cut > 1 && cut == stand)
        stand--;
    return 2 * stand > set->count;
}

uint64_t cluster_late_owners(const struct cluster_facts *f, unsigned place)
{
    return __atomic_load_n(&f->node->parts[place].late, __ATOMIC_RELAXED);
}

/* Returns a bit mask of the quorum replicas whose clocks are so far behind that they refuse other
 * nodes' writes (group/quorum.c). */
static uint64_t refusing(const struct cluster_facts *f, unsigned place, const struct ring_set *set)
{
    uint64_t bits = 0;
    for (unsigned i = 0; i < set->count && cluster_view_quorum(f->view, place); i++)
        bits |= (uint64_t)(cluster_clock_far_ms(f, set->list[i].node) <
                           -(int64_t)quorum_skew_ms(f->node))
                << i;
    return bits;
}

uint64_t cluster_doubtful(const struct cluster_facts *f, unsigned place)
{
    uint64_t lags = __atomic_load_n(&f->node->parts[place].lags, __ATOMIC_RELAXED);
    return cluster_view_quorum(f->view, place) ? lags >> NODE_DOUBT_SHIFT : 0;
}

bool cluster_row_joint(const struct ring_row *row)
{
    return row->stage == RING_JOINT || row->stage == RING_READ_NEW;
}

bool cluster_unverified(struct env *links, const struct cluster_peer *peer)
{
    if (peer == NULL || peer->unverified)
        return peer != NULL;
    return links != NULL && links->ops->link_boot != NULL &&
           links->ops->link_boot(links, peer->node) > peer->boot; /* gossip is behind */
}

/* Returns a bit mask of the replicas on nodes that have just started. With `votes`, adds the voters
 * of the cluster log whose votes don't work. */
static uint64_t unverified(const struct cluster_facts *f, const struct ring_set *set, bool votes)
{
    uint64_t bits = 0;
    for (unsigned i = 0; i < set->count; i++) {
        const struct cluster_peer *peer = cluster_view_peer(f->view, set->list[i].node);
        bool idle = votes && peer != NULL && peer->vote_idle;
        bits |= (uint64_t)(idle || cluster_unverified(f->links, peer)) << i;
    }
    return bits;
}

/* A joint stage needs majorities of both sets. If `without` is a working node, only replicas that
 * are known to work count. Doubtful ones don't, because reads must also survive its stop. */
static bool row_stands(const struct cluster_facts *f, unsigned place, const struct ring_row *row,
                       uint64_t without, bool roomy)
{
    bool joint = cluster_row_joint(row);
    uint64_t late = cluster_late_owners(f, place) | refusing(f, place, &row->owners);
    if (cluster_acks(f, without))
        late |= cluster_view_quorum(f->view, place)
                    ? cluster_doubtful(f, place)
                    : unverified(f, &row->owners, false) | cluster_lost_owners(f, place, row);
    for (unsigned i = 0; row->stage == RING_REBUILD && i < row->owners.count; i++) {
        if (row->owners.list[i].node == without || !cluster_acks(f, row->owners.list[i].node))
            return false; /* a rebuild waits for every survivor */
    }
    return set_stands(f, &row->owners, late, without, roomy) &&
           (!joint || set_stands(f, &row->other, refusing(f, place, &row->other), without, roomy));
}

bool cluster_row_acks(const struct cluster_facts *f, unsigned place, const struct ring_row *row,
                      uint64_t without)
{
    return row_stands(f, place, row, without, false);
}

bool cluster_row_grows(const struct cluster_facts *f, unsigned place, const struct ring_row *row,
                       uint64_t without)
{
    return row_stands(f, place, row, without, true);
}

bool cluster_log_acks(const struct cluster_facts *f, uint64_t without)
{
    uint64_t epoch;
    const struct ring_set *voters = cluster_state_voters(f->view->state, &epoch);
    uint64_t idle = cluster_acks(f, without) ? unverified(f, voters, true) : 0;
    return set_stands(f, voters, idle, without, false);
}

bool cluster_unlinked(const struct cluster_facts *f, uint64_t node)
{
    return cluster_look_live(f->view, node) && !is_linked(f, node);
}

bool cluster_log_lost(const struct cluster_facts *f)
{
    uint64_t epoch;
    const struct ring_set *voters = cluster_state_voters(f->view->state, &epoch);
    unsigned away = 0;
    for (unsigned i = 0; i < voters->count; i++) {
        uint64_t node = voters->list[i].node;
        away += cluster_look_how(f->view, node) >= CLUSTER_DEAD || cluster_disk_failed(f, node);
    }
    return voters->count > 0 && 2 * (voters->count - away) <= voters->count;
}

uint64_t cluster_leader(const struct cluster_facts *f, unsigned place, bool ours)
{
    if (f->view != NULL && cluster_view_quorum(f->view, place))
        return 0;
    uint64_t leader = __atomic_load_n(&f->node->parts[place].leader, __ATOMIC_RELAXED);
    struct groups *gs = f->node->groups[node_shard_index(f->node, (uint16_t)place)];
    if (ours) {
        const struct group *g = gs == NULL ? NULL : groups_find(gs, place);
        leader = g == NULL ? 0 : group_leader_node(g);
    }
    if (leader == 0)
        leader = __atomic_load_n(&f->node->leader_hints[place], __ATOMIC_RELAXED);
    return f->view != NULL && cluster_look_how(f->view, leader) >= CLUSTER_DEAD ? 0 : leader;
}

bool cluster_row_unsure(const struct cluster_facts *f, unsigned place, const struct ring_row *row)
{
    return ring_set_has_node(&row->owners, f->view->self) && !cluster_view_quorum(f->view, place) &&
           __atomic_load_n(&f->node->parts[place].leader_found, __ATOMIC_RELAXED) == 0;
}

/* Whether the replica of owner number `at` knows no leader. */
static bool is_leaderless(const struct cluster_facts *f, const struct node_part *part, unsigned at,
                          bool myself)
{
    uint64_t since_us = __atomic_load_n(&part->leaderless_us, __ATOMIC_RELAXED);
    uint64_t told_us = __atomic_load_n(&part->leaderless_told_us[at], __ATOMIC_RELAXED);
    if (myself)
        return since_us != 0 && f->now_us >= since_us + NODE_LEADERLESS_US;
    return told_us != 0 && f->now_us < told_us + NODE_LEADERLESS_TOLD_US;
}

/* Whether the node's replica is being replaced by a new one. That one is a learner, which holds no
 * elections, and so does not notice that its leader has stepped down. */
static bool is_relearning(const struct ring_row *row, uint64_t node)
{
    for (unsigned i = 0; row->stage == RING_LEARN && i < row->owners.count; i++) {
        for (unsigned j = 0; row->owners.list[i].node == node && j < row->other.count; j++) {
            if (row->other.list[j].node == node)
                return row->other.list[j].id != row->owners.list[i].id;
        }
    }
    return false;
}

uint64_t cluster_lost_owners(const struct cluster_facts *f, unsigned place,
                             const struct ring_row *row)
{
    uint64_t bits = 0;
    for (unsigned i = 0; i < row->owners.count && !cluster_view_quorum(f->view, place); i++) {
        const struct ring_replica *r = &row->owners.list[i];
        /* A replica from before a change of the directory works again if that one is put back. */
        bool gone =
            is_leaderless(f, &f->node->parts[place], i, r->node == f->view->self) &&
            cluster_replica_lost(f->view->state, slot_place_layer(place, f->node->partitions), r);
        bool replaced = (row->stage == RING_LEARN || row->stage == RING_JOINT) &&
                        ring_set_replica(&row->other, r->node) > r->id;
        bits |= (uint64_t)(gone || replaced) << i;
    }
    return bits;
}

bool cluster_row_led(const struct cluster_facts *f, unsigned place, const struct ring_row *row)
{
    const struct node_part *part = &f->node->parts[place];
    unsigned led = 0;
    /* Other nodes' reports may be stale, so the local replica takes precedence. */
    if (ring_set_has_node(&row->owners, f->view->self) && !is_relearning(row, f->view->self) &&
        __atomic_load_n(&part->leaderless_us, __ATOMIC_RELAXED) == 0)
        return true;
    for (unsigned i = 0; i < row->owners.count; i++) {
        uint64_t node = row->owners.list[i].node;
        led += cluster_acks(f, node) && !is_leaderless(f, part, i, node == f->view->self);
    }
    /* Quorum partitions have no leader. For them, "leaderless" means that the replica lost its
     * data. */
    return cluster_view_quorum(f->view, place) ? led > 0 : 2 * led > row->owners.count;
}

/* Whether no reachable owner has data of the partition. */
static bool are_owners_gone(const struct cluster_facts *f, unsigned place,
                            const struct ring_row *row)
{
    bool blank = __atomic_load_n(&f->node->parts[place].blank, __ATOMIC_RELAXED) != 0;
    if (cluster_view_quorum(f->view, place) && !cluster_row_led(f, place, row))
        return true;
    if (ring_row_surveyed(row) && row->survey.best == 0)
        return true;
    for (unsigned i = 0; i < row->owners.count; i++) {
        uint64_t node = row->owners.list[i].node;
        enum cluster_reach how = cluster_look_how(f->view, node);
        bool heard = how == CLUSTER_ALIVE || how == CLUSTER_SUSPECT;
        if (heard && !(node == f->view->self && blank))
            return false;
    }
    return !cluster_row_acks(f, place, row, 0) || !cluster_row_led(f, place, row);
}

/* Whether that node is no owner, and has a replica all the same. After a move a strong partition's
 * former replicas are destroyed at once. */
static bool is_mover(const struct cluster_facts *f, unsigned place, const struct ring_row *row,
                     uint64_t node)
{
    bool destroyed = row->stage == RING_CLEANUP && !cluster_view_quorum(f->view, place);
    return !destroyed && row->stage != RING_REBUILD && ring_set_has_node(&row->other, node) &&
           !ring_set_has_node(&row->owners, node);
}

bool cluster_row_gone(const struct cluster_facts *f, unsigned place, const struct ring_row *row)
{
    for (const struct ring_replica *r = row->other.list; r < row->other.list + row->other.count;
         r++) {
        enum cluster_reach how = cluster_look_how(f->view, r->node);
        if ((how == CLUSTER_ALIVE || how == CLUSTER_SUSPECT) && is_mover(f, place, row, r->node))
            return false;
    }
    return are_owners_gone(f, place, row);
}

bool cluster_row_abandoned(const struct cluster_facts *f, unsigned place,
                           const struct ring_row *row)
{
    return is_mover(f, place, row, f->view->self) && are_owners_gone(f, place, row);
}

bool cluster_row_stuck(const struct cluster_facts *f, unsigned place, const struct ring_row *row)
{
    return ring_set_has_node(&row->owners, f->view->self) &&
           is_leaderless(f, &f->node->parts[place], 0, true);
}
