/* Leader balancing. ring_leaders() plans a leader for each partition, so that all nodes lead their
 * share. Any other leader transfers the leadership to the planned one when that node is healthy.
 *
 * While partitions move, the plan is recomputed only every MOVING_US. Nodes see the steps of a move
 * at different times, and would otherwise pass leaderships back and forth.
 *
 * A leadership that an operator has pinned (CLUSTER TRANSFER partition node) stays until a member
 * joins, leaves or fails, moves end, or the planned leader changes. Any other transferred
 * leadership stays for at most REST_US. Its sender may have an older plan, or a reason that is not
 * known here yet, and must not get it straight back.
 *
 * A leadership won by election is passed on without that delay. One that was received because the
 * planned leader is unfit (it is stopping, or has a bad disk or clock) goes back when that node
 * recovers. None moves while a follower catches up, since the next leader has not kept its log.
 *
 * A leader with a handicap yields to a replica with a lesser one, whatever the plan or a pin says.
 * Handicaps are ordered, so two such replicas do not pass a leadership back and forth.
 *
 * A node that loses a leadership on trial (group/group_trial.h) backs off: it says so in gossip,
 * and balancing hands it nothing meanwhile. The time doubles with each failed trial. The node keeps
 * what it leads, and still takes over from a leader that is unfit, stops or dies. */
#include "cluster/driver/cluster_lead.h"

#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>

#include "base/logger.h"
#include "base/mem.h"
#include "base/planted.h"
#include "cluster/driver/cluster_heal.h"
#include "cluster/driver/cluster_inner.h"
#include "cluster/state/cluster_leader_zone.h"
#include "group/group_backlog.h"
#include "group/group_copy.h"
#include "group/group_trial.h"
#include "ring/leaders.h"

#define BEHIND_MAX      64        /* largest lag, in entries, of a transfer's target */
#define HEARD_US        1000000   /* a transfer's target must have answered within this time */
#define MOVING_US       10000000  /* interval between plans while partitions move */
#define REST_US         MOVING_US /* an unpinned transfer lasts until its sender has a newer plan */

#define BACK_OFF_US_MIN UINT64_C(20000000)
#define BACK_OFF_US_MAX UINT64_C(320000000)

_Static_assert(BACK_OFF_US_MAX < GROUP_TRIAL_MEMORY_US, "a trial follows each back-off");

struct lead { /* state of a partition that this node leads */
    uint64_t term;
    uint64_t kept;     /* the planned leader that a transfer to this node overrides; 0: none */
    uint64_t event;    /* cluster_leads.event at the time of the transfer */
    uint64_t until_us; /* when the override expires */
};

struct cluster_leads {
    uint64_t epoch, found_us; /* the plan's map epoch, and when it was computed */
    bool moving;              /* partitions were moving in that epoch */
    uint64_t members;         /* hash of the members and their ability to lead */
    uint64_t event;           /* counts the changes that cancel a CLUSTER TRANSFER */
    unsigned places;
    uint8_t *owner;    /* by place: the planned leader's index among the owners */
    struct lead *lead; /* by place */
};

/* --- eligibility --- */

/* Whether the peer is up, can write to its disk, and is not draining. */
static bool is_able(const struct cluster_peer *peer)
{
    return peer != NULL && (peer->reach == CLUSTER_ALIVE || peer->reach == CLUSTER_SUSPECT) &&
           !peer->draining && !peer->disk_short && !peer->disk_hung;
}

/* Like cluster_is_well(), but ignores the node's clock. A transfer to a dead node holds writes
 * until it is given up, and gossip needs seconds to notice a death. So the link must be up, and the
 * replica must have answered in this term: heard_us starts as the time of the election. */
static bool is_ready(const struct cluster_shard *cs, const struct group *g, uint64_t node,
                     uint64_t replica)
{
    const struct cluster_peer *peer = cluster_view_peer(cs->shard->view, node);
    struct env *env = cs->shard->env;
    struct group_status status;
    uint64_t match, heard_us;
    group_status(g, &status);
    return is_able(peer) && peer->reach == CLUSTER_ALIVE &&
           !cluster_heal_unfit(cs->shard, group_id(g), node) &&
           (env->ops->link == NULL || env->ops->link(env, node) != 0) &&
           raft_progress(group_raft(g), replica, &match, &heard_us) == 0 && match > 0 &&
           match + BEHIND_MAX >= status.raft.last_index && heard_us + HEARD_US > cs->shard->now_us;
}

bool cluster_is_well(const struct cluster_shard *cs, const struct group *g, uint64_t node,
                     uint64_t replica)
{
    return is_ready(cs, g, node, replica) && group_clock_fits(g, node);
}

enum cluster_handicap cluster_lead_handicap(const struct shard *s, const struct group *g,
                                            uint64_t node)
{
    bool own = node == s->view->self;
    if (own ? group_has_backlog(g) : cluster_heal_has_backlog(s, group_id(g), node))
        return HANDICAP_BACKLOG;
    if ((own && PLANTED(slow_node_leads)) || (!own && PLANTED(slow_node_gets_leaders)))
        return HANDICAP_NONE;
    return cluster_view_slow(s->view, node) ? HANDICAP_SLOW : HANDICAP_NONE;
}

void cluster_lead_back_off(struct cluster *c)
{
    uint64_t failed_us = __atomic_load_n(&c->shard->node->trial_failed_us, __ATOMIC_RELAXED);
    if (likely(failed_us <= c->back_off_until_us))
        return; /* what is lost during a back-off was handed over before it */
    if (c->back_off_us == 0 || failed_us > c->back_off_until_us + GROUP_TRIAL_MEMORY_US)
        c->back_off_us = BACK_OFF_US_MIN;
    else if (c->back_off_us < BACK_OFF_US_MAX)
        c->back_off_us *= 2;
    c->back_off_until_us = failed_us + c->back_off_us;
    c->peer_news = true;
    log_event(LOG_WARNING, "leadership_backoff",
              "seconds=%" PRIu64 " text=this node lost a leadership soon after it got it back, so "
              "leader balancing hands it none for this time",
              c->back_off_us / 1000000);
}

static uint64_t hash_members(const struct cluster_view *view)
{
    unsigned count;
    uint64_t hash = 0;
    const struct ring_member *members = ring_map_members(cluster_state_map(view->state), &count);
    for (unsigned i = 0; i < count; i++) {
        const struct ring_member *m = &members[i];
        bool able = m->id == view->self || is_able(cluster_view_peer(view, m->id));
        uint64_t fact = m->id ^ (uint64_t)m->state << 32 ^ (uint64_t)m->weight << 40 ^ able;
        hash = (hash ^ fact) * UINT64_C(0x9e3779b97f4a7c15);
        hash ^= hash >> 29;
    }
    return hash;
}

/* --- the plan --- */

static bool is_moving(const struct cluster_view *view)
{
    for (unsigned place = 0; place < cluster_view_places(view); place++) {
        const struct ring_row *row = cluster_view_row(view, place);
        if (row != NULL && row->stage != RING_SETTLED)
            return true;
    }
    return false;
}

static void find_leaders(struct cluster_leads *l, const struct cluster_view *view)
{
    unsigned places = cluster_view_places(view);
    if (places > l->places) {
        l->owner = mem_realloc(l->owner, places * sizeof(*l->owner));
        l->lead = mem_realloc(l->lead, places * sizeof(*l->lead));
        memset(l->lead + l->places, 0, (places - l->places) * sizeof(*l->lead));
        l->places = places;
    }
    unsigned led = cluster_state_layers(view->state);
    for (unsigned layers = led; layers != 0; layers &= layers - 1)
        if (cluster_state_is_quorum(view->state, (unsigned)__builtin_ctz(layers)))
            led &= ~(layers & -layers);
    if (places > 0)
        ring_leaders(cluster_state_map(view->state), led, cluster_leader_zone(view->state),
                     l->owner);
}

void cluster_lead_turn(struct cluster_shard *cs)
{
    const struct cluster_view *view = cs->shard->view;
    uint64_t now_us = cs->shard->now_us, epoch = cluster_state_epoch(view->state);
    if (cs->leads == NULL)
        cs->leads = mem_zalloc(sizeof(*cs->leads));
    struct cluster_leads *l = cs->leads;
    uint64_t members = hash_members(view);
    l->event += members != l->members;
    l->members = members;
    if (epoch == l->epoch)
        return;
    bool moving = is_moving(view);
    if (moving && l->places > 0 && now_us - l->found_us < MOVING_US)
        return;
    l->event += l->moving && !moving;
    l->moving = moving;
    l->epoch = epoch;
    l->found_us = now_us;
    find_leaders(l, view);
}

void cluster_lead_free(struct cluster_shard *cs)
{
    if (cs->leads != NULL) {
        free(cs->leads->owner);
        free(cs->leads->lead);
    }
    free(cs->leads);
}

/* Returns the planned leader's index among the row's owners. The row may be newer than the plan. */
static unsigned planned(const struct cluster_leads *l, unsigned place, const struct ring_row *row)
{
    return l->owner[place] < row->owners.count ? l->owner[place] : 0;
}

/* --- transfers --- */

/* Whether this node keeps the leadership although `to` is the planned leader. */
static bool is_kept(struct cluster_shard *cs, struct lead *lead, const struct group *g,
                    const struct ring_replica *to)
{
    const struct cluster_leads *l = cs->leads;
    struct group_status status;
    group_status(g, &status);
    bool able =
        is_able(cluster_view_peer(cs->shard->view, to->node)) && group_clock_fits(g, to->node);
    if (lead->term != status.raft.term) {
        lead->term = status.raft.term;
        lead->kept = status.raft.handed ? to->node : 0;
        lead->event = l->event;
        lead->until_us = status.raft.pinned ? UINT64_MAX : cs->shard->now_us + REST_US;
    }
    if (lead->kept != to->node || lead->event != l->event || !able ||
        cs->shard->now_us >= lead->until_us)
        lead->kept = 0;
    return lead->kept != 0;
}

unsigned cluster_lead_pending(const struct cluster_shard *cs)
{
    if (cs == NULL || cs->leads == NULL)
        return 0;
    const struct cluster_leads *l = cs->leads;
    const struct shard *s = cs->shard;
    const struct group *g;
    unsigned count = 0;
    for (uint32_t at = 0; (g = groups_next(s->node->groups[s->id], &at)) != NULL;) {
        unsigned place = group_id(g);
        if (!group_leads(g) || place >= l->places)
            continue;
        const struct ring_row *row = cluster_view_row(s->view, place);
        if (row == NULL || row->stage != RING_SETTLED)
            continue;
        bool pinned = l->lead[place].kept != 0 && l->lead[place].until_us == UINT64_MAX;
        uint64_t to = row->owners.list[planned(l, place, row)].node;
        count += !pinned && to != s->view->self && !cluster_view_slow(s->view, to);
    }
    return count;
}

/* Whether the replica has the leader's whole log. */
static bool has_all(const struct group *g, uint64_t replica)
{
    struct group_status status;
    uint64_t match, heard_us;
    group_status(g, &status);
    return raft_progress(group_raft(g), replica, &match, &heard_us) == 0 &&
           match == status.raft.last_index;
}

/* Transfers to the ready voter with the least handicap, if that is less than `own`. Of equals it
 * prefers one with the whole log.
 *
 * With a failed disk the whole log matters more, since missing entries might have to be read from
 * that disk. This node then acknowledges nothing, so even a node with a wrong clock is a better
 * leader: it uses the other nodes' time. */
static bool transfer_to_best(struct cluster_shard *cs, struct group *g,
                             const struct ring_set *owners, unsigned first,
                             enum cluster_handicap own)
{
    bool failed = node_disk_failed(cs->shard->node);
    unsigned best_rank = UINT_MAX;
    uint64_t best = 0;
    for (unsigned i = 0; i < owners->count; i++) {
        const struct ring_replica *r = &owners->list[(first + i) % owners->count];
        if (r->node == cs->shard->view->self || !is_ready(cs, g, r->node, r->id) ||
            !raft_config_votes(group_config(g), r->id))
            continue;
        enum cluster_handicap handicap = cluster_lead_handicap(cs->shard, g, r->node);
        bool lags = !has_all(g, r->id), clock_off = !group_clock_fits(g, r->node);
        unsigned rank =
            failed ? (2u * clock_off + lags) * HANDICAP_UNABLE + handicap : 2u * handicap + lags;
        if (handicap < own && (failed || !clock_off) && rank < best_rank) {
            best_rank = rank;
            best = r->id;
        }
    }
    return best != 0 && group_transfer(g, best) == 0;
}

bool cluster_lead_away(struct cluster_shard *cs, struct group *g, const struct ring_set *owners,
                       unsigned first)
{
    return transfer_to_best(cs, g, owners, first, HANDICAP_UNABLE);
}

bool cluster_lead_yield(struct cluster_shard *cs, struct group *g, const struct ring_set *owners,
                        unsigned first)
{
    enum cluster_handicap own = cluster_lead_handicap(cs->shard, g, cs->shard->view->self);
    return own != HANDICAP_NONE && transfer_to_best(cs, g, owners, first, own);
}

bool cluster_lead_on(struct cluster_shard *cs, unsigned place, const struct ring_row *row,
                     struct group *g)
{
    struct cluster_leads *l = cs->leads;
    const struct node *node = cs->shard->node;
    if (place >= l->places)
        return false; /* not in the plan yet */
    struct lead *lead = &l->lead[place];
    bool hung = node_disk_failed(node) && !PLANTED(disk_hung_leads);
    if (row->stage != RING_SETTLED) { /* during a move, the move determines the leader */
        struct group_status status;
        group_status(g, &status);
        *lead = (struct lead){.term = status.raft.term};
        if (hung)
            return cluster_lead_away(cs, g, &row->owners, 0);
        /* The short joint stage may need this very leader, and would hand the leadership back. */
        return (row->stage == RING_LEARN || row->stage == RING_CLEANUP) &&
               cluster_lead_yield(cs, g, &row->owners, 0);
    }
    unsigned first = planned(l, place, row);
    bool unable = node_disk_short(node) || hung;
    bool kept = is_kept(cs, lead, g, &row->owners.list[first]);
    const struct ring_replica *to = &row->owners.list[first];
    if (unable)
        return cluster_lead_away(cs, g, &row->owners, first);
    if (cluster_lead_yield(cs, g, &row->owners, first))
        return true;
    if (group_copies(g))
        return false;
    return !kept && to->node != cs->shard->view->self && cluster_is_well(cs, g, to->node, to->id) &&
           !cluster_view_peer(cs->shard->view, to->node)->backs_off &&
           cluster_lead_handicap(cs->shard, g, to->node) == HANDICAP_NONE &&
           group_transfer(g, to->id) == 0;
}
