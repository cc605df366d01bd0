/* Who leads which partition: the owner that ring_leaders() names, so that all lead their share.
 * Each leader hands on what another one is to lead, when that one is well.
 *
 * While partitions move, who is to lead is found anew only now and then: nodes see the steps of
 * moves at different times, and would hand leaderships to and fro.
 *
 * A leadership that an operator has pinned (CLUSTER TRANSFER partition node) stays where it is:
 * until a member comes, goes or fails, moves have ended, or somebody else is to lead the partition.
 * Any other that was handed over stays for REST_US at most. Its sender may have an older plan, or a
 * reason that is not known here yet, and must not get it straight back.
 *
 * Who got it by an election hands it on. Who got it because the one that is to lead is not able to
 * (it stops, its disk or its clock is not well) gives it back when it is. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "cluster/cluster_inner.h"
#include "ring/leaders.h"

#define BEHIND_MAX 64        /* entries that who gets the leadership may lack */
#define HEARD_US   1000000   /* it was heard of so lately */
#define MOVING_US  10000000  /* while partitions move, who is to lead is found so often */
#define REST_US    MOVING_US /* an unpinned hand-over stays: until the sender has a newer plan */

struct lead { /* of a partition that is led here */
    uint64_t term;
    uint64_t kept;  /* it was handed over although that node is to lead, and stays; 0: it doesn't */
    uint64_t event; /* when that was */
    uint64_t until_us; /* it stays no longer */
};

struct cluster_leads {
    uint64_t epoch, found_us; /* of the map that `owner` is of, and when it was found */
    bool moving;              /* partitions were moving in it */
    uint64_t members;         /* a hash of who was able to lead */
    uint64_t event;           /* counts what ends a TRANSFER */
    unsigned places;
    uint8_t *owner;    /* by place: which of its owners is to lead */
    struct lead *lead; /* by place */
};

/* --- who is able --- */

/* Its disk takes writes, and it does not stop soon. */
static bool is_able(const struct cluster_peer *peer)
{
    return peer != NULL && (peer->reach == CLUSTER_ALIVE || peer->reach == CLUSTER_SUSPECT) &&
           !peer->draining && !peer->disk_short && !peer->disk_hung;
}

/* But for its clock. */
static bool is_ready(const struct cluster_shard *cs, const struct group *g, uint64_t node,
                     uint64_t replica)
{
    const struct cluster_peer *peer = cluster_view_peer(cs->shard->view, node);
    struct group_status status;
    uint64_t match, heard_us;
    group_status(g, &status);
    return is_able(peer) && peer->reach == CLUSTER_ALIVE &&
           raft_progress(group_raft(g), replica, &match, &heard_us) == 0 &&
           match + BEHIND_MAX >= status.raft.last_index && heard_us + HEARD_US > cs->shard->now_us;
}

bool cluster_is_well(const struct cluster_shard *cs, const struct group *g, uint64_t node,
                     uint64_t replica)
{
    return is_ready(cs, g, node, replica) && group_clock_fits(g, node);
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

/* --- who is to lead --- */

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
        ring_leaders(cluster_state_map(view->state), led, l->owner);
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

/* --- handing on --- */

/* Whether the leadership stays, though `to` is to lead. */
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

/* Its log ends where that of the leader does. */
static bool has_all(const struct group *g, uint64_t replica)
{
    struct group_status status;
    uint64_t match, heard_us;
    group_status(g, &status);
    return raft_progress(group_raft(g), replica, &match, &heard_us) == 0 &&
           match == status.raft.last_index;
}

/* Who has all of the log comes first: what another one lacks may have to be read from the disk that
 * does not answer. While it hangs nothing is acknowledged here: then also a node whose clock is off
 * does better, as it leads by the others' time. */
bool cluster_lead_away(struct cluster_shard *cs, struct group *g, const struct ring_set *owners,
                       unsigned first)
{
    unsigned count = owners->count,
             tries = node_disk_failed(cs->shard->node) ? 4 * count : 2 * count;
    for (unsigned i = 0; i < tries; i++) {
        const struct ring_replica *r = &owners->list[(first + i) % count];
        bool any_log = i / count % 2 == 1, any_clock = i / count >= 2;
        if (r->node != cs->shard->view->self && is_ready(cs, g, r->node, r->id) &&
            raft_config_votes(group_config(g), r->id) && (any_log || has_all(g, r->id)) &&
            (any_clock || group_clock_fits(g, r->node)))
            return group_transfer(g, r->id) == 0;
    }
    return false;
}

bool cluster_lead_on(struct cluster_shard *cs, unsigned place, const struct ring_row *row,
                     struct group *g)
{
    struct cluster_leads *l = cs->leads;
    const struct node *node = cs->shard->node;
    if (place >= l->places)
        return false; /* soon */
    struct lead *lead = &l->lead[place];
    bool hung = node_disk_failed(node) && !PLANTED(disk_hung_leads);
    if (row->stage != RING_SETTLED) { /* who leads a move got it for that */
        struct group_status status;
        group_status(g, &status);
        *lead = (struct lead){.term = status.raft.term};
        return hung && cluster_lead_away(cs, g, &row->owners, 0);
    }
    unsigned count = row->owners.count, first = l->owner[place] < count ? l->owner[place] : 0;
    bool unable = node_disk_short(node) || hung;
    bool kept = is_kept(cs, lead, g, &row->owners.list[first]);
    const struct ring_replica *to = &row->owners.list[first];
    if (unable)
        return cluster_lead_away(cs, g, &row->owners, first);
    return !kept && to->node != cs->shard->view->self && cluster_is_well(cs, g, to->node, to->id) &&
           group_transfer(g, to->id) == 0;
}
