/* Where the leader of a partition's group may be found, as far as this shard knows; and what is
 * said when nobody there answers. */
#include "route/route_target.h"

#include <inttypes.h>
#include <stdio.h>

#include "command/blocking/blocking.h"
#include "command/front_state.h"
#include "command/session_state.h"
#include "group/groups.h"
#include "route/excuse.h"
#include "route/reach.h"
#include "route/rpc.h"

#define OWNERS_TEXT 512

/* The leader as the replica of this shard knows it, if there is one; else 0, and not known. */
static uint64_t leader_here(const struct reach *reach, uint16_t partition, bool *ret_known)
{
    const struct shard *s = reach->front->shard;
    struct groups *gs = s->node->groups[s->id];
    *ret_known = false;
    if (gs == NULL || node_shard_index(s->node, partition) != s->id)
        return 0;
    const struct group *g = groups_find(gs, partition);
    if (g == NULL)
        return 0;
    if (group_leads(g)) {
        *ret_known = true;
        return reach->self;
    }
    uint64_t leader = group_leader_node(g);
    *ret_known = leader != 0;
    return leader;
}

uint64_t route_leader_hint(const struct reach *reach, uint16_t partition)
{
    const struct node *node = reach->front->node;
    return __atomic_load_n(&node->leader_hints[partition], __ATOMIC_RELAXED);
}

bool route_other_leads(struct reach *reach, uint16_t partition, uint64_t node)
{
    bool known;
    uint64_t leader = leader_here(reach, partition, &known);
    if (known)
        return leader != node;
    if (route_is_quorum(reach, partition))
        return false;
    /* A hint may still name the leader that `node` has replaced. */
    leader = route_leader_hint(reach, partition);
    return leader != 0 && leader != node && (leader == reach->self || !reach_silent(reach, leader));
}

static unsigned owners_of(const struct ring_row *row, uint64_t nodes[2 * RING_REPLICAS_MAX])
{
    unsigned count = 0;
    for (unsigned i = 0; i < row->owners.count; i++)
        nodes[count++] = row->owners.list[i].node;
    for (unsigned i = 0; row->stage != RING_SETTLED && i < row->other.count; i++)
        if (!ring_set_has_node(&row->owners, row->other.list[i].node))
            nodes[count++] = row->other.list[i].node;
    return count;
}

/* Whether asking may lead somewhere: this node's own group, if it does not lead, says nothing new.
 */
static bool worth_asking(struct reach *reach, uint16_t partition, uint64_t node)
{
    const struct shard *s = reach->front->shard;
    if (node == 0)
        return false;
    if (node == reach->self)
        return node_shard_index(s->node, partition) != s->id;
    return !reach_silent(reach, node) || excuse_silence(reach, node);
}

/* A founder that is slower than the majority owns partitions before it takes any request: a write
 * that is sent there would be uncertain. A node that is known to lead is past that. */
static bool is_entering(const struct reach *reach, uint64_t node)
{
    const struct cluster_peer *peer = cluster_view_peer(reach->view, node);
    return node != reach->self && peer != NULL && peer->entering;
}

/* There as the others say, and not reached from here: the link between the two is broken. */
static bool is_cut_off(struct reach *reach, uint64_t node)
{
    const struct cluster_peer *peer = cluster_view_peer(reach->view, node);
    return node != 0 && node != reach->self && peer != NULL && peer->reach <= CLUSTER_SUSPECT &&
           reach_silent(reach, node) && !excuse_silence(reach, node);
}

/* Any member that is heard, for what has to be passed on; they take turns. */
static uint64_t other_member(struct reach *reach, unsigned tries)
{
    const struct cluster_view *view = reach->view;
    for (unsigned n = 0; n < view->peer_count; n++) {
        const struct cluster_peer *peer = &view->peers[(n + tries) % view->peer_count];
        if (peer->node != reach->self && peer->reach == CLUSTER_ALIVE && !peer->entering &&
            cluster_state_member(view->state, peer->node) != NULL &&
            !reach_silent(reach, peer->node))
            return peer->node;
    }
    return 0;
}

/* Of a quorum keyspace each owner may be asked: this node if it is one, else one that answers, and
 * the next one with each try. While this node's clock is off its replica may refuse what others
 * stamp: it is asked when nobody else is left. The first try prefers the owner that has
 * answered in time for longest, and takes one that counts as slow last. */
static uint64_t any_owner(struct reach *reach, uint16_t partition, unsigned tries)
{
    const struct ring_row *row = cluster_view_row(reach->view, partition);
    unsigned count = row != NULL ? row->owners.count : 0;
    const struct shard *s = reach->front->shard;
    bool owns = count > 0 && ring_set_has_node(&row->owners, reach->self);
    if (owns && tries % count == 0 && !groups_clock_bad(s->node->groups[s->id]))
        return reach->self;
    uint64_t late = 0, earliest_us = UINT64_MAX;
    for (unsigned n = 0; n < count; n++) {
        uint64_t node = row->owners.list[(n + tries + partition) % count].node;
        if (node == reach->self || reach_silent(reach, node) || is_entering(reach, node))
            continue;
        uint64_t late_us = tries == 0 ? rpc_check_late(reach, node) : 0;
        if (tries == 0 && cluster_view_slow(reach->view, node))
            late_us = UINT64_MAX - 1;
        if (late_us == 0)
            return node;
        if (late_us < earliest_us) {
            earliest_us = late_us;
            late = node;
        }
    }
    return late == 0 && owns ? reach->self : late;
}

_Static_assert(RING_REPLICAS_MAX <= 8, "a bit each in a byte");

uint8_t route_owner_bit(const struct reach *reach, uint16_t partition, uint64_t node)
{
    const struct ring_row *row = cluster_view_row(reach->view, partition);
    for (unsigned n = 0; row != NULL && n < row->owners.count; n++)
        if (row->owners.list[n].node == node)
            return (uint8_t)(1u << n);
    return 0;
}

uint64_t route_owner_left(struct reach *reach, uint16_t partition, uint8_t asked)
{
    const struct ring_row *row = cluster_view_row(reach->view, partition);
    for (unsigned n = 0; row != NULL && n < row->owners.count; n++) {
        uint64_t node = row->owners.list[n].node;
        if ((asked >> n & 1) == 0 &&
            (node == reach->self || (!reach_silent(reach, node) && !is_entering(reach, node))))
            return node;
    }
    return 0;
}

uint64_t route_target(struct reach *reach, uint16_t partition, unsigned tries, uint64_t told,
                      bool *ret_pass)
{
    bool known;
    *ret_pass = false;
    if (unlikely(route_is_quorum(reach, partition)))
        return any_owner(reach, partition, tries);
    uint64_t here = leader_here(reach, partition, &known);
    bool leads = here == reach->self && here != 0;
    if (leads)
        return here;
    if (worth_asking(reach, partition, told))
        return told;
    if (worth_asking(reach, partition, here) && tries < ROUTE_AT_ONCE)
        return here;
    uint64_t hint = route_leader_hint(reach, partition);
    if (tries < ROUTE_AT_ONCE && worth_asking(reach, partition, hint))
        return hint;
    *ret_pass = is_cut_off(reach, told != 0 ? told : here != 0 ? here : hint);
    const struct ring_row *row = cluster_view_row(reach->view, partition);
    uint64_t owners[2 * RING_REPLICAS_MAX];
    unsigned count = row != NULL ? owners_of(row, owners) : 0;
    for (unsigned n = 0; n < count; n++) {
        uint64_t owner = owners[(n + tries) % count];
        if (worth_asking(reach, partition, owner) && !is_entering(reach, owner))
            return owner;
    }
    return *ret_pass ? other_member(reach, tries) : 0;
}

/* A majority of them is taken for dead. */
static bool set_lost(const struct cluster_view *view, const struct ring_set *set)
{
    unsigned dead = 0;
    for (unsigned i = 0; i < set->count; i++) {
        const struct cluster_peer *peer = cluster_view_peer(view, set->list[i].node);
        dead += set->list[i].node != view->self && peer != NULL &&
                (peer->reach == CLUSTER_DEAD || peer->reach == CLUSTER_LEFT);
    }
    return 2 * (set->count - dead) <= set->count;
}

/* Taken for dead, or there is no link to it, and gossip does not hear it either or knows that the
 * link is broken. Right after a start nothing of that is known. */
static bool is_missing(const struct reach *reach, uint64_t node)
{
    const struct cluster_peer *peer = cluster_view_peer(reach->view, node);
    if (node == reach->self || peer == NULL)
        return false;
    bool unheard = peer->reach == CLUSTER_SUSPECT || peer->unlinked;
    return peer->reach >= CLUSTER_DEAD || (unheard && reach_link(reach, node) == 0);
}

/* One owner is enough for some requests, and it says so for others. */
static bool quorum_lost(const struct reach *reach, const struct ring_row *row)
{
    for (unsigned i = 0; i < row->owners.count; i++)
        if (!is_missing(reach, row->owners.list[i].node))
            return false;
    return true;
}

bool route_is_quorum(const struct reach *reach, uint16_t partition)
{
    return cluster_view_is_quorum(reach->view, partition, reach->front->node->partitions);
}

bool route_lost(const struct reach *reach, uint16_t partition)
{
    const struct ring_row *row = cluster_view_row(reach->view, partition);
    if (row == NULL || row->owners.count == 0)
        return false;
    if (route_is_quorum(reach, partition))
        return quorum_lost(reach, row);
    return set_lost(reach->view, &row->owners) &&
           (row->stage == RING_SETTLED || set_lost(reach->view, &row->other));
}

/* --- what is said when that leads nowhere --- */

/* "partition 7 of n1, n2, n3" */
static void name_partition(const struct cluster_view *view, uint16_t partition,
                           char text[OWNERS_TEXT])
{
    const struct ring_row *row = cluster_view_row(view, partition);
    int len = snprintf(text, OWNERS_TEXT, "partition %u (%s", partition,
                       row == NULL ? "no owners yet" : "of ");
    for (unsigned n = 0; row != NULL && n < row->owners.count && len < OWNERS_TEXT - 80; n++) {
        uint64_t node = row->owners.list[n].node;
        const struct cluster_member *m = cluster_state_member(view->state, node);
        len += snprintf(text + len, (size_t)(OWNERS_TEXT - len), "%s", n > 0 ? ", " : "");
        if (m != NULL)
            len += snprintf(text + len, (size_t)(OWNERS_TEXT - len), "%s", m->name);
        else
            len += snprintf(text + len, (size_t)(OWNERS_TEXT - len), "%016" PRIx64, node);
    }
    snprintf(text + len, (size_t)(OWNERS_TEXT - len), ")");
}

void route_error_waited(const struct reach *reach, uint16_t partition, enum serve_lack lacked,
                        struct reply *reply)
{
    char where[OWNERS_TEXT], text[OWNERS_TEXT + 256];
    name_partition(reach->view, partition, where);
    if (lacked == SERVE_LACKS_MEMORY)
        snprintf(text, sizeof(text),
                 BLOCKING_NO_ROOM_TEXT
                 "memory in %s for all of cluster-timeout: it had no effect. Send it again, or "
                 "raise the nodes' memory or cluster-timeout",
                 where);
    else if (lacked == SERVE_LACKS_LINK)
        snprintf(text, sizeof(text),
                 BLOCKING_NO_ROOM_TEXT
                 "the link from %s, which long replies filled for all of cluster-timeout: it had "
                 "no effect. Send it again, or raise cluster-timeout",
                 where);
    else
        snprintf(
            text, sizeof(text),
            "TRYAGAIN others used the keys in %s for all of cluster-timeout: the command was not "
            "begun, and may be sent again",
            where);
    reply_write_error(reply, slice_str(text));
}

/* Whether an owner says that it may lack what it answered before a power cut. */
static bool in_doubt(const struct reach *reach, uint16_t partition)
{
    const struct node *node = reach->front->node;
    return __atomic_load_n(&node->parts[partition].lags, __ATOMIC_RELAXED) >> NODE_DOUBT_SHIFT != 0;
}

void route_error(const struct reach *reach, uint16_t partition, enum route_outcome outcome,
                 struct reply *reply)
{
    char where[OWNERS_TEXT], text[OWNERS_TEXT + 256];
    name_partition(reach->view, partition, where);
    switch (outcome) {
    case ROUTE_UNREACHED:
        if (reach->view->removed) {
            snprintf(text, sizeof(text), "CLUSTERDOWN " REMOVED_TEXT);
            break;
        }
        if (route_is_quorum(reach, partition)) {
            snprintf(text, sizeof(text),
                     "CLUSTERDOWN %s has no replica that %s: the command was not carried out%s",
                     where, route_lost(reach, partition) ? "can be reached" : "can answer now",
                     in_doubt(reach, partition)
                         ? ". Since a power cut they catch up with one another first"
                         : "");
            break;
        }
        snprintf(text, sizeof(text),
                 "CLUSTERDOWN %s has no %s: the command was not carried out%s%s", where,
                 route_lost(reach, partition) ? "majority of its replicas" : "leader that answers",
                 reach->view->trouble != NULL ? "; " : "",
                 reach->view->trouble != NULL ? reach->view->trouble : "");
        break;
    case ROUTE_UNCERTAIN:
        snprintf(text, sizeof(text),
                 "UNCERTAIN no answer from %s of %s: the command may or may not take effect",
                 route_is_quorum(reach, partition) ? "a replica" : "the leader", where);
        break;
    case ROUTE_PASSED:
        snprintf(text, sizeof(text),
                 "TRYAGAIN the leader of %s changed: the command was not carried out, one after "
                 "it was",
                 where);
        break;
    default:
        snprintf(text, sizeof(text),
                 "NOKEYSPACE the keyspace was dropped meanwhile: nothing was done");
        break;
    }
    reply_write_error(reply, slice_str(text));
}
